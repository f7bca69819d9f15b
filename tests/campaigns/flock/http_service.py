"""A flock without sockets: its packets travel in the headers of HTTP requests."""

from __future__ import annotations

import random
import threading
import time
from collections import Counter
from http.client import HTTPConnection, HTTPException
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import TYPE_CHECKING

from flocktime import ClockError, HeaderError

if TYPE_CHECKING:
    from flocktime.flock import Flock

__all__ = ["HttpService"]

HEADER = "Flocktime-Flock"
TIMEOUT_S = 5.0


class HttpService:
    """An HTTP server, and a client that sends ``rate`` requests a second to random peers."""

    def __init__(self, flock: Flock, rate: float) -> None:
        self._flock, self._every_s = flock, 1.0 / rate
        self._peers: list[str] = []
        self._connections: dict[str, HTTPConnection] = {}
        self.counts: Counter[str] = Counter()
        self._server = _Server(("127.0.0.1", 0), _handler(self))
        threading.Thread(target=self._server.serve_forever, name="http-server", daemon=True).start()
        threading.Thread(target=self._run_client, name="http-client", daemon=True).start()

    @property
    def address(self) -> str:
        host, port = self._server.server_address[:2]
        return f"{host!s}:{port}"

    def set_peers(self, peers: list[str]) -> None:
        self._peers = peers

    def receive(self, header: str | None) -> None:
        """Pass the header of a message to the flock."""
        if header is None:
            self.counts["none"] += 1
            return
        try:
            self._flock.receive(header)
            self.counts["accepted"] += 1
        except (HeaderError, ClockError) as refused:
            self.counts[type(refused).__name__] += 1

    def reply(self, header: str) -> str:
        return self._flock.reply(header)

    def _run_client(self) -> None:
        rng = random.Random()
        while True:
            time.sleep(self._every_s * rng.uniform(0.5, 1.5))
            if self._peers:
                self._request(rng.choice(self._peers))

    def _request(self, peer: str) -> None:
        try:
            connection = self._connections.get(peer)
            if connection is None:
                host, _, port = peer.rpartition(":")
                connection = self._connections[peer] = HTTPConnection(host, int(port), timeout=TIMEOUT_S)
                connection.connect()
            connection.request("GET", "/", headers={HEADER: self._flock.header(to=peer)})
            response = connection.getresponse()
            self.receive(response.headers.get(HEADER))
            response.read()
        except (OSError, HTTPException) as error:
            self.counts[type(error).__name__] += 1
            self._connections.pop(peer).close()


class _Server(ThreadingHTTPServer):
    daemon_threads = True
    request_queue_size = 128


def _handler(service: HttpService) -> type[BaseHTTPRequestHandler]:
    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"  # keeps connections open
        disable_nagle_algorithm = True

        def do_GET(self) -> None:
            header = self.headers.get(HEADER)
            service.receive(header)
            self.send_response(204)
            if header is not None:
                try:
                    self.send_header(HEADER, service.reply(header))
                except HeaderError as refused:
                    service.counts[f"reply: {type(refused).__name__}"] += 1
            self.end_headers()

        def log_message(self, *_: object) -> None:
            """Print nothing."""

    return Handler
