"""Read traces of any size, if they are OTLP lines, as the file exporter of the OpenTelemetry collector writes them.

The compiled core reads these lines. It knows only ordinary ones, and calls the methods of ``Lines`` about all else, so there is
one set of rules.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, ClassVar, Final, TypeAlias

from flocktime.replay.formats.json_documents import documents
from flocktime.replay.formats.json_spans import Documents
from flocktime.replay.formats.span_fields import NUMBERED_KINDS, TRAITS, SpanReader, without_unused_tags
from flocktime.replay.formats.text import OnRead, Text, contents
from flocktime.replay.recording import Limits, LogError
from flocktime.replay.spans import Span

__all__ = ["Lines", "Unsuited"]

#: Bytes that are read at once.
PIECE: Final = 1 << 19
#: A longer line is no request of a collector.
MAX_LINE: Final = 64 << 20
#: Files with odd lines are read in the usual way if they are not larger. That has a limit of events, which these do not reach.
SMALL: Final = 16 << 20
#: A file that begins with more lines without spans is something else.
LEADING: Final = 1_000

#: A remark, with a number before it.
DIVIDED: Final = "trace(s) extend over too much of the log, and were judged in parts"

#: A span that has only what is added to it.
_SPAN: Final = {"traceId": "1", "spanId": "1", "startTimeUnixNano": 1000}

#: Trace id, id, parent, start, end, name, events, process, the service that it calls, kind, whether it was answered, and moved.
Row: TypeAlias = tuple[tuple[int, int], int, int, int, int, Any, Any, int, int, int, bool, bool]


class Unsuited(Exception):
    """The files are read in the usual way: they have other formats, are small and not ordinary, or cannot be read."""


class Lines:
    """What the compiled core needs while it reads files.

    Attributes:
        attributes: the names of attributes that belong to the traits of a span.
        attributes_of_clients: those that belong only to the traits of a client.
        names: the numbers of processes, or of services.
        on_trace: gets the traces that are not ordinary ones. Numbers are in place of the service and of the called one.

    Args:
        paths: the files.
        on_read: called with the number of bytes of each piece that was read.
        names: processes that have numbers already, from 1.
    """

    attributes: ClassVar[Sequence[str]] = TRAITS
    attributes_of_clients: ClassVar[Sequence[str]] = ()
    on_trace: Callable[[list[Span]], object]

    def __init__(self, paths: Sequence[Path], on_read: OnRead | None = None, names: Iterable[Hashable] = ()) -> None:
        self.names: dict[Any, int] = {name: number for number, name in enumerate(("", *names))}
        self._paths = paths
        self._is_small = sum(path.stat().st_size for path in paths) <= SMALL
        self._on_read = on_read
        self._pieces: Iterator[bytes] | None = None
        self._line = 0  # bytes since its start
        self._leading = 0  # odd lines at the beginning of the file
        self._files: list[tuple[Text, Documents]] = []  # the readers of odd lines, for each file that was begun

    def name(self, span: Span) -> Hashable:
        """What has a number: the process of a span, or its service."""
        return span.service, span.address

    def read(self) -> bytes:
        """The next piece of a file; empty at its end."""
        if self._pieces is None:
            file = self._paths[len(self._files)]
            text = Text((), Limits())
            text.file = str(file)
            self._files.append((text, Documents(text.file)))
            self._pieces, self._line, self._leading = contents(file, PIECE, self._on_read), 0, 0
        try:
            piece = next(self._pieces, b"")
        except LogError:
            raise Unsuited from None
        end = piece.rfind(b"\n")
        self._line = self._line + len(piece) if end < 0 else len(piece) - end
        if self._line > MAX_LINE:
            raise Unsuited
        self._pieces = self._pieces if piece else None
        return piece

    def process(self, resource: str) -> int | None:
        """The number of the process that a resource describes; ``None`` if that is odd."""
        reader = SpanReader()
        with suppress(ValueError):  # a number may have too many digits
            value = json.loads(resource)
            span = reader.span(_SPAN, 1, value) if isinstance(value, dict) else None
            return None if span is None or reader.odd.count else self._number(self.name(span))
        return None

    def traits(self, traits: str) -> tuple[int, int, bool] | None:
        """The kind of a span, the number of the service that it calls, and whether that has answered."""
        kind, code, *attributes = traits.split("\0")
        tags = dict(zip(attributes[::2], attributes[1::2], strict=True))
        reader = SpanReader()
        span = reader.span(_SPAN | {"kind": int(kind), "status": {"code": int(code)}, "attributes": tags}, 1, {})
        if reader.odd.count or span.moved_us:
            return None
        return NUMBERED_KINDS.index(span.kind), self._called(span), span.answered

    def spans(self, number: int, line: bytes) -> list[Row]:
        """The spans of an odd line."""
        if self._is_small:
            raise Unsuited
        text, found = self._files[-1]
        readable = text.readable(line.decode(errors="surrogateescape").rstrip("\n"), number)
        spans: list[Span] = []
        for _, document, *_ in documents(iter((readable,)), without_unused_tags):
            if isinstance(document, LogError):
                document.line = number
            spans += found.read(document, number)
        if number == self._leading + 1:
            self._leading = number
            if {*found.formats} != {"OTLP"} and (spans or number > LEADING):
                raise Unsuited
        return [self._row(span) for span in spans]

    def trace(self, rows: Sequence[Row]) -> None:
        """Add a trace that is not an ordinary one."""
        self.on_trace([_span(row) for row in rows])

    def notes(self) -> list[str]:
        """Remarks on what was ignored."""
        return [note for text, found in self._files for note in text.notes() + found.notes()]

    def _row(self, span: Span) -> Row:
        start_us, end_us = (-1 if us is None else us for us in (span.start_us, span.end_us))
        return (
            divmod(int(span.trace, 16), 1 << 64), int(span.id, 16), int(span.parent or "0", 16), start_us, end_us,
            span.name, span.annotations, self._number(self.name(span)), self._called(span),
            NUMBERED_KINDS.index(span.kind), span.answered, span.moved_us != 0,
        )  # fmt: skip

    def _called(self, span: Span) -> int:
        return self._number(span.called) if self.attributes_of_clients else 0

    def _number(self, name: Hashable) -> int:
        return self.names.setdefault(name, len(self.names))


def _span(row: Row) -> Span:
    """The span of a row. The hash of its name and events takes their place, so that repetitions are recognised."""
    (high, low), span_id, parent, start_us, end_us, content, events, process, called, kind, answered, is_moved = row
    return Span(
        line=1,
        trace=f"{high:016x}{low:016x}" if high else f"{low:016x}",
        id=f"{span_id:016x}",
        parent=f"{parent:016x}" if parent else "",
        kind=NUMBERED_KINDS[kind],
        name=str(content),
        start_us=None if start_us < 0 else start_us,
        end_us=None if end_us < 0 else end_us,
        annotations=((0, ""),) * events,
        answered=answered,
        service=str(process),
        called=str(called),
        moved_us=int(is_moved),
    )
