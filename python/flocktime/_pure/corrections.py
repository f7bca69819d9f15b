"""The pure function ``correction`` calculates how a flock member corrects its clock each second."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from datetime import timedelta
from typing import TYPE_CHECKING, Final

from flocktime._common.arguments import checked_bool, seconds_us

if TYPE_CHECKING:
    from flocktime._common.corrections import Correction

#: The minimum number of votes that ``correction`` needs to step a clock. With fewer votes, it can only slew the clock.
QUORUM: Final = 3
INFINITE: Final = float("inf")


def correction(
    votes: Iterable[tuple[float, float, float | None]],
    *,
    rate_ppm: float = 0.0,
    synchronised: bool = True,
    os_offset_us: float = 0.0,
    max_drift: float | timedelta = 0.5,
) -> Correction:
    """Calculate how to correct a clock, given its offsets to its peers. Each flock member does this once per second.

    The offset is the mean of the clocks that are close to the median, so a minority of wrong clocks has little influence::

        m      = median of 0 (this clock) and the offsets of the votes
        gate   = 3 * 1.4826 * median distance from m; at least 50 µs, at most 1 ms
        offset = mean of the clocks within the gate around m
        slew   = 0.3 * offset per second, at most 500 ppm
        rate   = rate + 0.1 * (mean rate of the clocks - rate), at most 200 ppm

    The gate is an outlier threshold (the Hampel identifier, 1974). Averaging within it follows approximate agreement (Dolev et
    al. 1986). The gate is widened to include three in five clocks if they lie within 250 µs of m.

    A clock that has never been synchronised uses wider limits, and is stepped if it is more than 1 ms off. A synchronised clock
    is never stepped back. It is stepped forward only if it is more than 128 ms behind and its OS clock agrees with the quorum.

    Args:
        votes: One tuple ``(offset_us, error_us, rate_ppm)`` per peer. ``offset_us`` is the peer's clock minus this clock, and
            ``error_us`` is the error bound of that offset. ``rate_ppm`` is how much faster the peer's clock runs than this
            oscillator, or ``None`` if that is unknown.
        rate_ppm: This clock's current rate correction, in parts per million.
        synchronised: Whether this clock has been synchronised before.
        os_offset_us: The OS clock minus this clock.
        max_drift: The drift limit, in seconds. Clocks that are further apart than this are considered to disagree.

    Returns:
        A ``Correction`` with the step, the slew until the next round, the new rate, and which votes were outliers.

    Raises:
        ValueError: An argument is out of range. Offsets are limited to 100 years.
        TypeError: An argument has the wrong type.

    >>> peers = [(850.0, 60.0, None), (900.0, 55.0, None), (870.0, 80.0, None), (-3.6e9, 70.0, None)]  # one is an hour behind
    >>> result = correction(peers)
    >>> round(result.offset_us), round(result.slew_ppm), result.outside
    (873, 262, (False, False, False, True))
    """
    from flocktime._common.corrections import MAX_OFFSET_US, MAX_RATE_PPM, Correction, checked_number, checked_votes

    known = checked_votes(votes)
    own_rate = checked_number("rate_ppm", rate_ppm, -MAX_RATE_PPM, MAX_RATE_PPM) / 1e6
    synchronised = checked_bool("synchronised", synchronised)
    os_offset_ns = checked_number("os_offset_us", os_offset_us, -MAX_OFFSET_US, MAX_OFFSET_US) * 1e3
    limit_ns = seconds_us("max_drift", max_drift) * 1e3

    offsets = [offset_us * 1e3 for offset_us, _, _ in known]
    offsets.append(0.0)
    middle, gate = _flock_gate(offsets, synchronised, limit_ns)
    outside = tuple(abs(offset - middle) > gate for offset in offsets[:-1])
    near = sum(abs(offset - middle) <= limit_ns for offset in offsets)
    majority = 2 * near > len(offsets)
    quorum = len(known) >= QUORUM and majority
    # If two clocks, or two equal halves of a flock, disagree, we cannot tell which side is wrong. A majority of two out of
    # three is enough only if this clock has been synchronised before.
    few = len(known) < QUORUM
    undecided = near < len(offsets) and not (synchronised and majority) if few else not majority

    offset = jump = slew = 0.0
    if not undecided:
        offset = _mean(offsets, middle, gate)
        os_agrees = abs(os_offset_ns - middle) <= limit_ns
        may_jump = quorum and (not synchronised or (offset > 0.0 and os_agrees))
        if may_jump and abs(offset) > (128e6 if synchronised else 1e6):
            jump = offset
        else:
            fastest = 500e-6 if synchronised else 0.05
            slew = min(max(0.3 * offset / 1e9, -fastest), fastest)
        own_rate = _agreed_rate([rate / 1e6 for _, _, rate in known if rate is not None], own_rate, synchronised)
    errors = sorted(error_us * 1e3 for (_, error_us, _), out in zip(known, outside, strict=True) if not out)
    error = abs(offset) + _median(errors)
    return Correction(
        offset / 1e3, jump / 1e3, slew * 1e6, own_rate * 1e6, middle / 1e3, gate / 1e3, error / 1e3, quorum, undecided, outside
    )  # fmt: skip


def _flock_gate(offsets: Sequence[float], synchronised: bool, limit_ns: float) -> tuple[float, float]:
    """Return the median offset and the gate. A clock is an outlier if its distance from the median exceeds the gate.

    If there are too few clocks for a useful median, return 0 (this clock's own offset) and the drift limit.
    """
    if len(offsets) < (QUORUM if synchronised else QUORUM + 1):
        return 0.0, limit_ns
    if synchronised:
        return _gate(offsets, 50e3, 1e6, reach=250e3, tie=1e6)
    return _gate(offsets, 50e3, limit_ns, reach=INFINITE, tie=INFINITE)


def _gate(values: Sequence[float], narrowest: float, widest: float, *, reach: float, tie: float) -> tuple[float, float]:
    """Return the median of ``values``, and an outlier threshold (the gate) around it.

    The gate starts as three standard deviations, estimated from the median distance. It is then widened to include three in five
    values, but this widening stops at ``reach``. Widening keeps the halves of a flock from treating each other as outliers after
    a partition. Finally, the gate is clamped between ``narrowest`` and ``widest``.

    An even number of values has two middle values. The value closer to zero is used as the median. However, if the two are more
    than ``tie`` apart, the larger value is used.
    """
    ordered = sorted(values)
    lower, upper = ordered[(len(ordered) - 1) // 2], ordered[len(ordered) // 2]
    middle = lower if abs(lower) <= abs(upper) and upper - lower <= tie else upper
    distances = sorted(abs(value - middle) for value in values)
    deviation = 3.0 * 1.4826 * _median(distances)
    most = 1.2 * distances[int(len(distances) * 0.6)]
    return middle, min(max(deviation, min(most, reach), narrowest), widest)


def _mean(values: Sequence[float], middle: float, gate: float) -> float:
    """Return the mean of the values that are within ``gate`` of ``middle``. ``middle`` must be one of the values."""
    total, count = 0.0, 0  # sum() compensates for rounding errors, and would differ from the compiled backend
    for value in values:
        if abs(value - middle) <= gate:
            total += value - middle
            count += 1
    return middle + total / count


def _agreed_rate(rates: list[float], own: float, synchronised: bool) -> float:
    """Return this clock's new rate correction, by moving its current correction ``own`` towards the flock's mean rate."""
    if not rates:
        return own
    rates.append(own)
    agreed = _mean(rates, *_gate(rates, 2e-6, 100e-6, reach=INFINITE, tie=INFINITE))
    # The correction decays by 1e-5 of its value per round, so that the flock's rate stays near its oscillators' natural rate.
    towards = own + (0.1 if synchronised else 0.5) * (agreed - own) - 1e-5 * own
    return min(max(towards, -200e-6), 200e-6)


def _median(ordered: Sequence[float]) -> float:
    """Return the median of a sorted sequence, or 0.0 if the sequence is empty."""
    half = len(ordered) // 2
    if not ordered:
        return 0.0
    return ordered[half] if len(ordered) % 2 else (ordered[half - 1] + ordered[half]) / 2.0
