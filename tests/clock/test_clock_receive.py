"""``update``: merging the timestamps of other clocks."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import pytest

from flocktime import Clock, DriftError, EpochError, Timestamp
from flocktime.testing import ManualSource
from tests.clock.refusals import ROWS, _prepared, _step
from tests.stamps import MAX_LOGICAL, NOW_US, snapshot, stamp
from tests.vectors.reading import MERGE_ERRORS


@pytest.mark.parametrize("row", ROWS, ids=[row["name"] for row in ROWS])
def test_every_step_is_as_specified(row: dict[str, Any]) -> None:
    """Each row of ``merge.json`` gives the specified timestamp, or the refusal that leaves the clock unchanged."""
    clock = _prepared(row)
    before, counted_before = snapshot(clock), clock.stats().as_dict()
    if row["error"] is None:
        issued = _step(clock, row)
        assert (issued.epoch, issued.physical_us, issued.logical) == tuple(
            int(row[field]) for field in ("epoch", "physical_us", "logical")
        )
        assert clock.last == issued
        counted = clock.stats().as_dict()
        for name in ("adopted_beyond_limit", "ignored", "clamped", "collisions_adopted"):
            grown = int(name == row["counted"])
            assert counted[name] == counted_before[name] + grown, name  # type: ignore[operator]
        return
    with pytest.raises(MERGE_ERRORS[row["error"]]) as caught:
        _step(clock, row)
    assert snapshot(clock) == before
    error = caught.value
    columns = list(row)
    for column in set(columns[columns.index("error") + 1 :]) - {"why"}:  # the evidence, which the error has too
        name, is_time, _ = column.partition("_us")
        assert getattr(error, name) == (timedelta(microseconds=int(row[column])) if is_time else int(row[column]))
    if isinstance(error, EpochError):
        assert error.epoch == int(row["state_epoch"])
        words = {"jump": "by one at a time", "too soon": "the next step is allowed", "top": "is the last one"}
        assert words[row["why"]] in str(error)


def test_the_result_lies_above_both(manual_clock: Clock) -> None:
    """The result is one tick above the larger of the received and the latest timestamp."""
    before = manual_clock.now()
    remote = stamp(NOW_US + 1_000, 5, node=2)
    after = manual_clock.update(remote)
    assert before < remote < after == stamp(NOW_US + 1_000, 6, node=1)


def test_a_remote_of_the_same_instant_counts_on(manual_clock: Clock) -> None:
    """If the physical times are equal, the larger counter is incremented."""
    assert manual_clock.update(stamp(NOW_US, 7, node=2)) == stamp(NOW_US, 8, node=1)
    assert manual_clock.update(stamp(NOW_US, 3, node=2)) == stamp(NOW_US, 9, node=1)
    assert manual_clock.update(stamp(NOW_US, 9, node=2)) == stamp(NOW_US, 10, node=1)


def test_a_remote_with_a_full_counter_carries(manual_clock: Clock) -> None:
    """The next timestamp after a full counter is in the next microsecond, and counts as a carry."""
    assert manual_clock.update(stamp(NOW_US + 5, MAX_LOGICAL, node=2)) == stamp(NOW_US + 6, 0, node=1)
    assert manual_clock.stats().carries == 1


def test_an_old_timestamp_is_always_accepted(manual_clock: Clock) -> None:
    """Only the future is limited."""
    for physical_us in (NOW_US - 10_000_000, 1, 0):
        before = manual_clock.last
        after = manual_clock.update(stamp(physical_us, MAX_LOGICAL, node=2))
        assert after.physical_us == NOW_US
        assert before is None or before < after


def test_the_drift_limit_does_not_creep(manual_clock: Clock) -> None:
    """Remote timestamps are compared with the source, never with timestamps that were merged before."""
    for _ in range(10):
        manual_clock.update(stamp(NOW_US + 500_000, 0, node=2))
    with pytest.raises(DriftError):
        manual_clock.update(stamp(NOW_US + 500_001, 0, node=2))


@pytest.mark.parametrize(
    "value",
    [
        None,
        5,
        (0, 0, 0, 0),
        object(),
        stamp(5).to_hex(),
        str(stamp(5)),
        bytes(stamp(5)),
        stamp(NOW_US).to_int(),
        stamp(5).to_datetime(),
        stamp(5).to_uuid(),
    ],
)
def test_only_a_timestamp_is_merged(value: Any, manual_clock: Clock) -> None:
    """Any other type is refused with a ``TypeError`` that lists the decoders, and the clock does not change."""
    ending = rf"not {type(value).__name__}\. To get a Timestamp, use Timestamp\.from_str"
    before = snapshot(manual_clock)
    for method in (manual_clock.update, manual_clock.offset_of):
        with pytest.raises(TypeError, match=f"^ts must be a Timestamp, {ending}"):
            method(value)
    if type(value) is not int:
        with pytest.raises(TypeError, match=f"^physical_us must be an int, {ending}"):
            Timestamp(value)
    assert snapshot(manual_clock) == before


def test_policy_and_trust_are_keywords(manual_clock: Clock) -> None:
    """Positional arguments after the timestamp are refused."""
    with pytest.raises(TypeError):
        manual_clock.update(stamp(NOW_US), "adopt")  # type: ignore[call-arg]
    with pytest.raises(TypeError):
        manual_clock.update(stamp(NOW_US), trust=True)  # type: ignore[call-arg]


def test_a_conversation_is_ordered(manual_source: ManualSource) -> None:
    """The timestamps of a chain of messages over three clocks increase, although one clock is an hour behind."""
    slow = Clock(node=3, source=ManualSource(start_us=NOW_US - 3_600_000_000), max_drift=None)
    clocks = [Clock(node=1, source=manual_source), Clock(node=2, source=manual_source), slow]
    chain = [clocks[0].now()]
    for step in range(1, 60):
        chain.append(clocks[step % 3].update(chain[-1]))
    assert chain == sorted(chain)
    assert len(set(chain)) == 60
