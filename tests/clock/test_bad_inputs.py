"""100,000 bad inputs: each raises a typed error and leaves the clock unchanged."""

from __future__ import annotations

from random import Random

import pytest

from flocktime import Clock, InvalidTimestamp, Timestamp, _backend
from flocktime.testing import ManualSource
from tests import bad_inputs
from tests.bad_inputs import refused
from tests.stamps import NOW_US, snapshot, stamp

#: The numbers of refusals, 100,000 together.
DECODED, MADE, CALLED, RECEIVED = 70_000, 8_000, 16_000, 6_000


@pytest.fixture
def times(campaign: bool) -> int:
    """The factor for campaigns."""
    return 20 if campaign else 1


@pytest.fixture
def clock() -> Clock:
    """A clock in epoch 5 that has issued timestamps."""
    clock = Clock(name="victim", node=1, source=ManualSource(start_us=NOW_US), last=stamp(NOW_US, 9, 1, 5))
    clock.now()
    return clock


@pytest.mark.slow
def test_decoders_and_fields(rng: Random, times: int) -> None:
    """A decoder or constructor either accepts its input exactly or raises a typed error."""
    count = accepted = 0
    while count < DECODED * times:
        case = bad_inputs.decoder_case(rng)
        if refused(lambda case=case: bad_inputs.decoded(Timestamp, case)):  # type: ignore[misc]
            count += 1
        else:
            accepted += 1
    assert accepted > 0
    assert accepted < count / 2, "the inputs are hardly bad"


def test_constructors(rng: Random, times: int) -> None:
    """Bad arguments of any type and size raise typed errors."""
    count = 0
    while count < MADE * times:
        case = bad_inputs.maker_case(rng)
        count += refused(lambda case=case: bad_inputs.made(_backend, case))  # type: ignore[misc]


@pytest.mark.slow
def test_calls_of_a_clock(clock: Clock, rng: Random, times: int) -> None:
    """After each refusal the timestamps, the node, the epoch, the counters and the next tick are as before."""
    before = snapshot(clock)
    count = 0
    while count < CALLED * times:
        call = bad_inputs.clock_calls(clock, rng)
        count += refused(call)
        assert (clock.last, clock.node, clock.epoch) == (stamp(NOW_US, 10, 1, 5), 1, 5)
        if count % 100 == 0:
            assert snapshot(clock) == before
    assert snapshot(clock) == before
    assert clock.now() == stamp(NOW_US, 11, 1, 5)


def test_headers(clock: Clock, rng: Random, times: int) -> None:
    """A bad header never raises, and the clock ticks once, as for every received message."""
    integration = pytest.importorskip("flocktime.integrations.headers", reason="the header functions are not there yet")
    twin = Clock(name="victim", node=1, source=ManualSource(start_us=NOW_US), last=stamp(NOW_US, 9, 1, 5))
    twin.now()
    count = 0
    while count < RECEIVED * times:
        received = integration.extract(clock, bad_inputs.headers(rng))
        if received.outcome == "adopted":  # an older epoch, by a rare chance
            assert received.timestamp == twin.update(received.remote)
            continue
        assert received.outcome in ("malformed", "refused"), received
        assert received.timestamp == twin.now()
        if received.outcome == "malformed":
            assert isinstance(received.error, InvalidTimestamp)
        count += 1
        if count % 100 == 0:
            assert snapshot(clock) == snapshot(twin)
    assert snapshot(clock) == snapshot(twin)


class _Panic(BaseException):
    """A panic of the compiled core as Python sees it."""


@pytest.mark.parametrize(
    "error", [_Panic("index out of bounds"), SystemExit(1), OverflowError("too large"), RuntimeError()]
)
def test_a_panic_would_be_noticed(error: BaseException) -> None:
    """The check fails for an exception that ``except Exception`` does not catch, and for undocumented types."""

    def panics() -> None:
        raise error

    with pytest.raises(AssertionError, match="is no typed error"):
        refused(panics)
