"""The programs of ``docs/guide/kafka.md`` and the Kafka programs of ``docs/guide/pipeline.md``, as they are printed."""

from __future__ import annotations

import signal
import subprocess
import sys
from collections import defaultdict
from collections.abc import Iterator
from contextlib import suppress
from datetime import UTC, datetime
from itertools import permutations
from pathlib import Path

import psycopg
import pytest

from flocktime import Timestamp
from flocktime.stream import Pane
from tests.docs.pages import recipe, source
from tests.kafka.broker import Broker, Event, until
from tests.kafka.test_kafka import HOUR, now
from tests.support import environment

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


def test_the_program_with_a_database(
    broker: Broker, postgres: str, tmp_path: Path, processes: list[subprocess.Popen[bytes]]
) -> None:
    """Two processes share a topic. One is frozen until the other has its partitions, wakes up, and changes no result.

    Both get past tombstones and records without a usable key.
    """
    database, topic = f"host={postgres} user=postgres", "readings-minutes"
    program = tmp_path / "program.py"
    changes = [("localhost:9092", broker.address), ("dbname=plant", database), ('"readings"', f'"{topic}"')]
    program.write_text(
        source(
            "guide/kafka.md",
            "INSERT INTO minutes",
            *changes,
            (
                '"group.id": "minutes"',
                '"group.id": "minutes", "session.timeout.ms": 3000, "heartbeat.interval.ms": 500',
            ),
        ).replace('"minutes-1"', "str(__import__('os').getpid())")
    )
    broker.create(topic, 2)
    begin = now() // MINUTE * MINUTE - 4 * HOUR
    expected: dict[tuple[str, int], int] = defaultdict(int)

    def start() -> None:
        processes.append(subprocess.Popen([sys.executable, "-P", program], env=environment()))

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
            {"pump": None, "at": begin, "bar": 1},
            {"pump": "\0", "at": begin, "bar": 1},
            {"pump": "p0"},
        ]
        broker.send(topic, [*(Event(0, value, events[0].ms) for value in faulty), *events])

    def is_right() -> bool:
        with suppress(psycopg.errors.UndefinedTable), psycopg.connect(database) as connection:
            rows = connection.execute("SELECT pump, start, round(bar * 4) FROM minutes").fetchall()
            return {(pump, start): int(found) for pump, start, found in rows} == expected
        return False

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


def test_the_first_example(broker: Broker, tmp_path: Path, processes: list[subprocess.Popen[bytes]]) -> None:
    """With default topic settings, the counts appear as early results, and later messages make them final."""
    changes = [("localhost:9092", broker.address), ('"readings"', '"readings-counts"')]
    send = [sys.executable, "-P", "-c", source("../examples/kafka/README.md", "producer.produce", *changes)]
    count = [sys.executable, "-P", "-c", source("guide/kafka.md", '"group.id": "counts"', *changes)]
    output = tmp_path / "output"

    def has_counted(kind: str) -> bool:
        """The three messages may fall into two windows, and a window may be printed again."""
        lines = [line.split() for line in output.read_text().splitlines() if line.endswith(kind)]
        return sum({(start, pump): int(n) for start, pump, n, _ in lines}.values()) == 3

    broker.create("readings-counts", 3)
    subprocess.run(send, env=environment(), check=True)
    with output.open("w") as file:
        processes.append(subprocess.Popen(count, env=environment(), stdout=file))
    until(lambda: has_counted("early"), output.read_text)
    subprocess.run(send, env=environment(), check=True)
    until(lambda: has_counted("on-time"), output.read_text)


@pytest.fixture
def sink(postgres, tmp_path):
    """The names of ``session_sink.py``, which is also written to the test's folder."""
    block = "guide/kafka.md", "# session_sink.py", ("dbname=shop", f"host={postgres} user=postgres")
    (tmp_path / "session_sink.py").write_text(source(*block))
    names = recipe(*block)
    with names["db"] as db:
        yield names
        db.execute("DROP TABLE sessions")


def paths(sink):
    return sink["db"].execute("SELECT key, kind, value -> 'steps' FROM sessions ORDER BY key, ends").fetchall()


@pytest.fixture
def collector(broker, sink, tmp_path, processes):
    """Starts the pipeline's collector on a topic. Static membership saves the wait for a killed member."""

    def start(topic):
        group = '"paths"', f'"{topic}", "group.instance.id": "only"'
        changes = ("localhost:9092", broker.address), ('"events"', f'"{topic}"'), group
        command = [sys.executable, "-c", source("guide/pipeline.md", "# kafka_collector.py", *changes)]
        processes.append(subprocess.Popen(command, env=environment(PYTHONSAFEPATH=""), cwd=tmp_path))
        return processes[-1]

    return start


def wait_for_paths(sink, process, expected):
    until(lambda: paths(sink) == expected or process.poll() is not None, lambda: paths(sink))
    assert paths(sink) == expected


def test_the_pipeline_stores_the_paths_of_an_idle_topic(broker, sink, collector):
    """The producer needs no flush, and its key keeps each order in one partition."""
    broker.create("orders", 4, message_timestamp_type="LogAppendTime")
    changes = ("localhost:9092", broker.address), ('"events"', '"orders"')
    script = source("guide/pipeline.md", "# kafka_service.py", *changes)
    script += "producer.list_topics('orders')\n"  # A slow connection must not make the events late.
    script += "for step in ('placed', 'paid'): record(7, step); record(8, step)"
    subprocess.run([sys.executable, "-P", "-c", script], env=environment(), check=True)
    wait_for_paths(sink, collector("orders"), [(order, "early", ["placed", "paid"]) for order in "78"])


@pytest.mark.parametrize("restart", [False, True])
def test_a_session_that_changes_after_an_early_pane_leaves_no_stale_row(broker, sink, collector, restart):
    """One session grows, one moves its start, and two merge. The producers' clocks are up to 8 s ahead."""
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
    wait_for_paths(sink, process, [(order, "early", [s]) for order, s in first])
    if restart:
        until(lambda: broker.positions(topic, topic) == [len(first)])
        process.kill()
        process.wait()
    send(1, ("grows", 2), ("merges", 4), ("moves", 1))
    if restart:
        process = collector(topic)
    whole = {"grows": [0, 2], "merges": [0, 4, 8], "moves": [1, 3]}
    wait_for_paths(sink, process, [(order, "early", steps) for order, steps in whole.items()])
    send(60, ("moves", 60))
    final = [(order, "on-time", steps) for order, steps in whole.items()]
    wait_for_paths(sink, process, [*final, ("moves", "early", [60])])


def test_the_order_of_writes_does_not_change_the_stored_sessions(sink):
    """A partition's previous owner may write last. A final session stays even if a later session covers it."""
    panes = [
        Pane(7, datetime.fromtimestamp(start, UTC), datetime.fromtimestamp(end, UTC), 0, {"steps": i}, kind, i, ())
        for i, (start, end, kind) in enumerate([(1, 6, "early"), (0, 6, "early"), (0, 6, "on-time"), (0, 9, "early")])
    ]
    for order in permutations(panes):
        sink["db"].execute("DELETE FROM sessions")
        for pane in order:
            sink["store"](0, [pane])
        assert paths(sink) == [("7", "on-time", 2), ("7", "early", 3)]
