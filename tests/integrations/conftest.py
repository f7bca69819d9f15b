"""Real HTTP servers on loopback sockets, in threads of the test process."""

from __future__ import annotations

import threading
from contextlib import ExitStack
from typing import TYPE_CHECKING, Any

import pytest
from werkzeug.serving import make_server

from flocktime.integrations.refusals import RefusalLog
from tests.servers import PATIENCE_S, served

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator


@pytest.fixture(autouse=True)
def _no_earlier_warnings(monkeypatch: pytest.MonkeyPatch) -> None:
    """Refusals of earlier tests do not use up the warnings of this one."""
    monkeypatch.setattr("flocktime.integrations._shared.receiving._refusals", RefusalLog())


@pytest.fixture
def serve() -> Iterator[Callable[[Any], tuple[str, int]]]:
    """A function that serves an ASGI application until the test ends, and returns its host and port."""
    with ExitStack() as stack:
        yield lambda app: stack.enter_context(served(app)).listener.getsockname()


@pytest.fixture
def serve_wsgi() -> Iterator[Callable[[Any], tuple[str, int]]]:
    """The same for a WSGI application."""
    with ExitStack() as stack:

        def serve(app: Any) -> tuple[str, int]:
            server = make_server("127.0.0.1", 0, app, threaded=True)
            stack.callback(server.server_close)
            thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01}, daemon=True)
            thread.start()
            stack.callback(thread.join, PATIENCE_S)
            stack.callback(server.shutdown)
            return server.server_address[0], server.server_port

        yield serve
