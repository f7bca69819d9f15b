"""Live services with skewed clocks, and the guide's collectors in processes of their own."""

import json
import sqlite3
import time
from abc import ABC, abstractmethod
from contextlib import ExitStack, closing
from itertools import count

from flocktime import Clock
from flocktime.testing import SkewedSource
from tests.docs.pages import source
from tests.interpreters import Python
from tests.joins import recipes
from tests.waiting import LIMIT_S

TIMEOUT_S = 1
#: An event that is delayed for so long misses its window, which closes after 3 s.
DELAY_S = 4
#: How wrong each service's clock is, in seconds.
SKEWS = {"catalogue": 0, "checkout": -0.4, "payments": -0.2}

REPORT_ASIDES = """
def report_aside(aside):
    store_late(aside)
    print("aside:", aside.reason, aside.record["kind"], flush=True)
"""
PRINT_EVENTS = """
import json

def show(label, event):
    print(label, json.dumps(event), flush=True)

def report_aside(aside):
    show("aside:", aside.record)

for pane in {panes}:
    for event in pane.value["events"]:
        show("sorted:", event)
"""


class Collector:
    """A program that may be killed and restarted. It stores its results in the SQLite file ``database``."""

    def __init__(self, path, code, database=None, table=None):
        path.write_text(code, encoding="utf-8")
        self.kills = 0
        self._path = path
        self._log = path.with_suffix(".log")
        self._database = database
        self._table = table
        self._start()

    def kill(self):
        self._process.kill()
        self._process.wait()

    def restart(self):
        self.kill()
        self.kills += 1
        self._start()

    def output(self):
        """Return what all runs have printed. Fail if the program has ended."""
        text = self._log.read_text(encoding="utf-8")
        assert self._process.poll() is None, f"{self._path.name} has ended:\n{text[-3000:]}"
        return text

    def select(self, columns):
        self.output()
        with closing(sqlite3.connect(self._path.with_name(self._database), timeout=LIMIT_S)) as database:
            if not database.execute("SELECT 1 FROM sqlite_master WHERE name = ?", [self._table]).fetchall():
                return []
            return database.execute(f"SELECT {columns} FROM {self._table}").fetchall()

    def has_worked(self):
        """Whether the current run has stored a new row."""
        return len(self.select("1")) > self._rows_at_start

    def _start(self):
        with self._log.open("a") as log:
            self._process = Python("-P", self._path.name, cwd=self._path.parent, stdout=log, stderr=log)
        self._rows_at_start = len(self.select("1")) if self._database else 0


class Shop(ABC):
    """Services that write to one log, each with its own producer. A subclass connects them to a server.

    ``cents`` rises with each new price, and an order's ``saw`` is the price that its service has read.
    """

    #: The changes that the query for sorting needs on this server.
    SORTING = ()

    def __init__(self, folder, rng):
        self.events = []
        self.rng = rng
        self.clocks = {service: Clock(source=SkewedSource(skew)) for service, skew in SKEWS.items()}
        self._folder = folder
        self._numbers = count(1)
        self._responses = []
        self._delayed = []
        self._collectors = ExitStack()

    @abstractmethod
    def push(self, service, event):
        """Timestamp an event, and send it in the background. Return the timestamp."""

    @abstractmethod
    def send_stamped(self, event):
        """Send an event that already has its timestamp."""

    @abstractmethod
    def flush(self):
        """Wait until the server has all events that were sent."""

    @abstractmethod
    def log(self):
        """Return the server's events, in the order of each partition."""

    @abstractmethod
    def outage(self):
        """Return a context manager within which the server is down."""

    @abstractmethod
    def price_loop(self, *changes):
        """Return the guide's ``service`` block for this server."""

    @abstractmethod
    def connection(self):
        """Return code that defines ``follow``, which runs a query, and ``panes_of``, which unpacks its results."""

    def close(self):
        self._collectors.close()

    def collect_prices(self):
        loop = self.price_loop(("aside=store_late", "aside=report_aside"))
        code = source(recipes.GUIDE, "sqlite3.connect") + REPORT_ASIDES + loop
        return self._collect("prices.py", code, "shop.db", "orders")

    def collect_calls(self):
        query = recipes.matcher_code(TIMEOUT_S, 'fs.Stream(time="flocktime", max_delay=2)')
        code = self.connection() + query + 'fs.Table("calls.db", "calls").follow(follow(calls))'
        return self._collect("calls.py", code, "calls.db", "calls")

    def collect_sorted(self):
        query = source(recipes.GUIDE, "ordered =", *self.SORTING)
        loop = PRINT_EVENTS.format(panes="panes_of(follow(ordered, aside=report_aside))")
        return self._collect("ordered.py", "import flocktime.stream as fs\n" + self.connection() + query + loop)

    def record(self, service, cause=None, *, delayed=False, **event):
        """Send an event, and add it to ``events``. A delayed event waits for ``deliver``."""
        if cause is not None:
            self.clocks[service].update(cause)
        stamp = self.clocks[service].now() if delayed else self.push(service, event)
        self.events.append({**event, "flocktime": str(stamp)})
        if delayed:
            self._delayed.append((time.monotonic() + DELAY_S, self.events[-1]))
        return stamp

    def sell(self, delayed=False):
        """Change a price, and place an order that has seen it."""
        product = self.rng.randrange(20)
        number = next(self._numbers)
        changed = self.record("catalogue", delayed=delayed, kind="price", product=product, cents=number)
        self.record("checkout", changed, kind="order", id=number, product=product, saw=number)

    def trade(self):
        """Place two orders and send two requests. A response may be punctual, slow or absent."""
        self.sell(delayed=self.rng.random() < 0.1)
        # Product 20 never gets a price.
        self.record("checkout", kind="order", id=next(self._numbers), product=self.rng.randrange(21), saw=0)
        for _ in range(2):
            key = next(self._numbers)
            asked = self.record("catalogue", kind="request", id=key)
            if self.rng.random() < 0.9:
                wait_s = self.rng.choice([0, self.rng.uniform(0, 1.5 * TIMEOUT_S)])
                self._responses.append((time.monotonic() + wait_s, (key, asked)))
        for key, asked in _take_due(self._responses):
            self.record("payments", asked, delayed=self.rng.random() < 0.1, kind="response", id=key)

    def deliver(self):
        """Send the delayed events that are due. Return whether none is left."""
        for event in _take_due(self._delayed):
            self.send_stamped(event)
        return not self._delayed

    def _collect(self, name, *arguments):
        collector = Collector(self._folder / name, *arguments)
        self._collectors.callback(collector.kill)
        return collector


def stored_prices(collector):
    return dict(collector.select("id, cents"))


def stored_answers(collector):
    return recipes.answers((int(key), json.loads(value)["seen"]) for key, value in collector.select("key, value"))


def _take_due(waiting):
    now = time.monotonic()
    due = [item for at, item in waiting if at <= now]
    waiting[:] = [(at, item) for at, item in waiting if at > now]
    return due
