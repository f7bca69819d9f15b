"""A sender and a worker for Dramatiq."""

import os
import signal

import dramatiq
from dramatiq.brokers.redis import RedisBroker
from dramatiq.middleware import CurrentMessage, Retries
from dramatiq.results import ResultFailure, ResultMissing, Results
from dramatiq.results.backends import RedisBackend

from tests.queues.process import HAS_RECIPE, attempt, jobs, log
from tests.waiting import until

URL = os.environ["REDIS_URL"]
broker = RedisBroker(url=URL, middleware=[Retries(), CurrentMessage(), Results(backend=RedisBackend(url=URL))])
dramatiq.set_broker(broker)
if HAS_RECIPE:
    from examples.integrations.dramatiq_timestamps import Timestamps

    broker.add_middleware(Timestamps())


@dramatiq.actor(store_results=True, max_retries=1, min_backoff=1, max_backoff=2)
def reserve(job):
    return attempt(job, CurrentMessage.get_current_message().options.get("flocktime"))


def worker():
    dramatiq.Worker(broker, worker_threads=1, worker_timeout=10).start()
    signal.pause()


def sender():
    for job in jobs():
        delay_ms = 1 if job.endswith("is_delayed") else None
        # If the first option is None, injecting directly into the options would add bytes, which JSON cannot encode.
        message = reserve.send_with_options(args=(job,), delay=delay_ms, on_failure=None)
        try:
            result = until(message.get_result, ignoring=[ResultMissing])
        except ResultFailure:
            result = None
        log(job, result=result)
