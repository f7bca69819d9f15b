"""A service under gunicorn and uvicorn loses no log record while workers are killed and the configuration changes.

It uses FastAPI, a host page, ``EventBufferHandler``, and OpenTelemetry with local exporters. At each tenth of the requests, a
worker is killed, or logging is configured again in a running worker, or the server reloads (``SIGHUP``). The server runs under
the system call filter of a hardened unit of systemd, unless ``--filter=none`` is given.

Takes 3 min. Needs systemd, FastAPI, uvicorn, gunicorn, opentelemetry-sdk and its instrumentation packages asgi and logging.
"""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING

from benches.common import command
from tests.campaigns.service.trial import measure

if TYPE_CHECKING:
    from collections.abc import Sequence


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the benchmark from the command line."""
    return command.run("service", __doc__, measure, arguments, requests=10_000, filter="kill")


if __name__ == "__main__":
    sys.exit(main())
