"""``CausalBuffer`` remembers every log, at the cost that the manual states. The reference's recipe drops finished logs."""

import gc
import tracemalloc

import pytest

from flocktime.order import CausalBuffer, VersionVector
from tests.docs.pages import recipe


@pytest.fixture
def without_logs():
    return recipe("limits/order.md", "def without_logs")["without_logs"]


def buffer_that_has_applied(logs):
    buffer = CausalBuffer(max_wait=30)
    for log in logs:
        buffer.push(None, log, 1)
        buffer.done(buffer.pop())
    return buffer


def test_the_recipe_frees_the_memory_of_finished_logs(without_logs):
    """A log takes about 550 bytes until it is dropped."""
    count = 2000
    tracemalloc.start()
    try:
        buffer = buffer_that_has_applied(f"order-{number}" for number in range(count))
        before, _ = tracemalloc.get_traced_memory()
        buffer = without_logs(buffer, {f"order-{number}" for number in range(1, count)}, max_wait=30)
        gc.collect()
        after, _ = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert before / count < 650
    assert after < before / 10


def test_the_new_buffer_forgets_only_the_dropped_logs(without_logs):
    """A dropped log's duplicate is delivered again, and its dependants wait for ``max_wait``."""
    old = buffer_that_has_applied(["order-1", "order-2", "order-3", "stock#a", "payments#a"])
    assert old.push(None, "order-1", 1) == "duplicate"

    new = without_logs(old, {"order-1", "order-3", "stock"}, max_wait=5)
    assert {name.partition("#")[0] for name in new.applied} == {"order-2", "payments"}
    assert new.push(None, "order-2", 1) == "duplicate"
    assert new.push(None, "payments#a", 1) == "duplicate"

    dropped = VersionVector({"order-1": 1})
    assert new.push(None, "mails", 1, after=dropped, now=0) == "held"
    assert new.pop(now=4) is None
    assert new.pop(now=6).missing == dropped
    assert new.push(None, "order-3", 1) == "ready"
