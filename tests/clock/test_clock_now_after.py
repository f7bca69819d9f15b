"""``Clock.now_after``: order after a timestamp from the program's own storage."""

from __future__ import annotations

from datetime import timedelta

import pytest
from hypothesis import given
from hypothesis import strategies as st

from flocktime import Clock, InvalidTimestamp, Timestamp
from flocktime.testing import ManualSource
from tests.reach import sometimes
from tests.stamps import HORIZON_US, MAX_EPOCH, MAX_LOGICAL, MAX_PHYSICAL, NOW_US

LIMIT_US = 500_000
NODE = 42

stored_timestamps = st.builds(
    Timestamp,
    st.integers(-LIMIT_US, 2 * LIMIT_US).map(NOW_US.__add__)
    | st.sampled_from([0, NOW_US, NOW_US + LIMIT_US, NOW_US + LIMIT_US + 1, HORIZON_US + 1, MAX_PHYSICAL]),
    st.sampled_from([0, 1, MAX_LOGICAL]),
    node=st.sampled_from([0, NODE - 1, NODE, NODE + 1, Timestamp.MAX.node]),
    epoch=st.sampled_from([0, 1, 1, 1, 2, MAX_EPOCH - 1]),
)


@given(st.lists(stored_timestamps, max_size=8), st.sampled_from(["reject", "adopt", "ignore", "clamp"]))
def test_it_follows_any_timestamp_and_accuses_nobody(stored: list[Timestamp], on_drift) -> None:
    """The result is above the stored timestamp and the clock's earlier ones. The clock keeps its limit, epoch and counters."""
    clock = Clock(source=ManualSource(start_us=NOW_US), node=NODE, epoch=1, on_drift=on_drift)
    for each in stored:
        before = clock.now()
        result = clock.now_after(each)
        assert result > each
        assert result > before
        is_within_limits = each.epoch <= 1 and each.physical_us <= NOW_US + LIMIT_US
        sometimes(is_within_limits, "a timestamp within the limits")
        sometimes(not is_within_limits, "a timestamp beyond the limits")
        if is_within_limits:
            assert result == clock.last
        assert clock.epoch == 1
        assert clock.last.physical_us <= NOW_US + LIMIT_US + 1  # a full counter carries
    stats = clock.stats()
    assert (stats.refused_drift, stats.refused_epoch, stats.refused_collision, stats.refused_nodes) == (0, 0, 0, ())
    assert (stats.ignored, stats.clamped, stats.adopted_beyond_limit, stats.collisions_adopted) == (0, 0, 0, 0)


def test_two_results_after_one_future_timestamp_differ() -> None:
    """Two copies of a row get different timestamps, also from one clock."""
    clock = Clock()
    stored = clock.now() + timedelta(days=9000)
    assert len({clock.now_after(stored) for _ in range(100)}) == 100


def test_without_a_limit() -> None:
    """Such a clock merges any time that ``update`` would merge."""
    clock = Clock(max_drift=None)
    assert clock.now_after(Timestamp(HORIZON_US + 1)).physical_us == HORIZON_US + 1
    assert clock.ahead_by < timedelta(days=1)
    assert clock.now_after(Timestamp(HORIZON_US - 5)) == clock.last


def test_other_values() -> None:
    """``None`` stands for a new row. Text is a mistake, and nothing follows the largest timestamp."""
    clock = Clock()
    assert clock.now_after(None) == clock.last
    with pytest.raises(TypeError, match="stored must be a Timestamp or None"):
        clock.now_after(str(clock.now()))
    with pytest.raises(InvalidTimestamp, match="no timestamp is greater"):
        clock.now_after(Timestamp.MAX)
