"""``flocktime replay``: options, exit codes, reports and output files."""

from __future__ import annotations

import json
import os
import socket
import tracemalloc
from functools import partial
from typing import TYPE_CHECKING, Any

import pytest

from flocktime import Clock, Timestamp
from flocktime.cli.main import main
from flocktime.cli.replay import command
from flocktime.replay import replay
from flocktime.replay._reading import LONG
from tests.interpreters import environment, run_python
from tests.replay.otlp import START, TRACE, otlp

if TYPE_CHECKING:
    from pathlib import Path

    from flocktime.testing import ManualSource

GOOD = 'a {"a":1}\nsends\nb {"b":1, "a":1}\nreceives\n'
TIMED = '2026-01-01 00:00:01.5 sends\na {"a":1}\n2026-01-01 00:00:01.25 receives\nb {"b":1, "a":1}\n'
BAD = 'a {"a":1}\nx\na {"a":1}\ny\n'


def run(*arguments: object) -> int:
    return main(["replay", *map(str, arguments)])


@pytest.fixture
def good(tmp_path: Path) -> Path:
    path = tmp_path / "good.log"
    path.write_text(GOOD)
    return path


@pytest.fixture
def timed(tmp_path: Path) -> Path:
    path = tmp_path / "timed.log"
    path.write_text(TIMED)
    return path


@pytest.fixture
def bad(tmp_path: Path) -> Path:
    path = tmp_path / "bad.log"
    path.write_text(BAD)
    return path


@pytest.mark.parametrize("name", ["replay --json", "tail --json", "deskew"])
@pytest.mark.parametrize("kind", ["pipe", "socket", "file"])
def test_standard_input(name: str, kind: str) -> None:
    """``-`` reads it, whatever it is: some programs start others with a socket instead of a pipe."""
    content = command.SAMPLE.read_bytes()
    line = ["-P", "-m", "flocktime", *name.split()]
    expected = run_python(*line, str(command.SAMPLE), text=False, check=False)
    given: dict[str, Any] = {"input": content}
    if kind == "socket":
        ours, theirs = socket.socketpair()
        ours.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 2 * len(content))
        ours.sendall(content)
        ours.close()
        given = {"stdin": theirs}
    elif kind == "file":
        given = {"stdin": command.SAMPLE.open("rb")}
    done = run_python(*line, "-", text=False, check=False, **given)
    assert done.returncode == expected.returncode == 0, done.stderr.decode()
    assert done.stdout == expected.stdout.replace(json.dumps(str(command.SAMPLE)).encode(), b'"/dev/stdin"')


def test_a_file_named_like_standard_input(monkeypatch: pytest.MonkeyPatch, good: Path) -> None:
    """``./-`` is a file, as for other commands."""
    monkeypatch.chdir(good.parent)
    good.rename(good.parent / "-")
    assert run("--json", "./-") == 3  # it has no times


def test_a_good_log(timed: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """A sound log exits with 0. The report names the wrong clock, and counts inversions by wall clock and by timestamp."""
    assert run(timed) == 0
    out, err = capsys.readouterr()
    assert out.splitlines() == [
        "timed.log",
        "  wrong clock    b is behind a, or a is ahead of b, by at least 250.000 ms: that explains 1 of 1 inversion",
        "  by wall clock  1 of 1 effects sorted before their cause, by up to 250.000 ms",
        "  by timestamp   0 of 1 effects sorted before their cause",
        "  recorded       2 processes, 2 events, 1 messages",
    ]
    assert err == ""


def test_a_malformed_log_does_not_stop_the_others(good: Path, bad: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """File, line and reason go to standard error, the exit code is 2, and the other files are judged nevertheless."""
    assert run(bad, good, good.parent / "missing") == 2
    out, err = capsys.readouterr()
    assert err.splitlines() == [
        f"flocktime replay: {bad}:3: event 1 of 'a' is in the log twice: also on line 1",
        f"flocktime replay: {good.parent / 'missing'}: No such file or directory",
    ]
    assert out.splitlines()[0] == "good.log"
    assert "  clocks         the log has no wall times, so no clock can be judged" in out
    assert "  by line        0 of 1 effects sorted before their cause" in out
    assert "bad.log" not in out


def test_json(timed: Path, bad: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """``--json`` prints one document with the numbers of every file, the malformed files and the exit code."""
    assert run("--json", timed, bad) == 2
    document = json.loads(capsys.readouterr().out)
    assert document["exit_code"] == 2
    reason = "event 1 of 'a' is in the log twice: also on line 1"
    assert document["malformed"] == [{"file": str(bad), "line": 3, "reason": reason, "paths": [str(bad)]}]
    (result,) = document["files"]
    assert result["paths"] == [str(timed)]
    assert result["format"] == "vector clocks, text first"
    assert [result[key] for key in ("processes", "events", "messages", "edges")] == [2, 2, 1, 1]
    assert result["by_wall_clock"] == {
        "by": "wall clock",
        "has_times": True,
        "judged": 1,
        "inverted": 1,
        "largest_us": 250_000,
        "inverted_by_kind": {"clock entry": 1},
    }
    assert result["by_timestamp"] == {"judged": 1, "inverted": 0, "repeated": 0, "strayed": 0, "examples": []}
    assert [(suspect["process"], suspect["side"]) for suspect in result["wrong_clock"]["named"]] == [
        ("b", "behind"),
        ("a", "ahead"),
    ]


def test_json_of_a_log_without_times(good: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """The results of a log without times say that its lines were judged instead of its clocks."""
    assert run("--json", good) == 3
    verdict = json.loads(capsys.readouterr().out)["files"][0]["by_wall_clock"]
    assert (verdict["has_times"], verdict["inverted"], verdict["largest_us"]) == (False, 0, None)


def test_nothing_compared_is_no_all_clear(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """If no clocks could be compared, report, JSON and exit code say so, beside other files as well."""
    lonely, timed = tmp_path / "lonely.log", tmp_path / "timed.log"
    lonely.write_text('2026-01-01 00:00:01 x\na {"a":1}\n2026-01-01 00:00:02 y\nb {"b":1}\n')
    timed.write_text(TIMED)
    assert run(lonely, timed) == 3
    out = capsys.readouterr().out
    assert out.splitlines()[:4] == [
        "lonely.log",
        "  clocks         no clocks were compared: no message between processes has a wall time at both ends",
        "  by wall clock  nothing to compare",
        "  by timestamp   nothing to compare",
    ]
    assert run("--json", lonely) == 3
    document = json.loads(capsys.readouterr().out)
    assert (document["exit_code"], document["files"][0]["wrong_clock"]["compared"]) == (3, 0)


def test_files_of_one_recording(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """Logs that lack each other's events are one recording. If they are refused, the error names all files."""
    shop, stock = tmp_path / "shop.log", tmp_path / "stock.log"
    shop.write_text('2026-01-01 00:00:01.5 asks\nshop {"shop":1}\n')
    stock.write_text('2026-01-01 00:00:01.2 looks\nstock {"stock":1, "shop":1}\n')
    assert run(shop, stock, "--output", tmp_path / "out") == 0
    out = capsys.readouterr().out
    assert out.splitlines()[0] == "shop.log, stock.log"
    assert "stock is behind shop, or shop is ahead of stock, by at least 300.000 ms" in out
    rows = [json.loads(line) for line in (tmp_path / "out").read_text().splitlines()]
    assert [(row["process"], row["file"]) for row in rows] == [("shop", str(shop)), ("stock", str(stock))]
    stock.write_text('stock {"stock":1, "shop":9}\nlooks\n')
    assert run("--json", shop, stock) == 2
    (refused,) = json.loads(capsys.readouterr().out)["malformed"]
    assert (refused["file"], refused["line"], refused["paths"]) == (str(stock), 1, [str(shop), str(stock)])


def test_output_is_the_merged_log_in_causal_order(good: Path, timed: Path, bad: Path, tmp_path: Path) -> None:
    """``--output`` writes the events of all sound files in the order of their timestamps, one JSON object a line."""
    output = tmp_path / "merged.jsonl"
    assert run("--json", good, timed, bad, "--output", output) == 2
    rows: list[dict[str, Any]] = [json.loads(line) for line in output.read_text().splitlines()]
    timestamps = [Timestamp.from_str(row.pop("timestamp")) for row in rows]
    assert timestamps == sorted(set(timestamps))
    assert rows == [
        {"process": "a", "label": "sends", "wall": None, "file": str(good), "line": 1},
        {"process": "b", "label": "receives", "wall": None, "file": str(good), "line": 3},
        {
            "process": "a",
            "label": "2026-01-01 00:00:01.5 sends",
            "wall": "2026-01-01T00:00:01.500000Z",
            "file": str(timed),
            "line": 2,
        },
        {
            "process": "b",
            "label": "2026-01-01 00:00:01.25 receives",
            "wall": "2026-01-01T00:00:01.250000Z",
            "file": str(timed),
            "line": 4,
        },
    ]


def test_output_never_overwrites_an_input(good: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """An output that is one of the inputs, by name or by link, is refused before any file is read or written."""
    link = tmp_path / "link"
    link.symlink_to(good)
    for output in (good, link):
        assert run(good, "--output", output) == 2
        assert "would overwrite the input" in capsys.readouterr().err
    assert good.read_text() == GOOD


def test_an_output_that_cannot_be_written(good: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """The results are printed nevertheless; the exit code is 2 and standard error names the file."""
    assert run("--json", good, "--output", tmp_path) == 2
    out, err = capsys.readouterr()
    assert json.loads(out)["exit_code"] == 2
    assert str(tmp_path) in err


def test_too_many_processes_in_a_long_file(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """The reader of long files refuses them in the same words as the usual one. The limit is for each recording."""
    path = tmp_path / "many.jsonl"
    calls = [(f"service {at}", f"{at:016x}", "", "SERVER", "GET", START, 5, None) for at in range(1, 4098)]
    path.write_text("".join(json.dumps(otlp([call])) + "\n" for call in calls))
    assert path.stat().st_size >= LONG
    assert run(path) == 2
    assert capsys.readouterr().err.startswith(
        "flocktime replay: more than 4096 processes: the traces contain 4097. Pass fewer files"
    )
    halves = [tmp_path / "first.jsonl", tmp_path / "second.jsonl"]
    lines = path.read_text().splitlines(keepends=True)
    halves[0].write_text("".join(lines[:2048]))
    halves[1].write_text("".join(lines[2048:]).replace(TRACE, TRACE[::-1]))
    assert run(*halves) == command.NOTHING_COMPARED


def test_a_corrected_file_says_so_first(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """Before it names the wrong clock, the report says that it is about the times before the correction."""
    corrected = tmp_path / "corrected.json"
    assert main(["deskew", str(command.SAMPLE), "--output", str(corrected)]) == 0
    assert run(corrected) == 0
    printed = capsys.readouterr().out
    assert printed.count("before that correction") == 1
    assert printed.index("before that correction") < printed.index("wrong clock")


def test_limits_can_be_raised(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """A log above a limit is refused with the name of the option that raises the limit."""
    path = tmp_path / "log"
    path.write_text(TIMED)
    assert run("--json", "--max-events", 1, path) == 2
    assert "more than 1 events: raise max_events" in capsys.readouterr().err
    assert run("--json", "--max-events", 2, path) == 0
    path.write_text(TIMED + " " * (1 << 20))
    assert run("--json", "--max-mib", 1, path) == 2
    assert "larger than 1 MiB: raise max_mib" in capsys.readouterr().err
    assert run("--json", "--max-mib", 2, path) == 0


@pytest.mark.parametrize(
    "arguments",
    [["--max-events", "0", "x"], ["--max-mib", "-1", "x"], ["--max-mib", "1e3", "x"], ["--max-mib", "1025", "x"],
     ["--max-mib", "100000", "x"], ["--max-mib", "999999999", "x"], ["--pattern", "(", "x"]],
)  # fmt: skip
def test_wrong_usage(arguments: list[str], capsys: pytest.CaptureFixture[str]) -> None:
    """Invalid options exit with 2 and an error."""
    with pytest.raises(SystemExit) as exit_:
        run(*arguments)
    assert exit_.value.code == 2
    assert "error:" in capsys.readouterr().err


def test_a_high_limit_needs_no_memory(timed: Path) -> None:
    """The memory for a small file does not grow with the limit."""
    tracemalloc.start()
    try:
        assert run("--json", "--max-mib", 1024, timed) == 0
        assert tracemalloc.get_traced_memory()[1] < 32 << 20
    finally:
        tracemalloc.stop()


def test_a_pattern(tmp_path: Path) -> None:
    """``--pattern`` reads a layout that is not recognised."""
    path = tmp_path / "log"
    path.write_text('{"a":1} a 2026-01-01 00:00:00 sends\n{"a":1, "b":1} b 2026-01-01 00:00:01 receives\n')
    assert run("--json", path) == 2
    assert run("--json", "--pattern", r"(?<clock>\{.*\}) (?<host>\S+) (?<event>.*)", path) == 0


def test_control_characters_in_names(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """Escape sequences, markup and unpaired surrogates from a log are escaped on the terminal."""
    path = tmp_path / "[red]log"
    rows = [{"traceId": "1", "id": f"{at}", "timestamp": 90 - 9 * at, "localEndpoint": {"serviceName": name}, **more}
            for at, name, more in ((1, "\x1b[31m[bold]\ud800", {}), (2, "b", {"parentId": "1"}))]  # fmt: skip
    path.write_text(json.dumps(rows))
    assert run(path, "--output", tmp_path / "out") == 0
    out = capsys.readouterr().out
    assert "[red]log" in out
    assert "\\x1b[31m[bold]\\ud800" in out
    assert "\x1b[31m" not in out
    assert json.loads((tmp_path / "out").read_text().splitlines()[0])["process"] == "\x1b[31m[bold]\ud800"


def test_the_sample(capsys: pytest.CaptureFixture[str]) -> None:
    """``--sample`` needs no file and no extra, and names the wrong clock. Without it, a missing file is an error."""
    assert run("--sample") == 0
    assert "wrong clock    stock@host-4 is behind orders, by 42.590 to 43.449 ms" in capsys.readouterr().out
    assert run() == 2
    assert capsys.readouterr().err == "flocktime replay: no input: pass a FILE, or try --sample\n"


def test_a_narrow_terminal() -> None:
    """Long lines are wrapped between words, and continue below the text."""
    script = "import sys; from flocktime.cli.main import main; sys.exit(main(['replay', '--sample']))"
    reader, writer = os.openpty()
    with os.fdopen(reader, "rb") as terminal:
        done = run_python("-P", "-c", script, check=False, text=False, stdout=writer, env=environment(COLUMNS="60"))
        os.close(writer)
        lines = terminal.read1(10_000).decode().splitlines()
    assert done.returncode == 0
    assert max(map(len, lines)) <= 60
    assert lines[1].startswith("  wrong clock    stock@host-4 is behind orders")
    assert lines[2].startswith(" " * 17)


def test_a_contradiction_fails_the_command(
    timed: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """With clocks that ignore received timestamps the command reports the contradiction and exits with 1."""

    class Deaf:
        def __init__(self, node: int, source: ManualSource) -> None:
            self._clock = Clock(node=node, source=source)

        def now(self) -> Timestamp:
            return self._clock.now()

        def update_many(self, _: list[Timestamp], /) -> Timestamp:
            return self._clock.now()

    assert run(timed) == 0
    assert "CONTRADICTION" not in capsys.readouterr().out
    monkeypatch.setattr("flocktime.replay.replay", partial(replay, make_clock=Deaf))
    assert run(timed) == 1
    assert "CONTRADICTION  1 effects do not have a later timestamp than their cause" in capsys.readouterr().out
