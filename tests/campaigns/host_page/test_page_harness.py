"""The harness of these benchmarks: its checks can fail, and it reads lease records with its own code."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from random import Random
from typing import Any

import pytest

from flocktime import Clock
from flocktime.testing import ManualSource
from tests.campaigns.host_page import power
from tests.campaigns.host_page.journal import Journal
from tests.campaigns.host_page.judging import Verdict
from tests.campaigns.host_page.records import (
    BOUND_AT,
    CONFIRMED_AT,
    RECORDS_AT,
    SEQUENCE_AT,
    SIZE,
    blocks,
    confirmed_bound,
    latest,
    mapped,
)

NOW_US = 1_767_225_600_000_000


@pytest.fixture
def page(tmp_path: Path) -> Iterator[Path]:
    """A page that was used and is closed."""
    path = tmp_path / "page"
    Clock.open(path).now_many(10)
    yield path


def test_the_checks_find_violations() -> None:
    """Repeated timestamps, steps back and timestamps below the floor are each counted once."""
    low, middle, high = (bytes(15) + bytes([number]) for number in (1, 2, 3))
    for sequences, floors, found in [
        ([[low, high], [middle]], [bytes(16), low], (0, 0, 0)),
        ([[low, high], [middle, high]], [], (1, 0, 0)),
        ([[high, middle], [low]], [], (0, 1, 0)),
        ([[low, middle, high]], [middle], (0, 0, 2)),
        ([[low, low]], [low], (1, 1, 2)),
    ]:
        verdict = Verdict()
        verdict.judge(sequences, floors)
        assert (verdict.duplicates, verdict.regressions, verdict.below) == found


def test_a_journal_keeps_all_entries(tmp_path: Path) -> None:
    """Every process reads the entries in order. When the journal is full, a further entry is refused."""
    ours = Journal(tmp_path / "journal", 100)
    assert (ours.stamps(), ours.latest()) == ([], bytes(16))
    note, clock = ours.noting(), Clock()
    noted = []
    for _ in range(100):
        noted.append(clock.now().to_bytes())
        note(noted[-1])
        theirs = Journal(tmp_path / "journal", 100)
        assert (theirs.stamps(), theirs.latest()) == (noted, noted[-1])
    with pytest.raises(IndexError):
        note(noted[-1])


def test_the_reader_of_the_benchmark_agrees_with_the_library(page: Path) -> None:
    """The benchmark reads lease records with its own code, which finds the same record, and the other one if that is damaged."""
    clock = Clock.open(page)
    status, record = clock.page, latest(page)
    assert status is not None and record is not None
    assert (record.sequence, record.process) == (status.sequence, status.writer)
    assert record.bound == status.leased_until.to_bytes()[:8] == confirmed_bound(mapped(page), mapped(record.memory))()
    data = bytearray(page.read_bytes())
    data[record.at + 45] ^= 1
    damaged = page.with_name("damaged")
    damaged.write_bytes(data)
    other = latest(damaged)
    assert other is not None
    assert {record.at, other.at} == set(RECORDS_AT)
    assert other.sequence == record.sequence - 1


class _Page(bytearray):
    """A page with two records and the sequence number of the confirmed one. ``meanwhile`` runs when a record is first read."""

    def __init__(self, named: int, *records: tuple[int, int], meanwhile: Callable[[_Page], None] | None = None) -> None:
        super().__init__(SIZE)
        self.shared = bytearray(16)
        self.name(named)
        for slot, (number, bound) in enumerate(records):
            self.write(slot, number, bound)
        self.meanwhile = meanwhile

    def name(self, number: int) -> None:
        self.shared[CONFIRMED_AT : CONFIRMED_AT + 8] = number.to_bytes(8, sys.byteorder)

    def write(self, slot: int, number: int, bound: int) -> None:
        for at, value in ((SEQUENCE_AT, number), (BOUND_AT, bound)):
            self[RECORDS_AT[slot] + at : RECORDS_AT[slot] + at + 8] = value.to_bytes(8, "big")

    def __getitem__(self, at: Any) -> Any:
        found = super().__getitem__(at)
        meanwhile, self.meanwhile = self.meanwhile, None
        if meanwhile is not None:
            meanwhile(self)
        return found


@pytest.mark.parametrize("records", [[(7, 100), (8, 200)], [(8, 200), (7, 100)]])
def test_an_unconfirmed_bound_does_not_count(records: list[tuple[int, int]]) -> None:
    """Timestamps are compared with the confirmed bound, not with a larger one that is only in the file."""
    page = _Page(7, *records)
    bound = confirmed_bound(page, page.shared)

    def beyond(upper: int) -> bool:
        return upper.to_bytes(8, "big") >= bound()

    assert [beyond(upper) for upper in (99, 100, 150, 199, 200)] == [False, True, True, True, True]
    page.name(8)
    assert [beyond(upper) for upper in (150, 199, 200)] == [False, False, True]
    page.name(9)
    assert beyond(0), "the record is not written yet"
    page.write(0, 9, 300)
    assert not beyond(299)


def test_a_renewal_during_a_reading() -> None:
    """If the record is overwritten while it is read, the reader uses the next one."""

    def renewed(page: _Page) -> None:
        page.write(1, 8, 200)
        page.name(8)
        page.write(0, 9, 300)

    page = _Page(7, (7, 100), (6, 50), meanwhile=renewed)
    assert confirmed_bound(page, page.shared)() == (200).to_bytes(8, "big")


def test_a_power_failure_may_tear_the_last_record(tmp_path: Path) -> None:
    """A record that the disk has not confirmed may be lost, torn or whole. The record before it survives."""
    rng, page, source = Random(20260101), tmp_path / "page", ManualSource(start_us=NOW_US)
    clock = Clock.open(page, source=source, lease=1.0, on_expiry="extend")
    clock.now()
    before, earlier = latest(page), blocks(page)
    source.advance(1_000_000)
    clock.now()
    last = latest(page)
    assert before is not None and last is not None
    assert last.sequence == before.sequence + 1
    del clock
    whole, shared = page.read_bytes(), bytearray(last.memory.read_bytes())
    shared[CONFIRMED_AT : CONFIRMED_AT + 8] = before.sequence.to_bytes(8, sys.byteorder)
    found = set()
    for _ in range(50):
        page.write_bytes(whole)
        last.memory.write_bytes(shared)
        what = power.fail(page, earlier, rng)
        assert latest(page) == (last if what == "whole" else before)
        assert blocks(page)[before.at] == earlier[before.at]
        assert (blocks(page) == earlier) == (what == "lost")
        found.add(what)
    assert found == set(power.TORN)
