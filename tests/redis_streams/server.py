"""Private Redis servers, and a proxy that loses replies. ``REDIS_SERVER`` selects another program, such as Valkey."""

from __future__ import annotations

import os
import shutil
import socket
import subprocess
import tempfile
import threading
import time
from contextlib import suppress
from pathlib import Path

from tests.addresses import free_port

#: ``None`` if no server is installed.
PROGRAM = os.environ.get("REDIS_SERVER") or shutil.which("redis-server")


def connect(url, **options):
    import redis

    return redis.Redis.from_url(url, **{"socket_timeout": 10, **options})


class Server:
    """A server on a free loopback port, for example ``with Server("--appendonly", "yes") as server``."""

    READY = "Ready to accept connections"

    def __init__(self, *options):
        if PROGRAM is None:
            raise FileNotFoundError("redis-server is not installed: install it, or set REDIS_SERVER")
        self.options, self.port = options, free_port()
        self.url = f"redis://127.0.0.1:{self.port}"
        self.client = connect(self.url)
        self.process = None

    def __enter__(self):
        self.folder = Path(tempfile.mkdtemp(prefix="redis-"))
        try:
            self.start()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        self.kill()
        self.client.close()
        shutil.rmtree(self.folder)

    def start(self):
        """Start the server, or restart it with the same port and files. Return once it has loaded its data."""
        command = [*self._program(), "--bind", "127.0.0.1", "--port", self.port, "--dir", self.folder, *self.options]
        log = self.folder / "server.log"
        with log.open("w") as output:
            self.process = subprocess.Popen(list(map(str, command)), stdout=output, stderr=output)
        deadline = time.monotonic() + 60
        # Unlike a reply to PING, the log cannot come from another server that has taken the port.
        while self.READY not in log.read_text():
            if self.process.poll() is not None or time.monotonic() > deadline:
                raise RuntimeError(f"Redis did not start:\n{log.read_text()}")
            time.sleep(0.005)
        self.client.connection_pool.disconnect(inuse_connections=False)

    def kill(self):
        """End the server with SIGKILL, so that it saves nothing."""
        if self.process is not None:
            self.process.kill()
            self.process.wait()

    def _program(self):
        return [PROGRAM]


class Sentinel(Server):
    """A Sentinel with default settings, which monitors a primary under the name ``shop``."""

    READY = "+monitor master"

    def __init__(self, primary):
        super().__init__("--sentinel")
        self._primary = primary

    def _program(self):
        settings = self.folder / "sentinel.conf"
        settings.write_text(f"sentinel monitor shop 127.0.0.1 {self._primary.port} 1\n")
        return [PROGRAM, settings]


class Proxy:
    """Forwards connections to a server, for example ``with Proxy(server.port) as proxy``.

    Attributes:
        lose: The next request that contains these bytes is executed, but its connection closes instead of the reply.
        lost: The number of replies that were dropped.
        target: The address to which new connections are forwarded. Open connections keep their server.
    """

    def __init__(self, target_port):
        self.lose, self.lost = None, 0
        self.target, self._is_closed = ("127.0.0.1", target_port), False
        self._listener = socket.create_server(("127.0.0.1", 0))
        self._listener.settimeout(0.05)
        self.port = self._listener.getsockname()[1]
        self.url = f"redis://127.0.0.1:{self.port}"
        threading.Thread(target=self._accept, daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._is_closed = True

    def _accept(self):
        with self._listener:
            while not self._is_closed:
                with suppress(TimeoutError):
                    client, _ = self._listener.accept()
                    threading.Thread(target=self._forward_requests, args=[client], daemon=True).start()

    def _forward_requests(self, client):
        doomed = threading.Event()
        with client, suppress(OSError), socket.create_connection(self.target) as server:
            replies = threading.Thread(target=self._forward_replies, args=[server, client, doomed], daemon=True)
            replies.start()
            with suppress(OSError):
                while data := client.recv(1 << 16):
                    if (lose := self.lose) and lose in data:
                        self.lose = None
                        doomed.set()
                    server.sendall(data)
            server.shutdown(socket.SHUT_RDWR)
            replies.join()

    def _forward_replies(self, server, client, doomed):
        with suppress(OSError):
            while data := server.recv(1 << 16):
                if doomed.is_set():
                    self.lost += 1
                    break
                client.sendall(data)
        with suppress(OSError):
            client.shutdown(socket.SHUT_RDWR)
