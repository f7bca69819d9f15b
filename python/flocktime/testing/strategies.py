"""Hypothesis strategies for timestamps, time sources and clocks.

They favour edge cases: a logical counter at its maximum, the earliest and latest times, and values that differ in one field.

>>> from hypothesis import given
>>> @given(timestamps())
... def test_my_column_keeps_timestamps(timestamp):
...     assert Timestamp.from_bytes(timestamp.to_bytes()) == timestamp
>>> test_my_column_keeps_timestamps()
"""

from __future__ import annotations

from datetime import timedelta
from typing import Final

from hypothesis import strategies as st

from flocktime import Clock, Timestamp
from flocktime._backend import ManualSource, SkewedSource

__all__ = ["LAST_USABLE_US", "clocks", "manual_sources", "nodes", "skewed_sources", "timestamps"]

_MAX_NODE: Final = Timestamp.MAX.node

#: The latest physical time that a clock accepts, in microseconds since 1970. It is one day before ``Timestamp.MAX``.
LAST_USABLE_US: Final = Timestamp.MAX.physical_us - 86_400_000_000

#: Ordinary times.
_USUAL_US: Final = (1_700_000_000_000_000, 1_900_000_000_000_000)


def nodes() -> st.SearchStrategy[int]:
    """Generate 48-bit node ids, favouring extreme values and a few small values that often repeat."""
    return st.one_of(st.sampled_from([0, 1, 2, 3, _MAX_NODE]), st.integers(0, _MAX_NODE))


def timestamps(
    min_value: Timestamp = Timestamp.MIN,
    max_value: Timestamp = Timestamp.MAX,
    *,
    epochs: st.SearchStrategy[int] | None = None,
    nodes: st.SearchStrategy[int] | None = None,
) -> st.SearchStrategy[Timestamp]:
    """Generate timestamps from ``min_value`` to ``max_value``, inclusive.

    Clocks reject timestamps in the last 24 hours of the format's range, in 2112. If you pass the timestamps to a clock, use
    ``max_value=Timestamp(LAST_USABLE_US)``, which also keeps them in epoch 0. The drift limit still applies, unless the clock has
    ``max_drift=None``. The generated node ids are often small, so they can equal the clock's own id. A clock with ``node=1``,
    such as ``manual_clock``, may therefore raise ``NodeCollision``.

    Args:
        min_value: The smallest timestamp to generate.
        max_value: The largest timestamp to generate. A clock accepts at most ``Timestamp(LAST_USABLE_US, 4095, node=...)``.
        epochs: A strategy for epochs. By default, most epochs are 0.
        nodes: A strategy for node ids. The default is like ``nodes()``.

    Raises:
        ValueError: ``min_value`` is greater than ``max_value``.
    """
    if min_value > max_value:
        raise ValueError(f"min_value {min_value} is greater than max_value {max_value}")

    fields = {
        "epoch": (epochs, (0, 0)),
        "physical_us": (None, _USUAL_US),
        "logical": (None, (0, 3)),
        "node": (nodes, (0, 3)),
    }

    @st.composite
    def build(draw: st.DrawFn) -> Timestamp:
        found: dict[str, int] = {}
        on_floor = on_ceiling = True  # whether all fields so far are those of the smallest or largest one
        for name, (given, usual) in fields.items():
            low = getattr(min_value, name) if on_floor else 0
            high = getattr(max_value if on_ceiling else Timestamp.MAX, name)
            found[name] = draw(_within(low, high, given, usual=usual))
            on_floor, on_ceiling = on_floor and found[name] == low, on_ceiling and found[name] == high
        return Timestamp(**found)

    return build()


def manual_sources(
    min_us: int = 0,
    max_us: int = LAST_USABLE_US,
) -> st.SearchStrategy[ManualSource]:
    """Generate ``ManualSource`` objects that start between ``min_us`` and ``max_us`` (microseconds since 1970, inclusive)."""
    return st.builds(ManualSource, start_us=_within(min_us, max_us, None, usual=_USUAL_US))


def skewed_sources(
    sources: st.SearchStrategy[ManualSource] | None = None,
    *,
    max_offset: float | timedelta = 1.0,
    max_ppm: float = 500.0,
) -> st.SearchStrategy[SkewedSource]:
    """Generate ``SkewedSource`` objects.

    Args:
        sources: A strategy for the base sources. The default generates manual sources.
        max_offset: The largest offset in either direction, in seconds or as a ``timedelta``.
        max_ppm: The largest rate error in either direction, in parts per million.
    """
    seconds = max_offset.total_seconds() if isinstance(max_offset, timedelta) else max_offset
    return st.builds(
        SkewedSource,
        st.floats(-seconds, seconds),
        st.floats(-max_ppm, max_ppm),
        source=manual_sources(*_USUAL_US) if sources is None else sources,
    )


def clocks(
    *,
    sources: st.SearchStrategy[ManualSource] | st.SearchStrategy[SkewedSource] | None = None,
    nodes: st.SearchStrategy[int] | None = None,
    max_drifts: st.SearchStrategy[float | None] | None = None,
    on_drift: str = "reject",
    last: st.SearchStrategy[Timestamp | None] | None = None,
) -> st.SearchStrategy[Clock]:
    """Generate clocks whose time sources stand still.

    Each argument provides the matching argument of ``Clock``. A clock does not expose its source, so to move time in a test,
    draw a source first and pass ``sources=st.just(source)``.
    """
    drifts = st.sampled_from([None, 0.0, 0.000_001, 0.5, 10.0]) if max_drifts is None else max_drifts
    return st.builds(
        Clock,
        source=manual_sources(*_USUAL_US) if sources is None else sources,
        node=_within(0, _MAX_NODE, nodes, usual=(0, 3)),
        max_drift=drifts,
        on_drift=st.just(on_drift),
        last=st.none() if last is None else last,
    )


def _within(
    low: int, high: int, given: st.SearchStrategy[int] | None, *, usual: tuple[int, int]
) -> st.SearchStrategy[int]:
    """The given strategy within the bounds; without one extreme, usual and arbitrary values."""
    if given is not None:
        return given.filter(lambda value: low <= value <= high)
    choices = [st.sampled_from(sorted({low, high})), st.integers(low, high)]
    inner_low, inner_high = max(low, usual[0]), min(high, usual[1])
    if inner_low <= inner_high:
        choices.insert(0, st.integers(inner_low, inner_high))
    return st.one_of(choices)
