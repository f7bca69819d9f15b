"""The fixture ``client``."""

import pytest


@pytest.fixture
def client():
    """The client of a new Redis server."""
    from tests.redis_streams.server import PROGRAM, Server  # The wheels are tested without redis-py.

    if PROGRAM is None:
        pytest.skip("redis-server is not installed")
    with Server() as server:
        yield server.client
