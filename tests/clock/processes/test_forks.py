"""Forked children never repeat timestamps: they take a new node id, or are refused if the node id is fixed."""

from __future__ import annotations

import os
import threading
from collections.abc import Callable
from itertools import pairwise
from pathlib import Path
from typing import Any

import pytest

import flocktime
from flocktime import Clock, ForkedClock, Timestamp
from flocktime.testing import ManualSource
from tests.children import forked
from tests.interpreters import run_python
from tests.stamps import NOW_US, snapshot, stamp

UNSEEN_FORK = """
import ctypes, os
from flocktime import Clock
from flocktime.testing import ManualSource

clock = Clock(source=ManualSource(start_us=1_000_000))
print(clock.now().to_hex(), flush=True)
pid = ctypes.PyDLL(None).fork()
if pid == 0:
    os.write(1, clock.now().to_hex().encode() + b"\\n")
    os._exit(0)
assert os.waitpid(pid, 0)[1] == 0
print(clock.now().to_hex())
"""

FORK_DURING_THE_IMPORT_OF_UUID = """
import os, signal, sys, threading
from flocktime import Clock

importing, forking = threading.Event(), threading.Event()

def pause_in_uuid(event, arguments):
    if event == "exec" and arguments[0].co_filename.endswith("uuid.py"):
        importing.set()
        forking.wait()

sys.modules.pop("uuid", None)
sys.addaudithook(pause_in_uuid)
os.register_at_fork(before=forking.set)
clock = Clock()
threading.Thread(target=clock.now().to_uuid).start()
assert importing.wait(60)
pid = os.fork()
if pid == 0:
    signal.alarm(30)
    clock.now().to_uuid()
    os._exit(0)
assert os.waitpid(pid, 0)[1] == 0
"""

FORK_DURING_A_FIRST_USE = """
import builtins, os, signal, threading
from flocktime import Clock

clock = Clock()
used, forked = threading.Event(), threading.Event()
import_module = builtins.__import__

def import_slowly(*arguments):
    if threading.current_thread() is thread:
        used.set()
        forked.wait()
    return import_module(*arguments)

def use_first():
    clock.stats()
    used.set()

thread = threading.Thread(target=use_first)
builtins.__import__ = import_slowly
thread.start()
used.wait()
pid = os.fork()
if pid == 0:
    signal.alarm(10)
    clock.stats()
    os._exit(0)
forked.set()
thread.join()
assert os.waitpid(pid, 0)[1] == 0, "the child hangs"
"""

pytestmark = [pytest.mark.processes, pytest.mark.skipif(not hasattr(os, "fork"), reason="this platform does not fork")]

CHILDREN, EACH = 3, 20_000


def _issue(clock: Clock, count: int) -> list[bytes]:
    """Timestamps from all methods of the clock, as bytes."""
    issued: list[Timestamp] = []
    while len(issued) < count:
        issued += [clock.now(), clock.update(issued[-1] if issued else clock.now()), *clock.now_many(3)]
    return [ts.to_bytes() for ts in issued[:count]]


@pytest.mark.parametrize("kind", ["the operating system", "a source that stands still", "a callable"])
def test_children_of_a_random_node(kind: str, tmp_path: Path) -> None:
    """Three children and their parent issue unique, rising timestamps at the same time. Each process has its own node id."""
    source: Any = {
        "a callable": lambda: NOW_US * 1000,
        "a source that stands still": ManualSource(start_us=NOW_US),
    }.get(kind)
    clock = Clock(source=source)
    before = _issue(clock, 1_000)
    own: list[bytes] = []
    results = forked([lambda: (_issue(clock, EACH), clock.node, clock.stats().forks)] * CHILDREN, tmp_path,
                     lambda: own.extend(_issue(clock, EACH)))  # fmt: skip
    sequences = [before + own, *(before[-1:] + issued for issued, _, _ in results)]
    for sequence in sequences:
        assert all(a < b for a, b in pairwise(sequence)), "the timestamps of a process went back"
    everything = before + own + [each for issued, _, _ in results for each in issued]
    assert len(set(everything)) == len(everything) == 1_000 + (CHILDREN + 1) * EACH, "a timestamp was issued twice"
    nodes = {clock.node} | {node for _, node, _ in results}
    assert len(nodes) == CHILDREN + 1
    assert {Timestamp.from_bytes(each).node for each in everything} == nodes
    assert [forks for _, _, forks in results] == [1] * CHILDREN
    assert clock.stats().forks == 0


def test_children_of_a_fixed_node_are_refused(tmp_path: Path) -> None:
    """A child would repeat the timestamps of a fixed node id, so all calls that issue one raise. The clock is unchanged."""
    clock = Clock(node=0x2A, source=ManualSource(start_us=NOW_US))
    last = clock.now()

    def child() -> list[tuple[str, int | None]]:
        before = snapshot(clock)
        refusals = []
        calls: list[Callable[[], object]] = [
            clock.now,
            lambda: clock.now_many(3),
            lambda: clock.now_many(0),
            lambda: clock.update(stamp(NOW_US, node=2)),
            lambda: clock.update_many([]),
            lambda: clock.advance_epoch("why", force=True),
        ]
        for call in calls:
            try:
                call()
            except ForkedClock as refusal:
                refusals.append((str(refusal), refusal.node))
        assert snapshot(clock) == before
        assert clock.node == 0x2A
        assert clock.last == last
        assert clock.offset_of(stamp(NOW_US + 1)).microseconds == 1
        return refusals

    (refusals,) = forked([child], tmp_path)
    message = (
        "node 00000000002a belongs to the parent process. Create a clock in the child, or call reset() on this one."
    )
    assert refusals == [(message, 0x2A)] * 6
    assert clock.now() == stamp(NOW_US, 1, node=0x2A)


def test_children_of_a_fixed_node_after_a_reset(tmp_path: Path) -> None:
    """After ``reset`` a child has its own node id, and its timestamps are unique."""
    clock = Clock(node=0x2A)
    before = _issue(clock, 100)

    def child() -> tuple[list[bytes], int, int, int]:
        with pytest.raises(ForkedClock):
            clock.now()
        first = clock.reset("forked")
        issued = [first.to_bytes(), *_issue(clock, EACH - 1)]
        return issued, clock.node, clock.stats().forks, clock.stats().resets

    own: list[bytes] = []
    results = forked([child] * CHILDREN, tmp_path, lambda: own.extend(_issue(clock, EACH)))
    everything = before + own + [each for result in results for each in result[0]]
    assert len(set(everything)) == len(everything) == 100 + (CHILDREN + 1) * EACH
    for issued, node, forks, resets in results:
        assert all(a < b for a, b in pairwise(issued))
        assert {Timestamp.from_bytes(each).node for each in issued} == {node}
        assert (forks, resets) == (1, 1)
    assert len({0x2A} | {result[1] for result in results}) == CHILDREN + 1
    assert clock.node == 0x2A


def test_the_first_call_in_a_child_changes_the_node(tmp_path: Path) -> None:
    """Whichever method a child calls first, ``node`` then is the node id of its timestamps."""
    clock = Clock(source=ManualSource(start_us=NOW_US))
    clock.now()
    calls: list[Callable[[], object]] = [
        lambda: clock.node, lambda: repr(clock), lambda: clock.last, clock.stats, lambda: clock.ahead_by, lambda: clock.epoch,
    ]  # fmt: skip

    def child(call: Callable[[], object]) -> tuple[int, int]:
        call()
        return clock.node, clock.now().node

    results = forked([lambda call=call: child(call) for call in calls], tmp_path)  # type: ignore[misc]
    assert all(shown == issued != clock.node for shown, issued in results)
    assert len({shown for shown, _ in results}) == len(calls)


def test_grandchildren(tmp_path: Path) -> None:
    """Each generation takes a new node id, whether or not the generation before has issued a timestamp."""
    clock = Clock(source=ManualSource(start_us=NOW_US))
    first = clock.now()

    def grandchild() -> bytes:
        return clock.now().to_bytes()

    def child(issues_first: bool) -> list[bytes]:
        own = [clock.now().to_bytes()] if issues_first else []
        folder = tmp_path / str(issues_first)
        folder.mkdir()
        return [*own, *forked([grandchild] * 2, folder), clock.now().to_bytes()]

    results = forked([lambda: child(True), lambda: child(False)], tmp_path)
    issued = [Timestamp.from_bytes(each) for result in results for each in result]
    assert len(set(issued)) == 7
    assert len({ts.node for ts in issued} | {first.node}) == 7
    assert all(first < ts for ts in issued)


def test_a_clock_created_in_a_child(tmp_path: Path) -> None:
    """A clock that a child creates works, even with a fixed node id."""
    (result,) = forked([lambda: Clock(node=7, source=ManualSource(start_us=NOW_US)).now().to_bytes()], tmp_path)
    assert Timestamp.from_bytes(result) == stamp(NOW_US, 0, node=7)


def test_forks_while_other_threads_use_the_clock(tmp_path: Path) -> None:
    """Children that are forked while other threads use the clock neither hang nor repeat a timestamp."""
    clock = Clock(max_drift=0.5)
    stop = threading.Event()
    far = stamp(4 * 10**15, node=2)

    def busy() -> None:
        while not stop.is_set():
            clock.now()
            with pytest.raises(ValueError, match="ahead; the drift limit"):
                clock.update(far)
            clock.stats()

    def child() -> tuple[bytes, int]:
        with pytest.raises(ValueError, match="ahead; the drift limit"):
            clock.update(far)
        clock.stats()
        return clock.now().to_bytes(), clock.stats().refused_drift

    threads = [threading.Thread(target=busy) for _ in range(2)]
    for thread in threads:
        thread.start()
    try:
        results = [result for _ in range(20) for result in forked([child] * 2, tmp_path)]
    finally:
        stop.set()
        for thread in threads:
            thread.join()
    assert len({issued for issued, _ in results}) == len(results)
    assert len({Timestamp.from_bytes(issued).node for issued, _ in results}) == len(results)


def test_a_fork_while_another_thread_uses_a_method_first() -> None:
    """A child can use a method that another thread of its parent was calling for the first time at the fork."""
    run_python("-P", "-c", FORK_DURING_A_FIRST_USE)


@pytest.mark.skipif(flocktime.BACKEND == "pure", reason="the pure-Python backend notices only forks by Python")
def test_forks_that_python_does_not_see() -> None:
    """After a fork by C code, which does not call Python's hooks, the child has a new node id as well."""
    # In an interpreter without other threads: one of them could hold the interpreter lock at the fork.
    done = run_python("-P", "-c", UNSEEN_FORK)
    last, issued, later = (Timestamp.from_hex(line) for line in done.stdout.split())
    assert issued > last
    assert issued.node != last.node
    assert later.node == last.node


def test_threads_of_a_child(tmp_path: Path) -> None:
    """If several threads of a child use the clock first at the same time, their timestamps are unique."""
    clock = Clock(source=ManualSource(start_us=NOW_US))
    clock.now()

    def child() -> list[bytes]:
        barrier = threading.Barrier(8)
        issued: list[bytes] = []

        def run() -> None:
            barrier.wait()
            for _ in range(50):
                issued.append(clock.now().to_bytes())

        threads = [threading.Thread(target=run) for _ in range(8)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        return issued

    for issued in forked([child] * 10, tmp_path):
        assert len(set(issued)) == len(issued) == 400


def test_a_child_does_not_inherit_the_import_lock_of_uuid() -> None:
    """A child can call ``to_uuid()`` although another thread was importing ``uuid`` when the fork began."""
    run_python("-P", "-c", FORK_DURING_THE_IMPORT_OF_UUID)
