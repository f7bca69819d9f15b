"""The scenarios in which a flock has to stay with real time, on ordinary hosts.

An ordinary host has an oscillator that is tens of ppm off, under an OS clock that a time service keeps within milliseconds
without stating an error bound, as systemd-timesyncd does.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, Final

from flocktime.simulation._building import fault, scenario
from flocktime.simulation._limits import SAFETY, SKEW, count, number, settled_after, skew, utc_error_ms
from flocktime.simulation._scenario import Limit, Run, Scenario
from flocktime.simulation.outcome import Sample

_HOUR_S: Final = 3600
_ORDINARY: Final = {"kept_right": True, "ntp_sd_ms": 2, "poll_sd_ms": 1, "rate_mean_ppm": 35, "rate_sd_ppm": 10}
#: Hosts without a time service, whose clocks were set once.
_UNKEPT: Final = {"offset_sd_ms": 100, "rate_mean_ppm": 35, "rate_sd_ppm": 10}
#: Long runs leave out what costs time and has no effect on the clocks.
_CHEAP: Final[dict[str, Any]] = {"gossip": {"signed": False}, "traffic": {"messages_per_s": 0}}
#: For scenarios about a long slew, which an automatic step back would cut short.
_ONLY_SLEW: Final = {"auto_step": False}
#: By then, a flock has formed, and has heard that its hosts were set right.
_STARTED_S: Final = 100
#: A flock needs so long to learn the common rate of its oscillators.
_LEARNING_S: Final = 900
#: A flock within this distance of true time is as right as the OS clocks of ordinary hosts.
_RIGHT_MS: Final = 10


def _shift(offset_s: float, members: dict[str, Any] | None = None, **when: float) -> dict[str, Any]:
    """The time service moves these OS clocks, by default all."""
    return fault(members or {"share": 1}, {"os_shift": {"offset_s": offset_s}}, **when)


def _started_off(offset_s: float) -> dict[str, Any]:
    """All hosts start with this error, and their time service sets them right after a minute."""
    return _shift(offset_s, to_s=60)


def _largest_distance_ms(from_s: float, maximum: float | None) -> Limit:
    def measure(run: Run) -> float | None:
        offsets = [each.offset_ns for each in run.outcome.series if each.t_s >= from_s and each.offset_ns is not None]
        return max(map(abs, offsets)) / 1e6 if offsets else None

    return Limit("largest distance from true time", "ms", measure, maximum)


def _distance_over_os_clocks(run: Run) -> float | None:
    """The largest distance of the flock from true time, divided by the largest distance of an OS clock."""
    late = [each for each in run.outcome.series if each.t_s >= _LEARNING_S]
    flock_ns = max((abs(each.offset_ns) for each in late if each.offset_ns is not None), default=None)
    os_ns = max((each.os_error_ns or 0 for each in late), default=0)
    return None if flock_ns is None or not os_ns else flock_ns / os_ns


def _right_after(event_s: float, members: int, maximum_s: float) -> Limit:
    def is_right(sample: Sample) -> bool:
        if sample.synchronised < members or sample.offset_ns is None or sample.skew_ns is None:
            return False
        return abs(sample.offset_ns) + sample.skew_ns <= _RIGHT_MS * 1e6

    return Limit(f"all within {_RIGHT_MS} ms of true time after", "s", settled_after(event_s, is_right), maximum_s)


def _epochs(maximum: int) -> Limit:
    return Limit("highest epoch", "", lambda run: max(member.epoch for member in run.outcome.members), maximum)


def _intervals(run: Run) -> float:
    return sum(each.intervals for each in run.outcome.series)


def _intervals_missed(run: Run) -> float:
    """In the first minute of some scenarios, all anchors state a bound for a wrong time. That minute does not count."""
    return sum(each.intervals_missed for each in run.outcome.series if each.t_s >= _STARTED_S)


def _unsynchronised(run: Run) -> float:
    return sum(member.state != "synchronised" for member in run.outcome.members if member.condition != "faulty")


def _timestamps_off_ms(run: Run) -> float | None:
    offsets = [member.timestamp_offset_us for member in run.outcome.members if member.condition != "faulty"]
    return max((abs(offset_us) / 1e3 for offset_us in offsets if offset_us is not None), default=None)


_MEDIAN_SKEW: Final = Limit("median skew", "µs", number("summary.skew_median_ns", 1e3))
_NO_WORSE: Final = Limit("distance from true time / that of the worst OS clock", "x", _distance_over_os_clocks, 1)
_NO_STEP: Final = count("joint steps", "totals.joint_steps", 0)
_ONE_STEP: Final = count("joint steps", "totals.joint_steps", 1)
_NO_BOUND: Final = Limit("error bounds that no time service stated", "", _intervals, 0)
_NONE_MISSED: Final = Limit("intervals that miss true time", "", _intervals_missed, 0)
_NONE_ACCUSED_LATE: Final = count("honest members considered wrong at the end", "summary.honest_accused_max", 0)
_REFUSED: Final = count("honest messages refused", "totals.refused_honest")
_NONE_REFUSED: Final = count("honest messages refused", "totals.refused_honest", 0)
#: The state at the end of a run in which a fault has left no lasting harm.
_UNHARMED: Final = (
    Limit("distance from true time at the end", "ms", utc_error_ms, _RIGHT_MS),
    Limit("distance of timestamps from true time at the end", "ms", _timestamps_off_ms, _RIGHT_MS),
    Limit("members not synchronised at the end", "", _unsynchronised, 0),
    _NONE_MISSED,
)


def _staying_with_real_time() -> Iterator[Scenario]:
    def staying(name: str, description: str, *limits: Limit, **fields: Any) -> Scenario:
        fields = {"nodes": 16, "seconds": _HOUR_S, "sample_every_s": 5, "clocks": _ORDINARY, **fields}
        distance = _largest_distance_ms(_LEARNING_S, None)
        return scenario("real time", name, description, *limits, distance, _MEDIAN_SKEW, _NO_STEP, **fields)

    usual = (_NO_WORSE, _NO_BOUND)
    yield staying("ordinary", "16 ordinary hosts: oscillators 35 ppm fast, OS clocks within milliseconds", *usual, SKEW)
    yield staying("ordinary-4", "4 ordinary hosts", *usual, SKEW, nodes=4)
    yield staying("ordinary-wan", "4 ordinary hosts far apart", *usual, skew(1000), nodes=4, network={"delay": "wan"})
    yield staying(
        "ordinary-month",
        "4 ordinary hosts for a month, one of them replaced every 12 hours",
        *usual,
        skew(None),
        nodes=4,
        seconds=30 * 24 * _HOUR_S,
        sample_every_s=60,
        churn={"every_s": 12 * _HOUR_S, "share": 0.25},
        is_large=True,
        **_CHEAP,
    )
    yield staying(
        "ordinary-day",
        "64 ordinary hosts for a day, a tenth of them replaced every hour",
        *usual,
        skew(None),
        nodes=64,
        seconds=24 * _HOUR_S,
        sample_every_s=10,
        churn={"every_s": _HOUR_S, "share": 0.1},
        is_large=True,
        **_CHEAP,
    )
    yield staying(
        "noisy-os-clocks",
        "64 hosts whose OS clocks are 10 ms off, and step by 5 ms",
        *usual,
        SKEW,
        nodes=64,
        seconds=1500,
        clocks={**_ORDINARY, "ntp_sd_ms": 10, "poll_sd_ms": 5},
    )
    fast = {**_ORDINARY, "rate_mean_ppm": 190, "rate_sd_ppm": 3, "rate_max_ppm": 200}
    yield staying("fast-oscillators", "16 hosts whose oscillators are 190 ppm fast", *usual, SKEW, clocks=fast)
    yield staying(
        "one-anchor",
        "one anchor among 6 hosts without a time service",
        _largest_distance_ms(1800, _RIGHT_MS),
        _NONE_MISSED,
        SKEW,
        nodes=6,
        clocks={**_UNKEPT, "ntp_members": 1},
    )
    yield staying(
        "leap-second",
        "8 hosts start a second ahead, as after a leap second, and automatic steps are off",
        _right_after(60, 8, 3000),
        SKEW,
        nodes=8,
        gossip=_ONLY_SLEW,
        faults=[_started_off(1)],
    )


def _stepping() -> Iterator[Scenario]:
    def stepping(name: str, description: str, *limits: Limit, **fields: Any) -> Scenario:
        fields = {"nodes": 8, "seconds": 600, "clocks": _ORDINARY, "traffic": {"messages_per_s": 10}, **fields}
        return scenario("joint steps", name, description, *limits, *_UNHARMED, _ONE_STEP, SKEW, **fields)

    for nodes in (2, 4, 64):
        yield stepping(
            f"late-start-{nodes}",
            f"{nodes} hosts start 120 s late, and their time service sets them right after a minute",
            _right_after(60, nodes, 180),
            _NONE_REFUSED,
            _epochs(0),
            nodes=nodes,
            faults=[_started_off(-120)],
        )
    # To the flock, this looks like a pause of all machines. Frozen members would count as faulty, and would not be measured.
    falls_behind = _shift(-30, to_s=600)
    for name, down_s in (("deployments", 3), ("slow-deployments", 25)):
        restarts = [
            fault({"list": [member]}, "restart", from_s=at_s + 60 * member, to_s=at_s + 60 * member + down_s)
            for at_s in range(900, 2000, 360)
            for member in range(3)
        ]
        yield stepping(
            name,
            f"a flock of 3 falls 30 s behind its OS clocks, and then each member is down for {down_s} s every 6 minutes",
            _largest_distance_ms(1800, _RIGHT_MS),
            _REFUSED,
            nodes=3,
            seconds=_HOUR_S,
            traffic={"messages_per_s": 1},
            faults=[falls_behind, *restarts],
        )
    order = fault({"first": 1}, "move", from_s=400)
    for name, offset_s, epochs in (("forward", -3 * _HOUR_S, 0), ("back", 3 * _HOUR_S, 1)):
        yield stepping(
            f"move-{name}",
            f"an operator moves a flock with 3 anchors 3 hours {name}",
            _right_after(400, 8, 40),
            _NONE_REFUSED,
            _epochs(epochs),
            seconds=900,
            clocks={**_ORDINARY, "ntp_members": 3},
            gossip={"auto_step": False},
            faults=[_started_off(offset_s), order],
        )


def _wrong_references() -> Iterator[Scenario]:
    """Faults that must not make a flock step to a wrong time, or leave it far from real time."""

    def surviving(name: str, description: str, *limits: Limit, steps: Limit = _NO_STEP, **fields: Any) -> Scenario:
        fields = {"seconds": 1500, "sample_every_s": 2, "clocks": _ORDINARY, **fields}
        largest = _largest_distance_ms(_STARTED_S, None)
        return scenario("wrong references", name, description, *limits, *_UNHARMED, steps, largest, **fields)

    def wrong(count: int) -> dict[str, Any]:
        return _shift(_HOUR_S, {"last": count}, from_s=200)

    for name, seconds in (("bad-server", 62), ("bad-server-5min", 300), ("bad-server-15min", 900)):
        bad = _shift(3 * _HOUR_S, {"first": 4}, from_s=200, to_s=200 + seconds)
        description = f"a bad time server sets 4 of 5 hosts 3 h ahead for {seconds} s"
        yield surviving(name, description, nodes=5, seconds=1200 + 2 * seconds, faults=[bad])
    yield surviving(
        "right-host-cut-off",
        "a bad time server sets 3 of 4 hosts an hour ahead, and the fourth is cut off for 5 minutes",
        nodes=4,
        seconds=2400,
        faults=[_shift(_HOUR_S, {"first": 3}, from_s=200, to_s=700)],
        partitions=[{"from_s": 300, "to_s": 600, "members": {"last": 1}}],
    )
    yield surviving(
        "step-withdrawn",
        "a bad time server sets all hosts of a new flock an hour ahead, until the step is announced",
        nodes=4,
        faults=[_shift(_HOUR_S, from_s=40, to_s=105)],
    )
    yield surviving(
        "bad-server-while-ahead",
        "the flock starts 1 s ahead and steps back, and later all OS clocks are 3 h ahead for 5 minutes",
        steps=_ONE_STEP,
        nodes=5,
        seconds=_HOUR_S,
        faults=[_started_off(1), _shift(3 * _HOUR_S, from_s=1200, to_s=1500)],
    )
    yield surviving(
        "bad-server-for-all",
        "a bad time server sets all hosts of an hour-old flock 3 h ahead for 20 minutes",
        nodes=5,
        seconds=2 * _HOUR_S,
        faults=[_shift(3 * _HOUR_S, from_s=_HOUR_S, to_s=_HOUR_S + 1200)],
    )
    yield surviving(
        "bad-server-in-slew",
        "the flock is 1 s ahead and about to step back, and all OS clocks are 3 h ahead for 10 s",
        steps=_ONE_STEP,
        nodes=5,
        seconds=_HOUR_S,
        faults=[_started_off(1), _shift(3 * _HOUR_S, from_s=125, to_s=135)],
    )
    down = fault({"first": 1}, "restart", from_s=400, to_s=520)
    yield surviving(
        "half-wrong", "2 of 4 are an hour ahead, and a right one is down for 120 s", nodes=4, faults=[wrong(2), down]
    )
    yield surviving(
        "wrong-host",
        "one wrong host has 3 of 4 members, and the right one is down for 120 s",
        nodes=4,
        clocks={**_ORDINARY, "on_one_host": 3},
        faults=[_shift(_HOUR_S, {"first": 3}, from_s=200), fault({"last": 1}, "pause", from_s=400, to_s=520)],
    )
    yield surviving(
        "shared-host",
        "2 of 7 are an hour ahead, and the other 5 share a host",
        nodes=7,
        clocks={**_ORDINARY, "on_one_host": 5},
        faults=[wrong(2)],
    )
    for name, nodes, cut in (("wrong-minority", 10, 3), ("wrong-member-alone", 5, 1), ("wrong-minority-64", 64, 21)):
        yield surviving(
            name,
            f"{cut} of {nodes} are an hour ahead, and cut off for 22 minutes",
            nodes=nodes,
            seconds=2400,
            # While a large flock heals, members that are still some milliseconds apart may call each other wrong.
            everywhere=(_NONE_ACCUSED_LATE, *SAFETY),
            faults=[wrong(cut)],
            partitions=[{"from_s": 260, "to_s": 1580, "members": {"last": cut}}],
        )
    yield surviving(
        "anchor-down",
        "the only anchor is down for 3 minutes, and 5 clocks without a time service are 3 s ahead",
        nodes=6,
        seconds=2400,
        clocks={**_UNKEPT, "ntp_members": 1, "offset_sd_ms": 20},
        faults=[_shift(3, {"last": 5}, from_s=200), fault({"first": 1}, "restart", from_s=600, to_s=780)],
    )
    yield surviving(
        "wrong-anchors",
        "2 of 3 anchors are an hour ahead, in a flock of 16",
        nodes=16,
        clocks={**_ORDINARY, "ntp_members": 3},
        faults=[_shift(_HOUR_S, {"first": 2}, from_s=200)],
    )
    for nodes, faulty in ((2, 1), (32, 10), (64, 21)):
        yield surviving(
            f"false-steps-{nodes}",
            f"{faulty} of {nodes} announce steps of a day",
            nodes=nodes,
            seconds=900,
            faults=[fault({"last": faulty}, {"propose": {"offset_s": 24 * _HOUR_S}}, from_s=100)],
        )
    yield surviving(
        "false-os-clocks",
        "5 of 16 claim OS clocks that are an hour off",
        nodes=16,
        faults=[fault({"last": 5}, {"os_lie": {"offset_s": _HOUR_S}}, from_s=100)],
    )
    pause = fault({"last": 1}, "pause", from_s=600, to_s=660)
    partition = {"from_s": 600, "to_s": 900, "members": {"last": 1}}
    for name, description, fields in (
        ("pause-in-slew", "is paused for 60 s", {"faults": [_started_off(1), pause]}),
        ("cut-in-slew", "is cut off for 5 minutes", {"partitions": [partition], "faults": [_started_off(1)]}),
    ):
        yield surviving(
            name,
            f"the flock is 1 s ahead and slews, and one of 5 {description}",
            _NONE_REFUSED,
            Limit("largest skew", "µs", _largest_skew_us, 1000),
            nodes=5,
            seconds=_HOUR_S,
            gossip=_ONLY_SLEW,
            steps=_NO_STEP,
            **fields,
        )


def _largest_skew_us(run: Run) -> float:
    return max(each.skew_ns or 0 for each in run.outcome.series if each.t_s >= _STARTED_S) / 1e3


SCENARIOS: Final = (*_staying_with_real_time(), *_stepping(), *_wrong_references())
