"""``replay``, ``deskew`` and ``tail`` with folders, pipes, viewers, and outputs that fail."""

from __future__ import annotations

import gzip
import json
import os
import sys
from base64 import b64encode
from pathlib import Path
from threading import Thread
from typing import Any

import pytest

from flocktime import BACKEND
from flocktime.cli.main import main
from flocktime.replay import Limits, _reading, find_correction, slow_calls
from flocktime.replay._formats import _otlp_lines, read_spans
from tests.interpreters import run_python
from tests.replay.scenes import CLIENT, SERVER, Process, Scene

SPANS_OF_A_TRACE = 5
Capture = pytest.CaptureFixture[str]


def shop(traces: int = 30, **tags: str) -> Scene:
    """The clock of stock is 40 ms ahead."""
    scene, web = Scene(), Process("web")
    for number in range(traces):
        request = scene.span(web, None, SERVER, number * 100, number * 100 + 20, tags)
        scene.call(web, Process("cart"), request, number * 100 + 1)
        scene.call(web, Process("stock", 40), request, number * 100 + 8)
    return scene


@pytest.fixture(autouse=True)
def in_a_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def test_downloaded_traces_are_one_recording(capsys: Capture) -> None:
    """That holds for the files and for their folder, in which other files are left out."""
    scene, folder = shop(), Path("traces")
    folder.mkdir()
    for number in range(30):
        rows = slice(number * SPANS_OF_A_TRACE, (number + 1) * SPANS_OF_A_TRACE)
        (folder / f"{number}.json").write_text(scene.text(rows))
    files = [str(path) for path in folder.iterdir()]
    for name, text in (("notes.html", "<p>"), (".hidden.json", "?"), ("empty.json", "")):
        (folder / name).write_text(text)
    for paths in (files, ["traces"]):
        assert main(["replay", "--json", *paths]) == 0
        (found,) = json.loads(capsys.readouterr().out)["files"]
        assert (sorted(found["paths"]), found["wrong_clock"]["named"][0]["process"]) == (sorted(files), "stock")
    assert [row.calls for row in slow_calls([folder]).calls] == [30, 30]
    Path("corrected").mkdir()
    assert main(["deskew", "traces", "--output", "corrected"]) == 0
    assert sum(span.moved_us != 0 for span in read_spans(["corrected"])[0]) == 30


@pytest.mark.parametrize(("extra", "is_long"), [(-1, False), (1, True)])
def test_compression_does_not_change_the_choice_of_the_reader(extra: int, is_long: bool) -> None:
    """The size after decompression decides, so that a small archive does not get the slow reader."""
    data = b" " * (_reading.LONG + extra)
    Path("plain").write_bytes(data)
    Path("packed").write_bytes(gzip.compress(data))
    assert _reading.is_long(["plain"]) == _reading.is_long(["packed"]) == is_long


@pytest.mark.skipif(BACKEND == "pure", reason="long files need the compiled backend")
@pytest.mark.parametrize(
    "form", ["pipe", "beside an empty file", "with a cut first line", "compressed, with a cut line"]
)
def test_long_lines_have_no_limit(form: str, monkeypatch: pytest.MonkeyPatch, capsys: Capture) -> None:
    """The fast path reads them, and the report has the name that was given."""
    data = shop().text().encode()
    monkeypatch.setattr(_reading, "LONG", len(data) // 2)
    monkeypatch.setattr(_otlp_lines, "SMALL", len(data) // 2)
    paths = ["traces"]
    if form == "pipe":
        os.mkfifo("traces")
        Thread(target=Path("traces").write_bytes, args=(data,), daemon=True).start()
    elif form == "beside an empty file":
        Path("traces").write_bytes(data)
        Path("empty").touch()
        paths.append("empty")
    elif form == "with a cut first line":
        Path("traces").write_bytes(b'{"name": "work"}, ' * 10_000 + b"{}]}]}]}\n" + data)
    else:
        Path("traces").write_bytes(gzip.compress(data[:-100]))
    assert main(["replay", *paths]) == (2 if "empty" in paths else 0)
    report = capsys.readouterr().out
    assert report.startswith("traces\n")
    assert "not computed for long files" in report


def one_trace(source: str, *options: str) -> Any:
    Path("traces.json").write_text(source, encoding="utf-8")
    assert main(["deskew", "traces.json", "--trace", "1", "--output", "one.json", *options]) == 0
    return json.loads(Path("one.json").read_bytes())


def test_each_viewer_gets_its_shape_of_otlp(capsys: Capture) -> None:
    """The result for one viewer can be converted for the other. A line separator in a string loses no span."""
    document = one_trace(shop(typed="red\u2028shoes").text(), "--viewer", "grafana")
    scopes = [scope for batch in document["batches"] for scope in batch["instrumentationLibrarySpans"]]
    assert [scope["instrumentationLibrary"] for scope in scopes] == [{"name": "sdk"}] * SPANS_OF_A_TRACE
    span = scopes[0]["spans"][0]
    assert span["kind"] == "SPAN_KIND_SERVER"
    span["traceId"] = b64encode(bytes.fromhex(span["traceId"])).decode()  # as Tempo writes it
    span["status"] = {"code": "STATUS_CODE_ERROR"}
    groups = one_trace(json.dumps(document), "--viewer", "jaeger")["resourceSpans"]
    span = groups[0]["scopeSpans"][0]["spans"][0]
    assert (len(groups), span["traceId"], span["status"]) == (SPANS_OF_A_TRACE, f"{1:032x}", {"code": 2})
    assert main(["deskew", "traces.json", "--trace", "1", "--viewer", "zipkin"]) == 2
    assert "zipkin imports only traces in the format Zipkin v2" in capsys.readouterr().err


def test_a_trace_from_the_api_of_zipkin_is_a_flat_list() -> None:
    """The API returns a list for each trace."""
    call = {"traceId": "1", "id": "1", "timestamp": 1_790_000_000_000_123, "duration": 9}
    spans = [call | {"kind": kind, "localEndpoint": {"serviceName": kind}} for kind in ("CLIENT", "SERVER")]
    assert one_trace(json.dumps([spans, [call | {"traceId": "2"}]]), "--viewer", "zipkin") == spans


def test_an_id_in_base64_may_begin_like_a_hexadecimal_one() -> None:
    """One id in 4,096 does."""
    trace = bytes.fromhex("d31" + "7" * 29)
    Path("one.json").write_text(
        json.dumps({"traceId": b64encode(trace).decode(), "spanId": "1", "startTimeUnixNano": 5000})
    )
    assert b64encode(trace).startswith(b"0x")
    assert read_spans(["one.json"])[0][0].trace == trace.hex()


def test_attributes_may_be_nested_at_their_dots() -> None:
    """JSON columns of ClickHouse are."""
    row = {
        "TraceId": "1",
        "SpanId": "1",
        "Timestamp": 1_790_000_000_000_000_000,
        "SpanKind": "Client",
        "ServiceName": "web",
    }
    row |= {
        "SpanAttributes": {"server": {"address": "pay"}},
        "ResourceAttributes": {"k8s": {"node": {"name": "node-1"}}},
    }
    Path("rows.json").write_text(json.dumps(row))
    (span,) = read_spans(["rows.json"])[0]
    assert (span.called, span.node) == ("pay", "node-1")


@pytest.mark.parametrize("limits", [None, Limits()])
def test_tail_keeps_namespaces_apart_and_ignores_waits(limits: Limits | None, monkeypatch: pytest.MonkeyPatch) -> None:
    """A service in one namespace keeps its plain name."""
    monkeypatch.setattr(_reading, "LONG", 0)
    scene, web = Scene(), Process("web", 0, {"service.namespace": "production"})
    for number in range(40):
        namespace = "staging" if number % 2 else "production"
        stock = Process("stock", 0, {"service.namespace": namespace})
        scene.call(web, stock, None, number * 500, work_ms=150 if number % 10 == 1 else 2)
        scene.span(Process("mailer"), None, CLIENT, 0, number * 1000, {"messaging.operation.type": "receive"})
    found = slow_calls([scene.written(Path())], limits=limits)
    assert [(row.caller, row.service) for row in found.calls] == [("web", "staging/stock"), ("web", "production/stock")]


@pytest.mark.parametrize("limits", [None, Limits()])
def test_tail_names_the_worker_that_handles_a_query(limits: Limits | None, monkeypatch: pytest.MonkeyPatch) -> None:
    """A Temporal query handler starts before its client, but is still the server of the call."""
    monkeypatch.setattr(_reading, "LONG", 0)
    scene = Scene()
    query = scene.span(Process("api"), None, CLIENT, 3000, 3007, name="QueryWorkflow:state")
    scene.span(Process("worker"), query, SERVER, 0, 0, name="HandleQuery:state")
    found = slow_calls([scene.written(Path())], limits=limits)
    assert [(row.caller, row.service) for row in found.calls] == [("api", "worker")]


def test_a_single_path_is_refused() -> None:
    """Its characters are not taken for files."""
    for function in (find_correction, slow_calls):
        with pytest.raises(TypeError, match=r"such as \['traces.json'\]"):
            function("traces.json")


def test_replay_keeps_its_output_if_nothing_was_read() -> None:
    """A typing error in the input does not empty the result of an earlier run."""
    Path("merged.jsonl").write_text("earlier")
    assert main(["replay", "missing.json", "--output", "merged.jsonl"]) == 2
    assert Path("merged.jsonl").read_text() == "earlier"


def test_a_missing_output_directory_does_not_become_a_file(capsys: Capture) -> None:
    """The trailing slash shows that the user meant a directory."""
    with pytest.raises(SystemExit, match="2"):
        main(["deskew", str(shop().written(Path())), "--output", "out/"])
    assert "the directory out/ does not exist" in capsys.readouterr().err
    assert not Path("out").exists()


def test_replay_writes_text_under_any_name() -> None:
    """Only ``deskew`` compresses its output."""
    assert main(["replay", str(shop().written(Path())), "--output", "merged.gz"]) == 0
    assert Path("merged.gz").read_bytes().startswith(b'{"')


@pytest.mark.processes
@pytest.mark.skipif(sys.platform != "linux", reason="needs Linux")
@pytest.mark.parametrize("command", ["deskew", "replay"])
def test_a_failed_write(command: str) -> None:
    """It has the exit code 2, reports the path, and leaves the earlier output as it was."""
    arguments = ["-m", "flocktime", command, str(shop().written(Path()))]
    with Path("/dev/full").open("w") as full:
        assert run_python(*arguments, stdout=full, check=False).returncode == 2
    Path("output").write_text("earlier")
    limited = ["sh", "-c", 'ulimit -f 1; exec "$@"', "sh"]
    failed = run_python(*arguments, "--output", "output", prefix=limited, text=False, check=False)
    assert failed.returncode == 2
    assert b" output: File too large" in failed.stderr
    assert Path("output").read_text() == "earlier"
    assert sorted(os.listdir()) == ["output", "traces.jsonl"]  # noqa: PTH208


def test_the_chart_has_each_pair_before_and_after() -> None:
    """The pair that is out of order comes first. An SVG file has each text as a comment."""
    pytest.importorskip("matplotlib")
    assert main(["deskew", str(shop().written(Path())), "--output", "corrected", "--chart", "chart.svg"]) == 0
    chart = Path("chart.svg").read_text(encoding="utf-8")
    assert chart.count("<!-- recorded -->") == chart.count("<!-- corrected -->") == 2
    assert chart.index("from stock") < chart.index("from cart")


@pytest.mark.skipif(BACKEND == "pure", reason="the pure-Python backend has limits for all files")
def test_json_of_a_large_file_with_few_events(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """Spans with large attributes do not bring back the limit on the size of a file."""
    scene = Scene()
    for number in range(130):
        client = scene.span(Process("shop"), None, CLIENT, number, number + 0.5, {"body": "x" * 2**19})
        scene.span(Process("stock"), client, SERVER, number + 0.1, number + 0.4)
    assert main(["replay", "--json", str(scene.written(tmp_path))]) == 0
    assert json.loads(capsys.readouterr().out)["files"][0]["events"] == 520


def test_one_long_line_of_another_format_is_parsed_once(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The fast path declines the download of Zipkin without parsing it."""
    span = {"traceId": "1", "timestamp": 1_790_000_000_000_000, "duration": 5, "localEndpoint": {"serviceName": "shop"}}
    path = tmp_path / "zipkin.json"
    path.write_text(json.dumps([span | {"id": f"{number:x}"} for number in range(1, 1000)]), encoding="utf-8")
    monkeypatch.setattr(_reading, "LONG", 0)
    monkeypatch.setattr(_otlp_lines, "is_small", lambda _: False)
    monkeypatch.setattr(_otlp_lines, "documents", lambda *_: pytest.fail("the fast path has parsed the line"))
    assert main(["tail", str(path)]) == 3
