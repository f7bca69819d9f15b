"""Without ``time``, the ordered aggregates follow the events' timestamps, and a new scan of such events is refused."""

import asyncio
import json
from contextlib import aclosing

import pytest
import redis.asyncio

import flocktime.stream as fs
from flocktime import Timestamp
from flocktime.stream._saving.format import decode, encode
from flocktime.stream.redis import results_async
from tests.redis_streams.collecting import CHECKPOINT
from tests.redis_streams.following import FUTURE, follow_fixture, only_sqlite, source_fixture  # noqa: F401

pytestmark = pytest.mark.processes

FOLDS = {
    "all": fs.collect("step"),
    "first": fs.first("step"),
    "last": fs.last("step"),
    "text": fs.apply("".join, "step"),
}
ABC = {"all": ["a", "b", "c"], "first": "a", "last": "c", "text": "abc"}
PATHS = fs.Stream().window(fs.Tumbling(60)).agg(**FOLDS)


def stamp(logical, skew_s=-40):
    """A timestamp of services whose clocks differ from Redis's clock. Only its counter shows the order."""
    return str(Timestamp(1000 * FUTURE + 1_000_000 * skew_s, logical))


def add(client, second, step, timestamp=None, **event):
    fields = {} if timestamp is None else {"flocktime": timestamp}
    fields["json"] = json.dumps({"step": step, **event})
    client.xadd("events", fields, id=f"{FUTURE + 1000 * second}-*")


def close_windows(client, second=600):
    add(client, second, "end")


def add_out_of_order(client, skew_s=-40):
    for second, step in (1, "c"), (11, "a"), (21, "b"):
        add(client, second, step, stamp(ord(step), skew_s))
    close_windows(client)


def values(panes):
    return [pane.value for pane in panes]


def scan(stream=None, **options):
    return (stream or fs.Stream()).scan(lambda state, event: (state, event["step"]), expire=None, **options)


def outputs(panes):
    return [output for pane in panes for output in pane.value["outputs"]]


def edit_checkpoint(client, edit):
    data = decode(client.hget(CHECKPOINT, "state"))
    edit(data)
    client.hset(CHECKPOINT, "state", encode(data))


@pytest.mark.parametrize("skew_s", [-4000, 4000])
@pytest.mark.parametrize("window", [fs.Tumbling(60), fs.Sliding(30, 10), fs.Session(15)])
def test_timestamps_decide_the_order_but_not_the_window(client, source, window, skew_s):
    """No event is late or from the future, although the services' clocks are wrong by more than an hour."""
    add_out_of_order(client, skew_s)
    found = values(source(fs.Stream().window(window).agg(**FOLDS), aside=pytest.fail))
    assert [value for value in found if len(value["all"]) == 3] == [ABC]


def test_early_panes_are_ordered(client, source):
    """Each pane sorts the events that have arrived so far."""
    add_out_of_order(client)
    query = fs.Stream().window(fs.Tumbling(60), early=fs.Count(1)).agg(**FOLDS)
    assert [value["text"] for value in values(source(query))][:3] == ["c", "ac", "abc"]


@only_sqlite
def test_a_table_and_asyncio_get_the_same_order(server, client, follow, database):
    """All kinds of collectors read the timestamps."""

    async def first_value():
        async with (
            redis.asyncio.Redis.from_url(server.url, socket_timeout=10) as connection,
            aclosing(results_async(PATHS, connection, "events", name="other", retention=None)) as panes,
        ):
            return (await anext(panes)).value

    add_out_of_order(client)
    follow(query=PATHS)
    assert [value for _, value in database.rows()] == [ABC]
    assert asyncio.run(first_value()) == ABC


def test_the_timestamp_of_the_entry_overrides_the_record(client, source):
    """A service may copy the timestamp of the cause into its event, and ``decode`` may return that copy."""
    for step in "cab":
        add(client, 1, step, stamp(ord(step)), flocktime=stamp(0))
    close_windows(client)
    assert values(source(PATHS, decode=lambda fields: json.loads(fields["json"]))) == [ABC]


def test_a_timestamp_within_the_json_counts(client, source):
    """Another producer than a ``Writer`` may store it there."""
    for step in "cab":
        add(client, 1, step, flocktime=stamp(ord(step)))
    close_windows(client)
    assert values(source(PATHS)) == [ABC]


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize("invalid", [None, "n/a", b"\xff"])
def test_an_entry_without_a_valid_timestamp_keeps_its_place(client, source, invalid, restarts):
    """That also holds within one millisecond, and if the window passes through a checkpoint."""
    add(client, 1, "c", stamp(2))
    add(client, 1, "b", invalid)
    add(client, 2, "a", stamp(1))
    if restarts:
        assert values(source(PATHS)) == []
    close_windows(client)
    assert [value["all"] for value in values(source(PATHS))] == [ABC["all"]]


def test_a_cause_that_arrives_after_a_restart_comes_first(client, source):
    """The checkpoint keeps the timestamps, but not where version 0.15.0 would compare them with arrivals."""
    add(client, 1, "c", stamp(3))
    add(client, 1, "b", stamp(2))
    assert values(source(PATHS)) == []
    assert "stamps" not in decode(client.hget(CHECKPOINT, "state"))
    add(client, 2, "a", stamp(1))
    close_windows(client)
    assert values(source(PATHS)) == [ABC]


def test_the_arrivals_in_an_old_checkpoint_are_no_timestamps(client, source):
    """Version 0.15.0 saves arrivals as ``stamps``. The effects of a slow service must not sort before them."""
    add(client, 1, "a", stamp(0, skew_s=1))
    assert values(source(PATHS)) == []
    edit_checkpoint(client, lambda data: data.update(stamps=data.pop("field_stamps")))
    add(client, 2, "b", stamp(2))
    add(client, 2, "c", stamp(3))
    close_windows(client)
    assert values(source(PATHS)) == [ABC]


@only_sqlite
@pytest.mark.parametrize("options", [{}, {"since": Timestamp(1000 * FUTURE + 300_000_000)}])
def test_a_new_scan_is_refused_and_its_correction_runs(client, source, follow, database, options):
    """Nothing is delivered or stored, so the corrected scan can use the same name and table."""
    add(client, 0, "foreign")
    add_out_of_order(client, skew_s=20)
    with pytest.raises(ValueError, match=r"Use Stream\(time='flocktime'"):
        next(source(scan(**options)))
    with pytest.raises(ValueError, match="any_order=True"):
        follow(query=scan(**options))
    follow(query=scan(fs.Stream(time="flocktime", max_delay=30).filter(lambda event: "flocktime" in event)))
    assert [value for _, value in database.rows()] == [{"outputs": ["a", "b", "c"]}]


def test_a_scan_with_any_order_needs_no_time(client, source):
    """Its author has declared that the order does not matter."""
    add_out_of_order(client)
    assert outputs(source(scan(any_order=True))) == ["c", "a", "b"]


def test_a_scan_is_new_until_it_accepts_a_record(client, source):
    """Events that the filter omits cause no refusal, and their checkpoint does not prevent a later refusal."""
    query = scan(fs.Stream().filter(lambda event: event["step"] != "other"))
    add(client, 0, "other", stamp(0))
    assert outputs(source(query)) == []
    add_out_of_order(client)
    with pytest.raises(ValueError, match="this scan has no time"):
        next(source(query))
    edit_checkpoint(client, lambda data: data.pop("new_scan"))  # Version 0.15.0 does not save this entry.
    assert outputs(source(query)) == ["c", "a", "b"]


def test_a_scan_with_states_keeps_running(client, source):
    """A refusal would lose its states, because a stream with ``time`` cannot restore them."""
    add(client, 0, "foreign")
    assert outputs(source(scan())) == []
    add_out_of_order(client)
    assert outputs(source(scan())) == ["foreign", "c", "a", "b"]
