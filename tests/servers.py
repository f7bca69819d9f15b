"""Real HTTP servers on loopback sockets, in threads of the test process."""

from __future__ import annotations

import socket
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

import uvicorn

if TYPE_CHECKING:
    from collections.abc import Iterator

#: A server starts within a second.
PATIENCE_S = 30.0


class Server(uvicorn.Server):
    """Sets an event when it accepts connections."""

    def __init__(self, app: Any) -> None:
        # On a busy machine, a client may come back to a connection after more than the usual five seconds.
        waits = {"timeout_keep_alive": 600, "timeout_graceful_shutdown": 1}
        super().__init__(uvicorn.Config(app, log_level="warning", lifespan="off", **waits))
        self.listener = socket.socket()
        self.ready = threading.Event()

    @property
    def url(self) -> str:
        """Its address, without a path."""
        return "http://{}:{}".format(*self.listener.getsockname())

    async def startup(self, sockets: list[socket.socket] | None = None) -> None:
        await super().startup(sockets=sockets)
        self.ready.set()


@contextmanager
def served(app: Any, port: int = 0, send_buffer: int | None = None) -> Iterator[Server]:
    """Serve an ASGI application.

    Args:
        port: 0 for any.
        send_buffer: how many bytes the kernel keeps for each connection.
    """
    server = Server(app)
    with server.listener as listener:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        if send_buffer is not None:
            listener.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, send_buffer)
        listener.bind(("127.0.0.1", port))
        thread = threading.Thread(target=server.run, kwargs={"sockets": [listener]}, daemon=True)
        thread.start()
        try:
            assert server.ready.wait(PATIENCE_S), "the server did not start"
            yield server
        finally:
            server.should_exit = True
            thread.join(PATIENCE_S)
        assert not thread.is_alive(), "the server did not stop"


#: Servers close idle connections after 2 to 5 s. On a busy machine, a client may send its next request at that very moment.
KEEP_ALIVE = {"uvicorn": "--timeout-keep-alive=600", "gunicorn": "--keep-alive=600"}
