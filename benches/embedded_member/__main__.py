"""The flock member of ``instrument()`` under gunicorn, uvicorn and Celery: kills and reloads.

Five servers run side by side. Each has three peers whose clocks are five minutes behind, so a timestamp from the server's OS
clock shows. One client per server sends a request after the other, and kills the member between two requests. If the member
is the master process, the whole server is killed and started again. A reload is a SIGHUP, and is timed from the end of the
last old worker. The restart lasts until the new server calls instrument(), and the synchronisation is timed from then on.
Only the synchronisation has a limit.

Takes 4 min. Needs Linux, gunicorn, gevent, uvicorn, Flask, Starlette and Celery.
"""

from __future__ import annotations

import logging
import sys
from typing import TYPE_CHECKING

from benches.common.command import run
from tests.campaigns.embedded_member.trial import measure

if TYPE_CHECKING:
    from collections.abc import Sequence


def main(arguments: Sequence[str] | None = None) -> int:
    logging.getLogger("flocktime").setLevel(logging.ERROR)  # the peers rightly warn about the servers' OS clocks
    return run("embedded_member", __doc__, measure, arguments, kills=20, reloads=4)


if __name__ == "__main__":
    sys.exit(main())
