"""Describes the problems of a flock member in sentences, for the log of its process and for ``flocktime status``."""

from __future__ import annotations

import threading
import weakref
from collections.abc import Callable, Hashable, Iterable
from contextlib import suppress
from typing import Final

from flocktime._backend import Clock
from flocktime._common.intervals import KERNEL_REFUSES
from flocktime._common.quoting import printable
from flocktime._process.log import logger
from flocktime._process.monotonic import monotonic
from flocktime.flock._reach import has_wrong_family, ip_version, is_confined_to_loopback, unanswered
from flocktime.flock._reference import JointStep, ReferenceStatus
from flocktime.flock._split import Split, find_split, has_common_time, has_left_os_clock
from flocktime.flock.status import FlockStatus, Suspect

#: A problem that lasts is logged again after this time.
_REPEAT_S: Final = 3600.0
_MAX_NAMES: Final = 5
#: After so many rounds without a reply something is wrong.
SILENT_ROUNDS: Final = 10
#: Within so many rounds, a member hears from all of a quorum, also while others restart.
_QUORUM_ROUNDS: Final = 60
#: A listed address is reported after so many rounds without a reply. A replaced pod stays listed for about half as long:
#: 30 s in a DNS cache, and 30 s until the next lookup.
_UNANSWERED_ROUNDS: Final = 120
#: A split is logged after so many rounds. Members that join, or catch up after a pause, need fewer.
_SPLIT_ROUNDS: Final = 30
#: The key of the advice to a healthy pair, which logs contain only once.
ADVICE: Final = "small flock"
#: With fewer other members, a wrong clock cannot be outvoted.
_ENOUGH_PEERS: Final = 2
#: How long ``stop`` waits for a handler that is writing.
_CLOSE_TIMEOUT_S: Final = 0.5
#: Bursts and small corrections move timestamps ahead of the clock by less.
_MAX_AHEAD_US: Final = 1_000_000
#: An automatic step back leaves timestamps ahead by less, and a smaller lead ends before an operator could act.
_STUCK_US: Final = 90_000_000
#: Packets that were refused, by the counter's name.
_REFUSED: Final = {
    "unknown_key": "signed with an unknown key",
    "unauthenticated": "not signed",
    "forged": "with a wrong signature",
    "version": "with an unsupported packet version",
    "malformed": "malformed",
}
_REMEDY: Final = "All members need the same keys, and equal or consecutive releases of flocktime"
_CHECK_NETWORK: Final = "Check that the peers run, and the network, firewalls and keys"
#: Why a flock does not follow a reference that is far, by ``ReferenceStatus.hold``.
_HOLDS: Final = {
    "unsteady": "The flock is waiting to see whether this offset persists",
    "cut": "This member has lost many peers, so it does not trust the remaining clocks",
    "minority": "This member has lost many peers, so it does not trust the remaining clocks",
    "anchors_lost": "The flock has lost its anchors, and will not follow OS clocks that are this far away",
    "implausible": "The offset is more than a week, so the flock does not correct it automatically",
}
_ANCHORS: Final = {
    "contradictory": "the anchors contradict each other, so their clocks count as ordinary OS clocks and give no error bound. "
    "Check their time services. If you set anchor= yourself, use a larger error bound, such as anchor=0.02",
    "outvoted": "the anchors contradict the flock and most OS clocks, and are outvoted. Check the time service of the anchors",
}


def span(us: float | None, sign: bool = False) -> str:
    """A duration with a suitable unit: ``54.6 us``, ``+1.2 ms``, ``-3600.000 s``; ``-`` for ``None``."""
    if us is None:
        return "-"
    flag = "+" if sign else ""
    size = abs(us)
    if size < 999.95:
        return f"{us:{flag}.1f} us"
    if size < 999_950:
        return f"{us / 1e3:{flag}.1f} ms"
    return f"{us / 1e6:{flag},.3f} s"


def suspects_text(suspects: Iterable[Suspect]) -> str:
    """The first few suspects, with their offsets."""
    return _first_few(map(str, suspects))


def _first_few(names: Iterable[str]) -> str:
    texts = [printable(name) for name in names]
    more = len(texts) - _MAX_NAMES
    return ", ".join(texts[:_MAX_NAMES]) + (f" and {more} more" if more > 0 else "")


def distance_text(status: FlockStatus) -> str:
    """Where the flock is, such as ``the flock's time is 2.000 s behind most OS clocks``."""
    if status.reference_us is None or status.reference is None:
        return "the flock's distance from real time is unknown"
    name = "UTC, according to the anchors" if status.reference.anchors == "followed" else "most OS clocks"
    if not status.reference_us:
        return f"the flock's time agrees with {name}"
    side = "behind" if status.reference_us > 0 else "ahead of"
    return f"the flock's time is {span(abs(status.reference_us))} {side} {name}"


def split_text(split: Split) -> str:
    """The warning about a split, with its remedy."""
    return (
        f"the flock is split: its members are {span(split.width_us)} apart, and may reject each other's timestamps. "
        f"Distant members: {suspects_text(split.distant)}. {split_remedy(split)}"
    )


def split_remedy(split: Split) -> str:
    """What ends a split."""
    if split.to_restart:
        return f"The OS clocks agree. If the split lasts, restart {_first_few(split.to_restart)}"
    return "Compare the OS clocks with an independent clock, correct those that are wrong, and restart their members"


def problems(status: FlockStatus) -> dict[Hashable, str]:
    """A sentence for each problem. Its key stays the same while the numbers in the sentence change."""
    found: dict[Hashable, str] = {}
    if status.round >= SILENT_ROUNDS and (split := find_split(status)):
        found["split"] = split_text(split)
    if status.wrong:
        names = tuple(suspect.name for suspect in status.wrong)
        found["wrong", names] = f"wrong clocks: {suspects_text(status.wrong)}"
    if status.duplicate_names:
        shown = printable(", ".join(status.duplicate_names[:_MAX_NAMES]))
        text = f"peers with the same name, which share one vote: {shown}; give each member its own name"
        found["duplicate names"] = text
    if status.suspects_itself and status._is_wrong:
        found["suspects itself"] = _own_clock_text(status)
    found |= _reference_problems(status)
    if _lead_us(status) > _MAX_AHEAD_US:
        # With its own key, the remedies are logged even just after the warning about a small lead.
        found["stuck" if is_stuck(status) else "ahead"] = _ahead_text(status)
    if status.replaced_by is not None:
        found["replaced"] = replaced_text(status.replaced_by)
    return found | _io_problems(status)


def is_stuck(status: FlockStatus) -> bool:
    """Whether this member's timestamps are so far in the future that an operator should act."""
    return _lead_us(status) > _STUCK_US


def _lead_us(status: FlockStatus) -> int:
    """How far timestamps are ahead of the clock, unless a new epoch is about to end that."""
    if status.step is not None and status.step.begins_epoch:
        return 0
    return status.timestamps_ahead_us


def _ahead_text(status: FlockStatus) -> str:
    ahead = span(status.timestamps_ahead_us)
    text = f"timestamps are {ahead} ahead of the clock: it was ahead before, or accepted timestamps from the future"
    if not is_stuck(status):
        return text
    text += ". Other hosts may reject this member's timestamps"
    if status.page is not None:
        text += (
            ", and a restart does not help. Wait until real time has caught up, or start a new epoch, which keeps the "
            f"order. Or stop all processes that use the host page, delete {printable(status.page)} and start them again, "
            "which breaks the order: new timestamps then sort before stored timestamps"
        )
    return f"{text}. See docs/operations/runbook-wrong-clock.md"


def _io_problems(status: FlockStatus) -> dict[Hashable, str]:
    found: dict[Hashable, str] = {}
    if silence := _silence(status):
        found["silence"] = silence
    elif status.refused:
        found["refused"] = f"packets were refused from {_senders(status)}. {_REMEDY}"
    socket_problems = _socket_problems(status)
    found |= socket_problems
    if "loopback" not in socket_problems:
        found |= _silent_addresses(status)
    if not silence and not socket_problems:
        found |= _too_few_peers(status)
    if status.peers_error is not None:
        found["peers"] = f"the list of peers could not be updated: {printable(status.peers_error)}"
    for error in status.resolve_errors:
        found["name", error] = printable(error)
    if status.io.get("kernel_clock_refused"):
        found["kernel clock"] = f"this member is no anchor for UTC: {KERNEL_REFUSES}"
    if status.io.get("last_error"):
        found["network"] = f"latest network error: {printable(str(status.io['last_error']))}"
    return found


class ProblemLog:
    """Logs the problems of a member to the logger ``flocktime``, each once an hour, from a thread of its own.

    The advice to a small flock is logged only once, and a split only if it lasts.

    Args:
        clock: the member's clock. The thread ends when the clock is freed.
        status: returns the member's status, given the clock.
        every_s: seconds between looks at the status.
        drop_warning: the text to log if the clock is freed before ``stop``.
    """

    def __init__(
        self, clock: Clock, status: Callable[[Clock], FlockStatus], every_s: float, drop_warning: str | None = None
    ) -> None:
        # The garbage collector can interrupt any code. Releasing a lock is safe there,
        # but logging or setting an Event can deadlock.
        self._pause = threading.Lock()
        self._pause.acquire()
        self._clock = weakref.ref(clock, lambda _: self._wake())
        self._status = status
        self._every_s = every_s
        self._drop_warning = drop_warning
        self._thread = threading.Thread(target=self._run, name="flocktime-problems", daemon=True)
        self._thread.start()

    def stop(self) -> None:
        """Log nothing more."""
        self._drop_warning = None
        self._wake()
        if self._thread is not threading.current_thread():
            self._thread.join(_CLOSE_TIMEOUT_S)

    def _wake(self) -> None:
        with suppress(RuntimeError):  # An earlier call has released the lock.
            self._pause.release()

    def _run(self) -> None:
        schedule = LogSchedule()
        while not self._pause.acquire(timeout=self._every_s) and (clock := self._clock()) is not None:
            latest, now_s = self._status(clock), monotonic()
            del clock  # it would keep the member running
            for text in schedule.due(latest, now_s):
                logger().warning("flock member %s: %s", printable(latest.name), text)
        if warning := self._drop_warning:
            logger().warning("%s", warning)


class LogSchedule:
    """Decides when each problem is logged."""

    def __init__(self) -> None:
        self._logged_s: dict[Hashable, float] = {}
        self._split_round: int | None = None
        self._logged_errors: list[object] = []

    def due(self, status: FlockStatus, now_s: float) -> list[str]:
        """The warnings to log now. ``now_s`` is monotonic time."""
        found = problems(status)
        if "split" not in found:
            self._split_round = None
        elif self._split_round is None:
            self._split_round = status.round
        if self._split_round is not None and status.round - self._split_round < _SPLIT_ROUNDS:
            del found["split"]
        recent = {key: at_s for key, at_s in self._logged_s.items() if key == ADVICE or now_s - at_s < _REPEAT_S}
        # The status keeps the latest network error for ever, so only further errors or a closed socket are logged again.
        errors = [status.io.get(name) for name in ("last_error", "send_errors", "receive_errors")]
        if errors == self._logged_errors and status.io.get("listening"):
            found.pop("network", None)
        elif "network" not in recent:
            self._logged_errors = errors
        self._logged_s = dict.fromkeys(found, now_s) | recent
        return [text for key, text in found.items() if key not in recent]


def replaced_text(process: int) -> str:
    """The warning of a member that was paused, and whose place on the host page was taken."""
    return f"process {process} now publishes on the host page, because this process was paused for too long"


def _reference_problems(status: FlockStatus) -> dict[Hashable, str]:
    found: dict[Hashable, str] = {}
    if (reference := status.reference) is None:
        return found
    if status.step is not None and status.step.is_agreed:
        found["step", status.step.at_us] = _step_text(status.step)
    elif status._is_far_from_reference and has_common_time(status):
        # A member that only monitors cannot tell what the others do.
        sentences = [distance_text(status), *([_outlook(status, reference)] if status.steering else [])]
        if status.state in ("synchronised", "monitoring"):  # otherwise its own clock may be the cause
            sentences.append("If those clocks are right, run flocktime move")
        found["reference"] = ". ".join(sentences)
    if reference.anchors in _ANCHORS:
        found["anchors"] = _ANCHORS[reference.anchors]
    return found


def _outlook(status: FlockStatus, reference: ReferenceStatus) -> str:
    """What a flock that is far from its reference does by itself."""
    if reference.rounds_until_step is not None:
        direction = "back" if (status.reference_us or 0.0) < 0 else "forward"
        return f"If that lasts for {reference.rounds_until_step} more rounds, the flock steps {direction}"
    if reference.hold is not None:
        return _HOLDS.get(reference.hold, "The flock is not correcting this offset")
    slews = "The flock corrects at most 1.8 s per hour"
    if reference.confirming and (status.reference_us or 0.0) > 0:
        return f"{slews}, and does not step, because other clocks confirm its time ({reference.confirming})"
    return slews


def _step_text(step: JointStep) -> str:
    cause = "as an operator has ordered" if step.is_ordered else "because it is behind its reference"
    if step.begins_epoch:
        return f"the flock is about to step back by {span(-step.by_us)} and begin a new epoch, {cause}"
    if step.by_us < 0:
        return (
            f"the flock is about to step back by {span(-step.by_us)}, because it is ahead of its reference. "
            "Timestamps keep increasing, but their physical time stands still for as long"
        )
    return f"the flock is about to step forward by {span(step.by_us)}, {cause}"


def _own_clock_text(status: FlockStatus) -> str:
    if has_left_os_clock(status, 0.0, status.os_offset_us):
        return f"this member's clock {_distance(status)} most others, although its OS clock agrees with them"
    return f"this host's clock is probably wrong: it {_distance(status)} most others"


def _distance(status: FlockStatus) -> str:
    """How far this host's clock is from the others, such as ``is 3,600.000 s ahead of``."""
    if status.offset_us is None:
        return "differs from"
    own_us = -status.offset_us
    os_us = own_us + (status.os_offset_us or 0.0)
    # The OS clock is the cause, and the member's own clock may have been corrected already.
    from_others_us = os_us - status._os_median_us
    ahead_us = from_others_us if min(abs(os_us), abs(from_others_us)) > status.max_drift_us else own_us
    return f"is {span(abs(ahead_us))} {'behind' if ahead_us < 0 else 'ahead of'}"


def _senders(status: FlockStatus) -> str:
    """Whose packets were refused and why, the latest first."""
    latest = sorted(status.refused, key=lambda sender: sender.silent_rounds)
    return _first_few(f"{each.address} ({each.packets} {_REFUSED.get(each.reason, 'malformed')})" for each in latest)


def _socket_problems(status: FlockStatus) -> dict[Hashable, str]:
    """Why the address that the member listens on cannot reach its peers."""
    found: dict[Hashable, str] = {}
    address = printable(status.address or "")
    if has_wrong_family(status):
        version = ip_version(address)
        found["family"] = (
            f"this member listens on {address}, so it cannot reach the listed peers that have no {version} address. "
            f"Listen on [::] to use both IPv4 and IPv6, or list their {version} addresses"
        )
    if is_confined_to_loopback(status):
        found["loopback"] = (
            f"this member listens on the loopback address {address}, so it cannot reach other hosts. Listen on 0.0.0.0 "
            "([::] for IPv6), or on the host's network address. /etc/hosts may resolve the host's name to a loopback address"
        )
    return found


def _silent_addresses(status: FlockStatus) -> dict[Hashable, str]:
    silent = unanswered(status, _UNANSWERED_ROUNDS)
    if not silent:
        return {}
    text = (
        f"listed addresses have not answered for at least {_UNANSWERED_ROUNDS} rounds: {_first_few(silent)}. "
        "Each counts as a member that is down, which can keep the flock from outvoting a wrong clock. "
        f"{_CHECK_NETWORK}. Remove an address from the peers if its host is retired, or if it belongs to this host. "
        "A name that no longer resolves keeps its addresses until you remove the name or restart this member"
    )
    return {("unanswered", *silent[:_MAX_NAMES]): text}


def _too_few_peers(status: FlockStatus) -> dict[Hashable, str]:
    """What the flock cannot tolerate because too few peers are heard, with the remedy."""
    known = [peer for peer in status.peers if peer.node is not None]
    heard = {peer.origin for peer in known if peer.silent_rounds < _QUORUM_ROUNDS}
    if status.round < _QUORUM_ROUNDS or len(heard) >= _ENOUGH_PEERS:
        return {}
    text = (
        f"other members heard in {_QUORUM_ROUNDS} rounds: {len(heard)}. It takes three hosts to outvote a wrong clock"
    )
    # Commands such as flocktime move join as monitoring members, which may leave without being missed.
    if any(peer.origin not in heard and peer.state != "monitoring" for peer in known):
        return {"quorum": f"{text}, and the others have stopped answering. {_CHECK_NETWORK}"}
    if silent := unanswered(status, SILENT_ROUNDS):
        return {"quorum": f"{text}, and there is no reply from {_first_few(silent)}. {_CHECK_NETWORK}"}
    key = ADVICE if heard else "quorum"
    return {key: f"{text}. For that, run more members, and give this member their addresses (peers, --peer)"}


def _silence(status: FlockStatus) -> str | None:
    """Why no peer is heard: their packets are refused, or none arrive. ``None``: one is heard, or it is too early."""
    if status.peers_heard:
        return None
    if status.refused:
        return f"no peer is heard, and packets were refused from {_senders(status)}. {_REMEDY}"
    silent_rounds = [peer.silent_rounds for peer in status.peers if peer.node is not None]
    if silent_rounds and status.address is not None and min(silent_rounds) >= SILENT_ROUNDS:
        return f"this member is cut off: no peer has answered for {min(silent_rounds)} rounds. {_CHECK_NETWORK}"
    count = status.counters.get
    refused = {reason: count(name, 0) for name, reason in _REFUSED.items() if count(name, 0)}
    if refused:
        reasons = ", ".join(f"{number} {reason}" for reason, number in refused.items())
        return f"no peer is heard; packets refused: {reasons}. {_REMEDY}"
    sent, received = status.io.get("datagrams_sent"), count("received", 0) - count("own", 0)
    if isinstance(sent, int) and sent > 0 and received <= 0 and status.round >= SILENT_ROUNDS:
        return f"{sent} datagrams were sent and no reply came. Check the addresses of the peers, firewalls and keys"
    return None
