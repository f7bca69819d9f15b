"""The propagator for ``tracestate`` follows the W3C specification. ``tests/polyglot`` has real services in Go and Node."""

# pytest: slow

from __future__ import annotations

from typing import Any

import pytest
from opentelemetry.propagators.composite import CompositePropagator
from opentelemetry.propagators.textmap import Setter
from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

from flocktime import Clock, Timestamp
from flocktime.integrations.headers import counters
from flocktime.integrations.opentelemetry import FlocktimePropagator, TracestatePropagator

PARENT = f"00-{'12' * 16}-{'34' * 8}-00"
OLD = f"flocktime={Timestamp(5).to_hex()}"
W3C = TraceContextTextMapPropagator()


def sent_on(tracestate: str, clock: Clock, carrier: Any, **setter: Any) -> Any:
    context = W3C.extract({"traceparent": PARENT, "tracestate": tracestate})
    CompositePropagator([W3C, TracestatePropagator(clock)]).inject(carrier, context, **setter)
    return carrier


def entries(count: int) -> list[str]:
    return [f"v{number}=1" for number in range(count)]


@pytest.mark.parametrize(
    "before", [[], ["congo=t61", "a@b=c d"], ["congo=t61", OLD, "notflocktime=1"], entries(31), [*entries(31), OLD]]
)
def test_the_entry_is_first_and_the_others_stay(before: list[str]) -> None:
    """An earlier entry of ours is replaced, and the receiver merges the new one."""
    sender, receiver = Clock(), Clock()
    carrier = sent_on(",".join(before), sender, {})
    assert carrier["tracestate"].split(",") == [f"flocktime={sender.last.to_hex()}", *(x for x in before if x != OLD)]
    TracestatePropagator(receiver).extract(carrier)
    assert (counters(receiver)["adopted"], receiver.last > sender.last) == (1, True)


@pytest.mark.parametrize("before", [entries(32), [f"a={'x' * 240}", f"b={'x' * 240}"]])
def test_a_full_header_is_left_alone(before: list[str], caplog: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    """No entry of another vendor is dropped, and one warning says that the order is lost."""
    monkeypatch.setattr("flocktime._process.log._reported_s", {})
    for _ in range(2):
        assert sent_on(",".join(before), Clock(), {})["tracestate"] == ",".join(before)
    assert ["no room for a timestamp" in message for message in caplog.messages] == [True]


def test_a_setter_that_appends() -> None:
    """A message of Kafka has the header once."""

    class Appending(Setter[Any]):
        def set(self, carrier: Any, key: str, value: str) -> None:
            carrier.append((key, value.encode()))

    assert [name for name, _ in sent_on("congo=t61", Clock(), [], setter=Appending())] == ["traceparent", "tracestate"]


def test_there_is_no_header_without_a_trace() -> None:
    """``tracestate`` means nothing without a valid ``traceparent``."""
    clock, carrier = Clock(), {}
    TracestatePropagator(clock).inject(carrier)
    TracestatePropagator(clock).extract({"tracestate": OLD})
    TracestatePropagator(clock).extract({"traceparent": "00-0", "tracestate": OLD})
    assert (carrier, clock.last) == ({}, None)


def test_it_is_opt_in() -> None:
    """The propagator ``flocktime`` ignores the entry, which a gateway that removes only our header lets through."""
    clock = Clock()
    FlocktimePropagator(clock).extract({"traceparent": PARENT, "tracestate": OLD})
    assert counters(clock)["adopted"] == 0


def test_a_malformed_entry_is_counted() -> None:
    """It raises nothing."""
    clock = Clock()
    TracestatePropagator(clock).extract({"traceparent": PARENT, "tracestate": "flocktime=noon"})
    assert counters(clock)["malformed"] == 1
