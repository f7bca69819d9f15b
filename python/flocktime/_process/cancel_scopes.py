"""Lets clean-up code work in a cancelled scope of anyio, which cancels every ``await`` instead of only the first one.

FastAPI cancels such a scope when a streaming client disconnects. anyio is used only if the program has already imported it.
"""

from __future__ import annotations

import math
import sys
from collections.abc import Awaitable


def is_in_cancelled_scope() -> bool:
    """Whether the next ``await`` of this task would be cancelled by a scope of anyio."""
    deadline = getattr(sys.modules.get("anyio"), "current_effective_deadline", None)
    return deadline is not None and deadline() == -math.inf


async def delaying_cancellation(clean_up: Awaitable[object]) -> None:
    """Await a clean-up that has a time limit, even in a cancelled scope, and raise the cancellation afterwards.

    Do not turn this into an ``asynccontextmanager``. Clean-ups also run while asyncio shuts down, and an asynchronous generator
    that starts then causes a ``ResourceWarning``.
    """
    if not is_in_cancelled_scope():
        await clean_up
        return
    anyio = sys.modules["anyio"]
    with anyio.CancelScope(shield=True):
        await clean_up
    await anyio.sleep(0)  # Otherwise ``anyio.fail_after`` would not raise unless the caller awaits again.
