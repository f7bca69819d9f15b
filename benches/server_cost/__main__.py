"""The CPU time that the ASGI middleware adds to each request of a real server.

One uvicorn process serves three applications, each with and without the middleware. Blocks of requests alternate between them
over 16 connections, and the server reports its own CPU time. It uses uvloop and httptools if they are installed.

Takes 6 min. Needs FastAPI, uvicorn.
"""

from __future__ import annotations

import random
import socket
import sys
from contextlib import ExitStack
from importlib.util import find_spec
from pathlib import Path
from statistics import median
from typing import TYPE_CHECKING, BinaryIO

from benches.common import command
from benches.common.figures import Table
from benches.common.processes import HarnessError
from benches.host_page.serving import served
from benches.server_cost.app import APPS

from flocktime import Clock

if TYPE_CHECKING:
    from collections.abc import Sequence

__all__ = ["main", "measure"]

SERVER = ["uvicorn", "--no-access-log", "--log-level=warning", "--lifespan=off", "--timeout-keep-alive=600"]
CONNECTIONS = 16
#: How many requests each connection sends in a block.
ROUNDS = {"raw": 20, "fastapi": 10, "busy": 2}
OTHER_HEADERS = "".join(f"x-header-{number}: some value\r\n" for number in range(9))


def measure(*, blocks: int, seed: int) -> Table:
    """Measure the server's CPU time for each request of each application.

    Raises:
        HarnessError: the server has not answered as expected.
    """
    speedups = ", ".join(name for name in ("uvloop", "httptools") if find_spec(name)) or "none"
    table = Table("server_cost", "CPU time of uvicorn", {"blocks": blocks, "speed-ups": speedups, "seed": seed})
    samples: dict[tuple[str, str], list[float]] = {
        (name, variant): [] for name in APPS for variant in ("with", "without")
    }
    order = random.Random(seed)
    with served([*SERVER, "benches.server_cost.app:served"], Path()) as address, ExitStack() as stack:
        sockets = [stack.enter_context(socket.create_connection(address, timeout=60)) for _ in range(CONNECTIONS)]
        connections = [stack.enter_context(each.makefile("rwb")) for each in sockets]
        for _ in range(blocks):
            for name, variant in order.sample(list(samples), len(samples)):
                samples[name, variant].append(_block_us(connections, f"/{name}/{variant}", ROUNDS[name]))
    for name, (description, _) in APPS.items():
        pairs = list(zip(samples[name, "with"], samples[name, "without"], strict=True))
        table.add(f"{description}: a request without the middleware", median(samples[name, "without"]), "us")
        table.add("  added by the middleware", median(with_it - without for with_it, without in pairs), "us")
        table.add("  as a share", median(100 * (with_it / without - 1) for with_it, without in pairs), "%")
    return table


def _block_us(connections: Sequence[BinaryIO], path: str, rounds: int) -> float:
    """The server's CPU time for each request of one block, in microseconds."""
    before_ns = int(_ask(connections[:1], "/cpu"))
    for _ in range(rounds):
        _ask(connections, path)
    return (int(_ask(connections[:1], "/cpu")) - before_ns) / (rounds * len(connections)) / 1e3


def _ask(connections: Sequence[BinaryIO], path: str) -> bytes:
    """Send a request on each connection, and then read all answers. Returns the body of the last one."""
    request = (
        f"GET {path} HTTP/1.1\r\nhost: shop\r\n{OTHER_HEADERS}flocktime: {Clock().now().to_hex()}\r\n\r\n".encode()
    )
    for connection in connections:
        connection.write(request)
        connection.flush()
    body = b""
    for connection in connections:
        status = connection.readline()
        if b" 200 " not in status:
            raise HarnessError(f"{path} was answered with {status!r}")
        headers = dict(line.rstrip().split(b": ", 1) for line in iter(connection.readline, b"\r\n"))
        if (b"flocktime" in headers) != path.endswith("/with"):
            raise HarnessError(f"{path} was answered with the headers {headers}")
        body = connection.read(int(headers[b"content-length"]))
    return body


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the benchmark from the command line."""
    return command.run("server_cost", __doc__, measure, arguments, blocks=100, seed=1)


if __name__ == "__main__":
    sys.exit(main())
