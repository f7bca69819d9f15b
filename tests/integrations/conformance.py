"""What every integration must do, whatever carries the messages. Each is tested with the real library."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

import pytest

from flocktime import Clock, Timestamp
from flocktime.integrations import headers
from flocktime.integrations._shared import receiving
from flocktime.integrations._shared.refusals import RefusalLog
from flocktime.integrations.headers import HEADER
from flocktime.testing import SkewedSource

__all__ = ["SERVER_BEHIND_S", "check_hostile_headers", "check_order", "clocks"]

#: How far the receiver's OS clock is behind that of the sender.
SERVER_BEHIND_S = 0.4
#: A receiver must not follow such a timestamp.
FAR = Timestamp(4_000_000_000_000_000, node=0xABC)
#: Headers that are no valid timestamp, or one that must be refused, and whether a warning says so.
HOSTILE: dict[str, tuple[Sequence[str], bool]] = {
    "missing": ((), False),
    "empty": (("",), True),
    "text": (("not a timestamp",), True),
    "long": (("0" * 5000,), True),
    "far future": ((FAR.to_hex(),), True),
    "duplicate": ((FAR.to_hex(), Timestamp(5, node=1).to_hex()), True),
}


def clocks() -> tuple[Clock, Clock]:
    """The clocks of a sender and of a receiver, whose OS clock is behind."""
    return Clock(name="sender"), Clock(name="receiver", source=SkewedSource(-SERVER_BEHIND_S))


def check_order(sender: Clock, send: Callable[[], Timestamp], *, answers: bool = True) -> None:
    """The receiver's timestamps are later than the sender's and, if there is an answer, earlier than the sender's next one.

    Args:
        sender: the clock that the integration of the sending side uses.
        send: sends a message through the real library, with the integration on both sides. Returns a timestamp that the
            receiver's handler has issued.
        answers: whether the receiver answers with a timestamp, as HTTP servers do.
    """
    for _ in range(3):
        before, adopted = sender.now(), headers.counters(sender)["adopted"]
        handled = send()
        assert before < handled, "an effect is later than its cause"
        if answers:
            assert handled < sender.now(), "a later event is later than the answer"
            assert headers.counters(sender)["adopted"] == adopted + 1, "the sender merges the answer's timestamp"


def check_hostile_headers(
    receiver: Clock,
    send: Callable[[list[tuple[str, str]]], Any],
    caplog: pytest.LogCaptureFixture,
    without: Sequence[str] = (),
) -> None:
    """The handler runs whatever the headers are. The receiver's clock does not follow them, and the log names each refusal.

    The text form, which a web page may send, is not hostile, and the receiver merges it.

    Args:
        receiver: the clock that the integration of the receiving side uses.
        send: sends a message with these headers, without the integration on the sending side. Fails if the handler did not run.
        without: the keys of ``HOSTILE`` that the library cannot send.
    """
    for case, (values, is_refused) in HOSTILE.items():
        if case in without:
            continue
        caplog.clear()
        _forget_warnings()
        send([(HEADER, value) for value in values])
        assert receiver.ahead_by.total_seconds() < SERVER_BEHIND_S, f"{case}: the clock follows the header"
        warnings = [record for record in caplog.records if record.name == "flocktime"]
        assert bool(warnings) == is_refused, f"{case}: {warnings}"
    merged = []  # in Celery, the same clock also merges the task's result
    for form in (Timestamp.to_hex, str):
        adopted = headers.counters(receiver)["adopted"]
        send([(HEADER, form(Timestamp(5, node=1)))])
        merged.append(headers.counters(receiver)["adopted"] - adopted)
    assert merged[0] == merged[1] > 0, "the text form is merged like the hexadecimal form"


def _forget_warnings() -> None:
    """A second warning of the same kind would come only after a minute."""
    receiving._refusals = RefusalLog()
