"""The course of the demonstration: requests, a clock that jumps, and a service that is restarted."""

from __future__ import annotations

import asyncio
import signal
from collections.abc import AsyncIterator, Callable, Coroutine, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass
from functools import partial
from itertools import count
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory
from typing import Any, Final

from flocktime._process.monotonic import monotonic_ns
from flocktime.cli._shared.console import CommandError
from flocktime.cli._shared.platforms import handling, stop_signals
from flocktime.cli.demo.plan import JUMP_YEAR, Plan
from flocktime.cli.demo.processes import DemoFailed, Services
from flocktime.cli.demo.service import CallFailed, call

#: Requests at the same time, and the mean pause after each: together some sixty a second.
CONCURRENCY: Final = 8
PAUSE_S: Final = 0.12
#: Number of services that a request visits.
VISITED: Final = 4
#: The clock jumps and the service is stopped after these parts of the time.
JUMP_AT: Final = 0.25
STOP_AT: Final = 0.5
#: How long the service stays away, and how long requests go on after its return.
AWAY_S: Final = 1.0
AFTERWARDS_S: Final = 1.0


@dataclass(frozen=True, slots=True)
class Mark:
    """Something that happened. ``at`` is the host's monotonic clock, in nanoseconds."""

    at: int
    text: str


class Run:
    """A demonstration that is running or has ended."""

    def __init__(self, plan: Plan, services: Services, on_mark: Callable[[Run], object]) -> None:
        self.plan = plan
        self.services = services
        self.marks: list[Mark] = []
        self.requests = 0  #: those that were answered
        self.began_ns = self.jumped_ns = 0  #: when requests began and when the clock jumped; 0 before that
        self._on_mark = on_mark
        self._draw = Random(plan.seed)
        self._numbers = count(1)

    async def play(self, tasks: asyncio.TaskGroup) -> None:
        """Let everything happen, one thing after the other. Each waits for the previous one, however long it takes."""
        plan, services = self.plan, self.services
        names = [service.name for service in plan.services]
        self._mark(f"starting {len(names)} services")
        await services.start(*names)
        self.began_ns = self._mark("all clocks are synchronised, requests begin")
        async with self._requests(names, tasks):
            await self._until(JUMP_AT * plan.seconds)
            services.tell(plan.runaway, jump=True)
            self.jumped_ns = self._mark(f"the clock of {plan.runaway} jumps to {JUMP_YEAR}")
            for name in (plan.behind, plan.runaway):
                await services.until(f"report the wrong clock of {name}", partial(self._is_called_wrong, name))
                self._mark(f"all peers report that the clock of {name} is wrong")
            await self._until(STOP_AT * plan.seconds)
        async with self._requests([name for name in names if name != plan.restarted], tasks):
            await services.stop(plan.restarted)
            self._mark(f"{plan.restarted} is stopped")
            await asyncio.sleep(AWAY_S)
            await services.start(plan.restarted)
            self._mark(f"{plan.restarted} is back and synchronised")
        async with self._requests(names, tasks):
            await services.until("notice their wrong clocks", self._suspect_themselves)
            await asyncio.sleep(AFTERWARDS_S)
            await self._until(plan.seconds)
        await services.stop(*names)
        self._mark("all services have stopped")

    def _mark(self, text: str) -> int:
        self.marks.append(Mark(monotonic_ns(), text))
        self._on_mark(self)
        return self.marks[-1].at

    async def _until(self, seconds: float) -> None:
        """Wait until requests have been sent for so many seconds."""
        await asyncio.sleep(max(0.0, seconds - (monotonic_ns() - self.began_ns) / 1e9))

    def _is_called_wrong(self, name: str) -> bool:
        return self.services.accusers[name] >= {*self.services.ports} - {name}

    def _suspect_themselves(self) -> bool:
        return all(self.services.latest[name].suspects_itself for name in (self.plan.runaway, self.plan.behind))

    @asynccontextmanager
    async def _requests(self, names: Sequence[str], tasks: asyncio.TaskGroup) -> AsyncIterator[None]:
        """Send requests through these services meanwhile. At the end, wait until all of them are answered."""
        is_over = asyncio.Event()
        senders = [tasks.create_task(self._send_requests(names, is_over)) for _ in range(CONCURRENCY)]
        yield
        is_over.set()
        await asyncio.gather(*senders)

    async def _send_requests(self, names: Sequence[str], is_over: asyncio.Event) -> None:
        while not is_over.is_set():
            number, chain = next(self._numbers), self._draw.sample(names, VISITED)
            (_, port), *others = [(name, self._draw.choice(self.services.ports[name])) for name in chain]
            try:
                await call(port, {"caller": None, "message": str(number), "chain": others})
            except CallFailed as error:
                await asyncio.sleep(AFTERWARDS_S)  # if a service has ended, that is reported first
                raise DemoFailed(f"request {number} ({' > '.join(chain)}) failed: {error}") from error
            self.requests += 1
            await asyncio.sleep(self._draw.expovariate(1 / PAUSE_S))


def perform(plan: Plan, watch: Callable[[Run], Coroutine[Any, Any, None]], on_mark: Callable[[Run], object]) -> Run:
    """Run a plan to its end. No process and no file is left behind.

    Args:
        plan: the scenario.
        watch: a coroutine that shows the run while it lasts; it is cancelled at the end.
        on_mark: called after each addition to ``Run.marks``.

    Raises:
        DemoFailed: a service has ended early, a request has failed, or the flock did not behave as it should.
        CommandError: a signal has ended it.
    """

    async def performed(folder: Path) -> Run:
        tasks = asyncio.TaskGroup()
        services = Services(plan, folder, tasks)
        run = Run(plan, services, on_mark)
        try:
            async with tasks:
                watching = tasks.create_task(watch(run))
                await run.play(tasks)
                watching.cancel()
        finally:
            services.close()
        return run

    with TemporaryDirectory(prefix="flocktime-demo-") as folder:
        try:
            return asyncio.run(_until_signalled(performed(Path(folder))))
        except BaseExceptionGroup as group:
            raise group.exceptions[0] from None


async def _until_signalled(work: Coroutine[Any, Any, Run]) -> Run:
    """Cancel the work on the first signal; further signals must not interrupt the cleaning up."""
    task, received = asyncio.create_task(work), list[int]()

    def cancel(signum: int, _frame: object) -> None:
        received.append(signum)
        if len(received) == 1:
            task.get_loop().call_soon_threadsafe(task.cancel)

    signals = [each for each in stop_signals() if signal.getsignal(each) is not signal.SIG_IGN]
    try:
        with handling(signals, cancel):
            return await task
    except asyncio.CancelledError:
        stopped = CommandError(f"stopped by {signal.Signals(received[0]).name} before the checks could run")
        stopped.code = 128 + received[0]
        raise stopped from None
