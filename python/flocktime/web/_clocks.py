"""The clocks of a flock as rows of the live page, each compared with the flock."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection
from dataclasses import dataclass, replace
from typing import Final, Literal

from flocktime._common.quoting import printable
from flocktime.flock._os_clocks import distant_os_clocks
from flocktime.flock._problems import is_stuck
from flocktime.flock.status import FlockStatus, PeerStatus

ClockState = Literal["wrong", "differs", "cannot tell", "agrees", "no vote", "silent", "not polled"]
#: A member polls at most this many peers in turn. It is ``Settings::view`` in the core.
_PARTNERS: Final = 16
_SPACE: Final = "\N{NO-BREAK SPACE}"
_UNITS: Final = ((31_557_600e6, "year"), (86_400e6, "day"), (3600e6, "h"), (60e6, "min"), (1e6, "s"), (1e3, "ms"))


@dataclass(frozen=True, slots=True)
class ClockRow:
    """One clock.

    Attributes:
        key: the peer's name in the status; empty for this member.
        name: a name for people.
        offset_us: its time minus the flock's, microseconds; ``None``: unknown.
        error_us: error bound of the offset; ``None``: unknown.
        state: ``"differs"``: it is far from this member's clock, and it is undecided which of them is right.
            ``"cannot tell"``: its clock agrees, but its timestamps may be in the future.
            ``"not polled"``: it is not heard, because this member is polling other peers of a large flock.
        is_os_clock: whether the offset belongs to the member's OS clock. The member's own clock follows the flock.
        distant_os_us: its OS clock minus the flock's time, if that OS clock is far from the flock.
        is_in_future: its timestamps are far ahead of the flock, whatever its clock shows now.
        is_remembered: the peer is not heard now, and the row shows its last known state.
    """

    key: str
    name: str
    offset_us: float | None
    error_us: float | None
    state: ClockState
    is_os_clock: bool = False
    distant_os_us: float | None = None
    is_in_future: bool = False
    is_remembered: bool = False

    @property
    def has_fault(self) -> bool:
        """Whether the member's clock, its OS clock or its timestamps are far from the flock."""
        return self.state == "wrong" or self.is_in_future or self.distant_os_us is not None


def clock_rows(
    status: FlockStatus, rejected_nodes: Collection[int] = (), unconfirmed_nodes: Collection[int] = ()
) -> list[ClockRow]:
    """This member's clock, and then its peers' clocks. The node ids are ``Rejections.nodes`` and ``Rejections.unconfirmed``."""
    own_us = -(status.offset_us or 0.0)
    os_us = None if status.os_offset_us is None else own_us + status.os_offset_us
    # The bound in the status includes the offset itself.
    error_us = None if status.error_us is None else max(0.0, status.error_us - abs(own_us))
    own = ClockRow("", printable(status.name), own_us, error_us, "agrees" if status.voters else "no vote")
    rows = [_judged(status, own, os_us, status.voters > 0 and status._is_wrong)]
    names, wrong = _host_names(status), {suspect.name for suspect in status.wrong}
    for peer in status.peers:
        offset_us = None if peer.offset_us is None else own_us + peer.offset_us
        os_us = None if peer.os_offset_us is None else own_us + peer.os_offset_us
        state = _peer_state(status, peer, unconfirmed_nodes)
        row = ClockRow(peer.name, printable(names.get(peer.name, peer.name)), offset_us, peer.error_us, state)
        rows.append(_judged(status, row, os_us, peer.name in wrong))
    in_future = {peer.name for peer in status.peers if peer.node in rejected_nodes}
    if is_stuck(status):
        in_future.add("")
    distant = distant_os_clocks(status)
    return [replace(row, distant_os_us=distant.get(row.key), is_in_future=row.key in in_future) for row in rows]


def polls_in_turn(status: FlockStatus) -> bool:
    """Whether the member has too many peers to poll them all."""
    return len(status.peers) > _PARTNERS


def _peer_state(status: FlockStatus, peer: PeerStatus, unconfirmed_nodes: Collection[int]) -> ClockState:
    """The state of a peer, unless its clock is far from the flock."""
    if peer.offset_us is None:
        is_left_out = polls_in_turn(status) and not peer.unanswered_rounds
        return "not polled" if is_left_out else "silent"
    if peer.verdict not in ("good", "wrong"):
        return "no vote"
    return "cannot tell" if peer.node in unconfirmed_nodes else "agrees"


def state_text(row: ClockRow) -> str:
    """The text in the column "State". It includes the faults that the row's offset does not show."""
    parts: list[str] = ["wrong OS clock" if row.is_os_clock else row.state]
    if row.distant_os_us is not None and row.state != "wrong":
        parts.append(f"OS clock {duration(row.distant_os_us, sign=True)}")
    if row.is_in_future:
        parts.append("timestamps ahead")
    text = ", ".join(parts)
    return f"last heard: {text}" if row.is_remembered else text


def lacks_votes(status: FlockStatus) -> bool:
    """Whether a member that only monitors hears fewer than two members with a vote, so that its own clock may be wrong."""
    return status.state == "monitoring" and status.voters < 2


def _judged(status: FlockStatus, row: ClockRow, os_us: float | None, is_wrong: bool) -> ClockRow:
    """The same row, with another state if the clock is far from the flock or known to be wrong."""
    is_far = row.offset_us is not None and abs(row.offset_us) - (row.error_us or 0.0) > status.max_drift_us
    if row.offset_us is None or not (is_far or is_wrong):
        return row
    if (
        not is_wrong
        and row.state == "no vote"
        and abs((row.offset_us or 0.0) - status._os_median_us) <= status.max_drift_us
    ):
        return row  # it shows its OS clock, which agrees with the others although the flock does not
    # Before its first synchronisation, and without enough votes, a member cannot tell which clocks are right.
    can_judge = (status.steering or status.state == "monitoring") and status.state != "undecided"
    if not is_wrong and (not can_judge or lacks_votes(status)):
        return replace(row, state="differs")
    if os_us is not None and abs(os_us) > status.max_drift_us:  # the cause, while the clock itself may be slewed back
        return replace(row, state="wrong", offset_us=os_us, is_os_clock=not is_far)
    return replace(row, state="wrong")


def _host_names(status: FlockStatus) -> dict[str, str]:
    """Peers that were given by host name, by address. A name with several addresses does not identify a peer."""
    found = {each["addresses"][0]: str(each["name"]) for each in status.names if len(each.get("addresses", ())) == 1}
    hosts = {address: name.rpartition(":")[0] for address, name in found.items()}
    count = Counter(hosts.values())
    return {address: host if count[host] == 1 else found[address] for address, host in hosts.items()}


def duration(us: float | None, sign: bool = False) -> str:
    """A duration in the largest unit that it fills: ``4 µs``, ``42.6 ms``, ``+1 h``, ``25 years``; ``?`` for ``None``."""
    if us is None:
        return "?"
    size = abs(us)
    mark = "" if not sign or size < 0.5 else "+" if us > 0 else "\N{MINUS SIGN}"
    for unit_us, unit in _UNITS:
        if size >= 0.99 * unit_us:  # a clock that was an hour ahead and is slewed back is not 59.9 min ahead
            count = max(1.0, size / unit_us)
            text = f"{count:,.0f}" if count >= 999.5 else f"{count:.3g}"
            plural = "s" if unit in ("day", "year") and text != "1" else ""
            return f"{mark}{text}{_SPACE}{unit}{plural}"
    return f"{mark}{size:.0f}{_SPACE}µs"
