"""One process of a service: ``python -m flocktime.cli.demo.service NAME``.

Its parent sends commands over standard input, and it answers over standard output, a JSON object a line each. When the
input ends, it writes its log and exits. So it also ends if its parent is killed.
"""

from __future__ import annotations

import asyncio
import json
import logging
import os
import socket
import sys
from contextlib import ExitStack, suppress
from dataclasses import asdict
from datetime import UTC, datetime, timedelta
from random import Random
from threading import Thread
from typing import Any, Final

from flocktime import Clock, Timestamp
from flocktime._backend import SkewedSource
from flocktime._common.unix_epoch import UNIX_EPOCH
from flocktime._process.monotonic import monotonic, monotonic_ns
from flocktime.cli._shared.platforms import reader_has_gone
from flocktime.cli.demo.plan import JUMP_YEAR, ROUND_S
from flocktime.cli.demo.skew import SAMPLE_S, Sample
from flocktime.flock import Flock
from flocktime.integrations.headers import Received, extract, inject

#: A call on the loopback device that takes longer has failed.
CALL_TIMEOUT_S: Final = 30.0
#: The longest time that a service works on a request, so that requests overlap.
MAX_WORK_S: Final = 0.002


class CallFailed(Exception):
    """A service did not answer."""


async def call(port: int, message: dict[str, Any]) -> dict[str, Any]:
    """Send a message to a service and return its answer."""
    try:
        async with asyncio.timeout(CALL_TIMEOUT_S):
            reader, writer = await asyncio.open_connection("127.0.0.1", port)
            try:
                writer.write(json.dumps(message).encode() + b"\n")
                answer = await reader.readline()
            finally:
                await _close(writer)
    except OSError as error:
        raise CallFailed(str(error) or "timeout") from error
    if not answer:
        raise CallFailed("no answer")
    found: dict[str, Any] = json.loads(answer)
    return found


async def _close(writer: asyncio.StreamWriter) -> None:
    """Close a connection. Its error, if the other process has ended, must be read, or asyncio would log it."""
    writer.close()
    with suppress(OSError):
        await writer.wait_closed()


class Service:
    """Answers requests, calls the next service of their chain, and logs each message with its timestamp."""

    def __init__(self, name: str, given: dict[str, Any]) -> None:
        self._name = name
        self._source = SkewedSource(timedelta(microseconds=given["offset_us"]), given["ppm"])
        self._draw = Random()
        self.log: list[tuple[str, str, str, int, str, str | None]] = []
        self.flock: Flock | None = None
        if given["worker"] == 0:  # it steers the clock of all workers, over the page that they share
            self.flock = Flock(
                "127.0.0.1:0", name=name, source=self._source, round=ROUND_S, until_ready="raise", page=given["page"]
            )
            self.clock = self.flock.clock
        else:
            self.clock = Clock.open(given["page"], name=name, source=self._source)

    async def answer(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Handle one connection, which brings one request."""
        try:
            line = await reader.readline()
            if not line:  # a signal has stopped the caller after it connected
                return
            request = json.loads(line)
            caller, message, chain = request["caller"], request["message"], request["chain"]
            if caller is not None:  # a request from outside carries no timestamp
                received = extract(self.clock, request["headers"])
                self._record("request from", message, caller, received.timestamp, _refusal(received))
            await asyncio.sleep(self._draw.uniform(0, MAX_WORK_S))
            if chain:
                await self._call(f"{message}/{len(chain)}", chain)
            headers: dict[str, str] = {}
            if caller is not None:
                self._record("response to", message, caller, inject(self.clock, headers))
            writer.write(json.dumps({"headers": headers}).encode() + b"\n")
        except (CallFailed, OSError):
            pass  # the caller notices, too, since it gets no answer; the parent reports it
        finally:
            await _close(writer)

    async def _call(self, message: str, chain: list[tuple[str, int]]) -> None:
        """Call the first service of a chain, which has the name and the port of each."""
        (name, port), *others = chain
        headers: dict[str, str] = {}
        self._record("request to", message, name, inject(self.clock, headers))
        request = {"caller": self._name, "message": message, "chain": others, "headers": headers}
        response = await call(port, request)
        received = extract(self.clock, response["headers"])
        self._record("response from", message, name, received.timestamp, _refusal(received))

    def _record(self, kind: str, message: str, peer: str, timestamp: Timestamp, refusal: str | None = None) -> None:
        self.log.append((kind, message, peer, self._source() // 1000, timestamp.to_hex(), refusal))

    async def report(self, flock: Flock) -> None:
        """Report the status of the flock, at the same moments as all other services."""
        while True:
            await asyncio.sleep(SAMPLE_S - monotonic() % SAMPLE_S)
            say(sample=asdict(self._sample(flock)))

    def _sample(self, flock: Flock) -> Sample:
        attempts = []
        for _ in range(3):  # the shortest attempt was not interrupted between its readings
            before_ns, wall_ns = monotonic_ns(), self._source()
            status = flock.status()
            attempts.append((monotonic_ns() - before_ns, before_ns, wall_ns, status))
        _, at_ns, wall_ns, status = min(attempts, key=lambda attempt: attempt[0])
        wall_us = (wall_ns - at_ns) / 1e3
        return Sample(
            at=at_ns,
            ahead_us=wall_us - (status.os_offset_us or 0.0),
            wall_us=wall_us,
            state=status.state,
            wrong=[f"{suspect.node:012x}" for suspect in status.wrong],
            suspects_itself=status.suspects_itself,
        )

    def jump(self) -> None:
        """Let the oscillator jump, as in a virtual machine gone wrong."""
        target = datetime(JUMP_YEAR, 1, 1, tzinfo=UTC) - UNIX_EPOCH
        self._source.step(target - timedelta(microseconds=self._source() // 1000))


def _refusal(received: Received) -> str | None:
    """Why the clock did not accept a timestamp, or ``None``."""
    if received.outcome == "adopted":
        return None
    return received.outcome if received.error is None else type(received.error).__name__


def say(**message: Any) -> None:
    """Send a message to the parent."""
    try:
        print(json.dumps(message), flush=True)
    except OSError as error:
        if not reader_has_gone(error):
            raise
        os._exit(1)  # the parent was killed


def read_commands() -> asyncio.StreamReader:
    """Standard input. A thread reads it, because the event loop of Windows cannot wait for it."""
    commands, loop = asyncio.StreamReader(), asyncio.get_running_loop()

    def read() -> None:
        while piece := os.read(sys.stdin.fileno(), 1 << 16):
            loop.call_soon_threadsafe(commands.feed_data, piece)
        loop.call_soon_threadsafe(commands.feed_eof)

    Thread(target=read, daemon=True).start()
    return commands


async def main(name: str) -> None:
    """Run the service until standard input ends."""
    logging.getLogger("flocktime").addHandler(logging.NullHandler())  # the parent reports refused timestamps
    commands = read_commands()
    service = Service(name, json.loads(await commands.readline()))
    with ExitStack() as stack:
        listener = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        if service.flock is not None:
            flock = stack.enter_context(service.flock)
            reporting = asyncio.create_task(service.report(flock))
            stack.callback(reporting.cancel)
        address = None if service.flock is None else service.flock.address
        say(node=f"{service.clock.node:012x}", address=address, port=listener.getsockname()[1])
        async for line in commands:
            match json.loads(line):
                case {"peers": peers} if service.flock is not None:
                    service.flock.set_peers([peer for peer in peers if peer != service.flock.address])
                case {"serve": True}:
                    server = await asyncio.start_server(service.answer, sock=listener)
                    stack.callback(server.close)
                case {"jump": True}:
                    service.jump()
    say(log=service.log)


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1]))
