"""A replay never contradicts causality, however wrong the clocks of the processes were."""

# pytest: slow

from __future__ import annotations

import json
from itertools import pairwise
from typing import Any

from hypothesis import given
from hypothesis import strategies as st

from flocktime.replay import EdgeKind

from .logs import recorded, replayed

HOSTS = ("a", "b", "c", "d")
VectorClock = dict[str, int]
Execution = tuple[list[tuple[str, VectorClock, int]], list[int]]


@st.composite
def executions(draw: st.DrawFn) -> Execution:
    """Events of up to four hosts (host, vector clock, wall time in microseconds), and a shuffled order of lines.

    Wall clocks are off by up to an hour, run at their own rates, and step at any event.
    """
    offsets = {host: draw(st.integers(-3_600_000_000, 3_600_000_000)) for host in HOSTS}
    rates = {host: draw(st.sampled_from((0.5, 1.0, 1.0001, 2.0))) for host in HOSTS}
    clocks: dict[str, VectorClock] = {host: {} for host in HOSTS}
    on_the_way: list[VectorClock] = []
    events: list[tuple[str, VectorClock, int]] = []
    true_us = 0
    steps = st.tuples(
        st.sampled_from(HOSTS), st.booleans(), st.booleans(), st.integers(0, 3), st.just(0) | st.integers(-9, 9)
    )
    for host, receives, sends, passes, jump in draw(st.lists(steps, min_size=1, max_size=30)):
        true_us += passes
        offsets[host] += jump
        if receives and on_the_way:
            message = on_the_way.pop(draw(st.integers(0, len(on_the_way) - 1)))
            clocks[host] = {
                name: max(clocks[host].get(name, 0), message.get(name, 0)) for name in clocks[host] | message
            }
        clocks[host] = clocks[host] | {host: clocks[host].get(host, 0) + 1}
        if sends:
            on_the_way.append(clocks[host])
        events.append((host, clocks[host], 1_700_000_000_000_000 + offsets[host] + int(true_us * rates[host])))
    return events, draw(st.permutations(range(len(events))))


def render(execution: Execution, layout: str) -> str:
    events, order = execution
    form = {
        "clock first": "{wall} {host} {clock}\nevent {at}\n",
        "text first": "event {at}\n{wall} {host} {clock}\n",
        "one line": "{wall} {host} {clock} event {at}\n",
        "no times": "{host} {clock}\nevent {at}\n",
    }[layout]
    rows = [form.format(wall=events[at][2], host=events[at][0], clock=json.dumps(events[at][1]), at=at) for at in order]
    return "".join(rows)


def happened_before(one: VectorClock, other: VectorClock) -> bool:
    """The definition by whole vector clocks, independent of the edges that a reader derives."""
    return one != other and all(count <= other.get(host, 0) for host, count in one.items())


@given(executions(), st.sampled_from(("clock first", "text first", "one line", "no times")))
def test_every_execution_replays_without_contradiction(execution: Execution, layout: str) -> None:
    """With lines in any order and any wall clocks, the timestamps have the order of the vector clocks."""
    events, order = execution
    result = replayed(render(execution, layout))
    assert result.contradictions == 0
    clocks = [events[at][1] for at in order]  # no two are equal
    for one, earlier in zip(clocks, result.timestamps, strict=True):
        for other, later in zip(clocks, result.timestamps, strict=True):
            assert not happened_before(one, other) or earlier < later


@given(executions())
def test_the_edges_are_the_causal_order(execution: Execution) -> None:
    """The transitive closure of the edges is exactly the happens-before relation of the vector clocks."""
    events, order = execution
    recording = recorded(render(execution, "no times"))
    size = len(order)
    past: list[set[int]] = [set() for _ in range(size)]
    by_age = sorted(range(size), key=lambda line: sum(events[order[line]][1].values()))  # causes know strictly less
    direct: dict[int, list[int]] = {line: [] for line in range(size)}
    for edge in recording.edges:
        direct[edge.effect].append(edge.cause)
    for line in by_age:
        for cause in direct[line]:
            past[line] |= {cause} | past[cause]
    for line in range(size):
        expected = {at for at in range(size) if happened_before(events[order[at]][1], events[order[line]][1])}
        assert past[line] == expected


@given(executions())
def test_messages_alone_carry_the_order(execution: Execution) -> None:
    """Messages and the order within hosts together imply every other edge."""
    recording = recorded(render(execution, "no times"))
    direct = [edge for edge in recording.edges if edge.is_message or edge.kind is EdgeKind.NEXT]
    past: dict[int, set[int]] = {}

    def causes(position: int) -> set[int]:
        if position not in past:
            near = [edge.cause for edge in direct if edge.effect == position]
            past[position] = set(near).union(*(causes(cause) for cause in near))
        return past[position]

    assert all(edge.cause in causes(edge.effect) for edge in recording.edges)


@st.composite
def traces(draw: st.DrawFn) -> list[dict[str, Any]]:
    """The shuffled spans of up to twelve calls, messages and local operations of services with wrong clocks."""
    offsets = [draw(st.integers(-1_000_000, 1_000_000)) for _ in range(4)]
    rows: list[dict[str, Any]] = []
    places: list[tuple[int, int | None, int]] = [(0, None, 0)]  # service, span id, true start
    for number in range(1, draw(st.integers(1, 12)) + 1):
        service, parent, started = draw(st.sampled_from(places))
        kind = draw(st.sampled_from(("call", "call with two ids", "message", "local")))
        start = started + draw(st.integers(0, 5))
        length = draw(st.integers(2, 20))
        there = draw(st.integers(0, 3))

        def span(identity: int, where: int, at: int, duration: int, **more: Any) -> None:
            made = {"traceId": "1", "id": f"{identity:x}", "name": f"n{identity}"} | more
            made |= {"timestamp": 1_700_000_000_000_000 + offsets[where] + at, "duration": duration}
            rows.append(made | {"localEndpoint": {"serviceName": f"s{where}"}})

        above: dict[str, Any] = {} if parent is None else {"parentId": f"{parent:x}"}
        if kind == "local":
            span(number, service, start, length, **above)
            places.append((service, number, start))
        elif kind == "call":
            span(number, service, start, length, kind="CLIENT", **above)
            span(number, there, start + 1, length - 1, kind="SERVER", shared=True, **above)
            places.append((there, number, start + 1))
        else:
            sender, receiver = ("CLIENT", "SERVER") if kind == "call with two ids" else ("PRODUCER", "CONSUMER")
            span(number, service, start, length, kind=sender, **above)
            span(number + 100, there, start + 1, length - 1, kind=receiver, parentId=f"{number:x}")
            places.append((there, number + 100, start + 1))
    return draw(st.permutations(rows))


@given(traces())
def test_every_trace_replays_without_contradiction(rows: list[dict[str, Any]]) -> None:
    """No edge of a trace is contradicted, and in causal order the times of a process never decrease."""
    result = replayed(json.dumps(rows, indent=1))
    assert result.contradictions == 0
    by_process: dict[str, list[int]] = {}
    for timestamp, event in result.ordered():
        by_process.setdefault(event.process, []).append(timestamp.physical_us)
    assert all(one <= other for times in by_process.values() for one, other in pairwise(times))
