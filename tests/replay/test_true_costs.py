"""The cost that ``tail`` predicts is exact, too low or too high, as the manual states."""

# pytest: slow

import pytest

from . import call_patterns as patterns
from .reruns import Run
from .tails import tail

EXACT = [
    patterns.sequential,
    patterns.fan_out,
    patterns.recursive,
    patterns.retries_as_calls,
    patterns.retries_within_a_call,
    patterns.sidecar,
    patterns.gateway_without_a_server_span,
    patterns.equal_shards,
    patterns.background_task,
    patterns.streamed_response,
]
TOO_LOW = [
    patterns.pool,
    patterns.independent_branches,
    patterns.cancelled_hedge,
    patterns.timeout_between_calls,
    patterns.back_off,
    patterns.call_within_a_stream,
]
TOO_HIGH = [patterns.timeout_within_a_call, patterns.unequal_shards, patterns.abandoned_call]


@pytest.mark.parametrize("pattern", EXACT)
def test_the_cost_is_what_users_would_save(pattern, rng, tmp_path):
    """Within 10 %, the named service is the costliest, and its cost is the true cost."""
    run = Run(pattern, rng.getrandbits(32))
    services = {service for _, service in run.calls}
    true_ms = {service: run.true_cost_ms(service) for service in services}
    most = tail(run.scene(), tmp_path).costs_most
    assert true_ms[most.service] >= 0.9 * max(true_ms.values())
    assert most.cost_us / 1000 == pytest.approx(true_ms[most.service], rel=0.1)


@pytest.mark.parametrize("pattern", TOO_LOW + TOO_HIGH)
def test_the_error_has_the_documented_direction(pattern, rng, tmp_path):
    """If spans do not show what a request waits for, the cost errs in the direction that the manual states."""
    run = Run(pattern, rng.getrandbits(32))
    most = tail(run.scene(), tmp_path).costs_most
    assert most.service == "db"
    ratio = most.cost_us / 1000 / run.true_cost_ms("db")
    if pattern in TOO_LOW:
        assert 0 < ratio < 0.9
    else:
        assert ratio > 1.1
