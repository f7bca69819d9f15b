"""The process that runs Bytewax. The test environment does not contain Bytewax, so these tests use their own interpreter."""

import sys

import pytest
from benches.comparison import bytewax_process
from tests.campaigns.common.processes import HarnessError


def has_interned_keys(events):
    return all(key is sys.intern("price") for event in events for key in event)


@pytest.fixture
def process(monkeypatch):
    monkeypatch.setenv("BYTEWAX_PYTHON", sys.executable)
    monkeypatch.setattr(bytewax_process, "check_bytewax", lambda: None)
    with bytewax_process.started() as started:
        yield started


def test_the_transfer_costs_bytewax_nothing(process):
    """Its CPU time excludes the transfer, and its events have interned keys, like the events of the other engines."""
    events = [{"price": number} for number in range(200_000)]
    count, seconds = process.timed("builtins:len", events)
    assert count == len(events)
    assert seconds < 0.02
    assert process.timed("benches.comparison.test_bytewax_process:has_interned_keys", events)[0]


def test_a_failed_job_ends_the_benchmark(process):
    """The error names the job."""
    with pytest.raises(HarnessError, match="has ended in builtins:len"):
        process.timed("builtins:len", 5)


def test_another_environment_is_refused(monkeypatch):
    """Otherwise the figures could be of another version of Bytewax."""
    monkeypatch.setenv("BYTEWAX_PYTHON", sys.executable)
    with pytest.raises(HarnessError, match=r"bytewax \S+ is needed, nothing is installed"), bytewax_process.started():
        pass
