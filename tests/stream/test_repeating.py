"""``save(repeat=...)`` decides about the pane at which a loop was left, however that loop ended."""

from __future__ import annotations

import asyncio
import sys
from contextlib import suppress

import pytest

from tests.interpreters import run_python
from tests.repository import ROOT
from tests.stream.deployed import LOG, QUERY


def fail_at_first_pane(run):
    for _ in run.panes(LOG, finish=False):
        raise KeyboardInterrupt


def in_finally(run, save):
    with suppress(KeyboardInterrupt):
        try:
            fail_at_first_pane(run)
        finally:
            save()


def after_except(run, save):
    with suppress(KeyboardInterrupt):
        fail_at_first_pane(run)
    save()


def after_break_and_exit(run, save):
    for _ in run.panes(LOG, finish=False):
        break
    try:
        sys.exit()
    except SystemExit:
        save()


def after_a_cancelled_task(run, save):
    async def records():
        for record in LOG:
            yield record

    async def serve():
        async for _ in run.panes_async(records(), finish=False):
            asyncio.current_task().cancel()
            await asyncio.Event().wait()

    with suppress(asyncio.CancelledError):
        asyncio.run(serve())
    save()


#: Each way to end a loop, and whether a plain ``save()`` then repeats the pane.
ENDINGS = {in_finally: True, after_except: False, after_break_and_exit: True, after_a_cancelled_task: True}


def keys_in(state):
    return [pane.key for pane in QUERY.start(state=state).feed([])]


@pytest.mark.parametrize("ending", ENDINGS)
def test_the_caller_decides(ending, caplog) -> None:
    """Neither choice depends on the ending or on an earlier call, and neither logs a warning."""
    run, states = QUERY.start(), []
    ending(run, lambda: states.extend(run.save(repeat=repeat) for repeat in (True, False, True)))
    assert list(map(keys_in, states)) == [["a", "b"], ["b"], ["a", "b"]]
    assert not caplog.messages


@pytest.mark.parametrize(("ending", "repeats"), ENDINGS.items())
def test_an_assumption_is_logged_once(ending, repeats, caplog) -> None:
    """The warning says what was assumed. Neither the assumption nor a later ``feed`` affects ``repeat=True``."""
    run, states = QUERY.start(), []
    ending(run, lambda: states.extend([run.save(), run.save()]))
    assert ["a" in keys_in(state) for state in states] == [repeats] * 2
    assert ["repeats it" in message for message in caplog.messages] == [repeats]
    assert [pane.key for pane in run.feed([])] == ["b"]
    assert keys_in(run.save(repeat=True)) == ["a"]


def test_a_loop_that_has_moved_on_repeats_nothing(caplog) -> None:
    """Checkpoints in the loop's body and after its end need no choice."""
    run = QUERY.start()
    assert [keys_in(run.save()) for _ in run.panes(LOG, finish=False)] == [["b"], []]
    assert keys_in(run.save(repeat=True)) == keys_in(run.save()) == []
    assert not caplog.messages
    with pytest.raises(TypeError, match="True, False or None, got 'no'"):
        run.save(repeat="no")


@pytest.mark.processes
def test_saving_at_exit_keeps_the_pane() -> None:
    """No exception is being handled by then."""
    program = """
import atexit, sys
from tests.stream.deployed import LOG, QUERY
run = QUERY.start()
atexit.register(lambda: sys.stdout.buffer.write(run.save(repeat=True)))
for pane in run.panes(LOG, finish=False):
    sys.exit()
"""
    assert keys_in(run_python("-c", program, text=False, cwd=ROOT).stdout) == ["a", "b"]
