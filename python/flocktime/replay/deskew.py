"""Correct clock skew in trace files, like ``flocktime deskew``.

A correction applies to a clock, never to a single span: all spans of a process move with its clock, and keep their original
durations. The rest of the file is preserved. Each moved span is marked with the amount by which it was moved, so that flocktime
can restore the recorded times when it reads the file again.

Browsers and phones are told apart by ``session.id``. Up to a limit of 4,096 processes, each session is treated as a process with
its own clock if its service meets all of these conditions:

- The service reports no machine, and no address other than a loopback address.
- The service records no ``SERVER`` or consumer spans.
- Its ``telemetry.sdk.language`` is not ``erlang``, ``go``, ``nodejs``, ``php``, ``python`` or ``ruby``.
- The recording contains at least two sessions of the service.

In these special cases, a correction can be wrong:

- If a consumer's clock is ahead and the consumer forwards messages, the receiver of those messages can seem to be behind,
  and may be moved. Pass the receiver as ``--reference`` to prevent this.
- A span close to a clock step can get the wrong correction. The risk arises if no fast call in its trace shows whether the
  span was recorded before or after the step.
- A constant delay can look like a wrong clock. If a worker starts every job 2 s after the request, in a ``SERVER``
  span, its clock seems to be 2 s ahead. Streamed responses that all take the same time can have the same effect.

A worker's constant delay is normally not mistaken for clock skew in these cases:

- The worker reports the same ``host.name`` or ``k8s.node.name`` as its client.
- The client span has ``messaging.system``, or submits a job to Temporal or Google Cloud Tasks.

A machine is identified by ``k8s.node.name``, then by ``host.id``, then by host name or address, and then by an instance
id. A service that reports none of these counts as one machine, unless its sessions have their own clocks.
"""

from __future__ import annotations

import json
import re
from bisect import bisect
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, Final

from flocktime._backend import write_moved
from flocktime._common.quoting import printable
from flocktime.replay._deskew_report import report_of
from flocktime.replay._formats import read_spans
from flocktime.replay._formats._moving import move
from flocktime.replay._formats._otlp_lines import PIECE, Lines, needs_joining
from flocktime.replay._formats.json_documents import _refusing_deep_nesting, added_by_escapes, documents, valid_escapes
from flocktime.replay._formats.json_spans import Place, places
from flocktime.replay._formats.span_fields import Fields, SpanReader, restore_ends
from flocktime.replay._formats.text import FilePath, OnRead, contents, encoding, files_of
from flocktime.replay._one_trace import OneTrace
from flocktime.replay._origins import Origin
from flocktime.replay._reading import read_traces
from flocktime.replay._recording import Limits, LogError
from flocktime.replay._sessions import origin_among
from flocktime.replay._skew.decision import decide
from flocktime.replay._skew.evidence import Evidence
from flocktime.replay._skew.messages import Messages
from flocktime.replay._skew.offsets import Offsets
from flocktime.replay._spans import Span, _named_processes, record
from flocktime.replay._summary import summary_of

__all__ = ["Correction", "OneTrace", "Output", "find_correction"]

#: A function that receives a corrected file in chunks of bytes.
type Output = Callable[[bytes], object]

_INDENTED: Final = re.compile(r"[\[{](\r?\n)([ \t]+)")
_SURROGATE: Final = re.compile(r"[\ud800-\udfff]")


@dataclass(slots=True)
class Correction:
    """The clock corrections for a recording of one or more files. ``find_correction`` returns it.

    Attributes:
        offsets: The correction for each wrong clock.
        evidence: The latencies measured between processes, from which the offsets were estimated.
        names: The process name for each ``(service, address)`` pair. The address of a browser or phone is its session id.
        notes: Messages about parts of the input that were ignored.
        is_lines: Whether the compiled backend read all files as OTLP JSON Lines, and so rewrites them as a stream.
    """

    offsets: Offsets
    evidence: Evidence
    names: dict[tuple[str, str], str]
    notes: list[str] = field(default_factory=list)
    is_lines: bool = False
    _origins: dict[Origin, str] = field(default_factory=dict, repr=False)
    _messages: Messages = field(default_factory=Messages, repr=False, compare=False)

    def __post_init__(self) -> None:
        self._origins = self._origins or {Origin(*key): name for key, name in self.names.items()}

    @property
    def moved(self) -> int:
        """The number of spans in the processes whose clocks are corrected."""
        return sum(self.evidence.processes[process].spans for process in self.offsets.moves)

    @property
    def out_of_order(self) -> tuple[int, int]:
        """The number of calls between processes that are out of order, as ``(before, after)`` the correction."""
        return self.offsets.out_of_order

    def report(self) -> list[str]:
        """Return the lines of the report that ``flocktime deskew`` prints."""
        return [*report_of(self.offsets, self.evidence, self.moved), *self.notes]

    def by_us(self, process: str, trace: str, start_us: int) -> int:
        """Return the microseconds to add to the times of a span, or 0 if the span needs no correction.

        Args:
            process: The name of the process that recorded the span.
            trace: The last 16 hexadecimal digits of the trace id.
            start_us: The recorded start of the span, in microseconds since 1970.
        """
        return round(self.offsets.by_ns(process, trace, start_us * 1000) / 1000)

    def write(self, path: FilePath, output: Output, on_read: OnRead | None = None) -> None:
        """Read one file of the recording again, and write it with corrected times.

        Args:
            path: The input file. It is not modified.
            output: Receives the result in chunks of bytes. Pass the ``write`` method of a binary file, for example.
            on_read: A progress callback. It receives the size in bytes of each chunk that was read.

        Raises:
            LogError: The input cannot be read.
            OSError: The output cannot be written.
        """
        if self.is_lines and not needs_joining(path, next(contents(path, PIECE), b"")):
            writer = _Writer(self, path, output, on_read)
            write_moved(writer, writer.moves())
        else:
            output(self.corrected(b"".join(contents(path, PIECE, on_read))))

    def corrected(self, data: bytes) -> bytes:
        """Return the JSON documents in ``data`` with corrected times. If no clock is wrong, ``data`` is returned unchanged."""
        return self._corrected(data, *encoding(data))

    @_refusing_deep_nesting()
    def _corrected(self, data: bytes, codec: str, errors: str) -> bytes:
        if not self.offsets.moves:
            return data
        parts: list[str] = []
        done = 0
        text = data.decode(codec, errors)
        valid, added = valid_escapes(text), added_by_escapes(text)
        for document in documents(iter((valid,)), lambda _: None):
            source = valid[document.start : document.end]
            value = None if isinstance(document.value, LogError) else json.loads(source, strict=False)
            if self._move(places(value)):
                start, end = (at - bisect(added, at) for at in (document.start, document.end))
                parts += text[done:start], _dumped(value, source)
                done = end
        return "".join((*parts, text[done:])).encode(codec, errors)

    def _move(self, found: Sequence[Place]) -> bool:
        """Move the times of the spans of a document, and return whether any has changed."""
        spans: list[tuple[Fields, Span, int | None]] = []
        for place in found:
            # Skip a span if its trace id or span id is missing or invalid, or if its format is unsupported.
            with suppress(LogError):
                if isinstance(place.value, dict):
                    span = SpanReader().span(place.value, 1, place.process)
                    spans.append((place.value, span, span.end_us))
        restore_ends([span for _, span, _ in spans])
        changed = False
        for value, span, end_us in spans:
            if span.start_us is not None:
                process = self._origins.get(origin_among(span, self._origins), "")
                by_us = self.by_us(process, span.trace[-16:], span.start_us)
                if by_us != span.moved_us or span.end_us != end_us:
                    move(value, by_us, had_end=span.end_us == end_us)
                    changed = True
        return changed


def _dumped(value: Any, source: str) -> str:
    """Serialise ``value`` as JSON, imitating the indentation, separators and escaping of ``source``."""
    indent = _INDENTED.match(source)
    spaces = re.search(r'"(:\s*)', source)
    text = json.dumps(
        value,
        indent=indent and indent[2],
        separators=("," if indent or ", " not in source else ", ", spaces[1] if spaces else ": "),
        ensure_ascii=source.isascii(),
    )
    if not text.isascii():
        # A surrogate in ``source`` stands for an invalid byte, and is written back as that byte. Any other was escaped.
        invalid_bytes = set(_SURROGATE.findall(source))
        text = _SURROGATE.sub(lambda found: found[0] if found[0] in invalid_bytes else printable(found[0]), text)
    return text.replace("\n", indent[1]) if indent else text


class _Writer(Lines):
    """The callbacks that the compiled backend uses while it writes a corrected copy of an OTLP JSON Lines file."""

    def __init__(self, correction: Correction, path: FilePath, output: Output, on_read: OnRead | None) -> None:
        super().__init__([path], on_read, correction._origins)
        self.write = output
        self._correction = correction
        self._processes = ["", *correction._origins.values()]
        self._with_sessions = {origin._replace(session="") for origin in correction._origins if origin.session}

    def by_us(self, process: int, trace: str, start_us: int) -> int:
        """Return the microseconds to add to the times of a span."""
        return self._correction.by_us(self._processes[process], trace, start_us)

    def moves(self) -> dict[int, int | None]:
        """Map the number of each corrected process to its correction in microseconds, or to ``None`` if that varies over time."""
        moves = self._correction.offsets.moves
        return {
            number: None if len(segments) > 1 or segments[0].slope else self.by_us(number, "", 0)
            for number, process in enumerate(self._processes)
            if (segments := moves.get(process))
        }

    def moved(self, _: int, line: bytes) -> bytes:
        """Correct the times in a line that the compiled backend cannot handle itself."""
        return self._correction._corrected(line, "utf-8", "surrogateescape")


def find_correction(
    paths: Sequence[FilePath],
    *,
    reference: str | None = None,
    limits: Limits | None = None,
    on_read: OnRead | None = None,
) -> Correction:
    """Find the wrong clocks in traces and compute their corrections, using only the order of causes and effects.

    A correction is discarded if it would put more calls between any two processes out of order.

    ``reference`` applies to every clock that a chain of calls connects to the reference. A queue does not connect
    clocks in this way, because a message can wait for any time. Among the clocks behind a queue, the majority still
    decides.

    Args:
        paths: A list of trace files or directories, which are analysed together. Do not pass a pipe, because
            ``Correction.write`` reads the files again.
        reference: A service, process, host or Kubernetes node whose clocks are correct. By default the majority is trusted.
        limits: Size limits. With ``None``, the compiled backend reads OTLP JSON Lines of any size, provided that all inputs
            are regular files in that format. In other cases, ``None`` selects the default ``Limits``.
        on_read: A progress callback. It receives the size in bytes of each chunk that was read.

    Returns:
        The corrections. No file is changed: call ``Correction.write`` to apply them.

    Raises:
        LogError: A file cannot be read.
        ValueError: ``reference`` does not occur in the traces.
        TypeError: ``paths`` is a single path instead of a list.

    >>> import json
    >>> client = {"traceId": "7", "id": "1", "timestamp": 1_772_366_400_100_123, "duration": 5_000}
    >>> server = {"traceId": "7", "id": "2", "parentId": "1", "timestamp": 1_772_366_397_101_123, "duration": 3_000}
    >>> client |= {"kind": "CLIENT", "localEndpoint": {"serviceName": "shop"}}
    >>> server |= {"kind": "SERVER", "localEndpoint": {"serviceName": "stock"}}
    >>> with open("trace.json", "w") as file:
    ...     json.dump([client, server], file)
    >>> correction = find_correction(["trace.json"], reference="shop")
    >>> correction.report()[0], correction.out_of_order
    ('stock was 3,000.000 ms behind (2,999.000 to 3,001.000)', (1, 0))
    >>> with open("corrected.json", "wb") as file:
    ...     correction.write("trace.json", file.write)
    >>> find_correction(["missing.json"])
    Traceback (most recent call last):
    flocktime.replay.LogError: missing.json: No such file or directory
    """

    def fast_path() -> Correction:
        messages = Messages()
        found = summary_of(files_of(paths), on_read, messages)
        return Correction(Offsets(), found.evidence, {}, found.notes, True, found.names, messages)

    def fallback() -> Correction:
        spans, notes, errors = read_spans(paths, limits=limits, on_read=on_read)
        if errors:
            raise errors[0]
        messages = Messages()
        evidence = record("", spans, messages.add).evidence
        names, session_notes = _named_processes(spans)
        return Correction(Offsets(), evidence, {}, notes + session_notes, False, names, messages)

    # Use the fast path even for short files, because its writer normally preserves the bytes that need no correction.
    correction = read_traces(paths, limits, fast_path, fallback, also_short=True)
    correction.names = {
        (origin.service, origin.session or origin.address): name for origin, name in correction._origins.items()
    }
    correction.offsets = decide(correction.evidence, correction._messages, reference)
    return correction
