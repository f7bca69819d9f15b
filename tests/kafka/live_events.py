"""Events for ``timed_scan`` that happen now, and the check of a collector's tables against them."""

from contextlib import contextmanager

from tests.kafka.broker import Event
from tests.kafka.jobs import now
from tests.kafka_fake.timed_scan import MAX_DELAY_MS, expected_outcomes, random_event


class LiveEvents:
    """The events of one topic. A scan's clock follows the real time, so their times cannot be fixed in advance.

    Attributes:
        partitions: The events are spread over this many partitions, regardless of their keys.
        sent: The events that the brokers have accepted.
        slow: The ids of the events whose delivery took longer than ``max_delay``, as on a busy machine. Only they may be late.
    """

    def __init__(self, random, partitions):
        self.partitions = partitions
        self.sent = []
        self.slow = set()
        self._random = random
        self._count = 0
        self._latest_ms = 0

    def make(self, count):
        """Return messages that the scan must not see, unless ``sending`` has returned them."""
        messages, ms = [], now()
        for _ in range(count):
            self._count += 1
            self._latest_ms = max(self._latest_ms + 1, ms - count)
            event = random_event(self._random, self._count, self._latest_ms)
            messages.append(Event(self._random.randrange(self.partitions), event, min(ms, self._latest_ms)))
        return messages

    @contextmanager
    def sending(self, count):
        """Yield messages, which the block must deliver."""
        messages = self.make(count)
        yield messages
        events = [message.value for message in messages]
        self.sent += events
        self.slow |= {event["id"] for event in events if now() - event["at"] >= MAX_DELAY_MS}

    def is_complete(self, stored):
        """Whether all events and all timers are in the tables, exactly as in a plain loop."""
        return stored.outcomes == expected_outcomes(self.sent, stored)

    def mistake_in(self, stored):
        """Describe what no further progress can repair, or return ``None``."""
        if punctual := {*stored.future, *stored.late} - self.slow:
            return f"the punctual events {sorted(punctual)} were rejected"
        if self.slow and not self._has_seen_slow_events(stored):
            return None  # They may still turn out to be late, which would change the plain loop.
        expected = expected_outcomes(self.sent, stored)
        for key, outputs in stored.outcomes.outputs.items():
            right = expected.outputs.get(key, [])
            if outputs != right[: len(outputs)]:
                return f"the outputs of {key} are {outputs}, but a plain loop returns {right}"
        for key, failures in stored.outcomes.failures.items():
            right = expected.failures.get(key, [])
            if failures != [each for each in right if each in failures]:
                return f"the failures of {key} are {failures}, but a plain loop returns {right}"
        return None

    def has_reached(self, stored):
        """Whether all events are in the tables. Timers may be pending."""
        return {event["id"] for event in self.sent} <= _seen_ids(stored)

    def _has_seen_slow_events(self, stored):
        return self.slow <= _seen_ids(stored)


def _seen_ids(stored):
    found = {*stored.late, *stored.future}
    for outputs in stored.outcomes.outputs.values():
        found.update(number for kind, number, _ in outputs if kind == "event")
    return found.union(*stored.outcomes.failures.values())
