"""Fake Kafka messages, and a partition with aligned windows that reads them."""

from __future__ import annotations

from typing import Any, NamedTuple

import flocktime.stream as fs
from flocktime.stream.kafka import Partition
from tests.stream.strategies import Log


class Message(NamedTuple):
    """A message as ``confluent_kafka`` has it, whose value needs no decoder."""

    at: int
    ms: int
    record: Any

    def offset(self) -> int:
        return self.at

    def timestamp(self) -> tuple[int, int]:
        return 1, self.ms

    def value(self) -> Any:
        return self.record


def messages(log: Log) -> list[Message]:
    """The records of a log, in which silence takes no offset."""
    records = [step for step in log if isinstance(step, dict)]
    return [Message(offset, record["received"] * 1000, record) for offset, record in enumerate(records)]


def partition(query: fs.Query, **state: Any) -> Partition:
    """A partition whose query has no arrival."""
    windowed, stream = query.windowed, query.windowed.stream
    stream = fs.Stream(time="at", unit=stream.unit, max_delay=stream.max_delay, max_lead=stream.max_lead)
    own = stream.window(windowed.window, by="key", lateness=windowed.lateness, early=windowed.early, late=windowed.late)
    return Partition(own.agg(**dict(query.folds)), lambda value: value, **state)


def without_early(found: list[Any]) -> list[Any]:
    """A restart does not know which panes silence has shown, so it cannot name them in ``replaces``."""
    return [each._replace(replaces=()) if isinstance(each, fs.Pane) else each for each in found]


def panes_of(found: list[Any]) -> list[fs.Pane]:
    return [each for each in without_early(found) if isinstance(each, fs.Pane)]


COUNTS = fs.Stream(time="at", unit="ms", max_delay=1, max_lead=1).window(fs.Tumbling(10), by="key").agg(n=fs.count())


def reading(offset: int, second: int, **fields: Any) -> Message:
    return Message(offset, second * 1000, {"at": second * 1000, "key": "a", **fields})
