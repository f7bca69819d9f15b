"""What earlier versions have stored or sent is read. README.md describes the files."""

from __future__ import annotations

import base64
import gzip
import hashlib
import json
import os
import pickle
import subprocess
from pathlib import Path
from uuid import UUID

import pytest

from flocktime import Clock, Flock, Timestamp
from flocktime.cli.main import main
from flocktime.integrations.headers import extract
from flocktime.order import VersionVector
from flocktime.replay import read_log
from flocktime.testing import ManualSource
from tests.backends import needs_compiled_backend
from tests.campaigns.host_page import records
from tests.cli.status_server import server
from tests.compatibility import kafka_job, traces
from tests.compatibility.record import AFTER, LOG, forms

HERE = Path(__file__).parent


def stored(name: str) -> pytest.MarkDecorator:
    """Run a test for each version that has stored a file of this name."""
    files = sorted(HERE.glob(f"*/{name}"))
    assert files
    return pytest.mark.parametrize("file", files, ids=[file.parent.name for file in files])


def restored_page(file: Path, path: Path) -> None:
    """Write a stored page as if it had never been moved: its header names the new file, and its latest record dates it."""
    page = bytearray(gzip.decompress(file.read_bytes()))
    path.write_bytes(page)
    born = subprocess.check_output(["stat", "--format=%.9W", path], text=True)  # GNU
    page[48:56] = path.stat().st_ino.to_bytes(8, "big")
    page[56:64] = int(born.strip().replace(".", "")).to_bytes(8, "big")
    page[4064:4096] = hashlib.sha256(page[:4064]).digest()
    path.write_bytes(page)
    written_us = max(int.from_bytes(page[at + 56 : at + 64], "big") for at in records.RECORDS_AT)
    os.utime(path, ns=(written_us * 1000, written_us * 1000))


@stored("page.gz")
def test_host_page(file: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """The page of a killed process opens: the same node, and later timestamps even if the OS clock was set back."""
    path = tmp_path / "host.page"
    restored_page(file, path)
    last = Timestamp.from_hex(file.with_name("page.last").read_text().strip())
    assert main(["inspect", str(path)]) == 0, capsys.readouterr().out
    clock = Clock.open(path, source=ManualSource(start_us=last.physical_us - 3_600_000_000))
    try:
        assert clock.node == last.node
        assert last < clock.now() < clock.now()
        assert clock.page is not None
        assert clock.page.found in ("restarted", "attached"), "attached: its memory is in the file, and of this boot"
    finally:
        if shared := records.memory(path):
            shared.unlink()


@stored("status.json")
def test_status(file: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """``flocktime status`` understands a node, and calls it healthy."""
    with server(file.read_bytes()) as address:
        assert main(["status", address]) == 0, capsys.readouterr().err


@stored("packets.txt")
def test_packets(file: Path) -> None:
    """A member accepts packets, signed and not, and reads their timestamps. Those of strangers are never trusted.

    ``rust/flock/tests/packets/stored.rs`` compares all fields.
    """
    packets = [bytes.fromhex(line) for line in file.read_text().split()]
    key = file.with_name("flock.key").read_text().strip()
    with Flock(name="one", key=key) as signed, Flock(name="two") as unsigned:
        for packet in packets:
            flock = signed if any(packet[6:8]) else unsigned
            header = base64.urlsafe_b64encode(packet)
            assert flock.accept_header(header) == (Timestamp.from_bytes(packet[136:152]), False)


@pytest.mark.parametrize(
    "file",
    sorted([*HERE.glob("*/step.txt"), *HERE.glob("*/setback.txt")]),
    ids=lambda file: f"{file.parent.name}-{file.stem}",
)
def test_packets_around_a_step(file: Path) -> None:
    """A member accepts the longer packets that announce a step. ``stored.rs`` compares their fields."""
    packets = [bytes.fromhex(line) for line in file.read_text().splitlines()[1:]]
    assert {len(packet) for packet in packets} == {168, 184}
    with Flock(name="one", key=file.with_name("flock.key").read_text().strip()) as flock:
        for packet in packets:
            header = base64.urlsafe_b64encode(packet).rstrip(b"=")
            assert flock.accept_header(header) == (Timestamp.from_bytes(packet[136:152]), False)


@needs_compiled_backend
@stored("scenario.json")
def test_scenario(file: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """The simulator knows all keys of a scenario file. The verdict depends on the control law, so it may change."""
    assert main(["sim", "--json", "--file", str(file)]) in (0, 1), capsys.readouterr().err
    [run] = json.loads(capsys.readouterr().out)["runs"]
    scenario = json.loads(file.read_text())
    assert (run["nodes"], run["seconds"]) == (scenario["nodes"], scenario["seconds"])


@stored("headers.json")
def test_headers(file: Path) -> None:
    """The headers of a message are accepted."""
    headers = json.loads(file.read_text())
    sent = Timestamp.from_hex(headers["flocktime"])
    received = extract(Clock(source=ManualSource(start_us=sent.physical_us)), headers)
    assert (received.outcome, received.remote) == ("adopted", sent)
    assert received.timestamp > sent
    if "flocktime-after" in headers:
        assert VersionVector.from_header(headers["flocktime-after"]) == VersionVector(AFTER)
    with Flock(name="stock", key=file.with_name("flock.key").read_text().strip()) as flock:
        timestamp, trusted = flock.accept_header(headers["flocktime-flock"])
    assert (timestamp.node, trusted) == (sent.node, False)


@stored("timestamps.json")
def test_timestamps(file: Path) -> None:
    """Timestamps are read in all forms, and written in the same ones."""
    for row in json.loads(file.read_text()):
        physical_us, logical, node, epoch = row["fields"]
        timestamp = Timestamp(physical_us, logical, node=node, epoch=epoch)
        assert Timestamp.from_int(int(row["int"])) == timestamp
        assert Timestamp.from_bytes(bytes.fromhex(row["bytes"])) == timestamp
        assert Timestamp.from_hex(row["hex"]) == timestamp
        assert Timestamp.from_str(row["str"]) == timestamp
        assert Timestamp.from_json(row["json"]) == timestamp
        assert eval(row["repr"]) == timestamp
        assert row["uuid"] is None or Timestamp.from_uuid(UUID(row["uuid"]), max_epoch=epoch) == timestamp
        assert [pickle.loads(base64.b64decode(pickled)) for pickled in row["pickles"]] == [timestamp] * 2
        assert {"fields": row["fields"], "pickles": row["pickles"], **forms(timestamp)} == row


@stored("merged.jsonl")
def test_merged_log(file: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """``flocktime replay --output`` writes the same events in the same order, with all former keys."""
    monkeypatch.chdir(tmp_path)
    Path("shop.log").write_text(LOG)
    assert main(["replay", "--json", "shop.log", "--output", "merged.jsonl"]) == 0
    merged = [json.loads(line) for line in Path("merged.jsonl").read_text().splitlines()]
    former = [json.loads(line) for line in file.read_text().splitlines()]
    assert [{key: event.get(key) for key in old} for event, old in zip(merged, former, strict=True)] == former


@stored("kafka.json")
def test_kafka_job_resumes(file: Path) -> None:
    """A job resumes at a stored commit within a window: it counts the whole window, and repeats no earlier window."""
    with kafka_job.running(kafka_job.Broker(commit=json.loads(file.read_text()))) as results:
        _, panes = next(results)
    assert [(pane.start, pane.value) for pane in panes] == [(kafka_job.START_MS + 60_000, {"n": 3})]


@stored("kafka.json")
def test_kafka_commit_is_the_same(file: Path) -> None:
    """A job commits the same offset and fields, so a member of that release can take over. It ignores further fields."""
    found, stored = kafka_job.commit_within_a_window(), json.loads(file.read_text())
    fields = stored["metadata"].split()
    assert {**found, "metadata": found["metadata"].split()[: len(fields)]} == {**stored, "metadata": fields}


@stored("kafka.json")
def test_kafka_commit_of_a_later_format(file: Path) -> None:
    """Metadata with an unknown version is refused, and the commit stays as it is."""
    commit = json.loads(file.read_text())
    commit["metadata"] = commit["metadata"].replace("flocktime/1 ", "flocktime/99 ")
    broker = kafka_job.Broker(commit=dict(commit))
    with kafka_job.running(broker) as results, pytest.raises(ValueError, match="flocktime/99"):
        next(results)
    assert broker.commit == commit


@pytest.mark.parametrize(
    "file", sorted(HERE.glob("*/corrected.*.json")), ids=lambda file: f"{file.parent.name}-{file.stem}"
)
def test_corrected_trace(file: Path, tmp_path: Path) -> None:
    """The recorded times are restored from the marks of a corrected trace, and ``deskew`` writes the same marks."""
    name = file.stem.removeprefix("corrected.")
    original = tmp_path / "original.json"
    original.write_text(traces.recorded(name))
    assert json.loads(file.read_text()) != json.loads(original.read_text())
    times = [[(event.process, event.wall_us) for event in read_log(path).events] for path in (file, original)]
    assert times[0] == times[1]
    assert json.loads(traces.corrected(name)) == json.loads(file.read_text())
