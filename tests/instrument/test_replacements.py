"""``instrument`` works with httpxyz, which registers itself as httpx, and with zttp, which uvicorn prefers to h11.

They would change other tests, so they need a folder of their own: ``uv pip install --target FOLDER httpxyz zttp``.
Pass that folder in the variable ``HTTP_REPLACEMENTS``.
"""

from __future__ import annotations

import os

import pytest

from tests.instrument.clients import bare
from tests.instrument.clocks import SKEW_US, START_US
from tests.instrument.programs import run
from tests.instrument.unknown_framework import CONNECTED, SERVERS, warnings_of

FOLDER = os.environ.get("HTTP_REPLACEMENTS")
pytestmark = pytest.mark.skipif(not FOLDER, reason="HTTP_REPLACEMENTS must be a folder with httpxyz and zttp")


@pytest.mark.parametrize(
    "start",
    [
        "instrument(); import httpxyz, httpx",
        "instrument(); import httpx, httpxyz",
        "import httpxyz, httpx; instrument()",
        "import httpx, httpxyz; instrument()",
    ],
)
def test_httpx_beside_httpxyz(start, web_server, monkeypatch):
    """In each order of the imports, the clients of both names send one timestamp and merge one timestamp."""
    url = web_server("flask", "call") + "/ok"
    behind_us = bare(url)["now"].physical_us - START_US - SKEW_US
    monkeypatch.syspath_prepend(FOLDER)
    run(f"""
        from flocktime import Timestamp, instrument
        {start}
        import asyncio
        from tests.instrument.clocks import counted, standing

        def get(library):
            return library.get({url!r}, trust_env=False, timeout=None)

        def get_async(library):
            return asyncio.run(library.AsyncClient(trust_env=False, timeout=None).get({url!r}))

        for library in (httpx, httpxyz):
            for request in (get, get_async):
                clock = instrument(standing({behind_us}))
                answered = Timestamp.from_hex(request(library).headers["flocktime"])
                assert clock.now() > answered
                assert counted(clock) == dict(injected=1, adopted=1)
    """)


@pytest.mark.parametrize(("addition", "count"), [("", 1), (CONNECTED["the advice"], 0)], ids=["unknown", "connected"])
def test_uvicorn_with_zttp(addition, count, tmp_path, monkeypatch):
    """An unknown framework causes one warning, and a connected application causes none."""
    monkeypatch.syspath_prepend(FOLDER)
    monkeypatch.setitem(SERVERS, "zttp", [*SERVERS["uvicorn"], "--http", "zttp"])
    warnings = warnings_of("zttp", tmp_path, addition)
    assert len(warnings) == count
    assert all("does not know its framework" in warning for warning in warnings)
