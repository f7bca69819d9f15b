"""A ``Flock`` that is garbage-collected without ``close`` warns if its time is still needed."""

from __future__ import annotations

import gc
import sys
import weakref

import pytest

from flocktime import Flock
from tests.unit.flocks import TIMEOUT_S


@pytest.fixture
def drop(caplog):
    """Create a flock, keep only the result of ``keep``, and return that result with the warnings."""

    def drop(keep, **options):
        # With these rounds, the next regular look at the status is later than the timeout.
        flock = Flock("127.0.0.1:0", name="dropped", round=60, **options)
        thread = flock._problems._thread
        kept = keep(flock)
        del flock
        gc.collect()
        thread.join(TIMEOUT_S)
        assert not thread.is_alive()
        return kept, [text for text in caplog.messages if "member dropped" in text]

    return drop


def test_a_clock_outlives_its_flock(drop):
    """The member of an application factory warns once, and frees its port."""
    (_, address), [warning] = drop(lambda flock: (flock.clock, flock.address))
    assert "no longer synchronises its clock. Keep a reference" in warning
    Flock(address).close()


@pytest.mark.skipif(sys.platform != "linux", reason="host pages need Linux")
def test_a_host_page_outlives_its_flock(drop, tmp_path):
    """Other processes may use the page, although this process keeps nothing."""
    _, [warning] = drop(lambda flock: None, page=tmp_path / "page")
    assert f"no longer synchronises the host page {tmp_path / 'page'}" in warning


@pytest.mark.parametrize(
    "keep", [lambda flock: None, lambda flock: (flock.clock, flock.close())], ids=["unused", "closed"]
)
def test_an_intended_end_is_silent(drop, keep):
    """Nothing is logged if the clock is gone too, or if the flock was closed."""
    _, warnings = drop(keep)
    assert not warnings


def test_a_member_that_keeps_running_is_silent(drop):
    """The thread of a callback keeps the member alive, so the clock stays synchronised."""

    def keep(flock):
        flock.on_state(lambda change: None)
        return flock.clock, weakref.ref(flock._member)

    (_, member), warnings = drop(keep)
    assert member().running and not warnings
    member().stop()
