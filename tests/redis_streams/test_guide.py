"""The programs of the pipeline's pages, extracted and run with the reference's ACL rules."""

import ast
import json
import shlex
import socket
import sqlite3
import subprocess
from contextlib import ExitStack, closing
from datetime import UTC, datetime

import httpx
import psycopg
import pytest
import redis

import flocktime.stream as fs
from flocktime import Clock, Timestamp
from flocktime.stream.redis import Writer
from tests.databases import postgres_tool
from tests.docs.pages import source
from tests.interpreters import Python, environment
from tests.redis_streams.server import PROGRAM, Server
from tests.waiting import until

pytestmark = pytest.mark.processes
GUIDE = "guide/pipeline.md"
QUERIES = "guide/pipeline-queries.md"
OPERATIONS = "operations/pipeline.md"
POOL = """
from multiprocessing import Pool
from service import events

def pack(order):
    events.push({"order": order, "step": "packed"})
    events.flush()

if __name__ == "__main__":
    with Pool(2) as pool:
        pool.map(pack, range(100))
"""


@pytest.fixture(autouse=True)
def files(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for page, name in [(GUIDE, "service.py"), (GUIDE, "collector.py"), (OPERATIONS, "app.py")]:
        (tmp_path / name).write_text(source(page, f"# {name}\n"))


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

    def start(user, *arguments, database="results.db", **options):
        url = server.url.replace("//", f"//{user}:{user.upper()}_PASSWORD@")
        variables = environment(REDIS_URL=url, DATABASE_URL=database, PYTHONSAFEPATH="")
        process = stack.enter_context(Python(*arguments, env=variables, **options))
        stack.callback(process.kill)
        return process

    with ExitStack() as stack:
        yield start


@pytest.fixture
def url(postgres):
    """The URL of an empty PostgreSQL database, whose server has the role ``dashboard``."""
    with psycopg.connect(host=postgres, user="postgres", autocommit=True) as db:
        db.execute("CREATE DATABASE guide")
        db.execute("CREATE ROLE dashboard")
        yield f"postgresql://postgres@/guide?host={postgres}"
        db.execute("DROP DATABASE guide WITH (FORCE)")
        db.execute("DROP ROLE dashboard")


def rows(table="paths"):
    """The committed keys and values."""
    with closing(sqlite3.connect("results.db", timeout=60)) as db:
        if not db.execute("SELECT 1 FROM sqlite_master WHERE name = ?", [table]).fetchall():
            return []
        return [(key, json.loads(value)) for key, value in db.execute(f"SELECT key, value FROM {table} ORDER BY key")]


def add(server, ms, event, delay_ms=0):
    """Add an entry, as if Redis's clock showed ``ms + delay_ms``."""
    fields = {"flocktime": str(Timestamp(1000 * ms)), "json": json.dumps(event)}
    server.client.xadd("events", fields, id=f"{ms + delay_ms}-*")


def wait_until(condition, collector):
    until(lambda: condition() or collector.poll() is not None)
    assert collector.poll() is None


@pytest.mark.parametrize(
    ("page", "name", "most"),
    [(GUIDE, "service.py", 4), (GUIDE, "collector.py", 5), ("guide/kafka.md", "kafka_collector.py", 5)],
)
def test_the_programs_are_short(page, name, most):
    """A collector includes its sink. The limit is for statements other than imports, however they are wrapped."""
    lines = ast.unparse(ast.parse(source(page, f"# {name}\n"))).splitlines()
    assert len([line for line in lines if line and not line.startswith(("import ", "from "))]) <= most


def test_the_pipeline_in_one_file_stores_a_path(python, server):
    """Only its port, its file and its waits are replaced."""
    changes = ("Redis(", f"Redis('127.0.0.1', {server.port}, "), ("Session(5)", "Session(1)")
    program = source(GUIDE, "demo.db", ("demo.db", "results.db"), *changes)
    wait_until(rows, python("service", "-c", program))
    assert rows() == [("7", {"steps": ["paid"]})]


def test_the_pipeline_in_one_file_counts_the_events_of_an_outage(python, server):
    """An event that has waited for a minute in its writer's buffer is in a row, instead of among the asides."""
    ms = 1000 * (server.client.time()[0] - 120)
    add(server, ms, {"order": 6, "step": "paid"}, delay_ms=60_000)
    changes = ("Redis(", f"Redis('127.0.0.1', {server.port}, "), ('"demo"', '"events"')
    program = source(GUIDE, "demo.db", ("demo.db", "results.db"), *changes)
    wait_until(rows, python("service", "-c", program))
    assert rows()[0] == ("6", {"steps": ["paid"]})


@pytest.mark.parametrize("user", ["service", "collector"])
def test_the_rules_allow_health_checks_and_client_names(server, user):
    """redis-py sends ``PING`` before the first command after a pause, and names each new connection."""
    url = server.url.replace("//", f"//{user}:{user.upper()}_PASSWORD@")
    with redis.Redis.from_url(url, health_check_interval=30, client_name="shop") as client:
        assert client.ping()


def query_of(program):
    return program[program.index("stream = ") : program.index("source = ")]


def test_the_query_is_the_same_text_on_redis_and_kafka():
    """It includes the filter and the corrections."""
    query = query_of(source(GUIDE, "# collector.py\n"))
    assert query == query_of(source("guide/kafka.md", "# kafka_collector.py\n"))
    assert ".filter(" in query
    assert "lateness=300, late=fs.Every(1)" in query


def test_the_first_programs_store_a_path(python, server):
    """The script needs no flush, the row is printed as in the guide, and the query's group shows the lag."""
    script = "from service import record; record(7, 'placed'); record(7, 'paid')"
    assert source(GUIDE, script)
    assert python("service", "-c", script).wait(60) == 0
    collector = python("collector", "collector.py")
    wait_until(rows, collector)
    assert rows() == [("7", {"steps": ["placed", "paid"]})]
    with closing(sqlite3.connect("results.db", timeout=60)) as db:
        [row] = db.execute("SELECT key, value FROM paths")
        [(steps,)] = db.execute(shlex.split(source(GUIDE, "json_extract(value"))[-1])
    assert source(GUIDE, steps) == steps + "\n"
    assert source(GUIDE, "7|") == "|".join(row) + "\n"
    wait_until(lambda: server.client.xinfo_groups("events")[0]["lag"] == 0, collector)
    assert server.client.xinfo_groups("events")[0]["name"] == b"flocktime:paths"


def test_the_collector_keeps_an_event_with_a_renamed_field(python, server):
    """The guide's statement prints the guide's output."""
    ms = 1000 * (server.client.time()[0] - 120)
    add(server, ms, {"order": 7, "step": "paid"})
    add(server, ms, {"order": 8, "status": "paid"})
    wait_until(rows, python("collector", "collector.py"))
    with closing(sqlite3.connect("results.db", timeout=60)) as db:
        [row] = db.execute(shlex.split(source(GUIDE, "FROM flocktime_asides"))[-1])
    assert source(GUIDE, "bad|") == "|".join(map(str, row)) + "\n"


def test_the_unit_tests_need_no_server(python, server, tmp_path, monkeypatch):
    """They pass, and the server in ``REDIS_URL`` receives no event."""
    pytest.importorskip("fakeredis")
    (tmp_path / "queries.py").write_text(
        "import flocktime.stream as fs\n" + query_of(source(GUIDE, "# collector.py\n"))
    )
    (tmp_path / "test_paths.py").write_text(source(QUERIES, "pytest test_paths.py"))
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    assert python("service", "-m", "pytest", "test_paths.py").wait(60) == 0
    assert server.client.keys() == []


def test_a_result_that_the_database_always_rejects_can_be_skipped(python, server):
    """The failed collector releases its lease. The reference's loop stores the next result, and ``follow`` continues."""
    ms = 1000 * (server.client.time()[0] - 120)
    add(server, ms, {"order": 12, "step": "paid"})
    collector = python("collector", "collector.py")
    wait_until(rows, collector)
    with closing(sqlite3.connect("results.db", timeout=60)) as db:
        db.execute(
            "CREATE TRIGGER rule BEFORE INSERT ON paths WHEN NEW.key = '13' BEGIN SELECT RAISE(ABORT, 'no'); END"
        )
    for order in (13, 14):
        add(server, ms, {"order": order, "step": "paid"}, delay_ms=120_000)
    assert collector.wait(60) == 1
    assert not server.client.hexists("flocktime:checkpoint:{events}:paths", "owner")
    program = source(GUIDE, "# collector.py\n").partition("fs.Table(")[0] + source("reference/tables.md", "table.write")
    loop = python("collector", "-c", program)
    wait_until(lambda: [key for key, _ in rows()] == ["12", "14"], loop)
    wait_until(lambda: server.client.xinfo_groups("events")[0]["lag"] == 0, loop)
    loop.terminate()
    loop.wait(60)
    add(server, ms, {"order": 15, "step": "paid"}, delay_ms=120_000)
    wait_until(lambda: [key for key, _ in rows()] == ["12", "14", "15"], python("collector", "collector.py"))


def test_the_second_query_omits_other_events_silently(python, server):
    """The entries are two minutes old, so their window closes at once."""
    ms = 1000 * (server.client.time()[0] - 120)
    for event in ({"order": 7, "step": "paid"}, {"route": "/pay", "ms": 31}, {"route": "/pay", "ms": 31}):
        add(server, ms, event)
    program = source(GUIDE, "# collector.py\n", ("paths", "latency"))
    program = program.replace(query_of(program), source(QUERIES, "latency = "))
    collector = python("collector", "-c", program, stderr=subprocess.PIPE)
    wait_until(lambda: rows("latency"), collector)
    collector.terminate()
    assert collector.communicate(timeout=60)[1] == b""
    assert rows("latency") == [("/pay", {"n": 2, "p95": 31})]


def test_the_revenue_of_an_open_day_is_exact(python):
    """A sum of floats would differ. In the chosen zone, it is about noon, so the day cannot close during the test."""
    script = "import decimal, service\nfor _ in range(1000): service.events.push({'amount': decimal.Decimal('19.99')})"
    assert python("service", "-c", script).wait(60) == 0
    zone = f"Etc/GMT{datetime.now(UTC).hour - 12:+}"
    program = source(GUIDE, "# collector.py\n", ("paths", "revenue"))
    program = program.replace(query_of(program), source(QUERIES, "revenue = ", ("Europe/Berlin", zone)))
    wait_until(lambda: rows("revenue") == [(None, {"total": 19990})], python("collector", "-c", program))


def test_a_delayed_event_merges_two_rows_in_postgresql(python, server, url):
    """Only ``DATABASE_URL`` differs. The payment arrives after the sessions before and after it have closed."""
    ms = 1000 * (server.client.time()[0] - 120)
    add(server, ms, {"order": 7, "step": "placed"})
    add(server, ms + 8000, {"order": 7, "step": "sent"})
    add(server, ms + 4000, {"order": 7, "step": "paid"}, delay_ms=30_000)
    collector = python("collector", "collector.py", database=url)
    with psycopg.connect(url, autocommit=True) as db:
        wait_until(lambda: db.execute("SELECT to_regclass('paths')").fetchone()[0], collector)
        expected = [("7", ["placed", "paid", "sent"])]
        wait_until(lambda: db.execute("SELECT key, value -> 'steps' FROM paths").fetchall() == expected, collector)


def test_a_restored_backup_heals(python, server, url):
    """The guide's commands lose a row, and the collector computes it again. The ``REVOKE`` hides only the checkpoints."""
    ms = 1000 * (server.client.time()[0] - 30)

    def run(tool):
        command = shlex.split(source(OPERATIONS, tool, ("$DATABASE_URL", url)).replace("\\\n", ""))
        subprocess.run([postgres_tool(tool), *command[1:]], check=True)

    def keys():
        return [key for (key,) in db.execute("SELECT key FROM paths ORDER BY key")]

    with psycopg.connect(url, autocommit=True) as db:
        add(server, ms, {"order": 7, "step": "paid"})
        collector = python("collector", "collector.py", database=url)
        wait_until(lambda: db.execute("SELECT to_regclass('paths')").fetchone()[0] and keys(), collector)
        run("pg_dump")
        add(server, ms - 200, {"order": 8, "step": "paid"}, delay_ms=30_000)
        wait_until(lambda: keys() == ["7", "8"] and server.client.xinfo_groups("events")[0]["lag"] == 0, collector)
        collector.terminate()
        collector.wait(60)
        run("pg_restore")
        assert keys() == ["7"]
        wait_until(lambda: keys() == ["7", "8"], python("collector", "collector.py", database=url))

        db.execute("GRANT SELECT ON ALL TABLES IN SCHEMA public TO dashboard")
        db.execute(source(OPERATIONS, "REVOKE"))
        db.execute("SET ROLE dashboard")
        assert db.execute("SELECT records FROM flocktime_progress").fetchall() == [(2,)]
        with pytest.raises(psycopg.errors.InsufficientPrivilege):
            db.execute("SELECT state FROM flocktime_checkpoints")


def test_the_alert_returns_exactly_the_unhealthy_partitions(python, url):
    """A collector on an empty stream is healthy. NULL and a missing row never hide a problem."""
    # The minutes since updated_at, complete_until and idle_until.
    healthy = {"busy": (0, 1, None), "quiet": (0, 600, 1), "empty": (0, None, 1), "busy again": (0, 1, 600)}
    unhealthy = {"stopped": (2, 2, 2), "behind": (0, 6, None), "unknown": (0, None, None), "future": (0, -600, 1)}
    cases = healthy | unhealthy
    names = [*cases, "missing"]
    alert = source(OPERATIONS, "generate_series", ("('paths', 1)", f"('paths', 1), ('topic', {len(names)})"))
    insert = """INSERT INTO flocktime_progress (table_name, partition, updated_at, complete_until, idle_until)
        VALUES ('topic', %s, now() - make_interval(mins => %s),
        now() - make_interval(mins => %s), now() - make_interval(mins => %s))"""
    collector = python("collector", "collector.py", database=url)
    with psycopg.connect(url, autocommit=True) as db:
        wait_until(lambda: db.execute("SELECT to_regclass('paths')").fetchone()[0], collector)
        wait_until(lambda: not db.execute(source(OPERATIONS, "generate_series")).fetchall(), collector)
        with db.transaction():  # now() stands still.
            for partition, minutes in enumerate(cases.values()):
                db.execute(insert, [partition, *minutes])
            assert {names[row[1]] for row in db.execute(alert) if row[0] == "topic"} == {*unhealthy, "missing"}
            db.execute("DELETE FROM flocktime_progress")
            assert len(db.execute(alert).fetchall()) == 1 + len(names)


@pytest.mark.parametrize("stream", ["events", "new-events"])
def test_the_recovery_after_redis_was_a_year_ahead(server, collect, stream):
    """Events stay late under a new name. They are counted after the reference's command, or on a new stream."""
    client = server.client
    query = fs.Stream(time="flocktime", max_delay=0).window(fs.Tumbling(0.05), lateness=300).agg(n=fs.count())
    add(server, 1000 * (client.time()[0] + 365 * 86_400), {})
    running, switched = (Writer(client, key, clock=Clock()) for key in ("events", "new-events"))
    running.push({})
    running.flush()
    for name in ("paths", "renamed"):
        stuck = collect(query, name=name)
        stuck.until(lambda stuck=stuck: stuck.asides).stop()
        assert [aside.reason for aside in stuck.asides] == ["late"]
    if stream == "events":
        command = source("limits/redis.md", "DEL events", ('redis-cli -u "$REDIS_URL"', ""))
        assert client.execute_command(*shlex.split(command)) == 2
    writer = running if stream == "events" else switched
    writer.push({})
    writer.flush(60)
    assert collect(query, stream=stream, name="paths").reach(1).asides == []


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


def test_a_pool_loses_no_event(python, server, tmp_path):
    """Each task's event is stored once, although the pool terminates its workers."""
    (tmp_path / "pool.py").write_text(POOL)
    assert python("service", "pool.py").wait(60) == 0
    assert sorted(json.loads(fields[b"json"])["order"] for _, fields in server.client.xrange("events")) == list(
        range(100)
    )
