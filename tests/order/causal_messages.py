"""Version vectors for tests, and ways to empty a ``CausalBuffer``."""

from __future__ import annotations

from typing import Any

from hypothesis import strategies as st

from flocktime.order import (
    CausalBuffer,
    Delivery,
    VersionVector,
)


def past(**positions: int) -> VersionVector:
    return VersionVector(positions)


def take(buffer: CausalBuffer, now: float = 0.0) -> Delivery:
    """The next delivery, which must exist."""
    delivery = buffer.pop(now)
    assert delivery is not None
    return delivery


def handle_all(buffer: CausalBuffer, now: float = 0.0) -> list[Any]:
    """Pop and apply everything that can go, and return the messages."""
    handled = []
    while (delivery := buffer.pop(now)) is not None:
        handled.append(delivery.message)
        buffer.done(delivery)
    return handled


few_names = st.sampled_from(["a", "a#1", "a#2", "b", "b#1"])
small = st.dictionaries(few_names, st.integers(1, 4)).map(VersionVector)


def holds(vector: VersionVector) -> set[tuple[str, int]]:
    """All messages that a vector covers, if messages 1 to 4 exist in each of two lanes of the logs a and b."""
    return {
        (lane, number)
        for lane in ("a#1", "a#2", "b#1", "b#2")
        for number in range(1, 5)
        if number <= max(vector.get(lane, 0), vector.get(lane[0], 0))
    }


class Counted(str):
    """A name that counts how often any of them is compared or examined."""

    __slots__ = ()
    steps = 0
    __hash__ = str.__hash__

    def __eq__(self, other: object) -> bool:
        Counted.steps += 1
        return str.__eq__(self, other)

    def partition(self, separator: str) -> Any:  # type: ignore[override]
        Counted.steps += 1
        return str.partition(self, separator)
