"""Lets a serialiser that the program has registered for ``Timestamp`` win over the methods of ``Timestamp``.

Some libraries look for a method of the value before they look at what the program has registered. For them, the method must
not exist then. Other libraries use the same method and still need it, so the frame of the caller shows which library asks.

HAZARD: this reads internals of the libraries. If a library renames them, nothing raises, but the method wins again.
``tests/integrations/test_registered_serialisers.py`` notices that.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from types import FrameType
from typing import Any


class UnlessRegistered(property):
    """A method or property that is missing for a library with which the program has registered its own serialiser."""

    def __init__(self, member: Any) -> None:
        super().__init__()
        self._member = member

    def __get__(self, value: Any, owner: type | None = None) -> Any:
        caller = sys._getframe().f_back
        if value is not None and caller is not None:
            is_registered = _LIBRARIES.get(caller.f_globals.get("__name__", ""))
            if is_registered is not None and is_registered(value, caller):
                raise AttributeError("the program has registered its own serialiser for Timestamp")
        return self._member.__get__(value, owner)


def _with_kombu(value: object, caller: FrameType) -> bool:
    """``kombu.utils.json.register_type``, which Celery uses."""
    return isinstance(value, tuple(caller.f_globals.get("_encoders", ())))


def _with_flask(value: object, caller: FrameType) -> bool:
    """``TaggedJSONSerializer.register``, for sessions. It puts a new tag after the tag that asks for ``__html__``."""
    asking = caller.f_locals.get("self")
    tags = getattr(getattr(asking, "serializer", None), "order", [])
    return asking in tags and any(tag.check(value) for tag in tags[tags.index(asking) + 1 :])


def _with_pyramid(value: object, caller: FrameType) -> bool:
    """``pyramid.renderers.JSON.add_adapter``."""
    try:
        adapters = caller.f_locals["self"].components.adapters
        provided_by, interface = caller.f_globals["providedBy"], caller.f_globals["IJSONAdapter"]
    except (AttributeError, KeyError):
        return False
    return adapters.lookup((provided_by(value),), interface) is not None


def _with_pydantic(value: object, caller: FrameType) -> bool:
    """The ``fallback`` of ``model_dump`` and its relatives, unless it treats a timestamp like any unknown value."""
    fallback = caller.f_locals.get("fallback")
    if fallback is None:
        return False
    try:
        result = fallback(value)
    except Exception:  # it is meant for other types
        return False
    looks = {"__module__": type(value).__module__, "__repr__": value.__repr__, "__str__": value.__str__}
    unknown = type(type(value).__name__, (), looks)()
    try:
        return result is not value and bool(fallback(unknown) != result)
    except Exception:
        return True


#: For each module that asks for a method: whether the program has a serialiser for the value there.
_LIBRARIES: dict[str, Callable[[object, FrameType], bool]] = {
    "flask.json.tag": _with_flask,
    "kombu.utils.json": _with_kombu,
    "pydantic.main": _with_pydantic,
    "pydantic.type_adapter": _with_pydantic,
    "pyramid.renderers": _with_pyramid,
}
