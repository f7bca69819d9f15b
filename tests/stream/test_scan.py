"""``Stream.scan`` in one process. ``test_scan_histories.py`` compares it with a plain loop."""

import asyncio
import json
import pickle
import sqlite3
from collections import defaultdict
from copy import deepcopy
from dataclasses import dataclass
from datetime import UTC, datetime
from types import MappingProxyType

import pytest

import flocktime.stream as fs
from flocktime import Clock, EventBuffer, Timestamp
from flocktime.order import in_order, in_order_async
from flocktime.stream import kafka
from flocktime.testing import SkewedSource

BATCH = fs.Stream(time="at", unit="s")
LIVE = fs.Stream(time="at", arrival="received", unit="s", max_delay=2)


def add(total, record):
    total += record.get("cents", 1)
    return total, total


def totals(stream=LIVE, **options):
    return stream.scan(add, **{"by": "key", "initial": 0, "expire": None, **options})


def event(at, key="a", **fields):
    return {"at": at, "received": at, "key": key, **fields}


def outputs(outcomes):
    return [each for pane in outcomes if isinstance(pane, fs.Pane) for each in pane.value["outputs"]]


def asides(outcomes):
    return [each for each in outcomes if isinstance(each, fs.Aside)]


def complete(run, records=()):
    return run.feed(records) + run.finish()


def remember(seen, record):
    return seen, record["step"]


def skewed_buffers():
    with EventBuffer(9, clock=Clock()) as fast, EventBuffer(9, clock=Clock(source=SkewedSource(-0.4))) as slow:
        slow.clock.update(fast.push({"step": "cause"}))
        slow.push({"step": "effect"})
    return slow, fast


def test_merged_feeds_give_causes_before_effects():
    """With threads and with asyncio, although the effect's clock is behind."""
    query = fs.Stream().scan(remember, expire=60)

    async def read():
        return [pane async for pane in query.run_async(in_order_async(*skewed_buffers()))]

    assert outputs(query.run(in_order(*skewed_buffers()))) == outputs(asyncio.run(read())) == ["cause", "effect"]


@pytest.mark.parametrize("stream", [BATCH, LIVE])
def test_panes_are_in_the_order_of_their_windows(stream):
    """A batch emits the same panes as a live run, so that both can fill one table."""
    panes = totals(stream, every=10).run([event(1), event(2, "b"), event(3), event(11, "b"), event(25)])
    assert [(pane.start, pane.end, pane.key, pane.value["outputs"]) for pane in panes] == [
        (0, 10, "a", [1, 2]),
        (0, 10, "b", [1]),
        (10, 20, "b", [2]),
        (20, 30, "a", [3]),
    ]


class Counted:
    """A state that counts how often it is pickled."""

    pickles = 0

    def __reduce__(self):
        Counted.pickles += 1
        return Counted, ()


def test_a_batch_pickles_a_state_once_whatever_its_windows(monkeypatch):
    """Otherwise a growing state would take quadratic time with the default ``every``."""
    run = BATCH.scan(lambda state, _: (state, 1), initial=Counted(), expire=None).start()
    monkeypatch.setattr(Counted, "pickles", 0)
    assert len(complete(run, map(event, range(500)))) == 500
    assert Counted.pickles == 1


def test_several_columns_form_the_key():
    """As for ``window``."""
    panes = totals(by=("key", "shop")).run([event(1, shop=1), event(1, shop=2), event(1, shop=1)])
    assert {pane.key: pane.value["outputs"] for pane in panes} == {("a", 1): [1, 2], ("a", 2): [1]}


@dataclass
class Order:
    items: list


@pytest.mark.parametrize("wrap", [lambda items: {"items": items}, Order])
def test_a_retry_sees_the_record_as_it_came(wrap):
    """The step modifies a list inside its record, and a later record makes the scan repeat that step."""

    def take_items(basket, record):
        items = record["items"] if isinstance(record, dict) else record.items
        basket.append(items.pop())
        return basket, basket

    records = [wrap([1]), wrap([]), wrap([2])]
    found = complete(fs.Stream(time=lambda _: 1, unit="s").scan(take_items, initial=[], expire=None).start(), records)
    assert outputs(found) == [[1], [1, 2]]
    assert records == [wrap([1]), wrap([]), wrap([2])]


@pytest.mark.parametrize("stream", [BATCH, LIVE])
@pytest.mark.parametrize("is_nested", [False, True])
def test_a_source_may_reuse_its_record(stream, is_nested):
    """The step sees each record as it was when the scan read it, although the record has waited since."""

    def read():
        record = event(1, sale={}) if is_nested else event(1)
        for cents in 1, 10, 100:
            record.get("sale", record)["cents"] = cents
            yield record

    query = stream.scan(lambda total, record: add(total, record.get("sale", record)), initial=0, expire=None)
    assert outputs(query.run(read())) == [1, 11, 111]


def test_a_record_that_cannot_be_copied_is_bad():
    """The error names the remedy, and the other records are counted."""
    found = complete(totals().start(), [event(1), MappingProxyType(event(1)), event(2)])
    [aside] = asides(found)
    assert (aside.position, aside.reason) == (1, "bad")
    assert "pass a dict" in str(aside.error)
    assert outputs(found) == [1, 2]


@pytest.mark.parametrize("aside", [None, lambda _: None])
def test_the_remedy_for_a_failed_step_names_the_step(aside):
    """The usual advice, to convert a column, does not help if ``initial`` is missing."""
    with pytest.raises(ValueError, match=r"NoneType.*check that step accepts.*initial"):
        list(totals(BATCH, initial=None).run([event(1)], aside=aside))
    with pytest.raises(ValueError, match=r"cnets.*check that step accepts.*That record has 'at'"):
        list(BATCH.scan(lambda _, record: record["cnets"], expire=None).run([event(1)], aside=aside))


def test_rows_of_sqlite_are_records():
    """They cannot be copied, and need no copy."""
    connection = sqlite3.connect(":memory:")
    connection.row_factory = sqlite3.Row
    rows = connection.execute("SELECT 1 AS at, 'paid' AS step")
    assert outputs(BATCH.scan(remember, expire=None).run(rows)) == ["paid"]
    connection.close()


@pytest.mark.parametrize("state", [b"\x80bytes", "text", None, (1, [2]), {1: {2}}])
def test_any_state_survives_a_save(state):
    """Also bytes, which look like a pickled state."""
    query = LIVE.scan(lambda old, _: (state, [old]), initial=b"first", expire=None)
    run = query.start()
    found = run.feed([event(1), event(9)])
    for continued in query.start(state=run.save()), deepcopy(run):
        assert outputs(found + continued.finish()) == [[b"first"], [state]]


def test_a_query_and_its_run_can_be_pickled():
    """So that they can be sent to another process."""
    run = totals().start()
    run.feed([event(1), event(9)])
    assert outputs(pickle.loads(pickle.dumps(run)).finish()) == [2]
    assert totals() == totals() != totals(initial=1)
    for query in totals(), totals(any_order=True), totals(on_timer=add):
        assert pickle.loads(pickle.dumps(query)) == deepcopy(query) == query


@pytest.mark.parametrize(
    ("step", "message"),
    [
        (lambda total, record: total + record["cents"], "must return a tuple"),
        (lambda _, record: ["a", "b"], "must return a tuple"),
        (lambda _, record: (defaultdict(lambda: 0), 1), "pickle|local object"),
        (lambda total, record: (record["cnets"], 1), "cnets"),
    ],
)
def test_a_mistake_in_the_step_ends_the_run(step, message):
    """Even with ``aside``, because no record was usable."""
    with pytest.raises(ValueError, match=f"no record could be used.*({message})"):
        list(LIVE.scan(step, initial=0, expire=None).run([event(1, cents=5), event(1, cents=6)], aside=lambda _: None))


def test_without_aside_a_failed_step_raises_like_a_bad_record():
    """A batch raises before its first pane, and a stream after its last pane."""
    records = [event(1), event(5, cents="x"), event(9)]
    for stream, expected in (BATCH, []), (LIVE, [1, 2]):
        panes = []
        with pytest.raises(ValueError, match=r"position 1.*TypeError"):
            panes.extend(totals(stream).run(records))
        assert outputs(panes) == expected


def test_a_failed_step_raises_although_its_record_is_from_before_a_restart():
    """The record was still waiting in its window, so nobody has seen its error yet."""
    run = totals().start()
    run.feed([event(1, cents="x")])
    with pytest.raises(ValueError, match="position 0"):
        list(totals().start(state=run.save()).panes([event(9)]))


def test_keys_count_towards_max_open_until_they_expire():
    """At the limit, the known keys continue, so their states stay right."""
    run = totals(expire=80).start(max_open=2)
    found = run.feed([event(1, "a"), event(10, "b"), event(20, "c"), event(70, "a")])
    assert [(each.reason, each.record["key"]) for each in asides(found)] == [("full", "c")]
    assert run.report().open == 2
    found += run.tick(110)
    assert run.report().open == 1
    found += run.feed([event(111, "c")]) + run.tick(1000)
    assert (outputs(found), run.report().open) == ([1, 1, 2, 1], 0)


def test_a_waiting_record_keeps_its_key():
    """The record is ahead of the log clock, and the key's earlier state expires meanwhile."""
    run = totals(expire=1).start()
    found = run.feed([event(1), {**event(50), "received": 2}]) + run.tick(40)
    assert run.report().open == 1
    assert outputs(found + run.finish()) == [1, 1]


def stamped(seconds, epoch=0):
    return Timestamp(round(seconds * 1e6), epoch=epoch)


def test_a_new_epoch_keeps_the_states():
    """The clock was set back by an hour. Later, a state expires as usual."""
    times = [stamped(5000), stamped(1400, 1), stamped(1450, 1), stamped(1600, 1)]
    run = totals(fs.Stream(), expire=100).start(stamped=True)
    assert outputs(complete(run, [(time, {"key": "a"}) for time in times])) == [1, 2, 3, 1]


def test_a_record_of_an_earlier_epoch_never_follows_its_effect():
    """Its physical time is later, so its window closes later. It is late instead."""
    query = totals(fs.Stream(time="at", max_delay=2))
    records = [(stamped(100), {"key": "a", "at": at}) for at in (stamped(105), stamped(100, 1))]
    run = query.start(stamped=True)
    found = complete(run, records)
    assert [(each.reason, each.position) for each in asides(found)] == [("late", 0)]
    assert (run.report().late, run.report().counted) == (1, 1)


def test_since_applies_only_to_the_first_start():
    """So a program may calculate it from the current time."""
    run = totals(since=5.5, every=10).start()
    found = run.feed([event(6), {**event(5), "received": 6}, event(7)])
    run = totals(since=50, every=10).start(state=run.save())
    assert outputs(found + complete(run, [event(20)])) == [1, 2, 3]
    assert (run.report().records, run.report().counted) == (4, 3)


def test_a_corrected_initial_reaches_the_keys_without_a_state():
    """One key's record has failed, and the other key's record is still waiting."""
    run = totals(initial=None).start()
    assert asides(run.feed([event(1, "a"), event(9, "b")]))
    assert outputs(complete(totals(initial=0).start(state=run.save()), [event(10, "a")])) == [1, 1]


def test_a_restored_scan_may_change_its_step_and_its_limits(caplog):
    """A window that has closed stays closed."""
    run = totals().start()
    run.feed([event(1), event(9)])
    patient = fs.Stream(time="at", arrival="received", unit="s", max_delay=60)
    changed = patient.scan(lambda total, _: (total + 10, total + 10), by="key", initial=100, expire=50)
    records = [{**event(0.5), "received": 9}, event(10, "b"), event(70)]
    found = complete(changed.start(state=run.save()), records)
    assert (outputs(found), [each.reason for each in asides(found)]) == ([11, 110, 110], ["late"])
    assert "Each key continues with its saved state" in caplog.text


@pytest.mark.parametrize(
    ("other", "message"),
    [
        (totals(every=5), "every was 1, but is now 5.*the state of every key"),
        (totals(by="shop"), "by was 'key'.*the state of every key"),
        (LIVE.window(fs.Tumbling(1), by="key").agg(outputs=fs.collect("at")), "was 'scan'"),
        (LIVE.window(fs.Tumbling(1), by="key").agg(n=fs.count()), "agg was"),
    ],
)
def test_states_are_not_restored_into_another_query(other, message):
    """The error says what differs."""
    with pytest.raises(fs.InvalidState, match=message):
        other.start(state=totals().start().save())


async def asynchronous(state, _record):
    return state, None


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"step": asynchronous}, "step must be an ordinary function"),
        ({"step": "cents"}, "step must be an ordinary function"),
        ({"initial": list}, "initial must be a state"),
        ({"initial": defaultdict(lambda: 0)}, "initial cannot be pickled"),
        ({"initial": object()}, "initial cannot be a sentinel"),
        ({"expire": 0}, "expire must be from"),
        ({"every": 0}, "every must be from"),
        ({"since": datetime(2027, 1, 1, tzinfo=UTC)}, "is not a number"),
    ],
)
def test_wrong_arguments_are_refused_at_once(arguments, message):
    """The message names the argument, or its value."""
    with pytest.raises((TypeError, ValueError), match=message):
        BATCH.scan(**{"step": add, "expire": None, **arguments})


@pytest.mark.parametrize(
    ("start", "alternative"),
    [
        (lambda query: query.sql(), "OVER"),
        (lambda query: query.flink_sql(), "on Redis"),
        (lambda query: kafka.results(query, {"group.id": "totals"}, "sales"), "max_delay"),
        (lambda query: kafka.Partition(query, json.loads), "Table.follow"),
    ],
)
def test_sources_without_states_name_an_alternative(start, alternative):
    """They refuse the scan before they connect."""
    with pytest.raises(ValueError, match=f"scan.*{alternative}"):
        start(totals(BATCH))
