"""The programs of the pipeline guide, extracted from the page and run with the reference's ACL rules."""

import json
import socket
import sqlite3
import subprocess
import sys
from contextlib import ExitStack, closing
from select import select

import httpx
import pytest

import flocktime.stream as fs
from flocktime import Timestamp
from tests.docs.pages import recipe, source
from tests.redis_streams import collecting
from tests.redis_streams.server import PROGRAM, Server
from tests.support import environment

pytestmark = pytest.mark.processes
GUIDE = "guide/pipeline.md"


@pytest.fixture(autouse=True)
def files(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name in ("service.py", "collector.py", "sink.py", "latency.py", "app.py", "pool.py"):
        (tmp_path / name).write_text(source(GUIDE, f"# {name}\n"))


@pytest.fixture
def sink():
    names = recipe(GUIDE, "# sink.py\n")
    with closing(names["db"]):
        yield names


@pytest.fixture
def server():
    if PROGRAM is None:
        pytest.skip("Redis is not installed")
    with Server() as server:
        for rule in source("reference/redis.md", "ACL SETUSER").splitlines():
            server.client.execute_command(*rule.split())
        yield server


@pytest.fixture
def python(server):
    """Starts Python with the ``REDIS_URL`` of a user."""

    def start(user, *arguments, **options):
        url = server.url.replace("//", f"//{user}:{user.upper()}_PASSWORD@")
        variables = environment(REDIS_URL=url, PYTHONSAFEPATH="")
        process = stack.enter_context(subprocess.Popen([sys.executable, *arguments], env=variables, **options))
        stack.callback(process.kill)
        return process

    with ExitStack() as stack:
        yield start


def rows():
    """The committed keys and values."""
    with closing(sqlite3.connect("results.db", timeout=60)) as db:
        return [
            (key, json.loads(value)) for key, value in db.execute("SELECT key, value FROM panes ORDER BY key, starts")
        ]


def wait_until(condition, collector):
    collecting.wait_until(lambda: condition() or collector.poll() is not None, patience_s=90)
    assert collector.poll() is None


def test_a_service_and_a_collector_take_at_most_ten_lines():
    """Imports, comments and the sink do not count."""
    lines = (source(GUIDE, "# service.py\n") + source(GUIDE, "# collector.py\n")).splitlines()
    assert len([line for line in lines if line and not line.startswith(("#", "import ", "from "))]) <= 10


def test_the_program_of_the_readme_prints_a_path(python, server):
    """Only its port and its waits are replaced."""
    changes = ("Redis(", f"Redis('127.0.0.1', {server.port}, "), ("Session(60)", "Session(1)"), ("delay=10", "delay=2")
    program = python("service", "-uc", source("../README.md", "Writer(", *changes), stdout=subprocess.PIPE)
    assert select([program.stdout], [], [], 90)[0]
    assert program.stdout.readline() == b"7 {'steps': ['paid']}\n"


def test_the_query_on_kafka_differs_only_in_lateness():
    """The guide promises this single difference."""
    lines = source(GUIDE, "# collector.py\n", (", lateness=300", "")).splitlines()
    stream, paths = (line for line in lines if "fs." in line)
    assert f"{stream}\n{paths}\n" in source(GUIDE, "# kafka_collector.py\n")


def test_the_first_programs_store_a_path(python, server, sink):
    """The script needs no flush, and the query's group shows the lag."""
    script = "from service import record; record(7, 'placed'); record(7, 'paid')"
    assert source(GUIDE, script)
    assert python("service", "-c", script).wait(60) == 0
    collector = python("collector", "collector.py")
    wait_until(rows, collector)
    assert rows() == [("7", {"steps": ["placed", "paid"]})]
    wait_until(lambda: server.client.xinfo_groups("events")[0]["lag"] == 0, collector)
    assert server.client.xinfo_groups("events")[0]["name"] == b"flocktime:paths"


def test_where_omits_other_events_silently(python, server, sink):
    """The entries are two minutes old, so their window closes at once."""
    ms = 1000 * (server.client.time()[0] - 120)
    for event in ({"order": 7, "step": "paid"}, {"route": "/pay", "ms": 31}, {"route": "/pay", "ms": 31}):
        server.client.xadd("events", {"flocktime": str(Timestamp(1000 * ms)), "json": json.dumps(event)}, id=f"{ms}-*")
    collector = python("collector", "latency.py", stderr=subprocess.PIPE)
    wait_until(rows, collector)
    collector.terminate()
    assert collector.communicate(timeout=60)[1] == b""
    assert rows() == [("/pay", {"n": 2, "p95": 31})]


@pytest.mark.parametrize("by", ["order", None])
def test_the_sink_is_right_after_repeats_and_merged_sessions(sink, by):
    """A crash after any pane, and a restart from any earlier pane, leave the same table."""
    steps = [("placed", 0, 0), ("sent", 8, 8), ("paid", 4, 20), ("packed", 6, 21), ("returned", 60, 60)]
    events = [
        {"order": 7, "step": step, "at": Timestamp(at * 10**6), "arrival": Timestamp(arrival * 10**6)}
        for step, at, arrival in steps
    ]
    stream = fs.Stream(time="at", arrival="arrival", max_delay=2)
    panes = list(stream.window(fs.Session(5), by=by, lateness=300).agg(steps=fs.collect("step")).run(events))
    assert [len(pane.replaces) for pane in panes] == [0, 0, 2, 1, 0]
    sink["db"].execute("PRAGMA synchronous = OFF")
    for crash in range(len(panes) + 1):
        for checkpoint in range(crash + 1):
            sink["db"].execute("DELETE FROM panes")
            for pane in panes[:crash] + panes[checkpoint:]:
                sink["store"]("paths", pane)
            assert [value["steps"] for _, value in rows()] == [["placed", "paid", "packed", "sent"], ["returned"]]


def test_fastapi_loses_no_event_on_sigterm(python, server):
    """Redis is paused, so the events are still buffered when the signal arrives."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        app = python(
            "service", "-m", "uvicorn", "app:app", "--fd", str(listener.fileno()), pass_fds=[listener.fileno()]
        )
        url = f"http://127.0.0.1:{listener.getsockname()[1]}"
    with httpx.Client(base_url=url, timeout=60, trust_env=False) as client:
        client.post("/orders/7/placed").raise_for_status()
        server.client.client_pause(1500)
        for step in ("paid", "sent"):
            client.post(f"/orders/7/{step}").raise_for_status()
    app.terminate()
    app.wait(60)
    assert server.client.xlen("events") == 3


def test_a_pool_loses_no_event(python, server):
    """Each task's event is stored once, although the pool terminates its workers."""
    assert python("service", "pool.py").wait(60) == 0
    assert sorted(json.loads(fields[b"json"])["order"] for _, fields in server.client.xrange("events")) == list(
        range(100)
    )
