"""A second implementation of the clock's rules, with one integer, ``physical * 4096 + logical``, as its state.

Each decision is a small method, so that ``mutants.py`` can replace one at a time.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from flocktime import DriftError, EpochError, NodeCollision, Timestamp
from flocktime.testing import ManualSource
from tests.stamps import HORIZON_US, MAX_EPOCH, stamp

MINUTE_NS = 60_000_000_000
COUNTED = (
    "carries", "refused_drift", "refused_epoch", "refused_collision", "adopted_beyond_limit", "ignored", "clamped",
    "collisions_adopted", "epochs_adopted", "epochs_advanced", "resets",
)  # fmt: skip

State = tuple[int, int]  # epoch, word


class ModelClock:
    """The rules of a clock on a manual source."""

    def __init__(
        self,
        *,
        source: ManualSource,
        node: int,
        max_drift_us: int | None = 500_000,
        on_drift: str = "reject",
        on_collision: str = "reject",
        last: Timestamp | None = None,
        epoch: int = 0,
    ) -> None:
        self.source, self.node, self.max_drift_us = source, node, max_drift_us
        self.on_drift, self.on_collision = on_drift, on_collision
        self.state: State = (epoch, 0)
        if last is not None:
            self.state = max(self.state, (last.epoch, _word(last)))
        self.begun = last is not None
        self.is_told = last is not None or epoch > 0
        self.issued_only_on_the_side = False
        self.started_ns = self.monotonic_ns()
        self.stepped_ns: int | None = None
        self.counts = dict.fromkeys(COUNTED, 0)

    # What a user calls.

    def now(self) -> Timestamp:
        return self.issue(self.state, self.reading())

    def _now_automatic(self) -> Timestamp:
        only_on_the_side = self.issued_only_on_the_side or not self.is_guarded()
        issued = self.now()
        self.issued_only_on_the_side = only_on_the_side
        return issued

    def now_many(self, n: int) -> list[Timestamp]:
        return [self.now() for _ in range(n)]

    def update(self, ts: Timestamp, *, on_drift: str | None = None, trusted: bool = False) -> Timestamp:
        return self.update_many([ts], on_drift=on_drift, trusted=trusted)

    def update_many(
        self, timestamps: Iterable[Timestamp], *, on_drift: str | None = None, trusted: bool = False
    ) -> Timestamp:
        physical, policy = self.reading(), on_drift or self.on_drift
        merged, counted = self.fold(list(timestamps), physical, policy, trusted)
        for name in counted:
            self.counts[name] += 1
        if merged[0] > self.state[0]:
            self.counts["epochs_adopted"] += 1
            if not trusted and self.is_guarded():
                in_advance = merged[0] - self.state[0] - 1
                self.stepped_ns = self.monotonic_ns() + in_advance * MINUTE_NS
        return self.received(merged, physical)

    def advance_epoch(self, reason: str, *, force: bool = False) -> Timestamp:
        epoch = self.state[0]
        if epoch == MAX_EPOCH or not force:
            raise EpochError("refused", epoch=epoch, proposed=epoch + 1)
        self.counts["epochs_advanced"] += 1
        physical = self.reading()
        return self.issue((epoch + 1, self.start_over(physical)), physical)

    def reset(self, reason: str) -> Timestamp:
        self.counts["resets"] += 1
        self.node = self.node % 2**47 + 1
        physical = self.reading()
        return self.issue((self.state[0], self.start_over(physical)), physical)

    @property
    def epoch(self) -> int:
        return self.state[0]

    @property
    def last(self) -> Timestamp | None:
        return None if self.state[1] == 0 and not self.begun else self.stamped(self.state)

    # The decisions.

    def reading(self) -> int:
        """Whole microseconds, within what a timestamp can hold."""
        return max(0, min(self.source() // 1000, HORIZON_US))

    def monotonic_ns(self) -> int:
        """The time that limits steps of the epoch."""
        return self.source.monotonic_ns()

    def tick(self, word: int, physical: int) -> int:
        """One more, or the reading if that is later."""
        return max(word + 1, physical * 4096)

    def start_over(self, physical: int) -> int:
        """The state after ``advance_epoch`` and ``reset``."""
        return physical * 4096

    def issue(self, merged: State, physical: int) -> Timestamp:
        """The tick after each merge."""
        word = self.tick(merged[1], physical)
        self.counts["carries"] += word % 4096 == 0 and word // 4096 > physical
        self.state, self.begun = (merged[0], word), True
        self.issued_only_on_the_side = False
        return self.stamped(self.state)

    def received(self, merged: State, physical: int) -> Timestamp:
        """A receive event ticks like any other."""
        return self.issue(merged, physical)

    def stamped(self, state: State) -> Timestamp:
        """A state as a timestamp of this clock."""
        return stamp(state[1] // 4096, state[1] % 4096, self.node, state[0])

    def fold(self, remotes: Sequence[Timestamp], physical: int, policy: str, trusted: bool) -> tuple[State, list[str]]:
        """Merge all timestamps, and keep nothing unless all are accepted."""
        merged, counted = self.state, []
        for remote in remotes:
            merged, name = self.merge(merged, remote, physical, policy, trusted)
            if name:
                counted.append(name)
        return merged, counted

    def merge(
        self, state: State, remote: Timestamp, physical: int, policy: str, trusted: bool
    ) -> tuple[State, str | None]:
        """Merge one remote timestamp or refuse it."""
        theirs, counted = (remote.epoch, self.their_word(remote)), None
        if self.is_older_epoch(theirs, state):
            return state, None
        if remote.physical_us > HORIZON_US or self.is_beyond(remote.physical_us, physical):
            if policy == "reject" or remote.physical_us > HORIZON_US:
                self.refuse("refused_drift")
                raise DriftError("refused", remote=remote)
            if policy == "ignore":
                return self.ignored(state, theirs), "ignored"
            if policy == "clamp":
                theirs = (remote.epoch, self.clamped(physical))
            counted = "clamped" if policy == "clamp" else "adopted_beyond_limit"
        if theirs[0] > state[0] and not trusted and not self.may_rise(theirs[0]):
            self.refuse("refused_epoch")
            raise EpochError("refused", remote=remote, epoch=self.state[0], proposed=theirs[0])
        if remote.node == self.node and self.is_collision(theirs, state):
            if self.on_collision == "reject":
                self.refuse("refused_collision")
                raise NodeCollision("refused", remote=remote, last=self.stamped(state))
            counted = "collisions_adopted"
        return self.larger(state, theirs), counted

    def their_word(self, remote: Timestamp) -> int:
        """Time and counter of the remote timestamp."""
        return _word(remote)

    def is_older_epoch(self, theirs: State, state: State) -> bool:
        """Timestamps of an older epoch are not merged."""
        return theirs[0] < state[0]

    def is_beyond(self, their_physical: int, physical: int) -> bool:
        """Whether the timestamp is beyond the drift limit, which is inclusive."""
        return self.max_drift_us is not None and their_physical - physical > self.max_drift_us

    def clamped(self, physical: int) -> int:
        """The limit itself."""
        return (physical + (self.max_drift_us or 0)) * 4096

    def ignored(self, state: State, theirs: State) -> State:
        """``ignore`` keeps the state."""
        return state

    def is_guarded(self) -> bool:
        """Only a clock without a timestamp and without a given epoch is exempt from the rate limit."""
        return self.begun or self.is_told

    def is_joining(self) -> bool:
        """The clock is in its first minute, and only the library has issued its timestamps."""
        return self.issued_only_on_the_side and self.monotonic_ns() - self.started_ns < MINUTE_NS

    def may_rise(self, proposed: int) -> bool:
        """Whether an untrusted timestamp may raise the epoch. An unused clock joins an epoch up to 1,440."""
        if self.is_guarded():
            return self.may_step(proposed)
        return proposed <= 1_440

    def may_step(self, proposed: int) -> bool:
        """The epoch may rise by one, a minute after the latest untrusted step, or up to 15 while the clock joins."""
        if self.is_joining():
            return proposed <= 15
        return proposed == self.state[0] + 1 and self.minute_has_passed()

    def minute_has_passed(self) -> bool:
        """Whether the latest untrusted step is a minute ago."""
        return self.stepped_ns is None or self.monotonic_ns() - self.stepped_ns >= MINUTE_NS

    def is_collision(self, theirs: State, state: State) -> bool:
        """The timestamp has this node and is greater than the state."""
        return theirs > state

    def larger(self, state: State, theirs: State) -> State:
        """The maximum; a higher epoch comes with its own time."""
        return max(state, theirs)

    def refuse(self, counter: str) -> None:
        """Only the counter changes."""
        self.counts[counter] += 1


def _word(ts: Timestamp) -> int:
    return ts.physical_us * 4096 + ts.logical
