"""Follows the guide "Change a query" while events flow, and while a dashboard reads ``calls``.

Only the window and the lateness are shorter than on the page. The tests for Redis and Kafka supply the source.
"""

import re
import shlex
import sqlite3
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from datetime import datetime

import psycopg

from flocktime import Timestamp
from tests.docs.pages import source
from tests.interpreters import Python, environment, run_python
from tests.waiting import until

PAGE = "guide/changing-a-query.md"
SHORTER = ("Tumbling(60)", "Tumbling(1)"), ("lateness=300", "lateness=3")
#: A window accepts events for this long after its end.
ACCEPTS_MS = 5000
CUSTOMERS = "acme", "bolt"
TIME = r"\d{4}-\d\d-\d\d[T ][\d:.]+(Z|\+00:00)"


def now_ms():
    return time.time_ns() // 1_000_000


class Traffic:
    """Sends calls, and counts them independently.

    ``send`` takes the event, its timestamp and its intended arrival, and returns the actual arrival.
    """

    def __init__(self, send):
        self._send = send
        self.all, self.succeeded = Counter(), Counter()
        self._times = []

    def call(self, ms, arrival_ms):
        for customer in CUSTOMERS:
            for status in 200, 503:
                event = {"customer": customer, "status": status}
                end = ms // 1000 + 1
                if self._send(event, str(Timestamp(1000 * ms)), arrival_ms) < 1000 * end + ACCEPTS_MS:
                    self.all[customer, end] += 1
                    self.succeeded[customer, end] += status == 200

    def flow(self):
        """Also send calls that are about 3 s late, which correct closed windows."""
        self._times.append(now_ms())
        self.call(self._times[-1], self._times[-1])
        if len(self._times) > 30:
            self.call(self._times[-30], self._times[-1])

    def expected(self, cut):
        return {row: (self.all if row[1] <= cut else self.succeeded)[row] for row in self.all}


@contextmanager
def repeating(action, pause_s):
    """Call a function again and again in a thread. Its exception fails the test."""
    stop = threading.Event()

    def loop():
        while not stop.wait(pause_s):
            action()

    with ThreadPoolExecutor(1) as thread:
        running = thread.submit(loop)
        try:
            yield
        finally:
            stop.set()
        running.result()


def connect(database):
    if database.kind == "sqlite":
        return closing(sqlite3.connect(database.url, timeout=60, check_same_thread=False))
    return psycopg.connect(database.url, autocommit=True, prepare_threshold=None)


def seconds(date):
    return int(datetime.fromisoformat(str(date)).timestamp())


def rows_of(connection):
    """The customer and the end of each row of ``calls``, with its count."""
    rows = connection.execute("SELECT key, window_end, CAST(value AS text) FROM calls").fetchall()
    return [((key, seconds(end)), int(re.search(r"\d+", value)[0])) for key, end, value in rows]


def run_script(database, script):
    if database.kind == "sqlite":
        database.connection.executescript(script)
    else:
        database.connection.execute(script)


def compare(database, text, *changes):
    """Run the page's command that contains this text."""
    command = shlex.split(source(PAGE, text, ("$DATABASE_URL", database.url), *changes))
    return run_python("-P", "-m", *command, check=False)


def shape(text):
    """The text without its times, numbers, customers and layout."""
    return " ".join(re.sub(rf"{TIME}|\d+\b(?<!_\d)|{'|'.join(CUSTOMERS)}", "#", text).split())


def assert_shown(text, printed):
    """The page's block with this text is part of the output, apart from warnings. Three dots stand for omitted lines."""
    printed = re.sub(r"^Warning: .*?(\n\n|\Z)", "", printed, flags=re.MULTILINE | re.DOTALL)
    for part in source(PAGE, text).split("...\n"):
        assert shape(part) in shape(printed)


def assert_whole(rows, traffic):
    """No window is repeated, and none is missing before a customer's latest window."""
    for customer in CUSTOMERS:
        ends = sorted(end for (key, end), _ in rows if key == customer)
        assert ends == sorted(end for key, end in traffic.all if key == customer and end <= ends[-1])


def follow_the_guide(database, *, send, adapt, trim, retire, **variables):
    """``adapt`` fits a collector's program to the source, ``trim`` deletes the first events, and ``retire`` is step 4."""
    old_program = source(PAGE, "# calls_1.py", *SHORTER)
    new_program = old_program.partition("stream = ")[0] + source(PAGE, 'name="calls_2"', *SHORTER)
    traffic, seen = Traffic(send), []
    for ms in range(now_ms() - 100_000, now_ms(), 1000):
        traffic.call(ms, ms)

    def start(program):
        env = environment(DATABASE_URL=database.url, **variables)
        process = stack.enter_context(Python("-P", "-c", adapt(program), env=env))
        stack.callback(process.kill)
        return process

    def stop(collector):
        assert collector.poll() is None
        collector.terminate()
        collector.wait(60)

    def printed(text):
        """Repeat the command of step 2 until it prints this text."""
        runs = []

        def is_printed():
            runs.append(compare(database, "calls_1 calls_2\n"))
            return text in " ".join(runs[-1].stdout.split())

        until(is_printed, lambda: runs[-1], pause_s=0.3)
        return runs[-1]

    def has_rows_until(end):
        found = dict(rows_of(database.connection))
        return all(row in found for row in list(traffic.all) if row[1] <= end)

    with ExitStack() as stack:
        stack.enter_context(repeating(traffic.flow, 0.1))
        old = start(old_program.replace('"calls_1").follow', '"calls").follow'))
        until(lambda: has_rows_until(now_ms() // 1000 - 10), ignoring=(sqlite3.Error, psycopg.Error), pause_s=0.1)
        trim()
        dashboard = stack.enter_context(connect(database))
        stack.enter_context(repeating(lambda: seen.append(rows_of(dashboard)), 0.05))

        # Put a view in place of the table. Another view follows the renamed table, until it is created again.
        report = "CREATE VIEW report AS SELECT count(*) FROM calls"
        database.sql(report)
        stop(old)
        run_script(database, source(PAGE, "RENAME TO"))
        old = start(old_program)
        start(new_program)
        assert "The view 'report' reads calls_1" in printed("Latest safe cut").stdout
        run_script(database, f"DROP VIEW report; {report}")

        compared = printed("Latest safe cut")
        assert compared.returncode == 0
        assert "report" not in compared.stdout
        assert_shown("Windows that end by", compared.stdout)

        cut = re.search(r"Latest safe cut: +(\S+)", compared.stdout)[1]
        accepted = compare(database, " --at 20", ("2027-01-06T10:00:00Z", cut))
        assert accepted.returncode == 0
        sql = accepted.stdout.rpartition("\n\n")[2]
        run_script(database, sql)
        if database.kind == "postgresql":
            assert_shown("UNION ALL", sql)
            run_script(database, source(PAGE, "CREATE OR REPLACE VIEW public.calls"))
            assert "calls_2" not in database.sql("SELECT pg_get_viewdef('calls')")[0][0]
            run_script(database, sql)

        assert_shown("may stop, provided", printed("may stop, provided").stdout)
        stop(old)
        retire()

        # These windows end after the old collector has stopped. Wait until late calls can no longer correct them.
        last = now_ms() // 1000 + 1
        progress = "SELECT min(complete_until) FROM flocktime_progress WHERE table_name = 'calls_2'"
        until(lambda: seconds(database.sql(progress)[0][0]) >= last + 3, pause_s=0.1)

    expected = traffic.expected(seconds(cut))
    final = {row: count for row, count in rows_of(database.connection) if row[1] <= last}
    assert final == {row: count for row, count in expected.items() if row[1] <= last}
    assert len(seen) > 10
    for rows in seen:
        assert_whole(rows, traffic)
