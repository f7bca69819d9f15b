"""The guide's advice for a handler that forwards ``logging`` to loguru."""

from __future__ import annotations

from tests.instrument.programs import run


def test_a_forwarded_access_line_keeps_its_timestamp():
    """With ``bind``, the line has the response's timestamp. Without ``bind``, it gets a later timestamp."""
    run("""
        import logging
        from loguru import logger
        from starlette.applications import Starlette
        import flocktime
        from flocktime.integrations.logging import loguru_patcher
        from tests.instrument.clients import exchange
        from tests.instrument.clocks import SKEW_US, standing
        from tests.servers import served

        class Forward(logging.Handler):
            def emit(self, record):
                logger.bind(flocktime=str(record.flocktime)).info(record.getMessage())
                logger.info(record.getMessage())

        timestamps = []
        logger.configure(patcher=loguru_patcher(flocktime.instrument(standing())))
        logger.add(lambda line: timestamps.append(line.record["extra"]["flocktime"]))
        with served(Starlette()) as server:
            access = logging.getLogger("uvicorn.access")
            access.setLevel(logging.INFO)
            access.addHandler(Forward())
            answered = exchange(server.url, standing(SKEW_US).now())

        bound, unbound = timestamps
        assert bound == str(answered)
        assert unbound > str(answered)
    """)
