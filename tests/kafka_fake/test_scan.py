"""A scan on the fake Kafka cluster: its everyday behaviour, and each situation that it refuses."""

import json
import re
import time
from dataclasses import dataclass

import pytest
from confluent_kafka import KafkaError

import flocktime.stream as fs
from flocktime import Timestamp
from flocktime.stream._table.sqlite import SQLite
from flocktime.stream.kafka import RecordsDeleted, readers
from flocktime.stream.kafka._scanning import inbox, merge, outbox
from tests.kafka_fake.cluster import START_MS, Cluster, item, replace_sleep
from tests.kafka_fake.collector import MINUTES, STREAM, Collector


def add(total, sale):
    total += sale["cents"]
    return total, total


def watch(_, event):
    return ("open", None, 20) if event["cents"] else (None, "paid", None)


@dataclass
class Account:
    cents: int


TOTALS = STREAM.scan(add, by="key", initial=0, expire=None)
ORDERS = STREAM.scan(watch, by="key", expire=None, on_timer=lambda _state, _time: (None, "unpaid"))


class Shop(Collector):
    """Two partitions, and a wall clock that is ``clock_error_s`` ahead of the simulated time."""

    def __init__(self, monkeypatch, file):
        super().__init__(Cluster(monkeypatch, partitions=2), file)
        self.clock_error_s = 0
        monkeypatch.setattr(time, "time", lambda: START_MS / 1000 + self.cluster.now + self.clock_error_s)
        replace_sleep(monkeypatch, self.wait)

    def wait(self, seconds):
        self.cluster.now += seconds

    def sell(self, cents=1, *, second=None, partition=0, key="a"):
        self.cluster.send(self.cluster.now if second is None else second, partition, key=key, cents=cents)

    def follow(self, query=TOTALS, seconds=20, **options):
        self.run(query, seconds=seconds, **options)

    def at(self, second, action):
        """Call ``action`` at the first poll from that second on."""
        earlier, pending = self.cluster.at_poll, [action]

        def at_poll():
            earlier()
            if pending and self.cluster.now >= second:
                pending.pop()()

        self.cluster.at_poll = at_poll

    def outputs(self):
        rows = self.sql("SELECT value FROM results ORDER BY window_start, key")
        return [each for (value,) in rows for each in json.loads(value)["outputs"]]

    def stored(self):
        return [self.sql(f"SELECT * FROM {name}") for name in ("results", "flocktime_checkpoints", "flocktime_states")]

    def refuses(self, error, match, query=TOTALS, **options):
        before = self.stored()
        with pytest.raises(error, match=match) as raised:
            self.follow(query, **options)
        assert self.stored() == before
        return raised.value


@pytest.fixture(name="shop")
def shop_fixture(monkeypatch, tmp_path):
    return Shop(monkeypatch, tmp_path / "results.db")


@pytest.fixture(name="running_shop")
def running_shop_fixture(shop):
    """A shop whose table has the total of two sales."""
    shop.sell()
    shop.sell()
    shop.follow()
    assert shop.outputs() == [1, 2]
    return shop


def test_a_key_keeps_its_state_in_any_partition(running_shop):
    """The scan steps records in event time order, also in an added partition and after a restart."""
    shop = running_shop
    shop.cluster.logs.append([])
    shop.cluster.oldest.append(0)
    shop.sell(100, second=shop.cluster.now + 0.2)
    shop.sell(10, partition=2)
    shop.follow()
    assert shop.outputs() == [1, 2, 12, 112]
    assert {number: offset for number, (offset, _) in shop.cluster.commits.items()} == {0: 3, 1: 0, 2: 1}
    assert shop.sql("SELECT records, late, bad FROM flocktime_progress") == [(4, 0, 0)]


def test_a_commit_writes_only_the_changed_keys(shop):
    """The other rows of ``flocktime_states`` stay untouched."""
    for key in range(50):
        shop.sell(key=key)
    shop.follow()
    shop.sql("CREATE TABLE written (number)")
    for event in "INSERT", "UPDATE", "DELETE":
        shop.sql(
            f"CREATE TRIGGER on_{event} AFTER {event} ON flocktime_states BEGIN INSERT INTO written VALUES (1); END"
        )
    shop.sell(key=7)
    shop.follow()
    assert shop.outputs()[-1] == 2
    assert len(shop.sql("SELECT * FROM written")) == 1


def test_a_forgotten_key_loses_its_row(shop):
    """A finished key is remembered for an hour, because of delayed records."""
    shop.sell(0)
    shop.follow(ORDERS)
    assert len(shop.sql("SELECT * FROM flocktime_states")) == 1
    shop.wait(5000)
    shop.follow(ORDERS)
    shop.follow(ORDERS)
    assert shop.sql("SELECT * FROM flocktime_states") == []


def test_windows_create_no_table_for_states(shop):
    """Their roles need no further privilege."""
    shop.sell()
    shop.follow(MINUTES)
    assert shop.sql("SELECT name FROM sqlite_master WHERE name = 'flocktime_states'") == []


def test_an_outage_fires_no_false_timer(shop):
    """The payment was made in time, and its producer needs five seconds to reconnect."""
    shop.sell(500)
    shop.at(15, lambda: shop.cluster.hung.add(1))
    shop.at(40, shop.cluster.hung.clear)
    shop.at(45, lambda: shop.sell(0, second=16, partition=1))
    shop.follow(ORDERS, 80)
    assert shop.outputs() == ["paid"]


@pytest.mark.parametrize("is_watched", [True, False])
def test_an_outage_is_harmless_if_the_broker_dates_the_messages(shop, monkeypatch, is_watched):
    """Only a silence in one partition then shows the outage. The payment follows another producer's backlog."""
    monkeypatch.setattr(inbox, "BATCH", 4)

    def reconnect():
        for number in range(20):
            shop.cluster.send(45 + number / 20, 1, at=START_MS + 27_000, key="b", cents=0)
        shop.cluster.send(46, 1, at=START_MS + 26_000, key="a", cents=0)

    shop.sell(500, second=10)
    for second in range(1, 14):
        shop.sell(0, second=second, partition=1, key="b")
    shop.wait(14)
    if is_watched:
        shop.at(25, lambda: shop.cluster.hung.add(1))
        shop.at(40, shop.cluster.hung.clear)
        shop.at(46, reconnect)
    else:
        reconnect()
        shop.wait(100)
    shop.follow(ORDERS, 80)
    assert shop.outputs() == ["paid"] * 34


def test_a_clock_that_stands_still_is_logged(shop, caplog):
    """The warning names the partition, and an idle topic causes none."""
    shop.sell()
    shop.follow(seconds=80)
    assert "stands still" not in caplog.text
    shop.at(100, lambda: shop.cluster.hung.add(1))
    shop.follow(seconds=100)
    assert caplog.text.count("It waits for partition 1") == 1


def test_a_start_fires_no_false_timer(shop):
    """The collector cannot know whether an outage has just ended."""
    shop.sell(500)
    shop.follow(ORDERS, 15)
    shop.wait(25)
    shop.at(45, lambda: shop.sell(0, second=16))
    shop.follow(ORDERS)
    assert shop.outputs() == ["paid"]


@pytest.mark.parametrize(
    ("downtime_s", "clock_error_s", "database_s", "outputs"),
    [(3600, 0, None, ["unpaid"]), (0, 3600, None, []), (0, 3600, 0, []), (0, 3600, 3600, ["unpaid"])],
)
def test_time_on_a_silent_topic_needs_a_second_witness(
    shop, monkeypatch, downtime_s, clock_error_s, database_s, outputs
):
    """The witness is the monotonic clock of the same machine, or the database's clock."""
    query = STREAM.scan(lambda *_: (1, None, 900), expire=None, on_timer=lambda *_: (None, "unpaid"))
    shop.sell()
    shop.follow(query)
    shop.wait(downtime_s)
    shop.clock_error_s = clock_error_s
    if database_s is not None:
        monkeypatch.setattr(SQLite, "SELECT_TIME", f"SELECT {START_MS // 1000 + database_s}")
    shop.follow(query)
    assert shop.outputs() == outputs


def test_a_run_of_future_timestamps_makes_no_record_late(shop):
    """The records have the right event times."""
    for number in range(4000):
        ms = START_MS + 100 * number
        value = json.dumps({"at": ms, "key": "a", "cents": 1}).encode()
        shop.cluster.logs[0].append(item(0, number, ms + 600_000 * (500 <= number < 3500), value))
    shop.wait(3600)
    shop.follow()
    assert shop.outputs() == list(range(1, 4001))


def test_history_can_be_loaded_while_the_collector_runs(shop):
    """One partition follows three seconds after the other."""

    def load(partition):
        for second in range(-7200, -7100):
            shop.sell(second=second, partition=partition)

    shop.at(15, lambda: load(0))
    shop.at(18, lambda: load(1))
    shop.follow(seconds=40)
    assert shop.outputs() == list(range(1, 201))


def test_a_lagging_producer_makes_only_so_many_records_wait(shop, monkeypatch, caplog):
    """Beyond the limit, the clock follows the other producers, whose records are not late."""
    monkeypatch.setattr(inbox, "BATCH", 20)
    monkeypatch.setattr(merge, "MOST_AHEAD", 100)
    for second in range(1000):
        shop.sell(second=second, partition=second % 2)
        if second % 10 == 0:
            shop.sell(0, second=second - 900, key="lagging")
    shop.wait(3600)
    shop.follow()
    assert "were waiting for messages with earlier timestamps" in caplog.text
    assert [total for total in shop.outputs() if total] == list(range(1, 1001))


def test_an_open_transaction_holds_the_clock(shop):
    """Its message is hidden until the commit, and its marker has an offset of its own."""
    cluster, consume = shop.cluster, shop.cluster.consume
    shop.sell(500)
    shop.sell(0, second=1, partition=1)
    cluster.logs[1].append(None)

    def read_committed(count, timeout):
        hidden = cluster.logs[1]
        cluster.logs[1] = [] if cluster.now < 40 else hidden
        found = [each for each in consume(count, timeout) if each is not None]
        cluster.logs[1] = hidden
        return found

    cluster.consume = read_committed
    shop.follow(ORDERS, 60)
    assert shop.outputs() == ["paid"]
    assert cluster.commits[1][0] == 2


def test_asides_name_their_message(shop):
    """``max_lead`` counts from the record's own message. A key beyond ``max_open`` is rejected."""
    shop.sell()
    shop.sell(key="b", second=0.1)
    shop.cluster.logs[1].append(item(1, 0, START_MS, b"{"))
    shop.cluster.send(0, 1, at=START_MS + 60_000, key="a", cents=1)
    shop.follow(max_open=1)
    asides = shop.sql("SELECT partition, position, reason FROM flocktime_asides ORDER BY 1, 2")
    assert asides == [(0, "1", "full"), (1, "0", "bad"), (1, "1", "future")]


def test_the_metrics_see_the_working_collector(shop):
    """It has a position and an end for each partition."""
    seen = []
    shop.sell()
    shop.at(15, lambda: seen.extend((its.position, its.end) for each in readers for its in each.partitions.values()))
    shop.follow()
    assert seen == [(1, 1), (0, 0)]
    assert not readers


@pytest.mark.parametrize(
    "typo",
    [
        {"query": STREAM.scan(lambda total, sale: add(total, sale["cent"]), by="key", initial=0, expire=None)},
        {"decode": lambda value: json.loads(value)["payload"]},
    ],
)
def test_a_typo_loses_no_message(running_shop, typo, caplog):
    """The corrected query gets the messages again."""
    running_shop.sell()
    running_shop.follow(**typo)
    assert "nothing is stored" in caplog.text
    running_shop.follow()
    assert running_shop.outputs() == [1, 2, 3]
    assert running_shop.sql("SELECT * FROM flocktime_asides") == []


def test_withheld_outcomes_have_a_limit(running_shop, monkeypatch):
    """They would otherwise fill the memory."""
    monkeypatch.setattr(outbox, "MOST_WITHHELD", 3)
    for _ in range(3):
        running_shop.sell()
    with pytest.raises(ValueError, match="limit of 3 unstored"):
        running_shop.follow(decode=int)


def test_one_malformed_message_withholds_timers_only_for_a_while(shop, monkeypatch):
    """On a quiet topic, no further message may prove the query right."""
    monkeypatch.setattr(outbox, "WITHHOLD_S", 30)
    shop.sell(500)
    shop.follow(ORDERS, 15)
    shop.cluster.logs[0].append(item(0, 1, START_MS + 15_000, b"{"))
    shop.follow(ORDERS, 60)
    assert shop.outputs() == ["unpaid"]


@pytest.mark.parametrize(
    ("query", "options", "remedy"),
    [
        (TOTALS, {}, "Table.follow"),
        (fs.Stream().scan(add, expire=None), {}, "needs max_delay"),
        (TOTALS, {"per_partition": True}, "omit them"),
        (TOTALS, {"max_timestamps": [(0, 0, START_MS)]}, "omit them"),
        (MINUTES, {"max_open": 5}, "only to a scan"),
    ],
)
def test_a_wrong_call_is_refused(shop, query, options, remedy):
    """The error comes before any request."""
    with pytest.raises(ValueError, match=remedy):
        next(shop.cluster.results(query, **options))
    assert shop.cluster.requests == 0


@pytest.mark.parametrize("retained", [0, 1])
def test_a_new_table_on_a_trimmed_topic_needs_since(shop, retained):
    """The value from the error works later too, even if the partition is empty."""
    for _ in range(1 + retained):
        shop.sell()
    shop.cluster.oldest[0] = 1
    with pytest.raises(RecordsDeleted, match="since=") as raised:
        shop.follow()
    since = int(re.search(r"since=(\d+)", str(raised.value))[1])
    shop.wait(60)
    shop.sell(10)
    shop.follow(STREAM.scan(add, by="key", initial=0, expire=None, since=since))
    assert shop.outputs() == [10]


def test_deleted_messages_are_refused_until_the_group_is_reset(running_shop):
    """The states then continue without them."""
    shop = running_shop
    shop.sell(10)
    shop.sell(100)
    shop.cluster.oldest[0] = 3
    shop.refuses(RecordsDeleted, "--reset-offsets")
    shop.cluster.commits[0] = 3, None
    shop.follow()
    assert shop.outputs() == [1, 2, 102]


@pytest.mark.parametrize("offset", [0, 3])
def test_any_other_move_of_the_group_is_ignored(running_shop, offset, caplog):
    """The states would count a message twice, or lack it."""
    running_shop.sell()
    running_shop.cluster.commits[0] = offset, None
    running_shop.follow()
    assert running_shop.outputs() == [1, 2, 3]
    assert "is ignored" in caplog.text


@pytest.mark.parametrize("refilled", [0, 1, 3])
def test_lost_messages_are_refused(running_shop, refilled):
    """After an unclean election, the log is shorter, or has other messages at the same offsets."""
    cluster = running_shop.cluster
    del cluster.logs[0][1:]
    cluster.epoch += 1
    for _ in range(refilled):
        running_shop.sell(10, second=0)
    running_shop.refuses(RecordsDeleted, "has lost messages that the states include")


def test_a_loss_of_unstored_messages_is_harmless(running_shop):
    """The client reports it, and the collector resumes from its checkpoint."""
    shop = running_shop
    shop.at(25, lambda: shop.cluster.errors.append(item(0, code=KafkaError._AUTO_OFFSET_RESET)))
    shop.at(26, shop.sell)
    shop.follow()
    assert shop.outputs() == [1, 2, 3]


def test_a_recreated_topic_is_refused(running_shop):
    """Its offsets mean other messages."""
    running_shop.cluster.topic_id = "second"
    running_shop.refuses(RecordsDeleted, "made again.*new table")


@pytest.mark.parametrize("change", [{"by": "cents"}, {"by": "key", "every": 5}])
def test_another_grouping_is_refused(running_shop, change):
    """The states and the rows belong to the earlier keys and windows."""
    running_shop.refuses(fs.InvalidState, "different query", STREAM.scan(add, initial=0, expire=None, **change))


def test_the_table_of_a_query_with_windows_is_refused(shop):
    """Its checkpoint has no states."""
    shop.sell()
    shop.follow(STREAM.window(fs.Tumbling(1), by="key").agg(n=fs.count()))
    with pytest.raises(fs.InvalidState, match="query with windows"):
        shop.follow()


@pytest.mark.parametrize(
    "damage",
    [
        "DELETE FROM flocktime_states",
        "UPDATE flocktime_states SET state = x'00'",
        "UPDATE flocktime_states SET state = 'text'",
        "UPDATE flocktime_states SET state = NULL",
        "UPDATE flocktime_states SET number = number + 1",
        "UPDATE flocktime_checkpoints SET position = replace(position, 'partitions', 'other')",
    ],
)
def test_states_that_do_not_match_the_checkpoint_are_refused(running_shop, damage):
    """The statements in the error compute everything again."""
    running_shop.sql(damage)
    error = running_shop.refuses(fs.InvalidState, "is damaged")
    for statement in str(error).rpartition("run: ")[2].split(";"):
        running_shop.sql(statement)
    running_shop.sell()
    running_shop.follow()
    running_shop.follow()
    assert running_shop.outputs() == [1, 2, 3]


def test_pending_timers_need_on_timer(shop):
    """They would be lost."""
    shop.sell(500)
    shop.follow(ORDERS, 15)
    shop.refuses(fs.InvalidState, "1 pending timers", STREAM.scan(add, by="key", expire=None))


def test_a_state_may_contain_only_listed_classes(shop):
    """That is checked before the state is stored, and again when it is loaded."""
    query = STREAM.scan(lambda _, sale: (Account(sale["cents"]), "stored"), expire=None)
    shop.sell()
    with pytest.raises(fs.InvalidState, match=r"Account.*classes="):
        shop.follow(query)
    assert shop.outputs() == []
    shop.follow(query, classes=[Account])
    assert shop.outputs() == ["stored"]
    shop.refuses(fs.InvalidState, r"Account.*classes=", query)


def send_with_timestamp(shop, step):
    second = int(shop.cluster.now) + 1
    stamp = Timestamp(1000 * START_MS + 1_000_000 * second, ord(step))
    shop.cluster.send(second, step=step, flocktime=str(stamp))


def steps(time=None, unit=None, **options):
    stream = fs.Stream(time=time, unit=unit, max_delay=2)
    return stream.scan(lambda state, event: (state, event["step"]), expire=None, **options)


@pytest.mark.parametrize(("correction", "expected"), [({"time": "flocktime"}, "ab"), ({"any_order": True}, "ba")])
def test_a_new_scan_without_time_is_refused_and_its_correction_runs(shop, correction, expected):
    """Nothing is stored, so the corrected scan can use the same group and table."""
    for step in "ba":
        send_with_timestamp(shop, step)
    with pytest.raises(ValueError, match=r"Use Stream\(time='flocktime'"):
        shop.follow(steps())
    assert shop.outputs() == []
    shop.follow(steps(**correction))
    assert shop.outputs() == list(expected)


@pytest.mark.parametrize("unit", [None, "ms"])
def test_a_scan_that_began_on_an_empty_topic_is_still_new(shop, unit):
    """Its checkpoint contains no state."""
    shop.follow(steps(unit=unit))
    send_with_timestamp(shop, "a")
    with pytest.raises(ValueError, match="this scan has no time"):
        shop.follow(steps(unit=unit))
    assert shop.outputs() == []


def test_a_scan_without_time_but_with_states_keeps_running(shop):
    """A refusal would lose its states, because a stream with ``time`` cannot restore them."""
    shop.cluster.send(0, step="foreign")
    shop.follow(steps())
    send_with_timestamp(shop, "a")
    shop.follow(steps())
    assert shop.outputs() == ["foreign", "a"]
