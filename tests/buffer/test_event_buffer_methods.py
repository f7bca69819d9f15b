"""``EventBuffer`` has its own ``push`` and ``pop`` for speed. They behave like inherited methods."""

from __future__ import annotations

import inspect
from unittest import mock

import pytest

import flocktime
from flocktime import EventBuffer, _backend

each_method = pytest.mark.parametrize("name", ["push", "pop"])
compiled = pytest.mark.skipif(flocktime.BACKEND != "compiled", reason="the pure-Python backend inherits its methods")


@compiled
@each_method
def test_the_methods_belong_to_the_public_class(name):
    """The descriptor has exactly the type of a buffer, which CPython's direct call requires, and refuses other objects."""
    method = getattr(EventBuffer, name)
    assert method.__objclass__ is EventBuffer
    with pytest.raises(TypeError, match="EventBuffer"):
        method(object(), 0)


@each_method
def test_signatures_and_docstrings_are_kept(name):
    """``help`` and editors show the arguments and the text of the backend's method."""
    public, inherited = getattr(EventBuffer, name), getattr(_backend.EventBuffer, name)
    assert inspect.signature(public) == inspect.signature(inherited)
    assert public.__doc__
    assert public.__doc__ == inherited.__doc__


def test_a_subclass_overrides_the_methods():
    """Overrides run and reach ``super()``, even from a call that the interpreter has specialised for plain buffers."""

    class Marking(EventBuffer):
        def push(self, event):
            return super().push(f"{event}, pushed")

        def pop(self):
            timestamp, event = super().pop()
            return timestamp, f"{event}, popped"

    def relay(buffer):
        buffer.push("tea")
        return buffer.pop()[1]

    plain = EventBuffer(1)
    assert {relay(plain) for _ in range(200)} == {"tea"}
    assert relay(Marking(1)) == "tea, pushed, popped"


@each_method
@pytest.mark.parametrize("autospec", [None, True])
def test_mock_replaces_and_restores_the_methods(name, autospec):
    """``mock.patch`` reaches existing buffers and subclasses, and the methods work again afterwards."""

    class Mine(EventBuffer):
        pass

    for buffer in (EventBuffer(1), Mine(1)):
        with mock.patch.object(EventBuffer, name, autospec=autospec, return_value="mocked"):
            assert getattr(buffer, name)(0) == "mocked"
        assert (buffer.push("tea"), "tea") == buffer.pop()
