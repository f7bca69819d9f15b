"""``flocktime bench``: its output and its options."""

from __future__ import annotations

import argparse
import json
import re
import sys

import pytest

from flocktime import BACKEND
from flocktime.cli.bench import command as bench
from flocktime.cli.bench import timer
from flocktime.cli.main import _parser

SHORT = ("--blocks", "5", "--seconds", "0.5")


def command(*arguments: str) -> argparse.Namespace:
    """The options as the command gets them."""
    return _parser("bench").parse_args(["bench", *arguments])


def test_json(capsys: pytest.CaptureFixture[str]) -> None:
    """It has every operation of flocktime, and of the pure-Python backend beside the compiled one."""
    assert bench.run(command("--json", *SHORT)) == 0
    data = json.loads(capsys.readouterr().out)
    assert data["machine"]["backend"] == BACKEND
    assert all(result["ns"]["median"] > 0 for result in data["results"])
    operations: dict[str, list[str]] = {}
    for result in data["results"]:
        operations.setdefault(result["owner"], []).append(result["operation"])
    assert operations[bench.FLOCKTIME] == list(bench.OPERATIONS)
    if BACKEND != "pure":
        assert operations[bench.PURE] == [name for name in bench.OPERATIONS if name != "request"]
        assert operations[bench.ON_PAGE] == ["now", "update", "now_many"]


def test_table(capsys: pytest.CaptureFixture[str]) -> None:
    """Without ``--json`` there is a table with every operation, which fits 80 columns."""
    assert bench.run(command(*SHORT)) == 0
    printed = capsys.readouterr().out
    for heading in (f"backend       {BACKEND}", *bench.OPERATIONS.values()):
        assert heading in printed
    assert "…" not in printed
    table = printed[printed.index("Medians") :]
    assert max(len(line) for line in table.splitlines()) <= 80


@pytest.mark.parametrize("is_debug_build", [False, True])
def test_a_debug_build_is_named(is_debug_build, capsys, monkeypatch):
    """The warning goes to standard error, so the JSON stays valid."""
    monkeypatch.setattr("flocktime._backend.IS_DEBUG_BUILD", is_debug_build)
    assert bench.run(command("--json", *SHORT)) == 0
    printed = capsys.readouterr()
    assert json.loads(printed.out)["results"]
    assert ("without optimisation" in printed.err) == is_debug_build


def test_rich_is_not_needed(capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> None:
    """The plain wheel prints the table, even in a terminal."""
    submodules = [name for name in sys.modules if name.startswith("rich.")]
    for name in ("rich", *submodules):
        monkeypatch.setitem(sys.modules, name, None)
    monkeypatch.setattr(sys.stderr, "isatty", lambda: True)
    assert bench.run(command(*SHORT)) == 0
    rows = re.findall(r"^  flocktime +[\d.]+ +[\d.]+ +[\d.]+-[\d.]+ +1\.00$", capsys.readouterr().out, re.MULTILINE)
    assert len(rows) == len(bench.OPERATIONS)


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["--blocks", "4"], "must be a whole number from 5 to 10000, got '4'"),
        (["--blocks", "many"], "'many'"),
        (["--seconds", "0"], "must be from 0.5 to 600, got '0'"),
        (["--seconds", "nan"], "got 'nan'"),
    ],
)
def test_wrong_options(arguments: list[str], message: str, capsys: pytest.CaptureFixture[str]) -> None:
    """A value out of range gives exit code 2 and a message with the limits."""
    with pytest.raises(SystemExit) as ended:
        command(*arguments)
    assert ended.value.code == 2
    assert message in capsys.readouterr().err


def test_a_slow_first_call_does_not_shorten_the_loops() -> None:
    """The first call may import a module. A loop of one step would then measure cold caches."""
    lengths = []

    def loop(steps, lengths) -> int:
        lengths.append(len(list(steps)))
        return 10**9 if len(lengths) == 1 else 1000 * lengths[-1]

    timer.measure([timer.Subject("call", "own", loop, (lengths,))], blocks=timer.MIN_BLOCKS, budget_s=1, seed=1)
    assert lengths[-1] > 100
