"""Read the wall times in the lines of a log.

Most loggers write a date and a time of day, in many forms; these are read::

    2026-03-01 12:00:00,123     2026-03-01T12:00:00.123456+01:00     2026/03/01 12:00:00     3/1/2026 12:00:00 PM
    Mar  1 12:00:00             I0301 12:00:00.123456                12:00:00.123            1772366400.123
    20260301T120000Z            20260301 12:00:00                    26/03/01 12:00:00       01.03.2026 12:00:00
    Mar 1, 2026 12:00:00 PM     01/Mar/2026:12:00:00 +0100           1 mars 2026 12:00:00    2026年3月1日 12:00:00
    Sun Mar  1 12:00:00 CET 2026                         I260301 12:00:00.123456          [I 260301 12:00:00 web:1]

Unix time is read if it has 13, 16 or 19 digits. Ten digits are read only before the host on a vector-clock line, or in the group
``date`` of a pattern.

A time without a zone is taken as UTC, since only differences are judged. The same applies to an unknown or ambiguous zone, such
as ``IST`` or ``CST``. A missing year or date gets the value that is closest to the first complete time in the recording.
"""

from __future__ import annotations

import re
from calendar import isleap
from collections import defaultdict
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime, timedelta, timezone
from itertools import pairwise
from typing import Final

from flocktime._backend import Timestamp
from flocktime._common.quoting import quoted
from flocktime._common.unix_epoch import UNIX_EPOCH
from flocktime._parsing.iso_times import with_seconds
from flocktime._parsing.offsets import NAMED_OFFSET, NUMERIC_OFFSET, offset_of

#: The latest wall time that a log may contain, in microseconds. Clocks refuse timestamps of the last representable day.
#: A replay needs one more second: events that share a microsecond carry into the time, by 1 us for each 4,096 events.
LAST_US: Final = Timestamp.MAX.physical_us - 86_400_000_000 - 1_000_000

_2000_US: Final = 946_684_800_000_000
_MICROSECOND: Final = timedelta(microseconds=1)
_MINUTE_US: Final = 60_000_000
_DAY_US: Final = 86_400_000_000

#: A time after this many characters belongs to the message, not to the log.
_SEARCHED: Final = 300

#: How the names of each month begin, in the languages of Europe that programs use.
_MONTHS: Final = ("jan|ene|gen|янв", "feb|fév|fev|фев", "mar|mär|mrt|maa|мар", "apr|avr|abr|апр", "may|mai|mei|mag|май|мая",
                  "jun|juin|giu|июн", "jul|juil|lug|июл", "aug|aoû|ago|авг", "sep|set|сен", "oct|okt|ott|out|окт", "nov|ноя",
                  "dec|dez|déc|dic|дек")  # fmt: skip
_NUMBERS: Final = {name: number for number, names in enumerate(_MONTHS, 1) for name in names.split("|")}
#: "set 5" and "may 12" are months only if a year follows.
_MONTH: Final = (
    r"(?:(?:Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec)[a-z]*"
    rf"|(?i:{'|'.join(_MONTHS)})[^\s\d.,/-]*(?=[-/]\d\d\b|(?:[-/ .,]{{1,2}}| de )\d{{4}}\b))"
)
#: Maps each abbreviation with one meaning to its hours ahead of UTC.
ZONES: Final = {"Z": 0, "UTC": 0, "GMT": 0, "WEST": 1, "CET": 1, "CEST": 2, "EET": 2, "EEST": 3, "MSK": 3, "JST": 9, "KST": 9,
                "EST": -5, "EDT": -4, "CDT": -5, "MDT": -6, "MST": -7, "PDT": -7, "PST": -8,
                "WET": 0, "WAT": 1, "CAT": 2, "SAST": 2, "EAT": 3, "IDT": 3, "PKT": 5, "WIB": 7, "WITA": 8, "WIT": 9, "HKT": 8,
                "SGT": 8, "AWST": 8, "ACST": 9.5, "ACDT": 10.5, "AEST": 10, "AEDT": 11, "NZST": 12, "NZDT": 13, "NDT": -2.5,
                "NST": -3.5, "ADT": -3, "AKDT": -8, "AKST": -9, "HDT": -9, "HST": -10}  # fmt: skip
#: Numbers with a separator, a month with its name, or digits after a letter for the level (klog, CockroachDB and Tornado).
_DATE: Final = (
    r"(?:\d{4}(?P<a>[-/]|\. ?)\d\d?(?P=a)\d\d?\.?|\d\d?(?P<b>[-/]|\. ?)\d\d?(?P=b)\d{4}"
    rf"|\d\d?(?P<c>[-/.])\d\d?(?P=c)\d\d|(?:19|20)\d{{6}}"
    rf"|(?<![A-Za-z])\d{{1,4}}(?:[-/ .]{{1,2}}| de ){_MONTH}(?:[-/ .,]{{1,2}}| de )\d{{1,4}}|{_MONTH}\.? [ \d]?\d(?:,? \d{{4}})?"
    r"|\b[IWEF](?:20\d{6}|\d{6}|\d{4})|(?<=\[[DIWEC] )\d{6})"
)
#: A column or a level, which a logger writes between the time and the message.
_NEXT_FIELD: Final = re.compile(r" +(?:[\[|]|TRACE|DEBUG|INFO|LOG|WARN|ERROR|FATAL|20\d\d\b)", re.ASCII)
_LEVEL_NAMES: Final = "TRACE|DEBUG|INFO|NOTICE|WARN|WARNING|ERROR|SEVERE|CRITICAL|FATAL|PANIC"
#: What shows that an offset is no part of the message: the end of its field, or another field.
_BEHIND_OFFSET: Final = re.compile(rf"[\]\t]|{_NEXT_FIELD.pattern}| +(?:- )?(?i:{_LEVEL_NAMES})\b", re.ASCII)
#: Two digits with a sign that begin a message, as in ``+12,000 rows`` or ``-10 degrees``. After a space, a number from 10 on is
#: an offset only before minutes, a delimiter, a level or a year. ``without_false_offsets`` decides the remaining cases.
_SIGNED_NUMBER: Final = rf" ?[+-]\d\d[.,]\d| [+-]1\d(?!:?\d\d|$|[\]\"|,]|{_NEXT_FIELD.pattern})"
_TIME: Final = re.compile(
    r"(?<![\d:/.-])(?:(?P<weekday>(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun)[a-z]*,? )?"
    rf"(?P<date>{_DATE})(?: - |, ?|\] ?\[| ?\| ?| {{1,3}}|[-T_:\t]))?"
    r"(?P<hour>\d\d?)(?P<colon>:|(?<=(?:19|20)\d{6}T\d\d))(?P<minute>\d\d)(?P=colon)(?P<second>\d\d)"
    r"(?:(?:[.,]|:(?=\d{3}(?!\d)))(?P<fraction>\d{1,9}))?(?![\d:])"
    r"(?: ?(?P<half>[AaPp](?:[Mm]\b|\. ?[Mm]\.)))?"
    rf"(?:(?!{_SIGNED_NUMBER}) ?(?P<zone>{NAMED_OFFSET}|(?:{'|'.join(ZONES)})\b|{NUMERIC_OFFSET}))?"
    r"(?:(?: [A-Z]{3,4})? (?P<year>(?:19|20)\d\d)\b(?!-))?"  # where the command date writes it
    r"|(?<![\w.])(?P<since_1970>\d{10}\.\d{3,9}|\d\.\d{6,18}e\+09)(?![\w.])",
    re.ASCII,
)
#: Numbers behind a time or before it that may be its date, or a part of the message.
_BEHIND: Final = re.compile(r" {1,2}(\d{4}([-/.])\d\d?\2\d\d?|\d\d?([-/.])\d\d?\3\d{4})(?![\w:]| \d+:)", re.ASCII)
_BEFORE: Final = re.compile(r"[0-3]\d(?:0[1-9]|1[0-2])(?:0[1-9]|[12]\d|3[01])", re.ASCII)  # as MySQL wrote it
#: A number of 13, 16 or 19 digits since 1970, from 2001 to 2096. Shorter ones are often other numbers.
_DIGITS: Final = re.compile(r"(?<![\w.])[12]\d{12}(?:\d{3}){0,2}(?![\w.])", re.ASCII)
#: Much faster for a line without a time.
_HINT: Final = re.compile(r"\d:\d\d:\d\d|\dT\d{6}|\d{10}\.\d|\de\+09|\d{13}", re.ASCII)
#: Spaces that do not break, as browsers write them, colours, and the Chinese word for a day.
_NOT_TEXT: Final = re.compile(r"[\xa0\u202f日]|\x1b\[[\d;]*m")
#: A date in a form that is not read. Without it, the time of day would seem to be that of another day.
_OTHER_DATE: Final = re.compile(r"(?<!\d)(?:19|20)\d\d[^\d\s]{1,7}\d|\d[^\d\s]{1,7}(?:19|20)\d\d(?!\d)")

#: The unit of a time in digits, by their number: seconds, milliseconds, microseconds or nanoseconds since 1970.
NANOSECONDS_BY_DIGITS: Final = {10: 1_000_000_000, 13: 1_000_000, 16: 1_000, 19: 1}

#: A name directly before a time says what time it is: ``ts=...`` and ``"time":"..."``, but not ``expires=...``.
_KEY: Final = re.compile(r"([^\W\d][\w.-]*)\"?[=:]\"?$")
_TIME_KEYS: Final = ("t", "ts", "time", "timestamp", "date", "datetime", "asctime")

#: What may stand before a time: anything in brackets or in a column of its own, levels, numbers, pairs, and the host.
_SEPARATE: Final = re.compile(r"\[[^\[\]]*\]|\([^()]*\)|<[^<>]*>|^.*\|")
_LEVEL: Final = re.compile(f"{_LEVEL_NAMES}|[DIWEFA]")
_PAIR: Final = re.compile(r"\d|=|\":")

_TimeOfDay = tuple[int, int, int, int, str | None]  # hour, minute, second, microsecond, zone


@dataclass(frozen=True, slots=True)
class WrittenTime:
    """A wall time as it is written in a log.

    Attributes:
        place: number of words before it. A logger writes the time at the same place of every line.
        us: microseconds since 1970; of the year 2000 if the year is missing, since midnight if the date is missing.
        unit_us: the value of its last digit, in microseconds.
        missing: ``"year"``, ``"date"`` or nothing.
        problem: why it is impossible, or nothing.
        readings: if day and month may have either order, the possible values of ``us``, each with its order. If the date is
            missing, but a number beside the time may be one, the values of ``us`` with it.
        zone: the zone or offset, if the time was found in front of a message. It begins with a space if it may belong to
            that message.
    """

    place: int
    us: int = 0
    unit_us: int = 1
    missing: str = ""
    problem: str = ""
    readings: tuple[tuple[str, int], ...] = ()
    zone: str = ""

    def near(self, us: int) -> int | None:
        """The time with the missing year or date that is nearest to another time; ``None`` if that date does not exist."""
        if not self.missing:
            return self.us
        if self.missing == "date":
            candidates = [(us // _DAY_US + days) * _DAY_US + self.us for days in (-1, 0, 1)]
        else:
            moment, year = UNIX_EPOCH + self.us * _MICROSECOND, (UNIX_EPOCH + us * _MICROSECOND).year
            years = [year - 1, year, year + 1]
            if (moment.month, moment.day) == (2, 29):
                years = [each for each in years if isleap(each)]
            candidates = [(moment.replace(year=each) - UNIX_EPOCH) // _MICROSECOND for each in years]
        possible = (each for each in candidates if 0 <= each <= LAST_US)
        return min(possible, key=lambda each: abs(each - us), default=None)


def anchor_us(times: Iterable[WrittenTime]) -> int:
    """A time near which all others lie: the first complete one, or the first one in the year 2000."""
    first = None
    for time in times:
        if not time.missing:
            return time.us
        first = first or time
    if first is None:
        return _2000_US
    return first.us if first.missing == "year" else _2000_US + first.us


def in_one_order(times: Sequence[WrittenTime | None]) -> list[WrittenTime | None]:
    """The times of a recording, in which day, month and year always have the same order.

    It is the one in which most dates exist, or else the one in which they are closest to each other. Numbers that may be
    dates are some if most times without another date have them, and they are often the same.

    >>> [time.us // 86_400_000_000 for time in in_one_order([exact_time(f"{day}/1/1970 00:00:00") for day in (2, 31)])]
    [1, 30]
    """
    undated = [time.readings for time in times if time and time.missing == "date"]
    days = [readings[0][1] // _DAY_US for readings in undated if readings]
    if 2 * len(days) <= len(undated) or len({*days}) > 1 + len(undated) // 4:
        times = [replace(time, readings=()) if time and time.missing == "date" else time for time in times]
    by_order: dict[str, list[int]] = defaultdict(list)
    for time in filter(None, times):
        for order, us in time.readings:
            by_order[order].append(us)
    best = min(
        by_order, key=lambda order: (-len(by_order[order]), max(by_order[order]) - min(by_order[order])), default=""
    )
    return [
        replace(time, us=dict(time.readings)[best], missing="") if time and best in dict(time.readings) else time
        for time in times
    ]


def find_time(text: str, host: str = "") -> WrittenTime | None:
    """The time that a logger wrote in front of a message; ``None`` if there is none.

    A date that follows words of a message is a part of the message, such as "best before 2031-05-01 00:00:00".
    """
    if not _HINT.search(text, 0, _SEARCHED):
        return None
    text = _plain(text[:_SEARCHED])
    match = _TIME.search(text) or _DIGITS.search(text)
    if match is None or re.match(r"\d:", match[0]):
        return None  # 0:00:05 is a duration
    before = text[: match.start()]
    if key := _KEY.search(before):
        if key[1].lower() not in _TIME_KEYS:
            return None
        before = before[: key.start()]
    words = (word.strip('[](){}<>,:;-"@') for word in _SEPARATE.sub(" ", before).split())
    if any(word and word != host and not (_PAIR.search(word) or _LEVEL.fullmatch(word.upper())) for word in words):
        return None
    place = sum(any(map(str.isalnum, word)) for word in before.split())
    if match.re is _DIGITS:
        return replace(exact_time(match[0]), place=place)
    return _read(match, place, before.split(), _written_zone(match))


def _written_zone(match: re.Match[str]) -> str:
    if not match["zone"]:
        return ""
    is_detached = match.string[match.start("zone") - 1] == " "
    if is_detached and not _BEHIND_OFFSET.match(match.string, match.end("zone")):
        return f" {match['zone']}"
    return match["zone"]


def without_false_offsets(times: Sequence[WrittenTime]) -> Sequence[WrittenTime]:
    """Read the times of one host again, if their offsets in whole hours belong to messages such as ``-05 degrees``.

    A logger that writes an offset does so on most lines, and needs at most two offsets, for winter and for summer. Other
    offsets count only if they bring consecutive times closer together. An offset always counts if no space precedes it, or if
    a level or the end of its field follows it. ``times`` must be in the order of the host's events.
    """
    in_hours = {time.zone for time in times if time.zone.startswith((" +", " -")) and len(time.zone) == 4}
    is_usual = 2 * sum(bool(time.zone) for time in times) > len(times) and len(in_hours) <= 2
    if is_usual or not in_hours:
        return times
    return min([_without_offset(time) if time.zone in in_hours else time for time in times], times, key=_distance_us)


def _distance_us(times: Sequence[WrittenTime]) -> int:
    return sum(abs(later - earlier) for earlier, later in pairwise(time.us for time in times if not time.problem))


def _without_offset(time: WrittenTime) -> WrittenTime:
    ahead_us = int(time.zone) * _DAY_US // 24
    us = (time.us + ahead_us) % _DAY_US if time.missing == "date" else time.us + ahead_us
    return replace(time, us=us, readings=tuple((order, each + ahead_us) for order, each in time.readings), zone="")


def start_of_time(text: str) -> int | None:
    """Where the first written time of a text begins, with its date."""
    match = _TIME.search(text)
    return None if match is None else match.start()


def is_zone(name: str) -> bool:
    """Whether this abbreviation of a time zone has only one meaning."""
    return name in ZONES


def exact_time(text: str) -> WrittenTime:
    """The time in a field that holds nothing else: any written time, or 10, 13, 16 or 19 digits since 1970."""
    field = _plain(text).strip()
    if field.isascii() and field.isdigit():
        unit = NANOSECONDS_BY_DIGITS.get(len(field))
        if unit is None:
            return WrittenTime(-1, problem=f"a time in digits must have 10, 13, 16 or 19 digits, not {quoted(field)}")
        return _checked(-1, int(field) * unit // 1000, max(1, unit // 1000), field)
    if complete := with_seconds(field):
        return replace(exact_time(complete), unit_us=_MINUTE_US)
    match = _TIME.search(field, 0, _SEARCHED)
    if match is None:
        return WrittenTime(-1, problem=f"expected a time, found {quoted(field)}")
    return _read(match, -1, [field[: match.start()]])


def certain_time(text: str) -> WrittenTime | None:
    """The time that a text consists of, or ``None``. If the time has several meanings, its ``problem`` says why.

    >>> certain_time("01/Jan/1970:01:00:05 +0100").us
    5000000
    >>> certain_time("01/02/2026 03:04:05 UTC").problem
    'has an ambiguous order of day and month'
    """
    match = _TIME.fullmatch(_plain(text).strip("[] "))
    if match is None or not match["date"] or (time := _read(match, -1, [])).problem:
        return None
    if re.fullmatch(NAMED_OFFSET, match["zone"] or ""):  # POSIX reads ``UTC+8`` as eight hours behind UTC
        return None
    written = f"{match['date']} {match['year']}"
    if time.missing or any(str(year) not in written for year, *_ in _dates(match["date"], match["year"]).values()):
        return replace(time, problem="has no four-digit year")
    if len({us for _, us in time.readings}) > 1:
        return replace(time, problem="has an ambiguous order of day and month")
    return time if match["zone"] else replace(time, problem="has no time zone")


def _plain(text: str) -> str:
    """The text with ``2026-3-1`` for ``2026年3月1日``, and with ordinary spaces."""
    return _NOT_TEXT.sub(" ", text).replace("年", "-").replace("月", "-")


def _read(match: re.Match[str], place: int, before: list[str], zone: str = "") -> WrittenTime:
    """The time that was found behind these words, if any."""
    part = match.groupdict()
    other = next(filter(_OTHER_DATE.search, before), None)
    if other and not part["date"]:
        return WrittenTime(place, problem=f"unknown form of a date: {quoted(other)}")
    if part["since_1970"]:
        return _checked(place, round(float(part["since_1970"]) * 1_000_000), 1, match.group())
    hour, digits = int(part["hour"]), (part["fraction"] or "")[:6]
    if part["half"]:
        hour = hour % 12 + 12 * (part["half"][0] in "Pp") if 1 <= hour <= 12 else 24  # the hour 24 does not exist
    date = part["date"] or ""
    dates = _dates(date, part["weekday"] and part["year"])
    time = (hour, int(part["minute"]), int(part["second"]), int(digits.ljust(6, "0")), part["zone"])
    readings = _moments(dates, time)
    if not readings:
        return WrittenTime(place, problem=f"the date or time does not exist: {quoted(match.group())}")
    us, unit_us = readings[0][1], 10 ** (6 - len(digits))
    if not date:
        behind = _BEHIND.match(match.string, match.end())
        near = next(filter(_BEFORE.fullmatch, before), behind[1] if behind else "")
        readings = _moments(_dates(near, None), time) if near else ()
        possible = tuple((order, at_us) for order, at_us in readings if 0 <= at_us <= LAST_US)
        return WrittenTime(place, us % _DAY_US, unit_us, "date", readings=possible, zone=zone)
    missing = "" if all(year for year, *_ in dates.values()) else "year"
    found = _checked(place, us, unit_us, match.group(), missing, zone=zone)
    return found if found.problem or "" in dates else replace(found, readings=readings)


def _moments(dates: dict[str, tuple[int, int, int]], time: _TimeOfDay) -> tuple[tuple[str, int], ...]:
    """The time on each of these dates that exists, in microseconds since 1970, with the order of the date."""
    found = []
    for order, (year, month, day) in dates.items():
        with suppress(ValueError, OverflowError):
            moment = datetime(year or 2000, month, day, *time[:4], _zone(time[4]))
            found.append((order, (moment - UNIX_EPOCH) // _MICROSECOND))
    return tuple(found)


def _dates(text: str, year: str | None) -> dict[str, tuple[int, int, int]]:
    """Year, month and day, by their order if that is not clear. A missing year is 0, and a missing date 1 January."""
    first, second, third, *_ = *(int(digits) for digits in re.findall(r"\d+", text)), 0, 0, 0
    name = re.search(r"[^\W\d]{3,4}", text)
    if name:
        month = _NUMBERS.get(name[0][:3].lower()) or _NUMBERS[name[0].lower()]
        first, second = (second, first) if first > 31 else (first, second or int(year or 0))
        return {"": (second + 2000 * (0 < second < 100), month, first)}
    if not first:
        return {"": (0, 1, 1)}
    if not second:  # 20260131, 260131, or a letter and 0131
        year_of_date = first // 10_000
        return {"": (year_of_date + 2000 * (0 < year_of_date < 100), first // 100 % 100, first % 100)}
    if re.match(r"\d{4}", text):
        return {"": (first, second, third)}
    orders = {"year first": (2000 + first, second, third)} if third < 100 else {}
    third += 2000 * (third < 100)
    if "." not in text:
        orders["month first"] = third, first, second
    return orders | {"day first": (third, second, first)}


def _zone(text: str | None) -> timezone:
    offset = offset_of(text or "")
    return timezone(timedelta(hours=ZONES[text or "Z"]) if offset is None else offset)


def _checked(place: int, us: int, unit_us: int, shown: str, missing: str = "", *, zone: str = "") -> WrittenTime:
    if not 0 <= us <= LAST_US:
        return WrittenTime(place, problem=f"a time must be from 1970 to 2112, not {quoted(shown)}")
    return WrittenTime(place, us, unit_us, missing, zone=zone)
