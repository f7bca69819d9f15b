"""The evidence about clocks depends on the spans alone, and does not grow with a recording."""

from __future__ import annotations

import random

from flocktime.replay._skew.evidence import KEPT, Evidence, Process, edge_hash, sampled


def test_the_sample_does_not_depend_on_the_order() -> None:
    """Readers that find the edges of a recording in another order, or twice, keep the same ones."""
    for seed in range(5):
        draw = random.Random(seed)
        edges = [
            (draw.randrange(10**15), draw.randrange(-(10**6), 10**9), draw.choice([None, draw.randrange(10**6, 10**9)]))
            for _ in range(draw.choice([10, KEPT, KEPT + 1, 6 * KEPT]))
        ]
        found = []
        for order in (edges, edges[::-1], edges + draw.sample(edges, k=len(edges) // 2)):
            evidence = Evidence()
            for edge in order:
                evidence.add("a", "b", *edge)
            found.append(set(sampled(evidence.edges["a", "b"])))
        kept = found[0]
        assert found == [kept] * 3, f"seed {seed}"
        assert len(kept) <= KEPT
        if len(edges) > KEPT:  # no edge below the limit is missing
            assert len(kept) > KEPT // 3, f"seed {seed}"
            highest = max(edge_hash(*edge[:2]) for edge in kept)
            assert sum(edge_hash(*edge[:2]) <= highest for edge in edges) == len(kept), f"seed {seed}"
        else:
            assert len(kept) == len(edges), f"seed {seed}"


def test_a_server_that_outlasts_its_client_has_not_answered() -> None:
    """The start of such a server is evidence, its end is not, whatever the clocks show."""
    evidence = Evidence()
    evidence.add("a", "b", 0, 5_000, -5_001)
    evidence.add("a", "b", 1, -40_000, 40_000)
    assert set(evidence.edges["a", "b"]) == {(0, 5_000, None), (1, -40_000, 40_000)}


def test_a_clock_in_whole_milliseconds_with_exact_durations() -> None:
    """If the entries of a process start at whole milliseconds, its clock is read in whole milliseconds."""
    evidence = Evidence()
    for number in range(100):
        start = number * 7_000_000
        evidence.add_span("java", "host", start, start + 1_234_567, entry=True, root=False)
        evidence.add_span("java", "host", start + 777_777, start + 1_000_001, entry=False, root=False)
        evidence.add_span("odd", "", start + 1000 * number, start + 1_234_567, entry=True, root=True)
        evidence.add_span("slow", "", number * 10**9, number * 10**9, entry=True, root=True)
    assert {name: each.resolution_ns for name, each in evidence.processes.items()} == {
        "java": 1_000_000,
        "odd": 1,
        "slow": 1_000_000_000,
    }
    assert evidence.processes["java"] == Process("host", spans=200, entries=100, entries_in_ms=100, short=200)


def test_a_clock_that_stands_still_for_milliseconds() -> None:
    """Times of Windows may be early by the steps in which it advances them: many spans seem to take no time."""
    evidence, step = Evidence(), 15_625_000
    for number in range(100):
        start, end = number * 7_000_000, number * 7_100_000
        evidence.add_span("other", "", start, end + 1, entry=False, root=False)
        evidence.add_span("windows", "", start // step * step, end // step * step, entry=False, root=False)
        evidence.add_span("without ends", "", start, None, entry=False, root=False)
    assert {name: each.early_ns for name, each in evidence.processes.items()} == {
        "other": 0,
        "windows": step,
        "without ends": 0,
    }
