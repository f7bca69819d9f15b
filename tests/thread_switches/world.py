"""What all scenarios share. Their checks use only what callers can observe."""

import asyncio
import time
from contextlib import suppress
from itertools import count, pairwise
from typing import Any, NamedTuple

from tests.thread_switches.scheduler import POLL_S, Run, settle

#: A timeout that never expires, so that a lost wake-up shows as a call that does not return.
LONG_S = 3600
#: A timeout that expires during the step ``...``.
SHORT_S = 0.004
#: The patience of scenarios whose progress depends on a timer or on another process.
PATIENT_S = 60

#: Orders the starts and ends of calls, and numbers the events.
tick = count().__next__


class World:
    """The objects that threads share. A subclass has a method for each step, and ``check`` for the outcome."""

    #: Prefixes of the paths within the package in which threads are paused.
    files = ()
    #: How long ``expect`` waits. It is short, because a periodic retry in the library could hide a lost wake-up.
    patience_s = 0.2

    def __init__(self, run, setting):
        self.run = run
        self.setting = setting

    def expect(self, condition, message):
        """Fail if the condition stays false. Time in which other threads run or wait for a core does not count."""
        for _ in range(round(self.patience_s / POLL_S)):
            if condition():
                return
            time.sleep(POLL_S)
            settle()
        raise AssertionError(message)

    def join(self):
        self.expect(lambda: not self.run.unfinished(), "a call does not return")


class Scenario(NamedTuple):
    """A race between methods of a world, such as ``Scenario(Buffer, "block full", "push | pop close")``.

    The words of ``setting`` configure the world, and the words of ``script`` name the steps. Steps before a ``|`` only prepare
    the race. The step ``...`` lets a short timeout expire.
    """

    world: type[World]
    setting: str
    script: str

    def __str__(self):
        return f"{self.setting}: {self.script}"

    @property
    def preparation(self):
        return self.script.rpartition("|")[0].split()

    @property
    def steps(self):
        return self.script.rpartition("|")[2].split()

    def play(self, pauses=(), resume_at=None):
        """Run the scenario once, and return the finished ``Run``."""
        with Run(self.world.files, pauses, resume_at) as run:
            world = self.world(run, self.setting.split())
            for name in self.preparation:
                run.start(getattr(world, name))
            run.race([1.5 * SHORT_S if name == "..." else getattr(world, name) for name in self.steps])
            try:
                world.check()
            except AssertionError as error:
                run.errors.append(str(error))
        return run


class Call(NamedTuple):
    """The result of a call, between the ticks of its start and its end: ``Call(tick(), buffer.drain(), tick())``."""

    began: int
    result: Any
    ended: int

    def precedes(self, other):
        return self.ended < other.began


def increases(values):
    return all(earlier < later for earlier, later in pairwise(values))


async def cancelled(coroutine):
    """Run a coroutine until it first waits, and then cancel it."""
    task = asyncio.create_task(coroutine)
    await asyncio.sleep(0)
    task.cancel()
    with suppress(asyncio.CancelledError):
        await task
