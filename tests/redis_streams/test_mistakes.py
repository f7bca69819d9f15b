"""A mistake in the setup is reported with its remedy, and the remedy works."""

from __future__ import annotations

import os
import re
import shlex
import subprocess
from contextlib import closing
from uuid import uuid4

import pytest
import redis
import redis.asyncio

import flocktime.stream as fs
from flocktime import Clock
from flocktime.stream.redis import Writer, results, results_async
from flocktime.stream.redis._scripts import CLAIM
from tests.redis_streams.collecting import CHECKPOINT, COUNT, PAST, PATIENCE_S, fill, set_constants, stored_events
from tests.redis_streams.server import connect
from tests.waiting import until


def restricted(server, rules):
    server.client.execute_command("ACL", "SETUSER", "app", "on", ">secret", *rules.split())
    return connect(server.url, username="app", password="secret")


def grant(client, message):
    rules = re.search(r"ACL SETUSER <user> (.*)", message)[1]
    client.execute_command("ACL", "SETUSER", "app", *shlex.split(rules))


@pytest.mark.skipif(not os.environ.get("OLD_REDIS_SERVER"), reason="OLD_REDIS_SERVER does not name a Redis 6 server")
def test_redis_6_is_refused_with_the_required_version(start_server, collect, python, monkeypatch):
    """The collector's error and the writer's log both ask for Redis 7 or newer."""
    monkeypatch.setattr("tests.redis_streams.server.PROGRAM", os.environ["OLD_REDIS_SERVER"])
    old = start_server()
    with pytest.raises(redis.ResponseError, match="Redis 7 or newer"):
        collect(client=old.client).join()
    program = (  # This writer never stops retrying, so it needs its own process.
        "import flocktime, redis; from flocktime.stream.redis import Writer\n"
        f"Writer(redis.from_url({old.url!r}, socket_timeout=5), 'events', clock=flocktime.Clock()).push({{}})"
    )
    assert "Redis 7 or newer" in python("-c", program, stderr=subprocess.PIPE).stderr.readline()


def test_a_server_that_cannot_compile_the_shebang_is_too_old(collect, monkeypatch):
    """The error asks for Redis 7. After an empty line, any server rejects the shebang as Redis 6 does."""
    set_constants(monkeypatch.setattr, CLAIM=f"\n{CLAIM}")
    with pytest.raises(redis.ResponseError, match=r"Error compiling script.*Redis 7 or newer"):
        collect().join()


@pytest.mark.parametrize("key", ["events", CHECKPOINT])
def test_a_collector_refuses_a_key_of_another_type(client, collect, key):
    """The collector raises with a remedy, and leaves the key's value unchanged."""
    client.set(key, "mine")
    with pytest.raises(redis.ResponseError, match="choose another key"):
        collect().join()
    assert client.get(key) == b"mine"


def test_a_writer_reports_a_key_of_another_type(client, caplog):
    """The log and ``flush`` report the wrong type, and the event is sent once the key is free."""
    client.set("events", "mine")
    writer = Writer(client, "events", clock=Clock())
    writer.push({})
    until(lambda: "choose another key" in caplog.text)
    with pytest.raises(TimeoutError, match="'events' is not a stream"):
        writer.flush(0)
    client.delete("events")
    writer.flush(PATIENCE_S)
    assert stored_events(client) == [{}]


@pytest.mark.parametrize("rules", ["", "~events +@all", "~* +@all -set", "~* +@all -xadd"])
def test_a_writer_names_sufficient_permissions(server, client, caplog, rules):
    """Granting the permissions in the warning lets the writer send its event."""
    writer = Writer(restricted(server, rules), "events", clock=Clock())
    writer.push({})
    try:
        until(lambda: "retrying" in caplog.text)
        grant(client, caplog.text)
        writer.flush(PATIENCE_S)
    finally:  # After a failure, the writer would retry and log during all later tests.
        restricted(server, "reset on >secret ~* +@all")
        writer.flush(PATIENCE_S)
    assert stored_events(client) == [{}]


@pytest.mark.parametrize("rules", ["", "~events +@all", "~* +@all -xgroup", "~* +@all -xrange", "~* +@all -xtrim"])
def test_a_collector_names_sufficient_permissions(server, client, collect, rules):
    """Granting the permissions in the error lets the collector read and trim."""
    fill(client, 3, start=PAST)
    limited = restricted(server, rules)
    with pytest.raises(redis.ResponseError) as refused:
        collect(client=limited, retention=0).join()
    grant(client, str(refused.value))
    collect(client=limited, retention=0).reach(3).until(lambda: client.xlen("events") == 0)


@pytest.mark.parametrize(("timeout", "warnings"), [(None, 1), (5, 0)])
@pytest.mark.parametrize("user", ["writer", "collector"])
def test_a_client_without_a_timeout_gets_one_warning(server, caplog, user, timeout, warnings):
    """A missing ``socket_timeout`` is logged only once, although the client is used twice."""
    client, stream = connect(server.url, socket_timeout=timeout), uuid4().hex
    for _ in range(2):
        if user == "writer":
            Writer(client, stream, clock=Clock())
        else:
            results(COUNT, client, stream, name="test", retention=None)
    assert caplog.text.count("pass socket_timeout=") == warnings


def test_the_wrong_kind_of_client_is_refused(server, client):
    """A URL, a pipeline, or a mix of synchronous and asynchronous use raises ``TypeError`` with a remedy."""
    asynchronous = redis.asyncio.Redis.from_url(server.url)
    with pytest.raises(TypeError, match="pass a synchronous"):
        Writer(asynchronous, "events", clock=Clock())
    with pytest.raises(TypeError, match="use results_async"):
        results(COUNT, asynchronous, "events", name="test", retention=None)
    with pytest.raises(TypeError, match=r"redis\.asyncio"):
        results_async(COUNT, client, "events", name="test", retention=None)
    for wrong in server.url, client.pipeline():
        with pytest.raises(TypeError, match="from_url"):
            Writer(wrong, "events", clock=Clock())


@pytest.mark.parametrize(
    ("argument", "value"),
    [
        ("query", fs.Stream()),
        ("stream", ""),
        ("name", 7),
        ("retention", -1),
        ("retention", float("nan")),
        ("where", "kind"),
        ("decode", "json"),
        ("aside", []),
        ("classes", int),
        ("stop", True),
    ],
)
def test_a_bad_argument_is_named_before_the_loop_starts(client, argument, value):
    """``results`` raises at the call, and the message contains the argument's name."""
    arguments = {"query": COUNT, "client": client, "stream": "events", "name": "test", "retention": None}
    with pytest.raises((TypeError, ValueError), match=argument):
        results(**{**arguments, argument: value})


def test_a_query_with_its_own_arrival_is_refused(client):
    """Redis takes the arrival from the entry's id, so it would ignore the query's column."""
    query = fs.Stream(time="at", arrival="received", unit="s", max_delay=1).window(fs.Tumbling(60)).agg(n=fs.count())
    with pytest.raises(ValueError, match=r"arrival must not be set.*entry's id"):
        results(query, client, "events", name="test", retention=None)


def test_a_writer_refuses_a_function_as_its_clock(client):
    """The constructor raises, so the mistake does not wait for the first ``push``."""
    with pytest.raises(TypeError, match=r"clock must be a Clock, such as instrument\(\)"):
        Writer(client, "events", clock=Clock().now)


def test_a_synchronous_loop_refuses_an_awaitable_from_aside(client, collect):
    """The error recommends ``results_async``, and the next collector still receives the bad entry."""

    async def store():
        pass

    client.xadd("events", {"json": "{"})
    with closing(store()) as coroutine, pytest.raises(TypeError, match="awaitable: use results_async"):
        collect(aside=lambda _: coroutine).join()
    successor = collect()
    successor.until(lambda: successor.asides)
    assert [aside.reason for aside in successor.asides] == ["bad"]
