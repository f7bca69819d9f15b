"""Timestamps on RQ's jobs. Jobs, retries and results are ordered.

Pass ``job_class=TimestampedJob`` to ``Queue``, and ``--job-class rq_timestamps.TimestampedJob`` to ``rq worker``.
"""

from typing import Any

from rq.job import Job
from rq.results import Result

import flocktime
from flocktime.integrations.headers import HEADER, extract, inject

# Pass your own clock here, because the worker imports this file before your tasks.
clock = flocktime.instrument()


class TimestampedJob(Job):
    def to_dict(self, *args: Any, **kwargs: Any) -> dict[str, Any]:
        # The timestamp gets its own field, because RQ does not save ``meta`` when a job ends.
        headers: dict[str, str] = {}
        inject(clock, headers)
        return super().to_dict(*args, **kwargs) | headers

    def restore(self, raw_data: dict[bytes, bytes]) -> None:
        extract(clock, raw_data)
        super().restore(raw_data)

    def latest_result(self, timeout: int = 0) -> Result | None:
        result = super().latest_result(timeout)
        if timestamp := self.connection.hget(self.key, HEADER):
            extract(clock, {HEADER: timestamp})
        return result
