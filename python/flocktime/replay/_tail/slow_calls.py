"""``slow_calls``: what ``flocktime tail`` shows, as a function."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

from flocktime.replay._reading import read_traces
from flocktime.replay._tail.calls import Call, ServiceNames, calls_by_request, calls_in_lines
from flocktime.replay._tail.cost import Caller, Costs, Service, costs, quantile
from flocktime.replay.formats import read_spans
from flocktime.replay.formats.text import FilePath, OnRead, files_of
from flocktime.replay.recording import Limits, LogError

#: Slow calls are hidden if they cost less than this part of what they would cost if the caller waited for nothing else.
HIDDEN: Final = 0.1
#: Calls are slow together if the slowest takes less than this part of what independent calls would take. With fewer
#: measurements, that may be an accident.
TOGETHER: Final = 0.5
ENOUGH: Final = 100


class CallCost(NamedTuple):
    """The calls from one service to another. Times are in microseconds.

    Attributes:
        caller, service: their names.
        calls: the number of calls.
        p50_us, p99_us, p999_us: quantiles of their durations; ``None`` if there are too few calls.
        at_once: how many run at the same time, on average.
        slowest_us: the slowest of those, on average.
        expected_slowest_us: what that would be if they were independent.
        cost_us: how much less a request of the caller would wait if no call took longer than ``p50_us``.
        remark: ``"hidden"`` if the caller waits for another service meanwhile, ``"slow together"``, or empty.
    """

    caller: str
    service: str
    calls: int
    p50_us: int
    p99_us: int | None
    p999_us: int | None
    at_once: float
    slowest_us: float
    expected_slowest_us: float
    cost_us: float
    remark: str


class ServiceCost(NamedTuple):
    """What the slow calls to a service cost each request from outside: in microseconds, and as a part of its wait for calls."""

    service: str
    cost_us: float
    part: float


@dataclass(frozen=True, slots=True)
class SlowCalls:
    """The result of ``slow_calls``.

    Attributes:
        calls: the callers that wait longest come first, each with the services that cost it most.
        costs_most: ``None`` if no slow call costs anything.
        notes: remarks on parts that were ignored.
        errors: the reasons why files could not be read. The others were evaluated.
    """

    calls: list[CallCost]
    costs_most: ServiceCost | None
    notes: list[str]
    errors: list[LogError]


def slow_calls(paths: Sequence[FilePath], *, limits: Limits | None = None, on_read: OnRead | None = None) -> SlowCalls:
    """Find the service that its callers wait for. A file that cannot be read raises no error, but is named in the result.

    Args:
        paths: files or folders with traces.
        limits: the largest files that are read; ``None``: OTLP lines of any size, others as ``read_log`` reads them.
        on_read: called with the number of bytes of each piece that was read.

    Raises:
        TypeError: ``paths`` is a single path.

    >>> slow_calls(["missing.json"]).errors[0].reason
    'No such file or directory'
    """

    def fast_path() -> tuple[list[list[Call]], ServiceNames, list[str], list[LogError]]:
        names = ServiceNames()
        requests, notes = calls_in_lines(files_of(paths), on_read, names)
        return requests, names, notes, []

    def fallback() -> tuple[list[list[Call]], ServiceNames, list[str], list[LogError]]:
        spans, notes, errors = read_spans(paths, limits=limits, on_read=on_read)
        names = ServiceNames()
        for span in spans:
            span.service = names.of(span)
        return calls_by_request(spans), names, notes, errors

    return evaluated(*read_traces(paths, limits, fast_path, fallback))


def evaluated(requests: list[list[Call]], names: ServiceNames, notes: list[str], errors: list[LogError]) -> SlowCalls:
    """The result for the calls that each request has made."""
    found = costs(requests)
    rows = [
        _row(caller, service, names)
        for caller in sorted(found.callers, key=lambda caller: -caller.waited_us)
        for service in sorted(caller.services.values(), key=lambda service: -service.cost_us)
    ]
    return SlowCalls(rows, _costliest(found, names), notes, errors)


def _row(caller: Caller, service: Service, names: ServiceNames) -> CallCost:
    measured_us, expected_us = service.mean_slowest_us(), service.expected_slowest_us()
    remark = ""
    if service.cost_us < HIDDEN * service.cost_alone_us:
        remark = "hidden"
    elif measured_us < TOGETHER * expected_us and service.at_once.total() >= ENOUGH:
        remark = "slow together"
    return CallCost(
        caller=names.shown(caller.name),
        service=names.shown(service.name),
        calls=len(service.durations_us),
        p50_us=service.median_us,
        p99_us=quantile(service.durations_us, 0.99),
        p999_us=quantile(service.durations_us, 0.999),
        at_once=len(service.durations_us) / service.at_once.total(),
        slowest_us=measured_us,
        expected_slowest_us=expected_us,
        cost_us=service.cost_us / caller.requests,
        remark=remark,
    )


def _costliest(found: Costs, names: ServiceNames) -> ServiceCost | None:
    name, saved_us = max(found.saved_us.items(), key=lambda item: item[1], default=("", 0))
    if not saved_us:
        return None
    return ServiceCost(names.shown(name), saved_us / found.requests, saved_us / found.waited_us)
