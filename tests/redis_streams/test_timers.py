"""On Redis, a scan's timers survive restarts, and neither an outage nor a restart fires a false alarm."""

import json

import pytest

import flocktime.stream as fs
from flocktime.stream.redis._collecting.lease import Lease
from flocktime.stream.redis._entries import Batch
from tests.redis_streams.collecting import CHECKPOINT
from tests.redis_streams.following import FUTURE, follow_fixture, source_fixture  # noqa: F401

pytestmark = pytest.mark.processes


def watch(_order, event):
    return ("open", None, 20) if event["kind"] == "placed" else (None, "paid", None)


def orders(on_timer=lambda _order, _time: (None, "unpaid")):
    stream = fs.Stream(time="at", unit="ms", max_delay=2)
    return stream.scan(watch, by="order", expire=None, on_timer=on_timer)


def send(client, order, kind, second, arrival=None):
    event = {"at": FUTURE + 1000 * second, "order": order, "kind": kind}
    client.xadd("events", {"json": json.dumps(event)}, id=f"{FUTURE + 1000 * (arrival or second)}-*")


@pytest.fixture(name="read_at")
def read_at_fixture(follow, database, monkeypatch):
    """Runs a collector, which reads at each of these seconds of Redis's clock. Returns each order's stored outputs."""
    from_reply = Batch.from_reply

    def run(*seconds, query=None, is_saved=True):
        with monkeypatch.context() as patched:
            if not is_saved:
                patched.setattr("flocktime.stream.redis._collecting.following.TableSink.save", lambda *_: iter(()))
            for second in seconds:
                now_ms = FUTURE + round(1000 * second)
                patched.setattr(Batch, "from_reply", lambda reply, ms=now_ms: from_reply(reply)._replace(now_ms=ms))
                follow(query=query or orders())
        return {order: value["outputs"] for order, value in database.rows()}

    return run


def watched(start, end):
    """Reads that are so close together that they leave no gap."""
    return [start + step * 0.75 for step in range(round((end - start) / 0.75) + 1)]


def test_a_payment_during_an_outage_precedes_the_timer(client, read_at):
    """The collector is back at 40 s, and the writer at 47 s. The unpaid order is reported once the writers have had time."""
    send(client, "a", "placed", 0)
    send(client, "b", "placed", 1)
    assert read_at(2, 40, 46) == {}
    send(client, "a", "paid", 15, arrival=47)
    assert read_at(47, 60, 80) == {"a": ["paid"], "b": ["unpaid"]}


def test_an_outage_while_no_collector_runs_fires_no_false_alarm(client, read_at):
    """The outage lies in the middle of the backlog, and another writer returns first."""
    send(client, "a", "placed", 0)
    assert read_at(2) == {}
    send(client, "b", "paid", 40)
    send(client, "a", "paid", 15, arrival=45)
    for second in range(50, 100, 5):
        send(client, "b", "paid", second)
    assert read_at(100)["a"] == ["paid"]


def test_a_second_outage_does_not_use_up_the_time_to_reconnect(client, read_at, monkeypatch):
    """Redis is back from 30 to 31 s, when only another writer notices. The payment arrives 4 s after the second outage."""
    monkeypatch.setattr(Lease, "take_silence", lambda _: (10, True))
    send(client, "a", "placed", 0)
    read_at(2)
    send(client, "b", "paid", 30)
    read_at(30, 31)
    send(client, "b", "paid", 43)
    assert read_at(43, 46) == {}
    send(client, "a", "paid", 15, arrival=47)
    monkeypatch.setattr(Lease, "take_silence", lambda _: (0.2, False))
    assert read_at(*watched(47, 56))["a"] == ["paid"]


def test_timers_fire_although_every_read_is_slow(client, read_at):
    """Each read follows a gap, and the stream is idle."""
    send(client, "a", "placed", 0)
    assert read_at(*range(2, 44, 2)) == {"a": ["unpaid"]}


def test_a_replay_fires_a_timer_that_the_earlier_collector_has_fired(client, read_at, database):
    """Redis was up, so the payment is late. The restart must not make it punctual, because the alarm is stored."""
    send(client, "a", "placed", 0)
    read_at(1, 12)
    assert read_at(*watched(12, 27), is_saved=False) == {"a": ["unpaid"]}
    send(client, "a", "paid", 15, arrival=28)
    assert read_at(60, 80) == {"a": ["unpaid"]}
    assert database.sql("SELECT reason FROM flocktime_asides") == [("late",)]


def test_a_typo_in_on_timer_loses_no_timer(client, read_at, database):
    """The step works, but no checkpoint is stored, so the corrected deployment fires the timer."""
    send(client, "a", "placed", 0)
    read_at(1)
    send(client, "b", "paid", 30)
    assert read_at(60, 80, query=orders(lambda order, _: order["typo"])) == {"b": ["paid"]}
    [(record,)] = database.sql("SELECT record FROM flocktime_asides")
    assert json.loads(record) == {"key": "a", "timer": FUTURE + 20_000}
    assert read_at(100) == {"a": ["unpaid"], "b": ["paid"]}


def test_a_loop_without_aside_raises_for_a_failed_timer(client, source):
    """As it does for a failed step."""
    send(client, "a", "placed", 0)
    send(client, "b", "paid", 30)
    with pytest.raises(ValueError, match="on_timer has failed"):
        list(source(orders(lambda order, _: order["typo"])))


@pytest.mark.parametrize(("field", "value"), [("watched", "soon"), ("gaps", "[1]"), ("gaps", "[[-1, 2]]")])
def test_damaged_gaps_are_refused(client, source, field, value):
    """The message names the field."""
    client.hset(CHECKPOINT, field, value)
    with pytest.raises(fs.InvalidState, match="watched or gaps"):
        list(source(orders()))
