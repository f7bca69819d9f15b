"""The warning of a process that serves requests which no integration sees. Its log lines only seem to be in causal order.

flocktime notices the requests of gunicorn, uvicorn, Hypercorn, Daphne, Waitress, Cheroot, Sanic, gevent, Werkzeug and
``http.server``. If ``http.server`` or ``wsgiref`` prints no access lines, only a request with a timestamp counts, so a metrics
port causes no warning. Under uWSGI, flocktime needs two log lines with a completed request between them. Under Granian, it
needs the access log. The warning does not appear if the process has an application of a connected framework, uses an explicit
middleware, or calls ``extract``.
"""

from __future__ import annotations

import gc
import os
import sys
from typing import Final

from flocktime.integrations._shared.notices import report

#: Whether an integration is known to receive this process's requests.
is_connected = False
#: The application classes that ``instrument`` has patched.
frameworks: Final[set[type]] = set()
_has_checked = False
#: For each process id, uWSGI's count of requests at the first look. A new worker continues the count of its predecessor.
_first_counts: Final[dict[int, int]] = {}


def check() -> None:
    """Warn once, unless the process is connected. Call it when a server has answered a request."""
    global _has_checked
    if is_connected or _has_checked:
        return
    _has_checked = True
    if not _has_application():
        report(
            "this process serves requests, but instrument() does not know its framework, so events may be out of order. "
            "Wrap your WSGI or ASGI application: app = FlocktimeMiddleware(app, flocktime.instrument(), private_only=True). "
            "Import that class from flocktime.integrations.wsgi or flocktime.integrations.asgi. "
            "For other servers, such as Sanic and http.server, see docs/guide/instrument.md#other-frameworks"
        )


def has_uwsgi_answered() -> bool:
    """Whether this process is a worker of uWSGI, and has completed a request since the first call."""
    uwsgi = sys.modules["uwsgi"]
    if not hasattr(uwsgi, "request_id") or not uwsgi.worker_id():
        return False
    try:
        count: int = uwsgi.request_id()
    except SystemError:  # this thread handles no requests
        return False
    return _first_counts.setdefault(os.getpid(), count) != count


def subclasses(parent: type) -> set[type]:
    """Return all direct and indirect subclasses."""
    children: list[type] = type.__subclasses__(parent)
    return set(children).union(*map(subclasses, children))


def _has_application() -> bool:
    """Whether a connected application exists. The server or an outer middleware may have answered in its place.

    An import proves nothing, because many libraries import a framework. The application may also be older than the patch, so
    only the garbage collector knows it.
    """
    classes = frameworks.union(*map(subclasses, frameworks.copy()))
    return bool(classes) and any(type(each) in classes for each in gc.get_referrers(*classes))
