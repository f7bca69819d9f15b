"""What the command says to a person who does not know its names yet."""

from __future__ import annotations

import re
import shlex

import pytest

from flocktime.cli.main import _parser, main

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
        "status --password hunter2",
        "status --token hunter2 7701",
        "status -p hunter2",
        "status 7701 -phunter2",
        "key --password hunter2",
        "inspect --password hunter2",
        "--password hunter2 status",
    ],
)
def test_the_value_of_an_unknown_option_is_not_shown(line: str, capsys: pytest.CaptureFixture[str]) -> None:
    """The value can be a secret of any form, and standard error often ends up in a log."""
    with pytest.raises(SystemExit):
        main(line.split())
    err = capsys.readouterr().err
    assert f"unrecognized arguments: {re.search(r'--(?!listen)[a-z]+|(?<= )-p', line)[0]}" in err
    assert "hunter2" not in err


@pytest.mark.parametrize(
    ("line", "command", "message"),
    [
        ("node --listen 127.0.0.1:0 --peers nowhere", "node", "--peers, maybe you meant --peer?"),
        ("node --lissten 127.0.0.1:0", "node", "--lissten, maybe you meant --listen?"),
        ("key new --idd 5", "key new", "--idd, maybe you meant --id?"),
        ("key new surplus", "key new", "surplus"),
    ],
)
def test_a_mistake_shows_its_commands_usage(
    line: str, command: str, message: str, capsys: pytest.CaptureFixture[str]
) -> None:
    """A misspelt option is named, even if a required option is missing as a result."""
    with pytest.raises(SystemExit):
        main(line.split())
    err = capsys.readouterr().err
    assert err.startswith(f"usage: flocktime {command} ")
    assert err.endswith(f"unrecognized arguments: {message}\n")


@pytest.mark.parametrize("line", ["--grep '--retries=3 failed'", "--grep '-v x'", "--grep=--x", "-- --odd.log -x"])
def test_a_value_may_resemble_an_option(line: str) -> None:
    """As in argparse, a space, an equals sign or ``--`` marks it as a value."""
    options = _parser("merge").parse_args(["merge", *shlex.split(line)])
    assert options.grep or options.logs == ["--odd.log", "-x"]


@pytest.mark.parametrize("value", ["-v", "--password hunter2"])
def test_an_option_without_its_value_is_named(value: str, capsys: pytest.CaptureFixture[str]) -> None:
    """The mistake is in the use of ``--grep``, so the error does not blame the next argument."""
    with pytest.raises(SystemExit):
        main(["merge", "--grep", *value.split()])
    assert capsys.readouterr().err.endswith("argument --grep: expected one argument\n")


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
