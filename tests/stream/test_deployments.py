"""Shutdowns in the middle of a result, and restarts with an edited query."""

from __future__ import annotations

import asyncio
import re
import sys
from contextlib import aclosing, suppress
from dataclasses import dataclass, make_dataclass
from random import Random
from typing import Any

import pytest

import flocktime.stream as fs
from flocktime import Clock, EventBuffer
from flocktime.testing import ManualSource
from tests.repository import ROOT
from tests.stream.deployed import LOG, QUERY

OPTIONAL: dict[str, Any] = {"n": (fs.count(), len), "sum": (fs.sum("id"), sum), "max": (fs.max("id"), max)}


def random_query(random: Random, window: Any) -> Any:
    triggers: list[Any] = [fs.Count(1), fs.Count(3), fs.Every(4)]
    lateness = random.choice([0, 0, 3, 20])
    folds = [(name, OPTIONAL[name][0]) for name in random.sample(sorted(OPTIONAL), random.randrange(4))]
    folds.insert(random.randrange(3), ("ids", fs.collect("id")))
    stream = fs.Stream(time="at", arrival="received", unit="s", max_delay=random.choice([0, 2, 9, 30]))
    early, late = random.choice([None, None, *triggers]), random.choice(triggers) if lateness else fs.Count(1)
    return stream.window(window, by="key", lateness=lateness, early=early, late=late).agg(**dict(folds))


def add_to_oracle(rows: dict[Any, list[int]], window: Any, record: Any, expired: int) -> bool:
    """Add a record to its windows that end after ``expired``, and return whether none has missed it."""
    key, at, ids = record["key"], record["at"], [record["id"]]
    if isinstance(window, fs.Session):
        start, end = at, at + window.gap
        for row in [row for row in rows if row[0] == key and row[1] < end and row[2] > max(at, expired)]:
            start, end, ids = min(start, row[1]), max(end, row[2]), ids + rows.pop(row)
        spans = [(start, end)]
    else:
        spans = [(start, start + window.size) for start in range(at - at % window.step, at - window.size, -window.step)]
    for start, end in spans:
        if end > expired:
            rows.setdefault((key, start, end), []).extend(ids)
    return all(end > expired for _, end in spans)


@pytest.mark.parametrize("window", [fs.Tumbling(5), fs.Sliding(8, every=2), fs.Session(3)], ids=repr)
def test_random_deployments_lose_nothing(window: Any, campaign: bool) -> None:
    """Through edits and interrupted writes, the table and the asides equal those of a model that never restarts."""
    for seed in range(1_000 if campaign else 40):
        random, state, clock, expired = Random(seed), None, 0, -1_000
        rows, table, since, late, asides = {}, {}, {}, [], []
        for is_last in [False] * 9 + [True]:
            query = random_query(random, window)
            run, keep = query.start(state=state), query.windowed.stream.max_delay + query.windowed.lateness
            first, arrival, records = run.report().records, clock, []
            since = {name: since.get(name, first) for name, _ in query.folds}
            for number in range(first, first + random.randrange(15)):
                arrival += random.choice([0, 0, 1, 1, 2, 7])
                at = arrival - random.choice([0, 1, random.randrange(-3, 30)])
                records.append({"id": number, "key": random.choice("ab"), "at": at, "received": arrival})
            with suppress(SystemExit):
                try:
                    for pane in run.panes(records, aside=asides.append, finish=is_last):
                        if not is_last and random.random() < 0.05:
                            sys.exit()
                        for old in pane.replaces:
                            del table[old[:3]]
                        assert pane[:3] not in table, seed
                        ids = table[pane[:3]] = sorted(pane.value["ids"])
                        for name in since.keys() - {"ids"}:
                            assert pane.value[name] == (OPTIONAL[name][1](ids) if ids[0] >= since[name] else None), seed
                finally:
                    state = run.save()
            if first:
                expired = max(expired, clock - keep)
            for record in records[: run.report().records - first]:
                clock = record["received"]
                expired = max(expired, clock - keep)
                if not add_to_oracle(rows, window, record, expired):
                    late.append(record["id"])
        assert table == {row: sorted(ids) for row, ids in rows.items()}, seed
        assert ([aside.position for aside in asides], run.report().open) == (late, 0), seed


async def source() -> Any:
    for record in LOG:
        yield record


def waiting(run: fs.Run) -> str:
    return "".join(pane.key for pane in QUERY.start(state=run.save()).panes([], finish=False))


def test_a_handled_pane_is_not_repeated() -> None:
    """Saving in the loop or after ``break`` acknowledges the pane, also if the whole loop runs in an ``except`` block."""
    try:
        raise FileNotFoundError
    except FileNotFoundError:
        run = QUERY.start()
        assert [waiting(run) for _ in run.panes(LOG, finish=False)] == ["b", ""]
        run = QUERY.start()
        for _ in run.panes(LOG):
            break
        assert waiting(run) == "b"


@pytest.mark.parametrize(("ending", "expected"), [("cancel", "ab"), ("fail", "ab"), ("break", "b"), ("save", "b")])
def test_the_pane_of_a_task_survives(ending: str, expected: str) -> None:
    """A state from another task contains the pane that is being written, until the loop has handled it."""
    run, is_writing, is_written = QUERY.start(), asyncio.Event(), asyncio.Event()

    async def save() -> str:
        return waiting(run)

    async def consume() -> None:
        async for _ in run.panes_async(source()):
            is_writing.set()
            await is_written.wait()
            if ending == "fail":
                raise OSError
            if ending == "save":
                assert await asyncio.shield(save()) == "b"
            break

    async def main() -> None:
        task = asyncio.create_task(consume())
        await is_writing.wait()
        assert waiting(run) == "ab"
        is_written.set()
        if ending == "cancel":
            task.cancel()
        with suppress(asyncio.CancelledError, OSError):
            await task

    asyncio.run(main())
    assert waiting(run) == expected
    assert next(run.panes([])).key == ("a" if ending == "cancel" else "b")


@pytest.mark.parametrize("closes", [False, True])
@pytest.mark.parametrize(("place", "expected"), [("in the write", "ab"), ("after break", "b"), ("in an attempt", "b")])
def test_a_timeout_repeats_only_an_interrupted_pane(place: str, expected: str, closes: bool) -> None:
    """A state and a new loop contain the pane if ``asyncio.timeout`` has ended the loop, but not after other timeouts."""
    run = QUERY.start()

    async def expire(timeout: asyncio.Timeout) -> None:
        timeout.reschedule(0)
        await asyncio.Event().wait()

    async def write(timeout: asyncio.Timeout) -> None:
        if place == "in the write":
            await expire(timeout)
        if place == "in an attempt":
            with suppress(TimeoutError):
                async with asyncio.timeout(None) as attempt:
                    await expire(attempt)

    async def main() -> None:
        with suppress(TimeoutError):
            async with asyncio.timeout(None) as timeout:
                if closes:
                    async with aclosing(run.panes_async(source())) as panes:
                        await anext(panes)
                        await write(timeout)
                else:
                    async for _ in run.panes_async(source()):
                        await write(timeout)
                        break
                await expire(timeout)
        assert waiting(run) == expected

    asyncio.run(main())
    assert "".join(pane.key for pane in run.panes([], finish=False)) == expected


def test_a_second_save_keeps_the_interrupted_pane() -> None:
    """Once a state from an ``except`` block contains the pane, a later state contains it too."""
    run = QUERY.start()

    async def main() -> None:
        try:
            async for _ in run.panes_async(source()):
                raise OSError
        except OSError:
            assert waiting(run) == "ab"
        assert waiting(run) == "ab"

    asyncio.run(main())


def test_a_replaced_pane_is_not_repeated() -> None:
    """After a restart, the interrupted pane would overwrite the newer pane that ``feed`` has returned."""
    query = QUERY.windowed.stream.window(fs.Tumbling(10), by="key", early=fs.Count(1)).agg(n=fs.count())
    run = query.start()
    try:
        for _ in run.panes(LOG[:1]):
            sys.exit()
    except SystemExit:
        assert [pane.value for pane in query.start(state=run.save()).panes([], finish=False)] == [{"n": 1}]
        assert [pane.value for pane in run.feed(LOG[:1])] == [{"n": 2}]
        assert list(query.start(state=run.save()).panes([], finish=False)) == []


def test_an_exit_after_saving_repeats_nothing() -> None:
    """A pane that ``save`` has acknowledged stays handled if the program then exits and saves again."""
    run = QUERY.start()
    try:
        for _ in run.panes(LOG):
            run.save()
            sys.exit()
    except SystemExit:
        assert waiting(run) == "b"


def test_a_renamed_aggregate_continues() -> None:
    """Both the waiting panes and the open windows have the new name."""
    run = QUERY.start()
    next(run.panes(LOG))
    run = QUERY.windowed.agg(visits=fs.count()).start(state=run.save())
    assert [pane.value for pane in run.panes([])] == [{"visits": 1}] * 2


def test_a_restored_session_closes_on_time_with_a_new_lateness() -> None:
    """The on-time pane of an open session does not wait for the lateness."""
    stream = fs.Stream(time="at", arrival="at", unit="s", max_delay=1)
    run = stream.window(fs.Session(10), lateness=100).agg(n=fs.count()).start()
    run.feed([{"at": 0}])
    run = stream.window(fs.Session(10), lateness=200).agg(n=fs.count()).start(state=run.save())
    assert run.tick(10) == []
    assert [pane.kind for pane in run.tick(12)] == ["on-time"]


@dataclass(frozen=True)
class Shop:
    name: str


@pytest.mark.parametrize("fields", [["title"], [("title", str, "")], ["name", "town"], []])
def test_other_fields_of_a_key_are_refused(fields: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    """Keys that no longer fit their class raise an error that names ``by``."""
    run = QUERY.start()
    run.feed({"at": 1, "key": (1, Shop(name))} for name in "ab")
    state = run.save()
    monkeypatch.setitem(globals(), "Shop", make_dataclass("Shop", fields, frozen=True))
    with pytest.raises(fs.InvalidState, match="keys that by returns"):
        QUERY.start(state=state)


@dataclass(frozen=True)
class Visit:
    shop: Shop


def test_a_renamed_field_of_a_nested_key_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    """The new field's default would silently replace the saved value."""
    run = QUERY.start()
    run.feed([{"at": 1, "key": Visit(Shop("a"))}])
    state = run.save()
    monkeypatch.setitem(globals(), "Shop", make_dataclass("Shop", [("title", str, "")], frozen=True))
    with pytest.raises(fs.InvalidState, match="had the field 'name'"):
        QUERY.start(state=state)


def serve_buffer(*arguments: Any) -> None:
    """Call the manual's recipe."""
    scope: dict[str, Any] = {}
    exec(
        re.findall(r"import pickle\n.*?(?=```)", (ROOT / "docs/reference/streams.md").read_text(), re.DOTALL)[0], scope
    )
    scope["serve_buffer"](*arguments)


def test_the_buffer_recipe_writes_only_panes() -> None:
    """An aside that waits behind a pane reaches the side output, and not the sink."""
    query = fs.Stream().window(fs.Tumbling(1), by="key").agg(total=fs.sum("n"))
    time = ManualSource(1_700_000_000_000_000)
    buffer, written, asides = EventBuffer(10, clock=Clock(source=time)), [], []
    for key in "ab":
        buffer.push({"key": key, "n": 1})
    time.set(1_700_000_002_000_000)
    buffer.push({"key": "c", "n": "no number"})
    buffer.close()
    serve_buffer(query, buffer, written.append, None, [].append, asides.append)
    assert ([pane.key for pane in written], [aside.reason for aside in asides]) == (["a", "b"], ["bad"])


def test_the_buffer_recipe_never_lowers_a_result() -> None:
    """After a crash directly behind a write, the manual's loop repeats the value and continues from it."""
    query = fs.Stream().window(fs.Session(86_400), early=fs.Count(2)).agg(n=fs.count())
    stored, written = [None], []

    def write(pane: fs.Pane) -> None:
        written.append(pane.value["n"])
        if len(written) == 1:
            sys.exit()

    for events in (1, 1, 2):
        buffer = EventBuffer(10)
        for _ in range(events):
            buffer.push({})
        buffer.close()
        with suppress(SystemExit):
            serve_buffer(query, buffer, write, stored[-1], stored.append)
    assert written == [2, 2, 4]
