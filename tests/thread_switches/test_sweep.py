"""Calls give right results wherever the operating system switches threads. ``--campaign`` tries every line."""

import sysconfig

import pytest

from tests.redis_streams.server import PROGRAM

pytestmark = pytest.mark.processes

#: The number of pauses per topic and backend, without ``--campaign``.
RUNS = {"buffers": 400, "merges": 200, "queries": 50, "progress": 100, "logs": 100, "web_feeds": 50}
both_backends = pytest.mark.parametrize("backend", ["compiled", "pure"])


@pytest.fixture
def sample(campaign, seed):
    """Returns the arguments that limit a sweep to a number of runs."""
    print(f"seed {seed}: run again with --seed {seed}")

    def arguments(runs):
        if campaign:
            return []
        if sysconfig.get_config_var("Py_GIL_DISABLED"):
            runs //= 4  # Each wait for a lock first yields the CPU many times, which is slow on a busy machine.
        return [f"--sample={runs}", f"--seed={seed}"]

    return arguments


@both_backends
@pytest.mark.parametrize("topic", RUNS)
def test_a_switch_at_any_line(sweep, sample, topic, backend):
    """Nothing is lost, duplicated or out of order, and no thread misses its wake-up."""
    assert sweep(topic, *sample(RUNS[topic]), backend=backend) is None


def test_a_switch_in_the_pure_clock(sweep, sample):
    """Timestamps are unique and increase. The compiled clock has no lines of Python at which to pause."""
    assert sweep("clocks", *sample(100), backend="pure") is None


@both_backends
@pytest.mark.skipif(PROGRAM is None, reason="redis-server is not installed")
def test_a_switch_in_the_redis_writer(sweep, sample, backend):
    """Each event is stored once and in order, and the thread ends with its writer."""
    pytest.importorskip("redis")
    assert sweep("redis_writers", *sample(30), backend=backend) is None


@both_backends
def test_batches_yields_the_last_event(sweep, backend):
    """The iteration does not end early if another thread pushes an event and closes the buffer."""
    assert sweep("buffers", "--scenario=block: batches push_close", backend=backend) is None


def test_the_logging_thread_writes_the_last_record(sweep):
    """The thread does not end early if another thread logs a record and closes the buffer."""
    assert sweep("logs", "--scenario=plain: emit emit_end") is None


def test_no_logging_thread_outlives_close(sweep):
    """If two threads restart a closed handler at once, the next ``close`` leaves no thread behind."""
    assert sweep("logs", "--scenario=plain: close | emit emit") is None


def test_a_timeout_while_a_read_recovers(sweep, campaign):
    """``wait_until`` raises ``NotApplied``, even if another thread's read clears the last error at that moment."""
    functions = [] if campaign else ["--function=_learn", "--function=_not_applied"]
    assert sweep("progress", "--scenario=recovering: recover look", "--two-threads", *functions) is None
