"""The command ``python -m benches``."""

from __future__ import annotations

import sys

import pytest
from benches import __main__ as benches


def test_the_list(capsys: pytest.CaptureFixture[str]) -> None:
    """Without arguments the command lists all benchmarks, and not the processes that they start."""
    assert benches.main([]) == 0
    listed = capsys.readouterr().out
    assert {"ratios", "redis_speed", "flock", "host_page", "comparison.flock"} <= set(listed.split())
    assert {"host_page.template", "flock.member", "buffer_forms"}.isdisjoint(listed.split())


@pytest.mark.parametrize("name", benches.find())
def test_each_benchmark_starts(name: str, capsys: pytest.CaptureFixture[str]) -> None:
    """Each one has the option ``--check``, and its help names the command that runs it."""
    try:
        assert benches.main([name, "--help"]) == 2
    except SystemExit:
        shown = capsys.readouterr().out
        assert shown.startswith(f"usage: python -m benches {name} ")
        assert "--check" in shown
    else:
        pytest.skip(capsys.readouterr().err)


def test_a_missing_library(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    """The error says what the benchmark needs, and the exit code is 2."""
    monkeypatch.delitem(sys.modules, "benches.python.replicated_rows", raising=False)
    monkeypatch.setitem(sys.modules, "sqlalchemy", None)
    assert benches.main(["replicated_rows"]) == 2
    assert "It needs flocktime, PostgreSQL." in capsys.readouterr().err
