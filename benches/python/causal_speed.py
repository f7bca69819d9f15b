"""The speed and memory of a ``CausalBuffer``, beside a plain loop.

``push``, ``pop`` and ``done`` are timed in interleaved blocks with a plain loop that keeps the same positions in a dictionary. A
simulation in virtual time shows what one slow handler holds up.

Messages arrive in causal order, and each message depends on the previous message. The measurement is repeated while other
messages are held in the buffer, to show whether waiting messages slow down the rest.

Takes 10 s.
"""

from __future__ import annotations

import sys
import tracemalloc
from random import Random
from statistics import mean
from typing import TYPE_CHECKING, Any

from benches.common.command import run
from benches.python import services
from tests.campaigns.common import timing
from tests.campaigns.common.figures import Table
from tests.campaigns.common.timing import TIMED_BY, Subject, clock_ns

from flocktime.order import CausalBuffer, VersionVector

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    #: Log, position and dependencies.
    Message = tuple[str, int, Any]

__all__ = ["speed"]

BLOCKS, BUDGET_S = 60, 60.0
LOGS, KEYS, MESSAGES = 5, 97, 500
FEW, MANY = 10, 1_000
MOST_TIMES, MOST_TIMES_WITH_LANES, MOST_HELD = 5.0, 8.0, 2.5
MOST_BYTES = 1_000
#: Per cent of the messages that arrive during a slow handler, as the mean of so many simulations.
MOST_WAITING, RUNS = 0.5, 10


def speed(*, seed: int, blocks: int = BLOCKS, budget_s: float = BUDGET_S) -> Table:
    """Measure all bars."""
    table = Table(
        "causal", "a causal buffer beside a plain loop", {"blocks": blocks, "seed": seed, "messages": MESSAGES}
    )
    plain, buffered = _subjects("no lanes", lanes=False)
    plain_lanes, buffered_lanes = _subjects("lanes", lanes=True)
    few, many = (Subject(f"{count} held", "CausalBuffer", _through_buffer, (_messages(lanes=False), count), MESSAGES)
                 for count in (FEW, MANY))  # fmt: skip
    subjects = [plain, buffered, plain_lanes, buffered_lanes, few, many]
    measured = timing.measure(subjects, blocks=blocks, budget_s=budget_s, seed=seed)
    for subject in subjects:
        table.add(subject.label, measured.ns(subject).median, "ns")
    for what, above, below, most in (
        ("times as long as the loop", buffered, plain, MOST_TIMES),
        ("times as long as the loop, with lanes", buffered_lanes, plain_lanes, MOST_TIMES_WITH_LANES),
        (f"times as long with {MANY:,} held as with {FEW}", many, few, MOST_HELD),
    ):
        ratio = measured.ratio(above, below)
        table.add(what, ratio.median, "", most=most)
        table.add("  quartiles, lower", ratio.lower)
        table.add("  quartiles, upper", ratio.upper)
    table.add("memory of a held message", _bytes_of_held(), "bytes", most=MOST_BYTES)
    for what, lanes, most in (("a lane for each order", True, MOST_WAITING), ("no lanes", False, None)):
        shares = [100 * services.share_that_waits(Random(f"{seed} {run}"), lanes=lanes) for run in range(RUNS)]
        table.add(f"waiting for a handler of {services.SLOW_S:g} s, {what}", mean(shares), "%", most=most)
    table.remarks.append(f"{measured.blocks} interleaved blocks of {measured.loop_s * 1e3:.2f} ms, {TIMED_BY}")
    return table


def _subjects(operation: str, *, lanes: bool) -> tuple[Subject, Subject]:
    messages = _messages(lanes=lanes)
    pairs = [(log, position, tuple(after.items())) for log, position, after in messages]
    return (
        Subject(operation, "a plain loop", _through_loop, (pairs,), MESSAGES),
        Subject(operation, "CausalBuffer", _through_buffer, (messages, 0), MESSAGES),
    )


def _messages(*, lanes: bool) -> list[Message]:
    """Messages in causal order. Each one depends on the previous one, which is from another log."""
    found: list[Message] = []
    after = VersionVector()
    for number in range(MESSAGES):
        log = f"log/{number % LOGS}" + (f"#{number % KEYS}" if lanes else "")
        found.append((log, number // LOGS + 1, after))
        after = VersionVector({log: number // LOGS + 1})
    return found


def _through_loop(steps: Iterable[object], messages: Sequence[Message]) -> int:
    spent = 0
    for _ in steps:
        seen: dict[str, int] = {}
        start = clock_ns()
        for log, position, after in messages:
            if position > seen.get(log, 0) and all(seen.get(name, 0) >= needed for name, needed in after):
                seen[log] = position
        spent += clock_ns() - start
        assert len(seen) >= LOGS
    return spent


def _through_buffer(steps: Iterable[object], messages: Sequence[Message], held: int) -> int:
    spent = 0
    for _ in steps:
        buffer = _holding(held)
        start = clock_ns()
        for log, position, after in messages:
            buffer.push(None, log, position, after=after)
            buffer.done(buffer.pop())  # type: ignore[arg-type]
        spent += clock_ns() - start
        assert buffer.stats().delivered == MESSAGES
    return spent


def _holding(count: int) -> CausalBuffer:
    """A buffer with messages that wait for others of the timed logs."""
    buffer = CausalBuffer(max_wait=30)
    for number in range(1, count + 1):
        buffer.push(None, f"held#{number}", number, after=VersionVector({f"log/{number % LOGS}": MESSAGES + number}))
    return buffer


def _bytes_of_held() -> float:
    """Memory of the buffer for each message that it holds, without the message, its names and its dependencies."""
    messages = [
        (f"held#{number}", number, VersionVector({f"lost/{number % LOGS}": number})) for number in range(1, 5001)
    ]
    buffer = CausalBuffer(max_wait=30)
    tracemalloc.start()
    for log, position, after in messages:
        buffer.push(None, log, position, after=after)
    held, _ = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    return held / len(messages)


def main(arguments: Sequence[str] | None = None) -> int:
    """Measure and print all bars. Returns the exit code."""
    return run("causal_speed", __doc__, speed, arguments, blocks=BLOCKS, seed=1)


if __name__ == "__main__":
    sys.exit(main())
