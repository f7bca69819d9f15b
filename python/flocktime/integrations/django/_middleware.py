"""The entry for Django's ``MIDDLEWARE``. Users import it from ``flocktime.integrations.django``."""

# mypy: disable-error-code="import-untyped"
# Django has no type hints.

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from asgiref.sync import iscoroutinefunction, markcoroutinefunction
from django import conf
from django.core.exceptions import ImproperlyConfigured
from django.http import HttpResponse
from django.utils.module_loading import import_string

from flocktime import LeaseExpired, NotReady
from flocktime._process.callers import forwarded_in_environ
from flocktime.integrations._shared import unconnected
from flocktime.integrations._shared.carriers import clock_and_flock
from flocktime.integrations._shared.default_clock import configured, register_receiver
from flocktime.integrations._shared.receiving import receive
from flocktime.integrations._shared.sending import inject_http
from flocktime.integrations._shared.servers import (
    UNAVAILABLE,
    headers_of_environ,
    receive_private,
    report_unavailable,
    stranger_in_environ,
)
from flocktime.integrations.headers import Received

if TYPE_CHECKING:
    from flocktime import Clock, Flock


class FlocktimeMiddleware:
    """Django middleware that merges the timestamp of each request, and timestamps the response.

    Make it the first entry of ``MIDDLEWARE``, and set ``FLOCKTIME_CLOCK`` to your clock or flock, or to its dotted path. It works
    under WSGI, under ASGI and with the test client.

    In a view, ``request.META["flocktime.received"]`` is the ``Received`` object of the request. A missing, malformed or rejected
    header never fails a request.

    Without a signature, a request from a public address cannot raise the clock's epoch, and its timestamp may be ahead by only
    four fifths of the drift limit. With the clock of ``instrument``, the networks in its ``hosts`` do not count as public.
    Set ``FLOCKTIME_PRIVATE_ONLY = True`` to trust only callers in private networks, as ``flocktime.instrument`` does.

    While the clock cannot issue timestamps (``LeaseExpired``, ``NotReady``), the middleware responds with status 503 and
    ``Retry-After``, without calling the application.

    Raises:
        ImproperlyConfigured: ``FLOCKTIME_CLOCK`` is missing, or is neither a clock nor a flock.

    >>> MIDDLEWARE = ["flocktime.integrations.django.FlocktimeMiddleware", "django.middleware.common.CommonMiddleware"]
    >>> FLOCKTIME_CLOCK = "shop.clocks.clock"
    """

    __module__ = "flocktime.integrations.django"
    sync_capable = True
    async_capable = True

    def __init__(self, get_response: Callable[[Any], Any]) -> None:
        self._clock, self._flock = clock_and_flock(_configured_clock())
        register_receiver(self._clock)
        self._private_only = getattr(conf.settings, "FLOCKTIME_PRIVATE_ONLY", False)
        self._get_response = get_response
        self._is_async = iscoroutinefunction(get_response)
        if self._is_async:
            markcoroutinefunction(self)

    def __call__(self, request: Any) -> Any:
        if self._is_async:
            return self._call_async(request)
        received = self._receive(request)
        if received is None:
            return HttpResponse(status=503, headers=dict(UNAVAILABLE))
        return self._with_timestamp(self._get_response(request), received)

    async def _call_async(self, request: Any) -> Any:
        received = self._receive(request)
        if received is None:
            return HttpResponse(status=503, headers=dict(UNAVAILABLE))
        return self._with_timestamp(await self._get_response(request), received)

    def _receive(self, request: Any) -> Received | None:
        meta = request.META
        # The WSGI or ASGI middleware may have merged the headers already, and a flock accepts its header only once.
        received: Received | None = meta.get("flocktime.received")
        if received is None:
            received = getattr(request, "scope", {}).get("flocktime")
        if received is None:
            unconnected.is_connected = True
            headers, sender = headers_of_environ(meta), meta.get("REMOTE_ADDR")
            try:
                if self._private_only:
                    received = receive_private(self._clock, self._flock, headers, sender, forwarded_in_environ(meta))
                else:
                    received = receive(
                        self._clock, self._flock, headers, sender, True, (stranger_in_environ, sender, meta)
                    )
            except (LeaseExpired, NotReady) as error:
                report_unavailable(error)
        meta["flocktime.received"] = received
        return received

    def _with_timestamp(self, response: Any, received: Received) -> Any:
        if self._private_only and received.outcome == "absent":
            return response
        inject_http(self._clock, self._flock, response.headers, None, received)
        return response


def _configured_clock() -> Clock | Flock:
    setting = getattr(conf.settings, "FLOCKTIME_CLOCK", None)
    try:
        clock: Any = import_string(setting) if isinstance(setting, str) else setting
        clock_and_flock(clock)
    except (ImportError, TypeError) as error:
        raise ImproperlyConfigured(
            f"the setting FLOCKTIME_CLOCK is {setting!r}. Set it to the dotted path of your Clock or Flock, "
            f"such as 'shop.clocks.clock' ({error})"
        ) from error
    return clock  # type: ignore[no-any-return]


def _clock_for_columns() -> Clock | None:
    """Return the clock of ``FLOCKTIME_CLOCK``, if that is set. A management command writes rows, but loads no middleware."""
    if not conf.settings.configured or not hasattr(conf.settings, "FLOCKTIME_CLOCK"):
        return None
    clock, _ = clock_and_flock(_configured_clock())
    return clock


configured.append(_clock_for_columns)
