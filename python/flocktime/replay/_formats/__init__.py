"""Read logs in any supported format, which is recognised by content.

``text`` reads files in pieces. ``shiviz`` reads events with vector clocks from text. ``json_spans`` finds spans in JSON, and
``span_fields`` reads the fields of a span. ``unsupported`` provides the error messages for formats that cannot be read.
"""

from __future__ import annotations

import os
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from itertools import pairwise
from typing import Final

from flocktime.replay import _spans as spans
from flocktime.replay._formats import _vector_clocks, json_spans, shiviz, unsupported
from flocktime.replay._formats._vector_clocks import Entry
from flocktime.replay._formats.text import FilePath, OnRead, Text, files_of, name_of
from flocktime.replay._recording import Contents, Limits, LogError, Recording
from flocktime.replay._spans import Span, distinct_reports

type Source = str | os.PathLike[str] | Iterable[str]
type File = Contents[Span] | Contents[Entry]

_DAY_US: Final = 86_400_000_000


def read_log(source: Source, *others: Source, pattern: str | None = None, limits: Limits | None = None) -> Recording:
    """Read one recording: traces as JSON (OTLP, Jaeger, Zipkin), or a log with vector clocks.

    Files may be compressed, and encoded as UTF-8, UTF-16 or UTF-32. Spans can be mixed with logs and metrics, and a line can
    start with a logger's prefix. Invalid values, spans and lines are skipped, and reported in ``Recording.notes``. A file without
    a valid span is rejected, as is a log whose vector clocks have a gap or contradict each other.

    Args:
        source: The path of a file or directory, or the lines of a log, such as a list or an open text file.
        *others: Further parts of the same recording, such as one file per process: ``read_log(*paths)``.
        pattern: For a vector-clock log whose layout is not detected, a regular expression with the named groups ``host``,
            ``clock``, ``event`` and optionally ``date``.
        limits: Size limits. The defaults are 64 MiB per file and 200,000 events.

    Returns:
        The events and the causal edges between them.

    Raises:
        LogError: The input cannot be read, is malformed, or exceeds a limit.
        ValueError: The pattern is invalid.

    >>> recording = read_log(['a {"a":1}', "sends", 'b {"b":1, "a":1}', "receives"])
    >>> [event.label for event in recording.events]
    ['sends', 'receives']
    """
    limits = limits or Limits()
    sources: list[Source] = []
    for each in (source, *others):
        sources += files_of([each]) if isinstance(each, str | os.PathLike) else [each]
    return _recording([_contents(each, pattern, limits) for each in sources], limits)


def read_logs(
    paths: Sequence[FilePath],
    *,
    pattern: str | None = None,
    limits: Limits | None = None,
    on_read: OnRead | None = None,
) -> list[tuple[list[str], Recording | LogError]]:
    """Read several files or directories, and group them into recordings.

    Files form one recording in any of these cases:

    - They are in the same directory, and that directory is listed in ``paths``.
    - They contain spans of the same trace.
    - Each file contains a single trace with several spans, and the traces share a service and are at most 24 hours apart. This
      rule is skipped if all such single-trace files, related or not, together contain more than ``limits.max_events`` events.
    - The vector clocks in one file refer to events in a second file. This rule is skipped if the second file is already a
      complete log of several processes.

    Args:
        paths: The files and directories to read.
        pattern: The layout of a vector-clock log, as for ``read_log``.
        limits: Size limits, as for ``read_log``.
        on_read: A progress callback. It receives the size in bytes of each chunk that was read.

    Returns:
        One pair per recording: its file names, and either the ``Recording`` or the ``LogError`` that prevented reading it.
    """
    limits = limits or Limits()
    files: list[File] = []
    results: list[tuple[list[str], Recording | LogError]] = []
    together: list[tuple[int, int]] = []
    for path in paths:
        first = len(files)
        for file in files_of([path]):
            try:
                files.append(_contents(file, pattern, limits, on_read))
            except LogError as error:
                results.append(([name_of(file)], error))
        together += pairwise(range(first, len(files)))
    for numbers in joined(len(files), [*together, *_parts(files), *_single_traces(files, limits)]):
        group = [files[number] for number in numbers]
        names = [contents.file for contents in group]
        try:
            results.append((names, _recording(group, limits)))
        except LogError as error:
            results.append((names, error))
    order = {name_of(file): number for number, file in enumerate(files_of(paths))}
    return sorted(results, key=lambda result: order[result[0][0]])


def read_spans(
    paths: Sequence[FilePath], *, limits: Limits | None = None, on_read: OnRead | None = None
) -> tuple[list[Span], list[str], list[LogError]]:
    """Read the spans of several files, and remove duplicates. ``on_read`` is a progress callback, as for ``read_logs``.

    Returns:
        The spans, remarks on parts that were ignored, and the reasons why files could not be read.
    """
    limits = limits or Limits()
    found: list[Span] = []
    notes: list[str] = []
    errors: list[LogError] = []
    events = 0
    for path in files_of(paths):
        try:
            contents = _contents(path, None, limits, on_read)
            spans = [each for each in contents.found if isinstance(each, Span)]
            if not spans:
                raise LogError("the log has vector clocks, but no spans", file=contents.file)
            events += contents.events
            if events > limits.max_events:
                reason = f"more than {limits.max_events} events in all files: raise max_events (--max-events)"
                raise LogError(reason, file=contents.file)
        except LogError as error:
            errors.append(error)
        else:
            found += spans
            notes += contents.notes
    return distinct_reports(found), notes, errors


def _contents(source: Source, pattern: str | None, limits: Limits, on_read: OnRead | None = None) -> File:
    """The contents of one file."""
    file = name_of(source) if isinstance(source, str | os.PathLike) else ""
    try:
        text = Text(source, limits, on_read)
        contents = _read(text, pattern, limits)
    except LogError as error:
        raise LogError(error.reason, error.line, file) from None
    contents.notes.extend(text.notes())
    return contents


def _read(text: Text, pattern: str | None, limits: Limits) -> File:
    if not text.head.strip():
        if any(piece.strip() for piece in text.pieces()):
            raise LogError(f"the log begins with at least {len(text.head)} characters of white space: remove them")
        raise LogError("; ".join(("the log is empty", *text.notes())))
    if pattern is not None or shiviz.recognises(text):  # only a log with vector clocks has a pattern
        return shiviz.read(text, limits, pattern)
    if json_spans.recognises(text):
        return json_spans.read(text, limits)
    if shiviz.resembles(text):
        return shiviz.read(text, limits)
    raise LogError(unsupported.UNKNOWN, 1)


def _recording(files: Sequence[File], limits: Limits) -> Recording:
    """Combine the files into one recording."""
    if sum(contents.events for contents in files) > limits.max_events:
        raise LogError(f"more than {limits.max_events} events in {len(files)} files: raise max_events (--max-events)")
    log_format = " and ".join(dict.fromkeys(contents.format for contents in files))
    entries = [[each for each in contents.found if isinstance(each, Entry)] for contents in files]
    reports = [each for contents in files for each in contents.found if isinstance(each, Span)]
    if reports and any(entries):
        raise LogError("logs with vector clocks and traces cannot be one recording: analyse them separately")
    notes = [note for contents in files for note in contents.notes]
    try:
        recording = spans.record(log_format, reports) if reports else _vector_clocks.record(log_format, entries)
        if reports and not recording.events:
            raise LogError("no span has a timestamp", reports[0].line, reports[0].file)
    except LogError as error:  # Add the notes to the error, because ignored input may explain why something is missing.
        raise LogError("; ".join((error.reason, *notes)), error.line, error.file) from None
    recording.notes += notes
    return recording


def _parts(files: Sequence[File]) -> Iterator[tuple[int, int]]:
    """Yield pairs of indexes that connect related files. Files are related by a shared trace or a vector-clock reference."""
    links = [_links(contents) for contents in files]
    offering: dict[str, list[int]] = defaultdict(list)
    for number, (offered, _) in enumerate(links):
        for part in offered:
            offering[part].append(number)
    for number, (_, wanted) in enumerate(links):
        for part in wanted & offering.keys():
            yield from ((number, other) for other in offering[part])
            del offering[part][1:]  # These files are now connected, so the first can represent them all.


def _single_traces(files: Sequence[File], limits: Limits) -> list[tuple[int, int]]:
    """Pair up files that each contain a single trace, so that they are analysed together. Return the pairs of indexes.

    Trace viewers download one file per trace. Two files are paired only if each contains several spans, they share a service, and
    they are at most a day apart.
    """
    by_service: dict[str, list[tuple[int, int]]] = defaultdict(list)
    events = 0
    for number, contents in enumerate(files):
        spans = [each for each in contents.found if isinstance(each, Span) and each.start_us is not None]
        if len(spans) > 1 and len({span.trace[-16:] for span in spans}) == 1:
            events += contents.events
            for service in {span.service for span in spans}:
                by_service[service].append((spans[0].start_us or 0, number))
    if events > limits.max_events:  # Keep the files separate, because each may still be within the limit.
        return []
    successive = (pair for starts in by_service.values() for pair in pairwise(sorted(starts)))
    return [(one, other) for (one_us, one), (other_us, other) in successive if other_us - one_us <= _DAY_US]


def joined(count: int, pairs: Iterable[tuple[int, int]]) -> list[list[int]]:
    """Return the connected components of the graph with the nodes ``range(count)`` and the edges ``pairs``."""
    leaders = list(range(count))

    def leader(number: int) -> int:
        while leaders[number] != number:
            leaders[number] = number = leaders[leaders[number]]
        return number

    for one, other in pairs:
        leaders[leader(other)] = leader(one)
    groups: dict[int, list[int]] = defaultdict(list)
    for number in range(count):
        groups[leader(number)].append(number)
    return list(groups.values())


def _links(contents: File) -> tuple[set[str], set[str]]:
    """Return the file's ``(offered, wanted)`` keys. Two files are grouped if one offers a key that the other wants.

    For spans, both sets contain the last 16 digits of each trace id, including the ids of linked traces.

    For a vector-clock log, the keys are process names. The log offers the processes whose events it contains, and wants the
    processes whose events it lacks. For example, it wants ``b`` if a clock contains ``"b": 3`` but the log has only two events
    of ``b``. As an exception, a log of several processes that lacks no events offers nothing, because it is a complete recording.
    """
    spans = [span for span in contents.found if isinstance(span, Span)]
    traces = {trace[-16:] for span in spans for trace, _ in (span.key, *span.links)}
    if traces:
        return traces, traces
    entries = [entry for entry in contents.found if isinstance(entry, Entry)]
    events = Counter(entry.host for entry in entries)
    wanted = {host for entry in entries for host, count in entry.clock.items() if count > events[host]}
    return (set(events) if wanted or len(events) == 1 else set()), wanted
