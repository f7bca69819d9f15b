"""Replaying logs, and correcting the times of traces."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

from flocktime.replay import read_log, replay
from tests.compatibility import traces
from tests.compatibility.programs import Results, attempt, attributes
from tests.interpreters import run_python

LOG = """\
2026-03-01 12:00:00.100 asks for stock
shop {"shop":1}
2026-03-01 12:00:00.040 looks into the shelf
stock {"stock":1, "shop":1}
2026-03-01 12:00:00.050 answers
stock {"stock":2, "shop":1}
2026-03-01 12:00:00.115 has the answer
shop {"shop":2, "stock":2}
"""


@contextmanager
def _file(text: str) -> Iterator[Path]:
    with TemporaryDirectory() as folder:
        path = Path(folder, "recorded")
        path.write_text(text)
        yield path


def _read(text: str) -> object:
    with _file(text) as path:
        return read_log(path)


def vector_clocks() -> Results:
    result = replay(_read(LOG))
    yield "recording", attributes(result.recording, "processes has_times")
    yield "ordered", [(timestamp, event.process, event.wall_us, event.line) for timestamp, event in result.ordered()]
    yield "by wall clock", attributes(result.by_wall_clock, "judged inverted largest_us")
    yield "containers", [result.ordered(), result.inversions(), result.timestamps, result.recording.events]
    yield "contradictions", result.contradictions
    yield "inversions", [(cause.line, effect.line) for cause, effect in result.inversions()]
    suspects = result.diagnosis.suspects
    yield "suspects", [type(suspects).__name__, attributes(suspects[0], "process ahead at_least_us at_most_us")]
    yield "no log", attempt(_read, "not a log")
    yield "a gap in a clock", attempt(_read, 'a {"a":1}\nstarts\na {"a":3}\nends\n')


def spans() -> Results:
    for name in traces.FORMATS:
        result = replay(_read(traces.recorded(name)))
        yield f"{name}, events", [(event.process, event.wall_us) for _, event in result.ordered()][:4]
        yield f"{name}, inversions", [len(result.inversions()), result.contradictions]


def deskew() -> Results:
    from flocktime.replay.deskew import find_correction

    recorded = traces.recorded("zipkin")
    with _file(recorded) as path:
        for reference in (None, "stock"):
            correction = find_correction([path], reference=reference)
            moves = [correction.by_us(process, traces.SPANS[0].trace, traces.START_US) for process in ("shop", "stock")]
            yield f"reference {reference}", [correction.moved, moves]
        yield "corrected", json.loads(find_correction([path]).corrected(recorded.encode()))[:2]
        yield "unknown reference", attempt(find_correction, [path], reference="billing")


def tail_latency() -> Results:
    from flocktime.replay import slow_calls

    with _file(traces.recorded("zipkin")) as path:
        found = slow_calls([path])
    yield "calls", [attributes(call, "caller service calls at_once p50_us p99_us slowest_us") for call in found.calls]
    yield "a single path", attempt(slow_calls, "traces.json")


def merge_with_a_time_format() -> Results:
    with _file("first done=260301.1200\nthird done=260301.1202\n") as one, _file("second done=260301.1201\n") as other:
        command = ["-P", "-m", "flocktime", "merge", "--time-format", "done=%y%m%d.%H%M", one, other]
        output = run_python(*command).stdout
    yield "order", [line.split()[-2] for line in output.splitlines()]
