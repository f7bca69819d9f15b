"""The total order of timestamps, in every form, and arithmetic."""

from __future__ import annotations

import functools
import operator
from datetime import UTC, datetime, timedelta
from itertools import pairwise
from typing import Any

import pytest

from flocktime import EpochError, InvalidTimestamp, Timestamp
from tests.stamps import MAX_LOGICAL, MAX_NODE, MAX_PHYSICAL, NOW_US, stamp
from tests.vectors.reading import vectors

ORDER = [(row, Timestamp.from_hex(row["hex"])) for row in vectors("ordering.json")]
MICROSECOND = timedelta(microseconds=1)


def test_the_order_is_as_specified() -> None:
    """The rows of ``ordering.json`` increase strictly by all six comparisons."""
    stamps = [ts for _, ts in ORDER]
    assert sorted(stamps[::-1]) == stamps
    for i, a in enumerate(stamps):
        for j, b in enumerate(stamps):
            assert (a < b, a <= b, a == b, a != b, a >= b, a > b) == (i < j, i <= j, i == j, i != j, i >= j, i > j)


@pytest.mark.parametrize("form", ["to_bytes", "to_hex", "to_str", "to_json", "to_int"])
def test_every_form_sorts_like_the_value(form: str) -> None:
    """Bytes, texts and integers sort like the timestamps."""
    forms = [getattr(ts, form)() for _, ts in ORDER]
    assert sorted(reversed(forms)) == forms
    assert all(a < b for a, b in pairwise(forms))


def test_uuids_sort_within_an_epoch() -> None:
    """Within an epoch, UUIDs sort like the timestamps, as values, texts and bytes."""
    for epoch in range(16):
        uuids = [ts.to_uuid() for _, ts in ORDER if ts.epoch == epoch]
        for a, b in pairwise(uuids):
            assert a < b
            assert str(a) < str(b)
            assert a.bytes < b.bytes


def test_a_higher_field_outweighs_all_lower_ones() -> None:
    """The first field that differs decides: epoch, physical time, counter, node."""
    top = MAX_NODE
    assert stamp(0, 0, 0, 1) > stamp(MAX_PHYSICAL, MAX_LOGICAL, top, 0)
    assert stamp(1, 0, 0, 0) > stamp(0, MAX_LOGICAL, top, 0)
    assert stamp(0, 1, 0, 0) > stamp(0, 0, top, 0)
    assert stamp(0, 0, 1, 0) > stamp(0, 0, 0, 0)


@pytest.mark.parametrize("other", [0, 1.0, "", None, (0, 0, 0, 0), b"\0" * 16, object()])
def test_other_types_do_not_compare(other: Any) -> None:
    """No other type equals a timestamp or can be ordered with it, not even its own integer or bytes."""
    ts = Timestamp.MIN
    assert (ts == other) is False
    assert (ts != other) is True
    assert (other == ts) is False
    for compare in (operator.lt, operator.le, operator.gt, operator.ge):
        with pytest.raises(TypeError, match="not supported between instances"):
            compare(ts, other)


def test_ordering_with_a_datetime_names_the_remedy() -> None:
    """Equality raises nothing, and a subclass of ``datetime`` can decide itself."""
    ts, moment = Timestamp.MIN, Timestamp.MIN.to_datetime()
    assert (ts == moment, ts != moment) == (False, True)
    for compare in (operator.lt, operator.le, operator.gt, operator.ge):
        for pair in ((ts, moment), (moment, ts)):
            with pytest.raises(TypeError, match=r"ts\.to_datetime\(\)"):
                compare(*pair)

    class Latest(datetime):
        def __gt__(self, other: object) -> bool:
            return True

    assert operator.lt(ts, Latest(2026, 1, 1, tzinfo=UTC))


def test_comparisons_return_not_implemented() -> None:
    """The other type of a comparison can then decide."""
    for name in ("__eq__", "__lt__", "__le__", "__gt__", "__ge__", "__ne__", "__sub__", "__add__", "__radd__"):
        assert getattr(Timestamp.MIN, name)("other") is NotImplemented

    class Anything:
        def __eq__(self, other: object) -> bool:
            return True

        def __gt__(self, other: object) -> bool:
            return True

        __hash__ = object.__hash__

    assert Anything() == Timestamp.MIN
    assert Anything() > Timestamp.MIN


FOUR_THOUSAND = {
    "neighbours in three fields": lambda i: stamp(NOW_US + i // 256, i // 16 % 16, node=i % 16),
    "microseconds": lambda i: stamp(NOW_US + i),
    "milliseconds": lambda i: stamp(NOW_US + i * 1000),
    "seconds": lambda i: stamp(NOW_US + i * 1_000_000),
    "counters": lambda i: stamp(NOW_US, i),
    "nodes": lambda i: stamp(NOW_US, node=i),
    "epochs": lambda i: stamp(NOW_US, epoch=i),
}


@pytest.mark.parametrize("kind", FOUR_THOUSAND)
def test_hashes_spread_whatever_field_varies(kind: str) -> None:
    """Timestamps that differ in one field only have hashes that differ in their low bits, which a dictionary uses.

    4,096 random values reach 63 % of 4,096 slots, which are 2,589. If the hash did not depend on a field, all timestamps
    that differ only there would share one slot.
    """
    stamps = [FOUR_THOUSAND[kind](i) for i in range(4096)]
    assert len({hash(ts) for ts in stamps}) == 4096
    assert all(hash(Timestamp.from_bytes(ts.to_bytes())) == hash(ts) for ts in stamps)
    for bits, least in ((0, 2_300), (4, 2_300), (8, 2_300), (20, 1_600), (40, 1_600)):
        used = len({hash(ts) >> bits & 4095 for ts in stamps})
        assert used >= least, f"bits {bits} to {bits + 11}: {used} bins"


def test_a_difference_is_a_signed_timedelta() -> None:
    """Within an epoch ``a - b`` is the difference of the physical times."""
    a, b = stamp(NOW_US + 1_500_001, 3, node=1), stamp(NOW_US, 7, node=2)
    assert a - b == timedelta(seconds=1, microseconds=500_001)
    assert b - a == -(a - b)
    assert a - a == timedelta(0)
    assert stamp(MAX_PHYSICAL) - stamp(0) == timedelta(microseconds=MAX_PHYSICAL)
    assert stamp(0) - stamp(MAX_PHYSICAL) == timedelta(microseconds=-MAX_PHYSICAL)


@pytest.mark.parametrize(("left", "right"), [(0, 1), (1, 0), (0, 65_535)])
def test_no_difference_across_epochs(left: int, right: int) -> None:
    """A later timestamp of a higher epoch may have an earlier time, so there is no difference."""
    with pytest.raises(EpochError) as caught:
        _ = stamp(NOW_US, epoch=left) - stamp(NOW_US, epoch=right)
    assert str(caught.value) == (
        f"there is no time between timestamps of epochs {left} and {right}: physical times are comparable only within one epoch"
    )
    assert (caught.value.epoch, caught.value.proposed, caught.value.remote) == (left, right, None)


def test_adding_a_timedelta_moves_physical_time_alone() -> None:
    """The counter, the node and the epoch stay."""
    ts = stamp(NOW_US, 7, node=0x2A, epoch=3)
    later = stamp(NOW_US + 1_000_001, 7, node=0x2A, epoch=3)
    step = timedelta(seconds=1, microseconds=1)
    assert ts + step == step + ts == later
    assert later - step == ts
    assert ts + timedelta(0) == ts
    assert (later - ts) + ts == later


@pytest.mark.parametrize(
    "moved",
    [
        lambda: Timestamp.MIN - MICROSECOND,
        lambda: Timestamp.MIN + -MICROSECOND,
        lambda: Timestamp.MAX + MICROSECOND,
        lambda: Timestamp.MIN + timedelta.max,
        lambda: Timestamp.MAX + timedelta.max,
        lambda: Timestamp.MAX + timedelta.min,
        lambda: Timestamp.MIN - timedelta.min,
        lambda: Timestamp.MAX - timedelta.max,
    ],
)
def test_moving_beyond_the_ends_is_refused(moved: Any) -> None:
    """A result out of range is refused, and the error names the field."""
    with pytest.raises(InvalidTimestamp, match="physical_us must be from"):
        moved()


@pytest.mark.parametrize("other", [1, 1.0, "1", None, (1,)])
def test_nothing_else_can_be_added(other: Any) -> None:
    """A number has no unit, so it is neither added nor subtracted."""
    for operation in (operator.add, operator.sub):
        with pytest.raises(TypeError, match="unsupported operand"):
            operation(Timestamp.MIN, other)
        with pytest.raises(TypeError):
            operation(other, Timestamp.MIN)
    with pytest.raises(TypeError):
        functools.reduce(operator.add, [Timestamp.MIN, Timestamp.MIN])
