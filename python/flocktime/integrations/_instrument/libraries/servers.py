"""Web servers, which show that a process answers requests. Many of them log no access line by default."""

from __future__ import annotations

from functools import partial
from types import ModuleType
from typing import Any

from flocktime.integrations._instrument.wrappers import Function, Patch
from flocktime.integrations._shared import messages, unconnected
from flocktime.integrations._shared.carriers import HEADER


def watch(module: ModuleType, class_name: str, method: str) -> list[Patch]:
    """Watch a method that the server calls after it has passed a request to the application."""
    return [Patch(getattr(module, class_name), method, _checking)]


def http_server(module: ModuleType) -> list[Patch]:
    handler = module.BaseHTTPRequestHandler
    return [
        Patch(handler, "log_message", _checking),
        Patch(handler, "send_response", partial(_checking_stamped, "headers", HEADER)),
    ]


def wsgiref(module: ModuleType) -> list[Patch]:
    return [Patch(module.BaseHandler, "start_response", partial(_checking_stamped, "environ", "HTTP_FLOCKTIME"))]


def _checking_stamped(attribute: str, name: str, respond: Function) -> Function:
    """The standard library's servers often serve only metrics. Without access lines, only another clock's timestamp counts."""

    def check_and_respond(self: Any, *args: Any, **kwargs: Any) -> Any:
        headers = getattr(self, attribute, None)
        if headers and (value := headers.get(name)) and not messages.is_own([value]):
            unconnected.check()
        return respond(self, *args, **kwargs)

    return check_and_respond


def _checking(respond: Function) -> Function:
    def check_and_respond(*args: Any, **kwargs: Any) -> Any:
        unconnected.check()
        return respond(*args, **kwargs)

    return check_and_respond
