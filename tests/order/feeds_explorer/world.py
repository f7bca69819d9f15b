"""Services that call each other and record an event for each call, their links to a collector, and their faults."""

import asyncio
from contextlib import aclosing, suppress
from dataclasses import dataclass
from random import Random
from typing import NamedTuple

import flocktime.stream as fs
from flocktime import EventBuffer, Timestamp, TimestampRefused
from flocktime.order import Ordered, Watermark, in_order_async
from tests.order.virtual_time import VirtualTime

MAX_WAIT_S = 1.0
MAX_LEAD_S = 0.5
HEARTBEAT_S = 0.2
QUERY = fs.Stream(unit="s").window(fs.Tumbling(5)).agg(numbers=fs.collect("number"))
#: Without any fault, the clock of a remote service is wrong by up to this much.
SKEW_S = 0.02
#: The service that suffers most faults.
SUSPECT = 0
#: The index of the collector among the hosts.
COLLECTOR = -1


class Fault(NamedTuple):
    """Something that happens to a host at the second ``at``. ``World.inject`` defines the kinds."""

    at: float
    kind: str
    seconds: float = 0
    host: int = SUSPECT


@dataclass(frozen=True)
class Plan:
    """Everything that determines a history."""

    faults: tuple[Fault, ...] = ()
    seed: int = 0
    services: int = 4
    seconds: int = 20
    requests_per_s: float = 15
    #: Whether the suspect runs in the collector's process, so that its buffer is a feed.
    is_local: bool = False
    #: Whether the suspect exchanges messages with the other services.
    is_called: bool = True
    max_items: int = 10_000
    linger: float = 0

    def is_healthy(self, service):
        disconnected = [fault.host for fault in self.faults if fault.kind == "disconnect"]
        return service != SUSPECT and service not in disconnected


class Event(NamedTuple):
    """The truth about an event. Its number is its index in ``World.events``."""

    number: int
    service: int
    timestamp: Timestamp
    arrived: float
    #: The number of the event that caused this event, if the service's clock accepted the cause's timestamp.
    cause: int | None
    #: Whether the feed had already sent a greater timestamp.
    went_back: bool


class Release(NamedTuple):
    """What the merge returned for an event, and when."""

    at: float
    output: Ordered
    event: Event


class Link:
    """An ordered connection to the collector, which reads it as a feed."""

    def __init__(self, random):
        self.random = random
        self.latency = random.choice([0.002, 0.02, 0.1])
        self.free_at = 0.0
        self.arrived = asyncio.Queue()

    def send(self, item):
        """Return the time at which the item arrives. ``None`` ends the feed."""
        loop = asyncio.get_running_loop()
        self.free_at = max(loop.time() + self.latency * self.random.uniform(1, 2), self.free_at + 0.0001)
        loop.call_at(self.free_at, self.arrived.put_nowait, item)
        return self.free_at

    async def __aiter__(self):
        while (item := await self.arrived.get()) is not None:
            yield item


class World:
    """The services of one plan. A subclass defines how the collector reads the merge."""

    def __init__(self, plan):
        self.plan = plan
        self.random = Random(plan.seed)
        self.time = VirtualTime()
        self.hosts = [self.time.host(self.random.uniform(-SKEW_S, SKEW_S)) for _ in range(plan.services)]
        self.hosts.append(self.time.host())
        if plan.is_local:
            self.hosts[SUSPECT] = self.hosts[COLLECTOR]
        self.buffers = [self.new_buffer(service) for service in range(plan.services)]
        self.links = [Link(self.random) for _ in self.buffers]
        self.greatest_sent = [Timestamp.MIN] * plan.services
        self.stopped = set()
        self.busy_until = 0
        self.events = []

    def run(self):
        self.time.run(self.collect(), [(fault.at, self.inject, fault) for fault in self.plan.faults])
        return self

    async def collect(self):
        await asyncio.sleep(0.001)  # The faults of second 0 precede the collector's start.
        feeds = list(self.links)
        if self.plan.is_local:
            feeds[SUSPECT] = self.buffers[SUSPECT]
        merged = in_order_async(
            *feeds,
            clock=self.time.clock_on(self.hosts[COLLECTOR]),
            max_wait=MAX_WAIT_S,
            max_lead=MAX_LEAD_S,
            max_items=self.plan.max_items,
            linger=self.plan.linger,
        )
        await asyncio.gather(self.serve(), self.read(merged))

    async def wait_while_busy(self):
        if self.time.now() < self.busy_until:
            await asyncio.sleep(self.busy_until - self.time.now())

    def new_buffer(self, service):
        return EventBuffer(1000, clock=self.time.clock_on(self.hosts[service]))

    def inject(self, fault):
        match fault.kind:
            case "shift":
                self.hosts[fault.host].set_wall(fault.seconds)
            case "stray":  # One event has a wrong timestamp.
                self.record(fault.host, self.time.clock(fault.seconds).now())
            case "stop":
                self.stopped.add(fault.host)
            case "restart":
                self.stopped.discard(fault.host)
                self.buffers[fault.host] = self.new_buffer(fault.host)
            case "disconnect":
                link = self.links[fault.host]
                link.free_at = max(link.free_at, fault.at + fault.seconds)
            case "resend":  # The service repeats its last events, as it may after a reconnection.
                sent = [event for event in self.events if event.service == fault.host]
                for event in sent[-3:]:
                    self.record(fault.host, event.timestamp)
            case "busy":  # The collector's loop awaits something else, such as a slow database.
                self.busy_until = fault.at + fault.seconds
            case "epoch":
                self.buffers[fault.host].clock.advance_epoch("trial", force=True)
            case _:
                raise ValueError(fault)

    async def serve(self):
        """Send heartbeats and start requests until the plan ends. Then end the feeds."""
        loop = asyncio.get_running_loop()
        while self.time.now() < self.plan.seconds:
            for service, buffer in enumerate(self.buffers):
                if service not in self.stopped:
                    self.send(service, Watermark(buffer.watermark))
            delay = self.random.expovariate(self.plan.requests_per_s)
            while delay < HEARTBEAT_S:
                loop.call_later(delay, self.handle, self.random.randrange(self.plan.services))
                delay += self.random.expovariate(self.plan.requests_per_s)
            await asyncio.sleep(HEARTBEAT_S)
        for buffer, link in zip(self.buffers, self.links, strict=True):
            buffer.close()
            link.send(None)

    def handle(self, service, call=None):
        """Record an event for a request, or for the event ``call`` of another service. Then perhaps call a further service."""
        if service in self.stopped or self.time.now() >= self.plan.seconds:
            return
        buffer = self.buffers[service]
        cause = None
        if call is not None:
            with suppress(TimestampRefused):
                buffer.clock.update(call.timestamp)
                cause = call.number
        event = self.record(service, buffer.push({"number": len(self.events)}), cause)
        callee = self.random.choice([other for other in range(self.plan.services) if other != service])
        may_call = self.plan.is_called or SUSPECT not in (service, callee)
        if self.random.random() < 0.6 and may_call:
            asyncio.get_running_loop().call_later(self.random.uniform(0.002, 0.03), self.handle, callee, event)

    def record(self, service, timestamp, cause=None):
        number = len(self.events)
        went_back = timestamp < self.greatest_sent[service]
        arrived = self.send(service, (timestamp, {"number": number}))
        self.events.append(Event(number, service, timestamp, arrived, cause, went_back))
        return self.events[number]

    def send(self, service, item):
        """Pass an event or a heartbeat to the collector, and return the time of its arrival."""
        self.greatest_sent[service] = max(self.greatest_sent[service], item[0])
        if service == SUSPECT and self.plan.is_local:
            return self.time.now()
        self.buffers[service].drain()
        return self.links[service].send(item)


class MergingWorld(World):
    """The collector loops over the merged events."""

    def __init__(self, plan):
        super().__init__(plan)
        self.releases = []

    async def read(self, merged):
        async for output in merged:
            self.releases.append(Release(self.time.now(), output, self.events[output.event["number"]]))
            await self.wait_while_busy()


class QueryingWorld(World):
    """The collector runs a query, and continues from its saved state after every pane."""

    def __init__(self, plan):
        super().__init__(plan)
        #: Each entry contains the time, the pane and the pane's events.
        self.panes = []
        self.rejected = []
        self.report = None

    async def read(self, merged):
        run = QUERY.start(stamped=True)
        while pane := await self.next_pane(run, merged):
            events = [self.events[number] for number in pane.value["numbers"]]
            self.panes.append((self.time.now(), pane, events))
            await self.wait_while_busy()
            run = QUERY.start(stamped=True, state=run.save(repeat=False))
        self.report = run.report()

    async def next_pane(self, run, merged):
        async with aclosing(run.panes_async(merged, aside=self.reject)) as panes:
            return await anext(panes, None)

    def reject(self, aside):
        self.rejected.append(self.events[aside.record["number"]])
