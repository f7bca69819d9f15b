"""The processes that share one page, each with its journal."""

from __future__ import annotations

import os
import signal
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any, Self

from tests.campaigns.common.processes import ChildProcess, HarnessError
from tests.campaigns.host_page.journal import CAPACITY, STAMP, STARTED, Journal
from tests.campaigns.host_page.records import latest, memory

if TYPE_CHECKING:
    from collections.abc import Iterable
    from types import TracebackType

__all__ = ["PageProcess", "ProcessGroup"]

TIMEOUT_S = 60.0
MEMORY = Path("/dev/shm")


@dataclass(slots=True, eq=False)
class PageProcess:
    """A process that uses the page. ``floor`` is the latest timestamp in all journals before it was started."""

    pid: int
    journal: Journal
    floor: bytes


class ProcessGroup:
    """The processes that use one page, and the page's file. Leaving the context kills them and removes all files.

    The page is created in ``directory``, or in a temporary directory if that is empty. Journals are in shared memory, so that
    writing them back does not delay the page's durable writes.
    """

    def __init__(self, directory: str = "") -> None:
        self._directory = tempfile.TemporaryDirectory(dir=directory or None, prefix="flocktime-page-")
        self._journals = tempfile.TemporaryDirectory(dir=MEMORY if MEMORY.is_dir() else None, prefix="flocktime-page-")
        self.page = Path(self._directory.name, "page")
        self.alive: list[PageProcess] = []
        self.dead: list[PageProcess] = []
        self._highest = bytes(STAMP)
        self._journal_count = 0
        self._template = ChildProcess("template", "tests.campaigns.host_page.template")

    def start(self, work: str, journal: Journal | None = None, **values: Any) -> PageProcess:
        """Start a process that runs ``workloads.WORKLOADS[work]`` with these values."""
        floor = max([self._highest, *(each.journal.latest() for each in [*self.alive, *self.dead])])
        journal = journal or self.journal()
        answer = self._template.ask("fork", work=work, path=str(self.page), journal=str(journal.path), **values)
        process = PageProcess(answer["pid"], journal, floor)
        self.alive.append(process)
        return process

    def journal(self, capacity: int = CAPACITY) -> Journal:
        self._journal_count += 1
        return Journal(Path(self._journals.name, str(self._journal_count)), capacity)

    def peers(self) -> list[str]:
        """The journals of the running processes."""
        return [str(each.journal.path) for each in self.alive]

    def kill(self, processes: Iterable[PageProcess]) -> None:
        """Kill all of them at once, and wait until they have ended."""
        processes = list(processes)
        for each in processes:
            os.kill(each.pid, signal.SIGKILL)  # the pid is not reused, because the process is reaped only below
        for each in processes:
            self._reap(each, {-signal.SIGKILL, 0})

    def join(self) -> None:
        """Wait until all processes have ended by themselves."""
        for each in list(self.alive):
            self._reap(each, {0})

    def _reap(self, process: PageProcess, codes: set[int]) -> None:
        code = self._template.ask("reap", pid=process.pid)["code"]
        self.alive.remove(process)
        self.dead.append(process)
        if code not in codes:
            raise HarnessError(f"process {process.pid} ended with exit code {code}\n{self._template.errors()}")

    def take_dead(self) -> list[PageProcess]:
        """Remove and return the ended processes. The caller closes their journals."""
        dead, self.dead = self.dead, []
        self._highest = max([self._highest, *(each.journal.latest() for each in dead)])
        return dead

    def wait_until_started(self, processes: Iterable[PageProcess]) -> None:
        deadline = time.monotonic() + TIMEOUT_S
        for each in processes:
            while not each.journal[STARTED]:
                if time.monotonic() > deadline:
                    raise HarnessError(
                        f"process {each.pid} did not start in {TIMEOUT_S:g} s\n{self._template.errors()}"
                    )
                time.sleep(0.001)

    def writer(self) -> PageProcess | None:
        """The process that wrote the latest lease record, if it is still running."""
        record = latest(self.page) if self.page.exists() else None
        return next((each for each in self.alive if record is not None and each.pid == record.process), None)

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._template.close()  # its children end with it
        if self.page.exists() and (shared := memory(self.page)):
            shared.unlink()
        self._journals.cleanup()
        self._directory.cleanup()
