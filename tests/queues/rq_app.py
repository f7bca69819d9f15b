"""A sender for RQ, and its usual worker, which forks for each job."""

import os

from redis import Redis
from rq import Queue, Retry, get_current_job
from rq.cli import main

from tests.queues.process import HAS_RECIPE, attempt, jobs, log
from tests.waiting import until

URL = os.environ["REDIS_URL"]
JOB_CLASS = "examples.integrations.rq_timestamps.TimestampedJob" if HAS_RECIPE else "rq.job.Job"


def reserve(job):
    current = get_current_job()
    header = current.connection.hget(current.key, "flocktime") or b""
    return attempt(job, header.decode())


def worker():
    main(["worker", "--url", URL, "--job-class", JOB_CLASS])


def sender():
    queue = Queue(connection=Redis.from_url(URL), job_class=JOB_CLASS)
    for job in jobs():
        queued = queue.enqueue(reserve, job, retry=Retry(max=1))
        until(lambda queued=queued: queued.get_status() in ("finished", "failed"))
        log(job, result=queued.return_value())
