"""Event buffers in ``asyncio``: waiting tasks, batches, cancellation and several event loops."""

from __future__ import annotations

import asyncio
import signal
import sys
from collections.abc import Callable, Coroutine
from contextlib import suppress
from datetime import timedelta
from typing import Any

import pytest

from flocktime import EventBuffer, Timestamp
from flocktime.events import BufferClosed, BufferEmpty, BufferFull
from tests.buffers import TIMEOUT_S, Running, Watched, adds_up, events, is_ascending
from tests.tracing import Interrupter, interrupters

pytestmark = pytest.mark.processes


def run(main: Callable[[], Coroutine[Any, Any, Any]]) -> Any:
    """Run a coroutine in a new event loop, with a timeout."""
    return asyncio.run(asyncio.wait_for(main(), TIMEOUT_S))


async def until(holds: Callable[[], bool]) -> None:
    """Let other tasks run until the condition holds."""
    while not holds():
        await asyncio.sleep(0)


class Counted(EventBuffer):
    """Counts how often a waiter has registered."""

    def __init__(self, *_: Any, **__: Any) -> None:
        self.waits = 0

    def _watch(self, *arguments: Any) -> None:
        super()._watch(*arguments)
        self.waits += 1


# One event.


def test_a_task_waits_for_an_event() -> None:
    """Other tasks run in the meantime, and one of them pushes the event."""
    buffer = Counted(5)

    async def main() -> None:
        popping = asyncio.create_task(buffer.pop_async())
        await until(lambda: buffer.waits > 0)
        assert not popping.done()
        stamped = buffer.push("x")
        assert await popping == (stamped, "x")
        buffer.push("there already")
        assert (await buffer.pop_async(timeout=0))[1] == "there already"

    run(main)


def test_a_thread_wakes_a_task() -> None:
    """A push in another thread wakes the event loop."""
    buffer = Watched(5)

    def push() -> None:
        for number in range(5):
            buffer.wait_for_waiters()
            buffer.push(number)

    producer = Running(push)

    async def main() -> list[Any]:
        return [(await buffer.pop_async(TIMEOUT_S))[1] for _ in range(5)]

    assert run(main) == [0, 1, 2, 3, 4]
    producer.result()


@pytest.mark.parametrize("timeout", [0, 0.002, timedelta(milliseconds=1)])
def test_timeouts(timeout: Any) -> None:
    """After the timeout, a task that waits for an event or for room gets an error."""
    buffer = EventBuffer(1, overflow="block")

    async def main() -> None:
        with pytest.raises(BufferEmpty) as nothing:
            await buffer.pop_async(timeout)
        assert nothing.value.waited >= 0
        buffer.push("inside")
        with pytest.raises(BufferFull) as refusal:
            await buffer.push_async("x", timeout=timeout)
        assert (refusal.value.event, refusal.value.capacity) == ("x", 1)

    run(main)
    assert buffer.stats().rejected == 1
    assert adds_up(buffer)


def test_a_task_waits_for_room() -> None:
    """With ``block`` it continues when there is room. With the other policies it never waits."""
    buffer = Counted(1, overflow="block")

    async def main() -> None:
        first = await buffer.push_async("a")
        pushing = asyncio.create_task(buffer.push_async("b"))
        await until(lambda: buffer.waits > 0)
        assert buffer.pop() == (first, "a")
        assert await pushing > first
        assert buffer.pop()[1] == "b"
        given = Timestamp(1)
        other = EventBuffer(1)
        assert await other.push_async("c", given) == given
        with pytest.raises(BufferFull):
            await other.push_async("d", given)
        dropping = EventBuffer(1, overflow="drop_oldest")
        await dropping.push_async("e")
        await dropping.push_async("f")
        assert events(dropping.drain()) == ["f"]

    run(main)


def test_closing_wakes_tasks() -> None:
    """Tasks that wait for events or for room get ``BufferClosed``."""
    empty, full = Counted(1), Counted(1, overflow="block")

    async def main() -> None:
        full.push("inside")
        tasks = [asyncio.create_task(empty.pop_async()), asyncio.create_task(full.push_async("x"))]
        await until(lambda: empty.waits + full.waits >= 2)
        empty.close()
        full.close()
        for outcome in await asyncio.gather(*tasks, return_exceptions=True):
            assert isinstance(outcome, BufferClosed)

    run(main)


@pytest.mark.parametrize("wrong", [-1, float("nan"), "1", True])
def test_wrong_timeouts(wrong: Any) -> None:
    """An invalid timeout raises before the call waits or pushes."""
    buffer = EventBuffer(1)

    async def main() -> None:
        for call in (lambda: buffer.pop_async(wrong), lambda: buffer.push_async("x", timeout=wrong)):
            with pytest.raises((ValueError, TypeError), match="timeout must"):
                await call()

    run(main)
    assert buffer.stats().pushed == 0
    for linger in (-1, float("nan"), "1", True, None):
        with pytest.raises((ValueError, TypeError), match="linger must"):
            buffer.batches(linger=linger)  # type: ignore[arg-type]
    for most in (0, -1, 1.5, "1", True, None):
        with pytest.raises((ValueError, TypeError), match="max must"):
            buffer.batches(max=most)  # type: ignore[arg-type]


# Batches.


def test_batches() -> None:
    """A batch has at most ``max`` events. The iteration ends when the buffer is closed and empty, whatever ``linger`` is."""

    async def main() -> None:
        for linger in (0, 0.001, timedelta(seconds=TIMEOUT_S)):
            buffer = EventBuffer(100)
            buffer.push_many(range(10))
            buffer.close()
            batches = [batch async for batch in buffer.batches(max=4, linger=linger)]
            assert [events(batch) for batch in batches] == [[0, 1, 2, 3], [4, 5, 6, 7], [8, 9]]
            assert is_ascending([pair for batch in batches for pair in batch])

    run(main)


def test_a_batch_lingers_for_more() -> None:
    """After its first event, a batch waits until it has ``max`` events or the buffer is full."""

    async def main() -> None:
        for most, capacity, count in [(5, 100, 5), (1_000, 7, 7)]:
            buffer = Counted(capacity)
            batches = buffer.batches(max=most, linger=TIMEOUT_S)
            batch = asyncio.create_task(anext(batches))
            await until(lambda buffer=buffer: buffer.waits == 1)
            for number in range(count):
                assert not batch.done()
                buffer.push(number)
                await until(lambda buffer=buffer: buffer.waits >= 2)
            assert events(await batch) == list(range(count))
            await batches.aclose()

    run(main)


def test_a_batch_stops_lingering() -> None:
    """An incomplete batch is returned when ``linger`` expires or the buffer is closed."""
    buffer = Counted(100)

    async def main() -> None:
        batches = buffer.batches(linger=0.001)
        buffer.push("a")
        assert events(await anext(batches)) == ["a"]
        patient = buffer.batches(linger=TIMEOUT_S)
        buffer.push("b")
        waits = buffer.waits
        batch = asyncio.create_task(anext(patient))
        await until(lambda: buffer.waits > waits)
        buffer.close()
        assert events(await batch) == ["b"]
        with pytest.raises(StopAsyncIteration):
            await anext(patient)

    run(main)


def test_many_producers_and_batches() -> None:
    """Threads push, and a task takes batches. Each event arrives once, in timestamp order."""
    buffer = EventBuffer(64, overflow="block")

    def produce(number: int) -> None:
        for each in range(500):
            buffer.push((number, each), timeout=TIMEOUT_S)

    async def main() -> list[Any]:
        producers = [Running(lambda number=number: produce(number)) for number in range(3)]  # type: ignore[misc]
        pairs: list[Any] = []
        async for batch in buffer.batches(max=50, linger=0.000_5):
            assert 0 < len(batch) <= 50
            pairs += batch
            if len(pairs) == 1_500:
                buffer.close()
        for producer in producers:
            producer.result()
        return pairs

    pairs = run(main)
    assert is_ascending(pairs)
    for number in range(3):
        assert [each for sender, each in events(pairs) if sender == number] == list(range(500))
    assert adds_up(buffer)


# Cancellation.


def test_a_cancelled_pop_takes_no_event() -> None:
    """This holds also if an event has already woken the task."""
    buffer = Counted(5)

    async def main() -> None:
        for is_woken in (False, True):
            popping = asyncio.create_task(buffer.pop_async())
            waits = buffer.waits
            await until(lambda waits=waits: buffer.waits > waits)  # type: ignore[misc]
            if is_woken:
                buffer.push("x")
            popping.cancel()
            with pytest.raises(asyncio.CancelledError):
                await popping
        assert len(buffer) == 1
        assert buffer.pop()[1] == "x"

    run(main)


def test_a_cancelled_task_wakes_the_next_waiter() -> None:
    """If a task is woken and then cancelled, the next waiting task or thread gets the event."""
    buffer = Watched(5)

    async def main() -> Any:
        first = asyncio.create_task(buffer.pop_async())
        await asyncio.sleep(0)
        buffer.wait_for_waiters()
        thread = Running(buffer.pop)
        buffer.wait_for_waiters()
        second = asyncio.create_task(buffer.pop_async())
        await asyncio.sleep(0)
        buffer.push("x")
        first.cancel()
        await asyncio.wait([first])
        assert thread.result()[1] == "x"
        buffer.push("y")
        return (await second)[1]

    assert run(main) == "y"


def test_a_cancelled_batch_loses_nothing() -> None:
    """If a batch is cancelled, its events stay in the buffer, and other waiters are woken."""

    async def main() -> None:
        for is_lingering in (False, True):
            buffer = Counted(10)
            batch = asyncio.create_task(anext(buffer.batches(linger=TIMEOUT_S)))
            await until(lambda buffer=buffer: buffer.waits == 1)
            popping = asyncio.create_task(buffer.pop_async())
            await until(lambda buffer=buffer: buffer.waits == 2)
            buffer.push("x")  # wakes the batch
            if is_lingering:
                await until(lambda buffer=buffer: buffer.waits == 3)  # for the first event, and now for more
                assert not popping.done()
            batch.cancel()
            await asyncio.wait([batch])
            assert batch.cancelled()
            assert (await popping)[1] == "x"
            assert adds_up(buffer)

    run(main)


def test_a_cancelled_push_adds_no_event() -> None:
    """The event is not counted, and the next waiting producer gets the room."""
    buffer = Counted(1, overflow="block")

    async def main() -> None:
        buffer.push("a")
        pushing = [asyncio.create_task(buffer.push_async(name)) for name in ("b", "c")]
        await until(lambda: buffer.waits == 2)
        buffer.pop()  # wakes the first task
        pushing[0].cancel()
        await asyncio.wait(pushing)
        assert pushing[0].cancelled()
        assert events(buffer.drain()) == ["c"]

    run(main)
    assert buffer.stats().pushed == 2
    assert adds_up(buffer)


# Several loops.


def test_two_loops_in_two_threads() -> None:
    """Tasks of two event loops wake each other through two buffers."""
    there, back = EventBuffer(1), EventBuffer(1)

    async def play(mine: EventBuffer, other: EventBuffer, begins: bool) -> int:
        if begins:
            other.push(0)
        while True:
            try:
                _, ball = await mine.pop_async(TIMEOUT_S)
            except BufferClosed:
                return ball
            if ball == 300:
                mine.close()
                other.close()
                return int(ball)
            other.push(ball + 1)

    def in_loop(*arguments: Any) -> Callable[[], int]:
        return lambda: int(asyncio.run(play(*arguments)))

    players = [Running(in_loop(there, back, True)), Running(in_loop(back, there, False))]
    assert sorted(player.result() for player in players) == [299, 300]


def test_a_closed_loop() -> None:
    """If the event loop of a waiting task was closed, a push skips the task and wakes the next waiter."""
    buffer = Watched(5)
    loop = asyncio.new_event_loop()
    abandoned = loop.create_task(buffer.pop_async())
    loop.run_until_complete(asyncio.sleep(0))
    buffer.wait_for_waiters()
    loop.close()
    consumer = Running(buffer.pop)
    buffer.wait_for_waiters()
    buffer.push("x")
    assert consumer.result()[1] == "x"
    abandoned._log_destroy_pending = False  # type: ignore[attr-defined]  # intended here
    coroutine = abandoned.get_coro()
    assert coroutine is not None
    coroutine.close()  # its loop can no longer end it


@pytest.mark.skipif(not hasattr(signal, "setitimer"), reason="this platform has no timers that send signals")
def test_a_signal_handler_wakes_a_sleeping_loop() -> None:
    """The handler runs in the thread of the loop, which sleeps nevertheless and needs a system call to wake up."""
    buffer = EventBuffer(1)

    async def main() -> Any:
        waiting = asyncio.create_task(buffer.pop_async())
        await asyncio.sleep(0)
        signal.setitimer(signal.ITIMER_REAL, 0.01)
        timeout = asyncio.get_running_loop().call_later(TIMEOUT_S, waiting.cancel)
        event = await waiting
        assert asyncio.get_running_loop().time() < timeout.when()
        return event[1]

    before = signal.signal(signal.SIGALRM, lambda *_: buffer.push("alarm"))
    try:
        assert asyncio.run(main()) == "alarm"
    finally:
        signal.signal(signal.SIGALRM, before)


def test_an_interrupted_push_still_wakes_a_task() -> None:
    """A signal handler may raise at any step of waking a task of the same loop."""

    def interrupt() -> None:
        raise TimeoutError

    async def main(interrupter: Interrupter) -> Any:
        buffer = EventBuffer(2)
        waiting = asyncio.create_task(buffer.pop_async())
        await asyncio.sleep(0)
        sys.settrace(interrupter)
        try:
            with suppress(TimeoutError):
                buffer.push("event")
        finally:
            sys.settrace(None)
        done, _ = await asyncio.wait([waiting], timeout=TIMEOUT_S)
        return [task.result()[1] for task in done]

    for interrupter in interrupters("/asyncio/", interrupt, least=3):
        assert asyncio.run(main(interrupter)) == ["event"]


@pytest.mark.parametrize("timeout", [None, TIMEOUT_S])
def test_crowds_of_producers_and_consumers_do_not_keep_waking_each_other(timeout: float | None) -> None:
    """Each task registers only a few times, however many tasks wait."""
    buffer, tasks = Counted(4, overflow="block"), 400

    async def main() -> list[Any]:
        pushes = [buffer.push_async(number, timeout=timeout) for number in range(tasks)]
        return await asyncio.gather(*pushes, *(buffer.pop_async(timeout) for _ in range(tasks)))

    assert sorted(events(run(main)[tasks:])) == list(range(tasks))
    assert buffer.waits <= 3 * 2 * tasks


def test_tasks_keep_their_turns_when_others_leave() -> None:
    """Cancelled tasks leave from any place, and the others receive the events in the order of their arrival."""

    async def main() -> list[Any]:
        buffer = EventBuffer(100)
        tasks = [asyncio.create_task(buffer.pop_async()) for _ in range(101)]
        await asyncio.sleep(0)
        for task in tasks[::-2]:
            task.cancel()
        await asyncio.wait(tasks[::2])
        buffer.push_many(range(50))
        return await asyncio.gather(*tasks[1::2])

    assert events(run(main)) == list(range(50))


@pytest.mark.parametrize("overflow", ["reject", "drop_oldest"])
@pytest.mark.parametrize(("capacity", "per_turn"), [(1000, 30), (100, 10), (9, 1)])
def test_lingering_does_not_overflow_the_buffer(overflow, capacity, per_turn):
    """The consumer is never busy, and ``max`` exceeds the capacity."""
    buffer = EventBuffer(capacity, overflow=overflow)

    async def consume():
        return [pair async for batch in buffer.batches(linger=TIMEOUT_S) for pair in batch]

    async def main():
        consumer = asyncio.create_task(consume())
        with buffer:
            for turn in range(200):
                buffer.push_many(range(turn * per_turn, (turn + 1) * per_turn))
                await asyncio.sleep(0)
        return await consumer

    assert events(run(main)) == list(range(200 * per_turn))


def test_a_blocking_buffer_lingers_until_it_is_full():
    """It cannot lose events, so its batches keep their size."""
    buffer = EventBuffer(8, overflow="block")

    async def main():
        batch = asyncio.ensure_future(anext(buffer.batches(linger=TIMEOUT_S)))
        for number in range(8):
            buffer.push(number)
            for _ in range(5):
                await asyncio.sleep(0)
        return await batch

    assert events(run(main)) == list(range(8))


@pytest.mark.parametrize("turns", range(6))
def test_a_cancelled_batch_consumer_wakes_the_next_consumer(turns: int) -> None:
    """The event leaves the buffer, in whichever turn of the event loop the cancellation falls."""
    buffer = EventBuffer(10_000)

    async def main() -> None:
        first, second = (asyncio.ensure_future(anext(buffer.batches(linger=0))) for _ in range(2))
        await asyncio.sleep(0)
        buffer.push("event")
        for turn in range(100):
            if turn == turns:
                first.cancel()
            await asyncio.sleep(0)
        assert events((second if first.cancelled() else first).result()) == ["event"]

    asyncio.run(main())
