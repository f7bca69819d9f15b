"""Compare the speed of calls, on a machine whose speed changes all the time.

A *block* has a short loop for every subject, in a random order. Ratios are calculated within each block, so both numbers
come from the same moment. The results are the median and the quartiles of all blocks.
"""

from __future__ import annotations

import gc
import random
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from itertools import repeat
from operator import length_hint
from statistics import quantiles
from time import perf_counter_ns, thread_time_ns
from timeit import Timer
from types import FunctionType

from flocktime._process.monotonic import monotonic
from flocktime.cli._shared.console import without_garbage_collection

#: Quartiles need at least so many blocks.
MIN_BLOCKS = 5
#: The duration of a loop: far longer than a reading of the clock, far shorter than changes of the machine's speed.
MIN_LOOP_S, MAX_LOOP_S = 0.0002, 0.002
MAX_STEPS = 10_000_000


def _is_precise(clock_ns: Callable[[], int]) -> bool:
    """Whether a clock sees most short loops. ``get_clock_info`` cannot tell: Windows claims 100 ns, and has steps of 15.6 ms."""
    readings = set()
    for _ in range(10):
        readings.add(clock_ns())
        sum(range(2_000))  # some microseconds
    return len(readings) > 5


#: The processor time of the thread, where it is precise enough: other programs may interrupt a loop.
TIMED_BY = "thread time" if _is_precise(thread_time_ns) else "wall time"
clock_ns: Callable[[], int] = thread_time_ns if TIMED_BY == "thread time" else perf_counter_ns

#: Takes the steps to iterate over and the subject's values. Returns the nanoseconds of all steps.
Loop = Callable[..., int]


def loop_of(statement: str, **names: object) -> Loop:
    """Return a loop that runs a statement, with ``names`` as its local variables.

    Write the statement as a program does: ``buffer.push(event)`` can take longer than a call of a method that was bound before.
    """
    setup = "; ".join(f"{name} = _names[{name!r}]" for name in names)
    timer = Timer(statement, setup, timer=clock_ns, globals={"_names": names})
    return lambda steps: int(timer.timeit(length_hint(steps)))


def with_own_code(loop: Loop, name: str) -> Loop:
    """A copy of a loop with a code object of its own.

    The interpreter specialises a code object for the first types that it sees. A second subject would pay for that.
    """
    if not isinstance(loop, FunctionType):
        raise TypeError(f"loop must be a plain function, not {type(loop).__name__}")
    code = loop.__code__.replace(co_name=name)
    return FunctionType(code, loop.__globals__, name, loop.__defaults__, loop.__closure__)


@dataclass(frozen=True, slots=True, eq=False)
class Subject:
    """A call to time."""

    operation: str  #: what is called; subjects with the same operation are compared
    owner: str  #: the implementation or package that it belongs to
    loop: Loop
    values: tuple[object, ...] = ()  #: the arguments of the loop
    results: int = 1  #: results of one step; the time is divided by it
    note: str = ""  #: a remark for a fair comparison

    @property
    def label(self) -> str:
        return f"{self.operation} of {self.owner}"


EMPTY = Subject("empty loop", "the interpreter", loop_of("pass"))


@dataclass(frozen=True, slots=True)
class Spread:
    """A median and its quartiles."""

    median: float
    lower: float
    upper: float

    @classmethod
    def of(cls, values: Sequence[float]) -> Spread:
        lower, median, upper = quantiles(values, n=4, method="inclusive")
        return cls(median, lower, upper)


@dataclass(frozen=True, slots=True)
class Measurement:
    """Nanoseconds per result, of each subject in each block."""

    blocks: int
    loop_s: float
    seed: int
    samples: dict[Subject, list[float]]

    def ns(self, subject: Subject) -> Spread:
        """Nanoseconds per result, including the loop."""
        return Spread.of(self.samples[subject])

    def ratio(self, subject: Subject, against: Subject) -> Spread:
        """The time of a subject divided by that of another one, including the loop."""
        return Spread.of([a / b for a, b in zip(self.samples[subject], self.samples[against], strict=True)])


def measure(
    subjects: Sequence[Subject],
    *,
    blocks: int,
    budget_s: float,
    seed: int,
    progress: Callable[[int], object] | None = None,
) -> Measurement:
    """Time all subjects and an empty loop.

    Args:
        subjects: the calls to time.
        blocks: the number of blocks, at least ``MIN_BLOCKS``.
        budget_s: seconds after which no further block begins.
        seed: decides the order within the blocks.
        progress: called after each block with the number of finished ones.
    """
    if blocks < MIN_BLOCKS:
        raise ValueError(f"at least {MIN_BLOCKS} blocks are needed, got {blocks}")
    subjects = list(dict.fromkeys([EMPTY, *subjects]))
    started_s = monotonic()
    share_s = 0.85 * budget_s / (blocks * len(subjects))  # the rest is for finding the number of steps
    loop_s = min(MAX_LOOP_S, max(MIN_LOOP_S, share_s))
    order = random.Random(seed)
    samples: dict[Subject, list[float]] = {subject: [] for subject in subjects}
    gc.collect()
    with without_garbage_collection():
        loops = {subject: with_own_code(subject.loop, f"loop_{index}") for index, subject in enumerate(subjects)}
        steps = {subject: _steps(loops[subject], subject, loop_s) for subject in subjects}
        done = 0
        while done < blocks and (done < MIN_BLOCKS or monotonic() - started_s < budget_s):
            for subject in order.sample(subjects, len(subjects)):
                elapsed_ns = loops[subject](repeat(None, steps[subject]), *subject.values)
                samples[subject].append(elapsed_ns / (steps[subject] * subject.results))
            done += 1
            if progress is not None:
                progress(done)
    return Measurement(done, loop_s, seed, samples)


def _steps(loop: Loop, subject: Subject, loop_s: float) -> int:
    """The number of steps that take about ``loop_s``. Finding it also warms up caches and the interpreter."""
    loop(repeat(None, 1), *subject.values)  # a first call may import a module, and would then pass for a whole loop
    steps, wanted_ns = 1, loop_s * 1e9
    while steps < MAX_STEPS:
        elapsed_ns = loop(repeat(None, steps), *subject.values)
        if elapsed_ns * 4 >= wanted_ns:
            return max(1, min(MAX_STEPS, int(steps * wanted_ns / elapsed_ns)))
        steps *= 2
    return MAX_STEPS
