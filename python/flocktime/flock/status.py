"""The status of a flock member: plain numbers for people and JSON."""

from __future__ import annotations

from dataclasses import asdict, dataclass, field
from typing import Any, Final, Literal

from flocktime._backend import Clock, FlockMember
from flocktime._common.errors import NotReady
from flocktime._common.former import add_keys
from flocktime.flock._reference import FAR_US, JointStep, ReferenceStatus

__all__ = [
    "FlockState",
    "FlockStatus",
    "PeerStatus",
    "RefusedSender",
    "StateChange",
    "Suspect",
    "UtcEstimate",
    "Verdict",
    "in_us",
    "read_status",
]

FlockState = Literal[
    "alone", "joining", "undecided", "synchronised", "degraded", "monitoring", "detached", "stopped", "failed"
]
Verdict = Literal["silent", "listening", "good", "wrong"]

#: The error that the member reports while it knows none: an hour.
_UNKNOWN_ERROR_NS: Final = 3_600_000_000_000
#: A clock is wrong if it is farther from the flock than this and than so many gates, in addition to the error.
_WRONG_US: Final = 250.0
_WRONG_GATES: Final = 4.0


@dataclass(frozen=True, slots=True)
class PeerStatus:
    """One peer as this member sees it.

    Attributes:
        name: its address, or the name that ``header(to=...)`` was given.
        node: the node id of its clock; ``None`` until it has answered.
        origin: the number that stands for its name in votes; ``None`` likewise.
        state: the state that it reports; ``None`` likewise.
        offset_us: its clock minus this member's, microseconds; ``None`` while unknown.
        os_offset_us: its OS clock minus this member's clock, if that OS clock is wrong; else ``None``.
        error_us: error bound of the offset: half the round-trip delay, and more as the measurement ages.
        delay_us: shortest round-trip delay among recent measurements.
        rate_ppm: rate of its oscillator relative to this member's, parts per million; ``None`` while unknown.
        voted: whether it had a vote in the latest round.
        verdict: ``"good"``; ``"wrong"``: its clock, or the OS clock of its host, was too far from the flock for ten
            rounds, and it has not been right for long enough since (up to 40 rounds); ``"listening"``: heard, but
            without a vote yet; ``"silent"``: not heard lately.
        silent_rounds: rounds since the latest packet from it.
        oscillator_jumps: how often its oscillator, or this member's, has jumped.
    """

    name: str
    node: int | None
    origin: int | None
    state: FlockState | None
    offset_us: float | None
    os_offset_us: float | None
    error_us: float | None
    delay_us: float | None
    rate_ppm: float | None
    voted: bool
    verdict: Verdict
    silent_rounds: int
    oscillator_jumps: int

    @property
    def is_heard(self) -> bool:
        """Whether it was heard lately. A peer with a wrong clock keeps its verdict while it is silent."""
        return self.verdict != "silent" and self.offset_us is not None


@dataclass(frozen=True, slots=True)
class RefusedSender:
    """An address whose packets this member has refused.

    Attributes:
        address: the sender's address. Anyone can send packets, and may forge the address.
        reason: the name of the counter of its latest packet, such as ``"unknown_key"`` or ``"unauthenticated"`` (not
            signed).
        packets: the number of refused packets.
        silent_rounds: rounds since the latest of them.
    """

    address: str
    reason: str
    packets: int
    silent_rounds: int


@dataclass(frozen=True, slots=True)
class Suspect:
    """A peer whose clock may be wrong.

    Attributes:
        name: its address, or the name that ``header(to=...)`` was given.
        node: the node id of its clock.
        offset_us: its clock minus this member's, microseconds; ``None`` if it was not heard lately.
        os_offset_us: its OS clock minus this member's clock, if that OS clock is wrong; else ``None``. Even if the
            peer's timestamps follow the flock, other programs on its host use the wrong time.
    """

    name: str
    node: int
    offset_us: float | None
    os_offset_us: float | None = None

    def __str__(self) -> str:
        is_os_clock = self.os_offset_us is not None
        offset_us = self.os_offset_us if is_os_clock else self.offset_us
        distance = "not heard lately"
        if offset_us is not None:
            distance = f"{abs(offset_us) / 1e6:.6f} s {'behind' if offset_us < 0 else 'ahead'}"
        return f"{self.name} (node {self.node:012x}, {'OS clock ' if is_os_clock else ''}{distance})"


@dataclass(frozen=True, slots=True)
class UtcEstimate:
    """UTC minus the flock's time, in microseconds, according to most anchors (members whose OS clock counts as UTC)."""

    offset_us: float
    error_us: float


@dataclass(frozen=True, slots=True)
class StateChange:
    """A change of a member's state, or of the peers that it considers wrong.

    Attributes:
        serial: counts up from 1. A gap means that changes were dropped, because they came faster than the callback
            returned.
        state: the new state.
        wrong: the peers whose clock or OS clock is considered wrong from now on.
    """

    serial: int
    state: FlockState
    wrong: tuple[Suspect, ...]


@dataclass(frozen=True, slots=True)
class FlockStatus:
    """The status of a flock member at one instant. Offsets, errors and limits are in microseconds.

    Attributes:
        state: ``"alone"``: no peer was heard lately; ``"joining"``: not close to the others for long enough;
            ``"undecided"``: too few votes, or too far apart, to decide which clocks are right; ``"synchronised"``:
            within a millisecond of the flock for ten rounds; ``"degraded"``: its own clock is far from a quorum, so
            timestamps follow the quorum; ``"monitoring"``: measures only (``steer=False``); ``"detached"``: the copy in
            a forked child, where nothing runs; ``"stopped"``: closed; ``"failed"``: its thread has ended,
            ``io["failure"]`` says why.
        steering: whether the clock follows the flock. Before the first synchronisation it follows the OS clock.
        address: the address of its socket; ``None`` without one.
        name: its name.
        node: the node id of its clock.
        epoch: the epoch of its clock.
        origin: the number that stands for its name in votes; ``None`` in a forked child.
        max_drift_us: members within this distance of each other synchronise by themselves.
        time_us: the time that its clock reads, since 1970; ``None`` while ``now()`` raises ``NotReady``.
        timestamps_ahead_us: how far the latest timestamp is ahead of ``time_us``. More than a second means that the
            clock was ahead before, or has accepted timestamps from the future.
        round: rounds since the start.
        offset_us: the flock's mean minus this member's clock, in the latest round; ``None`` without voters.
        error_us: error bound of the distance to the flock; ``None`` while unknown.
        rate_ppm: correction of the oscillator's rate, parts per million.
        slew_ppm: further correction that removes the offset to the flock.
        utc_slew_ppm: further correction that moves the whole flock towards its reference.
        os_offset_us: the OS clock minus the flock's time; ``None`` without voters.
        utc: where UTC is; ``None`` without anchors.
        voters: peers with a vote in the latest round.
        quorum: whether there are at least three voters, most of them close together.
        gate_us: votes farther than this from the median do not count.
        suspects_itself: this member's clock is far from the flock, or its OS clock is far from both the flock and most OS clocks.
        peers: all known peers, the oldest first.
        counters: packets received, and what became of them.
        io: datagrams and bytes, the latest network error, the failure that ended the thread, and whether the process may not
            ask the kernel for the error of the OS clock (``kernel_clock_refused``).
        names: peers that were given by name, with the addresses that they resolved to.
        peers_error: why the latest call of a callable ``peers`` failed, or ``None``.
        refused: up to 16 senders of refused packets, each until one of its packets is accepted, or none has come for 60
            rounds.
        replaced_by: the process that publishes on the host page instead of this member, which was paused for too long.
        reference_us: real time minus the flock's time, according to the anchors or else the middle third of the OS clocks; 0
            within that third. ``None`` until there is a flock to compare.
        reference: where that comes from, and whether this member follows it; ``None`` likewise.
        step: the joint step that is under way, or ``None``.
    """

    state: FlockState
    steering: bool
    address: str | None
    name: str
    node: int
    epoch: int = 0
    origin: int | None = None
    max_drift_us: float = 500_000.0
    time_us: int | None = None
    timestamps_ahead_us: int = 0
    round: int = 0
    offset_us: float | None = None
    error_us: float | None = None
    rate_ppm: float = 0.0
    slew_ppm: float = 0.0
    utc_slew_ppm: float = 0.0
    os_offset_us: float | None = None
    utc: UtcEstimate | None = None
    voters: int = 0
    quorum: bool = False
    gate_us: float | None = None
    suspects_itself: bool = False
    peers: tuple[PeerStatus, ...] = ()
    counters: dict[str, int] = field(default_factory=dict)
    io: dict[str, Any] = field(default_factory=dict)
    names: tuple[dict[str, Any], ...] = ()
    peers_error: str | None = None
    replaced_by: int | None = None
    refused: tuple[RefusedSender, ...] = ()
    reference_us: float | None = None
    reference: ReferenceStatus | None = None
    step: JointStep | None = None

    @property
    def peers_heard(self) -> int:
        """The number of peers that were heard lately."""
        return sum(peer.is_heard for peer in self.peers)

    @property
    def wrong(self) -> tuple[Suspect, ...]:
        """The peers whose clock or OS clock this member considers wrong, without those that agree again."""
        return tuple(
            Suspect(peer.name, peer.node, peer.offset_us, peer.os_offset_us)
            for peer in self.peers
            if peer.verdict == "wrong" and peer.node is not None
            if not self._agrees(peer.offset_us, peer.os_offset_us, peer.error_us)
        )

    @property
    def _is_wrong(self) -> bool:
        """Whether this member's own clock or OS clock is wrong. Unlike ``suspects_itself``, it ends when they agree again."""
        return (self.suspects_itself or self.state == "degraded") and not self._agrees(0.0, self.os_offset_us)

    @property
    def _is_far_from_reference(self) -> bool:
        return self.reference_us is not None and abs(self.reference_us) > FAR_US

    @property
    def _os_median_us(self) -> float:
        """The median of the OS clocks minus the flock's time; 0 while it is unknown."""
        return 0.0 if self.reference is None else self.reference.os_median_us

    def _agrees(self, offset_us: float | None, os_offset_us: float | None, error_us: float | None = None) -> bool:
        """Whether a clock and its OS clock are now close to the others. Offsets are relative to this member's clock."""
        if self.offset_us is None or offset_us is None:
            return False
        limit_us = max(_WRONG_US, _WRONG_GATES * (self.gate_us or 0.0)) + (error_us or 0.0)
        os_us = 0.0 if os_offset_us is None else os_offset_us - self.offset_us
        is_os_right = min(abs(os_us), abs(os_us - self._os_median_us)) <= self.max_drift_us
        return is_os_right and abs(offset_us - self.offset_us) <= limit_us

    @property
    def duplicate_names(self) -> tuple[str, ...]:
        """Addresses of peers with this member's own name.

        All of them share one vote, so give each member its own name.
        """
        return tuple(
            peer.name for peer in self.peers if self.origin is not None and peer.origin == self.origin and peer.is_heard
        )

    @property
    def resolve_errors(self) -> tuple[str, ...]:
        """A message for each peer whose host name cannot be resolved."""
        return tuple(f"cannot resolve {name.get('name')}: {name['error']}" for name in self.names if name.get("error"))

    def distant_peers(self, limit_us: float | None = None) -> tuple[Suspect, ...]:
        """Peers farther away than a limit. They keep a member ``"undecided"``.

        Args:
            limit_us: microseconds; ``None``: ``max_drift_us``.
        """
        limit = self.max_drift_us if limit_us is None else limit_us
        return tuple(
            Suspect(peer.name, peer.node, peer.offset_us)
            for peer in self.peers
            if peer.node is not None and peer.offset_us is not None and abs(peer.offset_us) > limit
        )

    def as_dict(self) -> dict[str, Any]:
        """The same as dictionaries, lists, numbers and strings, for JSON."""
        wrong = [asdict(suspect) for suspect in self.wrong]
        return add_keys("FlockStatus", asdict(self) | {"wrong": wrong, "duplicate_names": list(self.duplicate_names)})


def in_us(duration_ns: float | None) -> float | None:
    """Nanoseconds as microseconds."""
    return None if duration_ns is None else duration_ns / 1e3


def read_status(
    member: FlockMember, name: str, clock: Clock, max_drift_us: float, peers_error: str | None = None
) -> FlockStatus:
    """The current status of a member and of the clock that follows it."""
    report = member.report()
    flock: dict[str, Any] | None = report["flock"]
    last = clock.last  # before the time, so that a pause between the two readings does not look like a lead
    try:
        time_us = member.source() // 1000
    except NotReady:
        time_us = None
    common = {
        "address": member.address,
        "name": name,
        "node": clock.node,
        "epoch": clock.epoch,
        "time_us": time_us,
        "max_drift_us": max_drift_us,
        "timestamps_ahead_us": 0 if last is None or time_us is None else max(0, last.physical_us - time_us),
        "io": report["io"],
        "names": tuple(report["names"]),
        "peers_error": peers_error,
        "replaced_by": report["replaced_by"],
    }
    if flock is None:  # a forked child
        return FlockStatus(state=report["status"], steering=False, **common)
    utc, voters = flock["utc"], flock["voters"]
    return FlockStatus(
        state=flock["state"] if report["status"] == "running" else report["status"],
        steering=flock["joined"] and flock["state"] != "monitoring",
        origin=flock["origin"],
        round=flock["round"],
        offset_us=in_us(flock["offset_ns"]) if voters else None,
        error_us=None if flock["error_ns"] >= _UNKNOWN_ERROR_NS else flock["error_ns"] / 1e3,
        rate_ppm=flock["rate"] * 1e6,
        slew_ppm=flock["slew"] * 1e6,
        utc_slew_ppm=flock["utc_slew"] * 1e6,
        os_offset_us=in_us(flock["os_offset_ns"]) if voters else None,
        utc=None if utc is None else UtcEstimate(utc[0] / 1e3, utc[1] / 1e3),
        voters=voters,
        quorum=flock["quorum"],
        gate_us=in_us(flock["gate_ns"]),
        suspects_itself=flock["suspects_itself"],
        peers=tuple(PeerStatus(**peer) for peer in flock["peers"]),
        counters=flock["counters"],
        refused=tuple(RefusedSender(**sender) for sender in flock["refused"]),
        reference_us=flock["reference_us"],
        reference=None if flock["reference"] is None else ReferenceStatus(**flock["reference"]),
        step=None if flock["step"] is None else JointStep(**flock["step"]),
        **common,
    )
