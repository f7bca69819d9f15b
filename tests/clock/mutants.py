"""Clocks with one plausible mistake each. The laws must catch every one."""

from __future__ import annotations

from collections.abc import Sequence

from flocktime import Timestamp
from tests.clock.clock_model import ModelClock, State


class ResetsOnEqualReading(ModelClock):
    """``>=`` for ``>`` in tick: an equal reading resets the counter."""

    def tick(self, word: int, physical: int) -> int:
        return physical * 4096 if physical >= word // 4096 else word + 1


class FollowsTheSourceBack(ModelClock):
    """The clock uses the reading although it is behind."""

    def tick(self, word: int, physical: int) -> int:
        return word + 1 if physical == word // 4096 else physical * 4096


class LosesTheCarry(ModelClock):
    """A full counter wraps around within the microsecond."""

    def tick(self, word: int, physical: int) -> int:
        if physical * 4096 > word or word % 4096 != 4095:
            return super().tick(word, physical)
        return word - 4095


class NeverReads(ModelClock):
    """The clock only counts and ignores the source."""

    def tick(self, word: int, physical: int) -> int:
        return word + 1 if word else physical * 4096


class NoTickOnReceive(ModelClock):
    """The result equals the received timestamp."""

    def received(self, merged: State, physical: int) -> Timestamp:
        self.state, self.begun = (merged[0], max(merged[1], physical * 4096)), True
        return self.stamped(self.state)


class IgnoresTheRemoteCounter(ModelClock):
    """Only the remote time is merged."""

    def their_word(self, remote: Timestamp) -> int:
        return remote.physical_us * 4096


class ForgetsItself(ModelClock):
    """Within an epoch the remote timestamp replaces the state."""

    def larger(self, state: State, theirs: State) -> State:
        return theirs


class ForgetsTheRemote(ModelClock):
    """``update`` only ticks."""

    def larger(self, state: State, theirs: State) -> State:
        return state


class KeepsItsTimeInAHigherEpoch(ModelClock):
    """A higher epoch keeps the larger of both times, so that a wrong future survives it."""

    def larger(self, state: State, theirs: State) -> State:
        return (max(state[0], theirs[0]), max(state[1], theirs[1]))


class IgnoresHigherEpochs(ModelClock):
    """The epoch never changes."""

    def larger(self, state: State, theirs: State) -> State:
        return (state[0], max(state[1], theirs[1]))


class MergesOlderEpochs(ModelClock):
    """The time of an older epoch, which was corrected, comes back."""

    def is_older_epoch(self, theirs: State, state: State) -> bool:
        return False

    def larger(self, state: State, theirs: State) -> State:
        return (max(state[0], theirs[0]), theirs[1] if theirs[0] > state[0] else max(state[1], theirs[1]))


class DriftAgainstReceived(ModelClock):
    """Drift is measured against merged timestamps, so that the limit creeps."""

    def is_beyond(self, their_physical: int, physical: int) -> bool:
        return super().is_beyond(their_physical, max(physical, self.state[1] // 4096))


class DriftExclusive(ModelClock):
    """``>=`` for ``>``: a timestamp exactly at the limit is refused."""

    def is_beyond(self, their_physical: int, physical: int) -> bool:
        return self.max_drift_us is not None and their_physical - physical >= self.max_drift_us


class DriftIntoThePast(ModelClock):
    """Old timestamps are refused as well."""

    def is_beyond(self, their_physical: int, physical: int) -> bool:
        return self.max_drift_us is not None and abs(their_physical - physical) > self.max_drift_us


class NoDriftLimit(ModelClock):
    """Every timestamp is merged."""

    def is_beyond(self, their_physical: int, physical: int) -> bool:
        return False


class RefusesTooLate(ModelClock):
    """The clock ticks before it refuses."""

    def refuse(self, counter: str) -> None:
        super().refuse(counter)
        self.state = (self.state[0], self.state[1] + 1)


class KeepsHalfABatch(ModelClock):
    """The timestamps before the refused one stay merged."""

    def fold(self, remotes: Sequence[Timestamp], physical: int, policy: str, trusted: bool) -> tuple[State, list[str]]:
        counted: list[str] = []
        for remote in remotes:
            self.state, name = self.merge(self.state, remote, physical, policy, trusted)
            counted += [name] if name else []
        return self.state, counted


class IgnoreAdopts(ModelClock):
    """``ignore`` counts the timestamp, but merges it."""

    def ignored(self, state: State, theirs: State) -> State:
        return max(state, theirs)


class ClampsToItsReading(ModelClock):
    """``clamp`` merges nothing beyond the reading."""

    def clamped(self, physical: int) -> int:
        return physical * 4096


class UnguardedEpochs(ModelClock):
    """One message can raise the epoch to 65535."""

    def may_step(self, proposed: int) -> bool:
        return True


class JumpsAfterAMinute(ModelClock):
    """After a minute the epoch may rise by any number."""

    def may_step(self, proposed: int) -> bool:
        return self.minute_has_passed()


class StepsWithoutAMinute(ModelClock):
    """The epoch rises by one with each message."""

    def minute_has_passed(self) -> bool:
        return True


class MinuteOfWallTime(ModelClock):
    """Setting the wall clock ends the minute."""

    def monotonic_ns(self) -> int:
        return self.source()


class RefusalsSpendTheMinute(ModelClock):
    """A refused step starts the minute."""

    def refuse(self, counter: str) -> None:
        super().refuse(counter)
        self.stepped_ns = self.monotonic_ns()


class NewcomersAreBound(ModelClock):
    """A new clock cannot join a cluster in a higher epoch."""

    def __init__(self, **options: object) -> None:
        super().__init__(**options)  # type: ignore[arg-type]
        self.begun = True


class NeverBegins(ModelClock):
    """The clock counts as new for its whole life."""

    def issue(self, merged: State, physical: int) -> Timestamp:
        result = super().issue(merged, physical)
        self.begun = False
        return result


class OverlooksCollisions(ModelClock):
    """A second clock with the same node is not noticed."""

    def is_collision(self, theirs: State, state: State) -> bool:
        return False


class CollidesWithItself(ModelClock):
    """``>=`` for ``>``: the clock refuses its own latest timestamp."""

    def is_collision(self, theirs: State, state: State) -> bool:
        return theirs >= state


class OperatorKeepsTheFuture(ModelClock):
    """``advance_epoch`` and ``reset`` continue from the wrong time."""

    def start_over(self, physical: int) -> int:
        return max(physical * 4096, self.state[1])


MUTANTS: tuple[type[ModelClock], ...] = tuple(
    kind
    for kind in globals().values()
    if isinstance(kind, type) and issubclass(kind, ModelClock) and kind is not ModelClock
)
