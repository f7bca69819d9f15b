"""Runs the loads, samples the memory of the process, and checks both."""

from __future__ import annotations

import sys
import threading
from contextlib import contextmanager
from statistics import median
from time import monotonic
from typing import TYPE_CHECKING

from tests.campaigns.common.figures import Table
from tests.campaigns.common.processes import resident_bytes
from tests.campaigns.soak.loads import Load, Tally, Worker, loads, short_lives
from tests.waiting import until

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

__all__ = ["judge_memory", "soak"]

#: The warm-up is not checked, because allocators and caches still grow.
WARM_UP_PART, LONGEST_WARM_UP_S = 0.2, 60.0
SAMPLE_S = 0.5
#: A tenth of the default switch interval, so that threads interrupt each other more often.
SWITCH_INTERVAL_S = 0.0005
#: Single samples vary with the number of events in the buffers, so the medians of parts of the time are compared.
PARTS = 10
MOST_GROWTH = 0.01


def soak(*, seconds: float, seed: int) -> Table:
    """Run all loads at the same time."""
    table = Table("soak", "buffers under mixed load", {"seconds": seconds, "seed": seed})
    running, failures = loads(seed), []
    threads = [
        threading.Thread(target=_work, args=(load, worker, failures), name=f"{load.name}: {worker.__name__}")
        for load in running
        for worker in load.workers
    ]
    with _switch_interval(SWITCH_INTERVAL_S):
        started = monotonic()
        for thread in threads:
            thread.start()
        samples = _sample(started, seconds, failures)
        # On a busy machine, a short run can be over before the workers of every load have begun.
        until(lambda: failures or all(map(_has_begun, running)))
        for load in running:
            load.buffer.close()
        for thread in threads:
            thread.join()
    table.add("workers that failed", len(failures), most=0)
    table.remarks += [f"{name}: {failure!r}" for name, failure in failures]
    judge_memory(table, samples)
    for load in running:
        _judge_events(table, load)
    return table


@contextmanager
def _switch_interval(seconds: float) -> Iterator[None]:
    """Set the interpreter's switch interval."""
    usual = sys.getswitchinterval()
    sys.setswitchinterval(seconds)
    try:
        yield
    finally:
        sys.setswitchinterval(usual)


def _work(load: Load, worker: Worker, failures: list[tuple[str, Exception]]) -> None:
    tally = Tally()
    load.tallies.append(tally)
    try:
        worker(load.buffer, tally)
    except Exception as failure:
        failures.append((threading.current_thread().name, failure))
        load.buffer.close()  # otherwise other workers would wait without end


def _has_begun(load: Load) -> bool:
    """Whether a consumer has taken an event. The worker ``short_lives`` takes events only from its own buffers."""
    return short_lives in load.workers or any(tally.taken for tally in load.tallies)


def _sample(started: float, seconds: float, failures: Sequence[object]) -> list[float]:
    """Sample the resident memory after the warm-up. Stops early if a worker has failed."""
    samples, pause = [], threading.Event()
    warm_up = min(LONGEST_WARM_UP_S, WARM_UP_PART * seconds)
    while monotonic() < started + seconds and not failures:
        pause.wait(min(SAMPLE_S, seconds / 100))
        if monotonic() >= started + warm_up:
            samples.append(resident_bytes())
    return samples


def judge_memory(table: Table, samples: Sequence[float]) -> None:
    """Check that the median of each tenth of the time differs from the first one by at most 1 %."""
    size = max(1, len(samples) // PARTS)
    parts = [median(samples[at : at + size]) for at in range(0, size * (len(samples) // size), size)] if samples else []
    nothing = float("nan")
    first = parts[0] if parts else nothing
    table.add("samples of memory", len(samples), least=PARTS)
    table.add("memory, first tenth", first / 2**20, "MiB")
    table.add("memory, last tenth", (parts[-1] if parts else nothing) / 2**20, "MiB")
    table.add("memory, least of all samples", min(samples, default=nothing) / 2**20, "MiB")
    table.add("memory, most of all samples", max(samples, default=nothing) / 2**20, "MiB")
    farthest = max((abs(part / first - 1) for part in parts), default=nothing)
    table.add("farthest tenth from the first", 100 * farthest, "%", most=100 * MOST_GROWTH)


def _judge_events(table: Table, load: Load) -> None:
    """Check that the buffer's counters match those of its workers, and that they add up."""
    stats = load.buffer.stats()
    pushed, taken = sum(tally.pushed for tally in load.tallies), sum(tally.taken for tally in load.tallies)
    name = load.name
    table.add(f"{name}: events", pushed)
    table.add(f"{name}: taken", taken)
    table.add(f"{name}: dropped", stats.dropped)
    table.add(f"{name}: rejected", stats.rejected)
    table.add(f"{name}: pushed by producers, less counted", pushed - stats.pushed, most=0, least=0)
    table.add(f"{name}: taken by consumers, less counted", taken - stats.drained, most=0, least=0)
    unaccounted = stats.pushed - stats.drained - stats.dropped - stats.rejected - stats.inside
    table.add(f"{name}: not accounted for", unaccounted, most=0, least=0)
    table.add(f"{name}: left inside", stats.inside, most=0)
    table.add(f"{name}: out of order", sum(tally.disordered for tally in load.tallies), most=0)
