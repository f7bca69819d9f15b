"""``flocktime sim``: options, exit codes, output and plots."""

from __future__ import annotations

import argparse
import json
from typing import TYPE_CHECKING, Any

import pytest

from flocktime.cli.main import _parser, main
from flocktime.cli.sim import command
from flocktime.simulation import CATALOGUE
from tests.backends import needs_compiled_backend
from tests.flock.simulation.worlds import AVERAGING, small

pytest.importorskip("rich")

if TYPE_CHECKING:
    from pathlib import Path


def command_options(*arguments: object) -> argparse.Namespace:
    return _parser("sim").parse_args(["sim", *map(str, arguments)])


def run(*arguments: object) -> int:
    return main(["sim", *map(str, arguments)])


def test_the_list_has_every_scenario(capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> None:
    """``--list`` prints a table or JSON, on any backend."""
    monkeypatch.setenv("COLUMNS", "200")
    assert run("--list") == 0
    text = set(capsys.readouterr().out.split())
    assert set(CATALOGUE) <= text
    assert run("--list", "--json") == 0
    listed = json.loads(capsys.readouterr().out)["scenarios"]
    assert [each["name"] for each in listed] == list(CATALOGUE)
    assert all(each["limits"] and each["description"] for each in listed)
    assert "convergence" in text
    assert "convergence factor" in {limit["name"] for each in listed for limit in each["limits"]}


@needs_compiled_backend
@pytest.mark.parametrize("place", ["nowhere/picture.svg", "folder.svg"])
def test_plots_that_cannot_be_written(
    place: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """They are refused before the simulation."""
    pytest.importorskip("matplotlib")
    (tmp_path / "folder.svg").mkdir()
    monkeypatch.setattr("flocktime.simulation.Scenario.run", None)  # calling it would be an error
    assert run("--scenario", "lan", "--json", "--plot", tmp_path / place) == 2
    assert f"--plot {tmp_path / place}: no file can be written there" in capsys.readouterr().err


@pytest.mark.parametrize(
    "arguments",
    [
        [],
        ["--list", "--scenario", "lan"],
        ["--scenario", "lan", "--nodes", "0"],
        ["--scenario", "lan", "--nodes", "20001"],
        ["--scenario", "lan", "--seeds", "0"],
        ["--scenario", "lan", "--seed", "-1"],
        ["--scenario", "lan", "--seed", str(2**64)],
        ["--scenario", "lan", "--seconds", "nan"],
        ["--scenario", "lan", "--seconds", "0.5"],
        ["--scenario", "lan", "--plot", "plot.pdf"],
    ],
)
def test_wrong_usage(arguments: list[str], capsys: pytest.CaptureFixture[str]) -> None:
    """Invalid options give exit code 2 and a message."""
    with pytest.raises(SystemExit) as left:
        run(*arguments)
    assert left.value.code == 2
    assert "error" in capsys.readouterr().err


@needs_compiled_backend
@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["--scenario", "lam"], "unknown scenario 'lam'; did you mean lan"),
        (["--scenario", "gcp"], "gcp: needs measured round trips: pass their directory with --latencies"),
        (["--scenario", "gcp", "--latencies", "nowhere"], "nowhere: not a directory that contains *.dat files"),
        (["--file", "nowhere.json"], "nowhere.json: No such file or directory"),
    ],
)
def test_wrong_input(arguments: list[str], message: str, capsys: pytest.CaptureFixture[str]) -> None:
    """Unknown scenarios and missing latencies give exit code 2 and one line."""
    assert run(*arguments) == 2
    out, err = capsys.readouterr()
    assert out == ""
    assert err.startswith(f"flocktime sim: {message}")
    assert err.count("\n") == 1


@needs_compiled_backend
class TestRuns:
    def test_a_scenario_that_passes(self, capsys: pytest.CaptureFixture[str]) -> None:
        """The output has skew, times, suspects, trace and verdict; the exit code is 0."""
        assert run("--scenario", "cut-off", "--seed", 5) == 0
        out = capsys.readouterr().out
        for part in ("seed 5: 16 members, 300 s, trace ", "skew in the last quarter: ", "all within 1 ms after "):
            assert part in out
        assert "clocks went back: 0" in out
        assert "considered wrong: none" in out
        assert out.splitlines()[-1] == "passed"
        assert "without changes" not in out

    def test_suspects(self, capsys: pytest.CaptureFixture[str]) -> None:
        """Faulty members are listed, and members that are undecided."""
        assert run("--scenario", "runaway-4") == 0
        assert "member 3 (faulty) by up to 3" in capsys.readouterr().out
        assert run("--scenario", "two-2051") == 0
        assert "member 0 is undecided and beyond the drift limit of 1" in capsys.readouterr().out

    def test_seeds(self, capsys: pytest.CaptureFixture[str]) -> None:
        """The same seed gives the same output, another one another trace."""
        texts = []
        for seed in (1, 1, 2):
            assert run("--scenario", "restart", "--seed", seed, "--json") == 0
            texts.append(capsys.readouterr().out)
        assert texts[0] == texts[1]
        first, other = (json.loads(text)["runs"][0]["trace"] for text in texts[1:])
        assert first != other

    def test_json(self, capsys: pytest.CaptureFixture[str]) -> None:
        """It has the scenario, the value of each limit and seed, and the runs."""
        assert run("--scenario", "restart", "--seeds", 2, "--json") == 0
        data = json.loads(capsys.readouterr().out)
        assert data["passed"] is True
        assert data["too_few_seeds"] is False
        assert [each["seed"] for each in data["runs"]] == [1, 2]
        assert len(data["runs"][0]["series"]) == 300
        assert all(len(limit["values"]) == 2 for limit in data["limits"])
        assert data["scenario"] == CATALOGUE["restart"].data

    def test_too_few_seeds(self, capsys: pytest.CaptureFixture[str]) -> None:
        """Limits for medians are reported as not judged."""
        assert run("--scenario", "set-2051-4", "--json") == 0
        data = json.loads(capsys.readouterr().out)
        assert (data["passed"], data["too_few_seeds"]) == (True, True)
        open_limits = [limit for limit in data["limits"] if limit["too_few_seeds"]]
        assert [(limit["passed"], limit["by"]) for limit in open_limits] == [(None, "median")]
        judged = [limit for limit in data["limits"] if limit not in open_limits and limit["maximum"] is not None]
        assert all(limit["passed"] is not None for limit in judged)
        assert run("--scenario", "set-2051-4") == 0
        assert capsys.readouterr().out.splitlines()[-1] == "passed, except for limits that need more seeds"

    def test_a_missed_limit(self, capsys: pytest.CaptureFixture[str]) -> None:
        """It gives exit code 1 and its name, with a hint that the scenario was changed."""
        assert run("--scenario", "lan-16", "--seconds", 5) == 1
        out = capsys.readouterr().out
        assert out.splitlines()[-1].startswith("MISSED: ")
        assert "without changes" in out

    def test_a_file(self, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
        """A scenario of the user's own has the limits of every run; an invalid field is named."""
        path = tmp_path / "own.json"
        path.write_text(json.dumps(small(name="mine")))
        assert run("--file", path, "--seconds", 30) == 0
        assert "mine: a scenario of your own" in capsys.readouterr().out
        path.write_text(json.dumps(small(gossip=AVERAGING, faults=[{"members": {"last": 1}, "kind": {"rnaway": {}}}])))
        assert run("--file", path) == 2
        assert "unknown variant `rnaway`" in capsys.readouterr().err

    @pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
    def test_a_file_from_windows(self, encoding: str, tmp_path: Path) -> None:
        """Notepad and PowerShell write a byte-order mark."""
        path = tmp_path / "own.json"
        path.write_text(json.dumps(small(name="mine")), encoding=encoding)
        assert run("--file", path, "--seconds", 30) == 0

    def test_latencies(self, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
        """Any scenario can use measured round trips; the limits are meant for the one that needs them."""
        (tmp_path / "a.dat").write_text("8/8.2/9/0.1:a\n")
        for arguments, is_listed in ((["gcp"], True), (["gcp", "--nodes", "8"], False), (["three"], False)):
            options = command_options("--scenario", *arguments, "--latencies", tmp_path)
            assert command._scenario(options)[1] == is_listed
        assert run("--scenario", "gcp", "--latencies", tmp_path, "--nodes", 8, "--seconds", 60, "--json") == 0
        data: dict[str, Any] = json.loads(capsys.readouterr().out)
        assert data["scenario"]["network"]["delay"]["matrix"]["regions"] == ["a"]
        assert data["runs"][0]["summary"]["skew_max_ns"] > 20_000

    @pytest.mark.parametrize(("suffix", "magic"), [("png", b"\x89PNG"), ("svg", b"<?xml")])
    def test_plots(self, tmp_path: Path, suffix: str, magic: bytes) -> None:
        """The same seed gives the same file."""
        pytest.importorskip("matplotlib")
        plots = []
        for name in ("one", "other"):
            path = tmp_path / f"{name}.{suffix}"
            assert run("--scenario", "three", "--seeds", 2, "--plot", path) == 0
            plots.append(path.read_bytes())
        assert plots[0].startswith(magic)
        assert plots[0] == plots[1]

    @pytest.mark.parametrize("name", ["two-2051", "overlay-4"])
    def test_plots_without_synchronised_members(self, tmp_path: Path, name: str) -> None:
        """They are written too."""
        pytest.importorskip("matplotlib")
        run("--scenario", name, "--plot", tmp_path / "plot.svg")
        assert (tmp_path / "plot.svg").stat().st_size > 1000
