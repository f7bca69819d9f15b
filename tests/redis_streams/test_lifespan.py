"""The ASGI hooks send the buffered events at the end of a lifespan. ``test_shutdown.py`` uses real servers."""

from __future__ import annotations

import asyncio
from contextlib import nullcontext

import pytest

from flocktime import Clock
from flocktime.integrations.asgi import FlocktimeMiddleware
from flocktime.stream.redis import Writer
from flocktime.stream.redis._writing import sender
from tests.redis_streams.collecting import PATIENCE_S, stored_events
from tests.redis_streams.server import connect

LOSS = "the application is stopping, so events may be lost"


@pytest.fixture(autouse=True)
def _own_senders(monkeypatch):
    """Hide the writers of other tests, and close the buffers of this test's writers."""
    senders = set()
    monkeypatch.setattr(sender, "_senders", senders)
    monkeypatch.setattr(sender, "EXIT_S", PATIENCE_S)
    yield
    for each in senders.copy():
        each.buffer.close()


def application(shut_down=lambda: None, reply="lifespan.shutdown.complete"):
    async def app(_scope, receive, send):
        await receive()
        await send({"type": "lifespan.startup.complete"})
        await receive()
        shut_down()
        if reply:
            await send({"type": reply})

    return app


async def run_lifespan(app, on_reply=lambda _: None):
    messages = [{"type": "lifespan.startup"}, {"type": "lifespan.shutdown"}]

    async def receive():
        return messages.pop(0)

    async def send(message):
        on_reply(message["type"])

    await FlocktimeMiddleware(app, Clock())({"type": "lifespan"}, receive, send)


@pytest.mark.parametrize("reply", ["lifespan.shutdown.complete", "lifespan.shutdown.failed"])
def test_the_events_are_stored_before_the_reply(client, monkeypatch, reply):
    """The server ends the process as soon as it has the reply. An event of the shutdown code counts too."""
    monkeypatch.setattr(sender, "LINGER_S", 3600)
    writer = Writer(client, "events", clock=Clock())
    stored = {}
    app = application(lambda: writer.push({}), reply)
    asyncio.run(run_lifespan(app, lambda kind: stored.update({kind: client.xlen("events")})))
    assert stored == {"lifespan.startup.complete": 0, reply: 1}


@pytest.mark.parametrize("is_failing", [False, True])
def test_a_shutdown_without_a_reply_stores_the_events(client, monkeypatch, is_failing):
    """The application returns or raises instead, and its exception reaches the server."""
    monkeypatch.setattr(sender, "LINGER_S", 3600)
    writer = Writer(client, "events", clock=Clock())

    def shut_down():
        writer.push({})
        if is_failing:
            raise ValueError("no database")

    with pytest.raises(ValueError, match="no database") if is_failing else nullcontext():
        asyncio.run(run_lifespan(application(shut_down, reply=None)))
    assert stored_events(client) == [{}]


def test_the_event_loop_runs_during_the_wait(server, caplog):
    """Only a callback of the loop ends the pause of Redis."""
    writer = Writer(connect(server.url, socket_timeout=3600), "events", clock=Clock())

    def shut_down():
        server.client.client_pause(3_600_000, all=False)
        writer.push({})
        asyncio.get_running_loop().call_soon(server.client.client_unpause)

    asyncio.run(run_lifespan(application(shut_down)))
    assert stored_events(server.client) == [{}]
    assert LOSS not in caplog.text


def test_lifespans_wait_once_for_each_outage(server, monkeypatch, caplog):
    """Each wait ends with an error in the log. A new writer for the same stream does not wait for the same outage again."""
    monkeypatch.setattr(sender, "EXIT_S", 0.05)
    writers = []
    for outages in 1, 2:
        server.client.client_pause(3_600_000, all=False)
        for _ in range(3):
            writers.append(Writer(connect(server.url, socket_timeout=3600), "events", clock=Clock()))
            writers[-1].push({})
            asyncio.run(run_lifespan(application()))
        assert caplog.text.count(LOSS) == outages
        server.client.client_unpause()
        for writer in writers:
            writer.flush(PATIENCE_S)
    assert server.client.xlen("events") == 6


def test_an_outage_does_not_affect_another_server(server, start_server, monkeypatch):
    """A lifespan has given up on one server. The next lifespan still waits for the other server."""
    monkeypatch.setattr(sender, "EXIT_S", 0.05)
    server.client.client_pause(3_600_000, all=False)
    stuck = Writer(connect(server.url, socket_timeout=3600), "events", clock=Clock())
    stuck.push({})
    asyncio.run(run_lifespan(application()))

    monkeypatch.setattr(sender, "EXIT_S", PATIENCE_S)
    monkeypatch.setattr(sender, "LINGER_S", 3600)
    healthy = start_server().client
    writer = Writer(healthy, "events", clock=Clock())
    asyncio.run(run_lifespan(application(lambda: writer.push({}))))
    assert stored_events(healthy) == [{}]
    server.client.client_unpause()
    stuck.flush(PATIENCE_S)


def test_an_application_without_a_lifespan_starts_at_once(server, monkeypatch, caplog):
    """Its exception reaches the server, and nothing waits for Redis."""
    monkeypatch.setattr(sender, "EXIT_S", 0.05)
    server.client.client_pause(3_600_000, all=False)
    writer = Writer(connect(server.url, socket_timeout=3600), "events", clock=Clock())
    writer.push({})

    async def app(scope, _receive, _send):
        raise ValueError(f"unsupported: {scope['type']}")

    with pytest.raises(ValueError, match="unsupported: lifespan"):
        asyncio.run(run_lifespan(app))
    assert LOSS not in caplog.text
    server.client.client_unpause()
    writer.flush(PATIENCE_S)
