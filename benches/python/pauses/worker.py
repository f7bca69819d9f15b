"""Times the calls of three kinds of clock in one process, and prints the results as one line of JSON."""

from __future__ import annotations

import json
import random
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path
from statistics import mean, median
from timeit import Timer
from typing import NamedTuple

from tests.campaigns.common import timing

from flocktime import Clock, Flock

PAUSE_NS = 1_100_000
#: How many calls of one subject follow each other in a block, each after its own pause.
PAUSES = 12
#: The statement of each call, and its baseline, which reads the OS clock once for each timestamp.
CALLS = {
    "now": ("ts = clock.now()", "ts = time.time_ns()"),
    "update": ("ts = clock.update(remote)", "ts = time.time_ns()"),
    "request": ("ts = clock.update(remote)" + "; ts = clock.now()" * 3, "; ".join(["ts = time.time_ns()"] * 4)),
}


class Code(NamedTuple):
    """A statement, and the clock that it calls, if any."""

    statement: str
    clock: Clock | None = None


NOTHING = Code("pass")
#: The nanoseconds of each statement in each block.
Samples = dict[Code, list[float]]


def _clocks(stack: ExitStack) -> dict[str, Clock]:
    folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
    members = [stack.enter_context(Flock("127.0.0.1:0", name=name, round=0.2)) for name in "abc"]
    for member in members:
        member.set_peers([str(each.address) for each in members])
    for member in members:
        member.ready(timeout=30)
    return {"plain clock": Clock(), "host page": Clock.open(folder / "page"), "flock": members[0].clock}


def _names(code: Code) -> dict[str, object]:
    return {"time": time, "clock": code.clock, "remote": Clock().now()}


def _in_a_loop(codes: list[Code], blocks: int, seed: int) -> Samples:
    subjects = {
        code: timing.Subject(code.statement, "", timing.loop_of(code.statement, **_names(code))) for code in codes
    }
    measured = timing.measure(list(subjects.values()), blocks=blocks, budget_s=10, seed=seed)
    return {code: measured.samples[subject] for code, subject in subjects.items()}


def _pause() -> None:
    end_ns = time.perf_counter_ns() + PAUSE_NS
    while time.perf_counter_ns() < end_ns:
        pass


def _timer(code: Code) -> Timer:
    """Return a timer that pauses in its setup, which is not timed. The statement has local variables, as in the loops."""
    names = _names(code)
    setup = "; ".join(f"{name} = names[{name!r}]" for name in names)
    scope = {"names": names, "pause": _pause}
    return Timer(code.statement, f"{setup}; pause()", timer=time.perf_counter_ns, globals=scope)


def _single_ns(timer: Timer) -> float:
    """Return the mean of the middle half of some calls. A median would be a multiple of the timer's step, which can be 10 ns."""
    times_ns = sorted(timer.repeat(PAUSES, number=1))
    return mean(times_ns[PAUSES // 4 : -PAUSES // 4])


def _after_a_pause(codes: list[Code], blocks: int, seed: int) -> Samples:
    """The timer takes about as long as a call, so its own time is subtracted."""
    timers = {code: _timer(code) for code in [NOTHING, *codes]}
    order = random.Random(seed)
    samples: Samples = {code: [] for code in timers}
    for _ in range(blocks):
        for code in order.sample(list(timers), len(timers)):
            samples[code].append(_single_ns(timers[code]))
    timer_ns = median(samples[NOTHING])
    return {code: [ns - timer_ns for ns in samples[code]] for code in codes}


def measure(blocks: int, seed: int) -> dict[str, list[tuple[float, float]]]:
    """Return the nanoseconds of each case and of its baseline, in each block."""
    with ExitStack() as stack:
        pairs = {
            f"{call}, {kind}": (Code(ours, clock), Code(baseline))
            for kind, clock in _clocks(stack).items()
            for call, (ours, baseline) in CALLS.items()
        }
        codes = list(dict.fromkeys(code for pair in pairs.values() for code in pair))
        paces = {"in a loop": _in_a_loop(codes, blocks, seed), "after a pause": _after_a_pause(codes, blocks, seed)}
    return {
        f"{case}, {pace}": list(zip(samples[ours], samples[baseline], strict=True))
        for pace, samples in paces.items()
        for case, (ours, baseline) in pairs.items()
    }


if __name__ == "__main__":
    print(json.dumps(measure(blocks=int(sys.argv[1]), seed=int(sys.argv[2]))))
