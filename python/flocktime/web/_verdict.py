"""Writes the first sentences of the live page: which clock of a flock is wrong, how a member knows, and what to do."""

from __future__ import annotations

from collections.abc import Collection, Hashable, Sequence
from dataclasses import dataclass, replace
from typing import Final, Literal

from flocktime._common.quoting import printable
from flocktime.flock._os_clocks import os_clock_offsets
from flocktime.flock._problems import SILENT_ROUNDS, distance_text, is_stuck, problems, split_remedy
from flocktime.flock._split import Split, find_split, has_left_os_clock
from flocktime.flock.status import FlockStatus, PeerStatus
from flocktime.web._clocks import ClockRow, duration, lacks_votes

#: The states of a member that will not continue.
ENDED: Final = ("stopped", "detached", "failed")
_MAX_NAMES: Final = 3
_RUNBOOK: Final = "See docs/operations/runbook-wrong-clock.md."


@dataclass(frozen=True, slots=True)
class Verdict:
    """The judgement of a member about its flock.

    Attributes:
        tone: ``"wrong"`` if an operator has to act, ``"unknown"`` if the member cannot tell which clocks are right, and
            otherwise ``"good"``.
        title: The headline in three parts, such as ``("This clock, ", "web-1", ", hears no other.")``. The middle part contains
            the names of one or more clocks, or is empty.
        reason: The explanation of the verdict.
        remedy: What the operator should do. It may be empty.
        warnings: Further problems, such as host names that cannot be resolved.
    """

    tone: Literal["wrong", "unknown", "good"]
    title: tuple[str, str, str]
    reason: str
    remedy: str = ""
    warnings: tuple[str, ...] = ()


def judge(status: FlockStatus, rows: Sequence[ClockRow], unconfirmed_nodes: Collection[int] = ()) -> Verdict:
    """The judgement about the clocks of ``clock_rows(status)``. ``unconfirmed_nodes`` is ``Rejections.unconfirmed``."""
    found = problems(status)
    silence = found.pop("silence", "Check that other members are running, and check addresses, firewalls and keys")
    wrong = [row for row in rows if row.state == "wrong"]
    rejected = _rejected_peers(rows)
    if rejected:
        found["rejected"] = f"this member rejects the timestamps of {_names(rejected)} as too far ahead. {_RUNBOOK}"
    split = find_split(status) if "split" in found else None
    if status.state in ENDED:
        verdict = _stopped(status)
    elif split is not None and (split.to_restart or not wrong):
        verdict = _split(split)
        del found["split"]
    elif wrong:
        verdict = _about_wrong_clocks(status, wrong, rows, found)
    elif _hears_nobody(status):
        time = "continues at the last known rate" if status.steering else "follows its OS clock"
        verdict = Verdict("unknown", ("This clock, ", rows[0].name, ", hears no other."), f"It {time}.", f"{silence}.")
    elif status.state == "undecided":
        verdict = _undecided(rows)
    elif lacks_votes(status) or _hears_only_monitors(status):
        verdict = _without_votes(rows)
    elif status.state == "joining" or not status.voters:
        reason = "This takes 3 to 20 seconds after the start of a member."
        verdict = Verdict("unknown", ("The clocks are being compared.", "", ""), reason)
    else:
        verdict = _about_agreeing_clocks(status, rows, found)
    if is_stuck(status) or rejected:  # An operator has to act, even if the headline is about another problem.
        verdict = replace(verdict, tone="wrong")
    doubts = _doubts(status, rows, unconfirmed_nodes)
    if verdict.tone == "good" and (doubts or status.wrong):
        verdict = replace(verdict, tone="unknown")
    said = ("suspects itself", ("wrong", tuple(suspect.name for suspect in status.wrong))) if wrong else ()
    warnings = [text for key, text in found.items() if key not in said]
    return replace(verdict, warnings=(*warnings, *doubts))


def _doubts(status: FlockStatus, rows: Sequence[ClockRow], unconfirmed_nodes: Collection[int]) -> list[str]:
    """The warnings about faults that may or may not have ended."""
    doubts = []
    unconfirmed_keys = {peer.name for peer in status.peers if peer.node in unconfirmed_nodes}
    if unconfirmed := [row for row in rows if row.key in unconfirmed_keys]:
        doubts.append(
            f"this member recently rejected timestamps of {_names(unconfirmed)}, and cannot tell whether they are in the "
            "future now. Run flocktime status there"
        )
    if remembered := [row for row in rows if row.is_remembered]:
        doubts.append(f"this member has not heard {_names(remembered)} recently, and shows the last known state")
    return doubts


def _hears_nobody(status: FlockStatus) -> bool:
    """Whether all peers are silent. The member's state shows that only some rounds later."""
    if status.state in ("alone", "monitoring"):
        return not status.peers_heard
    return not status.voters and not _answering(status)


def _hears_only_monitors(status: FlockStatus) -> bool:
    return not status.voters and all(peer.state == "monitoring" for peer in _answering(status))


def _answering(status: FlockStatus) -> list[PeerStatus]:
    return [peer for peer in status.peers if peer.node is not None and peer.silent_rounds < SILENT_ROUNDS]


def _about_wrong_clocks(
    status: FlockStatus, wrong: Sequence[ClockRow], rows: Sequence[ClockRow], found: dict[Hashable, str]
) -> Verdict:
    """The verdict if clocks are wrong. A problem that the verdict describes is removed from ``found``."""
    row = wrong[0]
    if len(wrong) == 1 and row.is_os_clock and row.is_in_future:
        if not row.key:
            return _with_wrong_os_clock(_stuck(status, row, found.pop("stuck")), row)
        if _rejected_peers(rows) == [row]:
            del found["rejected"]
        return _with_wrong_os_clock(_rejected([row]), row)
    verdict = _several_wrong(wrong, rows) if len(wrong) > 1 else _wrong(row, rows)
    if {each.key for each in wrong} <= _with_right_os_clocks(status):
        remedy = "The OS clock is not the cause. A member normally recovers by itself. If this lasts, restart it."
        return replace(verdict, remedy=remedy)
    return verdict


def _about_agreeing_clocks(status: FlockStatus, rows: Sequence[ClockRow], found: dict[Hashable, str]) -> Verdict:
    """The verdict if the members' clocks agree. A problem that the verdict describes is removed from ``found``."""
    if "reference" in found:
        return _far_from_reference(status, rows, found.pop("reference"))
    if is_stuck(status):
        return _stuck(status, rows[0], found.pop("stuck"))
    if rejected := _rejected_peers(rows):
        del found["rejected"]
        return _rejected(rejected)
    if distant := [row for row in rows if row.distant_os_us is not None]:
        return _distant_os_clocks(status, distant, rows)
    return _missing_members(status) or _good(status, rows)


def _rejected_peers(rows: Sequence[ClockRow]) -> list[ClockRow]:
    return [row for row in rows[1:] if row.is_in_future]


def _stopped(status: FlockStatus) -> Verdict:
    title = ("This member, ", printable(status.name), ", has stopped.")
    if status.state == "detached":
        reason = "This process is a fork of the member's process."
        return Verdict("wrong", title, reason, "Use Flock(..., page=PATH), or create the flock after the fork.")
    reason = printable(str(status.io.get("failure") or f"it is {status.state}"))
    return Verdict(
        "wrong", title, f"The reason: {reason}. Its clock is no longer synchronised.", "Restart its process."
    )


def _split(split: Split) -> Verdict:
    title = f"The flock is split: its members are {duration(split.width_us)} apart."
    return Verdict("wrong", (title, "", ""), "They may reject each other's timestamps.", f"{split_remedy(split)}.")


def _with_right_os_clocks(status: FlockStatus) -> set[str]:
    """The keys of the rows whose member is far from the flock, although its OS clock is not."""
    clocks = {peer.name: (peer.offset_us or 0.0, peer.os_clock_us) for peer in status.peers}
    clocks[""] = (0.0, status.os_offset_us)
    return {key for key, offsets in clocks.items() if has_left_os_clock(status, *offsets)}


def _wrong(row: ClockRow, rows: Sequence[ClockRow]) -> Verdict:
    distance = f" is {_offset_text(row.offset_us)}.{_others(rows)}"
    if row.is_os_clock:
        reason = "The member's own clock follows the flock, but other programs on that host use the wrong time."
        remedy = f"Correct the clock of {_host(row)}. {_RUNBOOK}"
        return Verdict("wrong", ("The OS clock of ", row.name, distance), reason, remedy)
    title = ("", row.name, distance) if row.key else ("This clock, ", row.name, f",{distance}")
    remedy = f"Correct the clock of {_host(row)}, then restart its services. {_RUNBOOK}"
    return Verdict("wrong", title, f"{_closeness(rows)} They outvote {row.name if row.key else 'this clock'}.", remedy)


def _several_wrong(wrong: Sequence[ClockRow], rows: Sequence[ClockRow]) -> Verdict:
    title = (f"{len(wrong)} clocks are wrong: ", _names(wrong), f".{_others(rows)}")
    remedy = f"Correct the clocks of their hosts, then restart their services. {_RUNBOOK}"
    return Verdict("wrong", title, f"{_closeness(rows)} They outvote the wrong ones.", remedy)


def _distant_os_clocks(status: FlockStatus, distant: Sequence[ClockRow], rows: Sequence[ClockRow]) -> Verdict:
    """The verdict about OS clocks that are far from the flock, but that the flock does not report as wrong."""
    if len(distant) == 1:
        title = ("The OS clock of ", distant[0].name, f" is {_offset_text(distant[0].distant_os_us)}.")
        remedy = f"Check the time service of {_host(distant[0])}."
    else:
        title = (f"{len(distant)} OS clocks are far from the flock: ", _names(distant), ".")
        remedy = "Check the time services of their hosts."
    reason = f"Other programs read the OS clock, but the members use their own clocks. {_closeness(rows)}"
    is_beyond_limit = any(abs(row.distant_os_us or 0.0) > status.max_drift_us for row in distant)
    return Verdict("wrong" if is_beyond_limit else "unknown", title, reason, remedy)


def _rejected(rejected: Sequence[ClockRow]) -> Verdict:
    title = ("The timestamps of ", _names(rejected), " are in the future.")
    reason = (
        "This member rejects these timestamps. Timestamps never go back, so they stay ahead after a clock is corrected."
    )
    hosts = "that host" if len(rejected) == 1 else "those hosts"
    return Verdict("wrong", title, reason, f"Run flocktime status on {hosts}. {_RUNBOOK}")


def _with_wrong_os_clock(verdict: Verdict, row: ClockRow) -> Verdict:
    """Add a wrong OS clock to the verdict about the same member's timestamps."""
    reason = f"Its OS clock is {_offset_text(row.offset_us)}. Correcting that clock does not bring the timestamps back."
    return replace(verdict, reason=reason, remedy=f"First correct the clock of {_host(row)}. {verdict.remedy}")


def _names(rows: Sequence[ClockRow]) -> str:
    names = ", ".join(row.name for row in rows[:_MAX_NAMES])
    more = len(rows) - _MAX_NAMES
    return f"{names} and {more} more" if more > 0 else names


def _host(row: ClockRow) -> str:
    return "its host" if row.key else "this host"


def _offset_text(offset_us: float | None) -> str:
    return f"{duration(offset_us)} {'ahead' if (offset_us or 0.0) > 0 else 'behind'}"


def _far_from_reference(status: FlockStatus, rows: Sequence[ClockRow], problem: str) -> Verdict:
    distance_us = status.reference_us or 0.0
    is_utc = status.reference is not None and status.reference.anchors == "followed"
    side = f"{'behind' if distance_us > 0 else 'ahead of'} {'UTC' if is_utc else 'most OS clocks'}"
    title = f"The whole flock is {duration(distance_us)} {side}."
    reason = f"Its members agree with each other. {_closeness(rows)}"
    return Verdict("wrong", (title, "", ""), reason, f"{problem.removeprefix(f'{distance_text(status)}. ')}.")


def _stuck(status: FlockStatus, own: ClockRow, problem: str) -> Verdict:
    title = ("The timestamps of ", own.name, f" are {duration(status.timestamps_ahead_us)} in the future.")
    reason = "Its clock agrees with the flock now, but was ahead before, or accepted timestamps from the future."
    _, _, advice = problem.partition(". ")  # The first sentence would repeat the title and the reason.
    return Verdict("wrong", title, reason, f"{advice}.")


def _undecided(rows: Sequence[ClockRow]) -> Verdict:
    title = f"The clocks are {_distance(rows)} apart, and it is undecided which are right."
    remedy = "Compare them with an independent clock and correct the wrong ones. It takes a majority to decide."
    return Verdict("unknown", (title, "", ""), "Too few votes agree.", remedy)


def _without_votes(rows: Sequence[ClockRow]) -> Verdict:
    reason = "Too few members vote to tell which clocks are right. Monitoring members do not vote."
    remedy = "Run at least three members that synchronise their clocks."
    return Verdict("unknown", (f"The clocks are {_distance(rows)} apart.", "", ""), reason, remedy)


def _distance(rows: Sequence[ClockRow]) -> str:
    offsets = [row.offset_us for row in rows if row.offset_us is not None]
    return duration(max(1.0, max(offsets) - min(offsets)))


def _missing_members(status: FlockStatus) -> Verdict | None:
    """The verdict if at least a third of the members are down. Peers that are not polled count for neither side."""
    missing = sum(not peer.is_heard and peer.unanswered_rounds >= SILENT_ROUNDS for peer in status.peers)
    total = missing + status.peers_heard + 1
    if 3 * missing < total:
        return None
    title = f"{missing} of {total} members {'does' if missing == 1 else 'do'} not answer."
    reason = "The remaining clocks agree, but they may be too few to outvote a wrong clock."
    remedy = "Start the missing members, and check the network. If they are retired, remove them from the peers."
    return Verdict("unknown", (title, "", ""), reason, remedy)


def _good(status: FlockStatus, rows: Sequence[ClockRow]) -> Verdict:
    count = len(_agreeing(rows))
    title = f"{'All ' * (count == len(rows))}{count} clocks agree."
    for state, text in (("cannot tell", "in doubt"), ("no vote", "without a vote"), ("silent", "not heard")):
        if number := sum(row.state == state for row in rows):
            title += f" {number} {text}."
    reason = _closeness(rows)
    os_offsets = os_clock_offsets(status)
    if len(os_offsets) > 1:
        reason += f" The OS clocks are within {duration(max(1.0, *map(abs, os_offsets.values())))} of the flock."
    if left_out := sum(row.state == "not polled" for row in rows):
        reason += (
            f" In a large flock, a member polls its peers in turn, so {left_out} more cannot be compared right now."
        )
    return Verdict("good", (title, "", ""), reason)


def _agreeing(rows: Sequence[ClockRow]) -> list[ClockRow]:
    return [row for row in rows if row.state == "agrees" and not row.is_remembered]


def _others(rows: Sequence[ClockRow]) -> str:
    count = len(_agreeing(rows))
    return f" The other {count} agree." if count > 1 else ""


def _closeness(rows: Sequence[ClockRow]) -> str:
    """How close the clocks are that agree."""
    agreeing = _agreeing(rows)
    errors = [row.error_us for row in agreeing if row.error_us is not None]
    if len(agreeing) < 2 or not errors:
        return "The others agree."
    return f"They are within {_distance(agreeing)} of each other, measured to ±{duration(max(errors))}."
