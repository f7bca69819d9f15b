"""Correct the times of wrong clocks in files of traces.

Clocks are corrected, never single spans: the spans of a process follow the correction of its clock, and no duration changes.
All else in a file stays as it is. A moved span has a mark that says by how much it was moved, from which all readers of
flocktime restore its recorded times.
"""

from __future__ import annotations

import json
import re
from base64 import b64encode
from bisect import bisect
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final, TypeAlias

from flocktime._backend import write_moved
from flocktime.replay._skew.evidence import Evidence
from flocktime.replay._skew.offsets import FOREVER, Offsets, Segment, solve
from flocktime.replay._summary import settle, summary_of
from flocktime.replay.formats import read_spans
from flocktime.replay.formats._otlp_lines import Lines, Unsuited
from flocktime.replay.formats.json_documents import added_by_escapes, documents, valid_escapes
from flocktime.replay.formats.json_spans import WITHOUT_SPANS, Place, places
from flocktime.replay.formats.span_fields import Fields, SpanReader, is_span, move, restore_ends
from flocktime.replay.formats.text import OnRead, contents, encoding
from flocktime.replay.recording import Limits, LogError
from flocktime.replay.spans import Span, process_names, record

__all__ = ["Correction", "OneTrace", "Output", "find_correction"]

#: Takes a corrected file in pieces.
Output: TypeAlias = Callable[[bytes], object]

#: A document on a line, with another one on the next.
_LINES: Final = re.compile(r"[^\n]*[}\]]\s*\n\s*[{\[]")
_INDENTED: Final = re.compile(r"[\[{](\r?\n)([ \t]+)")


@dataclass(slots=True)
class Correction:
    """The wrong clocks of a recording, which may consist of several files.

    Attributes:
        offsets: by how much each clock is wrong.
        evidence: what the recording says about its clocks.
        names: the process of each service and address.
        notes: remarks on parts that were ignored.
        is_lines: whether all files are OTLP lines, which the compiled core writes.
    """

    offsets: Offsets
    evidence: Evidence
    names: dict[tuple[str, str], str]
    notes: list[str] = field(default_factory=list)
    is_lines: bool = False

    @property
    def moved(self) -> int:
        """Number of spans whose clock is corrected."""
        return sum(self.evidence.processes[process].spans for process in self.offsets.moves)

    def report(self) -> list[str]:
        """What was found, as sentences."""
        amounts: dict[str, list[str]] = {}
        for process, segments in self.offsets.moves.items():
            amounts.setdefault(" then ".join(map(_in_words, segments[:4])), []).append(process)
        found = [f"{', '.join(names)} {'was' if len(names) == 1 else 'were'} {how}" for how, names in amounts.items()]
        total = sum(process.spans for process in self.evidence.processes.values())
        moved = f"{'up to ' * self.offsets.was_set}{self.moved:,} of {total:,} spans moved"
        found.append(moved if found else "no clock is evidently wrong: nothing was changed")
        return [*found, *self.offsets.notes, *self.notes]

    def by_us(self, process: str, trace: str, start_us: int) -> int:
        """The time by which a span must be moved, in microseconds; 0 if it stays."""
        return round(self.offsets.by_ns(process, trace, start_us * 1000) / 1000)

    def write(self, path: Path, output: Output, on_read: OnRead | None = None) -> None:
        """Write a file of the recording with corrected times.

        Raises:
            LogError: the file cannot be read.
            OSError: the output cannot be written.
        """
        if self.is_lines:
            writer = _Writer(self, path, output, on_read)
            write_moved(writer, writer.moves())
        else:
            output(self.corrected(b"".join(contents(path, -1, on_read))))

    def corrected(self, data: bytes) -> bytes:
        """JSON documents with corrected times; the same bytes if no clock is wrong."""
        if not self.offsets.moves:
            return data
        parts: list[str] = []
        done = 0
        text = data.decode(*encoding(data))
        valid, added = valid_escapes(text), added_by_escapes(text)
        for document in documents(iter((valid,)), lambda _: None):
            source = valid[document.start : document.end]
            value = None if isinstance(document.value, LogError) else json.loads(source, strict=False)
            if self._move(places(value)):
                start, end = (at - bisect(added, at) for at in (document.start, document.end))
                parts += text[done:start], _dumped(value, source)
                done = end
        return "".join((*parts, text[done:])).encode(*encoding(data))

    def _move(self, found: Sequence[Place]) -> bool:
        """Move the times of the spans of a document, and return whether any has changed."""
        spans: list[tuple[Fields, Span, int | None]] = []
        for place in found:
            with suppress(LogError):  # it has no ids
                if isinstance(place.value, dict):
                    span = SpanReader().span(place.value, 1, place.process)
                    spans.append((place.value, span, span.end_us))
        restore_ends([span for _, span, _ in spans])
        changed = False
        for value, span, end_us in spans:
            if span.start_us is not None:
                by_us = self.by_us(self.names.get((span.service, span.address), ""), span.trace[-16:], span.start_us)
                if by_us != span.moved_us or span.end_us != end_us:
                    move(value, by_us, had_end=span.end_us == end_us)
                    changed = True
        return changed


def _in_words(segment: Segment) -> str:
    """How wrong a clock was: the opposite of its correction."""
    amount = (
        f"{abs(segment.by_ns) / 1e6:,.3f} ms {'behind' if segment.by_ns > 0 else 'ahead'}" if segment.by_ns else "right"
    )
    if segment.slope:
        return f"{amount} at first, {'losing' if segment.slope > 0 else 'gaining'} {abs(segment.slope) * 1e6:.1f} ppm"
    low, high = sorted((abs(segment.at_least_ns), abs(segment.at_most_ns)))
    return f"{amount} ({low / 1e6:,.3f} to {high / 1e6:,.3f})" if segment.by_ns and high < FOREVER else amount


def _dumped(value: Any, source: str) -> str:
    """A JSON document in the style of its source."""
    indent = _INDENTED.match(source)
    spaces = re.search(r'"(:\s*)', source)
    text = json.dumps(
        value,
        indent=indent and indent[2],
        separators=("," if indent or ", " not in source else ", ", spaces[1] if spaces else ": "),
        ensure_ascii=source.isascii(),
    )
    return text.replace("\n", indent[1]) if indent else text


class OneTrace:
    """Takes corrected files, and keeps the spans of one trace."""

    def __init__(self, trace: str) -> None:
        """``trace``: its id, as hexadecimal digits."""
        self._id = f"{int(trace, 16):016x}"
        in_base64 = b64encode(bytes.fromhex(self._id.rjust(32, "0"))).decode()[:21].lower()
        self._written = self._id[-16:], in_base64, in_base64.replace("+", "-").replace("/", "_")
        self._found: dict[str, list[Any]] = {}

    def write(self, data: bytes) -> None:
        """Search whole JSON documents."""
        text = valid_escapes(data.decode(*encoding(data)))
        for part in text.splitlines(keepends=True) if _LINES.match(text) else (text,):
            if any(written in part.lower() for written in self._written):
                for document in documents(iter((part,)), lambda _: None):
                    if not isinstance(document.value, LogError):
                        self._add(json.loads(part[document.start : document.end], strict=False))

    def document(self) -> bytes:
        """One document with all that was found.

        Raises:
            LogError: no file has this trace.
        """
        if not self._found:
            raise LogError(f"no span has the trace id {self._id}")
        found = self._found.copy()
        spans = found.pop("", [])
        return json.dumps([*spans, found] if spans and found else spans or found).encode() + b"\n"

    def _add(self, value: Any, name: str = "") -> None:
        """Join lists by their names. An object that names processes stays whole, in the list where viewers expect it."""
        if isinstance(value, dict) and not (is_span(value) or "resource" in value or "processes" in value):
            for inner, each in value.items():
                if inner not in WITHOUT_SPANS:
                    self._add(each, inner)
        elif part := self._only(value):
            if isinstance(part, dict):
                name = "" if is_span(part) else "data" if "processes" in part else "resourceSpans"
                part = [part]
            self._found.setdefault(name, []).extend(part)

    def _only(self, value: Any) -> Any:
        """What is left of a value without the spans of other traces; ``None`` if it has no span of this one."""
        if isinstance(value, list):
            return [part for each in value if (part := self._only(each)) is not None] or None
        if not isinstance(value, dict):
            return None
        if is_span(value):
            with suppress(LogError):  # it has no valid ids
                return value if SpanReader().span(value, 1, {}).trace[-16:] == self._id[-16:] else None
            return None
        parts = {
            name: self._only(each)
            for name, each in value.items()
            if name not in WITHOUT_SPANS and isinstance(each, list | dict)
        }
        found = {name: each for name, each in parts.items() if each is not None}
        return {name: each for name, each in value.items() if name not in parts} | found if found else None


class _Writer(Lines):
    """Writes a file of OTLP lines for the compiled core."""

    def __init__(self, correction: Correction, path: Path, output: Output, on_read: OnRead | None) -> None:
        super().__init__([path], on_read, correction.names)
        self.write = output
        self._correction = correction
        self._processes = ["", *correction.names.values()]

    def by_us(self, process: int, trace: str, start_us: int) -> int:
        """By how much a span is moved."""
        return self._correction.by_us(self._processes[process], trace, start_us)

    def moves(self) -> dict[int, int | None]:
        """By how much the spans of each wrong clock are moved, by the number of the process; ``None`` if that changes."""
        moves = self._correction.offsets.moves
        return {
            number: None if len(segments) > 1 or segments[0].slope else self.by_us(number, "", 0)
            for number, process in enumerate(self._processes)
            if (segments := moves.get(process))
        }

    def moved(self, _: int, line: bytes) -> bytes:
        """A line that is not an ordinary one, with corrected times."""
        return self._correction.corrected(line)


def find_correction(
    paths: Sequence[Path],
    *,
    reference: str | None = None,
    limits: Limits | None = None,
    on_read: OnRead | None = None,
) -> Correction:
    """Find the wrong clocks of a recording, from the order of causes and effects alone.

    Args:
        paths: its files, which must exist: standard input can be read once only.
        reference: a process or host whose clock is right. Otherwise that of most others is.
        limits: the largest files that are read; ``None``: OTLP lines of any size, others as ``read_log`` reads them.
        on_read: called with the number of bytes of each piece that was read.

    Raises:
        LogError: a file cannot be read.
        ValueError: the recording has no such reference.
    """
    try:
        if write_moved is None or limits is not None:
            raise Unsuited
        found = summary_of(paths, on_read)
        offsets = solve(found.evidence, reference)
        if offsets.was_set:
            settle(paths, found.names, offsets)
        return Correction(offsets, found.evidence, found.names, found.notes, is_lines=True)
    except (Unsuited, OSError):  # the usual reader says what is wrong
        spans, notes, errors = read_spans(paths, limits=limits, on_read=on_read)
    if errors:
        raise errors[0]
    evidence = record("", spans).evidence
    offsets = solve(evidence, reference)
    if offsets.was_set:
        record("", spans, lambda trace, *call: offsets.settle(trace[-16:], *call))
    return Correction(offsets, evidence, process_names((span.service, span.address) for span in spans), notes)
