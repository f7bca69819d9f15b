"""After Redis has lost data or was down, a followed scan continues with the best states, and steps no event twice."""

import json
import re
import shlex
from datetime import UTC, datetime

import pytest

import flocktime.stream as fs
from flocktime import Timestamp
from flocktime.stream.redis import RecordsDeleted
from flocktime.stream.redis._collecting.following import TableSink
from tests.redis_streams.collecting import CHECKPOINT, backup, restore, set_constants
from tests.redis_streams.following import FUTURE, follow_fixture, only_sqlite, source_fixture  # noqa: F401

pytestmark = [pytest.mark.processes, only_sqlite]


def add(total, sale):
    return (total + sale["cents"],) * 2


def totals(max_delay=1, *, has_time=True, **options):
    stream = fs.Stream(time="flocktime", max_delay=max_delay, max_lead=1) if has_time else fs.Stream()
    return stream.scan(add, by="key", initial=0, expire=None, **options)


def sell(client, second, cents, *, arrival=None, is_resent=False, key="ann"):
    fields = {
        "flocktime": str(Timestamp(1000 * FUTURE + round(1_000_000 * second))),
        "json": json.dumps({"key": key, "cents": cents}),
    }
    if is_resent:
        fields["flocktime-resent"] = 1
    client.xadd("events", fields, id=f"{FUTURE + round(1000 * (arrival or second))}-*")


def outputs_in(database):
    return [output for key, value in database.rows() if key == "ann" for output in value["outputs"]]


def asides_in(database):
    found = database.sql("SELECT reason, record FROM flocktime_asides")
    return sorted((reason, json.loads(record)["cents"]) for reason, record in found)


@pytest.fixture
def accept(client, follow):
    """Expects a refusal, runs the command in its message, and returns that message."""

    def run(query):
        with pytest.raises(RecordsDeleted) as raised:
            follow(query=query)
        client.execute_command(*shlex.split(re.search("redis-cli (HSET .*)", str(raised.value))[1]))
        return str(raised.value)

    return run


@pytest.fixture
def follow_without_checkpoint(follow, monkeypatch):
    """Like a collector that is killed before its next checkpoint."""

    def run(query):
        with monkeypatch.context() as patched:
            patched.setattr(TableSink, "save", lambda *_: iter(()))
            follow(query=query)

    return run


@pytest.mark.parametrize("loss", ["emptied", "old backup", "backup without a checkpoint", "deleted checkpoint"])
def test_the_states_continue_from_the_database(client, follow, accept, database, loss):
    """The sale of 8 cents waits in the database's checkpoint. A backup's entries are not stepped again."""
    sell(client, 0, 1)
    without_checkpoint = backup(client)
    follow(query=totals())
    for _ in range(600):  # These are more entries than one batch has.
        sell(client, 10, 1, key="bob")
    sell(client, 10, 2)
    old = backup(client)
    sell(client, 20, 4)
    sell(client, 30, 8)
    follow(query=totals())
    if loss == "deleted checkpoint":
        client.xtrim("events", 1, approximate=False)
        client.delete(CHECKPOINT)
    else:
        restore(client, {"emptied": {}, "old backup": old, "backup without a checkpoint": without_checkpoint}[loss])
    sell(client, 40, 16)
    assert "states as of 2100-01-01 00:00:30" in accept(totals())
    follow(query=totals())
    sell(client, 50, 32)
    follow(query=totals())
    assert (outputs_in(database), asides_in(database)) == ([1, 3, 7, 15, 31], [])


def test_a_new_server_whose_clock_is_behind_hides_no_entry(client, follow, accept, database):
    """The server's own time is far behind the ids that the scan has read."""
    sell(client, 0, 1)
    follow(query=totals())
    client.flushall()
    accept(totals())
    follow(query=totals())
    client.xadd("events", {"flocktime": str(Timestamp(1000 * FUTURE + 1)), "json": '{"key": "ann", "cents": 2}'})
    sell(client, 10, 0)
    follow(query=totals())
    assert outputs_in(database) == [1, 3]


def test_an_acceptance_covers_only_one_loss(client, follow, accept, database):
    """The second backup contains the first acceptance."""
    sell(client, 0, 1)
    follow(query=totals())
    client.flushall()
    accept(totals())
    accepted = backup(client)
    sell(client, 10, 2)
    follow(query=totals())
    restore(client, accepted)
    assert "states as of 2100-01-01 00:00:10" in accept(totals())
    sell(client, 20, 4)
    follow(query=totals())
    assert outputs_in(database) == [1, 3]


def test_a_crash_between_both_copies_needs_no_second_acceptance(client, follow, accept, database, monkeypatch):
    """The database has the translated position, but Redis has no checkpoint yet."""
    sell(client, 0, 1)
    follow(query=totals())
    client.flushall()
    sell(client, 10, 2)
    accept(totals())
    with monkeypatch.context() as patched:
        patched.setattr("flocktime.stream.redis._collecting.checkpoints.Checkpoints.save", lambda *_, **__: 1 / 0)
        with pytest.raises(ZeroDivisionError):
            follow(query=totals())
    sell(client, 20, 4)
    follow(query=totals())
    assert outputs_in(database) == [1, 3]


def test_a_standby_waits_for_the_acceptance_too(client, follow, accept, database):
    """Each collector that gets the lease is refused, and leaves the database's checkpoint as it is."""
    sell(client, 0, 1)
    follow(query=totals())
    saved = database.sql("SELECT position, state FROM flocktime_checkpoints")
    client.flushall()
    with pytest.raises(RecordsDeleted, match=r"accepted_clock \d+\nTo discard every state instead, pass since="):
        follow(query=totals())
    accept(totals())
    assert database.sql("SELECT position, state FROM flocktime_checkpoints") == saved


def test_rows_after_the_checkpoint_stay(client, follow, follow_without_checkpoint, accept, database):
    """The states lack the sales of 2 and 4 cents, as the message says."""
    sell(client, 0, 1)
    follow(query=totals())
    sell(client, 0.5, 2)
    sell(client, 10, 4)
    follow_without_checkpoint(totals())
    client.flushall()
    sell(client, 20, 8)
    sell(client, 30, 0)
    assert "up to 2 later entries" in accept(totals())
    follow(query=totals())
    assert outputs_in(database) == [1, 3, 9]


@pytest.mark.parametrize("has_aside", [False, True])
@pytest.mark.parametrize("any_order", [False, True])
@pytest.mark.parametrize("arrival", [21, 100], ids=["window open", "window closed"])
def test_a_resent_event_in_the_databases_states_is_not_stepped_again(
    client, follow, accept, database, arrival, any_order, has_aside
):
    """The checkpoint has stepped 2 cents, and 4 cents wait. It lacks 8 cents. A restart separates the resent events."""
    query = totals(max_delay=5, any_order=any_order)
    received = []
    options = {"aside": received.append} if has_aside else {}
    sell(client, 0, 1)
    follow(query=query)
    replica = backup(client)
    sell(client, 10, 2)
    sell(client, 20, 4)
    follow(query=query)
    restore(client, replica)
    accept(query)
    for second, cents in (10, 2), (20, 4), (20.5, 8):
        sell(client, second, cents, arrival=arrival, is_resent=True)
        follow(query=query, **options)
    sell(client, 200, 0)
    follow(query=query, **options)
    asides = asides_in(database) + [(aside.reason, aside.record["cents"]) for aside in received]
    assert (outputs_in(database), asides) == ([1, 3, 7, 15], [("resent", 2), ("resent", 4)])


def test_a_resent_event_is_stepped_although_a_waiting_event_has_since_overtaken_it(client, follow, accept, database):
    """The sale of 4 cents is from a clock that is ahead, and waits in the checkpoint. That checkpoint lacks the 8 cents."""
    query = totals(max_delay=5, any_order=True)
    sell(client, 0, 1)
    sell(client, 20.5, 4, arrival=20)
    follow(query=query)
    client.flushall()
    accept(query)
    sell(client, 20.2, 8, arrival=30, is_resent=True)
    sell(client, 20.5, 4, arrival=30, is_resent=True)
    sell(client, 60, 0)
    follow(query=query)
    assert (outputs_in(database), asides_in(database)) == ([1, 5, 13], [("resent", 4)])


@pytest.mark.parametrize(("has_time", "second"), [(True, 12), (False, 4000)])
def test_a_resent_event_that_is_too_new_for_the_databases_states_is_stepped(
    client, follow, accept, database, has_time, second
):
    """Its key has moved past it, which does not matter to this step."""
    query = totals(has_time=has_time, any_order=True)
    sell(client, 10, 1)
    follow(query=query)
    client.flushall()
    accept(query)
    sell(client, second + 10, 2)
    sell(client, 10, 1, arrival=second + 20, is_resent=True)
    sell(client, second, 4, arrival=second + 20, is_resent=True)
    sell(client, second + 30, 0)
    follow(query=query)
    assert (outputs_in(database), asides_in(database)) == ([1, 3, 7], [("resent", 1)])


@pytest.mark.parametrize("has_time", [False, True])
def test_a_checkpoint_that_survives_in_redis_lacks_every_resent_event(
    client, follow, follow_without_checkpoint, accept, database, has_time
):
    """A row includes the lost sale, but the state must still receive it, although a newer sale has come first."""
    query = totals(has_time=has_time, any_order=True)
    sell(client, 0, 1)
    follow(query=query)
    replica = backup(client)
    sell(client, 10, 2)
    sell(client, 15, 0, key="bob")
    follow_without_checkpoint(query)
    restore(client, replica)
    sell(client, 20, 4)
    sell(client, 10, 2, arrival=30, is_resent=True)
    sell(client, 40, 0)
    assert "is back at 2100-01-01 00:00:00" in accept(query)
    follow(query=query)
    assert (outputs_in(database), asides_in(database)) == ([1, 3, 5, 7], [])


def complete_until(database):
    [(text,)] = database.sql("SELECT complete_until FROM flocktime_progress")
    return datetime.fromisoformat(text).replace(tzinfo=UTC).timestamp() - FUTURE / 1000


def begin_pause(client):
    """Make the window from 20 to 21 s, which is due at 26 s, wait until 30 s. The log clock reaches 28 s."""
    sell(client, 0, 1, arrival=25)
    sell(client, 28, 0, key="bob")


def test_complete_until_waits_for_a_paused_window(client, follow, database):
    """Without the pause, it would be 23 s."""
    begin_pause(client)
    follow(query=totals(max_delay=5))
    assert (outputs_in(database), complete_until(database)) == ([], pytest.approx(20.999, abs=1e-4))
    sell(client, 40, 0, key="bob")
    follow(query=totals(max_delay=5))
    assert (outputs_in(database), complete_until(database)) == ([1], 35)


def test_the_pane_of_a_window_that_was_paused_at_a_loss_is_no_stopgap(client, follow, accept, database):
    """It is the window's first result, so it gets an ordinary revision."""
    begin_pause(client)
    follow(query=totals(max_delay=5))
    client.flushall()
    accept(totals(max_delay=5))
    sell(client, 40, 0, key="bob")
    follow(query=totals(max_delay=5))
    assert (outputs_in(database), database.sql("SELECT min(revision) FROM results")) == ([1], [(0,)])


@pytest.mark.parametrize("any_order", [False, True])
def test_a_replay_stores_the_same_rows(
    client, follow, follow_without_checkpoint, database, rng, any_order, monkeypatch
):
    """Collectors end at random entries, with or without a checkpoint. A last collector computes everything again."""
    set_constants(monkeypatch.setattr, RENEW_EVERY_S=0)  # Each window is also interrupted after each key.
    query = totals(max_delay=2, any_order=any_order)
    arrival = 100
    for _ in range(8):
        for _ in range(rng.randrange(1, 15)):
            arrival += rng.choice([0, 0.1, 0.5, 1, 7])
            delay = rng.choice([0, 0, 1, 3, 30])
            sell(client, arrival - delay, rng.randrange(100), arrival=arrival, key=rng.choice("abcdef"))
        if rng.random() < 0.5:
            follow(query=query)
        else:
            follow_without_checkpoint(query)
    follow(query=query)
    statement = "SELECT key, window_start, value FROM results ORDER BY 1, 2"
    stored = database.sql(statement), asides_in(database)
    for table in "results", "flocktime_asides", "flocktime_checkpoints", "flocktime_progress":
        database.sql(f"DELETE FROM {table}")
    client.delete(CHECKPOINT)
    follow(query=query)
    assert (database.sql(statement), asides_in(database)) == stored
