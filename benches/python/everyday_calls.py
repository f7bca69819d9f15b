"""The CPU time of everyday calls, relative to the simplest form of the same call.

Each figure guards against a slow path that ordinary input once took, such as an enum in a key. Both forms run alternately, and
the figure is the ratio of their lowest times.

Takes 30 s.
"""

from __future__ import annotations

import gzip
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import redirect_stdout
from dataclasses import dataclass
from enum import StrEnum
from functools import partial
from io import StringIO
from itertools import chain
from operator import attrgetter, itemgetter
from pathlib import Path
from tempfile import TemporaryDirectory
from time import process_time
from timeit import timeit
from typing import Any, NamedTuple
from uuid import UUID

from benches.common.command import run
from benches.python.pipeline import live
from tests.campaigns.common.figures import Table
from tests.replay.scenes import SERVER, Process, Scene

import flocktime.stream as fs
from flocktime import Clock
from flocktime.cli.main import main as flocktime_main

START_S = 1_800_000_000
STREAM = fs.Stream(time="at", unit="s")


class Method(StrEnum):
    GET = "get"


@dataclass
class Request:
    at: float
    route: str
    status: int


class Comparison(NamedTuple):
    """Two functions that return their CPU time, and the limit of their ratio."""

    what: str
    call: Callable[[], float]
    simplest: Callable[[], float]
    most: float


def timed(function: Callable[[], object]) -> Callable[[], float]:
    return partial(timeit, function, timer=process_time, number=1)


def requests(count: int, **fields: object) -> list[dict[str, Any]]:
    return [{"at": START_S + n / 1000, "route": f"/r{n % 10}", "status": 200, **fields} for n in range(count)]


def formatting(count: int) -> Iterator[Comparison]:
    loop = partial(timeit, timer=process_time, number=10 * count, globals={"ts": Clock().now()})
    yield Comparison('f"{ts}"; relative to str(ts)', partial(loop, 'f"{ts}"'), partial(loop, "str(ts)"), 1.45)


def keys(count: int) -> Iterator[Comparison]:
    records = requests(count, method=Method.GET, user=UUID(int=1))

    def counting(by: str | tuple[str, ...]) -> Callable[[], float]:
        query = STREAM.window(fs.Tumbling(60), by=by).agg(n=fs.count())
        return timed(lambda: list(query.run(records)))

    text = counting("route")
    yield Comparison("count by a text and an enum; relative to a text", counting(("route", "method")), text, 2)
    yield Comparison("count by an enum; relative to a text", counting("method"), text, 1.3)
    yield Comparison("count by a UUID; relative to a text", counting("user"), text, 2)


def scans(count: int) -> Iterator[Comparison]:
    def scanning(records: Sequence[object], column: Callable[[str], Any] = itemgetter) -> Callable[[], float]:
        stream = fs.Stream(time=column("at"), arrival=column("at"), unit="s", max_delay=0)
        query = stream.scan(lambda seen, _: (seen + 1, None), by=column("route"), initial=0, expire=None)
        return timed(lambda: list(query.run(records)))

    flat = scanning(requests(count))
    typed = scanning(requests(count, method=Method.GET, user=UUID(int=1)))
    nested = scanning(requests(count, lines=[{"sku": "a", "n": 1}, {"sku": "b", "n": 2}]))
    objects = scanning([Request(**each) for each in requests(count)], attrgetter)
    yield Comparison("scan of records with a UUID and an enum; relative to flat records", typed, flat, 1.5)
    yield Comparison("scan of nested records; relative to flat records", nested, flat, 3)
    yield Comparison("scan of dataclasses; relative to flat records", objects, flat, 4.5)


def live_queries(seconds: float) -> Iterator[Comparison]:
    # At the low rate, both forms should cost the same. Its limit allows for the noise of a few dozen events.
    for kind, rate, most in [("iterables", 2000, 0.6), ("buffers with asyncio", 2000, 0.6), ("iterables", 30, 1.2)]:
        collect = live.COLLECTORS[kind][0]
        cost = partial(live.event_us, feeds=3, rate=rate, events=3 * round(rate * seconds / 3), seed=1)
        default, never = partial(cost, partial(collect, linger=None)), partial(cost, partial(collect, linger=0))
        yield Comparison(f"query over {kind} at {rate:,} events/s; relative to linger=0", default, never, most)


def archives(count: int, folder: Path) -> Iterator[Comparison]:
    scene, web, shop = Scene(), Process("web"), Process("shop")
    for number in range(count // 10):
        request = scene.span(web, None, SERVER, number * 100, number * 100 + 20)
        scene.call(web, shop, request, number * 100 + 1)
    plain, packed = folder / "traces.json", folder / "traces.json.gz"
    plain.write_text(scene.text())
    packed.write_bytes(gzip.compress(plain.read_bytes()))

    def replay(path: Path) -> None:
        with redirect_stdout(StringIO()):
            if flocktime_main(["replay", str(path)]):
                raise ValueError(f"flocktime replay has failed for {path}")

    what = f"replay of {plain.stat().st_size / 1e6:.1f} MB in gzip; relative to the plain file"
    yield Comparison(what, timed(partial(replay, packed)), timed(partial(replay, plain)), 2)


def everyday_calls(*, records: int, seconds: float, turns: int) -> Table:
    """Measure all calls. ``seconds`` is the length of each live query."""
    if records < 10 or seconds < 0.1 or turns < 1:
        raise ValueError(
            f"--records, --seconds and --turns must be at least 10, 0.1 and 1, not {records}, {seconds:g} and {turns}"
        )
    settings = {"records": records, "seconds": seconds, "turns": turns}
    table = Table("everyday_calls", "CPU time relative to the simplest form of the call", settings)
    with TemporaryDirectory() as folder:
        groups = (
            formatting(records),
            keys(records),
            scans(records),
            archives(records, Path(folder)),
            live_queries(seconds),
        )
        for each in chain(*groups):
            times = [(each.call(), each.simplest()) for _ in range(turns)]
            ratio = min(call for call, _ in times) / min(simplest for _, simplest in times)
            table.add(each.what, ratio, most=each.most)
    return table


def main(arguments: Sequence[str] | None = None) -> int:
    """Measure and print all calls. Returns the exit code."""
    return run("everyday_calls", __doc__, everyday_calls, arguments, records=20_000, seconds=1.5, turns=3)


if __name__ == "__main__":
    sys.exit(main())
