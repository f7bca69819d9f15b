"""The compiled ``Timestamp`` is a plain object with its own allocation. Without it, ``now()`` takes 1.6 times as long."""

import gc
import pickle
import sys
import sysconfig

import pytest

from flocktime import BACKEND, Clock, Timestamp
from tests.interpreters import run_python

pytestmark = pytest.mark.skipif(BACKEND != "compiled", reason="the pure-Python backend has ordinary Python objects")


def test_the_garbage_collector_ignores_timestamps() -> None:
    """However a timestamp was created, it is not tracked, and consists of the object header and 16 bytes."""
    clock = Clock()
    stamps = [clock.now(), clock.update(Timestamp(5)), Timestamp(5), Timestamp.MIN, Timestamp.MAX]
    stamps += [Timestamp.from_datetime(stamps[0].to_datetime()), pickle.loads(pickle.dumps(stamps[0]))]
    assert {sys.getsizeof(ts) for ts in stamps} == {sys.getsizeof(object()) + 16}
    assert [each for each in gc.get_objects() if type(each) is Timestamp] == []


@pytest.mark.skipif(sysconfig.get_config_var("Py_GIL_DISABLED"), reason="without the GIL, there is no free list")
def test_new_timestamps_come_from_the_free_list() -> None:
    """After timestamps were freed, the next timestamps need no memory from the allocator."""
    clock = Clock()
    stamps = [clock.now() for _ in range(50)]
    stamps.clear()
    before = sys.getallocatedblocks()
    stamps = [clock.now() for _ in range(50)]
    assert sys.getallocatedblocks() - before < 25


def test_timestamps_survive_a_second_import_of_the_core() -> None:
    """Tools that reload modules initialise the core again, while timestamps exist."""
    code = """if True:
        import gc, importlib, sys
        from flocktime import Clock, Timestamp
        stamps = [Clock().now(), Timestamp(5), Timestamp.MAX]
        del sys.modules["flocktime._core"]
        core = importlib.import_module("flocktime._core")
        print(core.Timestamp is Timestamp, stamps[-1] == Timestamp.MAX, gc.is_tracked(Timestamp.MAX))
        del stamps
        gc.collect()
    """
    assert run_python("-X", "dev", "-c", code).stdout == "True True False\n"
