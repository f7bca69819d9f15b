"""All commands read the same compression formats and encodings, with bounded memory."""

import bz2
import gzip
import io
import json
import lzma
import random
import shlex
import subprocess
import sys
import tracemalloc
from contextlib import suppress
from pathlib import Path

import pytest

from flocktime._backend import BACKEND
from flocktime._parsing.files import CannotDecompress, encoding_of, unpacked
from flocktime.cli.main import main
from flocktime.replay import Limits, LogError, _reading, read_log
from flocktime.replay._formats import _otlp_lines
from flocktime.replay.deskew import find_correction
from tests.replay.span_lines import line

LIBRARIES = [gzip, bz2, lzma]
if sys.version_info >= (3, 14):
    from compression import zstd

    LIBRARIES.append(zstd)
every_library = pytest.mark.parametrize("library", LIBRARIES, ids=lambda library: library.__name__)
ENCODINGS = ["utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "utf-32", "utf-32-le", "utf-32-be"]
LOG = "2026-03-01T12:00:00Z Grüße\n2026-03-01T12:00:01Z 😀\n"


def traces(numbers, server="stock"):
    """Return calls to a server whose clock is 40 ms behind."""
    return "".join(
        line("shop", n, 3, 100, 110, spanId="a" * 16)
        + line(server, n, 2, 61, 69, spanId="b" * 16, parentSpanId="a" * 16)
        for n in numbers
    )


@pytest.fixture(autouse=True)
def in_a_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize("command", ["merge", "replay", "deskew", "tail"])
def test_compression_and_encoding_change_no_result(command, capsys):
    """This includes files that consist of several compressed parts."""

    def run(content):
        Path("input").write_bytes(content)
        options = ["--output", "output"] if command == "deskew" else []
        return main([command, "input", *options]), capsys.readouterr()

    text = LOG if command == "merge" else traces(range(1, 6))
    data = text.encode()
    expected = run(data)
    assert expected[0] == 0
    for library in LIBRARIES:
        assert run(library.compress(data[:30]) + library.compress(data[30:])) == expected, library
    for encoding in ENCODINGS:
        assert run(text.encode(encoding)) == expected, encoding
    assert run(gzip.compress(text.encode("utf-16")) + bytes(20)) == expected


def test_compressed_traces_on_standard_input():
    """A pipe cannot be rewound after its magic bytes were read."""
    data = lzma.compress(traces(range(1, 6)).encode())
    done = subprocess.run(
        [sys.executable, "-m", "flocktime", "deskew", "-"], input=data, capture_output=True, check=True
    )
    assert done.stdout.count(b"moved_by") == 5


@pytest.mark.parametrize("zeros", range(1, 6))
def test_leading_zeros_are_no_wide_encoding(zeros):
    """They remain when a file is truncated while its writer has it open."""
    assert encoding_of(bytes(zeros) + LOG.encode()) == "utf-8"


def test_zeros_after_a_newline_are_no_wide_encoding():
    """They remain after ``echo > FILE``, if the writer has the file open."""
    assert encoding_of(b"\n" + bytes(100) + LOG.encode()) == "utf-8"


@pytest.mark.parametrize("stream", [1, 2], ids=["stdout", "stderr"])
def test_a_header_of_dockers_api_is_no_wide_encoding(stream):
    """The API puts the stream's number, three zeros and a length before each line of a container's log."""
    header = bytes([stream, 0, 0, 0]) + len(LOG).to_bytes(4)
    assert encoding_of(header + LOG.encode()) == "utf-8"


@every_library
def test_progress_counts_compressed_bytes(library):
    """The pieces have the requested size, however well the file is compressed."""
    packed, sizes = library.compress(bytes(2500)), []
    assert [len(piece) for piece in unpacked(io.BytesIO(packed), 1000, sizes.append)] == [1000, 1000, 500]
    assert sum(sizes) == len(packed)


@every_library
def test_a_file_beyond_the_limit_is_refused_before_it_is_decompressed(library):
    """The file expands to 200 MiB."""
    Path("input").write_bytes(library.compress(b" " * (1 << 20)) * 200)
    tracemalloc.start()
    try:
        with pytest.raises(LogError, match="larger than 1 MiB: raise max_mib"):
            read_log("input", limits=Limits(max_mib=1))
        peak = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    assert peak < 20 << 20


def test_much_leading_white_space_is_not_called_empty():
    """The format is recognised by the start of the text."""
    Path("input").write_text(" " * 200_000 + traces([1]))
    with pytest.raises(LogError, match="characters of white space: remove them"):
        read_log("input")


@every_library
def test_damage_is_a_log_error(library):
    """Commands print that error as one line, whereas the codec's own error would end them with a traceback."""
    Path("input").write_bytes(library.compress(b"text")[:10] + b"\xff" * 200)
    with pytest.raises(LogError, match="it is damaged"):
        read_log("input")


@every_library
def test_no_damaged_byte_goes_unnoticed(library):
    """The content is complete, or an error says that it is not. That includes the magic bytes of each stream."""
    options = {}
    if library.__name__ == "compression.zstd":
        options = {"options": {library.CompressionParameter.checksum_flag: 1}}
    packed = library.compress(LOG.encode(), **options) * 3
    for index, byte in enumerate(packed):
        for wrong in (0, byte ^ 1, byte ^ 0xFF):
            damaged = packed[:index] + bytes([wrong]) + packed[index + 1 :]
            with suppress(CannotDecompress):
                assert b"".join(unpacked(io.BytesIO(damaged), 50)) == LOG.encode() * 3, (index, wrong)


@pytest.mark.parametrize("library", [bz2, lzma], ids=["bz2", "lzma"])
@pytest.mark.parametrize("padding", [b"", bytes(8), bytes(300_000), b"\n"], ids=len)
def test_padding_and_empty_streams_do_not_end_a_file(library, padding):
    """The xz format allows zeros between streams."""
    packed = (library.compress(LOG.encode()) + padding + library.compress(b"")) * 2 + padding
    assert b"".join(unpacked(io.BytesIO(packed), 7)) == LOG.encode() * 2


@pytest.mark.skipif(sys.version_info < (3, 14), reason="Python reads zstd since 3.14")
def test_a_file_of_pzstd_is_read():
    """A skippable frame precedes each frame, and contains its size."""
    frame = zstd.compress(LOG.encode())
    packed = b"P*M\x18\4\0\0\0" + len(frame).to_bytes(4, "little") + frame
    assert b"".join(unpacked(io.BytesIO(packed * 2), 1000)) == LOG.encode() * 2


@pytest.mark.parametrize("start", [None, b"A\0", b"\0A\0", b"A\0\0\0"], ids=["lzma", "le", "be", "32"])
def test_binary_data_with_an_early_zero_is_skipped(start, capsys):
    """Such a file in a directory of logs is not taken for UTF-16 or UTF-32."""
    noise = random.Random(1).randbytes(3000)
    Path("app.log").write_text(LOG, encoding="utf-8", newline="")
    Path("other").write_bytes(start + noise if start else lzma.compress(noise, lzma.FORMAT_ALONE))
    assert main(["merge", "--no-prefix", "."]) == 0
    output, errors = capsys.readouterr()
    assert output == LOG
    assert "other: skipped as binary" in errors


@every_library
@pytest.mark.parametrize("command", ["replay", "deskew", "tail"])
@pytest.mark.parametrize("long", [1, 1 << 20], ids=["long", "short"])
def test_a_cut_between_two_lines_is_reported(library, command, long, monkeypatch, capsys):
    """The readable part looks like a complete file. Both readers add a note, and neither fails."""
    monkeypatch.setattr(_reading, "LONG", long)
    arguments = [command, "input", *(["--output", "output"] if command == "deskew" else [])]
    start = library.compress(traces(range(1, 6)).encode())
    Path("input").write_bytes(start)
    code = main(arguments)
    Path("input").write_bytes(start + library.compress(traces([6]).encode())[:12])
    assert main(arguments) == code
    assert "".join(capsys.readouterr()).count("input: it is cut off") == 1


@pytest.mark.parametrize("form", ['{0} shop {{"shop":{1}}}\n', 'shop {{"shop":{1}}} {0}\n'])
def test_a_long_line_keeps_its_vector_clock(form):
    """The clock may be at either end."""
    messages = ["works", "works", "y" * 1_500_000, "ends"]
    log = "".join(form.format(message, number) for number, message in enumerate(messages, 1))
    Path("input").write_bytes(gzip.compress(log.encode()))
    assert len(read_log("input").events) == 4


def test_the_collector_is_told_not_to_compress():
    """With ``compression: zstd``, its file exporter writes a length before each frame."""
    Path("input").write_bytes(b"\0\0\1\xca\x28\xb5\x2f\xfd" + random.Random(1).randbytes(454))
    with pytest.raises(LogError, match="file exporter must write JSON without compression"):
        read_log("input")


def test_a_compressed_trace_file_that_is_cut_off_keeps_its_spans():
    """The collector may still be writing it."""
    Path("input").write_bytes(gzip.compress(traces([1, 2]).encode()) + gzip.compress(traces([3]).encode())[:60])
    recording = read_log("input")
    assert len(recording.events) == 8
    assert "ends in the middle" in recording.notes[0]


@pytest.mark.parametrize("command", ["merge", "replay"])
def test_a_missing_module_names_a_command(command, monkeypatch, capsys):
    """Python reads zstd only since version 3.14."""
    monkeypatch.setitem(sys.modules, "compression.zstd", None)
    Path("input").write_bytes(b"\x28\xb5\x2f\xfd\x04\x00")
    assert main([command, "input"]) != 0
    assert "Decompress it with 'zstd -d'" in capsys.readouterr().err


@pytest.mark.skipif(BACKEND == "pure", reason="long files need the compiled backend")
@pytest.mark.parametrize(("indent", "encoding"), [(2, "utf-8"), (0, "utf-8-sig"), ("\t", "utf-16"), (None, "utf-16")])
def test_a_download_beside_a_large_file_is_read(indent, encoding, monkeypatch, capsys):
    """It is corrected like the other file, keeps its layout, and does not bring the size limits back."""
    large = traces(range(2, 40))
    monkeypatch.setattr(_reading, "LONG", len(large) // 2)
    monkeypatch.setattr(_otlp_lines, "SMALL", len(large) // 2)
    download = "".join(json.dumps(json.loads(each), indent=indent) + "\n" for each in traces([1]).splitlines())
    Path("output").mkdir()
    Path("large.jsonl").write_text(large)
    Path("download.json").write_text(download, encoding=encoding, newline="\r\n")
    assert main(["deskew", "large.jsonl", "download.json", "--output", "output"]) == 0
    assert "ignored" not in capsys.readouterr().err
    corrected = Path("output/download.json").read_text(encoding=encoding)
    assert corrected.count("moved_by") == 1
    if indent:
        assert corrected.count("\n") >= download.count("\n")
    assert main(["replay", "large.jsonl", "download.json"]) == 0
    assert find_correction(["large.jsonl", "download.json"]).is_lines


def test_the_suggested_reference_can_be_pasted(capsys):
    """The name of a service can contain anything that a shell interprets."""
    name = "Bob's $(stock) service"
    Path("input").write_text(traces(range(1, 6), name))
    assert main(["deskew", "input", "--output", "output"]) == 0
    advice = capsys.readouterr().err.partition("otherwise use ")[2].splitlines()[0]
    assert shlex.split(advice) == ["--reference", name]


@pytest.mark.parametrize(("library", "suffix"), list(zip(LIBRARIES, [".gz", ".bz2", ".xz", ".zst"], strict=False)))
def test_a_corrected_file_has_the_format_of_its_name(library, suffix):
    """``deskew`` gives each file in an output directory the name of its input."""
    Path("output").mkdir()
    Path("input").mkdir()
    Path(f"input/traces.json{suffix}").write_bytes(library.compress(traces(range(1, 6)).encode()))
    assert main(["deskew", "input", "--output", "output"]) == 0
    assert library.decompress(Path(f"output/traces.json{suffix}").read_bytes()).count(b"moved_by") == 5


def test_an_output_format_without_its_module_is_refused(monkeypatch, capsys):
    """No file with a misleading name is left behind."""
    monkeypatch.setitem(sys.modules, "compression.zstd", None)
    Path("input").write_text(traces(range(1, 6)))
    assert main(["deskew", "input", "--output", "output.zst"]) == 2
    assert "Choose a name that ends with .gz" in capsys.readouterr().err
    assert [path.name for path in Path().iterdir()] == ["input"]


def test_the_times_of_a_span_need_no_seconds():
    """ISO 8601 allows that, and Java leaves out seconds that are zero."""

    def events(start):
        span = {"trace_id": "a" * 32, "span_id": "b" * 16, "name": "pay", "start_time": start}
        return list(read_log([json.dumps(span | {"end_time": "2026-03-01T12:00:01Z"})]).events)

    assert events("2026-03-01T12:00Z") == events("2026-03-01T13:00+01:00") == events("2026-03-01T12:00:00Z")
