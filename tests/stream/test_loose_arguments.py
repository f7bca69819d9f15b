"""An argument of an unusual type does what its caller means, or raises an error."""

import asyncio

import pytest

import flocktime.stream as fs
from flocktime import EventBuffer
from tests.stream.results import DeadLetters

STREAM = fs.Stream(time="at", arrival="seen", unit="s", max_delay=1)
QUERY = STREAM.window(fs.Tumbling(60)).agg(n=fs.count())
PUNCTUAL = {"at": 100, "seen": 100}
LATE = {"at": 1, "seen": 101}


def run_sync(records, aside):
    return list(QUERY.run(records, aside=aside))


def run_async(records, aside):
    async def source():
        for record in records:
            yield record

    async def collect():
        return [pane async for pane in QUERY.run_async(source(), aside=aside)]

    return asyncio.run(collect())


@pytest.mark.parametrize("run", [run_sync, run_async])
def test_an_empty_store_receives_asides(run):
    """A callable is used even if it is falsy."""
    store = DeadLetters()
    run([PUNCTUAL, LATE, LATE], store)
    assert store == ["late", "late"]


@pytest.mark.parametrize("run", [QUERY.run, QUERY.run_async], ids=["run", "run_async"])
@pytest.mark.parametrize("aside", [False, True, []])
def test_an_aside_must_be_a_function(run, aside):
    """The call itself raises, before a record is read."""
    with pytest.raises(TypeError, match=f"aside must be a function, .* or None .* not {type(aside).__name__}"):
        run([PUNCTUAL, LATE], aside=aside)


def test_finish_may_be_a_number():
    """0 leaves the windows open, and 1 closes them."""
    assert not list(QUERY.start().panes([PUNCTUAL], finish=0))
    assert len(list(QUERY.start().panes([PUNCTUAL], finish=1))) == 1


def test_push_many_takes_any_iterable():
    """Like ``list.extend``, it takes the letters of a string."""
    assert EventBuffer(9).push_many("abc") == 3


def test_a_key_function_must_not_be_a_coroutine_function():
    """Otherwise each record would have its own coroutine as its key, and nothing would be grouped."""

    async def route(record):
        return record["route"]

    with pytest.raises(TypeError, match="by is a coroutine function"):
        STREAM.window(fs.Tumbling(60), by=route)
