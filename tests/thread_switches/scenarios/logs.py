"""Threads that log to an ``EventBufferHandler``, flush it and close it."""

import logging
import sys
import threading
from itertools import product
from unittest.mock import patch

from flocktime import EventBuffer
from flocktime.integrations.logging import EventBufferHandler
from tests.thread_switches.world import LONG_S, Scenario, World, increases, tick


def scenarios():
    steps = ["emit", "flush", "close"]
    for setting, first, second in product(["plain", "format", "small"], steps, [*steps, "emit_end", "emit_flush"]):
        yield Scenario(Logs, setting, f"{first} {second}")
        yield Scenario(Logs, setting, f"close | {first} {second}")
    yield Scenario(Logs, "plain", "emit_end | emit emit")


class Logs(World):
    """With ``format``, each message is its timestamp. With ``small``, the buffer holds one record."""

    files = ("integrations/logging/_handlers", "integrations/logging/_drafts", "events/_waiting")

    def __init__(self, run, setting):
        super().__init__(run, setting)
        # On a busy machine, the handler could otherwise stop waiting for a paused thread.
        run.enter_context(patch("flocktime.integrations.logging._handlers._CLOSE_S", LONG_S))
        run.enter_context(patch("flocktime.integrations.logging._drafts._WAIT_S", LONG_S))
        self.logged = []
        self.written = []
        self.timestamps = []
        self.earlier_threads = set(threading.enumerate())
        sink = logging.Handler()
        sink.emit = self._write
        sink.handleError = self._report
        self.buffer = EventBuffer(1 if "small" in setting else 8, overflow="block")
        self.handler = EventBufferHandler(self.buffer, [sink])
        self.handler.handleError = self._report
        if "format" in setting:
            self.handler.setFormatter(logging.Formatter("%(flocktime)s"))
        run.callback(self.buffer.close)

    def _write(self, record):
        if "format" in self.setting:
            assert record.getMessage() == str(record.flocktime), "the message contains another timestamp"
        self.timestamps.append(str(record.flocktime))
        self.written.append(record.number)

    def _report(self, record):
        self.run.errors.append(f"a handler raised {sys.exception()!r}")

    def emit(self):
        number = tick()
        self.handler.handle(logging.makeLogRecord({"levelno": logging.INFO, "number": number}))
        self.logged.append(number)

    def flush(self):
        self._writes_earlier_records(self.handler.flush)

    def close(self):
        self._writes_earlier_records(self.handler.close)

    def _writes_earlier_records(self, call):
        earlier = set(self.logged)
        call()
        assert earlier <= set(self.written), "an earlier record is not written"

    def emit_flush(self):
        self.emit()
        self.flush()

    def emit_end(self):
        self.emit()
        self.buffer.close()

    def check(self):
        self.join()
        self.expect(lambda: sorted(self.written) == sorted(self.logged), "a record is lost or duplicated")
        # The handler promises no order for the records that a closed buffer has rejected.
        assert increases(self.timestamps[: self.buffer.stats().drained]), "records are out of order"
        self.close()
        self.expect(lambda: set(threading.enumerate()) <= self.earlier_threads, "a thread outlives close()")
