"""Warnings about rejected timestamps and failing clocks. They are rate-limited, because any client can send a header."""

from __future__ import annotations

import logging
from collections.abc import Callable, Hashable
from typing import Final

from flocktime._process.fork_lock import fork_safe_lock
from flocktime._process.log import is_due
from flocktime._process.monotonic import monotonic
from flocktime.integrations._shared import notices

#: A sender is named once in this time.
PERIOD_S: Final = 60.0
#: The number of warnings in this time, for all senders together.
MAX_WARNINGS: Final = 10

#: For all warnings of the integrations. A signal handler may cause one while its thread holds the lock.
lock = fork_safe_lock()


def is_new(error: Exception, place: str) -> bool:
    """Return ``True`` at most once per hour for each combination of error type and place, to rate-limit error reports."""
    return is_due((place, type(error)))


class RefusalLog:
    """Logs rejected timestamps to the ``flocktime`` logger, with at most one warning per sender and ten in total per minute.

    Rejections from further senders are only counted. That count is logged with the first message that arrives a minute later.
    """

    def __init__(self) -> None:
        self._warned: dict[Hashable, float] = {}  # when each sender was named; at most ``MAX_WARNINGS``
        self.omitted = 0  # refusals that no warning has mentioned yet
        self._omitted_since_s = 0.0

    def refused(self, sender: Hashable, describe: Callable[[], str], now_s: float | None = None) -> None:
        """Log a rejection, or only count it if the rate limit has been reached.

        Args:
            sender: the node id of the timestamp or, if that is unknown, the type of the error and the sender's address.
            describe: a function that returns the text of the warning. It is called only if a warning is logged.
            now_s: the monotonic time in seconds, for tests.
        """
        now_s = monotonic() if now_s is None else now_s
        self.report_omitted(now_s)
        with lock:
            self._warned = {each: at_s for each, at_s in self._warned.items() if now_s - at_s < PERIOD_S}
            if sender in self._warned:
                return
            if len(self._warned) == MAX_WARNINGS:
                if self.omitted == 0:
                    self._omitted_since_s = now_s
                self.omitted += 1
                return
            self._warned[sender] = now_s
        # Without the lock, because a log handler may send a message and receive another refusal.
        notices.log(logging.WARNING, "%s", describe())

    def report_omitted(self, now_s: float | None = None) -> None:
        """Log how many rejections got no warning, if the first of them was at least a minute ago."""
        if self.omitted == 0:
            return
        now_s = monotonic() if now_s is None else now_s
        with lock:
            if now_s - self._omitted_since_s < PERIOD_S:
                return
            omitted, self.omitted = self.omitted, 0
        if omitted:
            notices.log(
                logging.WARNING, "refused the timestamps of %d more messages, whose warnings were rate-limited", omitted
            )
