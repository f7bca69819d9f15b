"""The wait after a host page has lost its shared memory, as in the restart of a container."""

from __future__ import annotations

import time
from contextlib import suppress
from datetime import timedelta
from typing import Any

from flocktime._common.errors import ClockError

#: This is far below the time that servers such as gunicorn give a worker to start.
LONGEST_S = 10.0
_DEFAULT_DRIFT_LIMIT = timedelta(seconds=0.5)


def wait_out_lead(clock: Any, longest_s: float = LONGEST_S) -> None:
    """Sleep until the time has caught up with the host page of ``clock``, but for at most ``longest_s`` seconds.

    A restarted host page resumes up to a lease ahead, and peers would reject its timestamps. A larger lead comes from a wrong
    clock, and would delay every start for nothing.
    """
    page = clock.page
    limit = _DEFAULT_DRIFT_LIMIT if clock.max_drift is None else clock.max_drift
    # On a running host page, a lead within the drift limit normally comes from a received timestamp.
    tolerated = limit if page.found == "attached" else timedelta()
    with suppress(ClockError):  # The first timestamp reports an OS clock that cannot be read.
        lead = clock.ahead_by
        if tolerated < lead <= page.lease + limit and longest_s > 0:
            time.sleep(min(lead.total_seconds(), longest_s))
