"""Refused timestamps: visible in the log, without a flood of warnings."""

# pytest: slow

from __future__ import annotations

import asyncio
import logging
import threading
from typing import Any

import httpx
import pytest

from flocktime import Clock, Timestamp
from flocktime.integrations import asgi, wsgi
from flocktime.integrations._shared.refusals import MAX_WARNINGS, PERIOD_S, RefusalLog
from flocktime.integrations.headers import HEADER, extract
from flocktime.integrations.httpx import event_hooks
from flocktime.testing import ManualSource

START_US = 1_800_000_000_000_000
FAR = Timestamp(START_US + 600_000, node=0xABC)


def make_clock(**options: Any) -> Clock:
    return Clock(node=5, source=ManualSource(start_us=START_US), **options)


def by_extract(clock: Clock) -> None:
    extract(clock, {HEADER: FAR.to_hex()}, sender="http://stock")


def by_asgi(clock: Clock) -> None:
    async def app(*_: Any) -> None: ...

    scope = {"type": "http", "headers": [(HEADER.encode(), FAR.to_hex().encode())], "client": ("192.0.2.7", 50123)}
    asyncio.run(asgi.FlocktimeMiddleware(app, clock)(scope, app, app))


def by_wsgi(clock: Clock) -> None:
    app = wsgi.FlocktimeMiddleware(lambda *_: [], clock)
    app({"REMOTE_ADDR": "192.0.2.7", "HTTP_FLOCKTIME": FAR.to_hex()}, lambda *_: None)


def by_client(clock: Clock) -> None:
    transport = httpx.MockTransport(lambda _: httpx.Response(204, headers={HEADER: FAR.to_hex()}))
    with httpx.Client(transport=transport, event_hooks=event_hooks(clock)) as client:
        client.get("http://someone:secret@stock/items?token=secret")


@pytest.mark.parametrize("policy", ["reject", "ignore", "clamp"])
@pytest.mark.parametrize(
    ("receive", "sender"),
    [(by_extract, "http://stock"), (by_asgi, "192.0.2.7"), (by_wsgi, "192.0.2.7"), (by_client, "http://stock")],
)
def test_every_integration_warns(receive: Any, sender: str, policy: str, caplog: pytest.LogCaptureFixture) -> None:
    """One warning says which clock has refused whose timestamp, why, and what follows; repetitions have none."""
    clock = make_clock(on_drift=policy, name="orders")
    for _ in range(3):
        receive(clock)
    (record,) = [each for each in caplog.records if each.name == "flocktime"]
    assert record.levelno == logging.WARNING
    text = record.getMessage()
    assert text.startswith(f"orders refused the timestamp of a message from {sender}: timestamp from node 0000")
    assert all(part in text for part in ("000000000abc", "0.6 s", "0.5 s"))
    assert text.endswith(" Until this is corrected, events may be out of order.")


def test_malformed_headers_of_a_sender_share_a_warning(caplog: pytest.LogCaptureFixture) -> None:
    """Without a node, the address identifies the sender. One that sends different nonsense has one warning a minute."""
    clock = make_clock()
    for value in ("nonsense", "", "x" * 32):
        for sender in (None, "192.0.2.7", "192.0.2.8"):
            extract(clock, {HEADER: value}, sender=sender)
    anonymous, *others = [record.getMessage() for record in caplog.records]
    assert anonymous.startswith("refused the timestamp of a message: header flocktime: not a timestamp (hex)")
    assert "nonsense" in anonymous
    assert ["from 192.0.2.7:" in others[0], "from 192.0.2.8:" in others[1], len(others)] == [True, True, 2]


@pytest.mark.parametrize("sender", ["\x1b[2J\n2026-01-01 forged line", "x" * 100_000, b"\xff", 7, ["a"]])
def test_a_sender_cannot_change_the_log(sender: Any, caplog: pytest.LogCaptureFixture) -> None:
    """Brokers and proxies pass on names that anyone may have written. Whatever they are, there is one short line."""
    extract(make_clock(), {HEADER: FAR.to_hex()}, sender=sender)
    (record,) = caplog.records
    assert record.getMessage().isprintable()
    assert len(record.getMessage()) < 600


def test_normal_messages_log_nothing(caplog: pytest.LogCaptureFixture) -> None:
    """Neither an adopted timestamp nor a missing one is worth a line."""
    clock = make_clock()
    extract(clock, {HEADER: Timestamp(START_US, node=1).to_hex()})
    extract(clock, {})
    assert caplog.records == []


def test_a_node_is_named_once_a_minute(caplog: pytest.LogCaptureFixture) -> None:
    """The next warning about a node comes exactly a minute after the previous one."""
    log = RefusalLog()
    for now_s in (0.0, 1.0, PERIOD_S - 0.1, PERIOD_S, PERIOD_S + 1, 2 * PERIOD_S):
        log.refused("node", lambda now_s=now_s: f"at {now_s:g}", now_s)  # type: ignore[misc]
    assert [record.getMessage().rpartition(": ")[2] for record in caplog.records] == ["at 0", "at 60", "at 120"]


def test_forged_nodes_are_counted(caplog: pytest.LogCaptureFixture) -> None:
    """A flood of nodes causes ten warnings and one count a minute, and needs no memory for each."""
    log = RefusalLog()
    for node in range(10_000):
        log.refused(node, str, node / 1_000)  # for ten seconds
    assert len(caplog.records) == MAX_WARNINGS
    assert len(log._warned) == MAX_WARNINGS
    log.report_omitted(PERIOD_S - 1)
    assert len(caplog.records) == MAX_WARNINGS
    log.report_omitted(PERIOD_S + 1)
    log.report_omitted(PERIOD_S + 1)
    (count,) = caplog.records[MAX_WARNINGS:]
    assert f"{10_000 - MAX_WARNINGS} more" in count.getMessage()


def test_threads_share_the_limit(caplog: pytest.LogCaptureFixture) -> None:
    """Threads that refuse at the same time cause ten warnings together, and each further refusal is counted."""
    log = RefusalLog()

    def refuse(first: int) -> None:
        for node in range(first, first + 500):
            log.refused(node, str, 0.0)

    threads = [threading.Thread(target=refuse, args=(1_000 * number,)) for number in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    log.report_omitted(PERIOD_S)
    assert len(caplog.records) == MAX_WARNINGS + 1
    assert f"{2_000 - MAX_WARNINGS} more" in caplog.text


def test_a_handler_may_receive_refusals(caplog: pytest.LogCaptureFixture) -> None:
    """A log handler that itself receives a refused timestamp neither waits for itself nor repeats the warning."""
    clock = make_clock()

    class LogServer(logging.Handler):
        def emit(self, record: logging.LogRecord) -> None:
            by_extract(clock)

    handler = LogServer()
    logging.getLogger("flocktime").addHandler(handler)
    try:
        by_extract(clock)
    finally:
        logging.getLogger("flocktime").removeHandler(handler)
    assert len(caplog.records) == 1
