"""The compiled ``update``, ``push`` and ``pop`` skip PyO3's argument parser in ordinary calls. The results stay the same."""

import ctypes
from itertools import combinations, product

import pytest

from flocktime import BACKEND, Clock, EventBuffer, Timestamp
from flocktime.testing import ManualSource

pytestmark = pytest.mark.skipif(BACKEND != "compiled", reason="the pure-Python backend has one path for all calls")

NEAR, DISTANT = Timestamp(5), Timestamp(5, epoch=500)
#: The values and the keywords from which all calls of a method are built.
ARGUMENTS = {
    "update": ([NEAR, DISTANT, None, True, False, "clamp"], ["ts", "trusted", "on_drift", "other"]),
    "push": ([NEAR, None, 0, -1, "text"], ["event", "timestamp", "timeout", "other"]),
    "pop": ([None, 0, 0.001, -1, "text"], ["timeout", "timestamp"]),
}


def call_ordinarily(method, values, keywords):
    return method(*values, **keywords)


def call_through_parser(method, values, keywords):
    """The short path takes no call with an empty tuple of keywords, or with a keyword that is not interned."""
    prototype = ctypes.PYFUNCTYPE(
        ctypes.py_object, ctypes.py_object, ctypes.c_void_p, ctypes.c_size_t, ctypes.py_object
    )
    vectorcall = prototype(("PyObject_Vectorcall", ctypes.pythonapi))
    arguments = [*values, *keywords.values()]
    array = (ctypes.py_object * len(arguments))(*arguments)
    return vectorcall(method, array, len(values), tuple("".join(name) for name in map(list, keywords)))


def all_calls(name):
    """Every call with up to three arguments, of which up to two are keywords."""
    values, keywords = ARGUMENTS[name]
    for names in [(), *combinations(keywords, 1), *combinations(keywords, 2)]:
        for count in range(4 - len(names)):
            for chosen in product(values, repeat=count + len(names)):
                yield chosen[:count], dict(zip(names, chosen[count:], strict=True))


def outcome(call, name, values, keywords, is_full):
    """What a call returns or raises, and the state after it."""
    clock = Clock(node=1, epoch=1, source=ManualSource(1_000_000))
    buffer = EventBuffer(2, clock=clock)
    for event in range(2 if is_full else 1):
        buffer.push(event, NEAR)
    try:
        result = "returns", call(getattr(clock if name == "update" else buffer, name), values, keywords)
    except Exception as error:
        result = type(error).__name__, str(error)
    return result, buffer.drain(), buffer.stats(), clock.now()


@pytest.mark.parametrize(
    ("name", "errors"),
    [
        ("update", {"TypeError", "EpochError"}),
        ("push", {"TypeError", "ValueError", "BufferFull"}),
        ("pop", {"TypeError", "ValueError"}),
    ],
)
def test_both_paths_agree(name, errors) -> None:
    """Right and wrong arguments give the same result, error message and state."""
    reached = set()
    for (values, keywords), is_full in product(all_calls(name), [False, True]):
        short = outcome(call_ordinarily, name, values, keywords, is_full)
        assert short == outcome(call_through_parser, name, values, keywords, is_full), (values, keywords)
        reached.add(short[0][0])
    assert reached >= {"returns", *errors}
