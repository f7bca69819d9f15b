"""A collector in a thread, and ways to fill and inspect the stream ``events``."""

from __future__ import annotations

import json
import sys
import threading
import time

import flocktime.stream as fs
from flocktime.stream.redis import _scripts, results
from tests.waiting import until

#: Only a failing test waits this long.
PATIENCE_S = 30
#: The lease outlasts each test, so a standby can take over only after a release, however busy the machine is.
#: An asyncio loop skips that release if its last save takes longer than ``GRACE_S``.
QUICK = {"LEASE_S": 3600, "GRACE_S": PATIENCE_S, "SAVE_EVERY_S": 0.02, "POLL_S": 0.01, "RETRY_S": 0.02}
#: Batches share a request as if Redis were far away on a fast link, whatever the round trips really take.
FAR = {"WAIT_PER_BATCH_S": 1e-9, "REQUEST_S": 1e6, "TRIAL_BATCHES": 32, "SINGLE_READS": 0}
#: A whole minute about an hour ago, in milliseconds.
PAST = (int(time.time()) // 60 - 60) * 60_000
CHECKPOINT = "flocktime:checkpoint:{events}:test"

COUNT = fs.Stream().window(fs.Tumbling(0.05)).agg(n=fs.count())
#: Its only window stays open, so its count is right only if the checkpoint is.
RUNNING_COUNT = fs.Stream().window(fs.Session(86_400), early=fs.Count(1)).agg(n=fs.count())


def set_constants(assign, **constants):
    """Replace constants in all modules of the package that define or import them."""
    modules = [module for name, module in sys.modules.copy().items() if name.startswith("flocktime.stream.redis.")]
    for name, value in constants.items():
        owners = [module for module in modules if hasattr(module, name)]
        assert owners, f"no module defines {name}"
        for module in owners:
            assign(module, name, value)


def set_batch_entries(assign, entries):
    """Let writers and collectors use batches of so many entries. The scripts that read contain that limit as text."""
    scripts = {
        name: getattr(_scripts, name).replace(str(_scripts.BATCH_ENTRIES), str(entries))
        for name in ("READ", "READ_AHEAD")
    }
    set_constants(assign, BATCH_ENTRIES=entries, **scripts)


def slow_sink(seconds):
    return lambda _pane: time.sleep(seconds)


def fill(client, count, *, start=None, step=0, **event):
    """Add entries and return the last id. ``start`` and ``step`` are in milliseconds, and replace the server's time."""
    with client.pipeline(transaction=False) as pipeline:
        for number in range(count):
            entry_id = "*" if start is None else f"{start + number * step}-*"
            pipeline.xadd("events", {"json": json.dumps(event)}, id=entry_id)
        return pipeline.execute()[-1]


def stored_events(client):
    return [json.loads(fields[b"json"]) for _, fields in client.xrange("events")]


def backup(client):
    return {key: client.dump(key) for key in client.keys()}  # noqa: SIM118  # a command of Redis


def restore(client, contents):
    with client.pipeline() as transaction:
        transaction.flushdb()
        for key, value in contents.items():
            transaction.restore(key, 0, value)
        transaction.execute()


def wait_for_checkpoint(client, entry_id):
    until(lambda: client.hget(CHECKPOINT, "cursor") == entry_id)


def calls(client, command):
    """How often the server has run a command, also within scripts."""
    return client.info("commandstats").get(f"cmdstat_{command}", {"calls": 0})["calls"]


def wait_for_calls(client, command):
    """Wait for several more calls, so that a collector has had its chance to do something wrong."""
    before = calls(client, command)
    until(lambda: calls(client, command) >= before + 4)


class Collector:
    """Runs a query, and upserts its panes into ``table``. The methods raise the exception that has ended the loop."""

    def __init__(self, query=COUNT, *, client, stream="events", sink=None, **options):
        self.table, self.panes, self.asides = {}, [], []
        self._error, self._stop = None, threading.Event()
        options = {"name": "test", "retention": None, "aside": self.asides.append, **options}
        panes = results(query, client, stream, stop=self._stop, **options)
        self._thread = threading.Thread(target=self._run, args=[panes, sink], daemon=True)

    def __enter__(self):
        self._thread.start()
        return self

    def __exit__(self, *_):
        self.stop()

    @property
    def total(self):
        return sum(value["n"] for value in self.table.values())

    def until(self, condition):
        until(lambda: self._error or condition())
        error, self._error = self._error, None
        if error:
            raise error
        return self

    def reach(self, total):
        self.until(lambda: self.total >= total)
        assert self.total == total, f"the panes count {self.total} events instead of {total}"
        return self

    def join(self):
        return self.until(lambda: not self._thread.is_alive())

    def stop(self):
        self._stop.set()
        return self.join()

    def _run(self, panes, sink):
        try:
            for pane in panes:
                self.panes.append(pane)
                if sink:
                    sink(pane)
                table = self.table.copy()  # The test's thread must not see half an update.
                for replaced in pane.replaces:
                    table.pop((replaced.key, replaced.start), None)
                self.table = {**table, (pane.key, pane.start): pane.value}
        except Exception as error:
            self._error = error
