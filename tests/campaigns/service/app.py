"""The service of the trial: FastAPI on a host page, with traces, metrics and logs of OpenTelemetry in local files.

Each process has a folder beside the host page. ``EventBufferHandler`` writes its records into ``buffered.log`` there, and a
``FileHandler`` writes the same ones into ``plain.log`` at once. So what both should contain is known, even after a kill.
"""

from __future__ import annotations

import logging
import logging.config
import os
from contextlib import asynccontextmanager
from pathlib import Path
from typing import IO, TYPE_CHECKING

from fastapi import FastAPI
from opentelemetry.instrumentation.asgi import OpenTelemetryMiddleware
from opentelemetry.instrumentation.logging.handler import LoggingHandler
from opentelemetry.sdk.metrics import MeterProvider
from opentelemetry.sdk.metrics.export import ConsoleMetricExporter, PeriodicExportingMetricReader
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor, ConsoleSpanExporter

from flocktime import Clock, EventBuffer
from flocktime.integrations.asgi import FlocktimeMiddleware
from flocktime.integrations.logging import EventBufferHandler
from tests.campaigns.host_page.serving import PAGE

try:
    from opentelemetry.sdk.logs import LoggerProvider
    from opentelemetry.sdk.logs.export import BatchLogRecordProcessor, ConsoleLogRecordExporter
except ImportError:  # before version 1.46
    from opentelemetry.sdk._logs import LoggerProvider
    from opentelemetry.sdk._logs.export import BatchLogRecordProcessor, ConsoleLogRecordExporter

if TYPE_CHECKING:
    from collections.abc import AsyncIterator

__all__ = ["BUFFERED", "EXPORTED", "PLAIN", "app"]

PLAIN, BUFFERED, EXPORTED = "plain.log", "buffered.log", "exported.json"

page = Path(os.environ[PAGE])
folder = page.parent / str(os.getpid())
folder.mkdir()


def _file(name: str) -> IO[str]:
    return (folder / name).open("w", encoding="utf-8")


clock = Clock.open(page, on_expiry="error")
buffered = EventBufferHandler(
    EventBuffer(10_000, clock=clock, overflow="block"), [logging.FileHandler(folder / BUFFERED)]
)
buffered.setFormatter(logging.Formatter("%(flocktime)s %(message)s"))
logs = LoggerProvider()
exporter = ConsoleLogRecordExporter(_file(EXPORTED), lambda record: record.to_json(indent=None) + "\n")
logs.add_log_record_processor(BatchLogRecordProcessor(exporter))
logger = logging.getLogger("orders")
logger.setLevel(logging.INFO)
for handler in (logging.FileHandler(folder / PLAIN), buffered, LoggingHandler(logger_provider=logs)):
    logger.addHandler(handler)

traces = TracerProvider()
traces.add_span_processor(BatchSpanProcessor(ConsoleSpanExporter(out=_file("spans.json"))))
meters = MeterProvider([PeriodicExportingMetricReader(ConsoleMetricExporter(out=_file("metrics.json")), 1_000)])


@asynccontextmanager
async def lifespan(_: FastAPI) -> AsyncIterator[None]:
    logger.info("started")
    yield
    logger.info("ends")
    buffered.flush()  # uvicorn ends the process with a signal, without exit functions
    for provider in (logs, traces, meters):
        provider.shutdown()


app = FastAPI(lifespan=lifespan)
app.add_middleware(FlocktimeMiddleware, clock=clock)
app.add_middleware(OpenTelemetryMiddleware, tracer_provider=traces, meter_provider=meters)


@app.get("/orders/{number}")
async def order(number: int) -> list[int]:
    """Log the number, and what the clock knows of true time. The answer names this process and its parent, the server."""
    logger.info("order %d %s", number, clock.interval().status)
    return [os.getpid(), os.getppid()]


@app.get("/configure")
async def configure() -> list[int]:
    """Configure logging again, which closes all handlers."""
    logging.config.dictConfig({"version": 1, "disable_existing_loggers": False})
    return [os.getpid(), os.getppid()]
