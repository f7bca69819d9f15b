"""The keys in Redis and the tables that any release has stored are continued. New ones are those of the previous release."""

# pytest: slow

from __future__ import annotations

import json
import logging
import re

import pytest

from flocktime import Timestamp
from flocktime.stream._table import progress
from tests.compatibility import kafka_job, table_jobs
from tests.compatibility.dumps import load_tables
from tests.compatibility.redis_job import QUERY, START_MS, STREAMS, restore, write
from tests.compatibility.releases import name_of, stored_files
from tests.redis_streams.collecting import Collector
from tests.tables.storage import database  # noqa: F401  # a fixture


@pytest.fixture(params=STREAMS)
def stream(request):
    return request.param


@pytest.fixture(params=stored_files("redis_keys*.json"), ids=name_of)
def recording(request, stream):
    return json.loads(request.param.read_text())[stream]


@pytest.fixture
def frequent_progress(monkeypatch):
    monkeypatch.setattr(progress, "HEARTBEAT_S", 0)


def now_ms(client):
    seconds, microseconds = client.time()
    return 1000 * seconds + microseconds // 1000


def token_form(recording):
    """The writer's token with a placeholder for the batch's hash, which differs in each process."""
    return re.sub(r" -?\d+$", " HASH", recording["token"])


def continued(client, stream, name):
    """Add an event to the incomplete window and to the open window, close the open window, and return all panes."""
    for arrival, second, order in (141, 3, 6), (142, 139, 9), (200, 200, 10):
        at = Timestamp(1000 * START_MS + 1_000_000 * second)
        fields = {"flocktime": str(at), "json": json.dumps({"order": order}), "step": "new", "ms": 2}
        client.xadd(stream, fields, id=f"{START_MS + 1000 * arrival}-0")
    with Collector(QUERY, client=client, stream=stream, name=name) as collector:
        collector.until(lambda: any(pane.key == 9 for pane in collector.panes))
    assert collector.asides == []
    return [(pane.key, pane.value["steps"], pane.value["ms"]) for pane in collector.panes]


PANES = [(7, ["delivered"], 0.5), (8, ["not delivered"], 0.5), (9, ["new", "open in Zürich\n"], 2.5)]


def test_reads_recorded_entries(client, stream, recording):
    """A new query gets the expected panes from the entries that a release wrote."""
    restore(client, stream, recording)
    assert continued(client, stream, "another query") == PANES


def test_resumes_from_a_recorded_checkpoint(client, stream, recording):
    """A release's checkpoint restores the open windows, although their entries are deleted."""
    restore(client, stream, recording)
    client.xtrim(stream, 0, approximate=False)
    assert continued(client, stream, "paths") == PANES[1:]
    assert [group["entries-read"] for group in client.xinfo_groups(stream)] == [recording["entries added"] + 3]


def test_stands_by_until_a_recorded_lease_expires(client, stream, recording, caplog):
    """A collector respects the lease of a release, and takes over once it has expired."""
    caplog.set_level(logging.INFO, "flocktime.stream")
    restore(client, stream, recording)
    client.hset(recording["key"], mapping={**recording["lease"], "renewed": now_ms(client)})
    with Collector(QUERY, client=client, stream=stream, name="paths") as collector:
        collector.until(lambda: "standing by" in caplog.text)
        client.hincrby(recording["key"], "renewed", -int(recording["lease"]["lease"]))
        collector.reach(1)


def test_writes_the_keys_of_the_previous_release(client, stream):
    """A reader ignores further fields of the checkpoint, so a later version may add them."""
    recording = json.loads(stored_files("redis_keys.json")[-1].read_text())[stream]
    before_ms = now_ms(client)
    written = write(client, stream)
    for part in "entries", "entries added", "writer", "group", "key":
        assert written[part] == recording[part], part
    assert token_form(written) == token_form(recording)
    for field in recording["checkpoint"].keys() - {"renewed", "serial"}:
        assert written["checkpoint"][field] == recording["checkpoint"][field], field
    assert before_ms <= int(written["lease"]["renewed"]) <= now_ms(client)
    assert int(written["lease"]["serial"]) < int(written["checkpoint"]["serial"])
    assert "owner" not in written["checkpoint"]


@pytest.mark.parametrize("folder", stored_files("result_tables"), ids=name_of)
def test_result_tables(database, folder):  # noqa: F811
    """A repeat finds each recorded row, and a new table has the recorded columns and rows."""
    load_tables(database, folder)
    recorded = table_jobs.results_in(database)
    table_jobs.write_results(database.url)
    assert table_jobs.results_in(database) == recorded
    table_jobs.drop(database, table_jobs.WRITTEN)
    table_jobs.write_results(database.url)
    assert table_jobs.results_in(database) == recorded


@pytest.mark.parametrize("folder", stored_files("progress_tables"), ids=name_of)
@pytest.mark.usefixtures("frequent_progress")
def test_follow_continues(database, client, folder):  # noqa: F811
    """The recorded checkpoints complete the open windows, and continue the counts."""
    marks = json.loads((folder / "marks.json").read_text())
    assert table_jobs.follow_both(database.url, client)["redis"] == marks["redis"]
    table_jobs.drop(database, table_jobs.FOLLOWED)
    load_tables(database, folder)
    client.xtrim("events", 0, approximate=False)
    table_jobs.follow_redis(database.url, client, 100, 130)
    table_jobs.follow_kafka(database.url, kafka_job.Broker(marks["kafka"]))
    for name in "on_redis", "on_kafka":
        assert database.sql(f"SELECT CAST(value AS text) FROM {name}") == [('{"n": 3}',)] * 2
    assert sorted(database.counts()) == [(7, 0, 0), (9, 0, 2)]


@pytest.mark.usefixtures("frequent_progress")
def test_follow_writes_the_tables_of_the_previous_release(database, client):  # noqa: F811
    """New tables have the columns and rows of the latest recording, and the sources get the same marks."""
    folder = stored_files("progress_tables")[-1]
    assert table_jobs.follow_both(database.url, client) == json.loads((folder / "marks.json").read_text())
    written = table_jobs.progress_in(database)
    table_jobs.drop(database, table_jobs.FOLLOWED)
    load_tables(database, folder)
    assert written == table_jobs.progress_in(database)
