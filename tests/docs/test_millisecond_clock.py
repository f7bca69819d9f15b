"""``LayoutClock`` of ``examples/storing/millisecond_clock.py``, and the snippets of the manual that use it."""

# pytest: slow

import json
import runpy
from contextlib import ExitStack
from subprocess import PIPE

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from flocktime import DriftError, Timestamp
from tests.buffers import together
from tests.docs.pages import source
from tests.interpreters import Python, run_python
from tests.repository import ROOT

EXAMPLE = str(ROOT / "examples/storing/millisecond_clock.py")
LayoutClock = runpy.run_path(EXAMPLE)["LayoutClock"]

START_MS = 1_790_000_000_000
START_NS = START_MS * 10**6
#: The unit in microseconds, and the number of counter values.
LAYOUTS = [(1000, 2**16), (1000, 10_000), (1000, 10**6), (1000, 2), (10**6, 10**6), (1, 1), (1, 1000)]
#: By how many units the time changes, or a received pair differs from the time.
OFFSETS = st.sampled_from([0, 0, 0, 1, -1, 60_000, -400_000])
COUNTERS = st.sampled_from([0, 1, 999, 4095, 4096, 9_999, 65_535, 999_999])
MESSAGES = st.none() | st.tuples(OFFSETS, COUNTERS)

#: Its time stands still, so separate clocks would issue the same pairs however busy the machine is.
WORKER = """
import json, runpy, sys

example, page, time_ns = sys.argv[1:]
clock = runpy.run_path(example)["LayoutClock"](counter_values=100, page=page, time_ns=lambda: int(time_ns))
print("ready", flush=True)
sys.stdin.read()
print(json.dumps([clock.now() for _ in range(2000)]))
"""


@pytest.fixture
def page(tmp_path):
    """The path of a host page. Opening it here skips the test where host pages are missing."""
    path = str(tmp_path / "layout.page")
    LayoutClock(page=path, time_ns=lambda: START_NS)
    return path


@pytest.mark.parametrize(("unit_us", "counter_values"), LAYOUTS)
@settings(deadline=None, database=None, derandomize=True, max_examples=50)
@given(steps=st.lists(st.tuples(OFFSETS, MESSAGES)))
def test_the_rule_of_a_hybrid_logical_clock(unit_us, counter_values, steps):
    """As one number, each pair is the greatest of the time, the previous pair plus one, and the received pair plus one."""
    unit_ns = unit_us * 1000
    units = START_NS // unit_ns
    clock = LayoutClock(unit_us, counter_values, max_drift=None, time_ns=lambda: (units + 1) * unit_ns - 1)
    expected = 0
    for elapsed, message in steps:
        units += elapsed
        expected = max(units * counter_values, expected + 1)
        if message is None:
            issued = clock.now()
        else:
            ahead, counter = message
            received = (units + ahead) * counter_values + min(counter, counter_values - 1)
            expected = max(expected, received + 1)
            issued = clock.update(units + ahead, counter)
        assert issued == divmod(expected, counter_values)


def test_full_counters_after_the_os_clock_is_set_back():
    """Threads get unique, increasing pairs, although the clock is further ahead than its drift limit."""
    now_ns = START_NS
    clock = LayoutClock(counter_values=3, time_ns=lambda: now_ns)
    clock.now()
    now_ns -= 600 * 10**9
    runs = together(*[lambda: [clock.now() for _ in range(2000)]] * 4)
    assert all(run == sorted(run) for run in runs)
    assert len({pair for run in runs for pair in run}) == 8000


def test_a_pair_beyond_the_drift_limit():
    """The clock rejects such a pair from a client, but can resume from it after a restart."""
    clock = LayoutClock(time_ns=lambda: START_NS)
    with pytest.raises(DriftError):
        clock.update(START_MS + 600_000, 7)
    assert clock.now() == (START_MS, 0)
    assert clock.update(START_MS + 600_000, 7, on_drift="adopt") == (START_MS + 600_000, 8)


def test_workers_on_a_host_page(page):
    """Four processes issue increasing pairs, and no pair twice."""
    arguments = ["-c", WORKER, EXAMPLE, page, str(START_NS)]
    with ExitStack() as stack:
        workers = [stack.enter_context(Python(*arguments, stdin=PIPE, stdout=PIPE, text=True)) for _ in range(4)]
        for worker in workers:
            assert worker.stdout.readline() == "ready\n"
        for worker in workers:
            worker.stdin.close()
        runs = [json.load(worker.stdout) for worker in workers]
    assert all(run == sorted(run) for run in runs)
    assert len({tuple(pair) for run in runs for pair in run}) == 8000


def test_a_restart_on_a_host_page(page):
    """A new process continues after a client's pair that was a minute ahead."""
    merged = LayoutClock(counter_values=100, page=page, time_ns=lambda: START_NS).update(START_MS + 60_000, 3)
    output = run_python("-c", WORKER, EXAMPLE, page, str(START_NS), input="").stdout
    first, *_ = json.loads(output.removeprefix("ready\n"))
    assert tuple(first) > merged


def run_snippet(document, tmp_path, **names):
    """Run the document's block that uses the example, and return its variables."""
    names["LayoutClock"] = LayoutClock
    exec(source(document, "LayoutClock(", ("/var/lib/shop", tmp_path.as_posix())), names)
    return names


def test_the_guide(tmp_path):
    """The guide's last pair is greater than the client's pair."""
    milliseconds, _ = LayoutClock().now()
    from_client = (milliseconds + 60_000, 65_535)
    names = run_snippet("guide/storing.md", tmp_path, from_client=from_client)
    assert (names["milliseconds"], names["counter"]) > from_client


def test_the_64_bit_id_of_the_faq(tmp_path):
    """The id contains the time and the host's number, and the last possible id fits a signed 64-bit integer."""
    names = run_snippet("faq.md", tmp_path, host_number=2047)
    assert divmod(names["order_id"], 2048) == (names["microseconds"], 2047)
    assert Timestamp.MAX.physical_us * 2048 + 2047 < 2**63
