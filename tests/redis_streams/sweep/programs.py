"""The programs that users write: a kind of Redis client, and a way to store the panes."""

import asyncio
from contextlib import aclosing
from dataclasses import dataclass

import redis
import redis.asyncio

import flocktime.stream as fs
from flocktime.stream.redis import results, results_async
from tests.redis_streams.sweep.events import QUERY, STREAM
from tests.waiting import LIMIT_S

FOLLOW = "follow"
ASYNC_LOOP = "async-loop"


@dataclass(frozen=True)
class Program:
    """A writer or a collector.

    Attributes:
        style: Whether a collector calls ``Table.follow``, or ``Table.write`` in a loop over ``results_async``.
        retries: Whether the client is ``Redis(host, port)`` with its default settings, which repeats a failed command by itself
            since redis-py 6. Otherwise, the client is ``Redis.from_url(url)``, which raises the error.
    """

    style: str
    retries: bool

    def __str__(self):
        return f"{self.style}-retrying" if self.retries else self.style

    def connect(self, port):
        kind = redis.asyncio.Redis if self.style == ASYNC_LOOP else redis.Redis
        if self.retries:
            return kind(host="127.0.0.1", port=port)
        return kind.from_url(f"redis://127.0.0.1:{port}", socket_timeout=LIMIT_S)

    def collect(self, port, url, **options):
        """Run a collector until it stops. The options are arguments of ``results``."""
        if self.style == ASYNC_LOOP:
            asyncio.run(self._collect_async(port, url, options))
            return
        with self.connect(port) as client, fs.Table(url, "results") as table:
            table.follow(results(QUERY, client, STREAM, **options))

    async def _collect_async(self, port, url, options):
        options["aside"] = lambda _: None  # Only follow keeps asides. A loop would raise an error.
        async with self.connect(port) as client, aclosing(results_async(QUERY, client, STREAM, **options)) as panes:
            with fs.Table(url, "results", run=panes) as table:
                async for pane in panes:
                    await asyncio.to_thread(table.write, pane)
