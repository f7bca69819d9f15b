"""A loop that ends early keeps its progress."""

import asyncio
import signal
import subprocess
from contextlib import aclosing, closing
from itertools import islice
from pathlib import PurePath

import anyio
import pytest
import redis.asyncio

import flocktime.stream as fs
from flocktime.stream.redis import results, results_async
from tests.redis_streams.collecting import CHECKPOINT, COUNT, PAST, PATIENCE_S, fill, set_constants

pytestmark = pytest.mark.processes
OPTIONS = {"name": "test", "retention": None}
PROGRAM = """
import asyncio, os, signal, sys, threading, time
import redis.asyncio
from flocktime.stream import _stopping
from flocktime.stream._saving import runs
from flocktime.stream.redis import results, results_async
from tests.redis_streams.collecting import COUNT, calls, set_constants

set_constants(setattr, SAVE_EVERY_S=3600, GRACE_S=3600)
client = redis.Redis.from_url(os.environ["REDIS_URL"], socket_timeout=3600)
source = results(COUNT, client, "events", name="test", retention=None)

def take(count):
    for _ in range(count):
        next(source)
"""
ASYNC_LOOP = """
client = redis.asyncio.Redis.from_url(os.environ["REDIS_URL"], socket_timeout=3600)
source = results_async(COUNT, client, "events", name="test", retention=None)

async def main():
    for _ in range(3):
        await anext(source)

asyncio.run(main())
"""


@pytest.fixture
def run(python, client):
    """Runs ``PROGRAM`` and further lines over nine windows. Returns the exit code, and the last line of stderr in a list."""
    fill(client, 9, start=PAST, step=1000)

    def run_lines(*lines):
        process = python("-c", PROGRAM + "\n".join(lines), stderr=subprocess.PIPE)
        errors = process.communicate(timeout=PATIENCE_S)[1]
        return process.returncode, errors.splitlines()[-1:]

    return run_lines


def next_window(client):
    """The number of the window with which a successor begins. The lease must be free."""
    assert not client.hexists(CHECKPOINT, "owner")
    with closing(results(COUNT, client, "events", **OPTIONS)) as panes:
        return next(panes).start.second


@pytest.mark.parametrize(
    ("loop", "ending"),
    [
        ("take(3); raise OSError('the sink is down')", (1, ["OSError: the sink is down"])),
        ("threading.Thread(target=take, args=[3]).start()", (0, [])),
        (ASYNC_LOOP, (0, [])),
    ],
    ids=["error", "ended thread", "asyncio"],
)
def test_a_collector_in_a_variable_leaves_at_exit(run, client, loop, ending):
    """Its successor neither waits nor repeats an acknowledged pane."""
    assert run(loop) == ending
    assert next_window(client) == 2


@pytest.mark.parametrize("taken", [0, 2])
@pytest.mark.parametrize("ending", ["pass", "source.close()"])
def test_a_collector_leaves_after_the_last_exit_handler(python, client, taken, ending):
    """A handler that was registered before the import starts or continues the loop, without a repeat or a warning."""
    fill(client, 9, start=PAST, step=1000)
    handler = f"""
import atexit

@atexit.register
def finish():
    lease.monotonic = lambda: float("inf")  # Each pane checks the lease.
    print([next(source).start.second for _ in range(3)])
    {ending}

from flocktime.stream.redis._collecting import lease
"""
    process = python("-c", f"{handler}{PROGRAM}take({taken})", stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    assert process.communicate(timeout=PATIENCE_S) == (f"{[taken, taken + 1, taken + 2]}\n", "")
    assert next_window(client) == taken + 2


def test_the_exit_does_not_save_under_a_running_thread(run, client):
    """The thread could change the state during the save. Here, the main thread has started the loop."""
    assert run(
        "take(1); taken = threading.Event()",
        "threading.Thread(target=lambda _: (take(2), taken.set(), time.sleep(3600)), args=[source], daemon=True).start()",
        "taken.wait()",
    ) == (0, [])
    assert not client.hexists(CHECKPOINT, "state")


def test_the_exit_of_a_forked_child_does_not_call_redis(run, client):
    """The parent continues its loop, and leaves at its own exit."""
    assert run(
        "take(2); before = calls(client, 'eval')",
        "if not os.fork(): sys.exit()",
        "os.wait()",
        "assert calls(client, 'eval') == before > 0",
        "take(1)",
    ) == (0, [])
    assert next_window(client) == 2


def test_sigterm_releases_the_lease_if_the_last_save_is_too_slow(run, client):
    """The save never ends, so the successor repeats the output."""
    assert run(
        "_stopping.GRACE_S, _stopping.RELEASE_S = 0.05, 3600",
        "take(3); runs.save = lambda *_, **__: time.sleep(3600)",
        "signal.raise_signal(signal.SIGTERM); take(1)",
    ) == (-signal.SIGTERM, [])
    assert next_window(client) == 0


def test_sigterm_ends_the_process_although_redis_hangs(run, client):
    """Neither the save nor the release gets a reply."""
    assert run(
        "_stopping.GRACE_S = _stopping.RELEASE_S = 0.05",
        "take(3); client.client_pause(3_600_000, all=False)",
        "signal.raise_signal(signal.SIGTERM); take(1)",
    ) == (-signal.SIGTERM, [])
    assert client.hexists(CHECKPOINT, "owner")


def test_with_asyncio_a_slow_last_save_is_completed(run, client):
    """The event loop's clock advances by twice the time limit while the state is encoded."""
    assert run(
        "def slow_save(engine, repeat, save=runs.save):",
        "    asyncio.get_running_loop().time = lambda: time.monotonic() + 7200",
        "    return save(engine, repeat=repeat)",
        "runs.save = slow_save",
        ASYNC_LOOP,
    ) == (0, [])
    assert next_window(client) == 2


def test_the_shutdown_of_asyncio_hands_over_if_warnings_are_errors(run, client):
    """asyncio closes the suspended loop. Its clean-up causes no ``ResourceWarning``, which would keep the lease."""
    run("import warnings", "warnings.filterwarnings('error', 'asynchronous generator')", ASYNC_LOOP)
    assert next_window(client) == 2


@pytest.mark.parametrize("is_async", [False, True])
def test_a_new_loop_begins_with_the_unacknowledged_pane(server, client, monkeypatch, is_async):
    """No regular checkpoint is due in between."""
    set_constants(monkeypatch.setattr, SAVE_EVERY_S=3600)
    fill(client, 9, start=PAST, step=1000)

    async def take_async():
        async with (
            redis.asyncio.Redis.from_url(server.url, socket_timeout=PATIENCE_S) as own,
            aclosing(results_async(COUNT, own, "events", **OPTIONS)) as panes,
        ):
            return [await anext(panes) for _ in range(3)]

    def take():
        if is_async:
            return asyncio.run(take_async())
        with closing(results(COUNT, client, "events", **OPTIONS)) as panes:
            return list(islice(panes, 3))

    assert [pane.start.second for pane in take() + take()] == [0, 1, 2, 2, 3, 4]


def test_a_query_that_began_on_an_emptied_stream_omits_no_later_window(client, collect):
    """The entries arrive between its first and its second start."""
    fill(client, 3, start=PAST)
    client.xtrim("events", 0, approximate=False)
    collect().until(lambda: client.hexists(CHECKPOINT, "state")).stop()
    fill(client, 3)
    assert collect().reach(3).total == 3


def test_a_result_of_an_unlisted_class_fails_at_the_first_pane(client, monkeypatch):
    """Otherwise the query would fail only when a checkpoint finds an undelivered pane."""
    set_constants(monkeypatch.setattr, SAVE_EVERY_S=3600)
    fill(client, 1, start=PAST, part="a")
    query = COUNT.windowed.agg(path=fs.apply(lambda parts: PurePath(*parts), "part"))
    with pytest.raises(fs.InvalidState, match="classes="):
        next(results(query, client, "events", **OPTIONS))


@pytest.mark.parametrize("is_in_the_body", [True, False], ids=["while handling a pane", "while waiting"])
def test_a_cancelled_scope_of_anyio_hands_over(server, client, collect, monkeypatch, is_in_the_body):
    """The lease is released although the scope cancels every ``await``. The successor repeats no acknowledged pane."""
    set_constants(monkeypatch.setattr, SAVE_EVERY_S=3600)
    fill(client, 3, start=PAST, step=1000)

    async def main():
        async with redis.asyncio.Redis.from_url(server.url, socket_timeout=30) as asynchronous:
            with anyio.CancelScope() as scope:
                async with aclosing(results_async(COUNT, asynchronous, "events", **OPTIONS)) as panes:
                    for _ in range(3):
                        await anext(panes)
                    scope.cancel()
                    await (anyio.sleep(0) if is_in_the_body else anext(panes))
            assert scope.cancelled_caught

    asyncio.run(main())
    assert not client.hget(CHECKPOINT, "owner")
    if is_in_the_body:
        assert len(collect().reach(1).stop().panes) == 1
