"""A broker for all tests with Kafka, and processes that end with their test."""

from __future__ import annotations

import json
import os
import re
import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import asdict
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from tests.interpreters import Python

if TYPE_CHECKING:
    from tests.kafka.broker import Broker
    from tests.kafka.job import Settings

#: A process with its output so far.
Job = tuple[subprocess.Popen[bytes], Callable[[], str]]


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.getgroup("flocktime").addoption(
        "--trial",
        metavar="SCENARIO[:FAULT]",
        help="run only these trials of the Kafka sweep, such as tumbling-resume:ListOffsets-2-break; * matches any text",
    )


def kafka_jars() -> str:
    """The folder with the libraries of Apache Kafka. Without them, the test is skipped."""
    jars = os.environ.get("KAFKA_JARS")
    if not jars:
        pytest.skip("Apache Kafka is installed by ./check kafka")
    return jars


@pytest.fixture(scope="session")
def shared_broker(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Broker]:
    """Apache Kafka with one broker, for all tests of a process."""
    from tests.kafka.broker import started

    with started(tmp_path_factory.mktemp("kafka"), kafka_jars()) as broker:
        yield broker


@pytest.fixture
def broker(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Broker]:
    """Apache Kafka with one broker. A test that kills it gets its own, so that it need not recover the topics of others."""
    from tests.kafka.broker import started

    with ExitStack() as stack:
        if request.node.get_closest_marker("kills_broker"):
            broker = stack.enter_context(started(tmp_path_factory.mktemp("kafka"), kafka_jars()))
        else:
            broker = request.getfixturevalue("shared_broker")
        yield broker
        assert broker.nodes[0].is_running(), f"the broker has ended:\n{broker.log()}"


@pytest.fixture
def start(tmp_path: Path) -> Iterator[Callable[..., Job]]:
    """Starts ``job.py``, or another module of this folder. What still runs at the end of a test is killed."""
    jobs = []

    def start(settings: Settings, module: str = "job") -> Job:
        output = tmp_path / f"job{len(jobs)}"
        with output.open("w") as file:
            command = ["-P", "-m", f"tests.kafka.{module}", json.dumps(asdict(settings))]
            jobs.append(Python(*command, stdout=file, stderr=file))
        return jobs[-1], output.read_text

    yield start
    for job in jobs:
        job.kill()
        job.wait()


@pytest.fixture
def settings(broker: Broker, postgres: str, request: pytest.FixtureRequest) -> Settings:
    """A topic, table and group with the name of the test."""
    import psycopg

    from tests.kafka.job import TABLE, Settings

    name = re.sub(r"\W+", "_", request.node.name.removeprefix("test_")).strip("_")
    config = {
        "bootstrap.servers": broker.address,
        "group.id": name,
        "session.timeout.ms": 3000,
        "heartbeat.interval.ms": 500,
    }
    found = Settings(f"host={postgres} user=postgres", name, name, config | {"group.instance.id": "one"})
    with psycopg.connect(found.database, autocommit=True) as database:
        database.execute(TABLE.format(name))
    return found
