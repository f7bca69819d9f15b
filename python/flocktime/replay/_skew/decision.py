"""Decide which corrections ``deskew`` applies. If it is unclear which clock is right, suggest values for ``--reference``."""

from __future__ import annotations

import shlex
from collections import Counter
from typing import Final

from flocktime.replay._skew.clocks import ASSUMPTION, clocks_of
from flocktime.replay._skew.evidence import Evidence
from flocktime.replay._skew.fits import MAX_STALL_NS, MIN_CALLS, RESPONSE_TOLERANCE_NS
from flocktime.replay._skew.messages import Messages
from flocktime.replay._skew.offsets import Offsets, is_same, milliseconds, named, solve
from flocktime.replay._skew.order import OrderCheck

#: A request is *early* if it seems to arrive before it was sent. If less than this fraction of the requests from one process to
#: another are early, ``_sign_of_skew`` treats them as outliers, and omits its note about early requests.
MAX_ODD_SHARE: Final = 0.05


def decide(evidence: Evidence, messages: Messages, reference: str | None) -> Offsets:
    """Compute the clock corrections, and adjust or drop any that would put more calls between two processes out of order.

    Raises the same exceptions as ``solve``.
    """
    check = OrderCheck(evidence, messages)

    def checked(reference: str | None) -> Offsets:
        offsets = solve(evidence, reference)
        if not messages.has_traces(MIN_CALLS):
            of_few = _solve_few_calls(evidence, reference)
            offsets = of_few if of_few.moves or not offsets.moves else offsets
        check.keep_order(offsets)
        if not offsets.moves:
            offsets.notes = [note for note in offsets.notes if not note.startswith(ASSUMPTION)]
        return offsets

    if reference is None or _is_informative(evidence, reference):
        offsets = checked(reference)
    else:
        offsets = checked(None)
        if not offsets.moves.keys().isdisjoint(named(evidence, reference)):
            offsets = checked(reference)
        elif offsets.moves or offsets.doubtful:
            offsets.notes.append(
                f"no call with a response connects {reference} to another clock, so it decides nothing"
            )
    if not offsets.moves and not offsets.doubtful:
        _doubt_unexplained_inversions(offsets, evidence, messages)
    elif offsets.doubtful and reference is None:
        names = [name for name in _references(evidence, offsets) if _is_informative(evidence, name)]
        helpful = [name for name in names if checked(name).moves.keys() - offsets.moves.keys()]
        advice = "; ".join(f"if {name} is right, use --reference {shlex.quote(name)}" for name in helpful)
        offsets.notes.append(advice or "--reference would not decide this. More traces may")
    return offsets


def _is_informative(evidence: Evidence, reference: str) -> bool:
    """Return whether the ``reference`` clock helps to estimate the offset of any other clock.

    The two clocks must exchange a call with a response, or a message that seems to arrive before it was sent. A one-way message
    that is in order does not show that two clocks agree.
    """
    clock_of = clocks_of(evidence)
    right = {clock_of[process] for process in named(evidence, reference)}
    return any(
        response_ns is not None or request_ns < 0
        for (cause, effect), edges in evidence.edges.items()
        if (clock_of[cause] in right) != (clock_of[effect] in right)
        for _, request_ns, response_ns in edges
    )


def _solve_few_calls(evidence: Evidence, reference: str | None) -> Offsets:
    """Compute the corrections for only one or two traces, which may contain too few calls for ``solve``.

    Each call is copied to several points in time, so that ``solve`` has enough calls. Only constant corrections are kept.

    With these copies, a single server span that ends after its client could cause a correction. But the server's clock may be
    right, and its work may simply have started late. So without a reference, a process is corrected only if a request also seems
    to arrive before it was sent. One such request is enough for all processes with about the same offset.
    """
    repeated = Evidence(evidence.processes)
    for pair, edges in evidence.edges.items():
        for cause_ns, request_ns, response_ns in edges:
            for copy in range(MIN_CALLS + 1):
                repeated.add(*pair, cause_ns + copy * MAX_STALL_NS, request_ns, response_ns)
    offsets = solve(repeated, reference)
    moves = offsets.moves
    proven = [
        moves[process] for process in moves if reference is not None or _has_early_request(evidence, offsets, process)
    ]
    for process, segments in list(moves.items()):
        if len(segments) > 1 or segments[0].slope or not any(is_same(segments, other) for other in proven):
            offsets.doubtful[process] = moves.pop(process)
            amount = milliseconds(round(abs(segments[0].by_ns) / 1000))
            offsets.notes.append(
                f"{process} may be wrong by {amount}, or a server may have worked late: its times were not changed"
            )
    return offsets


def _has_early_request(evidence: Evidence, offsets: Offsets, process: str) -> bool:
    """Return whether a request with a clearly negative apparent latency supports the correction of ``process``."""
    is_behind = offsets.moves[process][0].by_ns > 0
    for (cause, effect), edges in evidence.edges.items():
        if process == (effect if is_behind else cause):
            least_ns = -RESPONSE_TOLERANCE_NS - evidence.processes[effect].early_ns
            if any(request_ns < least_ns for _, request_ns, _ in edges):
                return True
    return False


def _doubt_unexplained_inversions(offsets: Offsets, evidence: Evidence, messages: Messages) -> None:
    """Find the first pair of processes with separate clocks and signs of clock skew, and mark both as doubtful.

    Otherwise the report would claim that their clocks agree.
    """
    clock_of = clocks_of(evidence)
    for cause, effect in sorted(messages.by_pair):
        if clock_of[cause] != clock_of[effect] and (note := _sign_of_skew(evidence, messages, cause, effect)):
            offsets.doubtful |= {cause: [], effect: []}
            offsets.notes.append(note)
            return


def _sign_of_skew(evidence: Evidence, messages: Messages, cause: str, effect: str) -> str | None:
    """Return a note if enough calls from ``cause`` to ``effect`` are out of order to suggest clock skew, or else ``None``."""
    resolution_ns = max(evidence.processes[process].early_ns for process in (cause, effect))
    early = slight = 0
    for request_ns, response_ns in messages.latencies((cause, effect)):
        if request_ns < -resolution_ns:
            early += 1
        if -2 * RESPONSE_TOLERANCE_NS < min(request_ns, response_ns) < -resolution_ns:
            slight += 1
    calls = messages.count((cause, effect))
    if slight >= MIN_CALLS and 2 * slight > calls:
        return (
            f"{slight:,} of {calls:,} calls from {cause} to {effect} are out of order, but by too little for a correction, "
            "even with --reference. Spans that are closed late look the same"
        )
    if early >= max(MIN_CALLS, MAX_ODD_SHARE * calls):
        return (
            f"{early:,} of {calls:,} requests from {cause} to {effect} arrive before they were sent, but the difference is too "
            "small or too irregular for a correction"
        )
    return None


def _references(evidence: Evidence, offsets: Offsets) -> list[str]:
    """Return up to two names to suggest for ``--reference``.

    Where possible, they represent both sides of the disagreement: a frequent partner of the doubtful clocks, and a doubtful
    clock.
    """
    partners = Counter[str]()
    for pair, edges in sorted(evidence.edges.items()):
        others = [process for process in pair if process not in offsets.doubtful]
        if len(others) == 1:
            partners[others[0]] += len(edges)
    processes = evidence.processes
    doubtful = sorted(
        offsets.doubtful, key=lambda process: (-processes[process].roots, -processes[process].spans, process)
    )
    sides = [*(process for process, _ in partners.most_common(1)), *doubtful][:2]
    return list(dict.fromkeys(processes[process].node or process for process in sides))
