"""Simulates services, and finds the true cost of a tail by running them again without that tail.

Services are asyncio code on a loop with virtual time, whose unit is a millisecond. Each random number depends only on the seed,
the request and the place of the call. So a second run differs only by the missing tail.
"""

import asyncio
from collections import defaultdict
from contextlib import contextmanager
from dataclasses import dataclass
from random import Random
from selectors import SelectSelector
from statistics import median_low

from .scenes import CLIENT, SERVER, Process, Scene

REQUESTS = 100
NETWORK_MS = 0.05


class _SkippingSelector(SelectSelector):
    """Advances the virtual time instead of waiting."""

    now_ms = 0.0

    def select(self, timeout=None):
        self.now_ms += timeout
        return []


@dataclass(eq=False)
class Span:
    """A span in true time. ``place`` selects its random numbers."""

    run: "Run"
    service: str
    place: str
    parent: "Span | None" = None
    kind: int = 0
    start_ms: float = 0
    end_ms: float | None = None

    def random(self):
        return Random(f"{self.run.seed} {self.place}")

    def end(self):
        if self.end_ms is None:
            self.end_ms = self.run.now_ms()

    @contextmanager
    def child(self, kind, key="", service=None):
        span = Span(self.run, service or self.service, f"{self.place}/{key}", self, kind, self.run.now_ms())
        self.run.spans.append(span)
        try:
            yield span
        finally:
            span.end()

    async def send(self, service, handler):
        """Let a service handle a request, in a ``SERVER`` span."""
        await asyncio.sleep(NETWORK_MS)
        with self.child(SERVER, service=service) as request:
            await handler(request)
        await asyncio.sleep(NETWORK_MS)

    async def call(self, service, handler, key="", transport=send):
        """Call a service, in a ``CLIENT`` span. The service continues if the call is cancelled."""
        pair = self.service, service
        with self.child(CLIENT, f"{service}{key}") as call:
            self.run.calls[pair].append(call)
            response = asyncio.create_task(transport(call, service, handler))
            await asyncio.wait([response], timeout=self.run.longest_ms.get(pair))


class Run:
    """Users send requests to the service ``shop``. ``longest_ms`` limits the duration of calls, by caller and service."""

    def __init__(self, handler, seed, longest_ms=None):
        self.handler = handler
        self.seed = seed
        self.longest_ms = longest_ms or {}
        self.spans = []
        self.calls = defaultdict(list)
        self._selector = _SkippingSelector()
        loop = asyncio.SelectorEventLoop(self._selector)
        loop.time = self.now_ms
        try:
            self.mean_latency_ms = loop.run_until_complete(self._send_requests())
        finally:
            loop.close()

    def now_ms(self):
        return self._selector.now_ms

    async def _send_requests(self):
        for number in range(REQUESTS):
            await Span(self, "user", str(number)).send("shop", self.handler)
        mean_latency_ms = self.now_ms() / REQUESTS
        while background := asyncio.all_tasks() - {asyncio.current_task()}:
            await asyncio.wait(background)
        return mean_latency_ms

    def true_cost_ms(self, service):
        """Return the time that a user saves if no call to the service takes longer than the median."""
        medians_ms = {
            (caller, called): median_low(call.end_ms - call.start_ms for call in calls)
            for (caller, called), calls in self.calls.items()
            if called == service
        }
        return self.mean_latency_ms - Run(self.handler, self.seed, medians_ms).mean_latency_ms

    def scene(self):
        """Return the recording. The clock of each service is wrong by up to a minute."""
        scene = Scene(self.seed)
        ahead_ms = defaultdict(lambda: scene.random.randint(-60_000, 60_000))
        ids = {}
        for span in self.spans:
            process = Process(span.service, ahead_ms[span.service])
            ids[span] = scene.span(process, ids.get(span.parent), span.kind, span.start_ms, span.end_ms)
        return scene
