"""What must hold during a fault, after it, and after a restart."""

import errno
import os
import re
import time
from collections import Counter
from collections.abc import Iterator

from flocktime import Clock, Flock
from flocktime.testing import SkewedSource
from tests.system_calls.injection import IGNORED, Call, Fault, has_seen_crash
from tests.system_calls.journal import Issued, Journal
from tests.system_calls.machine import PAGE, Machine
from tests.system_calls.scenarios import FLOCK_AHEAD_S, LEASE_S, OWN_ADDRESS, Scenario, node_state

#: A process that logs one of these warnings need not heal, because it has told the operator so.
STATED_LIMITS = ("FLOCKTIME_PEERS has no effect", "neither this process nor its children")
#: A thread spins if more of its calls fail in a second. A busy machine only lowers the rate.
MAX_FAILURES_PER_S = 200


def stated_limits(journal: Journal) -> list[str]:
    limits = [limit for limit in STATED_LIMITS if journal.mentions(limit)]
    # If CPython cannot allocate the first frame of a thread, it prints this line, and Thread.start() waits for ever.
    # The line that names the thread needs memory too, so it can be missing. An ordinary traceback ends without the colon.
    if "MemoryError: " in journal.messages():
        limits.append("CPython has no memory for a new thread")
    return limits


def is_healthy(scenario: Scenario, journal: Journal, peers: list[Flock], since: float) -> bool:
    """Whether each worker has outlived two leases since that moment, and follows the flock, which hears its member."""
    latest = {issued.pid: issued for issued in journal.issued() if issued.began > since + 2 * LEASE_S}
    if len(latest) < scenario.workers:
        return False
    if not peers:
        return True
    settled = since + 3 * scenario.peer_round_s  # Until then, the peers may report what they heard before.
    if time.monotonic() < settled:
        return False
    if any(issued.began < settled or abs(issued.lead_s - FLOCK_AHEAD_S) > 0.2 for issued in latest.values()):
        return False
    views = [peer for peer in peers[0].status().peers if peer.name == OWN_ADDRESS]
    if not any(view.state == "synchronised" and view.silent_rounds <= 1 for view in views):
        return False
    return not scenario.has_node or node_state() == "synchronised"


def names_cause(fault: Fault, journal: Journal) -> bool:
    """Whether most errors contain the error of a disk that stays down. On a busy machine, some renewals are merely late."""
    is_disk_down = fault.call in ("pwrite64", "fdatasync") and fault.lasts and fault.error != IGNORED
    errors = journal.entries("error")
    if not is_disk_down or not errors:
        return True
    cause = os.strerror(getattr(errno, fault.error))
    with_cause = [error for error in errors if cause in error]
    return len(with_cause) > len(errors) / 2


def is_in_order(issued: list[Issued]) -> bool:
    """Whether all timestamps differ, and each is above all that were issued before its call began."""
    moments = [(each.began, "began", each.timestamp) for each in issued]
    moments += [(each.ended, "ended", each.timestamp) for each in issued]
    latest = ""
    for _, edge, timestamp in sorted(moments):
        if edge == "ended":
            latest = max(latest, timestamp)
        elif timestamp <= latest:
            return False
    return len({each.timestamp for each in issued}) == len(issued)


def check_run(journal: Journal, calls: list[Call], traced_s: float) -> Iterator[str]:
    """What the programs did wrong while they ran."""
    if not is_in_order(journal.issued()):
        yield "timestamps repeat or decrease"
    if has_seen_crash() or journal.mentions("panicked"):
        yield "it crashes or panics"
    failures = Counter(call.thread for call in calls if call.is_injected)
    rate = max(failures.values(), default=0) / traced_s
    if rate > MAX_FAILURES_PER_S:
        yield f"it spins, with {rate:.0f} failed calls per second"
    if journal.entries("unexpected"):
        yield "an error has an unexpected type"


def check_restarts(machine: Machine, before: bytes, calls: list[Call], until_cut: list[Issued]) -> Iterator[str]:
    """What goes wrong in restarts. ``before`` is the host page before the calls, and ``until_cut`` was issued during them."""
    issued = machine.journal.issued()
    if not issued or not PAGE.exists():
        return
    confirmed = _confirmed_content(before, calls)
    if not _resumes_above(machine, issued):
        yield "a restart fails or goes back"
    if until_cut and confirmed:
        with PAGE.open("r+b") as file:
            file.write(confirmed)
        os.utime(PAGE, (0, 0))  # Otherwise it would look like a restored backup, which resumes late.
        if not _resumes_above(machine, until_cut):
            yield "a restart after a power cut fails or goes back"


def _resumes_above(machine: Machine, earlier: list[Issued]) -> bool:
    count = len(machine.journal.issued())
    machine.run(lambda journal: journal.issue(Clock.open(PAGE, source=SkewedSource(offset=-3600))))
    machine.power_off()
    resumed = machine.journal.issued()[count:]
    return bool(resumed) and resumed[0].timestamp > max(each.timestamp for each in earlier)


def _confirmed_content(before: bytes, calls: list[Call]) -> bytes | None:
    """The host page after a power cut, or ``None`` if it was written through memory, which strace cannot see.

    Like Linux, this forgets the writes of a failed sync.
    """
    header = PAGE.read_bytes()[:40]  # It distinguishes the host page from drafts that were abandoned.
    content = bytearray(before)
    pending: list[tuple[int, bytes]] = []
    for call in calls:
        if call.name == "msync":
            return None
        if call.name == "pwrite64" and (written := re.match(r'\d+, "(.*)", \d+, (\d+)\) += \d+$', call.text)):
            data = bytes.fromhex(written[1].replace("\\x", ""))
            if data.startswith((b"flocktime lease", header)):
                pending.append((int(written[2]), data))
        if call.name in ("fsync", "fdatasync") and "EINTR" not in call.text:
            if call.text.endswith("= 0"):
                for offset, data in pending:
                    content[offset : offset + len(data)] = data
            pending.clear()
    return bytes(content)
