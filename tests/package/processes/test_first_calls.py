"""The compiled backend keeps the GIL while it initialises a static variable. A fork at that moment would block the child."""

import sysconfig

import pytest

from flocktime import BACKEND
from tests.interpreters import run_python

pytestmark = [
    pytest.mark.processes,
    pytest.mark.skipif(BACKEND != "compiled", reason="the pure-Python backend has no static variables"),
    pytest.mark.skipif(sysconfig.get_config_var("Py_GIL_DISABLED"), reason="without the GIL, other threads always run"),
]

FIRST_CONVERSION = """
import itertools, operator, sys, threading
from flocktime import Timestamp

sys.setswitchinterval(1e-4)
turns, done = itertools.count(), threading.Event()

def take_turns():
    while not done.is_set():
        next(turns)

threading.Thread(target=take_turns).start()
# No bytecode runs between these calls. During the long sum, the other thread asks for the GIL, and gets it at the next release.
calls = [(sum, range(3_000_000)), (next, turns), (Timestamp.to_int, Timestamp.MAX), (next, turns)]
_, before, _, after = itertools.starmap(operator.call, calls)
done.set()
print(after - before - 1)
"""


def test_no_other_thread_runs_during_the_first_conversion_to_int() -> None:
    """PyO3 releases the GIL in its first conversion of 128 bits, so that conversion must happen during the import."""
    assert run_python("-c", FIRST_CONVERSION).stdout == "0\n"
