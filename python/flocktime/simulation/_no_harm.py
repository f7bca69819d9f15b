"""The scenarios in which a time service keeps the OS clocks right, and a flock must not be worse than those clocks."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, Final

from flocktime.simulation._building import fault, scenario
from flocktime.simulation._limits import count, members_with, skew
from flocktime.simulation._scenario import Limit, Run, Scenario

_RIGHT: Final = {"kept_right": True, "ntp_sd_ms": 0.25}
_HOUR_S: Final = 3600
_NONE_REFUSED: Final = count("honest messages refused", "totals.refused_honest", 0)
_ALL_SYNCHRONISED: Final = Limit(
    "members not synchronised at the end", "", members_with(lambda member: member.state != "synchronised"), 0
)


def _worst_error_ms(run: Run) -> float:
    return max(sample.true_error_us for sample in run.outcome.series) / 1e3


def _worst_error(maximum_ms: float) -> Limit:
    return Limit("largest distance of a timestamp from true time", "ms", _worst_error_ms, maximum_ms)


def _down(members: range, from_s: float, to_s: float) -> dict[str, Any]:
    return fault({"list": list(members)}, "restart", from_s=from_s, to_s=to_s)


def _sleep(members: dict[str, Any], for_s: float, report_error_s: float = 0) -> dict[str, Any]:
    return fault(members, {"sleep": {"for_s": for_s, "report_error_s": report_error_s}}, from_s=200)


def _jitter() -> Iterator[Scenario]:
    def jittery(name: str, description: str, jitter_ms: float, **fields: Any) -> Scenario:
        network = {"delay": {"jitter": {"base_us": 15_000, "mean_us": jitter_ms * 1000}}}
        fields = {"nodes": 4, "seconds": 2100, "sample_every_s": 10, "clocks": _RIGHT, "network": network, **fields}
        description = f"{description}, with {jitter_ms} ms of jitter"
        return scenario("jitter", name, description, _worst_error(4), _NONE_REFUSED, skew(None), **fields)

    yield jittery("jitter", "4 members without a fault", 10, seconds=1200)
    pairs = {"members": {"first": 2}, "from_s": 1000, "to_s": 1900}
    yield jittery("jitter-pairs", "4 members are cut into pairs for 15 minutes", 8, partitions=[pairs])
    yield jittery("jitter-shrink", "a flock shrinks from 4 members to 2", 10, faults=[_down(range(2, 4), 1000, 2101)])
    peak = [_down(range(2, 12), 0, 400), _down(range(2, 12), 600, 1601)]
    yield jittery("jitter-peak", "a flock grows from 2 members to 12, and back", 8, nodes=12, seconds=1600, faults=peak)


def _suspends() -> Iterator[Scenario]:
    def sleeping(name: str, description: str, *limits: Limit, **fields: Any) -> Scenario:
        fields = {"nodes": 5, "seconds": 400, "clocks": _RIGHT, "traffic": {"messages_per_s": 2}, **fields}
        return scenario("suspends", name, description, *limits, _NONE_REFUSED, _ALL_SYNCHRONISED, **fields)

    right = _worst_error(10)
    yield sleeping(
        "sleep",
        "the machine of 4 members sleeps for an hour",
        right,
        nodes=4,
        seconds=400 + _HOUR_S,
        clocks={**_RIGHT, "on_one_host": 4},
        faults=[_sleep({"share": 1}, _HOUR_S)],
    )
    apart = [_sleep({"list": [at]}, 300 + 60 * at) for at in range(3)]
    yield sleeping("sleep-apart", "3 machines sleep for 5, 6 and 7 minutes", right, nodes=3, seconds=800, faults=apart)
    yield sleeping(
        "sleep-misreported",
        "2 of 5 machines sleep for 40 s, and their kernels report 38 s and 42 s",
        right,
        faults=[_sleep({"first": 1}, 40, report_error_s=-1.99), _sleep({"last": 1}, 40, report_error_s=1.99)],
    )
    yield sleeping(
        "sleep-wrong-clock",
        "one of 5 machines sleeps for 40 s, and wakes with its OS clock an hour ahead",
        right,
        faults=[_sleep({"last": 1}, 40), fault({"last": 1}, {"os_shift": {"offset_s": _HOUR_S}}, from_s=220)],
    )


SCENARIOS: Final = (*_jitter(), *_suspends())
