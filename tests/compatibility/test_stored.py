"""The data that any release has stored opens, with the same contents. README.md describes the files."""

from __future__ import annotations

import base64
import gzip
import hashlib
import json
import os
import pickle
import subprocess
from pathlib import Path
from typing import Any
from uuid import UUID

import pytest

from flocktime import Clock, Flock, Timestamp
from flocktime.cli.main import main
from flocktime.integrations.headers import extract, inject
from flocktime.replay import read_log
from flocktime.simulation import Outcome
from flocktime.testing import ManualSource
from tests.backends import needs_compiled_backend
from tests.campaigns.host_page import records
from tests.compatibility import kafka_job, traces
from tests.compatibility.formats import NAMES
from tests.compatibility.pickles import attributes
from tests.compatibility.record import LOG, forms
from tests.compatibility.releases import (
    Readings,
    latest_readings,
    name_of,
    readings_of,
    stored_files,
    write_and_read_formats,
)

#: The keys in stored outcomes and merged logs that have another name today.
RENAMED = {
    "accusers_most": "max_accusers",
    "all_stamp_skew_us": "all_timestamp_skew_us",
    "apart_from": "distant_members",
    "backward_ticks": "clocks_backward",
    "backward_ticks_faulty": "clocks_backward_faulty",
    "lead_ns": "offset_ns",
    "named": "accused",
    "stamp": "timestamp",
    "stamp_error_max_us": "timestamp_error_max_us",
    "stamp_error_us": "timestamp_error_us",
    "stamp_lead_max_us": "timestamps_ahead_max_us",
    "stamp_skew_max_us": "timestamp_skew_max_us",
    "stamp_skew_us": "timestamp_skew_us",
    "stamps": "timestamps",
    "stamps_backward": "timestamps_backward",
    "stamps_beyond_limit": "timestamps_beyond_limit",
    "stamps_failed": "timestamps_failed",
    "standing": "condition",
    "what": "name",
}
#: This key has a different successor in each list of an outcome.
RENAMED_IN = {"members": {"stamp_lead_us": "timestamp_offset_us"}, "series": {"stamp_lead_us": "timestamps_ahead_us"}}


def stored(pattern: str) -> pytest.MarkDecorator:
    """Run a test for each stored file that matches the pattern."""
    return pytest.mark.parametrize("file", stored_files(pattern), ids=name_of)


def assert_contains(found: Any, expected: Any, owner: str = "") -> None:
    """``found`` has each value of the stored JSON ``expected``, under the present name of its key."""
    if isinstance(expected, dict):
        names = RENAMED | RENAMED_IN.get(owner, {})
        for key, value in expected.items():
            assert_contains(found[names.get(key, key)], value, key)
    elif isinstance(expected, list):
        for one, other in zip(found, expected, strict=True):
            assert_contains(one, other, owner)
    else:
        assert found == expected, owner


@pytest.fixture(scope="module")
def readings(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Readings]:
    """What the current version reads in the formats, by the version that has written them."""
    folders = {"current": tmp_path_factory.mktemp("formats")}
    folders |= {folder.parent.name: folder for folder in stored_files("formats")}
    found = write_and_read_formats(*folders.values())
    return {writer: found[str(folder)] for writer, folder in folders.items()}


@pytest.mark.processes
@stored("formats/*")
def test_format(file: Path, readings: dict[str, Readings]) -> None:
    """The files of a release mean the same today as they did to that release."""
    release = file.parent.parent
    assert readings[release.name][file.name] == readings_of(release)[file.name]


@pytest.mark.processes
@pytest.mark.parametrize("name", NAMES)
def test_format_of_today(name: str, readings: dict[str, Readings]) -> None:
    """Each format is recorded, and new files mean the same as the latest recording."""
    assert readings["current"][name] == latest_readings()[name]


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
        assert clock.page.found == "restarted"
        assert path.stat().st_size == 12_288
    finally:
        if shared := records.memory(path):
            shared.unlink()


@stored("flock.key")
def test_key(file: Path) -> None:
    """A key signs headers under its stored id. A member with the same key accepts them, and a member without a key does not."""
    key = file.read_text().strip()
    headers: dict[str, str] = {}
    with Flock(name="one", key=key) as sender, Flock(name="two", key=key) as receiver, Flock(name="three") as stranger:
        inject(sender, headers, to="two")
        assert extract(receiver, headers).flock_header is not None
        assert extract(stranger, headers).flock_header is None
    packet = base64.urlsafe_b64decode(headers["flocktime-flock"])
    assert int.from_bytes(packet[6:8]) == int(key.partition(":")[0])


@needs_compiled_backend
@stored("scenario*.json")
def test_scenario(file: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """The simulator knows all keys of a scenario file. The verdict depends on the control law, so it may change."""
    assert main(["sim", "--json", "--file", str(file)]) in (0, 1), capsys.readouterr().err
    [run] = json.loads(capsys.readouterr().out)["runs"]
    scenario = json.loads(file.read_text())
    assert (run["nodes"], run["seconds"]) == (scenario["nodes"], scenario["seconds"])


@stored("outcome.json")
def test_outcome(file: Path) -> None:
    """A saved outcome of the simulator has all its values, and can be saved again."""
    saved = json.loads(file.read_text())
    outcome = Outcome.from_dict(saved)
    assert_contains(outcome.as_dict(), saved)
    assert Outcome.from_dict(outcome.as_dict()) == outcome


@stored("pickles/*.pickle")
def test_pickle(file: Path) -> None:
    """A pickled delivery, status or outcome has the values that it had in its release."""
    expected = json.loads(file.with_suffix(".json").read_text())
    if file.stem == "status":
        expected["reference"].pop("older_members", None)  # Releases after 0.14.0 do not have this attribute.
    assert_contains(attributes(pickle.loads(file.read_bytes())), expected)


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
    """``flocktime replay --output`` writes the same events in the same order."""
    monkeypatch.chdir(tmp_path)
    Path("shop.log").write_text(LOG)
    assert main(["replay", "--json", "shop.log", "--output", "merged.jsonl"]) == 0
    merged = [json.loads(line) for line in Path("merged.jsonl").read_text().splitlines()]
    assert_contains(merged, [json.loads(line) for line in file.read_text().splitlines()])


@stored("kafka.json")
def test_kafka_job_resumes(file: Path) -> None:
    """A job resumes at a stored commit within a window: it counts the whole window, and repeats no earlier window."""
    with kafka_job.running(kafka_job.Broker(commit=json.loads(file.read_text()))) as results:
        _, panes = next(results)
    assert [(pane.start, pane.value) for pane in panes] == [(kafka_job.START_MS + 60_000, {"n": 3})]


@stored("kafka.json")
def test_kafka_commit_of_a_later_format(file: Path) -> None:
    """Metadata with an unknown version is refused, and the commit stays as it is."""
    commit = json.loads(file.read_text())
    commit["metadata"] = commit["metadata"].replace("flocktime/1 ", "flocktime/99 ")
    broker = kafka_job.Broker(commit=dict(commit))
    with kafka_job.running(broker) as results, pytest.raises(ValueError, match="flocktime/99"):
        next(results)
    assert broker.commit == commit


@stored("corrected.*.json")
def test_corrected_trace(file: Path, tmp_path: Path) -> None:
    """The recorded times are restored from the marks of a corrected trace, and ``deskew`` writes the same marks."""
    name = file.stem.removeprefix("corrected.")
    original = tmp_path / "original.json"
    original.write_text(traces.recorded(name))
    assert json.loads(file.read_text()) != json.loads(original.read_text())
    times = [[(event.process, event.wall_us) for event in read_log(path).events] for path in (file, original)]
    assert times[0] == times[1]
    assert json.loads(traces.corrected(name)) == json.loads(file.read_text())
