"""Filters whole records by their time and their text. In sorted keyed lines, a record is a run of lines with the same key."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from itertools import groupby
from operator import itemgetter
from typing import Final

from flocktime._logs.places import KEY_BYTES, ZERO_KEY, time_of
from flocktime._logs.wrappers import NO_WRAPPER, Prefix, Wrapper

#: A filter buffers a record until it knows whether to keep the record. To limit memory use, a record with more lines than this
#: can lose its earlier lines.
_MAX_HELD: Final = 100_000


class Between:
    """Keeps the lines from ``since_us`` to ``until_us``, both inclusive, and the lines whose time is unknown.

    The output of a crash often contains no time, so it is treated as a continuation of the previous record. For example, a
    service logs a record at 09:00 and crashes at 12:00. Its traceback is sorted at 09:00, so a range from 11:00 would miss it.

    The filter therefore also keeps the continuation lines of each source's last record before the range. This applies only if
    the file has no wrapper, or if the wrapper is a line prefix without a time.

    Args:
        wrappers: maps each file's label to its wrapper. The label is the text before the first ``" | "`` in a merged line. Omit
            the files that were last modified before the range, because they cannot contain a crash within the range.
    """

    def __init__(self, since_us: float, until_us: float, wrappers: Mapping[bytes, Wrapper]) -> None:
        self._since_us, self._until_us, self._wrappers = since_us, until_us, wrappers
        #: For each file and source, the lines of its latest record before the range.
        self._last: dict[tuple[bytes, str], list[bytes]] = {}
        #: The files for which continuation lines from before the range were kept. The caller reports and clears them.
        self.continued: set[bytes] = set()

    def selected(self, batches: Iterable[bytes]) -> Iterator[bytes]:
        """Yield the lines to keep, in batches. Each input line must start with its key, and the lines must be sorted by key."""
        for batch in batches:
            kept = []
            for line in batch.split(b"\n")[:-1]:
                us = time_of(line)
                if line.startswith(ZERO_KEY):
                    kept.append(line)
                elif us < self._since_us:
                    self._remember(line)
                elif us <= self._until_us:
                    if self._last:
                        kept += self._take_continuations()
                    kept.append(line)
            yield b"\n".join([*kept, b""])
        yield b"\n".join([*self._take_continuations(), b""])

    def _remember(self, line: bytes) -> None:
        file, _, text = line[KEY_BYTES:].partition(b" | ")
        wrapper, source = self._wrappers.get(file), ""
        if wrapper is None:
            return
        if wrapper is not NO_WRAPPER:
            found = wrapper.pattern.match(f"\n{text.decode('latin-1')}") if isinstance(wrapper, Prefix) else None
            if found is None or found["time"]:
                return  # The wrapper normally gives each line a time, so a crash does not inherit an earlier record's time.
            source = found["source"]
        record = self._last.get((file, source))
        if record and record[0][:KEY_BYTES] == line[:KEY_BYTES]:
            record.append(line)
            if len(record) > 2 * _MAX_HELD:
                del record[1:-_MAX_HELD]
        else:
            self._last[file, source] = [line]

    def _take_continuations(self) -> list[bytes]:
        records = {name: lines for name, lines in self._last.items() if len(lines) > 1}
        self._last.clear()
        self.continued.update(file for file, _ in records)
        return [line for lines in sorted(records.values()) for line in lines[1:]]


def matching(batches: Iterable[bytes], matches: Callable[[bytes], object]) -> Iterator[bytes]:
    """Keep the records that contain a matching line. Each line whose time is unknown is treated as a separate record."""
    latest, is_kept, held = b"", False, list[bytes]()
    for batch in batches:
        kept = []
        for key, lines in groupby(batch.split(b"\n")[:-1], itemgetter(slice(KEY_BYTES))):
            if key == ZERO_KEY:
                kept += [line for line in lines if matches(line[KEY_BYTES:])]
                continue
            if key != latest:  # A record can span batches, so reset the state only when the key changes.
                latest, is_kept, held = key, False, []
            for line in lines:
                held.append(line)
                is_kept = is_kept or bool(matches(line[KEY_BYTES:]))
            if is_kept:
                kept += held
                held = []
        held = held[-_MAX_HELD:]
        yield b"\n".join([*kept, b""])
