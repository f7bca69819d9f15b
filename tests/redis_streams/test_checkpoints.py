"""A checkpoint keeps counts exact through restarts, lost replies and outages, and opens only for a matching query."""

from __future__ import annotations

import builtins
import pickle
import socket
import sys
from collections import OrderedDict, defaultdict, deque
from contextlib import closing
from dataclasses import dataclass
from datetime import UTC, datetime, time
from decimal import Decimal
from enum import Enum
from types import SimpleNamespace
from uuid import UUID
from zoneinfo import ZoneInfo

import pytest
import redis

import flocktime.stream as fs
from flocktime import Clock, Timestamp
from flocktime.stream._saving.classes import restricted_loader
from flocktime.stream.redis import Writer, results
from tests.redis_streams.collecting import (
    CHECKPOINT,
    COUNT,
    PAST,
    QUICK,
    RUNNING_COUNT,
    fill,
    set_constants,
    slow_sink,
    wait_for_checkpoint,
)
from tests.redis_streams.following import FUTURE
from tests.redis_streams.server import connect


@dataclass(frozen=True)
class Tenant:
    name: str


class Plan(Enum):
    FREE = 1


def count_by(key, **folds):
    return fs.Stream().window(fs.Session(3600), by=lambda _: key, early=fs.Count(1)).agg(n=fs.count(), **folds)


def test_the_group_shows_the_lag(client, collect):
    """``XINFO GROUPS`` reports the checkpoint's entry and the number of entries after it."""
    last = fill(client, 3)
    collect().reach(3).stop()
    fill(client, 2)
    [group] = client.xinfo_groups("events")
    assert (group["name"], group["last-delivered-id"], group["lag"]) == (b"flocktime:test", last, 2)


@pytest.mark.parametrize("request_with", [b"cjson", b"partial_until", b"XTRIM"], ids=["read", "save", "trim"])
def test_a_lost_reply_repeats_nothing(client, proxy, collect, caplog, request_with):
    """A retry after a lost reply emits each pane once, and is not reported as lost writes."""
    fill(client, 1)
    collector = collect(RUNNING_COUNT, client=connect(proxy.url), retention=0).reach(1)
    proxy.lose = request_with
    fill(client, 2)
    collector.until(lambda: proxy.lost)
    fill(client, 1)
    assert [pane.value["n"] for pane in collector.reach(4).stop().panes] == [1, 2, 3, 4]
    assert "lost writes" not in caplog.text


def test_the_first_call_raises_if_redis_is_down(server, collect):
    """A collector that has never reached Redis raises ``ConnectionError`` instead of retrying."""
    server.kill()
    with pytest.raises(redis.ConnectionError):
        collect().join()


def test_a_collector_waits_for_the_end_of_an_outage(start_server, collect, caplog):
    """After a durable server restarts, the count continues without a gap or a repetition."""
    durable = start_server("--appendonly", "yes", "--appendfsync", "always")
    fill(durable.client, 2)
    collector = collect(RUNNING_COUNT, client=connect(durable.url)).reach(2)
    durable.kill()
    collector.until(lambda: "retrying" in caplog.text)
    durable.start()
    fill(durable.client, 2)
    assert [pane.value["n"] for pane in collector.reach(4).panes] == [1, 2, 3, 4]
    assert "lost writes" not in caplog.text


def test_stop_ends_the_loop_during_an_outage(server, client, collect, caplog):
    """A collector can be stopped while it retries."""
    fill(client, 1)
    collector = collect().reach(1)
    server.kill()
    collector.until(lambda: "retrying" in caplog.text).stop()


def test_a_collector_resumes_from_the_checkpoint_that_survives_lost_writes(server, client, collect, caplog):
    """If Redis returns to a snapshot, the collector warns and returns to that snapshot's state."""
    query = fs.Stream().window(fs.Session(3600), early=fs.Count(1)).agg(n=fs.sum("n"))
    collector = collect(query, client=connect(server.url))
    wait_for_checkpoint(client, fill(client, 3, n=1))
    client.save()
    wait_for_checkpoint(client, fill(client, 2, n=10))
    server.kill()
    server.start()
    fill(client, 2, n=100)  # The stream has the same length as before.
    collector.reach(203)
    assert "lost writes" in caplog.text


def test_both_sides_wait_while_their_server_is_a_replica(client, collect, caplog):
    """The writer and the collector warn, and continue without loss once the server is a primary again."""
    fill(client, 1)
    collector, writer = collect(RUNNING_COUNT).reach(1), Writer(client, "events", clock=Clock())
    with socket.socket() as unreachable_primary:
        unreachable_primary.bind(("127.0.0.1", 0))
        client.replicaof(*unreachable_primary.getsockname())
        writer.push({})
        collector.until(lambda: "cannot append" in caplog.text and "cannot use Redis" in caplog.text)
        client.replicaof("NO", "ONE")
    assert [pane.value["n"] for pane in collector.reach(2).panes] == [1, 2]


def test_a_slow_sink_makes_lasting_progress(client, collect, monkeypatch):
    """The sink fails in the middle of one batch's output. Only unacknowledged and unsaved panes are repeated."""
    # Otherwise, one slow save could postpone the next save beyond the last pane.
    set_constants(monkeypatch.setattr, LONGEST_PAUSE_S=QUICK["SAVE_EVERY_S"])
    fill(client, 400, start=PAST, step=1000)
    states, store = set(), slow_sink(QUICK["SAVE_EVERY_S"])
    with closing(results(COUNT, client, "events", name="test", retention=None)) as panes:
        while len(states) < 4:
            unacknowledged = next(panes)
            states.add(client.hget(CHECKPOINT, "state"))
            store(unacknowledged)
    successor = collect()
    assert successor.until(lambda: successor.panes).panes[0] == unacknowledged


@pytest.mark.parametrize("is_standby", [False, True])
def test_an_incompatible_query_raises(client, collect, is_standby):
    """An owner or a standby with another query raises ``InvalidState``, and leaves the checkpoint usable."""
    first = collect(RUNNING_COUNT)
    wait_for_checkpoint(client, fill(client, 2))
    if not is_standby:
        first.stop()
    with pytest.raises(fs.InvalidState, match="pass another name"):
        collect(COUNT).join()
    first.stop()
    fill(client, 1)
    collect(RUNNING_COUNT).reach(3)


@pytest.mark.parametrize(("field", "value", "remedy"), [("version", 2, "upgrade"), ("state", "x", "redis-cli DEL")])
def test_an_unreadable_checkpoint_raises(client, collect, field, value, remedy):
    """A checkpoint that cannot be read raises ``InvalidState`` with a remedy."""
    fill(client, 1)
    collect().reach(1).stop()
    client.hset(CHECKPOINT, field, value)
    with pytest.raises(fs.InvalidState, match=remedy):
        collect().join()


@pytest.mark.parametrize("key", [Tenant("a"), Plan.FREE], ids=repr)
def test_only_listed_classes_are_saved_and_loaded(client, collect, key):
    """Both saving and loading raise ``InvalidState`` for a class that is not in ``classes``."""
    query, remedy = count_by(key), f"{type(key).__name__}.*classes="
    fill(client, 2)
    with pytest.raises(fs.InvalidState, match=remedy):
        collect(query).join()
    assert not client.hexists(CHECKPOINT, "state")
    collect(query, classes=[type(key)]).reach(2).stop()
    with pytest.raises(fs.InvalidState, match=remedy):
        collect(query).join()
    fill(client, 1)
    collect(query, classes=[type(key)]).reach(3)


def test_a_method_is_not_saved_although_its_class_is_standard(client, collect):
    """A pickle loads a method with ``getattr``. The collector raises instead of saving a checkpoint that it cannot load."""
    fill(client, 1)
    with pytest.raises(fs.InvalidState, match=r"attribute 'fromisoformat'.*convert that value"):
        collect(count_by("a", parse=fs.first(lambda _: datetime.fromisoformat))).join()
    assert not client.hexists(CHECKPOINT, "state")


def test_standard_values_and_built_in_folds_need_no_list(client, collect):
    """Common standard types and the states of built-in folds survive a restart without ``classes``."""
    times = [datetime(2026, 3, 1, tzinfo=zone) for zone in (UTC, ZoneInfo("Europe/Berlin"))]
    key = (*times, times[0].date(), Decimal("0.5"), UUID(int=1), Timestamp(1), frozenset([1]), b"x")
    folds = {name: getattr(fs, name)("ms") for name in ("sum", "mean", "min", "max", "first", "last", "collect")}
    query = count_by(key, p95=fs.quantile("ms", 0.95), kinds=fs.distinct("ms"), size=fs.apply(len, "ms"), **folds)
    fill(client, 2, ms=0.5)
    collect(query).reach(2).stop()
    fill(client, 1, ms=2)
    [pane] = collect(query).reach(3).panes
    assert (pane.key, pane.value["collect"]) == (key, [0.5, 0.5, 2])


@pytest.mark.parametrize(("hours", "count"), [(23, 0), (25, 1)])
def test_a_session_that_has_lasted_a_day_is_reported_once(client, collect, caplog, hours, count):
    """The warning names the key that never pauses. Further checkpoints do not repeat it."""
    fill(client, hours + 1, start=PAST - hours * 3_600_000, step=3_600_000, order="probe")
    collect(fs.Stream().window(fs.Session(4 * 3600), by="order").agg(n=fs.count()))
    for order in range(2):
        wait_for_checkpoint(client, fill(client, 1, order=order))
    assert caplog.text.count(f"the session of 'probe' has been open for {hours} hours") == count


def test_all_missing_classes_are_reported_at_once(client, collect):
    """The list also contains the classes within other missing classes, and the classes in a scan's waiting records."""
    record = SimpleNamespace(by=OrderedDict(a=deque([{Tenant("a")}])), plan=Plan.FREE, at=time(1, tzinfo=UTC))
    query = fs.Stream().scan(lambda state, _: (state, None), expire=None, every=3600)
    fill(client, 1, start=FUTURE)
    listed = rf"values: {__name__}.Plan, {__name__}.Tenant, types.SimpleNamespace\. .*records that wait"
    with pytest.raises(fs.InvalidState, match=listed):
        collect(query, decode=lambda _: record).join()
    with pytest.raises(fs.InvalidState, match=rf"values: {__name__}.Tenant\. "):
        collect(query, decode=lambda _: record, classes=[SimpleNamespace, Plan]).join()


def test_common_parts_of_states_and_models_need_no_list():
    """A ``defaultdict(str)`` refers to ``str``, and pydantic gives each time that it parses its own class of time zone."""
    values = [defaultdict(str, a="b"), pytest.importorskip("pydantic_core").TzInfo(3600)]
    if sys.version_info >= (3, 15):
        values.append(builtins.frozendict(n=1))
    assert restricted_loader([])(pickle.dumps(values)) == values


def test_a_restart_can_raise_max_open(client, collect):
    """The open windows survive that restart."""
    query = fs.Stream().window(fs.Session(3600), by="key", early=fs.Count(1)).agg(n=fs.count())
    for key in "abc":
        fill(client, 1, key=key)
    small = collect(query, max_open=2)
    small.until(lambda: small.asides).stop()
    assert [(aside.record["key"], aside.reason) for aside in small.asides] == [("c", "full")]
    for key in "ac":
        fill(client, 1, key=key)
    assert collect(query, max_open=3).reach(3).asides == []
    with pytest.raises(ValueError, match="max_open"):
        collect(query, max_open=0)
