"""Refuses a query whose results would be partial, because the records of its keys are spread over the topic's partitions.

The check reads a sample of the latest messages. It applies only before the consumer group's first commit. A check of a running
deployment could stop a correct query weeks later, for example when a device moves to another gateway.

The run reads the sampled messages again, so a filter that drops repeated ids would drop them all. The check therefore begins
without the filters. A filter only removes records, so it cannot split a window that is whole.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass, replace
from itertools import takewhile
from operator import attrgetter
from typing import Any, Final, NamedTuple, cast

from flocktime._process.interrupts import raise_interrupt
from flocktime.stream._columns import short_key
from flocktime.stream._stopping import Flag, Stopped
from flocktime.stream.folds import collect
from flocktime.stream.kafka._client.sample import Sample
from flocktime.stream.kafka._client.topic import Topic
from flocktime.stream.kafka._plan import Plan
from flocktime.stream.kafka._running.feed import ends_the_loop
from flocktime.stream.kafka._running.marks import Marks
from flocktime.stream.outcomes import Pane
from flocktime.stream.query import Query
from flocktime.stream.triggers import Count
from flocktime.stream.windows import Sliding, Tumbling

_NO_KEY: Final = b""


class _Part(NamedTuple):
    """The records that one partition has for one key and window. ``message_keys`` has an entry for each record."""

    partition: int
    start: Any
    end: Any
    message_keys: list[bytes]


@dataclass
class _Evidence:
    """How many sampled records have reached a window, and how many of them are in split windows."""

    records: int = 0
    split_records: int = 0
    #: The key of a split window.
    example: object = None
    #: Whether an error of the caller's functions has ended the sample early.
    has_failed: bool = False

    def add(self, key: object, window: list[_Part]) -> None:
        count = sum(len(part.message_keys) for part in window)
        self.records += count
        if _is_split(window):
            self.split_records += count
            self.example = key


def check_keys(plan: Plan, topic: Topic, config: dict[str, Any], stop: Flag) -> bool:
    """Raise ``ValueError`` if most of the latest records are in split windows. Return whether the topic had any message."""
    sizes = {number: high - low for number, (low, high) in topic.ranges(topic.numbers).items() if low < high}
    if len(sizes) < 2:
        return bool(sizes)
    query = plan.query
    if query.windowed.stream._filters:
        unfiltered = _evidence(plan, _without_filters(query), Sample(topic, config, sizes), stop)
        if unfiltered.records and not unfiltered.split_records and not unfiltered.has_failed:
            return True
    _refuse_if_split(topic.name, query, _evidence(plan, query, Sample(topic, config, sizes), stop))
    return True


def _without_filters(query: Query) -> Query:
    stream = replace(query.windowed.stream, _filters=())  # type: ignore[call-arg]  # only a filtered stream has the field
    return replace(query, windowed=replace(query.windowed, stream=stream))


def _evidence(plan: Plan, query: Query, sample: Sample, stop: Flag) -> _Evidence:
    """Run the query on the sample, and close the sample."""
    partitions: dict[int, _SampledPartition] = {}
    evidence = _Evidence()
    with closing(sample):
        for number, messages in sample.batches():
            if number not in partitions:
                partitions[number] = _SampledPartition(plan, query, number)
            partitions[number].add(_until_stopped(messages, stop))
            # During an outage of a schema registry, for example, each further message would wait for its own timeout.
            if partitions[number].has_failed:
                evidence.has_failed = True
                break
    by_key = defaultdict[object, list[_Part]](list)
    for number, partition in partitions.items():
        for pane in partition.finish():
            by_key[pane.key].append(_Part(number, pane.start, pane.end, pane.value["message_keys"]))
    for key, parts in by_key.items():
        for window in _overlapping(parts):
            evidence.add(key, window)
    return evidence


def _until_stopped(messages: list[Any], stop: Flag) -> Iterator[Any]:
    """Check the flag before each message, because the caller's functions may be slow."""
    for message in messages:
        if stop.is_set():
            raise Stopped
        yield message


class _SampledPartition:
    """Puts the records of one partition into the query's windows, but collects their message keys instead of the aggregates."""

    def __init__(self, plan: Plan, query: Query, number: int) -> None:
        self._feed = plan.feed(number, self._simplified(query))
        self._marks = Marks(self._feed.timing, 0)
        self._panes: list[Pane] = []
        #: Whether one of the caller's functions has raised an error that would end the real run.
        self.has_failed = False

    def add(self, messages: Iterator[Any]) -> None:
        until_failure = takewhile(lambda _: not self.has_failed, messages)
        for _ in self._feed.steps(until_failure, self._marks):
            self._take_panes()

    def finish(self) -> list[Pane]:
        for _ in self._feed.engine.finish():
            self._take_panes()
        return self._panes

    def _take_panes(self) -> None:
        """Keep the panes, and drop the asides. The real run reads the same messages, and reports their asides and errors."""
        for outcome in self._feed.engine.take():
            if isinstance(outcome, Pane):
                self._panes.append(outcome)
            elif outcome.error is not None:
                raise_interrupt(outcome.error)
                if ends_the_loop(outcome.error):
                    self.has_failed = True

    def _simplified(self, query: Query) -> Query:
        """Return a query that accepts the same records, but emits each record in exactly one pane."""
        windowed = query.windowed
        window = Tumbling(windowed.window.size) if isinstance(windowed.window, Sliding) else windowed.window
        wait_s = cast("float", windowed.stream.max_delay or 0) + cast("float", windowed.lateness)
        stream = replace(windowed.stream, max_delay=wait_s)
        windowed = replace(windowed, stream=stream, window=window, lateness=0, early=None, late=Count(1))
        return replace(query, windowed=windowed, folds=(("message_keys", collect(self._message_key)),))

    def _message_key(self, _record: Any) -> bytes:
        return self._feed.message.key() or _NO_KEY


def _refuse_if_split(topic: str, query: Query, evidence: _Evidence) -> None:
    records = evidence.records
    split_records = evidence.split_records
    if 2 * split_records <= records:
        return
    if query.windowed.by is None:
        cause = "The query has no by, so each partition would emit its own result for each window"
        remedy = "use a topic with one partition"
    else:
        cause = f"Each partition would emit its own result for a key such as {short_key(evidence.example)}"
        remedy = "send the events to a topic whose message key is a column in by"
    raise ValueError(
        f"{topic}: the results would be partial, because {split_records} of the latest {records} records are in windows that "
        f"are split between partitions. {cause}. For whole results, {remedy}. "
        "If you combine the partitions' results yourself, pass per_partition=True to results"
    )


def _overlapping(parts: list[_Part]) -> Iterator[list[_Part]]:
    """Yield the parts of each window. Sessions of different partitions belong together if they overlap."""
    first, *others = sorted(parts, key=attrgetter("start"))
    window = [first]
    end = first.end
    for part in others:
        if part.start >= end:
            yield window
            window = []
        window.append(part)
        end = max(end, part.end)
    yield window


def _is_split(window: list[_Part]) -> bool:
    """Whether a window has records in several partitions, under different or missing message keys.

    A single message key in several partitions is no evidence, because adding partitions moves keys once.
    """
    if len({part.partition for part in window}) == 1:
        return False
    message_keys = {key for part in window for key in part.message_keys}
    return len(message_keys) > 1 or _NO_KEY in message_keys
