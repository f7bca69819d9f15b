"""A stream query that reads one buffer, or two merged buffers."""

from itertools import product
from unittest.mock import patch

from flocktime import stream
from tests.thread_switches.scenarios.merges import Merge
from tests.thread_switches.world import PATIENT_S, SHORT_S, Scenario

COUNTS = stream.Stream().window(stream.Tumbling(0.001), by="id").agg(n=stream.count())


def scenarios():
    for feeds, query, rival in product(["buffer", "buffer buffer"], ["query", "query_async"], ["send", "send_end"]):
        yield Scenario(Query, feeds, f"{query} ... {rival}")
        yield Scenario(Query, feeds, f"{query} | send {rival}")


class Query(Merge):
    files = ("stream/_engine/loops", "events/", "order/")
    patience_s = PATIENT_S

    def __init__(self, run, setting):
        super().__init__(run, setting)
        self.panes = []
        run.enter_context(patch("flocktime.stream._engine.loops.TICK_S", SHORT_S))

    def query(self):
        source = self.merge() if len(self.feeds) > 1 else self.feeds[0]
        for pane in COUNTS.run(source):
            self.panes.append(pane)

    async def query_async(self):
        source = self.merge_async() if len(self.feeds) > 1 else self.feeds[0]
        async for pane in COUNTS.run_async(source):
            self.panes.append(pane)

    def received(self):
        return [pane.key for pane in self.panes for _ in range(pane.value["n"])]
