"""The caller of ``CausalBuffer`` chooses ``max_wait``. With ``None``, no effect is delivered without its cause."""

import pytest

from flocktime.order import CausalBuffer, CausalBufferFull
from tests.order.causal_messages import handle_all, past, take

YEAR_S = 365 * 86_400


def test_max_wait_is_required():
    """The error explains both choices."""
    with pytest.raises(TypeError, match=r"max_wait=30 to deliver.*delivery\.missing.*max_wait=None to hold"):
        CausalBuffer()


def test_a_limit_for_backlogs_contradicts_none():
    """The buffer does not guess which of the two arguments is meant."""
    with pytest.raises(ValueError, match=r"max_backlog_wait=3600.*max_wait=None.*Omit max_backlog_wait"):
        CausalBuffer(max_wait=None, max_backlog_wait=3600)


@pytest.mark.parametrize("is_advancing", [False, True])
def test_an_effect_waits_for_as_long_as_it_takes(is_advancing):
    """It makes no difference whether the cause's log is idle or has a backlog."""
    buffer = CausalBuffer(max_wait=None)
    buffer.push("paid", "payments", 1, after=past(orders=1000), now=0)
    for position, now in enumerate(range(0, 10_000, 20), 1):
        if is_advancing:
            buffer.push("other", "orders", position, now=now)
        assert "paid" not in handle_all(buffer, now)
    buffer.push("created", "orders", 1000, now=YEAR_S)
    assert handle_all(buffer, YEAR_S) == ["created", "paid"]
    assert (buffer.stats().incomplete, buffer.stats().late, buffer.due) == (0, 0, None)


def test_warnings_repeat_at_due(caplog):
    """A consumer that calls ``pop`` only at ``due`` gets one warning each time, however many messages are held."""
    buffer = CausalBuffer(max_wait=None)
    for position in range(1, 500):
        buffer.push("paid", f"payments#{position}", position, after=past(orders=7), now=0)
    assert (buffer.pop(29), caplog.messages) == (None, [])
    for count, due in enumerate([30, 330, 630], 1):
        assert buffer.due == due
        assert buffer.pop(due) is None
        assert len(caplog.messages) == count
        assert f"position 1 of 'payments#1' for {due} s, because it needs position 7 of 'orders'" in caplog.messages[-1]
    assert len(buffer._waits.timers) == 499


def test_the_warning_names_the_dependency_that_is_still_missing(caplog):
    """The message keeps a single timer after its other dependency has arrived."""
    buffer = CausalBuffer(max_wait=None)
    buffer.push("shipped", "parcels", 1, after=past(orders=1, payments=1), now=0)
    buffer.push("paid", "payments", 1, now=0)
    assert handle_all(buffer, 30) == ["paid"]
    assert handle_all(buffer, 330) == []
    assert "needs position 1 of 'orders'" in caplog.messages[-1]
    assert len(buffer._waits.timers) == 1


def test_advance_gives_up_on_a_lost_cause():
    """The remedy in the warning releases the message."""
    buffer = CausalBuffer(max_wait=None)
    buffer.push("paid", "payments", 1, after=past(orders=7), now=0)
    assert buffer.pop(YEAR_S) is None
    buffer.progress.advance("orders", 7)
    assert take(buffer, YEAR_S).message == "paid"


def test_a_full_buffer_releases_nothing():
    """It rejects further effects, but accepts their cause."""
    buffer = CausalBuffer(max_wait=None, max_items=2)
    buffer.push("paid", "payments", 1, after=past(orders=1), now=0)
    with pytest.raises(CausalBufferFull):
        buffer.push("refunded", "payments", 2, now=0)
    assert buffer.pop(YEAR_S) is None
    buffer.push("created", "orders", 1, now=YEAR_S)
    assert handle_all(buffer, YEAR_S) == ["created", "paid"]


def test_a_cycle_is_held_and_reported(caplog):
    """No message of a cycle can follow its cause. Other logs continue."""
    buffer = CausalBuffer(max_wait=None)
    buffer.push("a", "a", 1, after=past(b=1), now=0)
    buffer.push("b", "b", 1, after=past(a=1), now=0)
    buffer.push("c", "c", 1, now=0)
    assert handle_all(buffer, YEAR_S) == ["c"]
    assert "needs position 1 of 'b'" in caplog.text
