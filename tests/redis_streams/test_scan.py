"""On Redis, a scan's states survive restarts and trimming, and a scan refuses to continue with states that lack events."""

import asyncio
import json
import os
import pickle
import re
import shlex
from ast import literal_eval
from contextlib import aclosing
from dataclasses import dataclass
from datetime import UTC, datetime

import pytest
import redis.asyncio

import flocktime.stream as fs
from flocktime import Timestamp
from flocktime.cli.main import main
from flocktime.stream._saving.format import decode, encode
from flocktime.stream.redis import RecordsDeleted, results_async
from tests.redis_streams.collecting import CHECKPOINT, backup, fill, restore, wait_for_calls, wait_for_checkpoint
from tests.redis_streams.following import FUTURE, follow_fixture, only_sqlite, source_fixture  # noqa: F401

pytestmark = pytest.mark.processes


def add(total, sale):
    total += sale["cents"]
    return total, total


def misspelt(total, sale):
    return add(total, {"cents": sale["cnets"]})


def totals(step=add, *, max_delay=1, **options):
    stream = fs.Stream(time="at", unit="ms", max_delay=max_delay, max_lead=1)
    return stream.scan(step, **{"by": "key", "initial": 0, "expire": None, **options})


def sell(client, *sales):
    """Add a sale for each pair of a second and an amount. A sale's window closes with a sale at least 2 s later."""
    for second, cents in sales:
        ms = FUTURE + 1000 * second
        entry_id = fill(client, 1, start=ms, key="ann", at=ms, cents=cents)
    return entry_id


def trim(client, keep=1):
    client.xtrim("events", keep, approximate=False)


def suggested_since(raised):
    return literal_eval(re.search(r"since=(\S+) to scan", str(raised.value))[1])


def outputs_in(database):
    return [output for _, value in database.rows() for output in value["outputs"]]


def asides_in(database):
    return [json.loads(record)["cents"] for (record,) in database.sql("SELECT record FROM flocktime_asides")]


@pytest.fixture(name="loop")
def loop_fixture(source):
    """Reads the stream to its end in a loop, and returns the outputs of all calls so far, once for each window."""
    windows = {}

    def run(query, **options):
        for pane in source(query, **options):
            windows[pane.start, pane.key] = pane.value["outputs"]
        return [output for window in sorted(windows) for output in windows[window]]

    return run


@pytest.fixture(params=["loop", "follow"])
def read(request, loop, follow, database):
    """Like ``loop``, for a loop and for ``follow``."""
    if request.param == "loop":
        return loop

    def run(query, **options):
        follow(query=query, **options)
        return outputs_in(database)

    return run


def test_states_survive_restarts_and_trimming(client, read):
    """Each restart finds a state and a waiting record only in the checkpoint."""
    sell(client, (0, 1), (10, 2))
    assert read(totals()) == [1]
    trim(client, keep=0)
    sell(client, (20, 4), (30, 8))
    assert read(totals()) == [1, 3, 7]


def test_states_survive_a_restart_with_asyncio(server, client):
    """The second run repeats the pane at which the first run has left its loop."""

    async def first_outputs(count):
        async with redis.asyncio.Redis.from_url(server.url, socket_timeout=10) as connection:
            panes = results_async(totals(), connection, "events", name="test", retention=None)
            async with aclosing(panes):
                return [(await anext(panes)).value["outputs"] for _ in range(count)]

    sell(client, (0, 1), (10, 2))
    assert asyncio.run(first_outputs(1)) == [[1]]
    trim(client, keep=0)
    sell(client, (20, 4), (30, 8))
    assert asyncio.run(first_outputs(3)) == [[1], [3], [7]]
    client.delete(CHECKPOINT)
    with pytest.raises(RecordsDeleted, match="since="):
        asyncio.run(first_outputs(1))


@only_sqlite
def test_follow_continues_the_states_of_a_loop(client, loop, follow, database):
    """Afterwards, the name belongs to the table."""
    sell(client, (0, 1), (10, 2))
    loop(totals())
    trim(client, keep=0)
    sell(client, (20, 4))
    follow(query=totals())
    assert outputs_in(database) == [3]
    with pytest.raises(ValueError, match="a table follows this name"):
        loop(totals())


@only_sqlite
def test_a_second_table_cannot_begin_with_empty_states(client, follow, database, source):
    """The first table continues as if nothing had happened."""
    sell(client, (0, 1), (10, 2))
    follow(query=totals())
    trim(client)
    with pytest.raises(RecordsDeleted, match="pass another name"), fs.Table(database.url, "second") as table:
        table.follow(source(totals()))
    sell(client, (20, 4))
    follow(query=totals())
    assert outputs_in(database) == [1, 3]


def test_a_new_name_on_a_trimmed_stream_needs_since(client, read):
    """A value before the end of the gap is refused too."""
    sell(client, (0, 1), (10, 2), (20, 4), (30, 8))
    trim(client, keep=3)
    for since in None, FUTURE + 11_000:
        with pytest.raises(RecordsDeleted, match="was trimmed") as raised:
            read(totals(since=since))
    assert read(totals(since=suggested_since(raised))) == [4]


@pytest.mark.parametrize("every", [1, 0.25])
@pytest.mark.parametrize("form", ["s", "ms", "us", "ns", "text", "flocktime", "arrival"])
def test_the_suggested_since_works_for_each_form_of_time(client, loop, form, every):
    """The oldest entry is not at a whole second."""
    per_second = {"s": 1, "ms": 10**3, "us": 10**6, "ns": 10**9}
    for second in 0, 10, 100, 200:
        moment = FUTURE // 1000 + second
        at = moment * per_second[form] if form in per_second else datetime.fromtimestamp(moment, UTC).isoformat()
        if form == "flocktime":
            at = str(Timestamp(moment * 10**6))
        fill(client, 1, start=1000 * moment + 123, at=at, cents=second)
    trim(client, keep=3)
    stream = fs.Stream(time="at", unit=form if form in per_second else None, max_delay=1)
    if form == "arrival":
        stream = fs.Stream()
    with pytest.raises(RecordsDeleted) as raised:
        loop(stream.scan(add, initial=0, expire=None, every=every))
    assert loop(stream.scan(add, initial=0, expire=None, every=every, since=suggested_since(raised))) == [100]


def test_a_deleted_checkpoint_is_computed_again_from_a_whole_stream(client, read):
    """Nothing is refused, because nothing is missing."""
    sell(client, (0, 1), (10, 2))
    read(totals())
    client.delete(CHECKPOINT)
    sell(client, (20, 4), (30, 8))
    assert read(totals()) == [1, 3, 7]


def flush(client):
    client.flushall()


def trim_and_delete(client):
    trim(client)
    client.delete(CHECKPOINT)


@pytest.mark.parametrize("lose", [flush, trim_and_delete])
def test_follow_refuses_to_replace_lost_states(client, follow, database, lose):
    """The database keeps its copy of the states until ``since`` is passed."""
    sell(client, (0, 1), (10, 2))
    follow(query=totals())
    saved = database.sql("SELECT state FROM flocktime_checkpoints")
    lose(client)
    for second in 20, 30:
        with pytest.raises(RecordsDeleted, match="the state of every key as of 2100-01-01 00:00:10") as raised:
            follow(query=totals())
        sell(client, (second, second))
    assert database.sql("SELECT state FROM flocktime_checkpoints") == saved
    sell(client, (40, 0))
    follow(query=totals(since=suggested_since(raised)))
    assert outputs_in(database) == [1, 20, 50]


@only_sqlite
def test_since_must_also_follow_the_lost_entries_that_nobody_has_read(client, follow):
    """The collector is down while Redis is emptied."""
    sell(client, (0, 1), (10, 2))
    follow(query=totals())
    sell(client, (20, 4))
    flush(client)
    sell(client, (30, 8))
    with pytest.raises(RecordsDeleted):
        follow(query=totals(since=FUTURE + 15_000))


@pytest.mark.parametrize("lose", [flush, trim_and_delete])
def test_a_running_loop_and_its_restart_refuse_to_replace_lost_states(client, collect, lose):
    """A supervisor restarts the loop, and the new process remembers nothing."""
    running = collect(totals())
    wait_for_checkpoint(client, sell(client, (0, 1), (10, 2)))
    lose(client)
    with pytest.raises(RecordsDeleted, match="the state of every key as of 2100-01-01 00:00:10") as raised:
        running.join()
    sell(client, (20, 4), (30, 8))
    restarted = collect(totals())
    with pytest.raises(RecordsDeleted, match="since="):
        restarted.until(lambda: restarted.panes)
    accepted = collect(totals(since=suggested_since(raised)))
    assert accepted.until(lambda: accepted.panes).panes[0].value == {"outputs": [4]}


def test_a_standby_refuses_to_replace_lost_states(client, collect, loop):
    """The standby has started before the first checkpoint, and the other collector is dead."""
    sell(client, (0, 1), (10, 2))
    loop(totals())
    saved = client.hgetall(CHECKPOINT)
    lease = {"owner": "other", "lease": 3_600_000}
    client.delete(CHECKPOINT)
    client.hset(CHECKPOINT, mapping={**lease, "renewed": saved[b"renewed"]})
    standby = collect(totals())
    wait_for_calls(client, "eval")
    client.hset(CHECKPOINT, mapping=saved)
    wait_for_calls(client, "eval")
    flush(client)
    sell(client, (20, 4), (30, 8))
    with pytest.raises(RecordsDeleted, match="the state of every key"):
        standby.until(lambda: standby.panes)


def accept_loss(client, raised):
    client.execute_command(*shlex.split(re.search("redis-cli (HSET .*)", str(raised.value))[1]))


def test_follow_refuses_a_stale_replica_until_the_loss_is_accepted(client, follow, database):
    """The replica lacks the sales of 4 and 8 cents, but the database's states have them. A second loss is refused again."""
    sell(client, (0, 1), (10, 2))
    follow(query=totals())
    replica = backup(client)
    sell(client, (20, 4), (30, 8))
    follow(query=totals())
    restore(client, replica)
    sell(client, (40, 16), (50, 32))
    with pytest.raises(RecordsDeleted, match="the states as of 2100-01-01 00:00:30") as raised:
        follow(query=totals())
    accept_loss(client, raised)
    follow(query=totals())
    assert outputs_in(database) == [1, 3, 7, 15, 31]
    replica = backup(client)
    sell(client, (60, 64))
    follow(query=totals())
    restore(client, replica)
    with pytest.raises(RecordsDeleted, match="the states as of 2100-01-01 00:01:00"):
        follow(query=totals())


def test_a_loop_and_its_restart_refuse_a_stale_replica(client, collect):
    """After the loss is accepted, a resent event counts once, because its window is open in the surviving checkpoint."""
    running = collect(totals())
    wait_for_checkpoint(client, sell(client, (0, 1), (10, 2)))
    replica = backup(client)
    wait_for_checkpoint(client, sell(client, (11, 4)))
    restore(client, replica)
    with pytest.raises(RecordsDeleted, match="had already read"):
        running.join()
    event = json.dumps({"key": "ann", "at": FUTURE + 11_000, "cents": 4})
    fields = {"flocktime": "", "json": event, "flocktime-resent": 1}
    client.xadd("events", fields, id=f"{FUTURE + 12_000}-0")
    sell(client, (20, 8))
    restarted = collect(totals())
    with pytest.raises(RecordsDeleted, match="had already read") as raised:
        restarted.until(lambda: restarted.panes)
    accept_loss(client, raised)
    accepted = collect(totals())
    accepted.until(lambda: {"outputs": [7]} in accepted.table.values())
    assert accepted.asides == []


def test_a_stale_checkpoint_with_all_entries_is_no_loss(client, read):
    """The replica has received the entries, but not the latest checkpoint."""
    sell(client, (0, 1), (10, 2))
    read(totals())
    sell(client, (20, 4))
    replica = backup(client)
    read(totals())
    restore(client, replica)
    sell(client, (30, 8))
    assert read(totals()) == [1, 3, 7]


@dataclass
class Account:
    cents: int


def deposit(account, sale):
    account = Account(sale["cents"] + (account.cents if account else 0))
    return account, account.cents


def test_a_class_in_a_state_must_be_listed(client, read):
    """No event is lost before the class is listed."""
    query = totals(deposit, initial=None)
    sell(client, (0, 1), (10, 2))
    with pytest.raises(fs.InvalidState, match=r"Account.*classes="):
        read(query)
    read(query, classes=[Account])
    sell(client, (20, 4))
    assert read(query, classes=[Account]) == [1, 3]


@pytest.mark.parametrize("is_nested", [False, True])
def test_a_state_in_an_overwritten_checkpoint_runs_no_code(client, loop, tmp_path, is_nested):
    """A pickle within a state stays bytes, so the step fails for it."""

    class MakesFolder:
        def __reduce__(self):
            return os.mkdir, (str(tmp_path / "made"),)

    sell(client, (0, 1), (10, 2))
    loop(totals())
    data = decode(client.hget(CHECKPOINT, "state"), pickle.loads)
    [(*identity, _)] = data["windows"]["states"]
    data["windows"]["states"] = [(*identity, pickle.dumps(MakesFolder()) if is_nested else MakesFolder())]
    client.hset(CHECKPOINT, "state", encode(data))
    sell(client, (20, 4))
    with pytest.raises(ValueError, match="a record is bad" if is_nested else "mkdir"):
        loop(totals())
    assert not (tmp_path / "made").exists()


@pytest.mark.parametrize("has_states", [False, True])
def test_a_typo_in_step_loses_nothing(client, follow, database, caplog, has_states):
    """The wrong query runs twice. The corrected query then deletes its asides."""
    sell(client, (0, 1), (10, 2))
    if has_states:
        follow(query=totals())
    cursor = client.hget(CHECKPOINT, "cursor")
    for second in 20, 30:
        sell(client, (second, second))
        follow(query=totals(misspelt))
    assert client.hget(CHECKPOINT, "cursor") == cursor
    assert "no checkpoint is stored" in caplog.text
    assert sorted(asides_in(database)) == ([2, 20] if has_states else [1, 2, 20])
    follow(query=totals())
    assert (outputs_in(database), asides_in(database), database.counts()) == ([1, 3, 23], [], [(4, 0, 0)])


def test_a_typo_in_step_loses_nothing_in_a_loop_with_aside(client, loop):
    """The function has received the records, but the corrected query still counts them."""
    sell(client, (0, 1), (10, 2))
    loop(totals())
    sell(client, (20, 4), (30, 8))
    asides = []
    loop(totals(misspelt), aside=asides.append)
    assert [aside.record["cents"] for aside in asides] == [2, 4]
    assert loop(totals()) == [1, 3, 7]


def test_a_loop_raises_for_a_failing_record_until_it_is_handled(client, loop):
    """The record has waited in a checkpoint, so its entry may be trimmed."""
    sell(client, (0, 1), (10, "2"))
    loop(totals())
    trim(client, keep=0)
    sell(client, (20, 4), (30, 8))
    for _ in range(2):
        with pytest.raises(ValueError, match="a record is bad"):
            loop(totals())
    assert loop(totals(lambda total, sale: add(total, {"cents": int(sale["cents"])}))) == [1, 3, 7]


def test_follow_keeps_a_failing_record_once(client, follow, database):
    """Two equal records are two asides. Computing everything again adds none."""
    sell(client, (0, 1), (10, "2"), (10, "2"))
    follow(query=totals())
    sell(client, (20, 4), (30, 8))
    follow(query=totals())
    client.delete(CHECKPOINT)
    follow(query=totals())
    assert (outputs_in(database), asides_in(database)) == ([1, 5], ["2", "2"])


@only_sqlite
@pytest.mark.parametrize(
    ("change", "expected"),
    [
        ({"step": lambda total, sale: (total + sale["cents"], -total)}, [1, -1, -3]),
        ({"initial": 100}, [1, 3, 7]),
        ({"initial": 100, "expire": 15}, [1, 3, 104]),
        ({"max_delay": 5}, [1, 3, 7]),
    ],
    ids=["step", "initial", "expire", "max_delay"],
)
def test_a_changed_scan_continues_with_its_states(client, read, change, expected):
    """The entries are trimmed, so the states can only come from the checkpoint."""
    sell(client, (0, 1), (10, 2))
    read(totals())
    trim(client, keep=0)
    sell(client, (30, 4), (40, 8))
    assert read(totals(**change)) == expected


@only_sqlite
@pytest.mark.parametrize(("name", "value"), [("by", "cents"), ("every", 2)])
def test_another_key_or_window_is_refused(client, read, name, value):
    """The earlier query can still continue."""
    sell(client, (0, 1), (10, 2))
    read(totals())
    sell(client, (20, 4))
    with pytest.raises(fs.InvalidState, match=f"{name} was .* the state of every key"):
        read(totals(**{name: value}))
    assert read(totals()) == [1, 3]


@only_sqlite
@pytest.mark.parametrize("is_trimmed", [False, True])
def test_compare_shows_whether_two_scans_agree(client, database, source, capsys, is_trimmed):
    """A scan that has begun later has other totals for ever."""

    def follow_as(name, query):
        with fs.Table(database.url, name) as table:
            table.follow(source(query, name=name))

    sell(client, *((second, 1) for second in range(0, 600, 10)))
    follow_as("old", totals())
    if is_trimmed:
        trim(client, keep=50)
    follow_as("new", totals(since=FUTURE + 200_000 if is_trimmed else None))
    main(["compare", database.url, "old", "new", "--json"])
    found = json.loads(capsys.readouterr().out)
    equal, changed = (sum(period[kind] for period in found["periods"]) for kind in ("equal", "changed"))
    assert (equal > 0, changed > 0) == (not is_trimmed, is_trimmed)
    if is_trimmed:  # An earlier cut would remove rows from the view.
        [(details,)] = database.sql("SELECT CAST(details AS text) FROM flocktime_progress WHERE table_name = 'new'")
        assert json.loads(details)["gap_until_ms"] == FUTURE + 200_000
