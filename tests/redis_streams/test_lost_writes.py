"""An event is stored once, or the writer's log reports its loss. A real server is reset to its own earlier contents."""

import copy
import logging
import re
from contextlib import suppress
from itertools import count, islice
from random import Random
from types import SimpleNamespace

import pytest
import redis

from flocktime import Clock
from flocktime.stream.redis import Writer
from flocktime.stream.redis._writing import sender
from flocktime.stream.redis._writing.chain import Chain
from tests.redis_streams.collecting import FAR, PATIENCE_S, backup, restore, set_constants, stored_events
from tests.redis_streams.server import connect
from tests.waiting import until


def reported_losses(caplog):
    return [int(number) for number in re.findall(r"has lost (\d+)", caplog.text)]


class FaultyRedis:
    """Loses replies, delays and repeats commands, and fails over to a replica that lacks the latest writes."""

    def __init__(self, client, random):
        self.client, self.random = client, random
        self.backups, self.in_flight, self.is_healthy = [backup(client)], [], False

    def pipeline(self, **_):
        """Each command of a pipeline has its own faults, as with the client of a cluster."""
        commands = []
        return SimpleNamespace(
            execute_command=lambda *command, **_: commands.append(command),
            execute=lambda **_: [self.execute_command(*command) for command in commands],
        )

    def execute_command(self, *command, **options):
        fault = None if self.is_healthy else self.random.choice([None] * 12 + ["delay", "reply"] * 2 + ["failover"])
        if fault == "failover":
            del self.backups[max(1, len(self.backups) - self.random.randrange(8)) :]
            restore(self.client, self.backups[-1])
            self.in_flight.clear()  # Those commands were sent to the former primary.
        elif self.in_flight and self.random.random() < 0.5:
            self.client.execute_command(*self.random.choice(self.in_flight))
        self.in_flight.append(command)
        if fault == "delay":
            raise TimeoutError
        reply = self.client.execute_command(*command, **options)
        self.backups.append(backup(self.client))
        if fault == "reply":
            raise TimeoutError
        return reply


class Process:
    """A writer's chain, the events that it has sent, and what it has logged after each of them."""

    def __init__(self, chain):
        self.chain, self.log_after = chain, {}

    def append(self, batches, caplog):
        for batch in batches:
            self.chain.add([f"timestamp {event}" for event in batch])
        waiting = [event for batch in batches for event in batch]
        while True:
            caplog.clear()
            acknowledged = self._try_once()
            for log in self.log_after.values():
                log += caplog.messages
            if acknowledged is not None:
                self.log_after |= {event: [] for event in waiting[:acknowledged]}
                del waiting[:acknowledged]
                if not waiting:
                    return

    def _try_once(self):
        with suppress(TimeoutError):
            return self.chain.append()
        return None


@pytest.mark.parametrize("resend", [False, True])
@pytest.mark.parametrize("is_copied", [False, True])
def test_random_histories(client, rng, campaign, caplog, monkeypatch, *, resend, is_copied):
    """No event is stored twice or lost silently. With ``resend``, a single writer whose key survives loses nothing."""
    set_constants(monkeypatch.setattr, **FAR)
    histories_with_losses = 0
    for _ in range(500 if campaign else 15):
        print("history", seed := rng.getrandbits(32))
        random, numbers = Random(seed), count()
        client.flushdb()
        server = FaultyRedis(client, random)
        processes = [Process(Chain(server, "events", resend))]
        for _ in range(25):
            process = random.choice(processes)
            if is_copied and random.random() < 0.1:
                processes.append(Process(copy.deepcopy(process.chain, {id(server): server})))
            sizes = [random.randint(1, 3) for _ in range(random.choice([0, 1, 1, 4]))]
            process.append([list(islice(numbers, size)) for size in sizes], caplog)
        server.is_healthy = True
        for process in processes:
            process.append([], caplog)
        stored = stored_events(client)
        assert len(stored) == len(set(stored))
        assert is_copied or stored == sorted(stored)
        logs = {event: log for process in processes for event, log in process.log_after.items()}
        for event in logs.keys() - stored:
            assert logs[event]
            if resend and not is_copied:
                assert any("is gone" in line for line in logs[event])
        histories_with_losses += any("has lost" in line for log in logs.values() for line in log)
    assert histories_with_losses > 0


@pytest.mark.parametrize(
    ("resend", "keep_bytes", "survivors", "message"),
    [
        (False, 1000, [0], "remove resend=False"),
        (True, 1000, [0, 1, 2, 3], "which are sent again"),
        (True, 130, [0, 2, 3], "only the latest 2"),
    ],
)
def test_an_idle_writer_reports_the_exact_loss(client, caplog, monkeypatch, resend, keep_bytes, survivors, message):
    """It needs no further push to notice, and sends again only what fits into its limit."""
    monkeypatch.setattr(sender, "CHECK_S", 0.01)
    monkeypatch.setattr("flocktime.stream.redis._writing.chain.KEEP_BYTES", keep_bytes)
    writer, backups = Writer(client, "events", clock=Clock(), resend=resend), []
    for n in range(4):
        writer.push({"n": n})
        writer.flush(PATIENCE_S)
        backups.append(backup(client))
    restore(client, backups[0])
    until(lambda: message in caplog.text)
    writer.push({"n": 4})
    writer.flush(PATIENCE_S)
    assert [event["n"] for event in stored_events(client)] == [*survivors, 4]
    assert reported_losses(caplog) == [3]


class OldBlockingPool(redis.BlockingConnectionPool):
    """As in older versions of redis-py, ``disconnect`` takes no argument."""

    def disconnect(self):
        super().disconnect()


@pytest.mark.parametrize(
    "create_client",
    [
        connect,
        lambda url: connect(url, single_connection_client=True),
        lambda url: redis.Redis(connection_pool=OldBlockingPool.from_url(url, socket_timeout=10)),
    ],
    ids=["pool", "single connection", "old blocking pool"],
)
def test_an_idle_writer_follows_a_failover(client, proxy, start_server, caplog, monkeypatch, *, create_client):
    """Its connection still leads to the former primary. The writer reconnects, and logs the loss but no failed check."""
    monkeypatch.setattr(sender, "CHECK_S", 0.01)
    writer = Writer(create_client(proxy.url), "events", clock=Clock())
    writer.push({"n": 1})
    writer.flush(PATIENCE_S)
    promoted = start_server()
    proxy.target = ("127.0.0.1", promoted.port)
    client.replicaof(*proxy.target)
    until(lambda: reported_losses(caplog) == [1])
    writer.push({"n": 2})
    writer.flush(PATIENCE_S)
    assert stored_events(promoted.client) == [{"n": 2}]
    assert "cannot append to 'events', retrying: ReadOnlyError" not in caplog.text


@pytest.mark.parametrize(("idle_s", "losses"), [(1, [1]), (86_400, [])])
def test_a_missing_key_repeats_nothing(client, caplog, monkeypatch, idle_s, losses):
    """The key may only have been evicted. If it was due to expire, nothing is logged."""
    monkeypatch.setattr("flocktime.stream.redis._writing.chain.monotonic", lambda: 0)
    chain = Chain(client, "events", resend=True)
    chain.add(["timestamp 1"])
    chain.append()
    client.delete(chain.key)
    monkeypatch.setattr("flocktime.stream.redis._writing.chain.monotonic", lambda: idle_s)
    chain.add(["timestamp 2"])
    chain.append()
    assert (stored_events(client), reported_losses(caplog)) == ([1, 2], losses)


def test_a_logging_handler_can_flush_the_report_of_a_loss(client, monkeypatch):
    """The report comes from the writer's own thread, which must not wait for itself."""
    writer = Writer(client, "events", clock=Clock())

    class ToRedis(logging.Handler):
        def emit(self, record):
            if writer._senders[record.process]._chain.key in record.getMessage():
                writer.push({"level": record.levelname})
                writer.flush(0)

    monkeypatch.setattr(logging.root, "handlers", [ToRedis()])
    for _ in range(2):
        client.flushdb()
        writer.push({})
        writer.flush(PATIENCE_S)
    until(lambda: stored_events(client) == [{}, {"level": "WARNING"}])


def test_gevent_does_not_wait_for_an_idle_writer(python):
    """A script can end with ``gevent.wait()``."""
    program = """
import gevent.monkey; gevent.monkey.patch_all()
import os, flocktime, redis
from flocktime.stream.redis import Writer
writer = Writer(redis.Redis.from_url(os.environ["REDIS_URL"], socket_timeout=60), "events", clock=flocktime.Clock())
writer.push({})
writer.flush(60)
assert gevent.wait(timeout=30)
"""
    pytest.importorskip("gevent")
    assert python("-c", program).wait() == 0
