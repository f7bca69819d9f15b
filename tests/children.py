"""Runs functions in forked child processes."""

from __future__ import annotations

import gc
import os
import pickle
import signal
import traceback
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

from tests.waiting import until

#: A child that hangs, for example on a lock that is never released, ends itself after this. On a busy machine, some children
#: of the pure-Python backend compute for half a minute.
TIMEOUT_S = 180


def forked(
    functions: Sequence[Callable[[], Any]], folder: Path, meanwhile: Callable[[], None] = lambda: None
) -> list[Any]:
    """Run each function in its own child at the same time, while the parent runs ``meanwhile``. Return their results.

    Raises ``AssertionError`` if a child raises, hangs or is killed. Results are passed in files, because pipes could fill up.
    """
    children = {}
    for number, function in enumerate(functions):
        result = folder / f"child-{os.getpid()}-{number}-{len(list(folder.iterdir()))}"
        pid = os.fork()
        if pid == 0:
            _run(function, result)
        children[pid] = result
    meanwhile()
    results = []
    for status, result in zip(exit_statuses(*children), children.values(), strict=True):
        assert status == 0, (
            f"a child ended with status {status}: {result.read_text() if result.exists() else 'no result'}"
        )
        results.append(pickle.loads(result.read_bytes()))
        result.unlink()
    return results


def exit_statuses(*children: int) -> list[int]:
    """Wait for forked children. At the time limit, kill the remaining children and fail.

    A child can hang in a fork hook, before it has set an alarm. It would keep the pipes of pytest open, and thus the whole run.
    """
    running, statuses = set(children), {}

    def have_ended() -> bool:
        for pid in running.copy():
            ended, status = os.waitpid(pid, os.WNOHANG)
            if ended:
                running.remove(pid)
                statuses[pid] = status
        return not running

    try:
        until(have_ended, lambda: f"the forked children {sorted(running)} hang")
    finally:
        for pid in running:
            os.kill(pid, signal.SIGKILL)
            os.waitpid(pid, 0)
    return [statuses[pid] for pid in children]


def take_the_alarm() -> None:
    """In a child whose test uses the alarm itself: end it with another timer if it hangs."""
    signal.alarm(0)
    signal.signal(signal.SIGVTALRM, signal.SIG_DFL)
    signal.setitimer(signal.ITIMER_VIRTUAL, 30)


def interrupt(work: Callable[[int], Any], handle: Callable[[int], Any], times: int) -> None:
    """In a child: repeat ``work`` until signals have called ``handle`` so many times. Both get the number of signals so far.

    A handler sets the next alarm when it has finished. With a periodic one, handlers on a slow machine would interrupt each
    other until the stack is exhausted. Every tenth handler sets one at its start too, which interrupts it.
    """
    handled = 0

    def handler(*_: Any) -> None:
        nonlocal handled
        handled += 1
        if handled % 10 == 0:
            signal.setitimer(signal.ITIMER_REAL, 0.000_01)
        handle(handled)
        signal.setitimer(signal.ITIMER_REAL, 0.000_2 if handled < times else 0, 1)

    take_the_alarm()
    signal.signal(signal.SIGALRM, handler)
    signal.setitimer(
        signal.ITIMER_REAL, 0.000_2, 1
    )  # The alarm repeats after a second, in case its handler has not run.
    while handled < times:
        work(handled)


def _run(function: Callable[[], Any], result: Path) -> None:
    """Runs in the child, and ends it, so that it never returns to the test runner."""
    code = 1
    gc.freeze()  # the parent's garbage may need threads that are missing here
    try:
        signal.signal(signal.SIGALRM, signal.SIG_DFL)
        signal.alarm(TIMEOUT_S)
        result.write_bytes(pickle.dumps(function()))
        code = 0
    except BaseException:
        result.write_text(traceback.format_exc())
    finally:
        os._exit(code)
