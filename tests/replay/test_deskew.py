"""``flocktime deskew``: the corrected file is the same file, but for the times of wrong clocks."""

# pytest: slow

from __future__ import annotations

import gzip
import json
import os
import re
from base64 import b64encode
from threading import Thread
from typing import TYPE_CHECKING, Any

import pytest

from flocktime.cli.main import _parser
from flocktime.replay import read_log
from flocktime.replay._formats import read_spans
from flocktime.replay._formats.json_documents import DECODER
from flocktime.replay._formats.json_spans import places
from flocktime.replay._skew.evidence import Evidence, Process
from flocktime.replay._skew.fits import Segment
from flocktime.replay._skew.offsets import Offsets
from flocktime.replay.deskew import Correction
from tests.replay.systems import MS, SECOND, Clock, System

if TYPE_CHECKING:
    from pathlib import Path

KINDS = ["", "", "SERVER", "CLIENT", "PRODUCER", "CONSUMER"]


def run(*arguments: object) -> int:
    options = _parser("deskew").parse_args(["deskew", *map(str, arguments)])
    return int(options.run(options))


def ids(system: System) -> dict[int, str]:
    return {id(span): f"{number:016x}" for number, span in enumerate(system.spans, 1)}


def as_otlp(system: System) -> str:
    """One request a line, as the file exporter of the collector writes them."""
    number = ids(system)
    lines = []
    for span in system.spans:
        start, end = span.start_ns // 1000 * 1000, span.end_ns // 1000 * 1000
        found = {"traceId": f"{int(span.trace, 16) + 1:032x}", "spanId": number[id(span)], "kind": KINDS.index(span.kind),
                 "parentSpanId": number[id(span.parent)] if span.parent else "", "startTimeUnixNano": str(start),
                 "endTimeUnixNano": str(end), "events": [{"timeUnixNano": str(start + 5000), "name": "é"}]}  # fmt: skip
        service = {"attributes": [{"key": "service.name", "value": {"stringValue": span.host}}]}
        lines.append(json.dumps({"resourceSpans": [{"resource": service, "scopeSpans": [{"spans": [found]}]}]}))
    return "\n".join(lines) + "\n"


def as_zipkin(system: System) -> str:
    """One document in which each span has lines of its own."""
    number = ids(system)
    return json.dumps(
        [
            {"traceId": f"{int(span.trace, 16) + 1:016x}", "id": number[id(span)], "kind": span.kind,
             **({"parentId": number[id(span.parent)]} if span.parent else {}), "timestamp": span.start_ns // 1000,
             "duration": max(1, (span.end_ns - span.start_ns) // 1000), "localEndpoint": {"serviceName": span.host},
             "annotations": [{"timestamp": span.start_ns // 1000 + 5, "value": "x"}], "tags": {"timestamp": "7"}}
            for span in system.spans
        ],
        indent=2,
    )  # fmt: skip


def as_jaeger(system: System) -> str:
    """What "Download JSON" in the user interface writes."""
    number = ids(system)
    traces: dict[str, list[Any]] = {}
    for span in system.spans:
        trace = f"{int(span.trace, 16) + 1:016x}"
        parent = [{"refType": "CHILD_OF", "traceID": trace, "spanID": number[id(span.parent)]}] if span.parent else []
        traces.setdefault(trace, []).append(
            {"traceID": trace, "spanID": number[id(span)], "references": parent, "startTime": span.start_ns // 1000,
             "duration": (span.end_ns - span.start_ns) // 1000, "processID": span.host, "warnings": None,
             "logs": [{"timestamp": span.start_ns // 1000 + 5, "fields": []}],
             "tags": [{"key": "span.kind", "type": "string", "value": span.kind.lower()}]}
        )  # fmt: skip
    processes = {host: {"serviceName": host} for host in {span.host for span in system.spans}}
    data = [{"traceID": trace, "spans": spans, "processes": processes} for trace, spans in traces.items()]
    return json.dumps({"data": data}, separators=(",", ":"))


FORMS = {"otlp": as_otlp, "zipkin": as_zipkin, "jaeger": as_jaeger}


def in_parts(system: System) -> dict[str, list[Any]]:
    """Documents that hold one span each, and say of which process it is."""
    requests = [json.loads(line) for line in as_otlp(system).splitlines()]
    elements = [request["resourceSpans"][0] for request in requests]
    spans = [span for trace in json.loads(as_jaeger(system))["data"] for span in trace["spans"]]
    rows = [{"_source": span | {"process": {"serviceName": span["processID"]}}} for span in spans]
    return {
        "OpenTelemetry for Java": elements,
        "API of Jaeger": [{"result": request} for request in requests],
        "files of Jaeger": [
            {"spans": [span | {"processID": "p1"}], "processes": {"p1": {"serviceName": span["processID"]}}}
            for span in spans
        ],
        "elasticdump": rows,
        "several formats": [each for each in elements if "stock" in str(each["resource"])]
        + [row for row in rows if row["_source"]["processID"] != "stock"],
    }


def shown_us(path: Path) -> dict[str, tuple[int, int, int]]:
    """The start, the end and the event of each span, as the file shows them."""
    spans, _, _ = read_spans([path])
    return {
        span.id: (
            (span.start_us or 0) + span.moved_us,
            (span.end_us or 0) + span.moved_us,
            span.annotations[0][0] + span.moved_us,
        )
        for span in spans
    }


@pytest.mark.parametrize("form", FORMS)
def test_a_recording_with_right_clocks_keeps_its_bytes(form: str, tmp_path: Path) -> None:
    """Nothing is changed without evidence, in no format."""
    source, target = tmp_path / "traces.json", tmp_path / "corrected.json"
    source.write_text(FORMS[form](System(seed=3, late=0.1).run(60, 60)), encoding="utf-8")
    assert run(source, "--output", target) == 0
    assert target.read_bytes() == source.read_bytes()


@pytest.mark.parametrize("form", FORMS)
def test_only_the_times_of_the_wrong_clock_change(
    form: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """All times of a span move together, by nearly the error of its clock. Marks restore the input, and a second run is idle."""
    system = System(seed=5, clocks={"stock": Clock(offset_ns=300 * MS)}).run(80, 60)
    source, target, again = (tmp_path / name for name in ("traces.json", "corrected.json", "again.json"))
    source.write_text(FORMS[form](system), encoding="utf-8")
    assert run(source, "--output", target) == 0
    assert re.search(r"stock was (299|300)\.\d+ ms ahead", capsys.readouterr().err)
    before, after = shown_us(source), shown_us(target)
    number = ids(system)
    for span in system.spans:
        moved = {new - old for old, new in zip(before[number[id(span)]], after[number[id(span)]], strict=True)}
        assert len(moved) == 1
        (by_us,) = moved
        assert abs(by_us + 300_000) < 2_000 if span.host == "stock" else by_us == 0
    recorded, restored = (read_spans([path])[0] for path in (source, target))
    assert [(each.key, each.start_us, each.end_us, each.annotations) for each in recorded] == [
        (each.key, each.start_us, each.end_us, each.annotations) for each in restored
    ]
    moved = sum(span.host == "stock" for span in system.spans)
    assert (
        f"{moved} span(s) moved by deskew or Jaeger: this report is about the times before that correction"
        in read_log(target).notes
    )
    assert run(target, "--output", again) == 0
    assert again.read_bytes() == target.read_bytes()
    source.write_bytes(source.read_bytes().replace(b"\n", b"\r\n"))  # as Windows ends lines
    assert run(source, "--output", again) == 0
    assert again.read_bytes() == target.read_bytes().replace(b"\n", b"\r\n")


@pytest.mark.parametrize(
    "attributes",
    [
        None,
        [],
        [{"key": "x", "value": {"stringValue": "{"}}],
        [{"value": {"stringValue": "GET"}, "key": "x"}],
        [{"value": {"kvlistValue": {"values": [{"key": "a"}]}}, "key": "x"}],
    ],
)
def test_other_attributes_stay_as_they_are(attributes: Any, tmp_path: Path) -> None:
    """In whatever form and order they are written, the file remains valid, and no object has a name twice."""
    system = System(seed=5, clocks={"stock": Clock(offset_ns=300 * MS)}).run(20, 60)
    source, target = tmp_path / "traces.json", tmp_path / "corrected.json"
    source.write_text(as_otlp(system).replace('"events"', f'"attributes": {json.dumps(attributes)}, "events"'))
    assert run(source, "--output", target) == 0
    marks = 0
    for line in target.read_text().splitlines():
        (place,) = places(DECODER.decode(line))
        found = place.value["attributes"] or []
        others = [each for each in found if each["key"] != "flocktime.moved_by_ns"]
        assert others == (attributes or [])
        marks += len(found) - len(others)
    assert marks == sum(span.host == "stock" for span in system.spans)


@pytest.mark.parametrize("offset_ns", [-2 * SECOND, 4 * SECOND, 0])
def test_a_clock_that_was_set_has_several_corrections(offset_ns: int, tmp_path: Path) -> None:
    """No span of a right clock moves, also not near the moment of the change, nor if the clock shows some times twice."""
    step_ns = -offset_ns or -5 * SECOND
    system = System(seed=8, clocks={"stock": Clock(offset_ns, steps=((30, step_ns),))}).run(300, 60)
    source, target = tmp_path / "traces.json", tmp_path / "corrected.json"
    source.write_text(as_otlp(system), encoding="utf-8")
    assert run(source, "--output", target) == 0
    before, after, number = shown_us(source), shown_us(target), ids(system)
    wrong = 0
    for span in system.spans:
        by_us = after[number[id(span)]][0] - before[number[id(span)]][0]
        assert span.error_ns or not by_us
        wrong += abs(by_us * 1000 + span.error_ns) > MS
    assert wrong <= len(system.spans) // 100


def test_several_files_are_one_recording(tmp_path: Path) -> None:
    """Each file keeps its name, and its compression."""
    system = System(seed=5, clocks={"stock": Clock(offset_ns=300 * MS)}).run(80, 60)
    lines = as_otlp(system).splitlines(keepends=True)
    parts = [tmp_path / "one.json", tmp_path / "two.json.gz"]
    parts[0].write_text("".join(lines[::2]))
    parts[1].write_bytes(gzip.compress("".join(lines[1::2]).encode()))
    assert run(*parts) == 2  # where to?
    folder = tmp_path / "corrected"
    folder.mkdir()
    assert run(*parts, "--output", folder) == 0
    whole = tmp_path / "whole.json"
    whole.write_text("".join(lines))
    assert run(whole, "--output", tmp_path / "whole-corrected.json") == 0
    found = shown_us(folder / "one.json") | shown_us(folder / "two.json.gz")
    assert found == shown_us(tmp_path / "whole-corrected.json")


@pytest.mark.parametrize("form", FORMS)
def test_one_trace_is_one_document(form: str, tmp_path: Path) -> None:
    """``--trace`` writes the spans of one trace with the times that they have in the whole corrected file."""
    system = System(seed=5, clocks={"stock": Clock(offset_ns=300 * MS)}).run(80, 60)
    source, target, all_of_them = (tmp_path / name for name in ("traces.json", "one.json", "all.json"))
    source.write_text(FORMS[form](system), encoding="utf-8")
    trace = read_spans([source])[0][0].trace
    assert run(source, "--trace", trace.upper(), "--output", target) == 0
    assert run(source, "--output", all_of_them) == 0
    json.loads(target.read_bytes())
    of_trace = {span.id for span in read_spans([source])[0] if span.trace == trace}
    corrected = shown_us(all_of_them)
    assert shown_us(target) == {each: corrected[each] for each in of_trace}


def test_one_trace_of_many_documents(tmp_path: Path) -> None:
    """All its spans are in the document, each with its own process."""
    source, target = tmp_path / "traces.json", tmp_path / "one.json"
    for form, documents in in_parts(System(seed=5).run(20, 60)).items():
        source.write_text("\n".join(map(json.dumps, documents)), encoding="utf-8")
        spans = read_spans([source])[0]
        trace = spans[0].trace[-16:]
        assert run(source, "--trace", trace, "--output", target) == 0
        json.loads(target.read_bytes())
        found = {(span.id, span.service) for span in read_spans([target])[0]}
        assert found == {(span.id, span.service) for span in spans if span.trace[-16:] == trace}, form
        assert len({service for _, service in found}) > 1


def test_a_trace_is_found_in_every_spelling(tmp_path: Path) -> None:
    """Its id may be in base64. Reports without a start belong to it, and others without an id do not matter."""
    source, target = tmp_path / "traces.json", tmp_path / "one.json"
    trace = "4d1f00c2a97be3510000000000ff00fb"
    in_base64 = b64encode(bytes.fromhex(trace)).decode()
    spans = [{"traceId": in_base64, "id": "1", "timestamp": 5}, {"traceId": trace, "id": "1", "tags": {}},
             {"traceId": "no id", "id": "1", "timestamp": 5}, {"traceId": "77", "id": "2", "timestamp": 5}]  # fmt: skip
    for text in (json.dumps(spans), "\n".join(map(json.dumps, spans))):
        source.write_text(text, encoding="utf-8")
        assert run(source, "--trace", f"0x{trace.upper()}", "--output", target) == 3  # a single clock
        assert json.loads(target.read_text()) == spans[:2]


def test_a_reference_decides_which_of_two_clocks_is_right(tmp_path: Path) -> None:
    """The clock that the user names stays, even if all others disagree with it."""
    system = System(seed=5, clocks={"stock": Clock(offset_ns=300 * MS)}).run(80, 60)
    source, target = tmp_path / "traces.json", tmp_path / "corrected.json"
    source.write_text(as_zipkin(system), encoding="utf-8")
    assert run(source, "--reference", "stock", "--output", target) == 0
    before, after = shown_us(source), shown_us(target)
    for span in system.spans:
        if span.host == "stock":
            assert before[ids(system)[id(span)]] == after[ids(system)[id(span)]]


def test_a_file_that_jaeger_has_corrected(tmp_path: Path) -> None:
    """The result does not depend on the times that Jaeger has invented, also if it has moved starts alone."""
    source, target = tmp_path / "traces.json", tmp_path / "corrected.json"
    document = json.loads(as_jaeger(System(seed=5, clocks={"stock": Clock(offset_ns=300 * MS)}).run(40, 60)))
    spans = {span["spanID"]: span for trace in document["data"] for span in trace["spans"]}

    def corrected() -> list[tuple[int, int]]:
        source.write_text(json.dumps(document), encoding="utf-8")
        assert run(source, "--output", target) == 0
        traces = json.loads(target.read_text())["data"]
        return [(span["startTime"], span["duration"]) for trace in traces for span in trace["spans"]]

    expected = corrected()
    for span in spans.values():
        parent = spans[span["references"][0]["spanID"]] if span["references"] else span
        if span["processID"] == "stock" != parent["processID"]:
            by_us = parent["startTime"] + (parent["duration"] - span["duration"]) // 2 - span["startTime"]
            span["startTime"] += by_us
            span["duration"] = (span["duration"] - by_us) % 2**64
            span["logs"][0]["timestamp"] += by_us
            span["warnings"] = [f"This span's timestamps were adjusted by {by_us}µs"]
    assert corrected() == expected


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_all_else_in_a_log_stays(encoding: str, tmp_path: Path) -> None:
    """Lines of text, backslashes, line ends, damaged documents, and the encoding are those of the input."""
    log, corrected = tmp_path / "log", tmp_path / "corrected"
    system = System(seed=5, clocks={"stock": Clock(offset_ns=300 * MS)}).run(80, 60)
    others = ["  .\\  ___ é", "127.0.0.1 - - GET /", "", '{"cut": [1', "\t[12:00] starts\\x"]
    documents = [json.dumps([span]) for span in json.loads(as_zipkin(system))]
    texts = [*others, *(f"INFO - {each}" for each in documents), *others]
    log.write_bytes("\r\n".join(texts).encode(encoding))
    assert run(log, "--output", corrected) == 0
    written = corrected.read_bytes().decode(encoding).split("\r\n")
    assert written[: len(others)] == written[-len(others) :] == others
    assert written != texts
    assert len(written) == len(texts)
    assert all(len(text) <= len(each) for text, each in zip(texts, written, strict=True))


def test_links_pipes_and_other_files_remain(tmp_path: Path) -> None:
    """The output goes to where a link or a pipe leads. Only the named file is written. The input may be a pipe, too."""
    system = System(seed=5, clocks={"stock": Clock(offset_ns=300 * MS)}).run(20, 60)
    source, target, link, other = (tmp_path / name for name in ("traces.json", "corrected", "link", "link.part"))
    source.write_text(as_zipkin(system), encoding="utf-8")
    assert run(source, "--output", target) == 0
    corrected = target.read_bytes()
    target.write_bytes(b"old")
    other.write_bytes(b"kept")
    link.symlink_to(target)
    pipes = tmp_path / "in", tmp_path / "out"
    found: list[bytes] = []
    for pipe in pipes:
        os.mkfifo(pipe)
    threads = [
        Thread(target=lambda: pipes[0].write_bytes(source.read_bytes())),
        Thread(target=lambda: found.append(pipes[1].read_bytes())),
    ]
    for thread in threads:
        thread.start()
    assert run(source, "--output", link) == run(pipes[0], "--output", pipes[1]) == 0
    for thread in threads:
        thread.join()
    assert link.is_symlink()
    assert other.read_bytes() == b"kept"
    assert target.read_bytes() == found[0] == corrected != source.read_bytes()


@pytest.mark.parametrize(
    ("arguments", "reason"),
    [
        (["traces.json", "--output", "traces.json"], "would overwrite the input"),
        (["traces.json", "--output", "."], "is a directory: for one input file or --trace, pass a file name"),
        (["traces.json", "--reference", "nobody"], "no process or clock of the recording has the name 'nobody'"),
        (["traces.json", "--reference", "stok"], "has the name 'stok'; did you mean stock?"),
        (["traces.json", "--trace", "abc"], "no span has the trace id"),
        (["missing.json"], "No such file"),
        (["traces.json", "--output", "x" * 300], "File name too long"),
        (["traces.json", "--output", "missing/traces.json"], "the directory missing does not exist"),
        (["traces.json", "traces.json", "--output", "/"], "several files are called traces.json"),
    ],
)
def test_what_cannot_be_done_is_refused(
    arguments: list[str],
    reason: str,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    """Nothing is written, and the input stays."""
    monkeypatch.chdir(tmp_path)
    source = tmp_path / "traces.json"
    source.write_text(as_zipkin(System(seed=5).run(20, 60)), encoding="utf-8")
    content = source.read_bytes()
    assert run(*arguments) == 2
    output = capsys.readouterr()
    assert reason in output.err
    assert not output.out
    assert [*tmp_path.iterdir()] == [source]
    assert source.read_bytes() == content


def test_the_report_says_how_a_clock_has_changed() -> None:
    """It names a drift, and does not call all spans of a clock moved if that was right until it was set."""
    right, drifts = Segment(0, SECOND, 0, 0, -MS, MS), Segment(SECOND, 9 * SECOND, 20 * MS, -50e-6, 19 * MS, 21 * MS)
    correction = Correction(Offsets({"stock": [right, drifts]}), Evidence({"stock": Process(spans=9)}), {})
    assert correction.report() == [
        "stock was right then 20.000 ms behind at first, gaining 50.0 ppm",
        "up to 9 of 9 spans moved",
    ]


def test_an_error_names_the_pipe(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """It does not name the temporary copy, which no longer exists."""
    pipe = tmp_path / "pipe"
    os.mkfifo(pipe)
    writer = Thread(target=pipe.write_text, args=("no traces",))
    writer.start()
    assert run(pipe) == 2
    writer.join()
    assert f"{pipe}:1: unknown format" in capsys.readouterr().err
