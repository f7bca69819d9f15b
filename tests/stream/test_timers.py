"""The timers of ``Stream.scan`` in one process. ``test_timer_histories.py`` compares them with a plain loop."""

import zlib
from datetime import timedelta

import pytest

import flocktime.stream as fs
from flocktime import Timestamp

BATCH = fs.Stream(time="at", unit="s")
LIVE = fs.Stream(time="at", arrival="received", unit="s", max_delay=2)


def watch(order, event):
    if event["kind"] == "placed":
        return "open", None, event.get("wait", 900)
    if event["kind"] == "paid":
        return None, None, None
    return order, None


def unpaid(_order, time):
    return None, time


def orders(stream=LIVE, **options):
    return stream.scan(watch, **{"by": "key", "expire": 60, "on_timer": unpaid, **options})


def event(at, kind, key="a", **fields):
    return {"at": at, "received": at, "key": key, "kind": kind, **fields}


def outputs(outcomes):
    return [each for pane in outcomes if isinstance(pane, fs.Pane) for each in pane.value["outputs"]]


def asides(outcomes):
    return [each for each in outcomes if isinstance(each, fs.Aside)]


def test_a_timer_fires_on_an_idle_stream():
    """Other records leave it alone, it outlasts ``expire``, and its key is freed afterwards."""
    run = orders().start()
    assert not run.feed([event(0, "placed"), event(600, "address")]) + run.tick(902)
    assert [(pane.start, pane.value) for pane in run.tick(903)] == [(900, {"outputs": [900]})]
    assert run.report().open == 0


@pytest.mark.parametrize("stream", [BATCH, LIVE])
@pytest.mark.parametrize(("paid_at", "expected"), [(900, []), (900.5, [900])])
def test_a_timer_fires_after_the_records_of_its_time(stream, paid_at, expected):
    """It fires before later records, even in the same window."""
    assert outputs(orders(stream).run([event(0, "placed"), event(paid_at, "paid")])) == expected


@pytest.mark.parametrize(("at", "reasons"), [(900, ["late"]), (901, [])])
def test_a_fired_timer_moves_its_key(at, reasons):
    """Also after a restore, a record that belongs before the timer is late."""
    run = orders().start()
    run.feed([event(0, "placed")])
    run.tick(1000)
    found = orders().start(state=run.save()).feed([event(at, "paid", received=1000)])
    assert [each.reason for each in asides(found)] == reasons


def remind(count, _time):
    count = 1 if count == "open" else count + 1
    return count, count, 10 if count < 40 else None


@pytest.mark.parametrize("stream", [BATCH, LIVE])
def test_the_end_of_the_input_completes_a_chain_of_timers(stream, caplog):
    """Whatever ``expire`` is. The panes of all keys are in the order of their windows."""
    panes = list(orders(stream, on_timer=remind).run([event(0, "placed"), event(5, "placed", "b")]))
    assert outputs(panes) == [count for count in range(1, 41) for _ in "ab"]
    assert not caplog.records


@pytest.mark.parametrize("stream", [BATCH, LIVE])
def test_an_endless_timer_fires_once_after_the_input(stream, caplog):
    """A warning says so."""
    query = orders(stream, on_timer=lambda state, time: (state, time, timedelta(minutes=1)))
    assert outputs(query.run([event(0, "placed"), event(1000, "address", "b")])) == [900, 960, 1020]
    assert "the timers of 1 keys keep repeating" in caplog.text


def test_a_failed_timer_leaves_the_state_and_names_its_key():
    """The key's records before and after the timer count."""

    def fail(basket, _time):
        basket.append("timer")
        raise KeyError("typo")

    query = BATCH.scan(
        lambda basket, _: ([*basket, 1], len(basket), 5), initial=[], by="key", expire=None, on_timer=fail
    )
    found = []
    assert outputs(query.run([event(0, ""), event(7, "")], aside=found.append)) == [0, 1]
    assert [(each.record, each.reason, type(each.error)) for each in found] == [
        ({"key": "a", "timer": time}, "bad", KeyError) for time in (5, 12)
    ]
    with pytest.raises(ValueError, match=r"on_timer has failed .a timer at 5.*typo"):
        list(query.run([event(0, "")]))


@pytest.mark.parametrize("wait", [0, -1, "15m", True, float("nan"), 10**12])
def test_an_invalid_timer_makes_its_record_bad(wait):
    """The error names the timer."""
    run = orders().start()
    [aside] = run.feed([event(0, "placed", wait=wait)]) + run.finish()
    assert "the timer that step returns" in str(aside.error)


def test_a_timer_needs_on_timer():
    """Both for a step that sets a timer, and for a saved run with a pending timer."""
    with pytest.raises(ValueError, match="the third sets a timer: pass on_timer="):
        list(orders(on_timer=None).run([event(0, "placed")]))
    run = orders().start()
    run.feed([event(0, "placed"), event(9, "address")])
    with pytest.raises(fs.InvalidState, match="1 pending timers, but the scan has no on_timer"):
        orders(on_timer=None).start(state=run.save())
    with pytest.raises(TypeError, match="on_timer must be an ordinary function"):
        orders(on_timer=900)


def test_only_a_scan_with_timers_has_a_new_format_version():
    """So 0.15.0 refuses a state instead of dropping its timers, and still opens all other states."""
    for on_timer, version in (unpaid, 2), (None, 1):
        state = orders(on_timer=on_timer).start().save()
        assert int.from_bytes(state[12:14]) == version
        assert int.from_bytes(state[8:12]) == zlib.crc32(state[12:])


def test_a_timer_keeps_its_physical_time_in_a_new_epoch():
    """The clock was set back by 10 s, which is no pause."""
    query = fs.Stream(time="at", arrival="at", max_delay=1).scan(
        watch, by="key", expire=None, on_timer=lambda _, time: (None, time.timestamp())
    )
    run = query.start()
    times = [Timestamp(second * 10**6, epoch=epoch) for second, epoch in ((100, 0), (90, 1), (1000, 1), (1003, 1))]
    assert not run.feed([event(times[0], "placed"), event(times[1], "address", "b")])
    run = query.start(state=run.save())
    assert not run.tick(times[2])
    assert outputs(run.tick(times[3])) == [1000]
