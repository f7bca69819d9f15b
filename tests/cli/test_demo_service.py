"""A service of the demonstration."""

from __future__ import annotations

import asyncio
import socket

from flocktime.cli.demo.service import Service


def test_a_connection_without_a_request_is_no_error() -> None:
    """A signal may stop the caller after it has connected. The service then closes the connection without a traceback."""

    async def answer(connection: socket.socket) -> None:
        service = Service.__new__(Service)  # without a request, it needs no clock
        await service.answer(*await asyncio.open_connection(sock=connection))

    ours, theirs = socket.socketpair()
    theirs.close()
    asyncio.run(answer(ours))
    assert ours.fileno() == -1
