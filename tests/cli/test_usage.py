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
    ("line", "message"),
    [
        ("staus", "invalid choice: 'staus'"),
        ("key nwe", "invalid choice: 'nwe'"),
        ("key", "{new}"),
        ("key new --idd 5", "unrecognized arguments: --idd"),
        ("tail one.json --max-event 5", "unrecognized arguments: --max-event"),
    ],
)
def test_misspelt_names(line: str, message: str, capsys: pytest.CaptureFixture[str]) -> None:
    """The message names the mistake. An abbreviated option is a mistake too."""
    with pytest.raises(SystemExit) as stopped:
        main(line.split())
    assert stopped.value.code == 2
    out, err = capsys.readouterr()
    assert out == ""
    assert message in err


@pytest.mark.parametrize(
    "line",
    [
        "compare results.db calls_1 calls_2 --password hunter2",
        "compare results.db calls_1 calls_2 --url=redis://:hunter2@cache/0",
        "node --listen 127.0.0.1:0 --key hunter2",
    ],
)
def test_the_value_of_an_unknown_option_is_not_shown(line: str, capsys: pytest.CaptureFixture[str]) -> None:
    """The value can be a secret of any form, and standard error often ends up in a log."""
    with pytest.raises(SystemExit):
        main(line.split())
    err = capsys.readouterr().err
    assert "unrecognized arguments: --" in err
    assert "hunter2" not in err


def test_status_has_its_own_exit_code(capsys: pytest.CaptureFixture[str]) -> None:
    """For ``status``, 2 means that the node cannot be reached, so that a misspelt option exits with 3."""
    with pytest.raises(SystemExit) as stopped:
        main(["status", "7701", "--jsn"])
    assert stopped.value.code == 3
    assert "unrecognized arguments: --jsn" in capsys.readouterr().err


@pytest.mark.parametrize(("line", "code", "names"), [("", 2, COMMANDS), ("help", 0, COMMANDS)])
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
