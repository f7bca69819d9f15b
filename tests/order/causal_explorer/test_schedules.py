"""A ``CausalBuffer`` keeps its promises under every schedule. The search is exhaustive, so it needs no seed."""

import pytest

from tests.order.causal_explorer.scenarios import CONDITIONS, HISTORIES, LONG_CONDITIONS, every_history
from tests.order.causal_explorer.search import explore


def pytest_generate_tests(metafunc):
    searches = [pytest.param(HISTORIES, condition, id=name) for name, condition in CONDITIONS.items()]
    if metafunc.config.getoption("--campaign"):
        triples = list(every_history(3))
        searches += [pytest.param(HISTORIES, condition, id=name) for name, condition in LONG_CONDITIONS.items()]
        searches += [pytest.param(triples, condition, id=f"{name}, triples") for name, condition in CONDITIONS.items()]
    metafunc.parametrize(("histories", "condition"), searches)


def test_promises_hold(histories, condition, campaign, capsys, request):
    """No order of arrivals, handlers and disturbances breaks a promise."""
    states = sum(explore(history, condition) for history in histories)
    assert states > len(histories)
    if campaign:
        with capsys.disabled():
            print(f"\n{request.node.callspec.id}: {states:,} states of {len(histories)} histories")
