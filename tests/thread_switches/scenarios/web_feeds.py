"""A client that reads an ``EventFeed``, while other threads publish."""

import json
import re
from unittest.mock import patch

from flocktime import Clock
from flocktime.web import EventFeed
from tests.thread_switches.world import LONG_S, Scenario, World, increases, tick


def scenarios():
    for script in "read publish", "publish read", "read | publish publish":
        yield Scenario(Feed, "plain", script)
    yield Scenario(Feed, "small", "read | publish publish publish")


class Feed(World):
    """A ``small`` feed keeps one event, so it may report a gap instead of delivering all events."""

    files = ("web/_feed", "web/_waiters", "events/_waiting")

    def __init__(self, run, setting):
        super().__init__(run, setting)
        # On a busy machine, the response could otherwise end early, or a heartbeat could hide a lost wake-up.
        run.enter_context(patch.multiple("flocktime.web._feed", RESPONSE_S=LONG_S, SILENCE_S=LONG_S))
        self.feed = EventFeed(1 if "small" in setting else 8)
        self.clock = Clock()
        self.sent = []
        self.body = b""

    def publish(self):
        event = tick()
        self.sent.append(event)
        self._send(event)

    def _send(self, event):
        self.feed.publish([(self.clock.now(), event)], self.clock.now())

    async def read(self):
        async for chunk in self.feed.stream({}, {}):
            if b'"end"' in chunk:
                return
            self.body += chunk

    def _is_complete(self):
        if "small" in self.setting and b"event: gap" in self.body:
            return True
        received = map(json.loads, re.findall(rb"event: event\ndata: (.*)", self.body))
        return sorted(received) == sorted(self.sent)

    def check(self):
        self.expect(self._is_complete, "an event is not delivered, or is duplicated")
        assert increases(re.findall(rb"id: (\w+)\nevent: event", self.body)), "ids are out of order"
        self._send("end")
        self.join()
