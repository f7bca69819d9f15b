"""Fake Kafka messages, and a partition with aligned windows that reads them."""

from __future__ import annotations

from typing import Any, NamedTuple

import flocktime.stream as fs
from flocktime.stream.kafka import Partition
from flocktime.stream.kafka._client.group import Group
from flocktime.stream.kafka._plan import Plan
from flocktime.stream.kafka._resuming.start import Start
from flocktime.stream.kafka._running.limits import Limits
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


def without_arrival(query: fs.Query) -> fs.Query:
    windowed, stream = query.windowed, query.windowed.stream
    stream = fs.Stream(time="at", unit=stream.unit, max_delay=stream.max_delay, max_lead=stream.max_lead)
    own = stream.window(windowed.window, by="key", lateness=windowed.lateness, early=windowed.early, late=windowed.late)
    return own.agg(**dict(query.folds))


def partition(query: fs.Query, **state: Any) -> Partition:
    """A partition whose query has no arrival."""
    return Partition(without_arrival(query), lambda value: value, **state)


def plan(query: fs.Query, limits: Any = ()) -> Plan:
    """The plan that ``results`` would make for such a partition."""
    return Plan(without_arrival(query), lambda value: value, None, Limits.parse(limits))


def started(plan: Plan, start: Start) -> Partition:
    """The public view of any run. The constructor accepts neither sessions nor a committed offset."""
    view = Partition.__new__(Partition)
    view._take_over(plan.run(0, start))
    return view


def assigned(plan: Plan, topic: Any, member: Any) -> Partition:
    """Partition 0, as a member resumes it from the group's committed offset."""
    group = Group("g", topic, member)
    return started(plan, plan.resumer(group).starts([0], group.committed([0]))[0])


def without_early(found: list[Any]) -> list[Any]:
    """A restart does not know which panes silence has shown, so it cannot name them in ``replaces``."""
    return [each._replace(replaces=()) if isinstance(each, fs.Pane) else each for each in found]


def panes_of(found: list[Any]) -> list[fs.Pane]:
    return [each for each in without_early(found) if isinstance(each, fs.Pane)]


COUNTS = fs.Stream(time="at", unit="ms", max_delay=1, max_lead=1).window(fs.Tumbling(10), by="key").agg(n=fs.count())


def reading(offset: int, second: int, **fields: Any) -> Message:
    return Message(offset, second * 1000, {"at": second * 1000, "key": "a", **fields})
