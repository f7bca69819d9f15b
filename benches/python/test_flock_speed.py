"""The correction step in both backends, and short runs of the benchmark of a flock's clock."""

from __future__ import annotations

import pytest
from benches.python import flock_speed
from tests.campaigns.common.timing import TIME_NS

from flocktime.cli.bench.command import VOTES


@pytest.mark.benchmark(group="correction of 8 peers")
def test_correction(benchmark, backend) -> None:
    """The step that each member takes once per second. One peer is an hour behind."""
    assert benchmark(lambda: backend.correction(VOTES)).outside == (*7 * [False], True)


def test_both_operations_against_both_bars() -> None:
    """The result contains the ratio of each operation to each opponent, with its bar, from a synchronised member."""
    table = flock_speed.speed(seed=1, round_s=0.05, blocks=5)
    found = {figure.what: figure for figure in table.figures}
    assert found["synchronised at the end"].met
    for operation in flock_speed.OPERATIONS:
        for owner, limit in flock_speed.BARS.items():
            figure = found[f"{operation}: {flock_speed.FLOCK} times {owner}"]
            assert figure.most == limit
            assert figure.value > 0
    assert set(flock_speed.BARS) == {flock_speed.PLAIN, TIME_NS.owner}


def test_too_few_blocks_are_refused(capsys: pytest.CaptureFixture[str]) -> None:
    """The exit code is 2, and the error contains the minimum."""
    assert flock_speed.main(["--blocks", "1", "--round", "0.05"]) == 2
    assert "at least 5 blocks" in capsys.readouterr().err
