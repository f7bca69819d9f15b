"""Logging handlers that wait for other threads."""

import logging

import pytest

from flocktime import EventBuffer
from flocktime.integrations.logging import EventBufferHandler
from tests.buffers import Running
from tests.waiting import LIMIT_S

pytestmark = pytest.mark.processes


def test_a_closed_buffer_does_not_stall_a_worker(monkeypatch):
    """After the buffer is closed, a handler may wait for a worker thread that logs too."""
    # This timeout would otherwise end a deadlock before the test notices it.
    monkeypatch.setattr("flocktime.integrations.logging._handlers._CLOSE_S", LIMIT_S)
    logger = logging.Logger("shop")
    uploaded = []

    class Upload(logging.Handler):
        def emit(self, record):
            Running(lambda: logger.debug("connecting")).result()
            uploaded.append(record.getMessage())

    with EventBuffer(8) as buffer:
        handler = EventBufferHandler(buffer, [Upload(logging.ERROR)])
    logger.addHandler(handler)
    logger.error("payment failed")
    handler.close()
    assert uploaded == ["payment failed"]
