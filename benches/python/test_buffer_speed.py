"""The event buffer in both backends, and short runs of its benchmarks and of the soak test."""

from __future__ import annotations

import sys

import pytest
from benches.python import buffer_memory, buffer_speed
from benches.soak.soak import PARTS, judge_memory, soak
from tests.campaigns.common.figures import Table

ON_LINUX = pytest.mark.skipif(sys.platform != "linux", reason="resident memory is read from /proc")


@pytest.mark.benchmark(group="push and pop")
def test_push_and_pop(benchmark, backend) -> None:
    """One event, which gets a new timestamp."""
    buffer = backend.EventBuffer(16)
    pushed, popped = benchmark(lambda: (buffer.push("event"), buffer.pop()))
    assert popped == (pushed, "event")


@ON_LINUX
def test_every_bar_is_measured() -> None:
    """The result contains the ratio of each operation and the memory of an empty buffer, with their bars."""
    table = buffer_speed.speed(seed=1, blocks=5, budget_s=1.0)
    found = {figure.what: figure for figure in table.figures}
    for bar in buffer_speed.BARS:
        figure = next(one for name, one in found.items() if name.startswith(f"{bar.operation}: "))
        assert figure.value > 0
        assert (figure.least if bar.faster else figure.most) == bar.limit
    memory = found[f"an empty buffer of {buffer_memory.CAPACITY:,}"]
    assert memory.most == buffer_speed.MEMORY_MIB
    assert memory.value > 0


def test_too_few_blocks_are_refused(capsys: pytest.CaptureFixture[str]) -> None:
    """The exit code is 2, and the error contains the minimum."""
    assert buffer_speed.main(["--blocks", "1"]) == 2
    assert "at least 5 blocks" in capsys.readouterr().err


@ON_LINUX
def test_a_short_soak_accounts_for_every_event() -> None:
    """No worker fails, and no event is lost or out of order. Memory is not judged, because it still grows at first."""
    table = soak(seconds=2.0, seed=1)
    missed = [figure.what for figure in table.missed if not figure.what.startswith(("samples", "farthest"))]
    assert missed == [], table.remarks
    events = {figure.what: figure.value for figure in table.figures if figure.what.endswith(": taken")}
    assert all(value > 0 for what, value in events.items() if not what.startswith("short lives")), events


@pytest.mark.parametrize(
    ("samples", "flat"),
    [
        ([100.0] * 50, True),
        ([100.0, 100.0, 103.0, 100.0, 97.0] * 10, True),  # varies around a constant value
        ([100.0 + 0.05 * number for number in range(50)], False),  # grows slowly
        ([100.0] * 45 + [97.0] * 5, False),  # decreases at the end
        ([100.0] * (PARTS - 1), False),  # too few to tell
        ([], False),
    ],
)
def test_constant_memory(samples: list[float], flat: bool) -> None:
    """Memory counts as constant if it stays within 1 %, in enough samples."""
    table = Table("soak", "", {})
    judge_memory(table, samples)
    assert (table.missed == []) is flat
