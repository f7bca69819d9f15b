"""What the command says to a person who does not know its names yet."""

from __future__ import annotations

import pytest

from flocktime.cli.main import main

COMMANDS = (
    "demo",
    "merge",
    "replay",
    "deskew",
    "tail",
    "compare",
    "bench",
    "inspect",
    "node",
    "status",
    "move",
    "key",
    "sim",
)


@pytest.mark.parametrize(
    ("line", "program", "message"),
    [
        ("staus", "flocktime", "unknown command 'staus'; did you mean status?"),
        ("x", "flocktime", f"unknown command 'x'; the commands are {', '.join(COMMANDS)}"),
        ("--verson", "flocktime", "unknown option --verson; did you mean --version?"),
        ("key nwe", "flocktime key", "unknown command 'nwe'; did you mean new?"),
        ("key new --idd 5", "flocktime key new", "unknown option --idd; did you mean --id?"),
        ("node --lissten 127.0.0.1:0", "flocktime node", "unknown option --lissten; did you mean --listen?"),
        ("node --peers=x:1", "flocktime node", "unknown option --peers; did you mean --peer or --peers-file?"),
        ("node -peer x:1", "flocktime node", "unknown option -peer; did you mean --peer"),
        ("bench --sead 1", "flocktime bench", "unknown option --sead"),
        ("tail one.json --max-event 5", "flocktime tail", "unknown option --max-event; did you mean --max-events"),
        ("sim --list extra", "flocktime sim", "unrecognized arguments: extra"),
    ],
)
def test_misspelt_names(line: str, program: str, message: str, capsys: pytest.CaptureFixture[str]) -> None:
    """The message names the mistake and similar names, below the usage of the command that has it."""
    with pytest.raises(SystemExit) as stopped:
        main(line.split())
    assert stopped.value.code == 2
    out, err = capsys.readouterr()
    assert out == ""
    assert err.startswith(f"usage: {program} [")
    assert f"{program}: error: {message}" in err


def test_status_has_its_own_exit_code(capsys: pytest.CaptureFixture[str]) -> None:
    """For ``status``, 2 means that the node cannot be reached, so that a misspelt option exits with 3."""
    with pytest.raises(SystemExit) as stopped:
        main(["status", "7701", "--jsn"])
    assert stopped.value.code == 3
    assert "did you mean --json?" in capsys.readouterr().err


@pytest.mark.parametrize(("line", "code", "names"), [("", 2, COMMANDS), ("help", 0, COMMANDS), ("key", 2, ["new"])])
def test_without_a_command(line: str, code: int, names: list[str], capsys: pytest.CaptureFixture[str]) -> None:
    """The commands are listed. Without ``help`` that is wrong usage, which goes to standard error."""
    with pytest.raises(SystemExit) as stopped:
        main(line.split())
    assert stopped.value.code == code
    streams = capsys.readouterr()
    shown, other = (streams.err, streams.out) if code else (streams.out, streams.err)
    assert other == ""
    assert [name for name in names if f"\n    {name} " in shown] == list(names)


def test_help_for_a_command(capsys: pytest.CaptureFixture[str]) -> None:
    """``flocktime help key new`` is the same as ``flocktime key new --help``."""
    for line in ("help key new", "key new --help"):
        with pytest.raises(SystemExit) as stopped:
            main(line.split())
        assert stopped.value.code == 0
        assert capsys.readouterr().out.startswith("usage: flocktime key new ")


def test_values_that_look_like_options() -> None:
    """Negative numbers, texts with spaces, and everything after ``--`` are values."""
    assert [main(["inspect", *value]) for value in (["-5"], ["-a b"], ["--", "--json"])] == [2, 2, 2]
