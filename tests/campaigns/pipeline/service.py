"""A WSGI service with a skewed clock. It records each event in a journal, as well as pushing it."""

from __future__ import annotations

import gc
import logging
import os
import signal
from contextlib import suppress
from pathlib import Path
from urllib.parse import parse_qsl
from wsgiref.types import StartResponse, WSGIEnvironment

import redis

from flocktime import Clock, Timestamp
from flocktime.stream.redis import Writer
from flocktime.testing import SkewedSource
from tests.campaigns.pipeline import journal

EVENTS_PER_REQUEST = 5


class Service:
    """Events have the id ``order/step``. Each step of an order causes the next step."""

    def __init__(self, name: str, offset_s: float, port: int, path: str) -> None:
        self.name, self.path = name, Path(path)
        self.clock = Clock(source=SkewedSource(offset_s))
        self.writer = Writer(redis.Redis("127.0.0.1", port, socket_timeout=5), "events", clock=self.clock)
        logging.getLogger("flocktime.stream").addFilter(self.notice_failed_exit)
        self.push(f"{name}-started", 0)
        gc.freeze()  # This makes the many starts and exits of workers cheaper.

    def __call__(self, environ: WSGIEnvironment, start_response: StartResponse) -> list[bytes]:
        request = dict(parse_qsl(environ["QUERY_STRING"]))
        if "after" in request:
            self.clock.update(Timestamp.from_str(request["after"]))
        # The filter must omit this event. It is not in the journal, so the judge rejects it in any output.
        self.writer.push({"id": "unwanted/0", "service": self.name})
        first = int(request["hop"]) * EVENTS_PER_REQUEST
        for step in range(first, first + EVENTS_PER_REQUEST):
            timestamp = self.push(request["order"], step)
        match request["then"]:
            case "flush":
                with suppress(TimeoutError):  # The events then remain unacknowledged.
                    self.writer.flush(0.2)
                    self.note("flushed", timestamp=str(timestamp))
            case "kill":
                self.note("killed")
                os.kill(os.getpid(), signal.SIGKILL)
            case "terminate":
                os.kill(os.getpid(), signal.SIGTERM)
        body = str(timestamp).encode()
        start_response("200 OK", [("Content-Length", str(len(body)))])
        return [body]

    def push(self, order: str, step: int) -> Timestamp:
        event = {"id": f"{order}/{step}", "order": order, "service": self.name}
        self.note("pushing", event=event)  # Another thread may kill the process before the second note.
        timestamp = self.writer.push(event)
        self.note("pushed", event=event, timestamp=str(timestamp))
        return timestamp

    def note(self, what: str, **values: object) -> None:
        journal.append(self.path, what=what, pid=os.getpid(), **values)

    def notice_failed_exit(self, record: logging.LogRecord) -> bool:
        """An exit waits only 5 s for Redis, whose restart can take longer on a busy machine."""
        if "events may be lost" in record.getMessage():
            self.note("gave up")
        return True
