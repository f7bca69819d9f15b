"""``in_order`` and ``in_order_async``, while their feeds send, end or fail."""

import asyncio
import queue
import threading
from itertools import product

from flocktime import Clock, EventBuffer
from flocktime.order import FeedFailed, Watermark, in_order, in_order_async
from tests.buffers import events
from tests.thread_switches.world import LONG_S, Scenario, World, increases, tick

TWO_FEEDS = [
    "buffer buffer",
    "buffer iterable",
    "iterable iterable",
    "delayed buffer",
    "buffer iterable small",
    "buffer buffer small",
]


def scenarios():
    for feeds in TWO_FEEDS:
        rivals = ["send_two", "send_end", "close", "take_one", "consume"]
        async_rivals = ["send_two", "send_end"]
        if "iterable" in feeds:
            rivals.append("send_fail")
        else:
            async_rivals.append("aclose")
        for rival in rivals:
            yield Scenario(Merge, feeds, f"merge | consume {rival}")
            yield Scenario(Merge, feeds, f"merge consume send | send {rival}")
        for rival in async_rivals:
            yield Scenario(Merge, feeds, f"consume_async | send {rival}")
        yield Scenario(Merge, feeds, "merge consume | close send_two")
        yield Scenario(Merge, feeds, "merge take_one | take_one send_two")
        yield Scenario(Merge, feeds, "consume_async send_end")

    # Here no second feed can hide a lost wake-up.
    for feed, rival in product(["delayed", "iterable"], ["send", "send_end"]):
        yield Scenario(Merge, feed, f"merge | consume {rival}")
    yield Scenario(Merge, "delayed", "consume_async send")

    for feed, rival in product(["buffer", "iterable"], ["send_end", "close"]):
        yield Scenario(Merge, f"{feed} linger", f"merge consume | send {rival}")
    yield Scenario(Merge, "iterable linger small", "merge consume | send send")
    yield Scenario(Merge, "buffer linger", "consume_async | send send_end")


class IterableFeed:
    """A blocking feed, with the methods of a buffer that the scenarios use."""

    def __init__(self, clock):
        self.clock = clock
        self.items = queue.SimpleQueue()

    def push(self, event):
        self.items.put((self.clock.now(), event))

    def heartbeat(self):
        self.items.put(Watermark(self.clock.now()))

    def fail(self):
        self.items.put(OSError("the connection is lost"))

    def close(self):
        self.items.put(None)

    def drain(self):
        items = [self.items.get() for _ in range(self.items.qsize())]
        return [item for item in items if type(item) is tuple]

    def __iter__(self):
        for item in iter(self.items.get, None):
            if isinstance(item, OSError):
                raise item
            yield item

    async def __aiter__(self):
        while item := await asyncio.to_thread(self.items.get):
            yield item


class Merge(World):
    """Each ``buffer``, ``delayed`` or ``iterable`` in the setting is a feed. ``linger`` and ``small`` set options."""

    files = ("order/",)

    def __init__(self, run, setting):
        super().__init__(run, setting)
        clock = Clock()
        kinds = {
            "buffer": lambda: EventBuffer(4, clock=clock, overflow="block"),
            "delayed": lambda: EventBuffer(4, clock=clock, overflow="block", max_delay=0),
            "iterable": lambda: IterableFeed(clock),
        }
        self.feeds = [kinds[word]() for word in setting if word in kinds]
        self.options = {"clock": clock, "max_wait": LONG_S, "linger": LONG_S if "linger" in setting else 0}
        if "small" in setting:
            self.options["max_items"] = len(self.feeds)
        self.sending = threading.RLock()
        self.sent = []
        self.outputs = []
        self.failures_sent = 0
        self.failures = []
        self.is_ended = False
        self.is_closed = False
        run.callback(self.end)

    def merge(self):
        self.merged = in_order(*self.feeds, **self.options)
        self.run.callback(self.run.start, self.merged.close)  # This ends a reader that waits for room.
        return self.merged

    def merge_async(self):
        self.loop = asyncio.get_running_loop()
        self.merged = in_order_async(*self.feeds, **self.options)
        return self.merged

    def consume(self):
        output = []
        self.outputs.append(output)
        try:
            for each in self.merged:
                output.append(each)
        except FeedFailed as error:
            self.failures.append(error)
            self.consume()

    async def consume_async(self):
        output = []
        self.outputs.append(output)
        async for each in self.merge_async():
            output.append(each)

    def take_one(self):
        if each := next(self.merged, None):
            self.outputs.append([each])

    def send(self):
        """Send an event to the next feed in turn, and a heartbeat to the other iterables."""
        with self.sending:
            if self.is_ended:
                return
            target = self.feeds[len(self.sent) % len(self.feeds)]
            number = tick()
            target.push({"id": number})
            self.sent.append(number)
            for feed in self.feeds:
                if feed is not target and isinstance(feed, IterableFeed):
                    feed.heartbeat()

    def send_two(self):
        self.send()
        self.send()

    def end(self):
        self.is_ended = True
        for feed in self.feeds:
            feed.close()

    def send_end(self):
        with self.sending:
            self.send_two()
            self.end()

    def send_fail(self):
        with self.sending:
            self.send_two()
            self.failures_sent += 1
            self.feeds[-1].fail()
            self.end()

    def close(self):
        self.is_closed = True
        self.outputs.append(self.merged.close())

    def aclose(self):
        async def close():
            self.outputs.append(await self.merged.aclose())

        self.is_closed = True
        asyncio.run_coroutine_threadsafe(close(), self.loop).result()

    def received(self):
        return [each.event["id"] for output in self.outputs for each in output]

    def check(self):
        if not self.is_closed and not self.is_ended:
            self.expect(lambda: len(self.received()) >= len(self.sent), "an event is not delivered")
            self.end()
        self.join()
        unread = []
        if self.is_closed:
            if isinstance(self.merged, in_order):
                self.close()  # This returns what a blocked feed has yielded since the first call.
            unread = [event["id"] for feed in self.feeds for event in events(feed.drain())]
        assert sorted(self.received() + unread) == self.sent, "an event is lost or duplicated"
        assert len(self.failures) == self.failures_sent, "a feed's error is lost or duplicated"
        for output in self.outputs:
            assert increases(each.timestamp for each in output if not each.late), "events are out of order"
            if not self.is_closed:
                assert not any(each.late or each.missing or each.ahead for each in output), "an event is flagged"
