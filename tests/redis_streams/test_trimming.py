"""Retention deletes only what everybody has handled, and no other deletion goes unnoticed."""

from __future__ import annotations

import shlex

import pytest
import redis

import flocktime.stream as fs
from flocktime.stream.redis import RecordsDeleted
from tests.redis_streams.collecting import CHECKPOINT, PAST, RUNNING_COUNT, fill, wait_for_calls, wait_for_checkpoint


@pytest.fixture(autouse=True)
def _exact_trimming(client):
    """Redis trims only whole nodes of a stream."""
    client.config_set("stream-node-max-entries", 1)


def follow_advice(client, message):
    client.execute_command(*shlex.split(message.partition("redis-cli ")[2]))


@pytest.mark.parametrize(("retention", "kept"), [(None, 15), (86_400, 15), (1800, 5), (0, 0)])
def test_only_entries_beyond_the_retention_are_deleted(client, collect, retention, kept):
    """Trimming keeps the entries within ``retention``, and all entries if that is ``None``."""
    fill(client, 10, start=PAST)
    last = fill(client, 5)
    collect(retention=retention).reach(15)
    wait_for_checkpoint(client, last)
    wait_for_calls(client, "eval" if retention is None else "xtrim")
    assert client.xlen("events") == kept


def test_a_stopped_query_keeps_its_unread_entries(client, collect):
    """Another collector trims entries only after the stopped query has read them."""
    fill(client, 10, start=PAST)
    collect(RUNNING_COUNT, name="stopped").reach(10).stop()
    last = fill(client, 5)
    trimmer = collect(RUNNING_COUNT, retention=0)
    wait_for_checkpoint(client, last)
    wait_for_calls(client, "xtrim")
    assert client.xlen("events") == 5
    collect(RUNNING_COUNT, name="stopped").reach(15)
    trimmer.until(lambda: client.xlen("events") == 0)


def run_trimmer(client, collect):
    """Let a query with a retention of 0 read and trim the stream, and return the number of remaining entries."""
    last = fill(client, 1, start=PAST + 1000)
    trimmer = collect(retention=0)
    wait_for_checkpoint(client, last)
    wait_for_calls(client, "xtrim")
    trimmer.stop()
    return client.xlen("events")


def test_the_longest_retention_applies(client, collect, caplog):
    """That also holds while the collector with that retention is down. The other collector warns once."""
    fill(client, 10, start=PAST - 7_200_000)
    fill(client, 10, start=PAST)
    collect(name="billing", retention=7200).reach(20).stop()
    assert run_trimmer(client, collect) == 11
    [warning] = [message for message in caplog.messages if "longer retention" in message]
    assert "for 7200 s instead of 0 s, because the group 'flocktime:billing'" in warning


@pytest.mark.parametrize(("retention", "kept"), [(None, 1), (60, 1), (172_800, 11)])
def test_a_restart_replaces_the_retention_of_a_query(client, collect, retention, kept):
    """A retention that no program passes any longer has no effect. Only the unread entry stays in any case."""
    fill(client, 10, start=PAST)
    collect(name="report", retention=86_400).reach(10).stop()
    restarted = collect(name="report", retention=retention)
    wait_for_calls(client, "xrange")
    restarted.stop()
    assert run_trimmer(client, collect) == kept


def test_a_retired_query_has_no_retention(client, collect, caplog):
    """The warning about its unread entries does not wait for its long retention, and the advice ends that retention too."""
    fill(client, 10, start=PAST)
    collect(name="retired", retention=86_400).reach(10).stop()
    assert run_trimmer(client, collect) == 11
    [warning] = [message for message in caplog.messages if "cannot be trimmed" in message]
    follow_advice(client, warning)
    assert run_trimmer(client, collect) == 0


def test_a_refused_collector_changes_no_retention(client, collect):
    """A deployment with an incompatible query fails before it withdraws the retention of its predecessor."""
    fill(client, 10, start=PAST)
    collect(name="billing", retention=86_400).reach(10).stop()
    with pytest.raises(fs.InvalidState):
        collect(RUNNING_COUNT, name="billing", retention=None).join()
    assert run_trimmer(client, collect) == 11


def test_another_group_keeps_its_pending_entries_until_it_is_destroyed(client, collect, caplog):
    """Unacknowledged entries are kept with a warning, whose advice lets trimming continue."""
    last = fill(client, 10, start=PAST, step=1)
    client.xgroup_create("events", "old mailer", "0")
    client.xreadgroup("old mailer", "worker", {"events": ">"})
    client.xack("events", "old mailer", f"{PAST}-0", f"{PAST + 1}-0")
    collector = collect(retention=0)
    wait_for_checkpoint(client, last)
    wait_for_calls(client, "xtrim")
    assert client.xlen("events") == 8
    [warning] = caplog.messages
    follow_advice(client, warning)
    collector.until(lambda: client.xlen("events") == 0)


def test_a_full_server_is_read_saved_and_trimmed(client, collect):
    """A collector works at ``maxmemory``, so it can free the server's memory."""
    last = fill(client, 600, start=PAST)
    client.config_set("maxmemory", 1)
    with pytest.raises(redis.ResponseError, match="maxmemory"):
        client.set("other", 1)
    collect(retention=0).reach(600).until(lambda: client.xlen("events") == 0)
    assert client.hget(CHECKPOINT, "cursor") == last


@pytest.mark.parametrize(
    "command",
    ["XTRIM events MAXLEN 4", "XTRIM events MAXLEN 0", "XDEL events {middle}", "XDEL events {last}", "DEL events"],
)
def test_deleting_unread_entries_raises(client, collect, command):
    """Each start raises ``RecordsDeleted`` until the advice in the message is followed."""
    fill(client, 10, start=PAST)
    collect().reach(10).stop()
    middle, last = fill(client, 3, start=PAST + 1000), fill(client, 2, start=PAST + 1000)
    client.execute_command(*command.format(middle=middle.decode(), last=last.decode()).split())
    for _ in range(2):  # A restart alone must not hide the loss.
        with pytest.raises(RecordsDeleted) as deleted:
            collect().join()
    follow_advice(client, str(deleted.value))
    fill(client, 1, start=PAST + 2000)  # The oldest window may be omitted.
    fill(client, 7)
    fresh = collect()
    fresh.until(lambda: fresh.total >= 7)


def test_deleting_handled_entries_is_harmless(client, collect):
    """A collector resumes with its whole state if only entries up to its checkpoint were deleted."""
    fill(client, 10)
    collect(RUNNING_COUNT).reach(10).stop()
    fill(client, 5)
    client.xtrim("events", 5, approximate=False)
    collect(RUNNING_COUNT).reach(15)


@pytest.mark.parametrize("checkpoint", ["new", "evicted"])
@pytest.mark.parametrize("window", [fs.Tumbling(60), fs.Session(5)], ids=["tumbling", "session"])
def test_a_cut_window_is_omitted_without_a_checkpoint(client, collect, caplog, window, checkpoint):
    """A window whose first entries were trimmed causes a warning instead of an incomplete pane."""
    query = fs.Stream().window(window).agg(n=fs.count())
    fill(client, 10, start=PAST, step=1000)
    fill(client, 20, start=PAST + 60_000, step=1000)
    if checkpoint == "evicted":
        collect(query).reach(30).stop()
        client.delete(CHECKPOINT)
    client.xtrim("events", 23, approximate=False)
    assert [pane.value["n"] for pane in collect(query).reach(20).panes] == [20]
    assert "may be incomplete" in caplog.text
