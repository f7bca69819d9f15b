"""The service of the benchmark, whose workers also report what their clock follows."""

from __future__ import annotations

import os

from tests.campaigns.host_page.app import clock, service
from tests.clock.processes.page.work import followed

__all__ = ["application", "asgi"]

application, asgi = service(lambda: f"{os.getpid()}:{followed(clock)}")
