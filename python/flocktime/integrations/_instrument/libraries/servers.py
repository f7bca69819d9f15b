"""Web servers, which show that a process answers requests. Many of them log no access line by default."""

from __future__ import annotations

from types import ModuleType
from typing import Any

from flocktime.integrations._instrument.wrappers import Function, Patch
from flocktime.integrations._shared import unconnected


def watch(module: ModuleType, class_name: str, method: str) -> list[Patch]:
    """Watch a method that the server calls after it has passed a request to the application."""
    return [Patch(getattr(module, class_name), method, _checking)]


def _checking(respond: Function) -> Function:
    def check_and_respond(*args: Any, **kwargs: Any) -> Any:
        unconnected.check()
        return respond(*args, **kwargs)

    return check_and_respond
