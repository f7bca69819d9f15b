"""A trace file that was truncated while the collector had it open begins with zero bytes."""

import gzip

import pytest

from flocktime.cli.main import main
from flocktime.replay import LogError, read_log
from flocktime.replay._formats.text import PIECE

from .span_lines import line

TRACES = "".join(
    line("shop", n, 3, 100, 110, spanId="a" * 16) + line("stock", n, 2, 61, 69, spanId="b" * 16, parentSpanId="a" * 16)
    for n in range(1, 201)
).encode()


@pytest.mark.slow
@pytest.mark.parametrize("command", ["replay", "deskew", "tail"])
def test_leading_zeros_change_no_result(command, tmp_path, capsys):
    """The report and the corrected file are the same wherever the zeros end."""
    path, corrected = tmp_path / "traces.json", tmp_path / "corrected.json"

    def run(content):
        path.write_bytes(content)
        corrected.unlink(missing_ok=True)
        options = ["--output", str(corrected)] if command == "deskew" else []
        return main([command, str(path), *options]), capsys.readouterr().out, options and corrected.read_bytes()

    expected = run(TRACES)
    assert expected[0] == 0
    for zeros in (1, PIECE - 1, 3 * PIECE):
        assert run(bytes(zeros) + TRACES) == expected
    assert run(gzip.compress(bytes(500) + TRACES)) == expected


@pytest.mark.parametrize(
    ("content", "reason"),
    [(b"\0\0\0{\nyabc", "unknown format"), (b"\0\0\0{\x28\xb5\x2f\xfd", "unknown format"), (bytes(99), "empty")],
)
def test_other_files_with_zeros_are_explained(content, reason, tmp_path):
    """The length before a binary message is not skipped."""
    (tmp_path / "traces").write_bytes(content)
    with pytest.raises(LogError) as error:
        read_log(tmp_path / "traces")
    assert reason in error.value.reason
