"""``Clock.admit``: the timestamp under which a client's edit is stored."""

from __future__ import annotations

from datetime import timedelta
from itertools import product

import pytest

from flocktime import Clock, Timestamp
from flocktime.testing import ManualSource
from tests.stamps import MAX_EPOCH, MAX_LOGICAL, MAX_PHYSICAL, NOW_US

YEAR = timedelta(days=365)
TIMES_US = [0, NOW_US - 1, NOW_US, NOW_US + 400_000, NOW_US + 600_000, MAX_PHYSICAL - 1]
TIMESTAMPS = [
    Timestamp(us, logical, node=node, epoch=epoch)
    for us, logical, node, epoch in product(TIMES_US, (0, MAX_LOGICAL), (1, Timestamp.MAX.node), (0, 1, 2, MAX_EPOCH))
]


def new_clock(**options) -> Clock:
    return Clock(source=ManualSource(NOW_US), epoch=1, **options)


def test_an_edit_wins_exactly_if_its_timestamp_wins() -> None:
    """The cap changes no comparison with the stored timestamp, and brings no future time or later epoch into the table."""
    for sent, stored in product(TIMESTAMPS, TIMESTAMPS):
        at = new_clock().admit(sent, stored)
        assert at <= sent, (sent, stored)
        assert (at > stored) == (sent > stored), (sent, stored)
        if at > stored:
            assert at.physical_us <= max(NOW_US, stored.physical_us + 1), (sent, stored)  # A full counter carries.
            assert at.epoch <= max(1, stored.epoch), (sent, stored)
        if sent.epoch <= 1 and sent.physical_us < NOW_US:
            assert at == sent, (sent, stored)


@pytest.mark.parametrize("options", [{}, {"on_drift": "adopt"}, {"max_drift": None}], ids=str)
def test_the_clock_takes_nothing_from_the_client(options) -> None:
    """Whatever the drift policy is, neither the clock nor a new value gets a future time or a later epoch."""
    for sent in TIMESTAMPS:
        clock = new_clock(**options)
        at = clock.admit(sent, None)
        assert (at.epoch, at.physical_us <= NOW_US) == (min(sent.epoch, 1), True), sent
        assert (clock.epoch, clock.last.physical_us) == (1, NOW_US), sent
        assert clock.stats().refused_nodes == ()


def test_a_fast_client_cannot_lock_a_value() -> None:
    """An edit from a right clock wins against an earlier edit from a clock that is a year ahead."""
    source = ManualSource(NOW_US)
    server = Clock(source=source)
    stored = server.admit(Timestamp(NOW_US) + YEAR, None)
    source.advance(1)
    assert server.admit(Clock(source=source).now(), stored) > stored


@pytest.mark.parametrize(
    ("sent", "stored", "name"),
    [(None, None, "sent"), (str(Timestamp.MIN), None, "sent"), (Timestamp.MIN, str(Timestamp.MIN), "stored")],
)
def test_other_types_are_refused(sent, stored, name) -> None:
    """The error names the wrong argument."""
    with pytest.raises(TypeError, match=f"{name} must be a Timestamp"):
        new_clock().admit(sent, stored)
