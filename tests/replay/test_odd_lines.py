"""One odd line never refuses a whole log: the rest is judged, and a note counts what was left out."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

import pytest

from flocktime.replay import LogError, read_log, replay
from flocktime.replay._formats import json_spans

from .logs import recorded, replayed

if TYPE_CHECKING:
    from pathlib import Path

SPANS: list[dict[str, Any]] = [
    {
        "traceId": "1",
        "id": "2",
        "kind": "CLIENT",
        "timestamp": 100,
        "duration": 50,
        "localEndpoint": {"serviceName": "a"},
    },
    {
        "traceId": "1",
        "id": "2",
        "kind": "SERVER",
        "timestamp": 40,
        "duration": 30,
        "localEndpoint": {"serviceName": "b"},
    },
]


@pytest.mark.parametrize(
    ("text", "labels"),
    [
        ('a {"a":1}\nstarts\na {"a":2}\nfails:\n  disk full\n\n  {"free": 0}\na {"a":3}\nends\n', 3),
        ('starts\na {"a":1}\nfails:\n  disk full\n\n  {"free": 0}\na {"a":2}\nends\na {"a":3}\n', 3),
        ('first\nmessage\na {"a":1}\nfails:\n  disk full\n\n  {"free": 0}\na {"a":2}\n', 2),
    ],
    ids=["clock first", "text first", "text first, from the first message on"],
)
def test_a_message_may_have_several_lines(text: str, labels: int) -> None:
    """A traceback or a printed object belongs to its event, even if a line of it looks like JSON."""
    found = [event.label for event in recorded(text).events]
    assert len(found) == labels
    assert 'fails:\n  disk full\n  {"free": 0}' in found


def test_an_empty_message() -> None:
    """An event whose line of text is blank is an event."""
    assert [event.label for event in recorded('a {"a":1}\n\na {"a":2}\nx\na {"a":3}\ny\n').events] == ["", "x", "y"]


def test_a_log_that_was_cut_off() -> None:
    """The last event of a log may lack its text or its clock."""
    assert [event.label for event in recorded('a {"a":1}\nx\na {"a":2}').events] == ["x", ""]
    recording = recorded('x\na {"a":1}\ny')
    assert [event.label for event in recording.events] == ["x"]
    assert recording.notes == ["1 line(s) without a vector clock ignored"]


@pytest.mark.parametrize("form", ["{clock} {text}\n", "{clock}\n{text}\n", "{text}\n{clock}\n"])
def test_an_invalid_clock_is_text(form: str) -> None:
    """JSON that resembles a clock, or the cut last line of a log, refuses nothing. A note has the line and the reason."""
    text = "".join(form.format(clock=f'a {{"a":{count}}}', text="x") for count in (1, 2))
    for odd, reason in (('user {"user": "bob"}', "must be a whole number, not 'bob'"), ('a {"a":3, "b"}', "delimiter")):
        recording = recorded(text + "x\n" + odd + "\n")
        assert len(recording.events) == 2
        assert recording.notes[0].startswith("1 line(s) with an invalid vector clock taken as text, first at line ")
        assert reason in recording.notes[0]


def test_json_in_a_line_is_not_a_clock() -> None:
    """In a layout with one line for each event, JSON that does not name the word before it is text."""
    recording = recorded('a {"a":1} x\npayload {"user": "bob"}\nreplied {"a": 1}\n{"a":1}\na {"a":2} {"b": 3}\n')
    assert [event.label for event in recording.events] == ["x", '{"b": 3}']
    assert recording.notes == ["3 line(s) without a vector clock ignored"]


def test_bytes_that_are_not_utf_8(tmp_path: Path) -> None:
    """Such bytes are shown as ``\\xNN`` and counted. A byte order mark is no part of the text."""
    path = tmp_path / "log"
    path.write_bytes(b'\xef\xbb\xbfa {"a":1}\nGr\xfc\xdfe\na {"a":2}\nGr\xc3\xbc\xc3\x9fe\n')
    recording = read_log(path)
    assert [event.label for event in recording.events] == ["Gr\\xfc\\xdfe", "Grüße"]
    (note,) = recording.notes
    assert note.startswith("1 line(s) with bytes that are not UTF-8")
    assert f"first at {path}:2: byte \\xfc" in note


@pytest.mark.parametrize(
    ("odd", "reason"),
    [
        ({"id": "7"}, "the span has no traceId"),
        (SPANS[0] | {"id": "xyz"}, "id must be 1 to 16 hexadecimal digits, not 'xyz'"),
        ({"msg": "paid", "traceId": "1", "id": "2"}, "an ordinary log, not a trace"),
        (7, "a span must be a JSON object, not 7"),
    ],
)
def test_an_odd_span_is_ignored(odd: object, reason: str) -> None:
    """The other spans are judged, in a list as well as one a line."""
    rows = [json.dumps(each) for each in (SPANS[0], odd, SPANS[1])]
    for text, line in (("\n".join(rows), 2), ("[" + ",\n".join(rows) + "]", 1 if odd == 7 else 2)):
        result = replayed(text)
        assert [suspect.process for suspect in result.diagnosis.suspects] == ["b", "a"]
        assert result.recording.notes[-1].startswith(f"1 span(s) or line(s) ignored, first at line {line}: {reason}")


@pytest.mark.parametrize(
    ("odd", "reason"),
    [
        ({"kind": "SENDER"}, "kind must be one of CLIENT, CONSUMER, PRODUCER, SERVER, not 'SENDER'"),
        ({"parentId": 7}, "parentId must be a string, not 7"),
        ({"timestamp": "soon"}, "timestamp must be a time, not 'soon'"),
        ({"timestamp": -1}, "timestamp must be from 0 to "),
        ({"duration": -1}, "duration must be from 0 to "),
        ({"duration": [1]}, "duration must be a duration, not a list"),
        ({"timestamp": 4_400_000_000_000_000, "duration": 200_000_000_000_000}, "the start + duration must be from 0 to "),
        ({"localEndpoint": "a"}, "localEndpoint must be an object, not 'a'"),
        ({"localEndpoint": {"serviceName": 7}}, "serviceName must be a string, not 7"),
        ({"annotations": [{"value": "x"}]}, "an event within a span has no time"),
        ({"tags": 7}, "tags must be an object or a list, not 7"),
    ],
)  # fmt: skip
def test_an_odd_field_is_ignored(odd: dict[str, Any], reason: str) -> None:
    """A span loses only what cannot be read. A note counts it, with the first line and reason."""
    local = SPANS[1] | {"id": "3", "parentId": "2", "kind": None, "timestamp": 60, "duration": 9}
    recording = recorded("\n".join(map(json.dumps, (*SPANS, local | odd))))
    assert len(recording.events) >= 4
    assert {"b", "a"} >= {suspect.process for suspect in replay(recording).diagnosis.suspects} >= {"a"}
    assert any(note.startswith(f"1 value(s) of spans ignored, first at line 3: {reason}") for note in recording.notes)


def test_a_line_that_is_not_json_is_ignored() -> None:
    """The last line of a file may be cut off, and a line may come from another program."""
    whole, cut = json.dumps(SPANS[0]), json.dumps(SPANS[1])[:50]
    for text in (f"{whole}\n{cut}", f"{whole}\nexporter: retry {{1}}\n{cut}\n", f"# copied\n{whole}"):
        recording = recorded(text)
        assert len(recording.events) == 2
        assert f"{text.strip().count(chr(10))} span(s) or line(s) ignored" in recording.notes[-1]


@pytest.mark.parametrize("end", ["", ",", "]", ",\n]", ', {"traceId": "1'])
@pytest.mark.parametrize("indent", [None, 1])
@pytest.mark.parametrize("begin", ["[", "[[", "[{}, ["])
def test_a_list_that_does_not_end_well(begin: str, indent: int | None, end: str) -> None:
    """A program that was killed has not closed its list, and others write a last comma. At most a cut span is lost."""
    rows = ",\n".join(json.dumps(each, indent=indent) for each in SPANS)
    recording = recorded(begin + rows + end)
    assert len(recording.events) == 4
    ignored = ("traceId" in end) + ("{}" in begin)
    assert [note.partition(",")[0] for note in recording.notes] == [f"{ignored} span(s) or line(s) ignored"] * bool(
        ignored
    )


@pytest.mark.parametrize("damage", ["", "{1}", '{"traceId": "1", "id"', '{\n "traceId": "1",\n "id": 2,,\n}'])
def test_documents_of_several_lines(damage: str) -> None:
    """A damaged one, or the end of the file within one, costs no other."""
    rows = [json.dumps(each, indent=2) for each in SPANS]
    for texts in ([*rows, damage], [rows[0], damage, rows[1]]):
        recording = recorded("\n".join(texts))
        assert len(recording.events) == 4
        assert [note.partition(",")[0] for note in recording.notes] == ["1 span(s) or line(s) ignored"] * bool(damage)


def test_lines_of_text_between_spans() -> None:
    """The output of a program has other lines, too, of which some begin like JSON. However many, they are ignored."""
    lines = [
        '127.0.0.1 - - [01/Mar/2026 12:00:00] "GET / HTTP/1.1" 200 -',
        "2026-03-01 12:00:00 starts",
        "null is no id",
    ]
    texts = [*lines * 700, *(json.dumps(each, indent=4) for each in SPANS), *lines]
    recording = recorded("\n".join(("{}", *texts)))
    assert len(recording.events) == 4
    assert recording.notes[0].startswith("2104 span(s) or line(s) ignored")


def test_a_line_break_in_a_string() -> None:
    """It is no valid JSON, but some programs write it."""
    assert len(recorded(json.dumps(SPANS[0] | {"name": "SELECT\n{", "x": 1}).replace("\\n", "\n")).events) == 2


def test_a_file_of_odd_values_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    """A file with far more odd values than spans is something else, and is not read to its end."""
    monkeypatch.setattr(json_spans, "_MAX_IGNORED", 600)
    with pytest.raises(LogError, match="most values are not spans: a span must be a JSON object, not 0"):
        recorded(json.dumps(SPANS) + "\n0" * 2_000)


def test_spans_that_are_their_own_ancestors() -> None:
    """A cycle of parents gives no edges. The other spans are judged."""
    row = {"traceId": "1", "timestamp": 5}
    for cycle in (
        [row | {"id": "3", "parentId": "3"}],
        [row | {"id": "3", "parentId": "4"}, row | {"id": "4", "parentId": "3"}],
        [row | {"id": "3", "parentId": "4"}, {"traceId": "1", "id": "4", "parentId": "3"}],
    ):
        result = replayed(json.dumps([*SPANS, *cycle]))
        assert (result.diagnosis.compared, result.contradictions) == (2, 0)
        (note,) = (note for note in result.recording.notes if "ancestor" in note)
        assert note.endswith("span(s) that are their own ancestor, so the parent is unknown: no edge")
