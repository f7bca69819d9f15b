"""The ``slow_calls`` function, which returns the statistics that ``flocktime tail`` prints."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

from flocktime.replay._formats import read_spans
from flocktime.replay._formats.text import FilePath, OnRead, files_of
from flocktime.replay._reading import read_traces
from flocktime.replay._recording import Limits, LogError
from flocktime.replay._tail.calls import Call, ServiceNames, calls_by_request, calls_in_lines
from flocktime.replay._tail.cost import Caller, Costs, Service, costs, quantile

#: A row is marked "hidden" if its slow calls hardly delay the caller, because the caller is waiting for other services anyway.
#: The mark applies if ``Service.cost_us`` is less than this fraction of ``Service.cost_alone_us``.
HIDDEN: Final = 0.1
#: A row is marked "slow together" if its concurrent calls tend to be slow at the same time. The mark applies if ``slowest_us`` is
#: less than ``TOGETHER`` times ``expected_slowest_us``, unless the row is already "hidden". The row also needs at least
#: ``ENOUGH`` groups of calls, because fewer groups can give a low ratio by chance.
TOGETHER: Final = 0.5
ENOUGH: Final = 100
#: The notes about calls that outlive their request. Spans do not show whether anybody waits for such a call.
_AFTER_ANSWER: Final = (
    "began as or after their request ended. They have no cost here, which is wrong if the response is streamed"
)
_UNFINISHED: Final = (
    "were still running when their request ended. They count in full, which is wrong if nobody waits for them"
)
#: The number of callers and services that such a note names.
_MAX_NAMED: Final = 3


class CallCost(NamedTuple):
    """Latency statistics for the calls from one service to another. Times are in microseconds.

    The cost assumes that each call had to wait for all calls of its request that ended before it started. If that is
    not true, the real cost may be higher. A call that begins after its request has ended has no cost.

    Attributes:
        caller: The name of the calling service.
        service: The name of the called service, from its ``SERVER`` span. Without that span, the name is taken from the
            caller's span: from ``remoteEndpoint``, ``service.peer.name``, ``peer.service``, ``db.system.name``, ``db.system``,
            ``server.address``, ``net.peer.name``, the URL, the peer's address, ``gen_ai.provider.name``, ``gen_ai.system`` or
            ``rpc.service``, in this order. If a service runs in several namespaces (``service.namespace`` or
            ``k8s.namespace.name``), the name includes the namespace, as in ``staging/stock``.
        calls: The number of calls.
        p50_us: The median latency.
        p99_us: The 99th percentile, or ``None`` with fewer than 100 calls.
        p999_us: The 99.9th percentile, or ``None`` with fewer than 1,000 calls.
        at_once: The fan-out: the mean number of concurrent calls.
        slowest_us: The mean latency of the slowest call in each group of concurrent calls.
        expected_slowest_us: What ``slowest_us`` would be if the latencies were independent of each other.
        cost_us: The time that the caller would save per request if no call took longer than ``p50_us``.
        remark: ``"hidden"`` if the caller is waiting for another service anyway, ``"slow together"`` if concurrent calls
            tend to be slow at the same time, and otherwise empty.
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
    """The time that slow calls to one service add to external requests, such as requests from users.

    Attributes:
        service: The name of the service.
        cost_us: The mean time added per external request, in microseconds.
        part: That time as a fraction of the time that external requests spend waiting for calls.
    """

    service: str
    cost_us: float
    part: float


@dataclass(frozen=True, slots=True)
class SlowCalls:
    """The result of ``slow_calls``.

    Attributes:
        calls: One row per caller and service. The callers that wait longest come first, each with its rows sorted by cost.
        costs_most: The service whose slow calls delay external requests most, or ``None`` if they are not delayed.
        notes: Messages about parts of the input that were ignored, and about calls that end after their request.
        errors: One error for each file that could not be read. The other files were still analysed.
    """

    calls: list[CallCost]
    costs_most: ServiceCost | None
    notes: list[str]
    errors: list[LogError]


def slow_calls(paths: Sequence[FilePath], *, limits: Limits | None = None, on_read: OnRead | None = None) -> SlowCalls:
    """Measure tail latency in traces, and find the service whose slow calls cost the most time, like ``flocktime tail``.

    Args:
        paths: A list of trace files or directories.
        limits: Size limits. With ``None``, the compiled backend reads OTLP JSON Lines of any size, provided that all inputs
            are regular files in that format. In other cases, ``None`` selects the default ``Limits``.
        on_read: A progress callback. It receives the size in bytes of each chunk that was read.

    Returns:
        The statistics, as ``SlowCalls``. An unreadable file does not raise an exception, but is listed in ``errors``.

    Raises:
        TypeError: ``paths`` is a single path instead of a list.

    >>> import json
    >>> call = {"id": "1", "kind": "CLIENT", "timestamp": 1_790_000_000_000_000}
    >>> call |= {"localEndpoint": {"serviceName": "orders"}, "remoteEndpoint": {"serviceName": "stock"}}
    >>> with open("orders.json", "w") as file:
    ...     json.dump([call | {"traceId": trace, "duration": us} for trace, us in zip("123", (2_000, 2_000, 32_000))], file)
    >>> found = slow_calls(["orders.json"])
    >>> found.costs_most.service, [(row.calls, row.p50_us, round(row.cost_us)) for row in found.calls]
    ('stock', [(3, 2000, 10000)])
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
    """Compute the ``SlowCalls`` result from the calls of each request."""
    found = costs(requests)
    outliving = [call for calls in requests for call in calls if call.answered_us is not None]
    late = Counter((call.caller, call.service) for call in outliving if call.is_after_answer())
    unfinished = Counter((call.caller, call.service) for call in outliving) - late
    rows = [
        _row(caller, service, names, has_late_calls=(caller.name, service.name) in late)
        for caller in sorted(found.callers, key=lambda caller: -caller.waited_us)
        for service in sorted(caller.services.values(), key=lambda service: -service.cost_us)
    ]
    notes = [*notes, *_note(late, _AFTER_ANSWER, names), *_note(unfinished, _UNFINISHED, names)]
    return SlowCalls(rows, _costliest(found, names), notes, errors)


def _note(counts: Counter[tuple[str, str]], text: str, names: ServiceNames) -> list[str]:
    """Return a note about calls, which are counted by caller and service, or an empty list if there are none."""
    if not counts:
        return []
    pairs = sorted(counts, key=lambda pair: (-counts[pair], pair))
    named = ", ".join(f"{names.shown(caller)} to {names.shown(service)}" for caller, service in pairs[:_MAX_NAMED])
    if len(pairs) > _MAX_NAMED:
        named += f" and {len(pairs) - _MAX_NAMED} more"
    return [f"{counts.total()} call(s) from {named} {text}"]


def _row(caller: Caller, service: Service, names: ServiceNames, *, has_late_calls: bool) -> CallCost:
    measured_us, expected_us = service.mean_slowest_us(), service.expected_slowest_us()
    remark = ""
    # Calls after the response have no cost either, but not because a slower call hides them.
    if service.cost_us < HIDDEN * service.cost_alone_us and not has_late_calls:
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
