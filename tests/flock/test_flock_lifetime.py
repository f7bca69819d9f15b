"""A member runs as long as its ``Flock`` or its clock, and yields its port and host page once its ``Flock`` is gone."""

from __future__ import annotations

import gc
import socket
import sys
import threading

import pytest

from flocktime import EventBuffer, Flock, FlockError, PageError
from flocktime.flock._listening import are_in_conflict
from tests.flock.flocks import ROUND_S, Changes, flocks, is_right, publisher, together
from tests.flock.virtual_time import skewed
from tests.waiting import until

HERE = "127.0.0.1:0"
needs_pages = pytest.mark.skipif(sys.platform != "linux", reason="host pages need Linux")


def is_free(address):
    host, _, port = address.rpartition(":")
    with socket.socket(type=socket.SOCK_DGRAM) as probe:
        try:
            probe.bind((host, int(port)))
        except OSError:
            return False
    return True


@pytest.mark.parametrize("in_buffer", [False, True])
@pytest.mark.usefixtures("virtual_time")
def test_a_clock_keeps_its_member_running(in_buffer):
    """A factory returns only the clock, or a buffer with that clock. The member still corrects an OS clock that is behind."""
    with flocks(3) as members:
        together(members)
        kept = Flock(HERE, [each.address for each in members], round=ROUND_S, source=skewed(-30)).clock
        if in_buffer:
            kept = EventBuffer(8, clock=kept)
        gc.collect()
        until(lambda: is_right(kept.clock if in_buffer else kept))


def test_problems_are_logged_without_the_flock(caplog):
    """The member still reports that no peer answers."""
    with socket.socket(type=socket.SOCK_DGRAM) as silent:
        silent.bind(("127.0.0.1", 0))
        peers = [f"127.0.0.1:{silent.getsockname()[1]}"]
        clock = Flock(HERE, peers, name="dropped", round=0.01, until_ready="raise").clock
        gc.collect()
        until(lambda: "flock member dropped" in caplog.text)
        del clock


def test_a_member_ends_with_its_clock():
    """The socket and the thread stay while the clock is in use, and no longer."""
    before = set(threading.enumerate())
    flock = Flock(HERE, round=60)  # the thread must not wait for its next regular look at the status
    clock, address = flock.clock, flock.address
    [thread] = set(threading.enumerate()) - before
    del flock
    gc.collect()
    assert thread.is_alive() and not is_free(address)
    del clock
    until(lambda: not thread.is_alive() and is_free(address))


def test_a_callback_keeps_its_member_until_it_is_replaced():
    """A member may exist only for its callback, which also hears of the member's end."""
    flock = Flock(HERE)
    changes, address = Changes(flock), flock.address
    del flock
    gc.collect()
    assert not is_free(address)
    Flock(address).close()
    changes.wait(lambda change: change.state == "stopped")


def test_a_lookup_continues_until_its_member_is_replaced():
    """The ``peers`` function is still called without the ``Flock``, and its thread ends with the member."""
    callers = []

    def find():
        callers.append(threading.current_thread())
        return []

    address = Flock(HERE, find, resolve_every=0.01).address
    gc.collect()
    calls = len(callers)
    until(lambda: len(callers) > calls + 1)
    Flock(address).close()
    until(lambda: not callers[-1].is_alive())


@pytest.mark.parametrize("in_cycle", [False, True])
def test_a_factory_runs_twice(in_cycle):
    """The second member gets the port, even if the garbage collector has not freed the first ``Flock`` yet."""
    first = Flock(HERE)
    clock, address = first.clock, first.address
    if in_cycle:
        first.application = [first]
    del first
    with Flock(address) as second:
        assert second.address == address
    assert clock.now() < clock.now()


@needs_pages
def test_a_factory_with_a_host_page_runs_twice(tmp_path):
    """The second member gets the host page, also under another path."""
    clock = Flock(page=tmp_path / "page").clock
    (tmp_path / "link").symlink_to(tmp_path)
    with Flock(page=tmp_path / "link" / "page") as second:
        assert second.clock.page.id == clock.page.id


@needs_pages
def test_a_flock_in_use_is_not_replaced(tmp_path):
    """It keeps its port and its host page."""
    with publisher(tmp_path / "page") as first:
        with pytest.raises(FlockError, match="its own port"):
            Flock(first.address)
        with pytest.raises(PageError):
            Flock(page=tmp_path / "page", round=ROUND_S)
        assert first.state == "alone"


def test_other_flocks_stop_no_dropped_member():
    """Neither a member on another port nor a call with a wrong argument takes the port away."""
    flock = Flock(HERE)
    clock, address = flock.clock, flock.address
    del flock
    Flock(HERE).close()
    with pytest.raises(ValueError, match="fanout"):
        Flock(address, fanout=-1)
    assert not is_free(address)
    del clock


@pytest.mark.parametrize(
    ("one", "other", "expected"),
    [
        ("0.0.0.0:7700", "127.0.0.1:7700", True),
        ("[::]:7700", "10.0.0.1:7700", True),
        ("[::ffff:127.0.0.1]:7700", "127.0.0.1:7700", True),
        ("[fe80::1%2]:7700", "[::]:7700", True),
        ("0.0.0.0:7700", "[::1]:7700", False),
        ("127.0.0.2:7700", "127.0.0.1:7700", False),
        ("0.0.0.0:7700", "0.0.0.0:7701", False),
    ],
)
def test_which_addresses_are_in_conflict(one, other, expected):
    """A dropped member is stopped only if its socket is in the way."""
    assert are_in_conflict(one, other) == are_in_conflict(other, one) == expected


@needs_pages
def test_the_end_of_a_dropped_publisher_is_logged(tmp_path, caplog):
    """The clocks of other processes on its host page lose the flock's time. A member that was closed logs nothing."""
    Flock(HERE, name="closed", page=tmp_path / "page").close()
    Flock(HERE, name="dropped", page=tmp_path / "page")
    gc.collect()
    until(lambda: "flock member dropped has stopped" in caplog.text)
    assert "flock member closed" not in caplog.text
