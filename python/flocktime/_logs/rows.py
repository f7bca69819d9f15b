"""Finds the source, the time and the service's text among the fields of a JSON or CSV row, by the names that most tools use."""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Sequence
from functools import lru_cache, partial
from itertools import pairwise
from typing import Any, Final, NamedTuple

from flocktime._logs.places import FIELD, KEY_BYTES, NAME, first_key, is_timestamp
from flocktime._logs.times import SECOND_US, Times

#: The fields of a row. A field that may be the row's time is stored under its path, such as ``/job/timestamp``. Other keys
#: normally come from ``plain_name``. If several JSON fields have the same name, the outermost field wins.
Fields = dict[str, str]

#: The names of time fields. If ``time_paths`` finds two fields equally good, it prefers the name that is listed first.
TIME_NAMES: Final = (
    *("timestamp", "time", "ts", "realtimetimestamp", "timeunixnano", "timegenerated", "timeiso8601", "timelocal"),
    *("eventtime", "logtime", "datetime", "asctime", "t", "date", "starttime"),
)
#: More names of time fields. They are common in data too, so they count only at the top level of a JSON row.
_TOP_LEVEL_TIME_NAMES: Final = (
    *("timemillis", "created", "writtenat", "msec", "startedat"),
    *("requestreceivedtimestamp", "edgestarttimestamp", "lasttimestamp"),
)
#: The names that ``time_paths`` ranks last, in this order.
_LAST_TIME_NAMES: Final = (*_TOP_LEVEL_TIME_NAMES, "starttime")
#: The path of an HTTP header, in a nested object or with a dotted name. A cached response keeps its old date.
_DATE_HEADER: Final = re.compile(r"headers?[./]date$", re.IGNORECASE)
TEXT_NAMES: Final = (
    "log",
    "message",
    "msg",
    "line",
    "textpayload",
    "logmessage",
    "body",
    "content",
    "raw",
    "text",
    "value",
)
_SOURCE_NAMES: Final = (
    *("host", "hostname", "service", "servicename", "app", "pod", "podname", "container", "containername"),
    *("logstream", "logstreamname", "syslogidentifier", "pid", "filename", "stream"),
)
_JSON_TIME_NAMES: Final = frozenset((*TIME_NAMES, *_TOP_LEVEL_TIME_NAMES))
LOGFMT: Final = re.compile(r"[\w.]+=")
#: Maps a byte value in decimal to its character, such as "65" to "A". The keys are strings, because ``_decode`` returns numbers
#: as strings.
_CHARACTERS: Final = {str(byte): chr(byte) for byte in range(256)}
_decode: Final = json.JSONDecoder(strict=False, parse_float=str, parse_int=str, object_pairs_hook=tuple).decode


@lru_cache(maxsize=4096)
def plain_name(name: str) -> str:
    """Normalise the name of a field.

    For example, ``kubernetes.pod_name`` and ``k8s.pod.name`` become ``podname``, and ``@timestamp`` becomes ``timestamp``.
    """
    last = re.sub(r" [(\[].*", "", name.lower()).replace(".name", "name").rpartition(".")[2]
    return re.sub("[^a-z0-9]", "", last)


def fields_of_json(line: str) -> Fields | None:
    """Return the strings and numbers of a JSON object and its nested objects, or ``None`` if the line is not a JSON object."""
    if not line.startswith("{"):
        return None
    try:
        objects: list[tuple[str, Any]] = [("", _decode(line))]
    except (ValueError, RecursionError):
        return None
    fields: Fields = {}
    for parent, members in objects:  # The loop appends nested objects to this list.
        for name, value in members:
            if isinstance(value, str):
                plain = plain_name(f"{parent.rpartition('/')[2]}.name" if name == "name" else name)
                fields.setdefault(plain, value)
                if plain in _JSON_TIME_NAMES and (not parent or plain in TIME_NAMES):
                    fields.setdefault(f"{parent}/{name}", value)
            elif isinstance(value, tuple):
                objects.append((f"{parent}/{name}", value))
            elif name == "MESSAGE" and isinstance(value, list):  # journald exports coloured text as bytes.
                fields["message"] = "".join(_CHARACTERS.get(str(byte), "") for byte in value)
    return fields


def fields_of_logfmt(line: str) -> Fields:
    """Return the fields that may contain the time of a logfmt line."""
    if not LOGFMT.match(line):
        return {}
    pairs = reversed(FIELD.findall(re.sub(r"='?([\d/-]{10} \d\d:[^\s']+)'?", r'="\1"', line)))
    return {f"/{name}": value.strip("\"'") for name, value in pairs if plain_name(name) in TIME_NAMES}


def times_of(fields: Fields) -> dict[str, str]:
    """Return the fields that may contain a time, by path."""
    return {path: time for path in fields if path[:1] == "/" and (time := _time_at(fields, path))}


def _time_at(fields: Fields, path: str) -> str:
    """Return a field's time, with the row's date if the field has only a time of day.

    The result is empty for a value with fewer than seven characters, because that is probably a duration.
    """
    time = fields[path]
    if len(time) < len("1:00:00"):
        return ""
    date = fields.get("date") or fields.get("/date")
    return f"{date} {time}" if date and re.match(r"\d\d?:", time) else time


def time_paths(rows: Sequence[Fields]) -> list[str]:
    """Return the paths of the time fields, starting with the field that most likely contains the logger's own time.

    The main criteria, from the most to the least important, are:

    1. The field has a valid time with seconds in most rows.
    2. It has a valid time in more rows.
    3. Its times include a date. For a name that is common in data, they must also keep step with any time of day in the rows.
    4. Its times are mostly sorted.
    5. Its name is rare in data, unlike ``created``, ``start_time`` or the HTTP header ``Date``.
    6. It is less deeply nested.
    """
    written = [times_of(fields) for fields in rows]

    columns: dict[str, list[int]] = {}
    undated: list[str] = []
    with_seconds: list[str] = []
    for path in {path: None for row in written for path in row}:
        times = Times(None, 10**9 * SECOND_US)
        found = [time for row in written if (time := times.of_field(row.get(path, "")))]
        columns[path] = [us // SECOND_US for us, _ in found]
        if any(unit_us <= SECOND_US for _, unit_us in found):
            with_seconds.append(path)
        if "date" in times.assumed:
            undated.append(path)

    def rank(path: str) -> tuple[int, ...]:
        seconds = columns[path]
        name = plain_name(path.rpartition("/")[2])
        may_be_data = name in _LAST_TIME_NAMES or _DATE_HEADER.search(path) is not None
        is_contradicted = may_be_data and any(_contradicts(columns[each], seconds) for each in undated)
        lacks_date = path in undated or is_contradicted
        preference = (*_LAST_TIME_NAMES, *TIME_NAMES, name).index(name)
        is_usual = path in with_seconds and 2 * len(seconds) > len(rows)
        return (
            not is_usual,
            -len(seconds),
            path not in with_seconds,
            lacks_date,
            _is_shuffled(seconds),
            may_be_data,
            path.count("/"),
            "@" not in path,
            preference,
        )

    return sorted(columns, key=rank)


def _is_shuffled(seconds: Sequence[int]) -> bool:
    up = sum(a < b for a, b in pairwise(seconds))
    down = sum(a > b for a, b in pairwise(seconds))
    return 8 * min(up, down) > len(seconds)


def _contradicts(clock: Sequence[int], seconds: Sequence[int]) -> bool:
    """Whether the times of day in ``clock`` run like a clock, and ``seconds`` do not keep step with them.

    A constant may be a duration, so it counts as a clock only beside shuffled times. If ``seconds`` run too, the same applies to
    times under ten minutes, and to whole minutes, which may be appointments.
    """
    leads = [a - b for a, b in zip(clock, seconds, strict=False)]
    slips = sum(abs(a - b) > 1 for a, b in pairwise(leads))
    may_be_data = all(second % 86_400 < 600 for second in clock) or all(second % 60 == 0 for second in clock)
    is_doubtful = _is_constant(clock) or (may_be_data and not _is_constant(seconds))
    is_running = not is_doubtful or _is_shuffled(seconds)
    return is_running and not _is_shuffled(clock) and 2 * slips >= len(leads)


def _is_constant(seconds: Sequence[int]) -> bool:
    return seconds[:1] == seconds[-1:]


def stamp_names(rows: Sequence[Fields]) -> list[str]:
    """Return the names of the fields that contain a row's own timestamp.

    These are ``flocktime``, and the fields that contain a timestamp in most rows. A hexadecimal value that is repeated in most
    rows does not count, because it is probably an id.
    """
    found = [(name, value) for fields in rows for name, value in fields.items() if is_timestamp(value)]
    ids = {pair for pair, count in Counter(found).items() if len(pair[1]) == KEY_BYTES and 2 * count > len(rows) > 1}
    counts = Counter(name for name, value in found if (name, value) not in ids)
    return [NAME, *(name for name, count in counts.most_common() if 2 * count > len(rows))]


class _Roles(NamedTuple):
    """The fields of a row that may contain its source, time, timestamp and text. Each tuple begins with the preferred field."""

    sources: tuple[str, ...]
    times: tuple[str, ...]
    stamps: tuple[str, ...]
    texts: tuple[str, ...]


class RowReader:
    """Describes the rows of one file. A sample of its rows shows which fields contain the times and the timestamps.

    Attributes:
        paths: The result of ``time_paths`` for the sample.
        has_times: Whether at least half of the sample has a time or a timestamp. Otherwise, the rows' times are data.
    """

    def __init__(self, sample: Sequence[Fields]) -> None:
        self.paths, stamps = time_paths(sample), stamp_names(sample)
        timed = [fields for fields in sample if times_of(fields) or not fields.keys().isdisjoint(stamps)]
        self.has_times = 2 * len(timed) >= len(sample)
        # Most rows of a file have the same fields, so the roles are found once for each list of names.
        self._roles = lru_cache(maxsize=256)(partial(_roles, stamps, self.paths))

    def describe(self, fields: Fields) -> tuple[str, str, str]:
        """Return a row's source, its time, and the first line of its text.

        If a field named by ``stamp_names`` contains a flocktime timestamp, that timestamp is returned instead of the text.
        """
        roles = self._roles(tuple(fields))
        source = " ".join(map(fields.__getitem__, roles.sources)) if roles.sources else ""
        time = ""
        for path in roles.times:
            if time := _time_at(fields, path):
                break
        return source, time, _text_of(fields, roles).partition("\n")[0]


def _roles(stamps: Sequence[str], paths: Sequence[str], names: tuple[str, ...]) -> _Roles:
    present = set(names)
    return _Roles(
        sources=tuple(name for name in _SOURCE_NAMES if name in present),
        times=tuple(path for path in (*paths, *names) if path[:1] == "/" and path in present),
        stamps=tuple(name for name in stamps if name in present),
        texts=tuple(name for name in TEXT_NAMES if name in present),
    )


def _text_of(fields: Fields, roles: _Roles) -> str:
    for name in roles.stamps:
        if is_timestamp(fields[name]):
            return fields[name]
    if roles.texts:
        return fields[roles.texts[0]]
    return next((value for value in fields.values() if first_key(value) and not is_timestamp(value)), "-")
