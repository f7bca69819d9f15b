"""A sender and a worker for Taskiq."""

import asyncio
import os
from typing import Annotated

from taskiq import Context, SimpleRetryMiddleware, TaskiqDepends
from taskiq.api import run_receiver_task
from taskiq_redis import ListQueueBroker, RedisAsyncResultBackend

from flocktime.integrations.headers import extract
from tests.queues.process import HAS_RECIPE, attempt, clock, jobs, log

URL = os.environ["REDIS_URL"]
backend = RedisAsyncResultBackend(URL)
broker = ListQueueBroker(URL).with_result_backend(backend)
broker.add_middlewares(SimpleRetryMiddleware())
if HAS_RECIPE:
    from examples.integrations.taskiq_timestamps import Timestamps

    broker.add_middlewares(Timestamps())


@broker.task(retry_on_error=True, max_retries=2)
async def reserve(job: str, context: Annotated[Context, TaskiqDepends()]):
    return attempt(job, context.message.labels.get("flocktime"))


async def send_jobs():
    await broker.startup()
    for job in jobs():
        task = await reserve.kiq(job)
        result = await task.wait_result(check_interval=0.005)
        if HAS_RECIPE:
            extract(clock, result.labels)
        log(job, result=result.return_value)
    await broker.shutdown()


def worker():
    asyncio.run(run_receiver_task(broker, run_startup=True))


def sender():
    asyncio.run(send_jobs())
