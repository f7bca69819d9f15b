"""Every change of a clock's epoch is logged once, with the node that caused it."""

from __future__ import annotations

import logging
from concurrent.futures import ThreadPoolExecutor
from logging.handlers import BufferingHandler

import pytest

from flocktime import Clock, EpochError
from flocktime.integrations.headers import extract
from flocktime.integrations.logging import TimestampHandler
from tests.children import forked
from tests.stamps import NOW_US, stamp


def test_a_message_is_logged_with_its_sender(manual_source, caplog) -> None:
    """The warning names the sender of the highest epoch in a batch. Calls that keep the epoch log nothing."""
    clock = Clock(name="orders", node=1, source=manual_source)
    clock.update_many([stamp(NOW_US, node=node, epoch=epoch) for node, epoch in [(2, 1), (3, 2), (4, 2), (5, 0)]])
    clock.update(stamp(NOW_US, 9, node=6, epoch=2))
    clock.now()
    with pytest.raises(EpochError):
        clock.update(stamp(NOW_US, node=7, epoch=9))
    expected = (
        "clock orders (node 000000000001) moved from epoch 0 to epoch 2: it received a timestamp from node 000000000003"
    )
    assert caplog.record_tuples == [("flocktime", logging.WARNING, expected)]


def test_advance_epoch_is_logged_with_its_reason(manual_source, caplog) -> None:
    """The reason stays on one line. The epoch that a clock starts in is no change, and a reset is no change either."""
    clock = Clock(node=1, source=manual_source, epoch=3)
    clock.now()
    clock.advance_epoch("100%s\nwrong", force=True)
    clock.reset("drill")
    assert caplog.messages == [
        r"the clock (node 000000000001) moved from epoch 3 to epoch 4: "
        r"advance_epoch was called on node 000000000001 (100%s\nwrong)"
    ]


def test_catching_up_is_logged(manual_source, caplog) -> None:
    """A refused header that moves the clock by one epoch is logged as the cause."""
    clock = Clock(node=1, source=manual_source)
    clock.now()
    extract(clock, {"flocktime": stamp(NOW_US, node=2, epoch=5).to_hex()})
    assert [message for message in caplog.messages if "moved" in message] == [
        "the clock (node 000000000001) moved from epoch 0 to epoch 1: it received a timestamp from node 000000000002"
    ]


def test_a_log_handler_may_use_the_clock(manual_source, monkeypatch) -> None:
    """The clock holds no lock while it logs, and a handler's own timestamps cause no further warning."""
    clock = Clock(node=1, source=manual_source)
    epochs = []
    with ThreadPoolExecutor(1) as pool:

        class Stamping(logging.Handler):
            def emit(self, record: logging.LogRecord) -> None:
                epochs.append((clock.now().epoch, pool.submit(clock.now).result(timeout=60).epoch))

        monkeypatch.setattr(logging.root, "handlers", [Stamping()])
        clock.update(stamp(NOW_US, node=2, epoch=1))
        clock.advance_epoch("drill", force=True)
    assert epochs == [(1, 1), (2, 2)]


def test_another_process_on_the_host_page_is_logged(tmp_path, manual_source, caplog) -> None:
    """A process logs each change once, with its cause, even if it has several clocks on the host page."""
    path = tmp_path / "page"
    first, second = Clock.open(path, source=manual_source), Clock.open(path, source=manual_source)

    def change_twice() -> None:
        first.update(stamp(NOW_US, node=2, epoch=1))
        first.advance_epoch("drill", force=True)

    forked([change_twice], tmp_path)
    for clock in (first, second, Clock.open(path, source=manual_source)):
        assert clock.now().epoch == 2
    subject = f"host page {path} (node {first.node:012x})"
    assert caplog.messages == [
        f"{subject} moved from epoch 0 to epoch 1: it received a timestamp from node 000000000002",
        f"{subject} moved from epoch 1 to epoch 2: advance_epoch was called on node {first.node:012x}",
    ]


@pytest.mark.skipif(hasattr(logging.Logger, "_tls"), reason="Python 3.13.4 and 3.13.5 drop what a log handler logs")
def test_the_warning_keeps_a_log_in_order(tmp_path, manual_source, monkeypatch) -> None:
    """If the timestamp of a log record reveals the change, the warning is written first and has the smaller timestamp."""
    path = tmp_path / "page"
    clock = Clock.open(path, source=manual_source)
    forked([lambda: clock.advance_epoch("drill", force=True)], tmp_path)
    written = BufferingHandler(capacity=10)
    monkeypatch.setattr(logging.root, "handlers", [TimestampHandler(clock, [written])])
    logging.root.warning("shipped")
    warning, shipped = written.buffer
    assert "moved from epoch 0 to epoch 1" in warning.getMessage()
    assert warning.flocktime < shipped.flocktime
