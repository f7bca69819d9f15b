"""Without ``linger``, the merge of a busy stream query lingers by itself. Threads and asyncio run in virtual time."""

import asyncio
import queue
from types import SimpleNamespace

import pytest

import flocktime.stream as fs
from flocktime import EventBuffer
from flocktime.order import in_order, in_order_async
from tests.order.virtual_time import START_S, VirtualTime

SECONDS = 0.6


def counting(window=fs.Tumbling(1), **options):  # noqa: B008
    return lambda note: fs.Stream().window(window, **options).agg(events=fs.collect(note))


def scanning(every):
    return lambda note: fs.Stream().filter(note).scan(lambda *_: (0, None), expire=None, every=every)


class Service:
    """Pushes the current time to a buffer at a steady rate. ``note`` records how long each event has waited."""

    def __init__(self, monkeypatch, merge, rate=2000, capacity=1000, **options):
        self.time, self.merge, self.rate = VirtualTime(), merge, rate
        self.buffer = EventBuffer(capacity, clock=self.time.clock())
        self.options = {"clock": self.time.clock(), **options}
        self.delays, self.push_at = [], 0.0
        self.pushed = self.fullest = 0
        monkeypatch.setattr("flocktime.order._in_order.take", self.take)

    def note(self, pushed_at):
        self.delays.append(self.time.now() - pushed_at)
        return True

    def push(self):
        if self.time.now() >= SECONDS:
            self.buffer.close()
        else:
            self.buffer.push(self.time.now())
            self.pushed += 1
        self.fullest = max(self.fullest, len(self.buffer))
        self.push_at = self.time.now() + 1 / self.rate

    def take(self, waker, timeout):
        """Replaces the sleep of a thread."""
        end = self.time.now() + (SECONDS if timeout is None else timeout)
        while waker.empty():
            self.time.advance(max(1e-6, min(self.push_at, end) - self.time.now()))
            if self.time.now() >= self.push_at:
                self.push()
            elif self.time.now() >= end:
                raise queue.Empty
        return waker.get()

    def run(self, query, then_iterates=False):
        """Return when each pane was emitted. With ``then_iterates``, a plain loop takes over after the first pane."""
        emitted = []

        def in_a_thread():
            merged = in_order(self.buffer, **self.options)
            for pane in query(self.note).run(merged):
                emitted.append(SimpleNamespace(at=self.time.now(), pane=pane))
                if then_iterates:
                    self.delays.clear()
                    for each in merged:
                        self.note(each.event)

        async def produce():
            while not self.buffer.closed:
                self.push()
                await self.time.wait(1 / self.rate)

        async def in_a_task():
            merged, producer = in_order_async(self.buffer, **self.options), asyncio.create_task(produce())
            async for pane in query(self.note).run_async(merged):
                emitted.append(SimpleNamespace(at=self.time.now(), pane=pane))
                if then_iterates:
                    self.delays.clear()
                    async for each in merged:
                        self.note(each.event)
                    break
            await producer

        if self.merge is in_order:
            with self.time.installed():
                in_a_thread()
        else:
            self.time.run(in_a_task())
        return emitted

    def has_lingered(self):
        assert max(self.delays) < 0.021
        return max(self.delays) > 0.002


@pytest.fixture(params=[in_order, in_order_async])
def service(request, monkeypatch):
    return lambda **options: Service(monkeypatch, request.param, **options)


@pytest.mark.parametrize(
    ("query", "lingers"),
    [
        (counting(), True),
        (counting(fs.Tumbling("day", zone="UTC")), True),
        (counting(fs.Session(1)), True),
        (counting(early=fs.Every(0.5)), True),
        (scanning(1), True),
        (counting(early=fs.Count(100)), False),
        (counting(early=fs.Every(0.1)), False),
        (counting(fs.Sliding(1, every=0.1)), False),
        (counting(fs.Session(0.1)), False),
        (scanning(0.01), False),
    ],
)
def test_only_a_query_whose_results_wait_anyway_lingers(service, query, lingers):
    """Short windows and early triggers ask for a low latency."""
    busy = service()
    busy.run(query)
    assert busy.has_lingered() == lingers


@pytest.mark.parametrize(
    "options", [{"rate": 300}, {"linger": 0}, {"max_wait": 0.1}, {"capacity": 300}, {"max_items": 60}], ids=str
)
def test_a_merge_does_not_linger_if_that_could_do_harm(service, options):
    """At a low rate, lingering costs CPU time. With tight limits, it could overflow a buffer or look like a backlog."""
    tight = service(**options)
    tight.run(counting())
    assert not tight.has_lingered()


def test_a_sudden_rush_fills_only_a_tenth_of_a_buffer(service):
    """The rate rises during a linger."""
    rushed = service()

    def note(pushed_at):
        rushed.rate = 20_000 if 0.3 < pushed_at < 0.35 else 2000
        return rushed.note(pushed_at)

    rushed.run(lambda _: counting()(note))
    assert 90 <= rushed.fullest <= 101


def test_a_plain_loop_after_a_query_does_not_linger(service):
    """It receives each event at once."""
    busy = service()
    busy.run(counting(fs.Tumbling(0.3)), then_iterates=True)
    assert max(busy.delays[50:]) < 0.002  # The first events have accumulated while the query was lingering.


def test_lingering_loses_no_event_and_hardly_delays_a_pane(service):
    """A pane follows the end of its window within one linger."""
    busy = service()
    emitted = busy.run(counting(fs.Tumbling(0.25)))
    assert busy.has_lingered()
    assert sum(len(each.pane.value["events"]) for each in emitted) == busy.pushed
    assert max(each.at + START_S - each.pane.end.timestamp() for each in emitted) < 0.021
