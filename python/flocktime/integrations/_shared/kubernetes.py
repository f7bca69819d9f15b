"""Asks the name server of a Kubernetes cluster whether a name such as ``stock.shop`` belongs to a service.

``getaddrinfo`` has no timeout, and the caller may be an event loop, so each lookup runs in a thread that is awaited only briefly.
The module takes no lock, because a request can also come from a signal handler or a forked child.
"""

from __future__ import annotations

import _thread
import os
import re
import socket
import threading
from dataclasses import dataclass
from functools import cache
from itertools import pairwise
from pathlib import Path
from typing import Final

from flocktime._process.monotonic import monotonic, monotonic_ns

_RESOLV_CONF: Final = Path("/etc/resolv.conf")
#: ``service.namespace``, ``pod.service`` or ``pod.service.namespace``. With a final dot, such a name is a public name.
_SHORT_NAME: Final = re.compile(r"[a-z0-9-]{1,63}(\.[a-z0-9-]{1,63}){1,2}")
#: Unlike other errors, these are an answer: the name has no address.
_NO_SUCH_NAME: Final = (socket.EAI_NONAME, getattr(socket, "EAI_NODATA", socket.EAI_NONAME))

#: How long after the start of a lookup requests wait for its answer.
_WAIT_S: Final = 0.1
#: Services are created, deleted and redirected while their callers run.
_ANSWER_LIFETIME_S: Final = 5.0
#: Requests wait for the renewal of an answer only if the previous lookup was this quick.
_QUICK_S: Final = 0.02
#: This many overdue lookups show that the name server is slow for all names, so requests stop waiting.
_MAX_OVERDUE: Final = 3
#: Resolvers give up earlier, so the thread of such a lookup is lost, as after one of uWSGI's forks, which run no hooks.
_LOST_S: Final = 120.0
#: A crawler would otherwise use up threads and memory.
_MAX_LOOKUPS: Final = 32
_MAX_ANSWERS: Final = 1024


@dataclass(frozen=True, slots=True)
class _Answer:
    target: str | None
    #: In nanoseconds, because each request compares it with the clock, and converting a reading to seconds is slower.
    expires_ns: int
    was_quick: bool
    has_failed: bool


@dataclass(frozen=True, slots=True)
class _Lookup:
    started_s: float
    done: threading.Event


_answers: Final[dict[str, _Answer]] = {}
_lookups: Final[dict[str, _Lookup]] = {}

if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_lookups.clear)


def service_target(host: str) -> str | None:
    """Return the canonical name of the service that ``host`` refers to, or ``None`` if no such service is known.

    A name in the cluster is returned without the cluster's domain, as in ``stock.shop.svc``. A service of the type
    ``ExternalName`` leads to any other name. Outside a pod, nothing is looked up.
    """
    answer = _answers.get(host)
    if answer is not None and monotonic_ns() < answer.expires_ns:
        return answer.target
    if "KUBERNETES_SERVICE_HOST" not in os.environ or not _full_names(host):
        return None
    overdue = _count_overdue()
    lookup = _lookups.get(host) or _start_lookup(host)
    is_worth_waiting = overdue < _MAX_OVERDUE and (answer is None or answer.was_quick)
    if lookup is not None and is_worth_waiting:
        lookup.done.wait(max(0.0, lookup.started_s + _WAIT_S - monotonic()))
    answer = _answers.get(host)
    return None if answer is None else answer.target


def _count_overdue() -> int:
    """Count the lookups that have outlasted their wait, and forget the lost lookups."""
    overdue = 0
    for host, lookup in _lookups.copy().items():
        age_s = monotonic() - lookup.started_s
        if age_s > _LOST_S:
            _lookups.pop(host, None)
        elif age_s > _WAIT_S:
            overdue += 1
    return overdue


def _start_lookup(host: str) -> _Lookup | None:
    """Return the running lookup of this name, or ``None`` if no thread is available."""
    if len(_lookups) >= _MAX_LOOKUPS:
        return None
    lookup = _Lookup(monotonic(), threading.Event())
    running = _lookups.setdefault(host, lookup)
    if running is lookup:
        try:
            # Under gevent, a ``threading.Thread`` survives a fork, and then prints a traceback in the child.
            _thread.start_new_thread(_look_up, (host, lookup))
        except RuntimeError:  # The interpreter is shutting down, or the process has too many threads.
            _lookups.pop(host, None)
            return None
    return running


def _look_up(host: str, lookup: _Lookup) -> None:
    previous = _answers.get(host)
    target = None if previous is None else previous.target
    lifetime_s = _ANSWER_LIFETIME_S
    has_failed = False
    try:
        target = _find_target(host)
    except Exception:  # Besides a resolver's errors, a program's tests may forbid lookups with any exception.
        has_failed = True
        if previous is None or not previous.has_failed:
            lifetime_s = 0.0  # The next request tries again, but a name server that keeps failing is not flooded.
    was_quick = monotonic() - lookup.started_s < _QUICK_S
    expires_ns = monotonic_ns() + round(lifetime_s * 1e9)
    _remember(host, _Answer(target, expires_ns, was_quick, has_failed))
    _lookups.pop(host, None)
    lookup.done.set()


def _remember(host: str, answer: _Answer) -> None:
    """Store an answer. If there are too many, forget the oldest answers, but prefer to keep services."""
    _answers[host] = answer
    answers = _answers.copy()
    if len(answers) > _MAX_ANSWERS:
        ranked = sorted(answers, key=lambda name: (answers[name].target is not None, answers[name].expires_ns))
        for name in ranked[: _MAX_ANSWERS // 4]:
            _answers.pop(name, None)


def _find_target(host: str) -> str | None:
    for full_name in _full_names(host):
        canonical_name, addresses = _resolve(full_name)
        if not addresses:
            continue
        # With ``ndots:1`` or ``hostAliases``, the short name can lead elsewhere: ``.shop`` is a public domain too.
        _, reached = _resolve(host)
        if addresses.isdisjoint(reached):
            return None
        services = _search_domains()[-1]
        if canonical_name.endswith(f".{services}"):
            return canonical_name.removesuffix(services) + "svc"
        return canonical_name or None
    return None


def _resolve(name: str) -> tuple[str, set[object]]:
    """Return the canonical name and the addresses, which are both empty if the name does not exist."""
    try:
        found = socket.getaddrinfo(name, None, type=socket.SOCK_STREAM, flags=socket.AI_CANONNAME)
    except socket.gaierror as error:
        if error.errno in _NO_SUCH_NAME:
            return "", set()
        raise
    canonical_name = found[0][3].lower().rstrip(".")
    return canonical_name, {address[0] for *_, address in found}


def _full_names(host: str) -> list[str]:
    """Return what ``host`` may stand for in the cluster. The final dots keep the resolver from trying other domains."""
    name = host.lower()
    domains = _search_domains()
    if name.rstrip(".").endswith(f".{domains[-1]}"):
        return [name.rstrip(".") + "."]
    if not _SHORT_NAME.fullmatch(name):
        return []
    if name.count(".") == 2:
        return [f"{name}.{domains[-1]}."]
    return [f"{name}.{domain}." for domain in domains]


@cache
def _search_domains() -> tuple[str, ...]:
    """Return the domain of the pod's namespace, if it is known, and then the domain of all services.

    The kubelet writes a line such as ``search shop.svc.cluster.local svc.cluster.local cluster.local``.
    """
    try:
        settings = _RESOLV_CONF.read_text(encoding="ascii", errors="replace")
    except OSError:  # Windows has no such file.
        settings = ""
    for line in re.findall(r"(?m)^search\s(.*)", settings):
        domains = [domain.rstrip(".") for domain in line.lower().split()]
        for namespace, services in pairwise(domains):
            if services.startswith("svc.") and namespace.partition(".")[2] == services:
                return namespace, services
    return ("svc.cluster.local",)
