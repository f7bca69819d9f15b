"""Measures one backend in a process of its own, and prints JSON. A *subject* is ``with_flocktime`` or ``with_stdlib``."""

from __future__ import annotations

import asyncio
import gc
import json
import sys
from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import chain
from math import isclose
from operator import attrgetter
from pathlib import Path
from threading import Thread
from time import process_time
from types import ModuleType
from typing import Any

from benches.python.pipeline import checkpoints, live, with_flocktime, with_stdlib
from benches.python.pipeline.job import CAPACITY, PRODUCERS, Events, Result, check_counts, sources

from flocktime import BACKEND


def with_threads(subject: ModuleType, given: list[Events]) -> list[Result]:
    channels = [subject.channel(CAPACITY) for _ in given]
    producers = [Thread(target=subject.produce, args=pair, daemon=True) for pair in zip(channels, given, strict=True)]
    for producer in producers:
        producer.start()
    results = list(subject.windows(subject.merge(channels)))
    for producer in producers:
        producer.join()
    return results


def with_asyncio(subject: ModuleType, given: list[Events]) -> list[Result]:
    return asyncio.run(subject.whole_async(given))


WHOLE = {"threads": with_threads, "asyncio": with_asyncio}


def check_windows(events: int, seed: int) -> None:
    """Compare each count and p95 with the baseline's result for the same timestamps."""
    buffers = [with_flocktime.channel(events) for _ in range(PRODUCERS)]
    queues = [with_stdlib.channel(events) for _ in range(PRODUCERS)]
    for index, event in enumerate(chain(*sources(events, seed))):
        timestamp = buffers[index % PRODUCERS].push(event)
        queues[index % PRODUCERS].put((timestamp.physical_us * 1000, event))
    for buffer, queue in zip(buffers, queues, strict=True):
        buffer.close()
        queue.put(None)
    found = sorted(with_flocktime.windows(with_flocktime.merge(buffers)), key=attrgetter("key"))
    expected = sorted(with_stdlib.windows(with_stdlib.merge(queues)), key=attrgetter("key"))
    for ours, theirs in zip(found, expected, strict=True):
        if (ours.key, ours.events) != (theirs.key, theirs.events) or not isclose(ours.p95, theirs.p95):
            raise ValueError(f"the results differ: flocktime returned {ours}, and the baseline {theirs}")


def _filled(subject: ModuleType, given: list[Events], events: int) -> list[Any]:
    channels = [subject.channel(events // PRODUCERS + 1) for _ in given]  # The remainder fits too.
    for channel, source in zip(channels, given, strict=True):
        subject.produce(channel, source)
    return channels


def _turn(subject: ModuleType, events: int, seed: int) -> dict[str, float]:
    """The CPU microseconds per event of each stage, and of the whole pipeline."""
    costs = {}

    @contextmanager
    def timed(name: str) -> Iterator[None]:
        gc.collect()
        start = process_time()
        yield
        costs[name] = (process_time() - start) / events * 1e6

    given = sources(events, seed)
    gc.disable()  # A single stage keeps all events in memory, which would give the collector more work than the pipeline does.
    with timed("stamp and push"):
        channels = _filled(subject, given, events)
    with timed("dequeue and merge"):
        deque(subject.merge(channels), maxlen=0)
    merged = list(subject.merge(_filled(subject, sources(events, seed), events)))
    with timed("windows"):
        results = list(subject.windows(merged))
    del merged
    gc.enable()
    check_counts(results, events, seed)
    for mode, whole in WHOLE.items():
        given = sources(events, seed)
        with timed(f"whole, {mode}"):
            results = whole(subject, given)
        check_counts(results, events, seed)
    return costs


def cpu(events: int, turns: int, seed: int) -> list[list[dict[str, float]]]:
    """The costs of flocktime and of the baseline in each turn."""
    check_windows(events, seed)
    return [[_turn(subject, events, seed) for subject in (with_flocktime, with_stdlib)] for _ in range(turns)]


def peak_mib(mode: str, events: int, seed: int) -> float:
    """The peak resident memory of one run."""
    results = WHOLE[mode](with_flocktime, sources(events, seed))
    check_counts(results, events, seed)
    return peak_resident_mib()


def peak_resident_mib() -> float:
    """The peak resident memory of this process. ``ru_maxrss`` would include the peak of the parent process."""
    status = Path("/proc/self/status").read_text(encoding="utf-8")
    return int(status.partition("VmHWM:")[2].split()[0]) / 1024


if __name__ == "__main__":
    backend, task, arguments = json.loads(sys.argv[1])
    if backend != BACKEND:
        sys.exit(f"the backend is {BACKEND}, not {backend}: install the compiled wheel")
    tasks = {
        "cpu": cpu,
        "peak_mib": peak_mib,
        "live": live.costs,
        "idle": live.idle_percent,
        "save": checkpoints.save_ms,
    }
    print(json.dumps(tasks[task](**arguments)))
