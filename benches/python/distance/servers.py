"""Redis and PostgreSQL behind delaying proxies, and a Kafka broker without a proxy."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

import psycopg
import redis
from tests.campaigns.common.processes import HarnessError
from tests.databases import postgres_primary
from tests.distance import DelayingProxy
from tests.kafka.broker import Broker, started
from tests.redis_streams.server import Server


@dataclass
class Servers:
    """The measured process uses the URLs, which lead through the proxies. ``redis`` and ``database`` are direct connections."""

    redis: redis.Redis
    redis_proxy: DelayingProxy
    database: psycopg.Connection
    database_proxy: DelayingProxy
    broker: Broker | None
    #: For the files of a measured process, which ends without cleaning up.
    folder: Path

    @property
    def redis_url(self) -> str:
        return f"redis://127.0.0.1:{self.redis_proxy.port}"

    @property
    def direct_redis_url(self) -> str:
        return f"redis://127.0.0.1:{self.redis_proxy.target}"

    @property
    def database_url(self) -> str:
        return f"postgresql://postgres@127.0.0.1:{self.database_proxy.port}/postgres?sslmode=disable&gssencmode=disable"

    def set_round_trip(self, ms: float) -> None:
        self.redis_proxy.rtt_s = ms / 1000
        self.database_proxy.rtt_s = ms / 1000


def round_trips_ms(option: str) -> list[int]:
    """Return the times in the option ``--rtts``, or raise ``ValueError``."""
    times = option.split(",")
    if not all(each.isdecimal() for each in times):
        raise ValueError(f"--rtts must be whole milliseconds, such as 0,30,100, not {option!r}")
    return [int(each) for each in times]


@contextmanager
def running(*, with_kafka: bool) -> Iterator[Servers]:
    """Run the servers. PostgreSQL records the time of each commit."""
    with ExitStack() as stack:
        broker = stack.enter_context(_kafka()) if with_kafka else None
        server = stack.enter_context(Server("--save", ""))
        host = stack.enter_context(postgres_primary("track_commit_timestamp=on"))
        yield Servers(
            redis=server.client,
            redis_proxy=stack.enter_context(DelayingProxy(server.port)),
            database=stack.enter_context(psycopg.connect(host=host, user="postgres", autocommit=True)),
            database_proxy=stack.enter_context(DelayingProxy(f"{host}/.s.PGSQL.5432")),
            broker=broker,
            folder=Path(stack.enter_context(TemporaryDirectory())),
        )


@contextmanager
def _kafka() -> Iterator[Broker]:
    jars = os.environ.get("KAFKA_JARS")
    if not jars:
        raise HarnessError(
            "KAFKA_JARS is not set: run ./check kafka and set it to .check/kafka, or omit kafka from --parts"
        )
    with TemporaryDirectory() as folder, started(Path(folder), jars, session_s=60) as broker:
        yield broker
