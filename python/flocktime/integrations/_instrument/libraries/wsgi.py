"""WSGI frameworks. The application's ``__call__`` is outside all its middleware and error handlers."""

from __future__ import annotations

from collections.abc import Callable
from types import ModuleType
from typing import Any

from flocktime.integrations._instrument.wrappers import Function, Patch
from flocktime.integrations._shared import messages, unconnected
from flocktime.integrations._shared.callers import forwarded_in_environ


def application(module: ModuleType, class_name: str) -> list[Patch]:
    framework = getattr(module, class_name)
    unconnected.frameworks.add(framework)
    return [Patch(framework, "__call__", _serving)]


def _serving(call: Function) -> Function:
    def serve(self: Any, environ: dict[str, Any], start_response: Callable[..., Any]) -> Any:
        if messages.is_merged(environ.get("flocktime.received")):
            return call(self, environ, start_response)
        values = [environ["HTTP_FLOCKTIME"]] if "HTTP_FLOCKTIME" in environ else []
        received = messages.accept(values, environ.get("REMOTE_ADDR"), forwarded_in_environ(environ))

        def start_with_timestamp(status: str, headers: Any, *args: Any, **kwargs: Any) -> Any:
            return start_response(status, messages.with_timestamp(headers, str, received), *args, **kwargs)

        try:
            return call(self, environ, start_response if received is None else start_with_timestamp)
        finally:
            messages.finish()

    return serve
