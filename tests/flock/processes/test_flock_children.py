"""A flock in a forked child, and in a program that ends without closing it."""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path

import pytest

from flocktime import ClockError, Timestamp
from flocktime.flock import Flock, new_key
from tests.addresses import silent_peer
from tests.backends import needs_compiled_backend
from tests.children import forked
from tests.flock.flocks import ROUND_S, TIMEOUT_S, flocks, introduce, together
from tests.interpreters import run_python
from tests.waiting import until

HERE = "127.0.0.1:0"
forks = pytest.mark.skipif(not hasattr(os, "fork"), reason="this platform does not fork")


@forks
@pytest.mark.processes
def test_a_forked_child_is_detached(tmp_path: Path) -> None:
    """Its copy of the flock is "detached" and refuses calls, and its clock issues no timestamp twice."""
    with flocks(4) as members:
        together(members)
        flock = members[0]
        flock.on_state(lambda change: None)

        def child() -> tuple[str, list[str], list[Timestamp]]:
            refused = []
            calls: list[Callable[[], object]] = [
                lambda: flock.ready(1),
                lambda: flock.header("x"),
                lambda: flock.rotate(new_key(1)),
                lambda: flock.set_peers([silent_peer()]),
                lambda: flock.on_state(print),
            ]
            for call in calls:
                try:
                    call()
                except ClockError as error:
                    refused.append(type(error).__name__)
            issued = flock.clock.now_many(100)
            state = flock.status().state
            flock.close()
            return state, refused, [*issued, flock.clock.now()]

        ours: list[Timestamp] = []
        results = forked([child, child], tmp_path, lambda: ours.extend(flock.clock.now_many(100)))
        timestamps = list(ours)
        for state, refused, theirs in results:
            assert (state, refused) == ("detached", ["NotReady", *["FlockError"] * 4])
            assert theirs == sorted(theirs)
            timestamps += theirs
        assert len(set(timestamps)) == len(timestamps)
        flock.ready(TIMEOUT_S)


@forks
@pytest.mark.processes
def test_a_flock_in_a_forked_child(tmp_path: Path) -> None:
    """A flock that the child creates works like any other."""
    with flocks(4) as members:
        together(members)
        peers = [str(member.address) for member in members]

        def child() -> str:
            with Flock(HERE, peers=peers, round=ROUND_S, anchor=False, name="child") as own:
                own.ready(TIMEOUT_S)
                return own.state

        assert forked([child], tmp_path) == ["synchronised"]


@needs_compiled_backend
def test_a_program_that_does_not_close_its_flock() -> None:
    """It ends without errors, also with callbacks and a callable ``peers``."""

    program = (
        "import logging\nfrom flocktime import Flock\n"
        "logging.disable(logging.WARNING)\n"  # on a busy machine, the member notices that no peer answers
        f"flock = Flock('{HERE}', lambda: ['{silent_peer()}'], round=0.01, resolve_every=0.01)\n"
        "flock.on_state(lambda change: None)\n"
        "print(flock.clock.now() < flock.clock.now())\n"
    )
    done = run_python("-P", "-c", program, check=False, text=False)
    assert (done.returncode, done.stdout.strip(), done.stderr) == (0, b"True", b"")


@forks
def test_a_child_continues_on_the_page(tmp_path: Path) -> None:
    """In a forked child the flock is detached, but its clock still follows the parent's member over the page."""
    with flocks(3) as others, Flock(HERE, page=tmp_path / "page", round=ROUND_S, anchor=False) as flock:
        introduce([flock, *others])
        flock.ready(TIMEOUT_S)

        def child():
            issued = [flock.clock.now() for _ in range(1000)]
            assert issued == sorted(set(issued))
            # On a busy machine the line may become stale. Clocks still follow it.
            assert flock.clock.page.discipline in ("synchronised", "stale")
            assert flock.state == "detached"
            return issued[-1].physical_us

        [physical_us] = forked([child], tmp_path)
        passed_us = flock.clock.now().physical_us - physical_us
        assert 0 <= passed_us < 10_000_000
        # The end of the child has not ended the role of the parent's member.
        until(lambda: (flock.state, flock.clock.page.discipline) == ("synchronised", "synchronised"))
