"""A trial of a scan with timers. A scan has one clock for all partitions, which follows the real time."""

from __future__ import annotations

from random import Random

from tests.kafka.live_events import LiveEvents
from tests.kafka.sweep import checks
from tests.kafka.sweep.collector import LOG, TABLE
from tests.kafka.sweep.scenarios import PARTITIONS
from tests.kafka.sweep.trial import Trial
from tests.kafka_fake.timed_scan import Stored, parse_stored, selects


class ScanTrial(Trial):
    """The first collector stops with pending timers. The second run gets further events at its start, and when it is idle."""

    def _play(self) -> None:
        self._events = events = LiveEvents(Random(0), len(PARTITIONS))
        addresses = [self._broker.address, self.relay.address]
        first, second = addresses if self._scenario.fails_resume else reversed(addresses)

        self._send_events()
        collector = self._start(first)
        self._wait_until(events.has_reached, "the first run has not caught up")
        self._send_events()
        self._stop(collector)

        self._send_events()
        collector = self._start(second)
        self._wait_until(events.has_reached, "the second run has not caught up")
        self._send_events()
        self._wait_until(events.is_complete, "the timers have not fired")
        self._stop(collector)

    def _send_events(self) -> None:
        with self._events.sending(20) as messages:
            self._broker.send(self._topic, messages, **{"max.in.flight": 1})

    def _checked_snapshot(self) -> Stored | None:
        checks.check_log((self._folder / LOG).read_text())
        found = self._storage.read(*selects(TABLE))
        if found is None:
            return None
        stored = parse_stored(*found)
        if mistake := self._events.mistake_in(stored):
            raise checks.Wrong(mistake)
        return stored
