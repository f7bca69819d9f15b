"""Timestamps on Taskiq's messages. Jobs and retries are ordered.

Call ``broker.add_middlewares(Timestamps())`` in senders and workers. To order a result too, call
``extract(clock, result.labels)`` when you receive it.
"""

from taskiq import TaskiqMessage, TaskiqMiddleware, TaskiqResult

import flocktime
from flocktime.integrations.headers import extract, inject

clock = flocktime.instrument()


def new_headers() -> dict[str, str]:
    headers: dict[str, str] = {}
    inject(clock, headers)
    return headers


class Timestamps(TaskiqMiddleware):
    def pre_send(self, message: TaskiqMessage) -> TaskiqMessage:
        message.labels.update(new_headers())
        return message

    def pre_execute(self, message: TaskiqMessage) -> TaskiqMessage:
        extract(clock, message.labels)
        return message

    def post_execute(self, _message: TaskiqMessage, result: TaskiqResult) -> None:
        result.labels.update(new_headers())
