"""``flocktime merge`` with logs as services write them, and as people save them."""

from __future__ import annotations

import bz2
import gzip
import io
import json
import lzma
import random
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from flocktime import Timestamp
from flocktime._logs import files
from flocktime.cli.main import main
from tests.logs.samples import at_us, text_of

Merge = Callable[..., tuple[int, bytes, str]]

#: For each format, a line from its timestamp and message.
FORMATS: dict[str, Callable[[str, str], str]] = {
    "start": lambda at, text: f"{at} INFO {text}",
    "middle": lambda at, text: f"2026-11-23 02:13:20,123 INFO [{at}] {text}",
    "after the level": lambda at, text: f"WARNING:shop.stock:{at}:{text}",
    "after a name": lambda at, text: f"Orders: {at} {text}",
    "end": lambda at, text: f"INFO {text} {at}",
    "colours": lambda at, text: f"\x1b[32m{at}\x1b[0m INFO {text}",
    "json": lambda at, text: json.dumps({"message": text, "level": "info", "flocktime": at}),
    "json with another name": lambda at, text: json.dumps({"msg": text, "hlc": at}, separators=(",", ":")),
    "nested json": lambda at, text: json.dumps({"text": text, "record": {"extra": {"flocktime": at}}}),
    "json with headers": lambda at, text: json.dumps(
        {"headers": {"flocktime": at_us(-9).to_hex()}, "m": text, "flocktime": at}
    ),
    "logfmt": lambda at, text: f"level=info msg={json.dumps(text)} flocktime={at}",
    "logfmt with another name": lambda at, text: f"level=info ts={at} msg={json.dumps(text)}",
    "structlog's console": lambda at, text: f"2026-11-23 02:13:20 [info     ] {text}    flocktime={at} left=3",
}
#: For each wrapper, a line from its source and text.
WRAPPERS: dict[str, Callable[[str, str], str]] = {
    "none": lambda source, line: line,
    "docker's file": lambda source, line: json.dumps({"log": f"{line}\n", "stream": "stderr"}, separators=(",", ":")),
    "docker logs -t": lambda source, line: f"2026-11-23T02:13:20.123456789Z {line}",
    "containerd": lambda source, line: f"2026-11-23T02:13:20.123456789+01:00 stderr F {line}",
    "compose": lambda source, line: f"{source}-1  | {line}",
    "kubectl": lambda source, line: f"[pod/{source}-7d4b9c-x2x5q/app] {line}",
    "kubectl with times": lambda source, line: f"[pod/{source}/app] 2026-11-23T02:13:20.123456789Z {line}",
    "journal": lambda source, line: f"Nov 23 02:13:20 host-1 {source}[712]: {line}",
    "journal with iso": lambda source, line: f"2026-11-23T02:13:20+0000 host-1 {source}[712]: {line}",
    "journal as json": lambda source, line: json.dumps({"__CURSOR": "s=1", "_PID": source, "MESSAGE": line}),
}
WITH_SOURCES = ["compose", "kubectl", "kubectl with times", "journal", "journal with iso", "journal as json"]


def record(form: str, number: int, draw: random.Random, as_text: Callable[[Timestamp], str] = str) -> list[str]:
    """The lines of a record. Its message and its traceback may mention earlier timestamps and a trace id."""
    old = as_text(at_us(-draw.randrange(10, 1000)))
    mention = draw.choice(
        ["", "", f" after {old}", f" flocktime={old} is stale", f" {{'flocktime': '{old}'}}", f" {'4bf9' * 8}"]
    )
    lines = [FORMATS[form](as_text(at_us(10 * number)), f"event {number}{mention}")]
    if draw.random() < 0.3:
        lines += ["Traceback (most recent call last):", f'  File "stock.py", line {number}', f"    take('{old}')"]
        lines += [draw.choice([f"KeyError: {old}", f"shop.OutOfStock: since {old}", "KeyError: 7"]), ""]
    return lines


@pytest.mark.slow
@pytest.mark.parametrize("as_text", [str, Timestamp.to_hex])
@pytest.mark.parametrize("wrapper", WRAPPERS)
@pytest.mark.parametrize("form", FORMATS)
def test_records_are_in_order_and_whole(form: str, wrapper: str, as_text: Any, merge: Merge) -> None:
    """Whatever the format, each record stands at its own timestamp with its traceback, also if a file is out of order."""
    draw = random.Random(f"{form} {wrapper}")
    records = [record(form if number % 2 else "start", number, draw, as_text) for number in range(40)]
    records[1::2] = [[WRAPPERS[wrapper]("stock", line) for line in lines] for lines in records[1::2]]
    stock = sorted(range(1, 40, 2), key=lambda number: number + draw.randrange(6))
    written = {"orders": range(0, 40, 2), "stock": stock}
    logs = {name: [line for number in numbers for line in records[number]] for name, numbers in written.items()}
    assert merge("--no-prefix", **logs) == (0, text_of([line for lines in records for line in lines]), "")


@pytest.mark.parametrize("wrapper", WITH_SOURCES)
def test_one_file_with_several_sources(wrapper: str, merge: Merge) -> None:
    """Each source has its own format, and keeps its tracebacks although lines of other sources stand between."""
    draw, forms = random.Random(wrapper), {"orders": "middle", "stock": "json", "mail": "end"}
    sources = [draw.choice(list(forms)) for _ in range(90)]
    records = [
        [WRAPPERS[wrapper](name, line) for line in record(forms[name], n, draw)] for n, name in enumerate(sources)
    ]
    left = {
        name: iter([line for of, lines in zip(sources, records, strict=True) if of == name for line in lines])
        for name in forms
    }
    turns = [name for name, lines in zip(sources, records, strict=True) for _ in lines]
    draw.shuffle(turns)
    code, output, _ = merge("--no-prefix", mixed=[next(left[name]) for name in turns])
    assert (code, output) == (0, text_of([line for lines in records for line in lines]))


def test_a_format_changes_and_a_restart_goes_back(merge: Merge, monkeypatch: pytest.MonkeyPatch) -> None:
    """Blocks may end anywhere, also within a traceback."""
    monkeypatch.setattr(files, "BLOCK_BYTES", 700)
    draw = random.Random(1)
    records = [record("json" if number < 200 else "middle", number, draw) for number in range(400)]
    log = [line for lines in records[200:] + records[:200] for line in lines]
    assert merge("--no-prefix", log=log)[1] == text_of([line for lines in records for line in lines])


def test_a_second_format_in_the_same_file(merge: Merge) -> None:
    """A server's access log may have another format than the application's lines."""
    lines = [
        FORMATS["after the level" if number % 3 == 2 else "middle"](str(at_us(number)), "") for number in range(30)
    ]
    others = [f"{at_us(number).to_hex()[:-1]}f other" for number in range(30)]
    assert merge("--no-prefix", a=lines, b=others)[1] == text_of(
        [x for pair in zip(lines, others, strict=True) for x in pair]
    )


def docker(stream: str, text: str, offset_us: int = 0) -> str:
    time = at_us(offset_us).to_datetime().isoformat()
    return json.dumps({"log": text, "stream": stream, "time": time}, separators=(",", ":"))


T1, T2, T3, T4, T5 = (at_us(number) for number in range(1, 6))
TRACE = "00a37c1d9e4b4f0a8c2d5e6f7a8b9c0d"
#: Each has the lines of a file that come before a line of another file at T2, between that and one at T4, and after that.
EXAMPLES = {
    "a later mention in logfmt": ([f'level=info msg="lease until {T5} ok" flocktime={T1}'], [], []),
    "a trace id after the field": ([f"2026-11-23 [info] x flocktime={T1} trace_id={TRACE}"], [], []),
    "a body in a message": ([], [], [f"{T5} INFO received:", json.dumps({"flocktime": str(T3)})]),
    "headers in a message": ([], [], [f"{T5} INFO request", f"headers flocktime={T3.to_hex()}"]),
    "a later mention in an error": (
        [f"{T1} ERROR x", f"DETAIL:  Key (expires)=({T5}) exists.", f"panic: bad {T5}"],
        [],
        [],
    ),
    "a trace id in a message": ([], [f"{T3} INFO ids:", f"{TRACE} x"], []),
    "names of loggers": ([f"app.Orders: {T1} a"], [f"app.Stock: {T3} b"], [f"app.Mail: {T5} c"]),
    "padded levels": ([f" INFO {T1} a"], [f" warn {T3} b"], [f" info {T5} c"]),
    "a line in parts": (
        [docker("stdout", f'{{"flocktime": "{T1}"}}\n')],
        [docker("stdout", '{"message": "long'), docker("stdout", f'", "flocktime": "{T3}"}}\n')],
        [],
    ),
}


@pytest.mark.parametrize("example", EXAMPLES)
def test_examples(example: str, merge: Merge) -> None:
    """Each line is placed by its own timestamp, or by that of its record."""
    first, middle, last = EXAMPLES[example]
    others = [f"{T2} other", f"{T4} other"]
    output = merge("--no-prefix", a=[*first, *middle, *last], b=others)[1]
    assert output == text_of([*first, others[0], *middle, others[1], *last])


def test_both_streams_of_a_container(merge: Merge) -> None:
    """A traceback stays with its record in the same stream. An uncaught exception, much later, stays where it is."""
    error, access, rest = (
        docker("stderr", f"{T1} ERROR\n"),
        docker("stdout", f"{T3} GET\n"),
        docker("stderr", "KeyError: 1\n"),
    )
    later = [docker("stdout", f"{at_us(9_000_000)} GET\n", 9_000_000), docker("stderr", "MemoryError\n", 9_000_100)]
    assert merge("--no-prefix", a=[error, access, rest, *later])[1] == text_of([error, rest, access, *later])


def test_a_container_without_timestamps(merge: Merge) -> None:
    """Its lines keep their order."""
    lines = [f"web-1 | {T3} a", "db-1  | ready", f"web-1 | {T1} b", "db-1  | bye"]
    assert merge("--no-prefix", a=lines)[1] == text_of([lines[2], *lines[:2], lines[3]])


LINES = [f"{at_us(2)} größer 注文", "  second line", f"{at_us(4)} last"]
TEXT = text_of(LINES).decode()


@pytest.mark.parametrize(
    ("saved", "shown"),
    [
        (TEXT.encode("utf-8-sig"), TEXT.encode()),
        *((TEXT.encode(wide), TEXT.encode()) for wide in ("utf-16", "utf-16-le", "utf-16-be", "utf-32", "utf-32-le")),
        (gzip.compress(TEXT.encode("utf-16")), TEXT.encode()),
        *((library.compress(TEXT.encode()), TEXT.encode()) for library in (gzip, bz2, lzma)),
        (TEXT.replace("\n", "\r").encode(), TEXT.encode()),
        (TEXT.encode()[:-1], TEXT.encode()),
        *((same, same) for same in (TEXT.replace("\n", "\r\n").encode(), b"\0" * 9000 + TEXT.encode())),
        *((same, same) for same in (TEXT.encode(narrow, "replace") for narrow in ("cp1252", "shift_jis"))),
    ],
    ids=range(16),
)
def test_files_as_people_save_them(saved: bytes, shown: bytes, merge: Merge) -> None:
    """Every line comes out with its bytes. Only wide encodings are converted."""
    between = text_of([f"{at_us(3)} between"])
    first, second, last = shown.splitlines(keepends=True)
    assert merge("--no-prefix", a=saved, b=between) == (0, first + second + between + last, "")


def test_lines_show_their_file(merge: Merge, monkeypatch: pytest.MonkeyPatch) -> None:
    """Folders are searched, standard input is read, and a file that is named twice counts once."""
    Path("logs/old").mkdir(parents=True)
    Path("logs/orders.log").write_bytes(text_of([f"{at_us(3)} c"]))
    Path("logs/.orders.log.swp").write_bytes(b"hidden")
    Path("logs/empty.log").touch()
    Path("logs/old/a.gz").write_bytes(gzip.compress(text_of([f"{at_us(1)} a"])))
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(gzip.compress(text_of([f"{at_us(2)} b"])))))
    expected = [f"old/a.gz   | {at_us(1)} a", f"stdin      | {at_us(2)} b", f"orders.log | {at_us(3)} c"]
    assert merge("logs", "-", "logs/orders.log") == (0, text_of(expected), "")


def test_lines_without_a_record(merge: Merge) -> None:
    """A banner stays before its file's first record, and a line from while the clock failed stays where it is."""
    stock = ["starting", f"{at_us(2)} b", f"{Timestamp.MIN} no clock", f"{at_us(4)} d"]
    orders = [f"{at_us(1)} a", f"{at_us(3)} c"]
    assert merge("--no-prefix", a=stock, b=orders)[1] == text_of([orders[0], *stock[:3], orders[1], stock[3]])


def test_a_file_without_timestamps(merge: Merge) -> None:
    """Its lines are kept, and a message says how to add timestamps. A single mention does not count."""
    plain = [*["INFO ready"] * 9, f"INFO GET /events?since={at_us(7)} 200"]
    code, output, errors = merge("--no-prefix", a=[f"{at_us(1)} a"], plain=plain)
    assert (code, output) == (1, text_of([*plain, f"{at_us(1)} a"]))
    assert errors.startswith("flocktime merge: plain: no line has a flocktime timestamp")
    assert "flocktime.instrument(prefix=True)" in errors


@pytest.mark.slow
@pytest.mark.parametrize("library", [gzip, lzma])
def test_a_compressed_file_that_is_cut_off(library: Any, merge: Merge) -> None:
    """What can be unpacked is merged, and a message names the file."""
    draw = random.Random(1)
    whole = text_of([f"{at_us(number)} {draw.random()}" for number in range(20_000)])
    packed = library.compress(whole)
    code, output, errors = merge("--no-prefix", cut=packed[: len(packed) // 2])
    assert (code, whole.startswith(output[:-1]), len(output) > len(whole) // 3) == (1, True, True)
    assert "cut: it is cut off or damaged" in errors


def test_a_file_that_is_no_text(merge: Merge) -> None:
    """The other files are merged, and the message has the remedy."""
    code, output, errors = merge("--no-prefix", a=b"LPKSHHRH\0", b=LINES)
    assert (code, output, "journalctl --file" in errors) == (1, TEXT.encode(), True)


def test_a_missing_file(merge: Merge) -> None:
    """Nothing is printed."""
    assert merge("absent.log", a=LINES) == (2, b"", "flocktime merge: absent.log: no such file or directory\n")


@pytest.mark.parametrize("as_text", [str, Timestamp.to_hex])
@pytest.mark.parametrize("form", ["start", "middle", "json", "logfmt"])
def test_replay_points_to_merge(form: str, as_text: Any, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """Such a log is no recording of traces."""
    (tmp_path / "log").write_bytes(text_of([FORMATS[form](as_text(at_us(number)), "paid") for number in range(3)]))
    assert main(["replay", str(tmp_path / "log")]) == 2
    assert "use flocktime merge" in capsys.readouterr().err


def test_a_coloured_message_in_the_journal(merge: Merge) -> None:
    """journald exports such a message as an array of bytes. Its timestamp still places the row."""
    messages = [f"{at_us(10 * number)} \x1b[32minfo\x1b[0m event" for number in range(6)]
    lines = [WRAPPERS["journal as json"]("stock", list(message.encode())) for message in messages]
    assert merge("--no-prefix", orders=lines[::2], stock=lines[1::2]) == (0, text_of(lines), "")
