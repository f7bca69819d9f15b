"""The programs of ``docs/guide/kafka.md``, as they are printed."""

from __future__ import annotations

import signal
import subprocess
from collections import defaultdict
from collections.abc import Iterator
from contextlib import closing, suppress
from pathlib import Path

import psycopg
import pytest

from flocktime import Timestamp
from tests.docs.pages import source
from tests.interpreters import Python, environment, run_python
from tests.kafka.broker import Broker, Event, until
from tests.kafka.jobs import HOUR, now
from tests.kafka.sweep.faults import BREAK, Fault
from tests.kafka.sweep.relay import Relay

pytestmark = pytest.mark.processes

MINUTE = 60_000


@pytest.fixture
def processes() -> Iterator[list[subprocess.Popen[bytes]]]:
    """Processes that are killed at the end."""
    found: list[subprocess.Popen[bytes]] = []
    yield found
    for each in found:
        each.kill()
        each.wait()


@pytest.fixture
def database(postgres):
    """The URL of a database without the guide's tables."""
    url = f"postgresql://postgres@/postgres?host={postgres}"
    yield url
    with psycopg.connect(url) as db:
        db.execute(
            "DROP TABLE IF EXISTS minutes, kafka_paths, flocktime_progress, flocktime_checkpoints, flocktime_asides"
        )


def select(database, statement):
    """There are no rows until the collector has created the table."""
    with suppress(psycopg.errors.UndefinedTable), psycopg.connect(database) as db:
        return db.execute(statement).fetchall()
    return []


def test_the_program_with_a_database(
    broker: Broker, database: str, tmp_path: Path, processes: list[subprocess.Popen[bytes]]
) -> None:
    """Two processes share a topic. One is frozen until the other has its partitions, wakes up, and changes no result.

    Both get past tombstones and faulty records, and store a key that PostgreSQL's text cannot contain.
    """
    topic = "readings-minutes"
    program = tmp_path / "program.py"
    changes = [("localhost:9092", broker.address), ("postgresql:///plant", database), ('"readings"', f'"{topic}"')]
    program.write_text(
        source(
            "guide/kafka.md",
            "minutes = ",
            *changes,
            (
                '"group.id": "minutes"',
                '"group.id": "minutes", "session.timeout.ms": 3000, "heartbeat.interval.ms": 500',
            ),
        )
    )
    broker.create(topic, 2)
    begin = now() // MINUTE * MINUTE - 4 * HOUR
    expected: dict[tuple[str, int], int] = defaultdict(int)

    def start() -> None:
        processes.append(Python("-P", program))

    def send(first: int) -> None:
        """Four readings of each pump and minute, whose sum is four times their mean."""
        events = []
        for i in range(first, first + 400):
            pump, minute = f"p{i % 2}", begin + i // 8 * MINUTE
            events.append(
                Event(i % 2, {"pump": pump, "at": minute + i % 8 * 7000, "bar": i % 7}, minute + i % 8 * 7000)
            )
            expected[pump, minute] += i % 7
        faulty = [
            None,
            b"{",
            {"at": begin, "bar": 1},
            {"pump": "\0", "at": events[0].ms, "bar": 1},
            {"pump": "p0"},
        ]
        expected[r"\u0000", events[0].ms] = 4
        broker.send(topic, [*(Event(0, value, events[0].ms) for value in faulty), *events])

    def is_right() -> bool:
        rows = select(database, "SELECT key, window_start, value FROM minutes")
        return {(pump, start): round(4 * value["bar"]) for pump, start, value in rows} == expected

    start()
    send(0)
    until(is_right)
    start()
    send(400)
    until(is_right)
    processes[0].send_signal(signal.SIGSTOP)
    send(800)
    until(is_right)
    processes[0].send_signal(signal.SIGCONT)
    send(1200)
    until(lambda: is_right() or processes[0].poll() is not None)  # another process has its partition
    if processes[0].poll() is not None:
        start()
    until(is_right)


def test_the_program_survives_a_broken_connection_at_its_restart(broker, database, processes):
    """The request fails that asks where the open minute begins. That minute's row still includes its earlier readings."""
    topic = "readings-restart"
    begin = now() // MINUTE * MINUTE - HOUR
    search_by_time = Fault("ListOffsets", 3, BREAK)

    def start(address):
        changes = ("localhost:9092", address), ("postgresql:///plant", database), ('"readings"', f'"{topic}"')
        program = source("guide/kafka.md", "minutes = ", *changes, ('"group.id": "minutes"', f'"group.id": "{topic}"'))
        processes.append(Python("-P", "-c", program))
        return processes[-1]

    def send(seconds):
        times = {second: begin + 1000 * second for second in seconds}
        broker.send(topic, [Event(0, {"pump": "north", "at": ms, "bar": second}, ms) for second, ms in times.items()])

    def means():
        return [mean for (mean,) in select(database, "SELECT value -> 'bar' FROM minutes ORDER BY window_start")]

    broker.create(topic)
    send(range(110))
    first = start(broker.address)
    until(lambda: means() == [29.5, 84.5] and broker.positions(topic, topic) == [110], means)
    first.terminate()
    first.wait()
    send([*range(110, 120), 600])
    with closing(Relay(broker.address, [search_by_time], move_leaders=list)) as relay:
        second = start(relay.address)
        until(lambda: len(means()) == 3 or second.poll() is not None, means)
    assert relay.applied == {search_by_time}
    assert means() == [29.5, 89.5, 600]


def test_the_first_example(broker: Broker, tmp_path: Path, processes: list[subprocess.Popen[bytes]]) -> None:
    """With default topic settings, the counts appear as early results, and later messages make them final."""
    changes = [("localhost:9092", broker.address), ('"readings"', '"readings-counts"')]
    send = ["-P", "-c", source("../examples/kafka/README.md", "producer.produce", *changes)]
    count = ["-P", "-c", source("guide/kafka.md", '"group.id": "counts"', *changes)]
    output = tmp_path / "output"

    def has_counted(kind: str) -> bool:
        """The three messages may fall into two windows, and a window may be printed again."""
        lines = [line.split() for line in output.read_text().splitlines() if line.endswith(kind)]
        return sum({(start, pump): int(n) for start, pump, n, _ in lines}.values()) == 3

    broker.create("readings-counts", 3)
    run_python(*send)
    with output.open("w") as file:
        processes.append(Python(*count, stdout=file))
    until(lambda: has_counted("early"), output.read_text)
    run_python(*send)
    until(lambda: has_counted("on-time"), output.read_text)


def paths(database):
    return select(database, "SELECT key, kind, value -> 'steps' FROM kafka_paths ORDER BY key, window_end")


@pytest.fixture
def collector(broker, database, tmp_path, processes):
    """Starts the pipeline's collector on a topic. Static membership saves the wait for a killed member."""

    def start(topic):
        group = '"paths"', f'"{topic}", "group.instance.id": "only"'
        changes = ("localhost:9092", broker.address), ('"events"', f'"{topic}"'), group
        command = ["-c", source("guide/kafka.md", "# kafka_collector.py", *changes)]
        processes.append(Python(*command, env=environment(DATABASE_URL=database), cwd=tmp_path))
        return processes[-1]

    return start


def wait_for_paths(database, process, expected):
    until(lambda: paths(database) == expected or process.poll() is not None, lambda: paths(database))
    assert paths(database) == expected


def test_the_pipeline_stores_the_paths_of_an_idle_topic(broker, database, collector):
    """The producer needs no flush, and its key sends each order to the partition that kafka-python chooses."""
    broker.create("orders", 4, message_timestamp_type="LogAppendTime")
    changes = ("localhost:9092", broker.address), ('"events"', '"orders"')
    script = source("guide/kafka.md", "# kafka_service.py", *changes)
    script += "producer.list_topics('orders')\n"  # A slow connection must not make the events late.
    script += "for step in ('placed', 'paid'): record(7, step); record(8, step)"
    run_python("-P", "-c", script)
    wait_for_paths(database, collector("orders"), [(order, "early", ["placed", "paid"]) for order in "78"])
    assert dict(select(database, "SELECT key, partition FROM kafka_paths")) == {"7": 3, "8": 3}
    # Three partitions have never had a message, and are healthy. The fifth partition does not exist.
    alert = source("operations/pipeline.md", "generate_series", ("'paths', 1", "'kafka_paths', 5"))
    until(lambda: select(database, alert) == [("kafka_paths", 4, None, None)], lambda: select(database, alert))


@pytest.mark.parametrize("restart", [False, True])
def test_a_session_that_changes_after_an_early_pane_leaves_no_stale_row(broker, database, collector, restart):
    """One session grows, one moves its start, two merge, and one is corrected. The producers' clocks are up to 8 s ahead."""
    topic, begin = f"orders-{restart}", now() - HOUR
    broker.create(topic)

    def send(arrival_s, *steps):
        """Each step is named after its time in seconds."""
        values = [
            {"flocktime": str(Timestamp(1000 * (begin + 1000 * s))), "order": order, "step": s} for order, s in steps
        ]
        broker.send(topic, [Event(0, value, begin + 1000 * arrival_s) for value in values])

    first = [("grows", 0), ("merges", 0), ("merges", 8), ("moves", 3)]
    send(0, *first)
    process = collector(topic)
    wait_for_paths(database, process, [(order, "early", [s]) for order, s in first])
    if restart:
        until(lambda: broker.positions(topic, topic) == [len(first)])
        process.kill()
        process.wait()
    send(1, ("grows", 2), ("merges", 4), ("moves", 1))
    if restart:
        process = collector(topic)
    whole = {"grows": [0, 2], "merges": [0, 4, 8], "moves": [1, 3]}
    wait_for_paths(database, process, [(order, "early", steps) for order, steps in whole.items()])
    send(60, ("moves", 60))
    final = [(order, "on-time", steps) for order, steps in whole.items()]
    wait_for_paths(database, process, [*final, ("moves", "early", [60])])
    send(61, ("grows", 1))
    corrected = ("grows", "early", [0, 1, 2])
    wait_for_paths(database, process, [corrected, *final[1:], ("moves", "early", [60])])
