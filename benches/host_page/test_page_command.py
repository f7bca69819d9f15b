"""The command ``python -m benches host_page``."""

from __future__ import annotations

import pytest
from benches.host_page import __main__ as command


def test_the_command(capsys: pytest.CaptureFixture[str]) -> None:
    """Without arguments the command lists its measurements. It refuses unknown ones, and prints the seed and the results."""
    assert command.main([]) == 0
    assert "takeover" in capsys.readouterr().out
    assert command.main(["no-such-row"]) == 2
    assert "no row no-such-row; the rows are kills" in capsys.readouterr().err
    assert command.main(["throughput", "--stamps", "1000", "--seed", "7", "--check"]) == 0
    assert "seed 7" in capsys.readouterr().out
