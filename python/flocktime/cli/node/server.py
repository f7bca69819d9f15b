"""The status of a node over HTTP: the live page, ``/status`` as JSON, ``/metrics`` for Prometheus."""

from __future__ import annotations

import io
import socket
import sys
import threading
import time
import traceback
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler
from socketserver import TCPServer, ThreadingMixIn
from typing import Any, Final

from flocktime._process.deadline import Deadline
from flocktime.cli._shared.tcp import Address
from flocktime.cli.node.deadlines import DeadlineReader, DeadlineWriter
from flocktime.flock import Flock
from flocktime.flock._metrics import as_text
from flocktime.web._files import Response, refusal, refuse, static_file
from flocktime.web._history import History

#: The time for a whole request and its response.
TIMEOUT_S: Final = 2.0
#: Requests at the same time. Further ones wait.
_MOST_REQUESTS: Final = 16
#: The longest request. Browsers send the cookies of all services on this machine.
_MOST_BYTES: Final = 1 << 16


class StatusServer(ThreadingMixIn, TCPServer):
    """Serves the status of a flock from threads of its own, until ``close``.

    Browsers open connections before they need them, and these must not delay other requests.

    Raises:
        OSError: the address cannot be used.
    """

    allow_reuse_address = sys.platform != "win32"  # there, it would let two nodes listen on one port
    daemon_threads = True
    request_queue_size = 64

    def __init__(self, address: Address, flock: Flock) -> None:
        self.address_family, _, _, _, found = socket.getaddrinfo(*address, type=socket.SOCK_STREAM)[0]
        self.flock = flock
        self._free = threading.Semaphore(_MOST_REQUESTS)
        super().__init__((str(found[0]), address.port), _Handler)
        self.address = Address(address.host, int(self.server_address[1]))
        self.history = History(flock)
        threading.Thread(target=self.serve_forever, args=(0.1,), name="flocktime-status", daemon=True).start()

    def get_request(self) -> tuple[socket.socket, Any]:
        """Accept a connection. Without a free descriptor it stays in the queue, and the base class would try again at once."""
        try:
            return super().get_request()
        except OSError:
            time.sleep(0.1)
            raise

    def process_request(self, request: Any, client_address: Any) -> None:
        """Start a thread for a request, as soon as there are few enough."""
        self._free.acquire()
        super().process_request(request, client_address)

    def shutdown_request(self, request: Any) -> None:
        """The base class calls this once for each request, also if its thread could not be started."""
        self._free.release()
        super().shutdown_request(request)

    def close(self) -> None:
        """Stop listening, after the current request."""
        self.shutdown()
        self.server_close()

    def handle_error(self, request: Any, client_address: Any) -> None:  # noqa: ARG002  # the base class gives them
        """Report errors of this program. Clients that disconnect or are too slow are ignored."""
        if not isinstance(sys.exception(), OSError):
            print("flocktime node: a request for the status failed:", file=sys.stderr)
            traceback.print_exc()


class _Handler(BaseHTTPRequestHandler):
    server: StatusServer
    server_version = "flocktime"
    sys_version = ""

    def setup(self) -> None:
        super().setup()
        deadline = Deadline(TIMEOUT_S)
        self.rfile = io.BufferedReader(DeadlineReader(self.connection, deadline, _MOST_BYTES))
        self.wfile = DeadlineWriter(self.connection, deadline)

    def do_GET(self) -> None:
        path, _, query = self.path.removeprefix("/").partition("?")
        headers = {name.lower(): value for name, value in self.headers.items()}
        if refused := refusal(self.command, headers, on_loopback=self.server.address.is_loopback):
            self._answer(refused)
        elif path == "status":
            self._answer(self.server.history.respond(query))
        elif path == "metrics":
            text = as_text(self.server.flock._clock, self.server.flock.status())
            self._answer(Response(HTTPStatus.OK, "text/plain; version=0.0.4; charset=utf-8", text.encode()))
        elif file := static_file(path):
            self._answer(file)
        else:
            self._answer(refuse(HTTPStatus.NOT_FOUND, "not found; the paths are /, /status and /metrics"))

    def send_error(self, code: int, message: str | None = None, explain: str | None = None) -> None:  # noqa: ARG002
        # The base class calls this for requests that it cannot dispatch, and would answer with HTML.
        if code == HTTPStatus.NOT_IMPLEMENTED:
            self.do_GET()
        else:
            self._answer(refuse(HTTPStatus(code), HTTPStatus(code).phrase))

    def _answer(self, response: Response) -> None:
        self.send_response(response.status)
        for name, value in response.headers.items():
            self.send_header(name, value)
        self.end_headers()
        self.close_connection = True
        if self.command != "HEAD":
            self.wfile.write(response.body)

    def log_message(self, format: str, *args: Any) -> None:
        """Requests are not logged."""
