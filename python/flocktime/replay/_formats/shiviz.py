"""Read logs in which every event has a vector clock. GoVector writes this format, and ShiViz displays it.

Three layouts are recognised by content:

- ``clock first``: a line ``host {clock}``, then lines of text;
- ``text first``: lines of text, then a line ``host {clock}``;
- ``one line``: ``... host {clock} ...``.

Any other layout needs a pattern from the user. ShiViz also allows a pattern on the first line of a log. That embedded pattern is
used only to recognise the format and select a layout. It is never executed, because a malicious pattern could keep a regular
expression engine busy for years.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from itertools import islice
from sys import intern
from typing import Any, Final

from flocktime._common.quoting import quoted
from flocktime._parsing.wall_times import WrittenTime, exact_time, find_time
from flocktime.replay._formats._vector_clocks import Entry, own_entry_missing
from flocktime.replay._formats.json_documents import DECODER, described
from flocktime.replay._formats.text import Text
from flocktime.replay._recording import Contents, Ignored, Limits, LogError

CLOCK_FIRST: Final = "clock first"
TEXT_FIRST: Final = "text first"
ONE_LINE: Final = "one line"

#: The maximum number of non-blank lines that are examined to detect the layout.
_SEARCHED: Final = 200

#: Longer descriptions of events are cut.
MAX_TEXT: Final = 10_000

_CLOCK_OPENS: Final = re.compile(r"\{\s*\"")
_CLOCK_LINE: Final = re.compile(r"(?:(?P<time>\d{10,19}) )?(?P<host>\S+)[ \t]+(?P<clock>\{[^{}]*\})\s*", re.ASCII)
_FILLED_LINE: Final = re.compile(r"\S[^\n]*")
_GROUP: Final = re.compile(r"\(\?P?<(\w+)>")
_NEEDED_GROUPS: Final = ("host", "clock", "event")
_TIME_GROUPS: Final = ("date", "timestamp", "time")

Line = tuple[int, str]
# The line number, the host, the vector clock, and an optional numeric time.
_ClockLine = tuple[int, str, dict[str, int], str | None]


def recognises(text: Text) -> bool:
    """Return whether the text looks like a vector-clock log.

    One of its first lines must be a ShiViz pattern, or contain a host name followed by a clock. The clock must seem to have an
    entry for that host, as in ``node0 {"node0": 1}``.
    """
    return any(_is_header(line) or _is_clock_line(line) or _split_at_host(line) for _, line in _first_lines(text))


def resembles(text: Text) -> bool:
    """Return whether one of the first lines contains the start of a JSON object, which could be a vector clock."""
    return any(_CLOCK_OPENS.search(line) for _, line in _first_lines(text))


def read(text: Text, limits: Limits, pattern: str | None = None) -> Contents[Entry]:
    """Read the events of a log. Pass ``pattern`` for a layout that is not detected automatically.

    Raises:
        LogError: there are no events, or more than the limits allow; or the layout is invalid.
    """
    reader = _Reader(text)
    if pattern is not None:
        layout, events = "pattern", reader.matches(compile_pattern(pattern))
    else:
        layout, skipped = _layout(_first_lines(text))
        lines = islice(enumerate(text.lines(), 1), skipped, None)
        events = reader.one_line(lines) if layout == ONE_LINE else reader.pairs(lines, layout == CLOCK_FIRST)
    entries: list[Entry] = []
    clock_entries = 0
    for entry in events:
        if len(entries) == limits.max_events:
            raise entry.error(f"more than {limits.max_events} events: raise max_events (--max-events)")
        clock_entries += len(entry.clock)
        if clock_entries > limits.max_clock_entries:
            raise entry.error(f"more than {limits.max_clock_entries} entries in the vector clocks")
        entries.append(entry)
    if not entries:
        raise reader.invalid.first or LogError("the log has no events")
    notes = reader.invalid.notes()
    if reader.skipped:
        notes.append(f"{reader.skipped} line(s) without a vector clock ignored")
    return Contents(text.file, f"vector clocks, {layout}", entries, len(entries), notes)


def compile_pattern(pattern: str) -> re.Pattern[str]:
    """Compile a user's pattern. Groups may use ShiViz's syntax, ``(?<name>...)``, or Python's, ``(?P<name>...)``.

    Raises:
        ValueError: it is not a regular expression, or lacks one of the groups ``host``, ``clock`` and ``event``.
    """
    try:
        compiled = re.compile(_GROUP.sub(r"(?P<\1>", pattern), re.MULTILINE)
    except (re.error, OverflowError, RecursionError) as error:
        raise ValueError(f"not a regular expression: {error}") from None
    missing = [name for name in _NEEDED_GROUPS if name not in compiled.groupindex]
    if missing:
        raise ValueError(f"the pattern needs the named groups host, clock and event; missing: {', '.join(missing)}")
    return compiled


# Find the layout.


def _first_lines(text: Text) -> list[Line]:
    lines = ((number, line) for number, line in enumerate(text.head.split("\n"), 1) if line.strip())
    return list(islice(lines, _SEARCHED))


def _is_header(line: str) -> bool:
    return set(_NEEDED_GROUPS) <= set(_GROUP.findall(line))


def _is_clock_line(line: str) -> re.Match[str] | None:
    """Match a line that consists of a host and its vector clock. The clock is not validated."""
    match = _CLOCK_LINE.fullmatch(line) if "{" in line else None
    return match if match and _names(match["clock"], match["host"]) else None


def _split_at_host(line: str) -> tuple[str, str, str] | None:
    """Split a line into the text before the host, the host, and the rest, which starts with the vector clock.

    Return ``None`` unless the word before the JSON object also seems to be a key in that object. The host may be enclosed in
    brackets, and may be the last part of a path: ``[akka://System/user/node0]``.
    """
    opening = _CLOCK_OPENS.search(line)
    if opening is None or not (before := line[: opening.start()].strip()):
        return None
    word, rest = before.split()[-1], line[opening.start() :]
    bare = word.strip("[](){}<>:,;")
    for host in (word, bare, bare.rsplit("/", 1)[-1]):
        if _names(rest, host):
            return before.removesuffix(word).strip(), host, rest
    return None


def _names(clock: str, host: str) -> bool:
    """Return whether ``host`` looks like a key in the JSON text ``clock``. This is a quick check that does not parse JSON."""
    written = f'"{host}"' if f'"{host}"' in clock else json.dumps(host)
    return host != "" and clock.partition(written)[2][:1] in (":", " ", "\t")


def _layout(lines: list[Line]) -> tuple[str, int]:
    """Return the layout, and the number of header lines to skip."""
    if lines and _is_header(lines[0][1]):
        number, pattern = lines[0]
        if lines[1:] and lines[1][0] == number + 1 and not _CLOCK_OPENS.search(lines[1][1]):
            raise LogError(
                f"the log contains several executions, separated by {quoted(lines[1][1])}: split it into one file for each",
                number + 1,
            )
        if r"\n" not in pattern:
            return ONE_LINE, number
        return (CLOCK_FIRST if pattern.index("<clock>") < pattern.index(r"\n") else TEXT_FIRST), number
    # GoVector writes this header line if its AppendLog option is set.
    skipped = lines[0][0] if lines and lines[0][1].startswith("=== Execution #") else 0
    are_clocks = [_is_clock_line(line) is not None for number, line in lines if number > skipped]
    whole, others = are_clocks.count(True), are_clocks.count(False)
    if not whole or not others or whole < sum(_split_at_host(line) is not None for _, line in lines) - whole:
        return ONE_LINE, skipped
    return (CLOCK_FIRST if are_clocks[0] else TEXT_FIRST), skipped


# Read the events.


class _Reader:
    """Reads the events of one log.

    Attributes:
        invalid: the invalid vector clocks. An invalid clock produces no event. If another clock refers to that lost event,
            ``_vector_clocks.record`` reports the event as missing.
        skipped: number of lines that belong to no event.
    """

    def __init__(self, text: Text) -> None:
        self._text = text
        self._hosts: set[str] = set()
        self.invalid = Ignored("line(s) with an invalid vector clock taken as text")
        self.skipped = 0

    def one_line(self, lines: Iterator[Line]) -> Iterator[Entry]:
        """Yield the events of a log that has one line per event."""
        for number, line in lines:
            entry = self._event_in(number, line) if "{" in line else None
            if entry is not None:
                yield entry
            elif line and not line.isspace():
                self.skipped += 1

    def pairs(self, lines: Iterator[Line], clock_first: bool) -> Iterator[Entry]:
        """Yield the events of a log in which each clock has a line of its own, before or after the event's text."""
        last: _ClockLine | None = None
        message = _Message()
        for number, line in lines:
            may_be_clock = message.lines or (clock_first and last is None)
            found = self._clock_line(number, line) if may_be_clock and "{" in line else None
            if found is None:
                if message.add(number, line) == 2:
                    self._refuse_event_in(*message.first)
                if message.filled > 1 and "{" in line:
                    self._refuse_event_in(number, line)
                continue
            event = last if clock_first else found
            if event is not None:
                yield self._event(event, message)
            else:
                self.skipped += message.filled
            last = found
            message = _Message()
        if clock_first and last is not None:
            yield self._event(last, message)
        else:
            self.skipped += message.filled

    def matches(self, pattern: re.Pattern[str]) -> Iterator[Entry]:
        """The events that a pattern finds."""
        text = "".join(self._text.pieces()).replace("\r\n", "\n")
        time_groups = [name for name in _TIME_GROUPS if name in pattern.groupindex]
        last, line = 0, 1
        for match in pattern.finditer(text):
            self.skipped += sum(1 for _ in _FILLED_LINE.finditer(text, last, match.start()))
            line += text.count("\n", last, match.start())
            last = match.start()
            number = line + (text.count("\n", last, match.start("clock")) if match["clock"] is not None else 0)
            host, clock, event = (match[name] or "" for name in _NEEDED_GROUPS)
            if not host:
                raise LogError("the pattern's group 'host' matched nothing", number)
            written = " ".join(match[name] for name in time_groups if match[name])
            time = exact_time(written) if written else find_time(event, host) or find_time(match.group(), host)
            if parsed := self._clock(number, clock):
                yield self._entry(number, host, parsed[0], event, time)
            line += text.count("\n", last, match.end())
            last = match.end()
        self.skipped += sum(1 for _ in _FILLED_LINE.finditer(text, last))

    def _entry(self, line: int, host: str, clock: dict[str, int], text: str, time: WrittenTime | None) -> Entry:
        self._hosts.add(host)
        return Entry(self._text.file, line, intern(host), clock, text.strip()[:MAX_TEXT], time)

    def _event(self, line: _ClockLine, message: _Message) -> Entry:
        number, host, clock, digits = line
        time = exact_time(digits) if digits else find_time(message.first[1], host)
        return self._entry(number, host, clock, message.text, time)

    def _clock_line(self, number: int, line: str) -> _ClockLine | None:
        """Parse a line that consists of a host and its vector clock. Return ``None`` if the line has no valid clock."""
        match = _is_clock_line(line)
        parsed = self._clock(number, match["clock"]) if match else None
        if match is None or parsed is None:
            return None
        self._hosts.add(match["host"])
        return number, match["host"], parsed[0], match["time"]

    def _event_in(self, number: int, line: str) -> Entry | None:
        """Parse a line that contains both a clock and text.

        The host is read from the word before the JSON object. The object counts as a clock only if it has a key for that host,
        as in ``node0 {"node0": 1}``.
        """
        parts = _split_at_host(line)
        if parts is None:
            return None
        before, host, rest = parts
        parsed = self._clock(number, rest)
        if parsed is None or host not in parsed[0]:
            return None
        after = rest[parsed[1] :].strip()
        return self._entry(number, host, parsed[0], after or before, find_time(before, host) or find_time(after, host))

    def _clock(self, number: int, text: str) -> tuple[dict[str, int], int] | None:
        """Return the vector clock at the start of ``text`` and its end index, or ``None`` if the clock is invalid."""
        try:
            value, end = DECODER.raw_decode(text)
            return _checked(value), end
        except json.JSONDecodeError as error:
            reason = f"the vector clock must be a JSON object: {error.msg} at column {error.colno}"
        except (ValueError, RecursionError) as error:
            reason = f"the vector clock must be a JSON object: {error}"
        self.invalid.add(reason, number, self._text.file)
        return None

    def _refuse_event_in(self, number: int, line: str) -> None:
        """Raise ``LogError`` if a line of a multi-line message looks like a clock line that is misplaced or has a wrong host.

        Treating that line as text would lose an event, and corrupt the causal order. An invalid clock raises no error here.
        """
        opening = _CLOCK_OPENS.search(line)
        if opening is None:
            return
        try:
            clock = _checked(DECODER.raw_decode(line, opening.start())[0])
        except (ValueError, RecursionError):
            return
        word = "".join(line[: opening.start()].split()[-1:])
        is_clock_line = _CLOCK_LINE.fullmatch(line) is not None
        if is_clock_line and word in clock:
            raise LogError(f"expected the text of an event, found the clock of {quoted(word)}", number)
        if word in clock or not self._hosts.issuperset(clock):
            return
        if is_clock_line:
            raise own_entry_missing(self._text.file, number, word, clock)
        if any(word.endswith(host) for host in clock):
            raise own_entry_missing(self._text.file, number, word, clock, "; perhaps a line break is missing before it")


class _Message:
    """The lines of text of one event."""

    def __init__(self) -> None:
        self.lines = 0
        self.filled = 0
        self.first: Line = (0, "")
        self.text = ""

    def add(self, number: int, line: str) -> int:
        """Add a line, and return how many non-blank lines the message now contains. If the line is blank, return 0 instead."""
        self.lines += 1
        if not line or line.isspace():
            return 0
        self.filled += 1
        if self.filled == 1:
            self.first, self.text = (number, line), line
        elif len(self.text) < MAX_TEXT:
            self.text += "\n" + line
        return self.filled


def _checked(value: Any) -> dict[str, int]:
    """Validate a vector clock, and return it with interned host names to save memory."""
    if not isinstance(value, dict):
        raise ValueError(f"found {described(value)}")
    for host, count in value.items():
        if type(count) is not int:
            raise ValueError(f"the entry for {quoted(host)} must be a whole number, not {described(count)}")
        if not 0 <= count < 1 << 63:
            raise ValueError(f"the entry for {quoted(host)} must be from 0 to 2^63 - 1, not {described(count)}")
    return {intern(host): count for host, count in value.items()}
