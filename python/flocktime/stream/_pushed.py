"""Keeps a collector's checkpoint or commit behind the events that its loop has pushed to a Redis ``Writer``.

A restart skips the output before the checkpoint, so it would never push the events for that output again.
"""

from __future__ import annotations

from typing import Final, Protocol

from flocktime._process.log import is_due, logger
from flocktime._process.monotonic import monotonic

#: How long a checkpoint waits for pushed events. It leaves time to save within ``GRACE_S`` after SIGTERM.
WAIT_S: Final = 1.0


class Sending(Protocol):
    """The part of a writer's ``Sender`` that a collector needs."""

    stream: str

    def is_own(self) -> bool: ...

    def pushed(self) -> int: ...

    def wait(self, timeout_s: float, *, during_outage: bool) -> int: ...


#: Each running sender is registered here, so that a collector on Kafka need not import the package for Redis.
running: Final[set[Sending]] = set()


class PushedEvents:
    """Watches the writers that this process pushes to from now on. A writer that is stuck with older events delays nothing."""

    def __init__(self) -> None:
        self._earlier = {sender: sender.pushed() for sender in _own_senders()}

    def wait_until_sent(self) -> bool:
        """Return whether Redis has acknowledged the events. The wait ends after ``WAIT_S``, or at once in a known outage."""
        deadline = monotonic() + WAIT_S
        for sender in _own_senders():
            if sender.pushed() == self._earlier.get(sender, 0):
                continue
            if missing := sender.wait(max(deadline - monotonic(), 0), during_outage=False):
                if is_due(f"unsent events of {sender.stream}", 30):
                    logger("flocktime.stream").warning(
                        "Redis has not acknowledged %d events for %r, so the collector postpones its checkpoint or commit. "
                        "A restart would repeat the output since the previous checkpoint or commit",
                        missing,
                        sender.stream,
                    )
                return False
        return True


def _own_senders() -> list[Sending]:
    return [sender for sender in running.copy() if sender.is_own()]
