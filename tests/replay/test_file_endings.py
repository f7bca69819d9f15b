"""A file may end in the middle of a value, or with a very long line."""

import json

import pytest

from flocktime.replay import read_log, slow_calls
from flocktime.replay._formats.text import MAX_LINE

from .otlp import START

LONG_MESSAGE = "y" * (3 * MAX_LINE // 2)


def test_a_truncated_list_keeps_its_complete_spans(tmp_path):
    """The text may end anywhere in a literal, a number or an escape."""
    span = {"id": "a", "kind": "CLIENT", "timestamp": START, "duration": 900, "localEndpoint": {"serviceName": "shop"}}
    complete = ", ".join(json.dumps({"traceId": trace} | span) for trace in "123")
    last = r'{"name": "caf\u00e9 \ud83d\ude00", "values": [true, false, null, -1.5e-3, 2E+4]}'
    path = tmp_path / "zipkin.json"
    for end in range(1, len(last)):
        path.write_text(f"[{complete}, {last[:end]}")
        assert [row.calls for row in slow_calls([path]).calls] == [3], last[:end]


@pytest.mark.parametrize("ending", ["\n", ""])
def test_a_cut_line_gets_a_note(ending, tmp_path):
    """The note does not depend on a final newline."""
    path = tmp_path / "log"
    path.write_text('shop {"shop":1}\nstarts\nshop {"shop":2}\n' + LONG_MESSAGE + ending)
    [note] = read_log(path).notes
    assert "1 line(s) cut" in note
