"""A clock counts from its latest reading for a millisecond, but only in real time."""

import time

import pytest

from flocktime import Flock
from flocktime.testing import SkewedSource
from tests.flock.flocks import TIMEOUT_S, flocks, introduce

HERE = "127.0.0.1:0"


@pytest.mark.parametrize("attempt", range(8))  # A single attempt often misses the race.
def test_the_first_timestamp_of_a_synchronised_member(attempt) -> None:
    """It has the flock's time, although ``status()`` has read the wrong OS clock just before."""
    with flocks(3, round=0.02) as members, Flock(HERE, source=SkewedSource(300), round=0.02, anchor=False) as wrong:
        introduce([*members, wrong])
        deadline_s = time.monotonic() + TIMEOUT_S
        while wrong.status().state != "synchronised":  # without a pause, in which that reading would expire
            assert time.monotonic() < deadline_s
        assert wrong.clock.now().physical_us / 1e6 == pytest.approx(time.time(), abs=TIMEOUT_S)
