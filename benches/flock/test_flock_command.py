"""The command ``python -m benches flock``."""

from __future__ import annotations

import pytest
from benches.flock import __main__ as command


def test_the_command(capsys: pytest.CaptureFixture[str]) -> None:
    """Without arguments the command lists its measurements. It refuses unknown ones, and prints the seed and the results."""
    assert command.main([]) == 0
    assert "loopback" in capsys.readouterr().out
    assert command.main(["no-such-row"]) == 2
    assert "no row no-such-row; the rows are loopback" in capsys.readouterr().err
    assert command.main(["forks", "--round", "0.05", "--seed", "7", "--check"]) == 0
    shown = capsys.readouterr().out
    assert "seed 7" in shown
    assert "timestamps issued twice" in shown
