"""What Docker, Kubernetes and journald put around the lines of a service.

Such a file may mix the lines of several *sources*, such as pods. Each source has its own format, and its own tracebacks.
"""

from __future__ import annotations

import json
import re
from collections import defaultdict
from collections.abc import Callable, Sequence
from json.decoder import scanstring  # type: ignore[attr-defined]
from typing import Final

#: Returns the source of a line, the text that the service has written, and whether that text continues in the source's next line.
#: ``None``: the line has no such prefix.
Splitter = Callable[[str], tuple[str, str, bool] | None]

#: The sources in the log of one container.
STREAMS: Final = ("stdout", "stderr")

_TIME: Final = r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?(?:Z|[+-]\d\d:?\d\d)"
#: The output modes of journalctl: short and short-precise, short-iso, short-full, short-monotonic, and short-unix.
_JOURNAL_TIME: Final = "|".join(
    [
        r"[^\d\s]{3,6} [ \d]?\d \d\d:\d\d:\d\d(?:\.\d+)?",
        _TIME,
        r"\w+ [\d-]{10} [\d:.]{8,} \S+",
        r"\[ *[\d.]+\]",
        r"\d{10}\.\d+",
    ]
)
_DOCKER_FILE: Final = '{"log":"'


def _by_pattern(pattern: str) -> Splitter:
    """A splitter for a prefix whose first group is the source. A second group marks a partial line."""
    match = re.compile(pattern).match

    def split(line: str) -> tuple[str, str, bool] | None:
        found = match(line)
        return None if found is None else (found[1], line[found.end() :], found.lastindex == 2)

    return split


def _of_docker_file(line: str) -> tuple[str, str, bool] | None:
    if not line.startswith(_DOCKER_FILE):
        return None
    try:
        text, _ = scanstring(line, len(_DOCKER_FILE))
    except ValueError:  # the line is cut off
        text = line.removeprefix(_DOCKER_FILE).replace('\\"', '"')
    first_line, line_end, _ = text.partition("\n")
    return "stderr" if '"stream":"stderr"' in line else "stdout", first_line, not line_end


def _of_journal_json(line: str) -> tuple[str, str, bool] | None:
    if '"__CURSOR"' not in line:
        return None
    try:
        entry = json.loads(line)
        message = entry.get("MESSAGE") or ""
        # A message with control characters, such as colours, is a list of bytes.
        text = message if isinstance(message, str) else bytes(message).decode("latin-1")
    except (ValueError, TypeError, AttributeError, RecursionError):
        return None
    return f"{entry.get('_HOSTNAME')} {entry.get('_PID')}", text.partition("\n")[0], False


_SPLITTERS: Final = (
    _of_docker_file,
    _of_journal_json,
    _by_pattern(rf"(\[pod/[^\]\s]+\]) (?:{_TIME} )?"),  # kubectl logs --prefix
    _by_pattern(rf"([a-z][\w.-]*) +\| ?(?:{_TIME} )?"),  # docker compose logs
    _by_pattern(rf"{_TIME} (stdout|stderr) (?:F|(P)) ?"),  # the files of containerd and CRI-O
    _by_pattern(rf"(?:{_JOURNAL_TIME}) ([^\s_]+ (?:[^\s\[]+\[\d+\]|[A-Za-z][\w./-]*)): ?"),  # journalctl and syslog
    _by_pattern(rf"(){_TIME} "),  # docker logs --timestamps, kubectl logs --timestamps
)


def find_splitter(lines: Sequence[str]) -> Splitter | None:
    """The splitter that fits most of these lines. Indented lines do not count, because journalctl gives them no prefix."""
    sample = [line for line in lines[:200] if line[:1].strip()]
    for split in _SPLITTERS:
        if 2 * sum(split(line) is not None for line in sample) > len(sample):
            return split
    return None


def by_source(lines: Sequence[str], split: Splitter) -> tuple[list[str], dict[str, list[str]]]:
    """The source of each line, and the texts of each source.

    Container runtimes split long lines. The first part then gets the whole text, because the timestamp may be in any part.
    """
    names, texts, name = [], defaultdict[str, list[str]](list), ""
    parts: dict[str, list[str]] = {}  # of the line that each source has begun

    def join(name: str) -> None:
        its_parts = parts.pop(name)
        texts[name] += ["".join(its_parts), *[""] * (len(its_parts) - 1)]

    for line in lines:
        name, text, is_partial = split(line) or (name, line, False)
        names.append(name)
        if is_partial or name in parts:
            parts.setdefault(name, []).append(text)
            if not is_partial:
                join(name)
        else:
            texts[name].append(text)
    for name in list(parts):
        join(name)
    return names, texts
