"""Every HTTP client against every framework, in two processes."""

from __future__ import annotations

import pytest

from flocktime import Clock, instrument
from flocktime.integrations.headers import counters
from flocktime.testing import ManualSource
from tests.instrument.clients import (
    CLIENTS,
    WITH_HOOKS,
    bare,
    check_order,
    check_strangers,
    clock_beside,
    latest_line,
    with_async_httpx,
    with_httpx,
    with_urllib,
)
from tests.instrument.web_servers import FRAMEWORKS

each_framework = pytest.mark.parametrize("framework", FRAMEWORKS)


@each_framework
@pytest.mark.parametrize("client", CLIENTS)
@pytest.mark.parametrize("set_up", ["call", "explicit"])
def test_order(web_server, framework, client, set_up) -> None:
    """The handler's line and the access line lie between the caller's events, whichever clock is ahead, also on errors."""
    check_order(web_server, framework, client, set_up)


@each_framework
@pytest.mark.parametrize("set_up", ["call", "explicit"])
def test_the_traceback_precedes_the_callers_error(web_server, framework, set_up) -> None:
    """Starlette sends status 500 first, and uvicorn logs the cause afterwards."""
    url = web_server(framework, set_up)
    clock = instrument(clock_beside(url, -0.4))
    assert with_urllib(f"{url}/fail") == 500
    assert latest_line(url, "handled") < latest_line(url, "traceback") < clock.now()


@pytest.mark.parametrize("client", [with_httpx, with_async_httpx])
def test_the_line_that_httpx_logs(web_server, client, caplog) -> None:
    """httpx's own line about a response sorts after the lines of a server whose clock is ahead."""
    url = web_server(next(iter(FRAMEWORKS)), "call")
    instrument(clock_beside(url, -0.4))
    with caplog.at_level("INFO", "httpx"):
        client(f"{url}/ok")
    (record,) = [record for record in caplog.records if record.name == "httpx"]
    assert latest_line(url, "handled") < record.flocktime


@each_framework
@pytest.mark.parametrize("client", WITH_HOOKS)
@pytest.mark.parametrize("action", ["ok", "fail"])
def test_explicit_layers_count_nothing_twice(web_server, framework, client, action) -> None:
    """Both sides have the call and an explicit integration. The server's report is itself a request without a header."""
    url = web_server(framework, "both")
    clock = instrument(clock_beside(url, 0))
    before = bare(url, "ok")["counters"]
    for _ in range(3):
        client(f"{url}/{action}", clock)
    after = bare(url, "ok")["counters"]
    assert [counters(clock)[name] for name in ("injected", "adopted", "absent")] == [3, 3, 0]
    assert [after[name] - before[name] for name in ("injected", "adopted", "absent")] == [4, 3, 1]


def test_a_mounted_application_counts_nothing_twice(web_server) -> None:
    """Its request passes two patched applications. The same header in a later request counts again."""
    url = web_server("fastapi", "call")
    header = f"flocktime: {clock_beside(url, 0).now().to_hex()}"
    before, after = (bare(url, "mounted/ok", header)["counters"] for _ in range(2))
    assert [after[name] - before[name] for name in ("injected", "adopted")] == [1, 1]


@pytest.mark.parametrize("client", WITH_HOOKS)
@pytest.mark.parametrize("offset_s", [0.2, -0.2])
def test_the_greater_timestamp_is_sent(web_server, client, offset_s) -> None:
    """A program with hooks for a clock of its own keeps the order of both clocks."""
    url = web_server("flask", "call")
    start_us = bare(url)["now"].physical_us + 250_000
    clock, own = (Clock(source=ManualSource(start_us=start_us + int(each * 1e6))) for each in (0, offset_s))
    before = max(instrument(clock).now(), own.now())
    client(f"{url}/ok", own)
    assert before < latest_line(url, "handled") < min(clock.now(), own.now())


@each_framework
@pytest.mark.parametrize("set_up", ["call", "explicit"])
def test_strangers(web_server, framework, set_up) -> None:
    """A public caller neither moves the clock nor learns its time, and no request brings an epoch."""
    check_strangers(web_server, framework, set_up)
