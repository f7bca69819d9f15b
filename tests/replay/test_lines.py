"""The compiled reader of OTLP lines finds what the reader in Python finds, or hands over what is unusual."""

# pytest: slow

from __future__ import annotations

import json
import random
import re
from collections import Counter
from dataclasses import asdict, replace
from typing import TYPE_CHECKING, Any

import pytest

from flocktime import BACKEND
from flocktime._backend import write_moved
from flocktime.cli.main import _parser
from flocktime.cli.replay import command as replay_command
from flocktime.cli.tail import command as tail
from flocktime.replay import Limits, Recording, ReplayResult, _reading, read_log, read_logs, replay
from flocktime.replay._formats import _otlp_lines as lines
from flocktime.replay._formats import read_spans
from flocktime.replay._formats._otlp_lines import Unsuited
from flocktime.replay._formats.json_spans import Documents
from flocktime.replay._skew.fits import Segment
from flocktime.replay._skew.messages import Messages
from flocktime.replay._skew.offsets import Offsets
from flocktime.replay._spans import record
from flocktime.replay._summary import Summary, summarise, summary_of
from flocktime.replay._tail.calls import calls_by_request, calls_in_lines
from flocktime.replay._tail.cost import Costs, costs
from tests.interpreters import environment, run_python

from .formats import TEXTS

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.skipif(BACKEND == "pure", reason="needs the compiled core")

START_NS = 1_780_000_000_000_000_000
MESSAGING = [("messaging.operation.type", "receive"), ("messaging.operation", "process"), ("messaging.system", "kafka")]


def attribute(key: str, value: object) -> dict[str, Any]:
    kind = {bool: "boolValue", int: "intValue"}.get(type(value), "stringValue")
    return {"key": key, "value": {kind: str(value) if kind == "intValue" else value}}


def requests(draw: random.Random, *, odd: bool) -> list[dict[str, Any]]:
    """Requests of a collector, one a line. In odd ones spans share ids, repeat, or are their own ancestors, for example."""
    services = [("shop", "a"), ("shop", "b"), ("stock", ""), ("", "c"), ("mail", "d")]
    clocks = {service: draw.choice([0, 0, 40_000_000, -3_000_000_000]) for service in services}
    unit = {service: draw.choice([1, 1, 1_000_000, 1_000_000_000]) for service in services}
    found = []
    earlier: list[dict[str, str]] = []
    for _ in range(draw.randrange(1, 30)):
        trace = f"{draw.getrandbits(128):032x}"
        ids = [f"{draw.getrandbits(64) | 1:016x}" for _ in range(draw.randrange(1, 12))]
        processes: dict[tuple[str, str], list[Any]] = {}
        for position, span_id in enumerate(ids):
            service = draw.choice(services)
            start = START_NS + draw.randrange(10**10) + clocks[service]
            end = start + draw.choice([0, *[draw.randrange(-(10**6), 10**9)] * 9])
            earlier.append({"traceId": trace, "spanId": span_id})
            span: dict[str, Any] = {
                "traceId": trace,
                "spanId": draw.choice(ids) if odd and draw.random() < 0.1 else span_id,
                "parentSpanId": draw.choice(["", f"{draw.getrandbits(64):016x}", *ids[: None if odd else position]]),
                "name": draw.choice(["GET /", "é\n", "", "mail receive", "poll mail"]),
                "kind": draw.randrange(6),
                "startTimeUnixNano": str(start // unit[service] * unit[service]),
                "endTimeUnixNano": str(end // unit[service] * unit[service]),
                "attributes": [
                    attribute(
                        *draw.choice(
                            [("http.response.status_code", 500), ("error", True), ("url.full", "http://mail:80/a?b")]
                        )
                    ),
                    attribute(*draw.choice([*MESSAGING, *[("other", True)] * 5])),
                ],
                "status": draw.choice([{}, {"code": 2, "message": "late"}, {"code": 1}]),
                "events": [{"timeUnixNano": str(start + 5), "name": "x"}] * draw.randrange(3),
                "links": draw.choices(earlier, k=draw.randrange(3)),
            }
            if odd and draw.random() < 0.1:
                name, value = draw.choice(
                    [("endTimeUnixNano", "0"), ("traceId", trace[16:]), ("kind", "SPAN_KIND_CLIENT"), ("flags", "?"),
                     ("startTimeUnixNano", 5 * 10**15), ("startTimeUnixNano", None), ("spanId", "?"), ("name", 5)]
                )  # fmt: skip
                span[name] = value
            processes.setdefault(service, []).extend([span] * (1 + (odd and draw.random() < 0.1)))
        found.append({"resourceSpans": [
            {"resource": {"attributes": [attribute("service.name", name), attribute("host.name", host)][: 1 + bool(host)]},
             "scopeSpans": [{"scope": {"name": "x"}, "spans": spans}]}
            for (name, host), spans in processes.items()
        ]})  # fmt: skip
    return found


def write(path: Path, documents: list[Any]) -> None:
    path.write_text("".join(json.dumps(each) + "\n" for each in documents))


def compared(path: Path, found: Summary, *, reasons: bool = True) -> None:
    """Check that the reader in Python says the same, with the same reasons for what it ignores if these matter."""
    expected = replay(read_log(path))
    assert isinstance(expected, ReplayResult)
    recording, wall = expected.recording, expected.by_wall_clock
    assert found.processes == sorted(recording.processes)
    assert (found.events, found.edges) == (len(recording.events), len(recording.edges))
    assert found.messages == sum(edge.is_message for edge in recording.edges)
    assert found.largest_us == wall.largest_us
    assert +found.inverted == Counter(edge.kind.value for edge in wall.inverted)
    shown = "" if reasons else r", first at .*"
    assert sorted(re.sub(shown, "", note) for note in found.notes) == sorted(
        re.sub(shown, "", note) for note in recording.notes
    )
    words, expected_words = (re.findall(r"[^ ,]+", str(each.diagnosis)) for each in (found, expected))
    assert sorted(words) == sorted(expected_words)  # processes may be in another order
    assert found.evidence == recording.evidence


@pytest.mark.parametrize("odd", [False, True])
def test_both_readers_agree(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, odd: bool, campaign: bool) -> None:
    """They find the same events, edges, inversions and wrong clocks in random traces, and ignore the same."""
    monkeypatch.setattr(lines, "SMALL", 0)  # hand lines over, not whole files
    path = tmp_path / "spans.jsonl"
    for seed in range(400) if campaign else (*range(12), 134):  # 134: either four clocks are wrong, or three of them
        draw = random.Random(seed)
        write(path, requests(draw, odd=False) + requests(draw, odd=odd))
        ((files, found),) = summarise([path])
        assert files == [str(path)]
        compared(path, found)


@pytest.mark.parametrize("name", [name for name, text in TEXTS.items() if text[1] != "\n"])
def test_both_readers_agree_on_other_formats(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, name: str) -> None:
    """The lines of any format may follow those of a collector."""
    monkeypatch.setattr(lines, "SMALL", 0)
    path = tmp_path / "spans.jsonl"
    write(path, requests(random.Random(2), odd=False))
    with path.open("a") as file:
        file.write(TEXTS[name])
    ((_, found),) = summarise([path])
    compared(path, found)


def damaged(draw: random.Random, line: bytes) -> bytes:
    """A line in which some bytes are missing, repeated or others."""
    changed = bytearray(line)
    for _ in range(draw.choice([1, 1, 1, 2, 3])):
        at = draw.randrange(len(changed))
        others = draw.choice([b"", changed[at : at + 5], *b'" \\ { } [ ] , : 0 - e \0 \xff \\u0041 null'.split(b" ")])
        changed[at : at + draw.choice([0, 1, 1, 3])] = others
    return bytes(changed)


def test_both_readers_agree_on_damaged_lines(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, campaign: bool) -> None:
    """They read the same of lines in which bytes have changed, and ignore the rest.

    The reader in Python may find the reason on the next line, if a bracket is missing.
    """
    monkeypatch.setattr(lines, "SMALL", 0)
    path = tmp_path / "spans.jsonl"
    for seed in range(800 if campaign else 20):
        draw = random.Random(seed)
        texts = [json.dumps(each, ensure_ascii=seed % 2 == 0).encode() for each in requests(draw, odd=False) * 3]
        texts[1:-1:3] = [damaged(draw, line) for line in texts[1:-1:3]]
        path.write_bytes(b"\n".join(texts) + b"\n")
        ((_, found),) = summarise([path])
        compared(path, found, reasons=False)


@pytest.mark.parametrize("first", ["\ufeff", "starting {}\n", '{"resourceLogs": []}\n' * 3])
def test_a_file_of_any_size_may_begin_with_an_odd_line(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, first: str
) -> None:
    """A byte order mark, words of a program, or another signal. A file with other spans or without any is something else."""
    monkeypatch.setattr(lines, "SMALL", 0)
    path, other = tmp_path / "spans.jsonl", tmp_path / "other"
    write(path, requests(random.Random(2), odd=False))
    path.write_text(first + path.read_text(encoding="utf-8"), encoding="utf-8")
    ((_, found),) = summarise([path])
    compared(path, found)
    for text in ('{"traceId": "1", "id": "2", "timestamp": 5}\n', "x\n" * (lines.LEADING + 1)):
        other.write_text(text + path.read_text(encoding="utf-8"), encoding="utf-8")
        with pytest.raises(Unsuited):
            summarise([other])


def test_a_line_that_was_cut_off_is_ignored(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A collector that is killed leaves half a line. The note tells its number."""
    monkeypatch.setattr(lines, "SMALL", 0)
    path = tmp_path / "spans.jsonl"
    texts = [json.dumps(each) for each in requests(random.Random(2), odd=False)]
    path.write_text("\n".join((*texts, texts[0][:200], texts[1], "")))
    ((_, found),) = summarise([path])
    assert f"1 span(s) or line(s) ignored, first at {path}:{len(texts) + 1}: invalid JSON" in " ".join(found.notes)


@pytest.mark.parametrize("start", ["{\n", "[\n{\n", "[{\r\n", '{"data": [\n{', '{"version": 1,\n'])
def test_indented_json_is_not_called_invalid(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, start: str) -> None:
    """Beside a large file, its lines are ignored. The note names the remedy, however the first line ends."""
    monkeypatch.setattr(lines, "SMALL", 0)
    large, indented = tmp_path / "spans.jsonl", tmp_path / "download.json"
    write(large, requests(random.Random(2), odd=False))
    end = "]" * start.count("[") + "}" * (start.count("{") - 1)
    indented.write_text(f'{start}  "resourceSpans": []\n}}{end}\n')
    json.loads(indented.read_text())
    _, notes = calls_in_lines([large, indented])
    (note,) = (note for note in notes if f"{indented}:1:" in note)
    assert "jq -c" in note
    assert "invalid" not in note


@pytest.mark.parametrize("odd", [False, True])
def test_both_readers_find_the_same_calls(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, odd: bool, campaign: bool
) -> None:
    """Slow calls cost the same, to the microsecond."""
    monkeypatch.setattr(lines, "SMALL", 0)
    path = tmp_path / "spans.jsonl"
    for seed in range(400 if campaign else 12):
        draw = random.Random(seed)
        write(path, requests(draw, odd=False) + requests(draw, odd=odd))
        found, notes = calls_in_lines([path])
        spans, expected_notes, _ = read_spans([path])
        assert notes == expected_notes
        assert by_name(costs(found)) == by_name(costs(calls_by_request(spans)))


def test_files_with_common_traces_are_one_recording(tmp_path: Path, campaign: bool) -> None:
    """The same files form a recording as for the reader in Python, which takes the others apart."""
    for seed in range(200 if campaign else 6):
        draw = random.Random(seed)
        paths = [tmp_path / f"{number}.jsonl" for number in range(4)]
        documents = requests(draw, odd=False) + requests(draw, odd=False)
        for number, path in enumerate(paths):
            write(path, [*requests(draw, odd=False), *(draw.sample(documents, 1) if number % 2 else [])])
        expected = read_logs(paths)
        found = summarise(paths)
        assert sorted(files for files, _ in found) == sorted(files for files, _ in expected)
        events = {files[0]: len(each.events) for files, each in expected if isinstance(each, Recording)}
        assert {files[0]: each.events for files, each in found} == events


@pytest.mark.parametrize("error", [KeyboardInterrupt, ZeroDivisionError])
def test_progress_can_end_the_reading(tmp_path: Path, error: type[BaseException]) -> None:
    """What the callback raises is raised at once, from whichever thread."""
    path = tmp_path / "spans.jsonl"
    write(path, requests(random.Random(1), odd=False) * 200)
    called = []

    def on_read(size: int) -> None:
        called.append(size)
        raise error

    with pytest.raises(error):
        summarise([path], on_read)
    assert len(called) == 1


def test_other_files_are_read_in_the_usual_way(tmp_path: Path) -> None:
    """So are small files with an odd line, for which nothing may change."""
    path = tmp_path / "spans.json"
    documents = requests(random.Random(1), odd=False)
    for text in ("", "[]", json.dumps(documents[0], indent=1), json.dumps(documents[0]) + "\n{"):
        path.write_text(text)
        with pytest.raises(Unsuited):
            summarise([path])


def run(command: Any, *arguments: object) -> int:
    name = command.__name__.split(".")[-2]
    options = _parser(name).parse_args([name, *map(str, arguments)])
    return int(options.run(options))


def test_commands_read_lines_without_limits(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """They print what they print for small files, without timestamps. A limit that is given still refuses."""
    path = tmp_path / "spans.jsonl"
    write(path, requests(random.Random(7), odd=False))

    def printed(command: Any, *arguments: object) -> str:
        run(command, *arguments, path)
        return capsys.readouterr().out

    usual = [printed(replay_command), printed(tail), json.loads(printed(replay_command, "--json"))]
    monkeypatch.setattr(_reading, "LONG", 0)
    skipped = "not computed for long files, unless you give --output or --json"
    assert printed(replay_command) == re.sub(r"(?<=  by timestamp   ).*", skipped, usual[0])
    assert printed(tail) == usual[1]
    assert json.loads(printed(replay_command, "--json")) == usual[2]
    monkeypatch.setattr(replay_command, "Limits", lambda: Limits(max_events=3))
    ((found,), (expected,)) = (each["files"] for each in (json.loads(printed(replay_command, "--json")), usual[2]))
    assert found == expected | {"by_timestamp": None}
    for command in (replay_command, tail):
        monkeypatch.undo()
        assert run(command, "--max-events", 3, path) == 2


class Writer(lines.Lines):
    """Writes a file with the times that ``Offsets.by_ns`` says."""

    def __init__(self, path: Path, summary: Summary, offsets: Offsets) -> None:
        super().__init__([path])
        self.names |= {key: number for number, key in enumerate(summary.names, 1)}
        self.processes, self.offsets = ["", *summary.names.values()], offsets
        self.written: list[bytes] = []
        moves = {
            number: offsets.moves[process] for number, process in enumerate(self.processes) if process in offsets.moves
        }
        is_constant = {number: len(pieces) == 1 and not pieces[0].slope for number, pieces in moves.items()}
        write_moved(self, {n: self.by_us(n, "", 0) if is_constant[n] else None for n in moves})

    def name(self, span: Any) -> Any:
        return span.origin

    def write(self, data: bytes) -> None:
        self.written.append(data)

    def by_us(self, process: int, trace: str, start_us: int) -> int:
        return round(self.offsets.by_ns(self.processes[process], trace, start_us * 1000) / 1000)

    def moved(self, number: int, line: bytes) -> bytes:
        return b"%d: %s" % (number, line)


def test_the_writer_moves_the_spans_of_wrong_clocks(tmp_path: Path) -> None:
    """Start, end and events move together, as ``Offsets.by_ns`` says. A mark restores the recorded times. Other lines stay."""
    path = tmp_path / "spans.jsonl"
    for seed in range(40):
        draw = random.Random(seed)
        write(path, [*requests(draw, odd=False), "odd"])
        ((_, summary),) = summarise_all(path)
        middle = START_NS + 5 * 10**9
        pieces = [Segment(middle, middle + 10**10, 7_000_000, 0, 0, 0)]
        offsets = Offsets({
            process: [Segment(START_NS, middle, draw.randrange(-(10**9), 10**9), draw.choice([0, 1e-5]), 0, 0),
                      *draw.choice([pieces, []])]
            for process in draw.sample(summary.processes, k=draw.randrange(len(summary.processes)))
        })  # fmt: skip
        *before, _ = path.read_bytes().splitlines()
        *after, last = b"".join(Writer(path, summary, offsets).written).splitlines()
        assert last == b'%d: "odd"' % (len(before) + 1)
        for old_line, new_line in zip(before, after, strict=True):
            moved = 0
            for old, new in zip(spans_of(old_line), spans_of(new_line), strict=True):
                by_ns = offsets.by_ns(summary.names[old.origin], old.trace, old.start_us * 1000)
                moved += by_ns != 0
                assert new.moved_us == round(by_ns / 1000)
                assert replace(new, moved_us=0) == old
            assert moved or new_line == old_line
        path.write_bytes(b"\n".join((*after, b'{"odd":1,' + after[0][1:])))
        ((_, found),) = summarise_all(path)
        compared(path, found)  # also the number of moved spans


def test_both_readers_keep_the_same_messages(tmp_path: Path) -> None:
    """The check of a correction, and the choice of a segment near a step, see every message with its trace."""
    path = tmp_path / "spans.jsonl"
    for seed in range(20):
        write(path, requests(random.Random(seed), odd=False))
        found, expected = Messages(), Messages()
        summary_of([path], messages=found)
        record("", read_spans([path])[0], expected.add)
        assert found.by_pair.keys() == expected.by_pair.keys()
        assert all(sorted(found.each(pair)) == sorted(expected.each(pair)) for pair in expected.by_pair)


def summarise_all(path: Path) -> Any:
    """Summarise a small file although it has odd lines."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(lines, "SMALL", 0)
        return summarise([path])


def spans_of(line: bytes) -> list[Any]:
    return list(Documents("").read(json.loads(line), 1))


def by_name(found: Costs) -> dict[str, Any]:
    """The costs without the order of callers and services."""
    callers = {caller.name: caller for caller in found.callers}
    return {**asdict(found), "callers": {name: asdict(caller) for name, caller in callers.items()}}


def test_deskew_without_threads(tmp_path: Path) -> None:
    """If the reader cannot start a thread, the command writes the same spans."""
    path = tmp_path / "traces.jsonl"
    path.write_text("".join(json.dumps(request) + "\n" for request in requests(random.Random(1), odd=False)))
    command = ["-P", "-m", "flocktime", "deskew", str(path), "--output"]
    run_python(*command, str(tmp_path / "with"))
    # No machine can allocate a stack of this size.
    run_python(*command, str(tmp_path / "without"), env=environment(RUST_MIN_STACK=str(2**60)))
    assert (tmp_path / "without").read_bytes() == (tmp_path / "with").read_bytes() != b""
