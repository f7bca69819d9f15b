"""Both backends have the same names, signatures and docstrings."""

from __future__ import annotations

import inspect
from typing import Any

import pytest

from tests.parity import BACKENDS, CLASSES, core, fallback, refused_by_both

#: Special methods that users rely on.
PROTOCOLS = {
    "Timestamp": ["__bytes__", "__str__", "__int__", "__repr__", "__hash__", "__eq__", "__lt__", "__le__", "__gt__", "__ge__",
                  "__add__", "__radd__", "__sub__", "__copy__", "__deepcopy__", "__reduce__",
                  "__format__", "__html__", "__html_format__", "__json__", "__structlog__", "__get_pydantic_core_schema__",
                  "__pydantic_serializer__"],
    "Clock": ["__copy__", "__deepcopy__", "__repr__", "__reduce__"],
    "ManualSource": ["__call__", "__repr__"],
    "SkewedSource": ["__call__", "__repr__"],
    "EventBuffer": ["__len__"],
}  # fmt: skip
#: All classes of both backends.
KINDS = (*CLASSES, "EventBuffer")


def _public(kind: type) -> set[str]:
    return {name for name in dir(kind) if not name.startswith("_")}


MEMBERS = [(kind, name) for kind in KINDS for name in sorted(_public(getattr(fallback, kind)))]


def _parameters(of: Any) -> list[tuple[str, object, object]]:
    """Name, kind and default of each parameter without the receiver."""
    parameters = inspect.signature(of).parameters.values()
    return [(each.name, each.kind, each.default) for each in parameters if each.name not in ("self", "cls")]


@pytest.mark.parametrize("kind", KINDS)
def test_the_same_public_names(kind: str) -> None:
    """Each public method or property exists on both backends."""
    assert _public(getattr(core, kind)) == _public(getattr(fallback, kind))


@pytest.mark.parametrize("kind", KINDS)
def test_the_same_protocols(kind: str) -> None:
    """Both backends have the special methods."""
    for backend in BACKENDS:
        for name in PROTOCOLS[kind]:
            assert getattr(getattr(backend, kind), name, None) is not None, (backend.__name__, name)


@pytest.mark.parametrize("kind", KINDS)
def test_the_same_constructor(kind: str) -> None:
    """The arguments of the class have the same names, kinds and defaults."""
    assert _parameters(getattr(core, kind)) == _parameters(getattr(fallback, kind))


@pytest.mark.parametrize(("kind", "name"), MEMBERS)
def test_the_same_signature(kind: str, name: str) -> None:
    """The arguments of a method have the same names, kinds and defaults, and a property is one on both."""
    compiled, pure = (getattr(getattr(backend, kind), name) for backend in BACKENDS)
    assert callable(compiled) == callable(pure)
    if callable(pure):
        assert _parameters(compiled) == _parameters(pure)


@pytest.mark.parametrize("kind", KINDS)
def test_the_same_docstrings(kind: str) -> None:
    """The compiled class has the docstrings of the pure-Python one, which the build has copied."""
    compiled, pure = (getattr(backend, kind) for backend in BACKENDS)
    assert inspect.getdoc(compiled) == inspect.getdoc(pure)
    for name in vars(compiled):
        if not name.startswith("__") and name not in ("MIN", "MAX"):
            text = inspect.getdoc(getattr(compiled, name))
            assert text, f"{name} has no docstring"
            assert text == inspect.getdoc(getattr(pure, name)), name


@pytest.mark.parametrize("kind", KINDS)
def test_the_same_module(kind: str) -> None:
    """The classes have the same module and name, which errors and pickles contain."""
    compiled, pure = (getattr(backend, kind) for backend in BACKENDS)
    assert (compiled.__module__, compiled.__qualname__) == (pure.__module__, pure.__qualname__)
    assert str(compiled) == str(pure)


@pytest.mark.parametrize("kind", CLASSES)
def test_neither_can_be_subclassed(kind: str) -> None:
    """Both raise the same error."""
    refused_by_both(lambda backend: type("Mine", (getattr(backend, kind),), {}))


def test_buffers_can_be_subclassed() -> None:
    """``flocktime.EventBuffer`` is a subclass that adds waiting."""
    for backend in BACKENDS:
        assert type("Mine", (backend.EventBuffer,), {})(5).capacity == 5


def test_the_same_pattern() -> None:
    """A ``case`` takes the fields in the same order."""
    assert core.Timestamp.__match_args__ == fallback.Timestamp.__match_args__


def test_the_backends_do_not_mix() -> None:
    """A timestamp of one backend neither equals a timestamp of the other one nor is accepted by its clock."""
    assert core.Timestamp(1) != fallback.Timestamp(1)
    for own, other in (BACKENDS, BACKENDS[::-1]):
        with pytest.raises(TypeError, match="ts must be a Timestamp"):
            own.Clock().update(other.Timestamp(1))
