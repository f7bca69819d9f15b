"""The recipes of ``examples/order/README.md``, with the servers that they need."""

# pytest: slow

from __future__ import annotations

import subprocess
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from random import Random
from typing import Any
from unittest.mock import patch

import httpx
import psycopg
import pytest
from confluent_kafka import Consumer, TopicPartition
from sqlalchemy import create_engine

from flocktime.order import NotApplied, VersionVector
from tests.databases import UNPRIVILEGED, postgres_replica, postgres_tool
from tests.docs.pages import recipe
from tests.waiting import LIMIT_S, until

pytestmark = pytest.mark.processes


Recipe = dict[str, Any]


def address(host: str) -> str:
    return f"postgresql+psycopg://postgres@/postgres?host={host}"


def timeouts_stretched(factor: float):
    """Within this context, each timeout of ``Progress`` lasts ``factor`` times as long, because its clock is scaled."""
    return patch("flocktime._process.deadline.monotonic", lambda: time.monotonic() / factor)


def pg_ctl(host: str, *arguments: str) -> None:
    command = [postgres_tool("pg_ctl"), *arguments, f"--timeout={LIMIT_S}", "-D", f"{host}/data", "-l", f"{host}/log"]
    subprocess.run(command, check=True, cwd="/", **UNPRIVILEGED)


@contextmanager
def replica_recipe(primary: str, replica: str) -> Iterator[Recipe]:
    """The recipe for replicas. Its 30 ms last a minute, so that the replica answers even on a busy machine."""
    names = recipe(
        "../examples/order/README.md",
        "def replayed",
        ("postgresql+psycopg://primary/shop", address(primary)),
        ("postgresql+psycopg://replica/shop", address(replica)),
    )
    try:
        names["progress"].wait_until(names["written"](), timeout=60)  # the table exists on the replica
        with timeouts_stretched(2_000):
            yield names
    finally:
        names["primary"].dispose()
        names["replica"].dispose()


@pytest.fixture
def primary(postgres: str) -> str:
    """The host of the primary, on which product 7 exists."""
    with psycopg.connect(host=postgres, user="postgres", autocommit=True) as connection:
        connection.execute("CREATE TABLE IF NOT EXISTS products (id int PRIMARY KEY, price int)")
        connection.execute("INSERT INTO products VALUES (7, 0) ON CONFLICT DO NOTHING")
    return postgres


@pytest.fixture
def replica(primary: str, postgres_pair: tuple[str, str]) -> Iterator[psycopg.Connection]:
    """A connection to the replica, which is 20 ms behind. Product 7 exists there."""
    _, host = postgres_pair
    with psycopg.connect(host=host, user="postgres", autocommit=True) as connection:
        connection.execute("ALTER SYSTEM SET recovery_min_apply_delay = '20ms'")
        connection.execute("SELECT pg_reload_conf()")
        yield connection
        connection.execute("SELECT pg_wal_replay_resume()")


@pytest.fixture
def shop(postgres_pair: tuple[str, str], replica: psycopg.Connection) -> Iterator[Recipe]:
    with replica_recipe(*postgres_pair) as names:
        yield names


def test_a_replica_returns_what_was_saved(shop: Recipe, replica: psycopg.Connection) -> None:
    """With the position of the change, the replica returns it. Without, a replica that is behind returns the old price."""
    for price in range(1, 19):
        after = shop["save"](7, price)
        assert shop["load"](7, after) == (price, after)
    replica.execute("SELECT pg_wal_replay_pause()")  # on a busy machine, its delay may be over before the next query
    after = shop["save"](7, 19)
    assert shop["load"](7, VersionVector())[0] == 18
    replica.execute("SELECT pg_wal_replay_resume()")
    assert shop["load"](7, after) == (19, after)


def test_the_primary_answers_if_replay_is_paused(shop: Recipe, replica: psycopg.Connection) -> None:
    """It also answers for an invented position, and replaces it by a real one."""
    replica.execute("SELECT pg_wal_replay_pause()")
    saved = shop["save"](7, 20)
    with timeouts_stretched(1):
        assert shop["load"](7, saved)[0] == 20
        price, after = shop["load"](7, VersionVector(dict.fromkeys(saved, 2**60)))
    assert price == 20
    assert saved <= after <= shop["written"]()
    replica.execute("SELECT pg_wal_replay_resume()")
    assert shop["load"](7, after) == (20, after)


def test_the_primary_answers_if_the_replica_is_down(shop: Recipe) -> None:
    """The error of the replica does not reach the caller."""
    shop["replica"] = create_engine(address("/nowhere"))
    with timeouts_stretched(1):
        assert shop["load"](7, shop["save"](7, 21))[0] == 21


def test_a_crashed_replica_does_not_serve_the_old_price(primary: str) -> None:
    """After a crash, the replica is behind a position that it had reached, so the primary answers."""
    with postgres_replica(primary) as host, replica_recipe(primary, host) as shop:
        # A page that the replica writes to disk would keep it from accepting queries before that page's position.
        with psycopg.connect(host=host, user="postgres", autocommit=True) as connection:
            connection.execute("ALTER SYSTEM SET bgwriter_lru_maxpages = 0")
        pg_ctl(host, "restart")
        shop["replica"].dispose()
        after = shop["save"](7, 50)
        assert shop["load"](7, after) == (50, after)
        # From the restart on, this delay stands in for the time that a busy replica needs to replay its log again.
        with psycopg.connect(host=host, user="postgres", autocommit=True) as connection:
            connection.execute("ALTER SYSTEM SET recovery_min_apply_delay = '1h'")
        pg_ctl(host, "restart", "--mode=immediate")
        shop["replica"].dispose()
        assert shop["load"](7, VersionVector())[0] != 50
        assert shop["load"](7, after)[0] == 50


def test_a_promoted_replica_still_answers(primary: str) -> None:
    """After its restart, the new primary has no replay position. A user gets the saved price, and a new position."""
    with postgres_replica(primary) as host, replica_recipe(primary, host) as shop:
        before = shop["save"](7, 60)
        assert shop["load"](7, before) == (60, before)
        pg_ctl(host, "promote")
        pg_ctl(host, "restart")
        shop["primary"].dispose()
        shop["replica"].dispose()
        shop["primary"] = shop["replica"]
        price, after = shop["load"](7, before)
    assert price == 60
    assert list(after) == ["shop/00000002"]


def test_a_cache_never_returns_less_than_it_knows_of(shop: Recipe) -> None:
    """Several threads read while the price changes. No read returns a price older than the latest change before it."""
    cache = recipe("../examples/order/README.md", "prices = {}", load=shop["load"])
    saved, stale = [21], list[tuple[int, int]]()

    def read() -> None:
        while saved[-1] < 40:
            known = saved[-1]
            if (found := cache["price"](7)) < known:
                stale.append((found, known))

    cache["changed"](7, shop["save"](7, 21))
    with ThreadPoolExecutor(3) as readers:
        reading = [readers.submit(read) for _ in range(3)]
        for price in range(22, 41):
            cache["changed"](7, shop["save"](7, price))
            saved.append(price)
        for each in reading:
            each.result()
    assert stale == []
    assert cache["price"](7) == cache["prices"][7] == 40


def test_webhooks_in_any_order(
    serve: Callable[[Any], tuple[str, int]], tmp_path: Path, monkeypatch: pytest.MonkeyPatch, rng: Random
) -> None:
    """A payment without its customer is answered with 503 and accepted later. None is lost or saved twice."""
    monkeypatch.chdir(tmp_path)
    names = recipe("../examples/order/README.md", "def payment_received")
    events = [f"customer-created?id={number}" for number in range(5)]
    events += 2 * [f"payment-received?id=p{number}&customer={number}" for number in range(5)]
    rng.shuffle(events)
    events.insert(0, "payment-received?id=p0&customer=0")
    refused = 0
    host, port = serve(names["app"])
    with httpx.Client(base_url=f"http://{host}:{port}", trust_env=False, timeout=60) as client:
        while events:
            answer = client.post(event := events.pop(0))
            if answer.status_code == 503:
                assert answer.headers["retry-after"] == "5"
                refused += 1
                events.append(event)
            else:
                assert answer.status_code == 204
    assert refused > 0
    assert names["run"]("SELECT * FROM payments ORDER BY id") == [(f"p{number}", f"{number}") for number in range(5)]


def test_a_job_waits_for_another_consumer(broker: str, capsys: pytest.CaptureFixture[str]) -> None:
    """The job fails while the consumer has not committed the order, and runs when it has."""
    names = recipe("../examples/order/README.md", "def mail_invoice", ("localhost:9092", broker))
    names["place"](b"paper")
    after = names["place"](b"lamps")

    def fails_without_a_read_error() -> bool:
        with timeouts_stretched(0.001), pytest.raises(NotApplied) as late:
            names["mail_invoice"]("lamps", after)
        return late.value.__cause__ is None

    until(fails_without_a_read_error)  # On a busy machine, a query of the offsets can time out.
    settings = {"bootstrap.servers": broker, "group.id": "billing", "auto.offset.reset": "earliest"}
    billing = Consumer({**settings, "enable.auto.commit": False, "fetch.wait.max.ms": 10})
    billing.assign([TopicPartition("orders", partition) for partition in range(4)])  # joining a group takes seconds
    while (message := billing.poll(60)) is not None and message.value() != b"lamps":
        assert message.error() is None
    with timeouts_stretched(6), ThreadPoolExecutor(1) as jobs:
        job = jobs.submit(names["mail_invoice"], "lamps", after)
        billing.commit(asynchronous=False)
        job.result()
    assert capsys.readouterr().out == "mailed the invoice of lamps\n"
    billing.close()
    names["billing"].close()
    names.clear()  # the producer would miss the broker
