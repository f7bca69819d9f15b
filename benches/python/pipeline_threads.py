"""The completeness and the peak memory of a long pipeline run with eight producer threads.

The threads push numbered events into four buffers, so that two threads share each buffer. ``in_order`` merges the buffers, and a
query calculates the count and the sum of the numbers per thread and window. Each result must continue exactly where the thread's
previous result ended. A wrong result ends the benchmark with exit code 2.

The pipeline runs in two new processes, first with a tenth of the events. Use free-threaded Python to run the threads in parallel.

Takes 1 min. Needs Linux.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context
from threading import Thread
from time import process_time
from typing import NamedTuple

from benches.common.command import run
from benches.python.pipeline.__main__ import MEMORY_LIMIT
from benches.python.pipeline.job import CAPACITY, WINDOW_US
from benches.python.pipeline.worker import peak_resident_mib
from tests.campaigns.common.figures import Table

from flocktime import EventBuffer, stream
from flocktime.order import in_order

THREADS = 8
BUFFERS = 4


class Outcome(NamedTuple):
    """The figures of one run."""

    counted: int
    cpu_s: float
    peak_mib: float


def _produce(buffer: EventBuffer, thread: int, events: int) -> None:
    for number in range(events):
        buffer.push({"thread": thread, "number": number})


def _fill_and_close(buffers: list[EventBuffer], shares: list[int]) -> None:
    producers = [
        Thread(target=_produce, args=(buffers[thread % BUFFERS], thread, share), daemon=True)
        for thread, share in enumerate(shares)
    ]
    for producer in producers:
        producer.start()
    for producer in producers:
        producer.join()
    for buffer in buffers:
        buffer.close()


def checked_count(panes: Iterable[stream.Pane], shares: list[int]) -> int:
    """Return the number of events in all windows. ``shares`` is the number of events that each thread pushes.

    Raises:
        ValueError: An event is missing, repeated, or in the wrong window.
    """
    counted = [0] * len(shares)
    for pane in panes:
        first = counted[pane.key]
        counted[pane.key] += pane.value["events"]
        if pane.value["numbers"] != sum(range(first, counted[pane.key])):
            raise ValueError(f"the events of thread {pane.key} do not continue from number {first}: {pane}")
    if counted != shares:
        raise ValueError(f"the threads pushed {shares} events, but the windows contain {counted}")
    return sum(counted)


def run_pipeline(events: int) -> Outcome:
    """Pass the events through the pipeline in this process, and check the results."""
    shares = [len(range(thread, events, THREADS)) for thread in range(THREADS)]
    buffers = [EventBuffer(CAPACITY, overflow="block") for _ in range(BUFFERS)]
    windows = stream.Stream().window(stream.Tumbling(WINDOW_US / 1e6), by="thread")
    query = windows.agg(events=stream.count(), numbers=stream.sum("number"))
    start = process_time()
    filling = Thread(target=_fill_and_close, args=(buffers, shares), daemon=True)
    filling.start()
    counted = checked_count(query.start(stamped=True).panes(in_order(*buffers)), shares)
    filling.join()
    return Outcome(counted, process_time() - start, peak_resident_mib())


def _add_run(table: Table, events: int) -> Outcome:
    with ProcessPoolExecutor(1, get_context("spawn")) as process:
        outcome = process.submit(run_pipeline, events).result()
    table.add(f"{events:,} events: counted once", outcome.counted)
    table.add("  CPU time per event", outcome.cpu_s / events * 1e6, "us")
    table.add("  peak memory", outcome.peak_mib, "MiB")
    return outcome


def measure(events: int) -> Table:
    """Compare a run of this many events with a run of a tenth."""
    if events < 10:
        raise ValueError(f"--events must be at least 10, not {events}")
    table = Table("pipeline_threads", "buffers, order and windows", {"threads": THREADS, "buffers": BUFFERS})
    short = _add_run(table, events // 10)
    long = _add_run(table, events)
    table.add("peak memory with ten times the events, relative", long.peak_mib / short.peak_mib, most=MEMORY_LIMIT)
    return table


def main(arguments: Sequence[str] | None = None) -> int:
    """Measure and print all figures. Returns the exit code."""
    return run("pipeline_threads", __doc__, measure, arguments, events=10_000_000)
