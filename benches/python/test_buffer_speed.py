"""The event buffer in both backends, and short runs of its benchmarks."""

from __future__ import annotations

import sys

import pytest
from benches.python import buffer_memory, buffer_speed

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
