"""Read traces of any size in OTLP JSON Lines, the format of the OpenTelemetry collector's file exporter.

The compiled backend parses only the common cases. For every unusual ("odd") line or trace, it calls a method of ``Lines``, so
that the rules for those cases exist only in Python.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from contextlib import suppress
from functools import cached_property
from itertools import chain
from typing import Any, ClassVar, Final, NamedTuple

from flocktime._parsing.files import encoding_of
from flocktime.replay._formats.json_documents import InvalidJson, documents
from flocktime.replay._formats.json_spans import Documents
from flocktime.replay._formats.span_fields import (
    _SESSION,
    NAME_PREFIXES,
    NUMBERED_KINDS,
    TRAITS,
    SpanReader,
    without_unused_tags,
)
from flocktime.replay._formats.text import FilePath, OnRead, Text, contents, name_of
from flocktime.replay._origins import Origin
from flocktime.replay._recording import Limits, LogError
from flocktime.replay._spans import Span

#: Bytes that are read at once.
PIECE: Final = 1 << 19
#: The approximate limit on a line's length, in bytes. A longer line is unlikely to be an export request from a collector.
MAX_LINE: Final = 64 << 20
#: If an input of up to this many bytes contains unusual lines, the fallback reader in Python reads the whole input instead.
#: That reader limits the number of events, but such a small input is unlikely to reach the limit.
SMALL: Final = 8 << 20
#: The fast path gives up if a file starts with more than this many unusual lines that contain no span.
LEADING: Final = 1_000
#: An OTLP line is expected to mention its resource within this many bytes from its start.
HEAD: Final = 1 << 16

#: The text of a note in the report. A count is printed before this text.
DIVIDED: Final = "trace(s) extend over too much of the log, and were judged in parts"
#: The reason for ignoring a line whose document seems to continue on the next line, in a file that began as JSON Lines. Such JSON
#: may well be valid. The fallback reader could read it, but would apply its size limits to all files.
_INDENTED: Final = (
    f"the document does not end on this line, which is required within more than {SMALL >> 20} MiB of JSON Lines. "
    "Move indented JSON to a file of its own, or convert it with jq -c"
)
#: The start of a file whose first document continues on the second line: the first line contains only opening brackets, or the
#: second line is indented.
_SEVERAL_LINES: Final = re.compile(
    rb'(?:\xef\xbb\xbf)?\s*+(?:[\[{][\[{ \t\r]*+\n|[\[{][^\n]*[\[{,][ \t\r]*+\n[ \t]+["\[{])'
)

#: A minimal valid span. To interpret a few fields on their own, we add them to this span and pass the result to ``SpanReader``.
_SPAN: Final = {"traceId": "1", "spanId": "1", "startTimeUnixNano": 1000}

#: ``Row.kind`` is normally an index into ``NUMBERED_KINDS``, but two values are special. ``_RECEIVER`` marks a span that waits
#: for messages, and ``_LINK`` marks a consumer's span link.
_RECEIVER: Final = 1
_LINK: Final = 6


class Row(NamedTuple):
    """A span in the form that is exchanged with the compiled backend. See ``Span`` in the Rust code.

    Two fields change their meaning in rows that the compiled backend returns. ``name`` then contains a hash of the span's name
    and events, and ``events`` contains only a count.
    """

    trace: tuple[int, int]
    id: int
    parent: int
    start_us: int
    end_us: int
    name: Any
    events: Any
    process: int
    called: int
    kind: int
    answered: bool
    is_moved: bool


class Unsuited(Exception):
    """The files need the fallback reader, for example because they have another format or are unreadable."""


def exceeds(files: Sequence[FilePath], limit: int) -> bool:
    """Whether the text of all files together has more than ``limit`` bytes, after decompression."""
    size = 0
    with suppress(LogError):  # The fallback reader will report the error.
        for piece in (piece for file in files for piece in contents(file, PIECE)):
            size += len(piece)
            if size > limit:
                return True
    return False


def is_small(files: Sequence[FilePath]) -> bool:
    """Whether the text of all files together is at most ``SMALL``, after decompression."""
    return not exceeds(files, SMALL)


def needs_joining(file: FilePath, head: bytes) -> bool:
    """Whether a file that begins with ``head`` is small, and is indented or not UTF-8. The compiled backend cannot split it."""
    has_lines = encoding_of(head).startswith("utf-8") and not _SEVERAL_LINES.match(head)
    return not has_lines and is_small([file])


class Lines:
    """The callbacks and settings that the compiled backend uses while it reads files.

    Attributes:
        attributes: the names of the span attributes that the compiled backend passes to ``traits``.
        attributes_of_clients: further attributes that the compiled backend passes only for client spans.
        name_prefixes: the prefixes of span names that affect the result of ``traits``.
        names: the number assigned to each process or service.
        on_trace: receives the spans of each unusual trace. Their ``service`` and ``called`` contain numbers instead of names.

    Args:
        paths: the files.
        on_read: called with the number of bytes of each piece that was read.
        names: the processes to number in advance, starting at 1.
    """

    attributes: ClassVar[Sequence[str]] = TRAITS
    attributes_of_clients: ClassVar[Sequence[str]] = ()
    name_prefixes: ClassVar[Sequence[str]] = NAME_PREFIXES
    on_trace: Callable[[list[Span]], object]

    def __init__(
        self, paths: Sequence[FilePath], on_read: OnRead | None = None, names: Iterable[Hashable] = ()
    ) -> None:
        self.names: dict[Any, int] = {name: number for number, name in enumerate(("", *names))}
        self._paths = paths
        self._on_read = on_read
        self._pieces: Iterator[bytes] | None = None
        self._line = 0  # The approximate number of bytes read since the start of the current line.
        self._is_joined = False  # Whether the current file is passed on as a single line.
        self._leading = 0  # The number of consecutive unusual lines at the beginning of the file.
        # The Python readers for unusual lines, with one entry for each file opened so far.
        self._files: list[tuple[Text, Documents]] = []
        self._cut_off: list[str] = []  # The notes about compressed files that end too early.
        self._possible_devices = set[Origin]()  # the processes that may be browsers or phones
        # The processes that may have to be split into one process per browser or phone session. Python parses their lines,
        # because the compiled backend assumes one process per OTLP resource.
        self._with_sessions = set[Origin]()

    def name(self, span: Span) -> Hashable:
        """Return the key that identifies the span's process in ``names``. A subclass may return the span's service instead."""
        return span.origin

    def kind(self, span: Span) -> int:
        """Return the integer code that the compiled backend uses for the span's kind."""
        return _RECEIVER if span.waits else NUMBERED_KINDS.index(span.kind)

    def read(self) -> bytes:
        """Return the next piece of the current file, or ``b""`` at its end. After ``b""``, the next call opens the next file."""
        try:
            if self._pieces is None:
                self._pieces = self._open(self._paths[len(self._files)])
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
        """Return the number of the process that a JSON resource describes, or ``None`` if Python must parse the line."""
        reader = SpanReader()
        with suppress(ValueError, RecursionError):  # An integer has too many digits, or a value is nested too deeply.
            value = json.loads(resource)
            if not isinstance(value, dict):
                return None
            span = reader.span(_SPAN | {"attributes": {_SESSION: "any"}}, 1, value)
            if not reader.odd.count and span.origin not in self._with_sessions:
                return self._process_number(span)
        return None

    def traits(self, traits: str) -> tuple[int, int, bool] | None:
        """Interpret the fields that the compiled backend has extracted from a span.

        Args:
            traits: the span's kind, status code, name prefix and selected attributes, separated by NUL characters.

        Returns:
            The ``Row`` fields ``(kind, called, answered)``. The result is ``None`` if the kind is invalid, or if the attributes
            show that the span's times were already corrected by at least one microsecond.
        """
        kind, code, name, *attributes = traits.split("\0")
        tags = dict(zip(attributes[::2], attributes[1::2], strict=True))
        reader = SpanReader()
        fields = {"kind": int(kind), "name": name, "status": {"code": int(code)}, "attributes": tags}
        span = reader.span(_SPAN | fields, 1, {})
        if reader.odd.count or span.moved_us:
            return None
        return self.kind(span), self._called(span), span.answered

    def spans(self, number: int, line: bytes) -> list[Row]:
        """Parse a line that the compiled backend cannot handle, and return its spans.

        Raises:
            Unsuited: the fallback reader should take over, because the input is small or seems to have another format.
        """
        if self._is_small or (number == 1 and _is_download(line)):
            raise Unsuited
        text, found = self._files[-1]
        readable = text.readable(line.decode(errors="surrogateescape").rstrip("\n"), number)
        spans: list[Span] = []
        for _, document, *_ in documents(iter((readable,)), without_unused_tags):
            if isinstance(document, InvalidJson):
                if self._is_joined:  # The rest of the line, and so of the file, would be lost.
                    raise Unsuited
                document.line = number
                if document.is_cut and readable.rstrip().endswith(("{", "[", ",")):
                    document.reason = _INDENTED
            spans += found.read(document, number)
        if number == self._leading + 1:
            self._leading = number
            if {*found.formats} != {"OTLP"} and (spans or number > LEADING):
                raise Unsuited
        return [row for span in spans for row in self._rows(span)]

    def trace(self, rows: Sequence[dict[str, Any]]) -> None:
        """Call ``on_trace`` with the spans of a trace that the compiled backend cannot analyse."""
        self.on_trace([_span(Row(**row)) for row in rows])

    def notes(self) -> list[str]:
        """Remarks on what was ignored."""
        return [note for text, found in self._files for note in text.notes() + found.notes()] + self._cut_off

    def _open(self, file: FilePath) -> Iterator[bytes]:
        """Begin the next file, and return its pieces.

        A small file that is indented or not UTF-8, such as a download from a trace viewer, becomes a single line of UTF-8.
        Otherwise the fallback reader would take over, and apply its size limits to the large files beside it.
        """
        pieces = contents(file, PIECE, self._on_read, self._cut_off)
        first = next(pieces, b"")
        self._line = self._leading = 0
        self._is_joined = needs_joining(file, first)
        if self._is_joined and self._is_small:
            raise Unsuited
        text = Text(file if self._is_joined else (), Limits())
        text.file = name_of(file)
        self._files.append((text, Documents(text.file)))
        if self._is_joined:
            return iter(["".join(text.pieces()).replace("\n", " ").encode()])
        return chain([first], pieces)

    @cached_property
    def _is_small(self) -> bool:
        return is_small(self._paths)

    def _rows(self, span: Span) -> Iterator[Row]:
        """Yield a row for the span. If the span has ended, also yield a row for each of its links.

        Links to the span itself or to its parent are skipped.
        """
        start_us, end_us = (-1 if us is None else us for us in (span.start_us, span.end_us))
        row = Row(
            trace=divmod(int(span.trace, 16), 1 << 64),
            id=int(span.id, 16),
            parent=int(span.parent or "0", 16),
            start_us=start_us,
            end_us=end_us,
            name=_encodable(span.name),
            events=[(at_us, _encodable(text)) for at_us, text in span.annotations],
            process=self._process_number(span),
            called=self._called(span),
            kind=self.kind(span),
            answered=span.answered,
            is_moved=span.moved_us != 0,
        )
        yield row
        for trace, own in span.links:
            if own not in (span.parent, span.id) and end_us >= 0:
                yield row._replace(trace=divmod(int(trace, 16), 1 << 64), parent=int(own, 16), kind=_LINK)

    def _process_number(self, span: Span) -> int:
        if span._session:
            self._possible_devices.add(span.origin)
        return self._number(self.name(span))

    def _called(self, span: Span) -> int:
        return self._number(span.called) if self.attributes_of_clients else 0

    def _number(self, name: Hashable) -> int:
        return self.names.setdefault(name, len(self.names))


def _encodable(text: str) -> str:
    """Escape lone surrogates, because the compiled backend accepts only text that UTF-8 can encode.

    JavaScript writes a lone surrogate when a program cuts a string in the middle of an emoji.
    """
    return text if text.isascii() else text.encode(errors="backslashreplace").decode()


def _is_download(line: bytes) -> bool:
    """Guess whether a line is a whole Zipkin or Jaeger download, to avoid parsing it both here and in the fallback reader."""
    if len(line) <= HEAD or b'"resource' in line[:HEAD]:
        return False
    is_list = line.startswith(b"[") and line[-HEAD:].rstrip().endswith(b"]")
    return is_list or line.startswith(b'{"data"')


def _span(row: Row) -> Span:
    """Convert a row from the compiled backend to a span.

    The row contains only a hash of the original name and events. This hash becomes the span's name, so that duplicate spans are
    still detected.
    """
    high, low = row.trace
    return Span(
        line=1,
        trace=f"{high:016x}{low:016x}" if high else f"{low:016x}",
        id=f"{row.id:016x}",
        parent=f"{row.parent:016x}" if row.parent else "",
        kind=NUMBERED_KINDS[row.kind],
        name=str(row.name),
        start_us=None if row.start_us < 0 else row.start_us,
        end_us=None if row.end_us < 0 else row.end_us,
        annotations=((0, ""),) * row.events,
        answered=row.answered,
        service=str(row.process),
        called=str(row.called),
        moved_us=int(row.is_moved),
        waits=row.kind == _RECEIVER,
    )
