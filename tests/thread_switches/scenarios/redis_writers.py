"""Threads that share a Redis ``Writer``. A writer has no ``close``: its thread ends once the writer is discarded."""

import atexit
import re
import threading
from contextlib import ExitStack, suppress
from functools import cache
from itertools import product
from unittest.mock import patch

from flocktime import Clock
from flocktime.events import BufferFull
from flocktime.stream.redis import Writer
from tests.redis_streams.server import Server, connect
from tests.thread_switches.world import LONG_S, PATIENT_S, Scenario, World, tick


def scenarios():
    for setting, rival in product(["plain", "small"], ["push_flush", "push_discard"]):
        yield Scenario(Writes, setting, f"push ... {rival}")
        yield Scenario(Writes, setting, f"push | flush {rival}")


@cache
def client():
    """Return the client of a server that runs until the sweep ends."""
    stack = ExitStack()
    atexit.register(stack.close)
    server = stack.enter_context(Server())
    return connect(server.url, socket_timeout=PATIENT_S, decode_responses=True)


def start_traced_thread(function, arguments):
    """The writer starts its thread with ``_thread``, but only the threads of ``threading`` are traced."""
    thread = threading.Thread(target=function, args=arguments, name="sender", daemon=True)
    thread.start()
    return thread.ident


class Writes(World):
    files = ("stream/redis/_writing/writer", "stream/redis/_writing/sender")
    patience_s = PATIENT_S

    def __init__(self, run, setting):
        super().__init__(run, setting)
        run.enter_context(patch("_thread.start_new_thread", start_traced_thread))
        run.enter_context(patch("flocktime.stream.redis._writing.sender.LINGER_S", 0.001))
        self.key = f"events{tick()}"
        self.timestamps = {}
        self.earlier_threads = set(threading.enumerate())
        self.writer = Writer(client(), self.key, clock=Clock(), capacity=1 if "small" in setting else 8)

    def _stored(self):
        return [int(number) for number in re.findall(r'"id": ?(\d+)', str(client().xrange(self.key)))]

    def push(self):
        number = tick()
        with suppress(BufferFull):
            self.timestamps[number] = self.writer.push({"id": number})

    def flush(self):
        earlier = set(self.timestamps)
        self.writer.flush(LONG_S)
        assert earlier <= set(self._stored()), "an earlier event is not stored"

    def push_flush(self):
        self.push()
        self.flush()

    def push_discard(self):
        self.push()
        self.writer = None

    def check(self):
        self.join()
        self.writer = None
        self.expect(lambda: set(threading.enumerate()) <= self.earlier_threads, "a thread outlives its writer")
        expected = sorted(self.timestamps, key=self.timestamps.get)
        assert self._stored() == expected, "an event is lost, duplicated or out of order"
