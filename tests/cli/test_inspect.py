"""``flocktime inspect``: every text form of a timestamp is recognised, and other values are refused with the reasons."""

from __future__ import annotations

import argparse
import json
from typing import Any

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from flocktime import Timestamp
from flocktime.cli.inspect import command as inspect
from flocktime.cli.main import _parser
from tests.interpreters import run_python
from tests.reach import sometimes

STAMP = Timestamp(1_795_399_074_123_456, 7, node=0x2A, epoch=3)
NOW_US = STAMP.physical_us + 90_000_000

#: Any 128 bits are a timestamp.
STAMPS = st.integers(0, (1 << 128) - 1).map(Timestamp.from_int)


def run(*arguments: str, now_us: int = NOW_US) -> int:
    return inspect.run(_parser("inspect").parse_args(["inspect", *arguments]), now_us)


@pytest.mark.parametrize(
    ("value", "form"),
    [
        (str(STAMP), "str"),
        (STAMP.to_json(), "json"),
        (STAMP.to_hex(), "hex"),
        (STAMP.to_hex().upper(), "hex"),
        (str(STAMP.to_int()), "int"),
        (hex(STAMP.to_int()), "int"),
        (hex(STAMP.to_int()).upper(), "int"),
        (bin(STAMP.to_int()), "int"),
        (oct(STAMP.to_int()), "int"),
        (str(STAMP.to_uuid()), "uuid"),
        (str(STAMP.to_uuid()).upper(), "uuid"),
        (f"{{{STAMP.to_uuid()}}}", "uuid"),
        (STAMP.to_uuid().urn, "uuid"),
        (repr(STAMP), "repr"),
        (f"flocktime.{STAMP!r}", "repr"),
        (f"  {STAMP}\n", "str"),
    ],
)
def test_every_form_is_recognised(value: str, form: str) -> None:
    """The form follows from the text; surrounding space is ignored."""
    assert inspect.read(value) == (STAMP, form)


@pytest.mark.parametrize(
    "copied",
    [
        r" \x{hex}",
        "x{hex}",
        r"'\x{hex}'::bytea",
        "X'{HEX}'",
        "X{HEX}",
        '"{text}",',
        '"at": "{text}",',
        "< Flocktime: {hex}\r\n",
    ],
)
def test_values_as_people_copy_them(copied: str) -> None:
    """Quotes, names and prefixes around the value are ignored."""
    assert inspect.read(copied.format(text=STAMP, hex=STAMP.to_hex(), HEX=STAMP.to_hex().upper()))[0] == STAMP


@given(STAMPS)
def test_printed_forms_can_be_read(timestamp: Timestamp) -> None:
    """All forms in the output give the same timestamp again."""
    for form, text in inspect.describe("", timestamp, "str", NOW_US)["forms"].items():
        if text is None:
            assert form == "uuid"
            assert timestamp.epoch > 15
            continue
        assert inspect.read(text, form)[0] == timestamp
        if form != "int" or len(text) != 32:
            assert inspect.read(text)[0] == timestamp


def test_thirty_two_decimal_digits(capsys: pytest.CaptureFixture[str]) -> None:
    """They are read as hexadecimal; a note shows the other reading, which ``--as int`` selects."""
    digits = "12345678901234567890123456789012"
    other = Timestamp.from_int(int(digits))
    assert run(digits) == 0
    assert f"note      as a decimal number (--as int) it is {other}" in capsys.readouterr().out
    assert inspect.read(digits) == (Timestamp.from_hex(digits), "hex")
    assert inspect.read(digits, "int") == (other, "int")


def test_integers_of_thirty_two_digits_are_old() -> None:
    """Hexadecimal may be tried first, because such an integer is a time between 1970 and 1972."""
    years = {Timestamp.from_int(number).to_datetime().year for number in (10**31, 10**32 - 1)}
    assert years == {1970, 1972}


def test_unix_times_get_a_hint(capsys: pytest.CaptureFixture[str]) -> None:
    """A Unix time is a valid integer, but not what was meant; a note shows its date."""
    for number in (1_795_399_074_123_456, 1_795_399_074_123, 1_795_399_074):
        assert run(str(number)) == 0
        assert "since 1970: 2026-11-23 01:57:54" in capsys.readouterr().out
    for number in (255, 10**15 - 1, Timestamp.MAX.physical_us + 1):
        assert run(str(number)) == 0
        assert "microseconds" not in capsys.readouterr().out


def test_text_output(capsys: pytest.CaptureFixture[str]) -> None:
    """A line for the time, each field and each form."""
    assert run(STAMP.to_hex()) == 0
    assert capsys.readouterr().out.splitlines() == [
        "UTC time  2026-11-23T01:57:54.123456Z, 0:01:30 ago",
        "epoch     3",
        "physical  1795399074123456 us since 1970",
        "logical   7",
        "node      00000000002a (42)",
        "read as   hex",
        f"str       {STAMP}",
        f"json      {STAMP.to_json()}",
        f"hex       {STAMP.to_hex()}",
        f"int       {STAMP.to_int()}",
        f"uuid      {STAMP.to_uuid()}",
        f"repr      {STAMP!r}",
    ]


def test_the_direction_from_now(capsys: pytest.CaptureFixture[str]) -> None:
    """The output says whether a timestamp is in the past or in the future."""
    for now_us, distance in (
        (STAMP.physical_us + 1, "0:00:00.000001 ago"),
        (STAMP.physical_us - 1, "0:00:00.000001 from now"),
    ):
        assert run(str(STAMP), now_us=now_us) == 0
        assert capsys.readouterr().out.splitlines()[0] == f"UTC time  2026-11-23T01:57:54.123456Z, {distance}"


def test_json(capsys: pytest.CaptureFixture[str]) -> None:
    """``--json`` prints the same as an object; integers above 53 bits are text."""
    assert run("--json", str(STAMP)) == 0
    described: dict[str, Any] = json.loads(capsys.readouterr().out)
    assert described == {
        "read_as": "str",
        "utc": "2026-11-23T01:57:54.123456Z",
        "epoch": 3,
        "physical_us": 1_795_399_074_123_456,
        "logical": 7,
        "node": "00000000002a",
        "from_now_us": -90_000_000,
        "forms": {
            "str": str(STAMP),
            "json": STAMP.to_json(),
            "hex": STAMP.to_hex(),
            "int": str(STAMP.to_int()),
            "uuid": str(STAMP.to_uuid()),
            "repr": repr(STAMP),
        },
        "notes": [],
    }


def test_a_timestamp_without_a_uuid(capsys: pytest.CaptureFixture[str]) -> None:
    """The line is missing if the epoch does not fit, and a note says why."""
    assert run(str(Timestamp(5, epoch=16))) == 0
    out = capsys.readouterr().out
    assert "\nuuid " not in out
    assert "note      it has no UUID: epochs above 15 do not fit a UUID" in out


@pytest.mark.parametrize(
    ("value", "reason"),
    [
        ("", "str: must be 51 characters long"),
        ("yesterday", "hex: must be 32 characters long"),
        (str(STAMP).replace("T", " "), "str: expected 'T' (position 16)"),
        (str(STAMP).replace("-11-", "-13-"), "str: no such date or time (position 6)"),
        (f'"{str(STAMP)[:-1]}x"', "json: expected a lower-case hexadecimal digit (position 51)"),
        ("g" * 32, "hex: expected a lower-case hexadecimal digit (position 0)"),
        ("f47ac10b-58cc-4372-a567-0e02b2c3d479", "uuid: must be of version 7"),
        ("00000000-0000-7fff-8000-000000000000", "uuid: microseconds must be from 0 to 999"),
        (str(1 << 128), "int: must fit 128 bits"),
        ("-1", "int: must be decimal digits"),
        ("0xfg", "int: must be decimal digits"),
        ("1_000", "int: must be decimal digits"),
        ("٣", "int: must be decimal digits"),
        ("1.5", "int: must be decimal digits"),
        ("Timestamp(physical_us=1, logical=4096)", "repr: logical must be from 0 to 4095"),
        ("Timestamp(1)", "repr: must be Timestamp(physical_us="),
        ("1" * 201, "201 characters are longer than any form"),
    ],
)
def test_other_values(value: str, reason: str, capsys: pytest.CaptureFixture[str]) -> None:
    """They give exit code 2 and a short reason for each form."""
    assert inspect.run(argparse.Namespace(value=value, form=None, json=False), NOW_US) == 2
    out, err = capsys.readouterr()
    assert out == ""
    assert any(line.strip().startswith(reason) for line in err.splitlines()), err
    assert all(len(line) < 120 and line.isprintable() for line in err.splitlines())


def test_a_given_form(capsys: pytest.CaptureFixture[str]) -> None:
    """With ``--as`` no other form is accepted."""
    assert run("--as", "uuid", str(STAMP)) == 2
    assert capsys.readouterr().err.splitlines()[1:] == ["  uuid: must be 8-4-4-4-12 hexadecimal digits"]


@given(st.text(max_size=60))
@example(str(STAMP))
def test_any_text_is_read_or_refused(text: str) -> None:
    """Any text is a timestamp or gets six reasons; nothing else is raised."""
    try:
        timestamp, reasons = inspect.read(text)[0], []
    except inspect.NoTimestamp as refusal:
        timestamp, reasons = None, list(refusal.args)
    assert (timestamp is None) == (len(reasons) == 6)
    sometimes(timestamp is not None, "a text is read")
    sometimes(timestamp is None, "a text is refused")


def test_it_needs_no_extra() -> None:
    """The command needs the standard library only."""
    code = (
        "import sys; sys.modules.update(dict.fromkeys(['rich', 'uvicorn', 'httpx', 'matplotlib', 'jinja2']));"
        "from flocktime.cli.main import main; sys.exit(main(sys.argv[1:]))"
    )
    done = run_python("-c", code, "inspect", "--json", str(STAMP))
    assert json.loads(done.stdout)["epoch"] == 3
