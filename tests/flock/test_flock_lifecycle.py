"""The life of a flock in a process: waiting for synchronisation, and closing."""

from __future__ import annotations

import asyncio
import copy
import pickle
import threading
from collections.abc import Callable
from contextlib import ExitStack
from datetime import timedelta

import pytest

from flocktime import Clock, FlockError, NotReady, Timestamp
from flocktime.flock import Flock, new_key
from tests.addresses import silent_peer
from tests.flock.flocks import ROUND_S, TIMEOUT_S, Changes, flocks, introduce, let_close_wait, together
from tests.flock.virtual_time import skewed

pytestmark = pytest.mark.usefixtures("virtual_time")

HERE = "127.0.0.1:0"


def test_ready_once_synchronised() -> None:
    """``ready`` returns when the member is synchronised, and at once from then on."""
    with flocks(4) as members:
        together(members)
        for member in members:
            member.ready(0)
            status = member.status()
            assert status.quorum
            assert (status.state, status.steering) == ("synchronised", True)
            assert status.error_us is not None
            assert abs(status.offset_us or 0.0) < 1000.0


def test_ready_with_a_timeout() -> None:
    """``NotReady`` has the state and the number of peers. The timeout is seconds or a ``timedelta``."""
    with Flock(HERE, peers=[silent_peer()], round=ROUND_S) as flock:
        for timeout in (0, 0.0, timedelta(milliseconds=1), -1):
            with pytest.raises(NotReady, match=r"not synchronised after .* s: \w+, 0 of \d+ peers heard, 0 voted"):
                flock.ready(timeout)
        for wrong in ("1", True, [1]):
            with pytest.raises(TypeError, match="timeout"):
                flock.ready(wrong)  # type: ignore[arg-type]
        with pytest.raises(ValueError, match="timeout"):
            flock.ready(float("nan"))


def test_never_ready() -> None:
    """A member that only monitors or is closed raises at once."""
    with Flock(HERE, steer=False) as flock, pytest.raises(NotReady, match="monitors only"):
        flock.ready()
    with flocks(4) as members:
        together(members)
        members[0].close()
        with pytest.raises(NotReady, match="stopped"):
            members[0].ready()


def test_refusing_until_ready() -> None:
    """With ``until_ready="raise"`` there are no timestamps before the first synchronisation."""
    with flocks(4, until_ready="raise") as members:
        alone = Flock(HERE, until_ready="raise")
        with alone:
            with pytest.raises(NotReady, match="flock.ready"):
                alone.clock.now()
            assert alone.status().time_us is None
        together(members)
        assert members[0].clock.now() < members[0].clock.now()
        assert members[0].status().time_us is not None


def test_waiting_in_a_coroutine() -> None:
    """``wait_ready`` does not block the event loop, and ``async with`` closes the flock."""

    async def scenario() -> None:
        with flocks(3) as others:
            async with Flock(HERE, round=ROUND_S, anchor=False) as flock:  # alone, so it cannot become ready yet
                with pytest.raises(NotReady):
                    await flock.wait_ready(0.01)
                waiting = asyncio.create_task(flock.wait_ready(TIMEOUT_S))
                await asyncio.sleep(0)
                assert not waiting.done()
                introduce([flock, *others])
                await waiting
            assert flock.state == "stopped"

    asyncio.run(scenario())


def test_closing(monkeypatch: pytest.MonkeyPatch) -> None:
    """A closed flock has no threads and refuses calls; its clock runs on. Closing twice is harmless."""
    let_close_wait(monkeypatch)
    threads = set(threading.enumerate())
    with flocks(4) as members:
        together(members)
        flock = members[0]
        changes = Changes(flock)
        changes.wait(lambda change: change.state == "synchronised")
        before = flock.clock.now()
        flock.close()
        flock.close()
        assert flock.state == "stopped"
        assert before < flock.clock.now()
        assert "stopped" in repr(flock)
        calls: list[Callable[[], object]] = [
            lambda: flock.header("x"),
            lambda: flock.rotate(new_key(1)),
            lambda: flock.receive("x"),
            lambda: flock.reply("x"),
            lambda: flock.set_peers([silent_peer()]),
        ]
        for call in calls:
            with pytest.raises(FlockError, match="stopped"):
                call()
    assert not [each.name for each in set(threading.enumerate()) - threads if each.name.startswith("flocktime")]


def test_closing_does_not_wait_for_a_hanging_callable() -> None:
    """``close`` returns while a callable ``peers`` hangs, and ignores its result."""
    asked, release = threading.Event(), threading.Event()
    answers = iter([[]])

    def find() -> list[str]:
        for answer in answers:
            return answer
        asked.set()
        release.wait(TIMEOUT_S)
        return [silent_peer()]

    flock = Flock(HERE, find, resolve_every=0.01)
    assert asked.wait(TIMEOUT_S)
    flock.close()
    assert flock.status().peers == ()
    release.set()


def test_flocks_cannot_be_pickled() -> None:
    """The error says what to do instead. A copy is the same flock."""
    with Flock(HERE) as flock:
        with pytest.raises(TypeError, match="create a Flock in the other process"):
            pickle.dumps(flock)
        assert copy.copy(flock) is copy.deepcopy(flock) is flock


def test_the_clock_of_a_flock() -> None:
    """``flock.clock`` is always the same ``Clock``, which several threads may use."""
    with Flock(HERE) as flock:
        assert flock.clock is flock.clock
        assert isinstance(flock.clock, Clock)
        timestamps: list[list[Timestamp]] = []
        threads = [threading.Thread(target=lambda: timestamps.append(flock.clock.now_many(500))) for _ in range(4)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        assert len({timestamp for batch in timestamps for timestamp in batch}) == 2000


def test_a_member_that_starts_in_2051() -> None:
    """Its clock follows the flock before it issues a timestamp."""
    offsets_s = [25 * 365 * 86_400.0, 0.0, 0.01, -0.02, 0.03]
    with ExitStack() as stack:
        members = [
            stack.enter_context(Flock(HERE, name=f"member-{number}", round=ROUND_S, source=skewed(offset_s)))
            for number, offset_s in enumerate(offsets_s)
        ]
        introduce(members)
        together(members)
        assert members[0].status().timestamps_ahead_us < 1_000_000
        issued = [member.clock.now() for member in members]
        assert (max(issued) - min(issued)).total_seconds() < 1.0
