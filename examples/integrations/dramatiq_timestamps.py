"""Timestamps on Dramatiq's messages. Jobs and retries are ordered, but results are not.

Call ``broker.add_middleware(Timestamps())`` in senders and workers.
"""

from dramatiq import Broker, Message, MessageProxy, Middleware

import flocktime
from flocktime.integrations.headers import extract, inject

clock = flocktime.instrument()


class Timestamps(Middleware):
    def before_enqueue(self, _broker: Broker, message: Message, _delay: int) -> None:
        headers: dict[str, str] = {}
        inject(clock, headers)
        message.options.update(headers)

    def before_delay_message(self, _broker: Broker, message: MessageProxy) -> None:
        # The worker enqueues a delayed message again when it is due, which replaces the sender's timestamp.
        extract(clock, message.options)

    def before_process_message(self, _broker: Broker, message: MessageProxy) -> None:
        extract(clock, message.options)
