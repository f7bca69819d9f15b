"""The Redis pipeline under kills, terminations and lost replies: each acknowledged event is counted once.

Services with skewed clocks write to Redis with ``appendfsync always``, and the table's database is restored from a backup. No
effect may precede its cause, and each flushed event must be in a window or an aside.

Takes 9 min. Needs redis-server 7, the packages redis, gunicorn and gevent.
"""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING

from benches.common import command
from tests.campaigns.pipeline.trial import campaign

if TYPE_CHECKING:
    from collections.abc import Sequence


def main(arguments: Sequence[str] | None = None) -> int:
    return command.run("pipeline_faults", __doc__, campaign, arguments, runs=30, parallel=5, seed=0)


if __name__ == "__main__":
    sys.exit(main())
