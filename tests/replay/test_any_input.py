"""Whatever a file contains, it is judged or refused with a reason, in memory that does not explode."""

# pytest: slow

from __future__ import annotations

import json
import tracemalloc
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from flocktime.replay import LogError, read_log, replay
from tests.reach import sometimes
from tests.replay.odd_logs import ODD_LOGS

#: Fragments of all formats, so that random combinations get beyond the first check.
LINES = ('a {"a":1}', 'a {"a":2, "b":1}', 'b {"b":1, "a":1}', '1767225600000 a {"a":1}', "{", "}", '{"', "x", " ", "",
         "2026-01-01 00:00:00.5 x", "Feb 29 12:00:00 x", "I0230 12:00:00.000000 x", "23:59:60", "=== Execution #1 ===",
         r"(?<host>\S*) (?<clock>{.*})\n(?<event>.*)", '[x] [y/a] {"a":1} z', "\ud800")  # fmt: skip
NAMES = ("traceId", "id", "parentId", "kind", "timestamp", "duration", "annotations", "tags", "localEndpoint", "serviceName",
         "resourceSpans", "resource", "attributes", "key", "value", "scopeSpans", "spans", "spanId", "parentSpanId",
         "startTimeUnixNano", "endTimeUnixNano", "events", "status", "data", "traceID", "spanID", "references", "refType",
         "startTime", "process", "processes", "processID", "logs", "fields", "warnings", "trace", "batches")  # fmt: skip
SCALARS = (None, True, 0, 1, 2, 5, -1, 1.5, 1e300, 10**30, "", "1", "2", "f" * 32, "CLIENT", "SERVER", "CHILD_OF",
           "AAAAAAAAAAE=", "1790000000000000000", "timestamps were adjusted by 1.1.1ms")  # fmt: skip
VALUES = st.recursive(
    st.sampled_from(SCALARS) | st.text(max_size=3),
    lambda inner: st.lists(inner, max_size=4) | st.dictionaries(st.sampled_from(NAMES), inner),
    max_leaves=40,
)
SPAN = st.fixed_dictionaries(
    {"traceId": st.sampled_from(("1", "f" * 32)), "id": st.sampled_from("123"), "timestamp": st.integers(1, 9)},
    optional={"parentId": st.sampled_from("123"), "kind": st.sampled_from(("CLIENT", "SERVER")), "duration": st.integers(0, 9)},
)  # fmt: skip


def judged(content: bytes) -> bool:
    """Whether the content of a file could be judged."""
    with TemporaryDirectory() as folder:
        path = Path(folder, "log")
        path.write_bytes(content)
        try:
            result = replay(read_log(path))
        except LogError as error:
            assert error.reason
            assert error.line is None or 1 <= error.line <= content.count(b"\n") + 1
            return False
    assert result.contradictions == 0
    return True


@given(
    st.binary() | st.lists(st.sampled_from(LINES)).map(lambda lines: "\n".join(lines).encode(errors="surrogatepass"))
)
@example(b'a {"a":1} x\n')
def test_any_bytes_are_judged_or_refused(content: bytes) -> None:
    """No content of a file leads to another error than a ``LogError`` with a reason."""
    is_judged = judged(content)
    sometimes(is_judged, "a file is judged")
    sometimes(not is_judged, "a file is refused")


@given(st.lists(VALUES | SPAN, max_size=6), st.sampled_from(("lines", "list", "pretty")))
@example([{"traceId": "1", "id": "2", "timestamp": 5}], "lines")
def test_any_json_is_judged_or_refused(values: list[Any], layout: str) -> None:
    """The same holds for JSON with the names of every trace format, whatever their values are."""
    text = (
        "\n".join(map(json.dumps, values))
        if layout == "lines"
        else json.dumps(values, indent=layout == "pretty" or None)
    )
    is_judged = judged(text.encode())
    sometimes(is_judged, "a file is judged")
    sometimes(not is_judged, "a file is refused")


@pytest.mark.parametrize("name", ODD_LOGS)
def test_odd_logs_are_judged_or_refused(name: str) -> None:
    """The same holds for long repetitions. ``python -m benches growth`` checks that their time grows with their size."""
    judged(ODD_LOGS[name](8_000).encode())


@pytest.mark.parametrize(
    "first", ['a {"a":1} x\n', 'a {"a":1}\nx\n', 'x\na {"a":1}\n', '{"traceId":"1","id":"2","timestamp":5}\n']
)
def test_short_lines_take_little_memory(first: str, tmp_path: Path) -> None:
    """The memory does not grow with the number of lines that belong to no event, or to one."""
    path = tmp_path / "log"
    path.write_text(first + ("\n" if first.startswith("{") else "xy\n") * 100_000)
    tracemalloc.start()
    try:
        assert len(read_log(path).events) == 1
        assert tracemalloc.get_traced_memory()[1] < 3 << 20
    finally:
        tracemalloc.stop()
