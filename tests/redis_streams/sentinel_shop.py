"""The guide's pipeline behind Sentinel: a primary, a replica, a collector, and services with skewed clocks."""

import json
import sqlite3
import subprocess
import time
from collections import defaultdict
from contextlib import closing

import redis

from flocktime import Timestamp
from tests.docs.pages import source
from tests.interpreters import Python, environment
from tests.redis_streams.server import Sentinel, Server
from tests.waiting import until

GAP_S = 5
PATIENCE_S = 90
GUIDE_CLIENT = 'redis.Redis.from_url(os.environ["REDIS_URL"], socket_timeout=5)'
CLIENT = 'redis.Sentinel([("127.0.0.1", int(os.environ["PORT"]))]).master_for("shop", socket_timeout=5)'
FOLLOW = source("guide/pipeline.md", "# collector.py\n", (GUIDE_CLIENT, CLIENT))
#: The same collector with the reference's loop, which skips no order here.
WRITE = FOLLOW[: FOLLOW.index("fs.Table(")] + source("reference/tables.md", "table.write", ("!= 13", "is not None"))
#: Each event also goes to the stream ``plain``, through a writer with default settings.
SERVICE = f"""
import json, os, sys, redis
from flocktime import Clock, Timestamp
from flocktime.stream.redis import Writer
from flocktime.testing import SkewedSource

clock = Clock(source=SkewedSource(float(sys.argv[1])))
events = Writer({CLIENT}, "events", clock=clock)
plain = Writer({CLIENT}, "plain", clock=clock, resend=False)
for line in sys.stdin:
    event, causes = json.loads(line)
    for cause in causes:
        clock.update(Timestamp.from_str(cause))
    plain.push(event)
    print(events.push(event), flush=True)
"""


class Shop:
    """Its processes end with ``stack``.

    Attributes:
        orders: The timestamps of each order's steps, which are numbered from 0.
        pushed: The number of events in each stream, if none is lost.
    """

    def __init__(self, stack, folder, rng, collector):
        self._stack, self._rng = stack, rng
        self.log, self._database = folder / "log", folder / "results.db"
        self.orders, self.pushed = defaultdict(list), 0
        options = "--appendonly", "yes", "--appendfsync", "always", "--repl-diskless-sync-delay", 0
        self.primary = stack.enter_context(Server(*options))
        self._replica = stack.enter_context(Server(*options, "--replicaof", "127.0.0.1", self.primary.port))
        until(self._is_replicated)
        self._sentinel = stack.enter_context(Sentinel(self.primary))
        self._python(collector)
        self._quiet, *self._busy = (self._python(SERVICE, skew_s) for skew_s in (0.1, -0.2, 0.2))
        for service in (self._quiet, *self._busy):
            self._push(service, {"started": True})
        copy = self._replica.client
        until(lambda: copy.xlen("events") == copy.xlen("plain") == 3 and copy.xinfo_groups("events"))

    def fail_over(self):
        """Take orders during a planned failover, in which the former primary acknowledges writes for about 10 s.

        One service falls silent in that time. Another service starts, and so writes to the new primary before the others.
        """
        until(self._is_ready)
        newcomer = self._python(SERVICE, self._rng.uniform(-0.2, 0.2))
        began, is_requested = time.monotonic(), False
        for at_s, order in self._schedule():
            time.sleep(max(began + at_s - time.monotonic(), 0))
            if at_s > 2 and not is_requested:
                self._sentinel.client.execute_command("SENTINEL FAILOVER shop")
                self.primary, self._replica, is_requested = self._replica, self.primary, True
            if at_s > 6 and not self._is_announced():
                # After a stall of 2 s, Sentinel does nothing for 30 s (TILT mode). The other orders must meet the failover.
                until(self._is_announced)
                began = time.monotonic() - at_s
            services = self._busy.copy()
            if at_s < 8:
                services.append(self._quiet)
            if is_requested and self._is_announced():
                services.append(newcomer)
            steps = self.orders[order]
            steps.append(self._push(self._rng.choice(services), {"order": order, "step": len(steps)}, *steps))
        newcomer.communicate(timeout=PATIENCE_S)
        until(self._is_replicated)

    def rows(self):
        with closing(sqlite3.connect(self._database, timeout=PATIENCE_S)) as db:
            if not db.execute("SELECT 1 FROM sqlite_master WHERE name = 'paths'").fetchall():
                return []
            return sorted(
                (int(key), json.loads(value)["steps"]) for key, value in db.execute("SELECT key, value FROM paths")
            )

    def expected_rows(self):
        """The sessions, calculated without the query."""
        rows = []
        for order, timestamps in self.orders.items():
            end_us = 0
            for step, timestamp in enumerate(timestamps):
                if timestamp.physical_us >= end_us:
                    rows.append((order, []))
                rows[-1][1].append(step)
                end_us = timestamp.physical_us + GAP_S * 1_000_000
        return sorted(rows)

    def _schedule(self):
        """The times of the steps of new orders. Half of the pauses are near the sessions' gap."""
        rng, steps = self._rng, []
        for order in range(len(self.orders), len(self.orders) + 150):
            at_s = rng.uniform(0, 14)
            for _ in range(rng.randint(2, 5)):
                if at_s < 16:
                    steps.append((at_s, order))
                at_s += rng.choice([rng.expovariate(2), GAP_S + rng.uniform(-1, 0.3)])
        return sorted(steps)

    def _push(self, service, event, *causes):
        print(json.dumps([event, list(map(str, causes))]), file=service.stdin, flush=True)
        self.pushed += 1
        return Timestamp.from_str(service.stdout.readline().strip())

    def _is_replicated(self):
        try:
            return self._replica.client.info("replication").get("master_link_status") == "up"
        except redis.ConnectionError:  # Sentinel disconnects all clients when it demotes a server.
            return False

    def _is_announced(self):
        return self._sentinel.client.sentinel_master("shop")["port"] == self.primary.port

    def _is_ready(self):
        replicas = self._sentinel.client.sentinel_slaves("shop")
        return any(each["flags"] == "slave" and each["master-link-status"] == "ok" for each in replicas)

    def _python(self, program, *arguments):
        variables = environment(PORT=str(self._sentinel.port), DATABASE_URL=str(self._database))
        command, pipe = ["-c", program, *map(str, arguments)], subprocess.PIPE
        with self.log.open("a") as log:
            process = Python(*command, env=variables, stdin=pipe, stdout=pipe, stderr=log, text=True)
        self._stack.enter_context(process)
        self._stack.callback(process.kill)
        return process
