"""The current version reads the keys that are recorded in ``redis_keys/``, and writes the same keys."""

# pytest: slow

from __future__ import annotations

import json
import logging
import pickle
import re

import pytest

from flocktime import Timestamp
from tests.compatibility.formats.saved_run import _contents
from tests.compatibility.redis_job import QUERY, START_MS, STREAMS, restore, write
from tests.compatibility.releases import HERE
from tests.redis_streams.collecting import Collector
from tests.redis_streams.server import PROGRAM, Server

pytestmark = [
    pytest.mark.skipif(PROGRAM is None, reason="redis-server is not installed"),
    pytest.mark.parametrize("stream", STREAMS),
]


@pytest.fixture(params=sorted(HERE.glob("redis_keys/*.json")), ids=lambda path: path.stem)
def recording(request, stream):
    return json.loads(request.param.read_text())[stream]


@pytest.fixture
def client():
    with Server() as server:
        yield server.client


def now_ms(client):
    seconds, microseconds = client.time()
    return 1000 * seconds + microseconds // 1000


def raw_state(recording):
    state = bytes.fromhex(recording["state"])
    return state[:8], state[12:16], dict(_contents(pickle.loads(state[14:])))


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


def test_writes_what_was_recorded(client, stream, recording):
    """A reader ignores further fields of the checkpoint, so a later version may add them."""
    before_ms = now_ms(client)
    written = write(client, stream)
    for part in "entries", "entries added", "writer", "group", "key":
        assert written[part] == recording[part], part
    if "token" in recording:  # Before 0.6.0, a token was only a number.
        assert token_form(written) == token_form(recording)
    for field in recording["checkpoint"].keys() - {"renewed", "serial"}:
        assert written["checkpoint"][field] == recording["checkpoint"][field], field
    assert raw_state(written) == raw_state(recording)
    assert before_ms <= int(written["lease"]["renewed"]) <= now_ms(client)
    assert int(written["lease"]["serial"]) < int(written["checkpoint"]["serial"])
    assert "owner" not in written["checkpoint"]
