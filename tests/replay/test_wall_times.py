"""The time of an event is what its logger wrote in front of the message, never a date that the message mentions."""

from __future__ import annotations

from datetime import UTC, datetime

import pytest

from flocktime.replay import Recording

from .logs import recorded, replayed


def moment(text: str) -> int:
    return round(datetime.fromisoformat(text).replace(tzinfo=UTC).timestamp() * 1000) * 1000


def log(*texts: str) -> str:
    """A log of one process with these lines of text."""
    return "".join(f'{text}\na {{"a":{count}}}\n' for count, text in enumerate(texts, 1))


def times(recording: Recording) -> list[int | None]:
    return [event.wall_us for event in recording.events]


@pytest.mark.parametrize(
    ("written", "expected"),
    [
        ("[2013-05-24 23:28:00,637 store] x", "2013-05-24 23:28:00.637"),
        ("2026-03-01 20:00:00 GMT+8 x", "2026-03-01 12:00:00"),
        ("2026-03-01 17:30:00 UTC+5:30 x", "2026-03-01 12:00:00"),
        ("2026-03-01 20:00:00+08 x", "2026-03-01 12:00:00"),
        ("Sun Mar 01 2026 04:00:00 GMT-0800 x", "2026-03-01 12:00:00"),
        ("2026-03-01 12:00:00 UTC-7-LOG x", "2026-03-01 12:00:00"),
        ("2026-03-01 20:00:00 +08 x", "2026-03-01 12:00:00"),
        ("2026-03-01 22:00:00 +10 [7] LOG: x", "2026-03-01 12:00:00"),
        ("2026-03-01 09:00:00 -03:10.0.0.5(5432):LOG: x", "2026-03-01 12:00:00"),
        ("2026-03-01 09:00:00 -03:27:LOG: x", "2026-03-01 12:00:00"),
        ("2026-03-01 12:00:00 -20 degrees", "2026-03-01 12:00:00"),
        ("2026-03-01 12:00:00 +10 credits", "2026-03-01 12:00:00"),
        ("2026-03-01 12:00:00 +12,000 rows", "2026-03-01 12:00:00"),
        ("2026-03-01 12:00:00 -12 EUR refund", "2026-03-01 12:00:00"),
        ("2026-03-01 12:00:00-10.0.0.5 x", "2026-03-01 12:00:00"),
        ("2013-05-24T23:28:00.637Z x", "2013-05-24 23:28:00.637"),
        ("2013-05-25T01:28:00.637000999+02:00 x", "2013-05-24 23:28:00.637"),
        ("2013-05-24T18:28:00-0500 x", "2013-05-24 23:28:00"),
        ("20130524T232800Z x", "2013-05-24 23:28:00"),
        ("level=info ts=20130525T012800,637+0200 msg=x", "2013-05-24 23:28:00.637"),
        ("10.0.0.1 5/24/2013 11:28:00 PM x", "2013-05-24 23:28:00"),
        ("05/24/2013 23:28:00.1 x", "2013-05-24 23:28:00.100"),
        ("5/24/2013 12:00:00 AM x", "2013-05-24 00:00:00"),
        ("24/5/2013, 11:28:00\u202fp.\xa0m. x", "2013-05-24 23:28:00"),  # in Spanish
        ("2013. 05. 24. 23:28:00 x", "2013-05-24 23:28:00"),  # in Hungarian and Korean
        ("24. 5. 2013 23:28:00 x", "2013-05-24 23:28:00"),  # in Czech and Slovak
        ("5/24/2013 12:00:00 PM x", "2013-05-24 12:00:00"),
        ("[WARN ] [05/24/2013 23:28:00.637] [pool-4] x", "2013-05-24 23:28:00.637"),
        ("shop | INFO | 2013-05-24 23:28:00.637 | x", "2013-05-24 23:28:00.637"),
        ("shop-1 INFO [main] 2013-05-24 23:28:00.637 x", "2013-05-24 23:28:00.637"),
        # Go: log, log with a prefix, slog, logrus, go-kit, zap as JSON and as text, gin, time.Time.
        ("2013/05/24 23:28:00 x", "2013-05-24 23:28:00"),
        ("a: 2013/05/24 23:28:00.637000 x", "2013-05-24 23:28:00.637"),
        ("time=2013-05-24T23:28:00.637Z level=INFO msg=x", "2013-05-24 23:28:00.637"),
        ('time="2013-05-24T23:28:00Z" level=info msg=x', "2013-05-24 23:28:00"),
        ("level=info ts=2013-05-24T23:28:00.637Z caller=main.go:1 msg=x", "2013-05-24 23:28:00.637"),
        ('{"level":"info","ts":1369438080.637,"msg":"x"}', "2013-05-24 23:28:00.637"),
        ("1.369438080637e+09\tinfo\tx", "2013-05-24 23:28:00.637"),
        ("[GIN] 2013/05/24 - 23:28:00 | 200 | x", "2013-05-24 23:28:00"),
        ("2013-05-24 23:28:00.637 +0000 UTC x", "2013-05-24 23:28:00.637"),
        # Syslog (RFC 5424 and RFC 3164), klog, and a time without a date. What is missing is taken from the year 2000.
        ("<165>1 2013-05-24T23:28:00.637Z host app 7 - - x", "2013-05-24 23:28:00.637"),
        ("<34>May 24 23:28:00 host app[7]: x", "2000-05-24 23:28:00"),
        ("May  4 23:28:00 host app[7]: x", "2000-05-04 23:28:00"),
        ("I0524 23:28:00.637000       7 main.go:1] x", "2000-05-24 23:28:00.637"),
        ("23:28:00.637 [main] INFO x", "2000-01-01 23:28:00.637"),
        # Other countries, Apache, Java, Spark, date, browsers, and numbers since 1970.
        ("24.05.2013 23:28:00,637 x", "2013-05-24 23:28:00.637"),
        ("24-05-2013 23:28:00 x", "2013-05-24 23:28:00"),
        ("2013.05.24 23:28:00 x", "2013-05-24 23:28:00"),
        ("2013-5-24 23:28:00 x", "2013-05-24 23:28:00"),
        ("20130524 23:28:00 x", "2013-05-24 23:28:00"),
        ("24-May-2013 23:28:00.637 x", "2013-05-24 23:28:00.637"),
        ('10.0.0.1 - - [24/May/2013:23:28:00 +0000] "GET /"', "2013-05-24 23:28:00"),
        ("May 24, 2013 11:28:00 PM shop.Main x", "2013-05-24 23:28:00"),
        ("Fri May 24 23:28:00 UTC 2013 x", "2013-05-24 23:28:00"),
        ("Fri, 24 May 2013 23:28:00 GMT x", "2013-05-24 23:28:00"),
        ("24.5.2013, 23:28:00 x", "2013-05-24 23:28:00"),
        ("2013-05-24\t23:28:00\tx", "2013-05-24 23:28:00"),
        ("[2013-05-24] [23:28:00] x", "2013-05-24 23:28:00"),
        ("2013-05-24 | 23:28:00 | x", "2013-05-24 23:28:00"),
        ("13/05/24 23:28:00 INFO x", "2013-05-24 23:28:00"),
        ("1369438080637 x", "2013-05-24 23:28:00.637"),
        ("1369438080637000000 INFO x", "2013-05-24 23:28:00.637"),
        ('{"level":30,"time":1369438080637,"msg":"x"}', "2013-05-24 23:28:00.637"),
        ('{"@timestamp":"2013-05-24T23:28:00.637Z","message":"x"}', "2013-05-24 23:28:00.637"),
        ("I, [2013-05-24T23:28:00.637000 #5]  INFO -- : x", "2013-05-24 23:28:00.637"),
        ("I20130524 23:28:00.637000 7 main.cc:1] x", "2013-05-24 23:28:00.637"),
        ("[2013-05-24 23:28:00:637 +0000] x", "2013-05-24 23:28:00.637"),
        ("2013-05-25 01:28:00 CEST x", "2013-05-24 23:28:00"),
        ("2013-05-24 18:28:00 EST x", "2013-05-24 23:28:00"),
        ("23:28:00.637 24.05.2013 x", "2013-05-24 23:28:00.637"),
        ("23:28:00 2013-05-24 x", "2013-05-24 23:28:00"),
        ("24. Mai 2013 23:28:00 x", "2013-05-24 23:28:00"),
        ("24 mai 2013, 23:28:00 x", "2013-05-24 23:28:00"),
        ("24 de mayo de 2013 23:28:00 x", "2013-05-24 23:28:00"),
        ("24/may/2013 23:28:00 x", "2013-05-24 23:28:00"),
        ("24 мая 2013 23:28:00 x", "2013-05-24 23:28:00"),
        ("2013年5月24日 23:28:00 x", "2013-05-24 23:28:00"),
        ("130524 23:28:00 7 [Note] x", "2013-05-24 23:28:00"),  # MySQL
    ],
)
def test_times_of_common_loggers(written: str, expected: str) -> None:
    """The time is read to the microsecond. Without a time zone it is UTC."""
    assert times(recorded(log(written))) == [moment(expected)]


@pytest.mark.parametrize(
    "digits", ["1369438080", "1369438080000", "1369438080000000", "1369438080000000000"], ids=["s", "ms", "us", "ns"]
)
def test_times_in_digits(digits: str) -> None:
    """A number before the host of a clock line is a time, as GoVector writes it; its length tells the unit."""
    assert times(recorded(f'{digits} a {{"a":1}}\nbest before 2031-05-01 00:00:00\n')) == [1_369_438_080_000_000]


@pytest.mark.parametrize(
    "text",
    ["best before 2031-05-01 00:00:00", "delivered 2016-12-31 23:59:60", "last sold 0001-01-01T00:00:00Z",
     "expires=2031-05-01T00:00:00Z", "due: 2031-05-01 00:00:00", "(best-before 2031-05-01 00:00:00)",
     "EXPIRES 2031-05-01 00:00:00", "took 00:00:05", "0:00:05.123 since start", "costs 1758463200.123", "id A01T123456",
     "x" * 400 + " 2031-05-01 00:00:00", "ports 10:20:30:40"],
)  # fmt: skip
def test_a_date_in_a_message_is_not_the_time_of_the_event(text: str) -> None:
    """Words of a message precede the date. So the event has no time, whether all events are like it or one is."""
    assert times(recorded(log(text, text, text))) == [None] * 3
    found = recorded(log("2026-01-01 00:00:00 x", "2026-01-01 00:00:01 y", text))
    assert [time is None for time in times(found)] == [False, False, True]
    assert found.notes == ["1 event(s) without a wall time, so no wall clock is judged by them"]


def test_the_time_is_at_the_same_place_in_all_lines() -> None:
    """What looks like a time at another place of the line belongs to the message."""
    found = recorded(log("2026-01-01 00:00:00 x", "2026-01-01 00:00:01 y", "(1) 2031-05-01 00:00:00"))
    assert [time is None for time in times(found)] == [False, False, True]
    assert not recorded(log("x", "x", "(1) 2031-05-01 00:00:00")).has_times  # fewer than half of the events


@pytest.mark.parametrize(
    ("odd", "reason"),
    [
        ("2026-13-01 00:00:00", "the date or time does not exist: '2026-13-01 00:00:00'"),
        ("2016-12-31 23:59:60", "the date or time does not exist"),  # a leap second
        ("2026-01-01 00:00:00 +2500", "the date or time does not exist"),
        ("1/1/2026 13:00:00 PM", "the date or time does not exist"),
        ("0001-01-01T00:00:00Z", "a time must be from 1970 to 2112, not"),
        ("2113-01-01 00:00:00", "a time must be from 1970 to 2112, not"),
    ],
)
def test_an_impossible_time_is_counted(odd: str, reason: str) -> None:
    """The event has no time, the other events keep theirs, and a note has the line."""
    found = recorded(log("2026-01-01 00:00:00 x", f"{odd} y", "2026-01-01 00:00:01 z"))
    assert [time is None for time in times(found)] == [False, True, False]
    (note,) = found.notes
    assert note.startswith("1 event(s) whose time is impossible, so they have none, first at line 4: " + reason)


@pytest.mark.parametrize(
    ("dates", "order"),
    [
        (("02/03/2026", "25/02/2026", "01/04/2026"), (2, 1, 3)),  # 25 is no month
        (("02/03/2026", "02/25/2026", "04/01/2026"), (1, 2, 3)),
        (("02/03/2026", "03/03/2026", "04/03/2026"), (1, 2, 3)),  # days that follow each other, not months
        (("31/12/26", "01/01/27", "02/01/27"), (1, 2, 3)),
        (("26/12/31", "27/01/01", "27/01/02"), (1, 2, 3)),
    ],
)
def test_the_order_of_day_and_month(dates: tuple[str, ...], order: tuple[int, ...]) -> None:
    """All dates of a log have the same order, which one of them may show. If none does, the closest dates are taken."""
    found = recorded(log(*(f"{date} 12:00:00 x" for date in dates)))
    wall = [time or 0 for time in times(found)]
    assert [sorted(wall).index(time) + 1 for time in wall] == list(order)
    assert max(wall) - min(wall) < 60 * 86_400_000_000
    assert any("the order of day, month and year is not evident" in note for note in found.notes) == (
        "25" not in "".join(dates)
    )


@pytest.mark.parametrize("form", ["31-xyz-2026", "2026w1x31", "2026-031", "2026-01-31 [main]"])
def test_an_unknown_form_of_a_date(form: str) -> None:
    """The time of day alone would belong to another day, so the events have no time, and a note has the reason."""
    found = recorded(log(f"{form} 08:00:00 x", f"{form} 06:00:00 y"))
    assert times(found) == [None, None]
    assert f"first at line 2: unknown form of a date: '{form.split()[0]}'" in found.notes[0]


def test_a_missing_year_is_that_of_the_other_times() -> None:
    """A log over New Year remains in order, and a process with syslog's times can be compared with any other."""
    found = recorded(log("Dec 31 23:59:59 x", "Jan  1 00:00:01 y"))
    first, second = times(found)
    assert (first, second) == (moment("2000-12-31 23:59:59"), moment("2001-01-01 00:00:01"))
    assert found.notes == ["the times have no year, so they are shown in the year 2000"]
    mixed = 'Dec 31 23:59:59 x\na {"a":1}\n2026-01-01 00:00:01.5 y\nb {"b":1, "a":1}\n'
    assert times(recorded(mixed)) == [moment("2025-12-31 23:59:59"), moment("2026-01-01 00:00:01.500")]
    leap_day = 'Feb 29 12:00:00 x\na {"a":1}\n2026-03-01 00:00:00 y\nb {"b":1, "a":1}\n'
    assert times(recorded(leap_day)) == [None, moment("2026-03-01 00:00:00")]


def test_a_missing_date_is_that_of_the_other_times() -> None:
    """A log over midnight remains in order."""
    found = recorded(log("23:59:59.5 x", "00:00:00.5 y"))
    first, second = times(found)
    assert first is not None
    assert second == first + 1_000_000


@pytest.mark.parametrize("texts", [
    ("00:30:00 settings 16 loaded", "00:30:01 out 5", "00:30:02 may 12 rows 16", "00:30:03 E0301 x"),
    ("00:30:00 due", "00:30:01 2031-05-01 is late", "00:30:02 1.2.2024 is old", "00:30:03 20310501 rows"),
    ("110130 00:30:00 x", "110131 00:30:01 x", "110132 00:30:02 x", "110133 00:30:03 x"),
    ("110110 00:30:00 x", "110111 00:30:01 x", "110112 00:30:02 x", "110113 00:30:03 x"),
    ("110110 00:30:00 x", "110110 00:30:01 1.2.2024 x", "110110 00:30:02 x", "110110 00:30:03 x"),
    ("00:30:00 CET x", "00:30:01 CET x", "00:30:02 CET x", "00:30:03 CET x"),
])  # fmt: skip
def test_a_number_beside_a_time_is_seldom_its_date(texts: tuple[str, ...]) -> None:
    """It is one only if most lines have it, and the same one. Otherwise the events keep their order, and their time of day."""
    first, *others = times(recorded(log(*texts)))
    assert first is not None
    assert [(other or 0) - first for other in others] == [1_000_000, 2_000_000, 3_000_000]


def test_a_date_in_a_message_accuses_no_clock() -> None:
    """Two healthy clocks stay unsuspected, although a message mentions a date years ahead."""
    text = '2026-01-01 00:00:00.1 asks\na {"a":1}\nbest before 2031-05-01 00:00:00\nb {"b":1, "a":1}\n'
    text += '2026-01-01 00:00:00.2 hears\na {"a":2, "b":1}\n2026-01-01 00:00:00.3 ends\nb {"b":2, "a":1}\n'
    assert replayed(text).diagnosis.suspects == []


@pytest.mark.parametrize("message", ["-05 degrees", "-10, retrying", "+08"])
def test_a_rare_signed_number_is_no_offset(message: str) -> None:
    """As an offset, it would move its line hours away from the lines around it."""
    texts = [f"2026/03/01 12:00:{second:02} {message if second in (3, 6) else 'ok'}" for second in range(10)]
    assert times(recorded(log(*texts))) == [moment(f"2026-03-01 12:00:{second:02}") for second in range(10)]


@pytest.mark.parametrize(
    "written",
    [
        pytest.param(["20:00:00 +08", "20:00:01 +08", "20:00:02 +08"], id="on every line"),
        pytest.param(["12:00:00", "20:00:01 +08", "12:00:02"], id="from one library"),
        pytest.param(["13:00:00 +01", "13:00:01 +01", "14:00:02 +02"], id="summer time"),
        pytest.param(["13:00:00 +01", "14:00:01 +02", "15:00:02 +03"], id="three zones"),
    ],
)
def test_a_real_offset_in_hours_stays(written: list[str]) -> None:
    """That holds even if few lines have the offset."""
    found = times(recorded(log(*(f"2026-03-01 {time} ok" for time in written))))
    assert found == [moment(f"2026-03-01 12:00:0{second}") for second in range(3)]


@pytest.mark.parametrize("level", ["LOG", "INFO", "[7] LOG:", "CRITICAL", "NOTICE:", "info", "- INFO -"])
def test_an_offset_before_a_level_always_counts(level: str) -> None:
    """A message begins after its level, so the offset stays, even if the line is hours after the lines before it."""
    found = times(recorded(log("2026-03-01 10:00:00 a", "2026-03-01 10:00:01 b", f"2026-03-01 09:00:00 -05 {level} c")))
    assert found[-1] == moment("2026-03-01 14:00:00")


@pytest.mark.parametrize("line", ["[2026-03-01 09:00:00 -05] c", "2026-03-01 09:00:00 -05\tc"])
def test_an_offset_that_ends_its_field_always_counts(line: str) -> None:
    """A bracket or a tab separates it from the message."""
    found = times(recorded(log("2026-03-01 10:00:00 a", "2026-03-01 10:00:01 b", line)))
    assert found[-1] == moment("2026-03-01 14:00:00")


def test_an_offset_without_a_space_always_counts() -> None:
    """It cannot be the start of a message, even if the line is hours after the lines before it."""
    found = times(recorded(log("2026-03-01 12:00:00 ok", "2026-03-01 12:00:01 ok", "2026-03-01T13:00:00-05 ok")))
    assert found[-1] == moment("2026-03-01 18:00:00")
