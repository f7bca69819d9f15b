"""A Kafka job loses nothing when its query changes between runs. The broker is a fake, and the oracle is plain arithmetic."""

from __future__ import annotations

import json
import re
from contextlib import suppress
from random import Random
from types import SimpleNamespace
from typing import Any, NamedTuple

import pytest

import flocktime.stream as fs
from tests.compatibility import kafka_job
from tests.compatibility.kafka_job import START_MS


class Timing(NamedTuple):
    """The settings of a deployment, in seconds."""

    size: int = 60
    every: int = 60
    delay: int = 5
    lateness: int = 0
    lead: int = 5
    early: Any = None

    def query(self) -> fs.Query:
        window = fs.Tumbling(self.size) if self.size == self.every else fs.Sliding(self.size, every=self.every)
        stream = fs.Stream(time="at", unit="ms", max_delay=self.delay, max_lead=self.lead)
        windowed = stream.window(window, lateness=self.lateness, early=self.early)
        return windowed.agg(offsets=fs.apply(frozenset, "offset"))


class Job(kafka_job.Broker):
    """A partition of ``(timestamp, event time)`` pairs in seconds, with the table and the asides of its consumer group."""

    def __init__(self, log: list[tuple[int, int]], batch: int = 7, identity: tuple[str, ...] = ("start",)) -> None:
        super().__init__()
        self.log = [(START_MS + 1000 * sent, START_MS + 1000 * at) for sent, at in log]
        self.batch, self.identity, self.low = batch, identity, 0
        self.table: dict[Any, fs.Pane] = {}
        self.asides: list[fs.Aside] = []
        self.read: list[int] = []

    def list_offsets(self, request: dict[Any, Any], **_: object) -> object:
        [(partition, spec)] = request.items()
        first = next((at for at in range(self.low, self._end) if self.log[at][0] >= spec._value), -1)
        offset = {-1: self._end, -2: self.low}.get(spec._value, first)
        return kafka_job._answer(SimpleNamespace(offset=offset), partition)

    def consume(self, _count: int, timeout: float) -> list[SimpleNamespace]:
        offsets = range(self._position, self._end)[: self.batch]
        if timeout and not offsets:
            raise kafka_job.Drained
        self._position += len(offsets)
        self.read += offsets
        return [self._message(offset) for offset in offsets]

    def _message(self, offset: int) -> SimpleNamespace:
        message, (sent, at) = kafka_job._message(offset), self.log[offset]
        message.timestamp = lambda: (1, sent)
        message.value = lambda: json.dumps({"at": at, "offset": offset}).encode()
        return message

    def deploy(self, query: fs.Query, end: int | None = None, crash_after: int | None = None) -> list[fs.Pane]:
        """Run up to an offset, or until so many panes are written with the guide's upsert. Returns those panes."""
        self._end, self.read, written = end or len(self.log), [], []
        with kafka_job.running(self, query, aside=self.asides.append) as results, suppress(kafka_job.Drained):
            for pane in (pane for _, panes in results for pane in panes):
                if len(written) == crash_after:
                    break
                written.append(pane)
                row = tuple(getattr(pane, name) for name in self.identity)
                if self.table.get(row, pane).index <= pane.index:
                    self.table[row] = pane
        return written

    def keep_metadata(self, fields: int | None) -> None:
        """Shorten the commit's metadata. Version 0.2.0 writes six fields."""
        self.commit["metadata"] = " ".join(self.commit["metadata"].split()[:fields])

    def counted(self) -> set[int]:
        return {offset for pane in self.table.values() for offset in pane.value["offsets"]}

    def expected(self, pane: fs.Pane, timing: Timing) -> set[int]:
        """The offsets before the pane's index that are in its window, and that arrived before the window expired."""
        found = set()
        for offset, (sent, at) in enumerate(self.log[: pane.index]):
            if sent >= pane.end + 1000 * (timing.delay + timing.lateness):
                break
            if pane.start <= at < pane.end:
                found.add(offset)
        return found


def punctual(seconds: range) -> list[tuple[int, int]]:
    return [(second, second) for second in seconds]


@pytest.mark.parametrize("has_crashes", [False, True])
@pytest.mark.parametrize("changes_window", [False, True])
def test_random_deployments(rng: Random, campaign: bool, changes_window: bool, has_crashes: bool) -> None:
    """Each pane is exact for its query, each record ends in the table or an aside, and no row lacks a record silently."""
    windows = [(10, 10), (60, 60), (70, 70), (300, 300), (60, 20)]
    for _ in range(400 if campaign else 15):
        seconds = [second - rng.choice([0, 0, 0, 20]) for second in sorted(rng.choices(range(900), k=80))]
        log = [(second, second - rng.choice([-5, 0, 0, 3, 40, 150])) for second in seconds]
        job = Job([*log, (9000, 9000)], rng.choice([1, 7, 100]), ("start", "end") if changes_window else ("start",))
        choices = windows if changes_window else [rng.choice(windows)]
        for end in [*sorted(rng.choices(range(8, 81, 8), k=7)), None]:
            timing = Timing(*rng.choice(choices), rng.choice([1, 30, 200]), rng.choice([0, 0, 29, 170]))
            crash_after = rng.choice([None, 0, 1, 4]) if has_crashes and end else None
            for pane in job.deploy(timing.query(), end, crash_after):
                assert pane.value["offsets"] == job.expected(pane, timing)
        reported = {aside.position for aside in job.asides}
        assert job.counted() | reported == set(range(len(log)))
        for pane in job.table.values():
            inside = {offset for offset, (_, at) in enumerate(job.log) if pane.start <= at < pane.end}
            assert changes_window or inside - pane.value["offsets"] <= reported


def test_a_shorter_delay_emits_the_open_windows_once() -> None:
    """It needs no new message, and the next restart repeats nothing."""
    job = Job(punctual(range(0, 1220, 10)))
    job.deploy(Timing(delay=600).query())
    job.deploy(Timing().query())
    assert (job.counted(), job.asides) == (set(range(120)), [])
    assert job.deploy(Timing().query()) == []


def test_a_shorter_delay_leaves_finished_windows_alone() -> None:
    """A final result keeps a record that the new query would reject."""
    job = Job([(0, 0), (100, 1), (170, 170), (180, 180)])
    job.deploy(Timing(delay=100).query(), 3)
    job.deploy(Timing().query())
    assert (job.counted(), job.asides) == ({0, 1}, [])


@pytest.mark.parametrize("old", [Timing(30, 10, 40), Timing(10, 10, 40, lead=60), Timing(10, 10, 40, 30)])
def test_closed_windows_keep_their_records(old: Timing) -> None:
    """A shorter delay shrinks no row, even if the row overlaps an open window or still accepted corrections."""
    job = Job([*((second, second - lag) for second in range(0, 300, 4) for lag in (0, 25)), (9000, 9000)])
    closed = job.deploy(old.query(), 140)
    job.deploy(old._replace(delay=1, lateness=0).query())
    assert [job.table[pane.start,].value for pane in closed] == [pane.value for pane in closed]
    assert job.counted() | {aside.position for aside in job.asides} == set(range(150))


def test_a_handover_emits_no_stale_early_pane() -> None:
    """The early pane of two records does not replace the result of three records."""
    job = Job(punctual(range(0, 100, 20)))
    job.deploy(Timing(lateness=60).query())
    assert job.deploy(Timing(delay=60, early=fs.Count(2)).query()) == []


def test_an_early_trigger_does_not_hide_the_close() -> None:
    """If one message fires the early trigger and closes the window, the joined pane is on time."""
    panes = Job([(0, 0), (100, 100)]).deploy(Timing(lateness=8, early=fs.Every(5)).query())
    assert [pane.kind for pane in panes] == ["on-time"]


def test_an_offset_without_a_checksum_resumes_the_same_query() -> None:
    """The windows that were open at the commit keep their records."""
    job = Job([*punctual(range(0, 400, 2)), (9000, 9000)])
    job.deploy(Timing(10, 10, 60).query(), 190)
    job.keep_metadata(6)
    job.deploy(Timing(10, 10, 60).query())
    assert (job.counted(), job.asides) == (set(range(200)), [])


def test_an_upgrade_records_the_query_without_a_new_message() -> None:
    """The next deployment can then make a change that the old commit would have hidden."""
    job = Job(punctual(range(400)))
    job.deploy(Timing(10, 10, 60).query())
    job.keep_metadata(6)
    assert job.deploy(Timing(10, 10, 60).query()) == []
    job.deploy(Timing(10, 10, 5, 55).query())
    assert job.counted() == set(range(390))


def test_a_change_that_an_old_commit_hides_is_not_silent(caplog: pytest.LogCaptureFixture) -> None:
    """Both queries would have written the same commit. Only the first start after the upgrade warns."""
    job = Job(punctual(range(400)))
    job.deploy(Timing(10, 10, 60).query())
    job.keep_metadata(6)
    for _ in range(2):
        job.deploy(Timing(10, 10, 5, 55).query())
    assert caplog.text.count("did not record the query") == 1


def test_an_upgrade_alone_changes_nothing(rng: Random, campaign: bool, caplog: pytest.LogCaptureFixture) -> None:
    """Without a checksum, the same query emits the same outcomes and reports no change, even after a reset of the offsets."""
    for _ in range(400 if campaign else 15):
        seconds = [second - rng.choice([0, 0, 20]) for second in sorted(rng.choices(range(900), k=80))]
        log = [(second, second - rng.choice([0, 0, 3, 40])) for second in seconds]
        query = Timing(60, rng.choice([20, 60]), *rng.choices([0, 5, 70], k=2), rng.choice([5, 60])).query()
        start, ends, outcomes = rng.choice([0, 20]), sorted(rng.sample(range(30, 81), 4)), []
        for fields in (6, None):
            job, panes = Job(log), []
            job.commit = {"offset": start, "metadata": "", "leader_epoch": None}
            for end in ends:
                panes += job.deploy(query, end)
                job.keep_metadata(fields)
            outcomes.append((panes, [aside[:4] for aside in job.asides]))
        assert outcomes[0] == outcomes[1]
    assert "have changed" not in caplog.text


def test_a_longer_window_with_deleted_messages_is_reported() -> None:
    """Its partial result does not replace a complete row, even if the window closes before the committed offset."""
    job = Job(punctual(range(0, 400, 10)))
    job.deploy(Timing(delay=200).query())
    job.low = 3
    assert job.deploy(Timing(300, 300).query()) == []
    assert [aside.windows for aside in job.asides] == [((START_MS, START_MS + 300_000),)]


def test_a_restart_reads_only_the_open_day(caplog: pytest.LogCaptureFixture) -> None:
    """The log begins at noon and has a message per hour. Another spelling of the delay is not a change."""
    job = Job(punctual(range(0, 63 * 3600, 3600)))
    for delay in (30, 30.0):
        job.deploy(fs.Stream(unit="ms", max_delay=delay).window(fs.Tumbling("day", zone="UTC")).agg(n=fs.count()))
    assert job.read == [60, 61, 62]
    assert "changed" not in caplog.text


def test_a_restart_skips_what_only_the_lookup_finds() -> None:
    """The broker dates a transaction marker itself, so the lookup by timestamp finds the first marker of an old backlog."""

    class Transactional(Job):
        def list_offsets(self, request: dict[Any, Any], **options: object) -> object:
            [(partition, spec)] = request.items()
            if spec._value < 0:
                return super().list_offsets(request, **options)
            return kafka_job._answer(SimpleNamespace(offset=1), partition)

    job = Transactional(punctual(range(0, 3700, 10)))
    job.deploy(Timing().query(), 303)
    job.deploy(Timing().query())
    assert 290 <= job.read[0] <= 300
    assert (job.counted(), job.asides) == (set(range(366)), [])


def test_a_restart_rebuilds_a_window_after_a_moved_offset() -> None:
    """The first needed message is then the moved offset. A restart that always began there would omit the whole hour."""
    job = Job(punctual(range(0, 3700, 10)))
    job.commit = {"offset": 100, "metadata": "", "leader_epoch": None}
    job.deploy(Timing(3600, 3600).query(), 200)
    job.deploy(Timing(3600, 3600).query())
    assert job.counted() == set(range(360))


def test_a_restart_rebuilds_a_longer_window_after_old_offsets() -> None:
    """Offsets of 0.2.0 do not reveal that the window has grown, so the open window needs messages that were not needed before."""
    job = Job(punctual(range(0, 3700, 10)))
    job.deploy(Timing().query(), 200)
    job.keep_metadata(6)
    job.table.clear()
    job.deploy(Timing(3600, 3600).query())
    assert job.counted() == set(range(360))


@pytest.mark.parametrize(("skew", "drift"), [(300, 0), (-300, 0), (10, 1)])
def test_the_advice_for_a_wrong_clock_works_at_once(skew: int, drift: int, caplog: pytest.LogCaptureFixture) -> None:
    """A new group with the advised lateness completes the table, whether the clock is ahead, behind or drifting."""
    seconds = [each for second in range(0, 1200, 20) for each in (second, second + skew + drift * second)]
    job = Job([(second, second) for second in [*seconds, 9000]])
    job.deploy(Timing().query())
    advised = re.findall(r"lateness=(\d+)", caplog.text)
    assert 1 <= len(advised) <= 6
    job.commit = None
    job.deploy(Timing(lateness=int(advised[-1])).query())
    assert job.counted() == set(range(len(seconds)))
