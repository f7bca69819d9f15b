"""The programs of ``docs/guide/kafka.md``, as they are printed."""

from __future__ import annotations

import signal
import subprocess
import sys
from collections import defaultdict
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import psycopg
import pytest

from tests.docs.pages import source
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
