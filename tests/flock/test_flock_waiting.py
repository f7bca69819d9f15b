"""``wait_ready``: cancellation, threads, and the error of a failed member."""

from __future__ import annotations

import asyncio
import threading
from typing import TYPE_CHECKING, Any

import pytest

from flocktime import NotReady
from flocktime.flock import Flock, FlockStatus
from flocktime.flock._threads import ReadyWait
from tests.backends import needs_compiled_backend
from tests.flock.flocks import TIMEOUT_S, flocks, together
from tests.interpreters import run_python

if TYPE_CHECKING:
    from flocktime._backend import FlockMember

HERE = "127.0.0.1:0"

#: Cancels more waits than the thread pool of the event loop has threads.
CANCELLED_WAITS = """
import asyncio, os
from flocktime import Flock

async def main():
    async with Flock("127.0.0.1:0") as flock:
        for _ in range(os.cpu_count() + 4):
            try:
                await asyncio.wait_for(flock.wait_ready(), 0.01)
            except TimeoutError:
                pass
        print(await asyncio.to_thread(lambda: "the pool is free"))
    print(flock.state)

asyncio.run(main())
"""


@needs_compiled_backend
def test_cancelled_waits_leave_no_thread_busy() -> None:
    """After many of them, the thread pool works, and the program ends."""
    done = run_python("-P", "-c", CANCELLED_WAITS, check=False)
    assert (done.returncode, done.stdout, done.stderr) == (0, "the pool is free\nstopped\n", "")


def test_waits_use_no_thread() -> None:
    """Neither a running nor a cancelled wait has one."""

    async def scenario(flock: Flock) -> None:
        others = set(threading.enumerate())
        wait = asyncio.create_task(flock.wait_ready())
        await asyncio.sleep(0)
        assert set(threading.enumerate()) <= others
        wait.cancel()
        with pytest.raises(asyncio.CancelledError):
            await wait
        assert set(threading.enumerate()) <= others

    with Flock(HERE) as flock:
        asyncio.run(scenario(flock))


@pytest.mark.usefixtures("virtual_time")
def test_wait_ready() -> None:
    """It returns when the member is synchronised, and at once from then on."""

    async def scenario(flock: Flock) -> None:
        await flock.wait_ready(TIMEOUT_S)
        await flock.wait_ready(0)

    with flocks(4) as members:
        asyncio.run(scenario(members[0]))
        together(members)
        asyncio.run(scenario(members[1]))


def test_closing_with_a_busy_thread_pool() -> None:
    """``async with`` ends although all threads of the event loop's pool are blocked."""
    release = threading.Event()

    async def scenario() -> None:
        from concurrent.futures import ThreadPoolExecutor

        loop = asyncio.get_running_loop()
        loop.set_default_executor(ThreadPoolExecutor(1))
        busy = loop.run_in_executor(None, release.wait, TIMEOUT_S)
        try:
            async with asyncio.timeout(TIMEOUT_S / 3), Flock(HERE) as flock:
                pass
            assert flock.state == "stopped"
        finally:
            release.set()
            await busy

    asyncio.run(scenario())


class Ended:
    """A member whose thread has failed."""

    running = False

    def wait(self, serial: int, timeout: float) -> list[Any]:
        return [(1, "synchronised", [])][serial:]


def test_waiting_for_a_failed_member() -> None:
    """``NotReady`` has the reason, also if the member was synchronised before."""
    status = FlockStatus("failed", steering=True, address=None, name="a", node=1, io={"failure": "no memory"})
    member: FlockMember = Ended()  # type: ignore[assignment]
    wait = ReadyWait(member, lambda: status, steers=True, timeout=None)
    with pytest.raises(NotReady, match=r"this member is failed \(no memory\)"):
        wait.wait()
