"""Logs of real systems: each process writes a log, and a consumer reads all of them in a random interleaving."""

from __future__ import annotations

from collections.abc import Iterator
from random import Random
from typing import NamedTuple

import pytest

from flocktime.order import CausalBuffer, Delivery, VersionVector
from flocktime.replay import read_log
from tests.replay.recorded import SOUND, needs_traces, path_of

pytestmark = needs_traces

LOGS = [expected.name for expected in SOUND if expected.name.startswith("vector-clocks/")]


class Sent(NamedTuple):
    """An event as a message: its log is the process, its position counts the events of the process."""

    log: str
    position: int
    after: VersionVector
    causes: list[int]


def messages_of(name: str) -> list[Sent]:
    """All events of a trace. Each one depends on everything that happened before it, as its vector clock says."""
    recording = read_log(path_of(name))
    causes: list[list[int]] = [[] for _ in recording.events]
    for edge in recording.edges:
        causes[edge.effect].append(edge.cause)
    vectors: dict[int, VersionVector] = {}
    stack = list(range(len(causes)))
    while stack:
        number = stack[-1]
        if unknown := [cause for cause in causes[number] if cause not in vectors]:
            stack += unknown
            continue
        stack.pop()
        vector = VersionVector()
        for cause in causes[number]:
            event = recording.events[cause]
            vector |= vectors[cause] | VersionVector({event.process: event.order})
        vectors[number] = vector
    return [
        Sent(event.process, event.order, vectors[number], causes[number])
        for number, event in enumerate(recording.events)
    ]


def interleaved(messages: list[Sent], rng: Random) -> Iterator[int]:
    """All messages as they arrive: each log in its order, and a tenth of them twice."""
    logs: dict[str, list[int]] = {}
    for number in sorted(range(len(messages)), key=lambda number: messages[number].position):
        logs.setdefault(messages[number].log, []).append(number)
    turns = [log for log, numbers in logs.items() for _ in numbers]
    rng.shuffle(turns)
    rest = {log: iter(numbers) for log, numbers in logs.items()}
    for log in turns:
        number = next(rest[log])
        yield number
        if rng.random() < 0.1:
            yield number


@pytest.mark.parametrize("name", LOGS)
def test_real_logs_in_any_interleaving(name: str, rng: Random, request: pytest.FixtureRequest) -> None:
    """No message is delivered before its causes, none is lost, and none is delivered twice."""
    messages = messages_of(name)
    for _ in range(1_000 if request.config.getoption("--campaign") else 3):
        buffer, handled = CausalBuffer(max_wait=30, max_items=2 * len(messages)), set[int]()

        def handle(delivery: Delivery, buffer: CausalBuffer = buffer, handled: set[int] = handled) -> None:
            assert delivery.message not in handled
            assert handled.issuperset(messages[delivery.message].causes)
            handled.add(delivery.message)
            buffer.done(delivery)

        for number in interleaved(messages, rng):
            log, position, after, _ = messages[number]
            buffer.push(number, log, position, after=after, now=0)
            while rng.random() < 0.9 and (delivery := buffer.pop(0)):
                handle(delivery)
        while delivery := buffer.pop(0):
            handle(delivery)
        assert len(handled) == len(messages)
        assert buffer.stats().incomplete == 0


def test_without_the_buffer_messages_come_too_early(rng: Random) -> None:
    """The same interleavings contradict causal order, so the zero is no accident."""
    messages = messages_of("vector-clocks/chord.log")
    arrived, early = set[int](), 0
    for number in interleaved(messages, rng):
        early += not arrived.issuperset(messages[number].causes)
        arrived.add(number)
    assert early > 100
