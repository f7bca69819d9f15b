"""Arguments of ``Clock``."""

from __future__ import annotations

import copy
import ctypes
import pickle
import re
import weakref
from datetime import timedelta
from decimal import Decimal
from typing import Any

import pytest

from flocktime import Clock, EventBuffer, InvalidTimestamp, Timestamp
from flocktime._common.arguments import integer, seconds
from flocktime.testing import ManualSource
from tests.backends import needs_compiled_backend
from tests.stamps import HORIZON_US, MAX_EPOCH, MAX_NODE, NOW_US, snapshot, stamp


def test_the_defaults() -> None:
    """Without arguments a clock has no name, a random node and epoch 0, and has not issued a timestamp."""
    clock = Clock()
    assert (clock.name, clock.epoch, clock.last) == (None, 0, None)
    assert 0 <= clock.node <= MAX_NODE
    assert not any(clock.stats().as_dict().values())


def test_the_default_limit_is_half_a_second(manual_source: ManualSource) -> None:
    """The default drift limit accepts half a second and refuses a microsecond more."""
    clock = Clock(source=manual_source, node=1)
    clock.update(stamp(NOW_US + 500_000, node=2))
    with pytest.raises(ValueError, match=r"0\.500001 s ahead; the drift limit is 0\.5 s"):
        clock.update(stamp(NOW_US + 500_001, node=2))


def test_all_arguments_are_keywords() -> None:
    """Positional and unknown arguments are refused."""
    with pytest.raises(TypeError):
        Clock("name")  # type: ignore[call-arg]
    with pytest.raises(TypeError):
        Clock(colour="red")  # type: ignore[call-arg]


@pytest.mark.parametrize("name", [None, "", "billing", "é🕒", "x" * 10_000])
def test_a_name_is_only_a_label(name: str | None, manual_source: ManualSource) -> None:
    """A name may be any text, need not be unique, and does not change timestamps."""
    clock = Clock(name=name, node=7, source=manual_source)
    twin = Clock(name=name, node=7, source=manual_source)
    assert clock.name == name
    assert clock.now() == twin.now()


@pytest.mark.parametrize(
    ("node", "expected"),
    [
        (0, 0),
        (0x2A, 0x2A),
        (MAX_NODE, MAX_NODE),
        (b"\0\0\0\0\0*", 0x2A),
        (b"\xff" * 6, MAX_NODE),
        (b"\1\0\0\0\0\0", 1 << 40),
    ],
)
def test_a_node_is_48_bits(node: int | bytes, expected: int) -> None:
    """The node is an int or 6 bytes in big-endian order, and is in every timestamp."""
    clock = Clock(node=node)
    assert clock.node == clock.now().node == expected


def test_random_nodes_differ() -> None:
    """A thousand clocks without a given node have a thousand different ones, and use all 48 bits."""
    nodes = {Clock().node for _ in range(1000)}
    assert len(nodes) == 1000
    assert sum(node >> 24 != 0 for node in nodes) > 990
    assert len({node & 0xFFFF for node in nodes}) > 950


@pytest.mark.parametrize(
    ("arguments", "error", "message"),
    [
        ({"name": 5}, TypeError, "name must be a str, not int"),
        ({"name": b"x"}, TypeError, "name must be a str, not bytes"),
        ({"node": "7"}, TypeError, "node must be an int, not str"),
        ({"node": 7.0}, TypeError, "node must be an int, not float"),
        ({"node": bytearray(6)}, TypeError, "node must be an int, not bytearray"),
        ({"node": -1}, InvalidTimestamp, "node must be from 0 to 281474976710655, got -1"),
        ({"node": MAX_NODE + 1}, InvalidTimestamp, "node must be from 0 to 281474976710655, got 281474976710656"),
        ({"node": 1 << 3000}, InvalidTimestamp, "got an int of 3001 bits"),
        ({"node": b""}, InvalidTimestamp, "node must be 6 bytes long, got b''"),
        ({"node": b"1234567"}, InvalidTimestamp, "node must be 6 bytes long, got b'1234567'"),
        ({"max_drift": "1"}, TypeError, "max_drift must be a number of seconds or a timedelta, not str"),
        ({"max_drift": True}, TypeError, "max_drift must be a number of seconds or a timedelta, not bool"),
        ({"max_drift": -0.1}, ValueError, "max_drift must not be negative, got -0.1"),
        ({"max_drift": -1}, ValueError, "max_drift must not be negative, got -1"),
        ({"max_drift": timedelta(microseconds=-1)}, ValueError, "max_drift must not be negative"),
        ({"max_drift": float("nan")}, ValueError, "max_drift must be a number of seconds, got nan"),
        ({"max_drift": float("inf")}, ValueError, "max_drift must be at most 100 years, got inf"),
        ({"max_drift": float("-inf")}, ValueError, "max_drift must be at most 100 years, got -inf"),
        ({"max_drift": 3_155_760_001}, ValueError, "max_drift must be at most 100 years, got 3155760001"),
        ({"max_drift": 10**400}, ValueError, "max_drift must be at most 100 years, got an int of 1329 bits"),
        ({"max_drift": timedelta.max}, ValueError, "max_drift must be at most 100 years"),
        ({"on_drift": "explode"}, ValueError, "on_drift must be one of reject, adopt, ignore, clamp, got 'explode'"),
        ({"on_drift": "REJECT"}, ValueError, "on_drift must be one of reject, adopt, ignore, clamp, got 'REJECT'"),
        ({"on_drift": None}, TypeError, "on_drift must be a str, not NoneType"),
        ({"on_collision": "ignore"}, ValueError, "on_collision must be one of reject, adopt, got 'ignore'"),
        ({"on_collision": 1}, TypeError, "on_collision must be a str, not int"),
        ({"source": 5}, TypeError, "source must be callable, not int"),
        ({"source": "time"}, TypeError, "source must be callable, not str"),
        ({"last": 5}, TypeError, "last must be a Timestamp, not int"),
        ({"last": b"\0" * 16}, TypeError, "last must be a Timestamp, not bytes"),
        ({"last": stamp(HORIZON_US + 1)}, InvalidTimestamp, f"last must not lie beyond {HORIZON_US} us"),
        ({"last": Timestamp.MAX}, InvalidTimestamp, f"last must not lie beyond {HORIZON_US} us"),
        ({"epoch": -1}, InvalidTimestamp, "epoch must be from 0 to 65535, got -1"),
        ({"epoch": 65_536}, InvalidTimestamp, "epoch must be from 0 to 65535, got 65536"),
        ({"epoch": "0"}, TypeError, "epoch must be an int, not str"),
        ({"epoch": None}, TypeError, "epoch must be an int, not NoneType"),
    ],
)
def test_bad_arguments_are_named(arguments: dict[str, Any], error: type[Exception], message: str) -> None:
    """The constructor checks every argument. The error names the argument and the problem."""
    with pytest.raises(error) as caught:
        Clock(**arguments)
    assert type(caught.value) is error
    assert message in str(caught.value)


@pytest.mark.parametrize(
    ("limit", "accepted_us"),
    [(0, 0), (0.0, 0), (1, 1_000_000), (0.000_001, 1), (timedelta(microseconds=7), 7), (1e-7, 0), (2.5e-6, 2)],
)
def test_a_limit_in_seconds_or_as_a_timedelta(
    limit: float | timedelta, accepted_us: int, manual_source: ManualSource
) -> None:
    """Seconds and a ``timedelta`` mean the same. Fractions of a microsecond are rounded to the nearest even one."""
    clock = Clock(source=manual_source, node=1, max_drift=limit)
    clock.update(stamp(NOW_US + accepted_us, node=2))
    with pytest.raises(ValueError, match="the drift limit is"):
        clock.update(stamp(NOW_US + accepted_us + 1, node=2))


def test_it_starts_after_the_given_timestamp(manual_source: ManualSource) -> None:
    """``last`` is shown as the latest timestamp until a greater one is issued."""
    last = stamp(NOW_US + 10_000_000, 5, node=99, epoch=2)
    clock = Clock(source=manual_source, node=1, last=last)
    assert (clock.last, clock.epoch) == (last, 2)
    assert clock.now() == stamp(NOW_US + 10_000_000, 6, node=1, epoch=2)
    assert clock.last == stamp(NOW_US + 10_000_000, 6, node=1, epoch=2)


def test_it_can_start_at_the_horizon(manual_source: ManualSource) -> None:
    """``last`` may be the greatest usable timestamp, and the next one is still greater."""
    last = stamp(HORIZON_US, 4095, node=1, epoch=MAX_EPOCH)
    clock = Clock(source=manual_source, node=1, last=last)
    assert clock.now() == stamp(HORIZON_US + 1, 0, node=1, epoch=MAX_EPOCH)


def test_the_higher_of_epoch_and_last_counts(manual_source: ManualSource) -> None:
    """``epoch`` can raise the epoch of ``last``, but not lower it."""
    last = stamp(NOW_US + 10_000_000, 5, node=1, epoch=2)
    assert Clock(source=manual_source, node=1, last=last, epoch=1).now().epoch == 2
    raised = Clock(source=manual_source, node=1, last=last, epoch=3)
    assert (raised.epoch, raised.now()) == (3, stamp(NOW_US, 0, node=1, epoch=3))


def test_a_clock_does_not_pickle() -> None:
    """Two copies of a clock would issue the same timestamps, so pickling raises."""
    clock = Clock()
    clock.now()
    before = snapshot(clock)
    for protocol in range(pickle.HIGHEST_PROTOCOL + 1):
        with pytest.raises(
            TypeError, match=r"^cannot pickle 'flocktime\.Clock' object: create a clock in the other process"
        ):
            pickle.dumps(clock, protocol)
    assert snapshot(clock) == before


def test_a_copy_is_the_same_clock() -> None:
    """Frameworks copy the settings of a program, which may hold its clock."""
    clock = Clock()
    assert copy.copy(clock) is copy.deepcopy([clock])[0] is clock


def test_an_argument_without_a_name_is_answered_with_the_right_call() -> None:
    """The name of the clock is the first mistake."""
    create: Any = Clock
    with pytest.raises(TypeError) as refused:
        create("mill")
    assert str(refused.value) == "Clock() takes only keyword arguments, such as Clock(name='orders'), got 'mill'"


@needs_compiled_backend
@pytest.mark.parametrize("create", [Clock, lambda **options: Clock.open("unused", **options)])
def test_a_misspelt_argument_is_answered_with_the_right_name(create: Any) -> None:
    """As by the commands. For functions in Python, the interpreter does this."""
    for wrong, hint in (("nmae", "; did you mean name?"), ("colour", "")):
        with pytest.raises(TypeError, match=rf"got an unexpected keyword argument '{wrong}'{re.escape(hint)}$"):
            create(**{wrong: 1})


def test_a_clock_cannot_be_subclassed() -> None:
    """A subclass could break the guarantees."""
    with pytest.raises(TypeError, match="is not an acceptable base type"):
        type("Mine", (Clock,), {})


@pytest.mark.parametrize("name", ["name", "node", "epoch", "last", "ahead_by"])
def test_properties_are_read_only(name: str) -> None:
    """Setting a property raises ``AttributeError``."""
    clock = Clock(node=5)
    with pytest.raises(AttributeError):
        setattr(clock, name, 1)
    assert clock.node == 5


def test_a_clock_goes_away_with_its_last_reference() -> None:
    """No other object keeps a clock alive."""
    clock = Clock(source=ManualSource())
    reference = weakref.ref(clock)
    assert reference() is clock
    del clock
    assert reference() is None


def test_repr_shows_the_state(manual_source: ManualSource) -> None:
    """``repr`` shows the name, the node, the epoch and the latest timestamp."""
    clock = Clock(name="billing", node=0x2A, source=manual_source)
    assert repr(clock) == "<flocktime.Clock name='billing' node=0x00000000002a epoch=0 last=None>"
    ts = clock.now()
    assert repr(clock) == f"<flocktime.Clock name='billing' node=0x00000000002a epoch=0 last={ts}>"


def test_numbers_of_other_kinds_are_accepted() -> None:
    """Arguments take what configuration files and NumPy have: each kind of integer, and each number of seconds."""

    class Int64:  # as that of NumPy: neither an int nor a float
        def __index__(self) -> int:
            return 4

        __int__ = __index__

        def __float__(self) -> float:
            return 4.0

    four: Any = Int64()
    assert Clock(node=four, epoch=four, max_drift=four).node == 4
    assert EventBuffer(four, max_delay=Decimal("0.5")).capacity == 4
    assert len(EventBuffer(four).drain(max=four)) == 0
    assert integer("fanout", four, 1, 4) == 4
    assert seconds("round", four, 0, 4) == seconds("round", Decimal(4), 0, 4) == 4
    with pytest.raises(ValueError, match="fanout must be from 1 to 3, got 4"):
        integer("fanout", four, 1, 3)


@pytest.mark.parametrize("unit", ["ns", "us", "ms", "s", "h", "D"])
def test_durations_of_numpy_are_converted(unit: str) -> None:
    """They mean the same in each unit. A number of nanoseconds is never taken for seconds, nor a moment for a duration."""
    numpy = pytest.importorskip("numpy")
    day = numpy.timedelta64(1, "D").astype(f"timedelta64[{unit}]")
    assert seconds("round", day) == 86_400
    clock = Clock(source=ManualSource(start_us=NOW_US), max_drift=day)
    clock.update(stamp(NOW_US + 86_400_000_000))
    with pytest.raises(ValueError, match="the drift limit is 86400 s"):
        clock.update(stamp(NOW_US + 86_400_000_001))
    for wrong in (numpy.datetime64(1, unit), numpy.timedelta64(1, "M"), numpy.timedelta64("NaT", unit)):
        with pytest.raises((TypeError, ValueError), match="max_drift must be a number of seconds"):
            Clock(max_drift=wrong)


def test_settings_that_are_still_text_are_shown() -> None:
    """The error has the value, by which the setting can be found."""
    for name in ("max_drift", "epoch"):
        with pytest.raises(TypeError, match=f"{name} must be .*, not str '500ms'"):
            Clock(**{name: "500ms"})  # type: ignore[arg-type]


def test_the_options_of_a_compiled_caller_stay_unchanged() -> None:
    """A program built with Nuitka passes its own dictionary to each call, whereas the interpreter passes a copy."""
    call = ctypes.PYFUNCTYPE(*[ctypes.py_object] * 4)(("PyObject_Call", ctypes.pythonapi))
    options = {"node": 7, "epoch": 2}
    assert call(Clock, (), options).node == 7
    assert options == {"node": 7, "epoch": 2}
