"""How the costs of stream windows, causal order, feeds and replay grow with the job.

Each figure divides the CPU time per unit of work in a large job by the same time in a small job. The two jobs alternate, and the
result is the median ratio of those pairs. The memory figures count only Python objects.

Takes 3 min.
"""

from __future__ import annotations

import asyncio
import sys
import tracemalloc
from contextlib import suppress
from statistics import median
from time import process_time
from typing import TYPE_CHECKING, Any

from benches.common.command import run
from tests.campaigns.common.figures import Table
from tests.replay.odd_logs import ODD_LOGS

import flocktime.stream as fs
from flocktime import Clock
from flocktime.order import CausalBuffer, Progress, VersionVector
from flocktime.replay import LogError, read_log, replay
from flocktime.web import EventFeed

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from flocktime.stream.windows import Session, Sliding, Tumbling

__all__ = ["growth"]

TURNS, ADVANCES = 9, 2_000
HISTORY = fs.Stream(time="at", unit="s")
LIVE = fs.Stream(time="at", arrival="at", unit="s")


def of_windows(stream: fs.Stream, window: Session | Sliding | Tumbling, times: Iterable[int], folds: int = 1) -> float:
    """The seconds for each result."""
    query = stream.window(window).agg(**{f"n{number}": fs.count() for number in range(folds)})
    records = [{"at": at} for at in times]
    start = process_time()
    results = sum(1 for _ in query.run(records))
    return (process_time() - start) / results


def of_passed_orders(orders: int) -> float:
    """The seconds of the longest call after so many orders have passed a blocked one, for each of them."""
    buffer = CausalBuffer(max_wait=30)
    buffer.push(None, "orders#0", 1)
    blocked: Any = buffer.pop()
    for position in range(2, orders + 2):
        buffer.push(None, f"orders#{position}", position)
        passed: Any = buffer.pop()
        buffer.done(passed)
    start = process_time()
    buffer.done(blocked)
    done = process_time()
    assert buffer.applied == {"orders": orders + 1}
    return max(done - start, process_time() - done) / orders


def of_advance(waiting: int) -> float:
    """The seconds of ``Progress.advance`` while so many tasks wait for later positions."""

    async def measure() -> float:
        progress = Progress()
        later = (VersionVector({"log": 2**62 + number}) for number in range(waiting))
        tasks = [asyncio.create_task(progress.wait_until_async(each, None)) for each in later]
        await asyncio.sleep(0)  # each wait begins
        start = process_time()
        for position in range(1, ADVANCES + 1):
            progress.advance("log", position)
        seconds = process_time() - start
        for task in tasks:
            task.cancel()
        await asyncio.wait(tasks)
        return seconds / ADVANCES

    return asyncio.run(measure())


def of_commit(logs: int) -> float:
    """The seconds to handle a message and read its log's position, in a buffer with so many logs."""
    buffer = CausalBuffer(applied=VersionVector({f"orders/{number}": 1 for number in range(logs)}), max_wait=30)
    start = process_time()
    for position in range(2, ADVANCES + 2):
        buffer.push(None, "orders/0", position)
        delivery: Any = buffer.pop()
        buffer.done(delivery)
        assert buffer.applied["orders/0"] == position
    return (process_time() - start) / ADVANCES


def of_publish(capacity: int) -> float:
    """The seconds of ``EventFeed.publish`` on a full feed. The calls replace all events, so they include each clean-up."""
    feed, clock = EventFeed(capacity, max_bytes=1 << 30), Clock()
    feed.publish((timestamp, None) for timestamp in clock.now_many(capacity))
    calls = capacity + ADVANCES
    start = process_time()
    for _ in range(calls):
        feed.publish([(clock.now(), None)])
    return (process_time() - start) / calls


def of_log(text: str) -> float:
    """The seconds for each character of a log that is judged or refused."""
    lines = text.splitlines(keepends=True)
    start = process_time()
    with suppress(LogError):
        replay(read_log(lines))
    return (process_time() - start) / len(text)


def bytes_of_open(window: Sliding | Tumbling, keys: int, max_open: int = 10_000) -> float:
    """The memory for each aggregate that ``max_open`` allows, if there are more and all of them have early results."""
    run = LIVE.window(window, by="key", early=fs.Every(60)).agg(n=fs.count()).start(max_open=max_open)
    records = [{"at": 10_000, "key": key} for key in range(keys)]
    tracemalloc.start()
    run.feed(records)
    found, _ = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    return found / max_open


#: What is measured with a small and with a large number, and how much more one of the large number may take.
COSTS: dict[str, tuple[Callable[[int], float], int, int, float]] = {
    "a session of one key, of {:,} in finished history": (
        lambda sessions: of_windows(HISTORY, fs.Session(600), range(0, 3600 * sessions, 3600)),
        2_000,
        200_000,
        2,
    ),
    "a result of sliding windows, if finished history has {:,} records": (
        lambda records: of_windows(HISTORY, fs.Sliding(120, every=60), range(0, 60 * records, 60)),
        2_000,
        200_000,
        2,
    ),
    "a result each second, of sliding windows of {:,} s": (
        lambda size: of_windows(LIVE, fs.Sliding(size, every=1), range(10_000)),
        50,
        1_000,
        2,
    ),
    "a result, if one record is in {:,} windows": (
        lambda windows: of_windows(HISTORY, fs.Sliding(windows, every=1), [0]),
        100,
        10_000,
        1.2,
    ),
    "a fold, of {:,}": (lambda folds: of_windows(HISTORY, fs.Tumbling(1), range(100), folds) / folds, 60, 600, 2),
    "longest call for each order, after {:,} have passed a blocked one": (of_passed_orders, 3_200, 32_000, 2),
    "Progress.advance, while {:,} tasks wait for later positions": (of_advance, 10, 5_000, 2),
    "a message and buffer.applied[log], with {:,} logs": (of_commit, 10, 1_000, 1.5),
    "EventFeed.publish, on a full feed of {:,} events": (of_publish, 100, 50_000, 1.5),
}


def growth(*, turns: int = TURNS) -> Table:
    """Measure all costs."""
    table = Table("growth", "how much more a large job takes than a small one, for each part", {"turns": turns})
    times: dict[str, list[tuple[float, float]]] = {what: [] for what in COSTS}
    for _ in range(turns):
        for what, (cost, few, many, _) in COSTS.items():
            times[what].append((cost(few), cost(many)))
    for what, (_, few, many, most) in COSTS.items():
        table.add(f"{what.format(many)}; relative to {few:,}", median(two / one for one, two in times[what]), most=most)
    logs = [(log(1_000), log(8_000)) for log in ODD_LOGS.values()]
    worst = max(median(of_log(long) / of_log(short) for _ in range(turns)) for short, long in logs)
    table.add("a character of the worst malformed log, 8 times as long; relative to 1", worst, most=3)
    memory = bytes_of_open(fs.Sliding(3_600, every=1), keys=100) / bytes_of_open(fs.Tumbling(1), keys=20_000)
    table.add("memory that max_open allows, 3,600 windows a record; relative to 1", memory, most=2)
    return table


def main(arguments: Sequence[str] | None = None) -> int:
    """Measure and print all costs. Returns the exit code."""
    return run("growth", __doc__, growth, arguments, turns=TURNS)


if __name__ == "__main__":
    sys.exit(main())
