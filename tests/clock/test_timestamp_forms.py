"""Conversions of timestamps: the specified forms, their inverses and their errors."""

from __future__ import annotations

import inspect
import json
import pickle
import random
import uuid
from contextlib import suppress
from datetime import UTC, datetime, timedelta, timezone, tzinfo
from typing import Any
from unittest import mock
from zoneinfo import ZoneInfo

import pytest

from flocktime import ClockError, InvalidTimestamp, Timestamp
from tests.interpreters import run_python
from tests.stamps import MAX_PHYSICAL, NOW_US, stamp
from tests.vectors.reading import decode, vectors

VALUES = vectors("timestamps.json")
INVALID = vectors("invalid.json")


@pytest.fixture(params=VALUES, ids=[row["name"] for row in VALUES])
def row(request: pytest.FixtureRequest) -> dict[str, Any]:
    """One row of ``timestamps.json``."""
    return dict(request.param)


def _of(row: dict[str, Any]) -> Timestamp:
    return stamp(int(row["physical_us"]), int(row["logical"]), int(row["node"]), int(row["epoch"]))


def test_every_form_is_as_specified(row: dict[str, Any]) -> None:
    """Each form equals that of the row, from the method and from Python's own protocol."""
    ts = _of(row)
    assert ts.to_int() == int(ts) == int(row["int"])
    assert ts.to_bytes() == bytes(ts) == bytes.fromhex(row["bytes"])
    assert ts.to_hex() == row["hex"]
    assert ts.to_str() == str(ts) == f"{ts}" == row["str"]
    assert ts.to_json() == row["json"] == json.dumps(str(ts))
    assert ts.to_datetime() == datetime.fromisoformat(row["datetime"])
    if row["uuid"] is not None:
        assert str(ts.to_uuid()) == row["uuid"]


def test_every_form_converts_back(row: dict[str, Any]) -> None:
    """Each decoder returns the timestamp. A ``datetime`` needs the three other fields too."""
    ts = _of(row)
    assert Timestamp.from_int(int(row["int"])) == ts
    assert Timestamp.from_bytes(bytes.fromhex(row["bytes"])) == ts
    assert Timestamp.from_bytes(bytearray.fromhex(row["bytes"])) == ts
    assert Timestamp.from_hex(row["hex"]) == ts
    assert Timestamp.from_str(row["str"]) == ts
    assert Timestamp.from_json(row["json"]) == ts
    moment = datetime.fromisoformat(row["datetime"])
    assert Timestamp.from_datetime(moment, ts.logical, node=ts.node, epoch=ts.epoch) == ts
    if row["uuid"] is not None:
        assert Timestamp.from_uuid(uuid.UUID(row["uuid"]), max_epoch=ts.epoch) == ts


def test_the_hash_is_as_specified(row: dict[str, Any]) -> None:
    """Both backends have the hash of the row."""
    assert hash(_of(row)) == int(row["hash"])


@pytest.mark.parametrize("bad", INVALID, ids=[row["name"] for row in INVALID])
def test_every_bad_form_is_refused(bad: dict[str, Any]) -> None:
    """``InvalidTimestamp`` has the form, the reason and the position of the row."""
    with pytest.raises(InvalidTimestamp) as caught:
        decode(bad["decoder"], bad["input"])
    error = caught.value
    position = None if bad["position"] is None else int(bad["position"])
    assert (error.form, error.reason, error.position) == (bad["form"], bad["reason"], position)
    place = "" if position is None else f" at position {position}"
    form = "" if bad["form"] == "fields" else f"not a timestamp ({bad['form']}): "
    assert str(error).startswith(f"{form}{bad['reason']}{place}, got ")
    assert len(str(error)) < 600
    assert str(error).isascii(), "what came from outside must not reach a log raw"
    assert isinstance(error, ClockError)
    assert isinstance(error, ValueError)


def test_the_bad_inputs_are_many_and_named() -> None:
    """There are at least sixty rows for all decoders, with different names."""
    assert len({row["name"] for row in INVALID}) == len(INVALID) >= 60
    decoders = {name for name in dir(Timestamp) if name.startswith("from_")} | {"new", "to_uuid"}
    assert {row["decoder"] for row in INVALID} == decoders


@pytest.mark.parametrize(
    ("decoder", "argument", "wanted"),
    [
        ("from_bytes", "data", "bytes"),
        ("from_hex", "text", "a str"),
        ("from_str", "text", "a str"),
        ("from_json", "text", "a str"),
        ("from_uuid", "value", "a UUID"),
        ("from_datetime", "moment", "a datetime"),
        ("from_int", "value", "an int"),
    ],
)
@pytest.mark.parametrize("value", [None, 1.5, ["a"], object(), [0] * 16])
def test_another_type_is_a_type_error(decoder: str, argument: str, wanted: str, value: Any) -> None:
    """An argument of the wrong type is refused with its type, and never converted."""
    with pytest.raises(TypeError, match=rf"^{argument} must be {wanted}, not {type(value).__name__}\b"):
        getattr(Timestamp, decoder)(value)


def test_text_and_bytes_do_not_mix() -> None:
    """A decoder accepts no other form."""
    ts = stamp(NOW_US)
    for decoder in (Timestamp.from_hex, Timestamp.from_str, Timestamp.from_json):
        with pytest.raises(TypeError):
            decoder(ts.to_bytes())  # type: ignore[arg-type]
    with pytest.raises(TypeError):
        Timestamp.from_bytes(ts.to_hex())  # type: ignore[arg-type]
    with pytest.raises(TypeError):
        Timestamp.from_uuid(str(ts.to_uuid()))  # type: ignore[arg-type]
    with pytest.raises(InvalidTimestamp):
        Timestamp.from_str(ts.to_hex())
    with pytest.raises(InvalidTimestamp):
        Timestamp.from_hex(ts.to_str())


@pytest.mark.parametrize("length", [32, 51, 53, 1])
def test_lone_surrogates_are_refused(length: int) -> None:
    """Text with a lone surrogate is malformed like any other."""
    for decoder in (Timestamp.from_hex, Timestamp.from_str, Timestamp.from_json):
        with pytest.raises(InvalidTimestamp) as caught:
            decoder("\udc80" * length)
        assert str(caught.value).isascii()


def test_a_datetime_of_any_zone_names_the_same_instant() -> None:
    """Time zones are converted exactly, including the repeated hour of daylight saving time."""
    moment = datetime(2026, 7, 1, 12, 30, 15, 123456, tzinfo=UTC)
    expected = Timestamp.from_datetime(moment)
    for hours in (-12, -3.5, 0, 5.75, 14):
        assert Timestamp.from_datetime(moment.astimezone(timezone(timedelta(hours=hours)))) == expected
    first = datetime(2026, 10, 25, 2, 30, fold=0, tzinfo=ZoneInfo("Europe/Berlin"))
    again = first.replace(fold=1)
    assert Timestamp.from_datetime(again) - Timestamp.from_datetime(first) == timedelta(hours=1)


def test_a_datetime_without_an_offset_is_naive() -> None:
    """A ``tzinfo`` may return ``None`` as its offset."""

    class Nowhere(tzinfo):
        def utcoffset(self, moment: datetime | None) -> None:
            return None

        def dst(self, moment: datetime | None) -> None:
            return None

        def tzname(self, moment: datetime | None) -> None:
            return None

    with pytest.raises(InvalidTimestamp, match="must be aware"):
        Timestamp.from_datetime(datetime(2026, 1, 1, tzinfo=Nowhere()))


def test_errors_for_ordinary_times_name_the_value() -> None:
    """A time in ISO 8601, in nanoseconds or without a zone is refused with its value."""
    with pytest.raises(InvalidTimestamp, match="got '2026-01-01T00:00:00Z'. To get a Timestamp, .* from_datetime"):
        Timestamp.from_str("2026-01-01T00:00:00Z")
    with pytest.raises(InvalidTimestamp, match=f"got {NOW_US}000$"):
        Timestamp(NOW_US * 1000)
    with pytest.raises(InvalidTimestamp, match="not naive, got 2026-01-01T00:00:00"):
        Timestamp.from_datetime(datetime(2026, 1, 1))


def test_a_datetime_is_exact_to_the_microsecond() -> None:
    """Every microsecond converts back, because no float is involved."""
    for physical_us in (*range(NOW_US, NOW_US + 1_000_000, 9_973), MAX_PHYSICAL - 1, MAX_PHYSICAL):
        moment = stamp(physical_us).to_datetime()
        assert moment.tzinfo is UTC
        assert Timestamp.from_datetime(moment).physical_us == physical_us


def test_a_uuid_of_another_program_never_raises_the_epoch() -> None:
    """Random UUIDs of version 7 are refused, or have an epoch up to ``max_epoch``, which is 0 by default."""
    rng = random.Random(7)
    for max_epoch, options in ((0, {}), (3, {"max_epoch": 3})):
        found = set()
        for _ in range(2_000):
            bits = rng.getrandbits(74)
            value = uuid.UUID(int=NOW_US // 1000 << 80 | 7 << 76 | bits >> 62 << 64 | 2 << 62 | bits & (1 << 62) - 1)
            with suppress(InvalidTimestamp):
                found.add(Timestamp.from_uuid(value, **options).epoch)
        assert found == set(range(max_epoch + 1))
    with pytest.raises(InvalidTimestamp, match="max_epoch must be from"):
        Timestamp.from_uuid(uuid.UUID(int=0), max_epoch=-1)


def test_a_uuid_is_a_valid_uuid7() -> None:
    """Version and variant are those of RFC 9562, and the first 48 bits are milliseconds."""
    for row in VALUES:
        if row["uuid"] is None:
            continue
        value = _of(row).to_uuid()
        assert type(value) is uuid.UUID
        assert (value.version, value.variant) == (7, uuid.RFC_4122)
        assert value.int >> 80 == int(row["physical_us"]) // 1000


@pytest.mark.parametrize("item", ["B", "c", "I"])
def test_a_memoryview_is_measured_in_bytes(item):
    """``from_bytes`` takes a view of 16 bytes, as psycopg2 returns for ``bytea``, whatever the size of its items."""
    ts = Timestamp(1_795_400_000_123_456, 3, node=42)
    assert Timestamp.from_bytes(memoryview(bytes(ts)).cast(item)) == ts
    with pytest.raises(InvalidTimestamp, match="16 bytes"):
        Timestamp.from_bytes(memoryview(bytes(64)).cast(item))


@pytest.mark.parametrize("form", ["hex", "str"])
@pytest.mark.parametrize(
    ("decoder", "error"), [("from_bytes", InvalidTimestamp), ("from_hex", TypeError), ("from_str", TypeError)]
)
def test_text_that_arrives_as_bytes(form, decoder, error):
    """Redis and Kafka return text as bytes. Each decoder's error names the type that each decoder takes."""
    data = getattr(Timestamp(5), f"to_{form}")().encode()
    with pytest.raises(error, match="from_str or from_hex for a str, from_bytes for 16 bytes"):
        getattr(Timestamp, decoder)(data)


@pytest.mark.parametrize("form", ["bytes", "hex", "str", "json", "int"])
def test_a_decoder_behaves_like_a_class_method(form):
    """The compiled backend binds its decoders in advance. They can still be pickled, inspected, mocked and called on a value."""
    ts = Timestamp(NOW_US, 7, node=0x2A, epoch=3)
    name, value = f"from_{form}", getattr(ts, f"to_{form}")()
    decoder = getattr(Timestamp, name)
    assert getattr(ts, name)(value) == pickle.loads(pickle.dumps(decoder))(value) == ts
    assert decoder.__self__ is Timestamp
    assert len(inspect.signature(decoder).parameters) == 1
    with mock.patch.object(Timestamp, name, autospec=True, return_value="mocked"):
        assert getattr(Timestamp, name)(value) == "mocked"
    assert getattr(Timestamp, name)(value) == ts


def test_a_format_specification_applies_to_the_text():
    """An f-string treats a timestamp like its text, and raises the same errors."""
    ts = Timestamp(NOW_US, 7, node=0x2A, epoch=3)
    for spec in "", "s", ">60", ".5", "*^55":
        assert format(ts, spec) == ts.__format__(spec=spec) == format(str(ts), spec)
    with pytest.raises(ValueError, match="Unknown format code 'd'"):
        format(ts, "d")
    with pytest.raises(TypeError):
        ts.__format__(None)


@pytest.mark.parametrize("time", ["24:00:00", "23:60:00", "23:59:60"])
def test_a_day_ends_with_its_last_second(time):
    """Each part of the time of day has its own limit, and there are no leap seconds."""
    text = "00000_2026-12-31T{}.999999Z_0000_00000000002a"
    assert str(Timestamp.from_str(text.format("23:59:59"))) == text.format("23:59:59")
    with pytest.raises(InvalidTimestamp, match="no such date or time"):
        Timestamp.from_str(text.format(time))


@pytest.mark.processes
def test_a_second_import_replaces_the_shared_methods():
    """The compiled classes outlive ``sys.modules``, but their shared methods must use the classes of the latest import."""
    program = """
import sys
from unittest import mock
with mock.patch.dict(sys.modules):
    import flocktime
import flocktime
assert isinstance(flocktime.Clock().interval(), flocktime.Interval)
"""
    run_python("-P", "-c", program)
