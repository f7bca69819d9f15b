"""Context variables for the layers that handle one message. A context is a thread, a greenlet or an asyncio task."""

from __future__ import annotations

from collections import deque
from contextvars import ContextVar
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from flocktime import Timestamp
    from flocktime.integrations._shared.receiving import Received

#: The latest message that ``instrument`` has merged. An explicit integration that sees it too does not count it again.
counted: Final[ContextVar[Received | None]] = ContextVar("flocktime.counted", default=None)
#: The values of the latest header that ``instrument`` has ignored, because the caller was public. Our propagator does the same.
ignored: Final[ContextVar[tuple[str, ...]]] = ContextVar("flocktime.ignored", default=())
#: The latest timestamps that ``instrument`` has ignored or rejected. A gateway may copy them into a request, in any thread.
untrusted: Final[deque[Timestamp]] = deque(maxlen=1024)
#: The timestamp of the response that has just started, until the next log record. The server's access line takes it.
response: Final[ContextVar[Timestamp | None]] = ContextVar("flocktime.response", default=None)
#: Whether the next log record is an access line, whatever its logger.
is_access_line: Final = ContextVar("flocktime.is_access_line", default=False)
#: The timestamp of a response with status 500, or of a task's result. Servers and workers log that outcome only afterwards.
outcome: Final[ContextVar[Timestamp | None]] = ContextVar("flocktime.outcome", default=None)


def is_counted(received: Received) -> bool:
    """Whether ``instrument`` has just counted the same message for the same clock."""
    first = counted.get()
    if first is None or first.timestamp.node != received.timestamp.node or first.remote != received.remote:
        return False
    if first.remote is None:
        counted.set(None)  # all messages without a timestamp look alike
    return first.outcome == received.outcome
