"""The scenarios of ``flocktime sim --list``, with the limits that a flock must meet."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from flocktime._common.arguments import similar
from flocktime.simulation import _no_harm, _real_time
from flocktime.simulation._building import scenario
from flocktime.simulation._limits import (
    EVERYWHERE,
    SAFETY,
    SKEW,
    contraction_of_random_peers,
    contraction_of_ring,
    count,
    gap_below,
    gap_us,
    members_with,
    number,
    rate_outside_ppm,
    ratio,
    settled_after,
    skew,
    spread_left,
    synchronised_within,
    timestamp_error_over_skew,
    timestamps_ahead_ms,
    timestamps_moved_us,
    unaware,
    undetected,
    utc_error_ms,
)
from flocktime.simulation._running import ScenarioError
from flocktime.simulation._scenario import Limit, Scenario

#: All built-in scenarios, by name.
CATALOGUE: Final[dict[str, Scenario]] = {}


def find_scenario(name: str) -> Scenario:
    """Return the built-in scenario with this name.

    Raises:
        ScenarioError: The name is unknown. The message suggests similar names.
    """
    if name in CATALOGUE:
        return CATALOGUE[name]
    raise ScenarioError(f"unknown scenario {name!r}{similar(name, CATALOGUE)}")


def custom_scenario(data: Mapping[str, Any], name: str) -> Scenario:
    """Wrap your own input for ``simulate`` in a ``Scenario`` that checks the safety limits and reports the skew.

    Args:
        data: The fields of the scenario.
        name: The name to use if ``data`` has no ``name`` field.
    """
    limits = (skew(None), _MEDIAN_SKEW, _within_1ms(None), _WITHIN_100US, *SAFETY)
    return Scenario(str(data.get("name") or name), "a scenario of your own", data, limits, group="your own")


def _add(group: str, name: str, description: str, *limits: Limit, **fields: Any) -> None:
    CATALOGUE[name] = scenario(group, name, description, *limits, **fields)


def _last(kind: Any, count: int = 1, **when: float) -> list[dict[str, Any]]:
    """A fault of the last members."""
    return [{"members": {"last": count}, "kind": kind, **when}]


def _within_1ms(limit_s: float | None) -> Limit:
    return Limit("all within 1 ms", "s", number("summary.below_1ms_s"), limit_s)


def _pairs(limit_us: float) -> Limit:
    return Limit("99 % of all pairs", "µs", number("summary.p99_max_ns", 1e3), limit_us)


_MEDIAN_SKEW = Limit("median skew", "µs", number("summary.skew_median_ns", 1e3))
_WITHIN_100US = Limit("all within 100 µs", "s", number("summary.below_100us_s"))
_SLOWEST = Limit("slowest to synchronise", "s", number("summary.join_max_s"))
_DETECTED = Limit("wrong clocks that no other member names", "", undetected, 0)
_NAMED = Limit("honest members that did not name it", "", unaware, 0)
_REFUSED = count("honest messages refused", "totals.refused_honest")
_MESSAGES = count("messages", "totals.messages")
_AWARE = Limit(
    "members unaware of their wrong OS clock",
    "",
    members_with(lambda member: member.condition == "troubled" and not member.suspects_itself),
    0,
)

# Contraction: the correction step alone, compared with formulas. The members start within the gate, so that all votes count.

_NEAR = {"offset_sd_ms": 0.005}
_GATE_OPEN = {"slew_joined": 0.05, "gate_min_ns": 5e8, "gate_max_ns": 5e8, "jump_joining_ns": 1e9}

for _peers in (1, 2, 4, 8, 16, 32):
    _noun = "peer" if _peers == 1 else "peers"
    _add(
        "contraction",
        f"contraction-{_peers}",
        f"the correction step alone, {_peers} random {_noun} per round",
        Limit("convergence factor", "", spread_left(1, 21), expected=contraction_of_random_peers(_peers)),
        nodes=2000,
        seconds=21,
        everywhere=(),
        clocks=_NEAR,
        synchronous={"random_peers": _peers},
    )
for _strides in ((1, 15), (1, 3, 28), (8, 15, 21, 22)):
    _expected = contraction_of_ring(64, _strides)
    _add(
        "contraction",
        f"overlay-{2 * len(_strides)}",
        f"the correction step alone, on a ring with peers at distances {', '.join(map(str, _strides))}",
        Limit("convergence factor", "", spread_left(200, 240), expected=_expected, tolerance=1e-4),
        seconds=320,
        everywhere=(),
        clocks=_NEAR,
        synchronous={"strides": list(_strides)},
    )
for _name, _view in (("contraction-machine", 16), ("contraction-machine-4", 4)):
    _add(
        "contraction",
        _name,
        f"the full protocol without an outlier threshold, {_view} partners each",
        Limit("convergence factor", "", spread_left(6, 16)),
        seconds=40,
        everywhere=(),
        boot_within_s=0.01,
        clocks={"rate_sd_ppm": 0, "wander_ppm": 0, "offset_sd_ms": 20},
        traffic={"messages_per_s": 0},
        gossip={"view": _view, "tuning": _GATE_OPEN},
    )

# Honest members on a local network, whose clocks start 100 ms apart and run at rates that differ by 20 ppm.

_LAN = (
    _MEDIAN_SKEW,
    _within_1ms(30),
    _WITHIN_100US,
    _SLOWEST,
    Limit("timestamp error / skew", "x", timestamp_error_over_skew, 10),
)
_add("local network", "lan", "64 honest members", SKEW, *_LAN)
for _nodes, _seconds in ((8, 300), (16, 300), (200, 600), (1000, 600), (10_000, 300)):
    _add(
        "local network",
        f"lan-{_nodes}",
        f"{_nodes} honest members",
        skew(None),
        Limit("skew / skew of 64 members", "x", ratio("summary.skew_max_ns"), 2),
        *_LAN,
        nodes=_nodes,
        seconds=_seconds,
        baseline={"nodes": 64},
        is_large=_nodes >= 1000,
    )
_add("local network", "lan-100", "100 honest members", skew(None), *_LAN, nodes=100)
_add(
    "local network",
    "traffic",
    "64 honest members that send ten messages a second",
    SKEW,
    *_LAN,
    _MESSAGES,
    traffic={"messages_per_s": 10},
)

_LOSSY = {
    "delay": {"jitter": {"base_us": 500, "mean_us": 500}},
    "faults": {"loss": 0.05, "duplication": 0.02, "damage": 0.01},
}
_LOOPBACK = {"nodes": 16, "network": {"delay": "loopback"}, "clocks": {"rate_sd_ppm": 50}}
_fields: dict[str, Any]

for _name, _description, _limits, _fields in (
    ("wan", "delays of 20 ms + Exp(2 ms)", [skew(1000)], {"seconds": 600, "network": {"delay": "wan"}}),
    ("gcp", "measured round trips between 20 regions", [skew(1000)], {"seconds": 600, "needs_latencies": True}),
    ("loopback", "16 processes of one machine", [skew(None), _pairs(50), _within_1ms(30)], _LOOPBACK),
    ("lossy", "5 % of packets lost, 2 % duplicated, 1 % damaged", [skew(None), _pairs(300)], {"network": _LOSSY}),
    ("asymmetric", "latency asymmetry of 100 µs", [skew(None)], {"network": {"asymmetry_us": 100}}),
):
    _add("other networks", _name, _description, *_limits, _MEDIAN_SKEW, **_fields)

# One member in the year 2051. The runs are long, because the largest skew of a short time is mostly chance.

_IN_2051 = {"os_set": {"offset_s": 788_918_400.0}}
#: The baseline has a harmless fault instead, so that it judges the same members.
_HARMLESS = {"faults": _last({"rate": {"ppm": 0}})}
_ADDED = Limit("skew / skew without the fault", "x", ratio("summary.skew_max_ns"), 1.1, by="median")

for _name, _description, _faults in (
    ("runaway", "one member sends times of 2051", _last({"runaway": {}})),
    (
        "crash-loop",
        "one member sends times of 2051, under a new id every 5 s",
        _last({"crash_loop": {"every_s": 5}}),
    ),
    ("boot-2051", "one member starts with its OS clock in 2051", _last(_IN_2051)),
    ("set-2051", "the OS clock of a running member is set to 2051", _last(_IN_2051, from_s=100)),
):
    _is_os_clock = _name.endswith("2051")
    for _nodes in (4, 8, 16, 64):
        _add(
            "one member in 2051",
            f"{_name}-{_nodes}",
            f"{_description}, {_nodes} members",
            _ADDED,
            _NAMED if _is_os_clock else _DETECTED,
            *([_AWARE] if _is_os_clock else []),
            SKEW,
            nodes=_nodes,
            seconds=900,
            baseline={"faults": []} if _is_os_clock else _HARMLESS,
            faults=_faults,
        )

_JUMPS = count("clock steps", "totals.jumps", 0)
_UNDECIDED = (
    Limit("timestamps moved from those of the OS clocks", "µs", timestamps_moved_us, 0),
    Limit(
        "members that do not report the disagreement",
        "",
        members_with(lambda member: member.state != "undecided" or not member.distant_members),
        0,
    ),
    _JUMPS,
)
for _name, _description, _nodes, _faults in (
    ("two", "two honest members", 2, []),
    ("two-2051", "two members, one in 2051", 2, _last(_IN_2051)),
    ("two-and-two", "four members, two of them an hour ahead", 4, _last({"os_set": {"offset_s": 3600}}, 2)),
):
    _add(
        "too few members for a quorum",
        _name,
        _description,
        *(_UNDECIDED if _faults else (SKEW, _JUMPS, _SLOWEST)),
        nodes=_nodes,
        seconds=120,
        everywhere=SAFETY if _faults else EVERYWHERE,
        baseline={"gossip": {"steer": False}} if _faults else None,
        faults=_faults,
    )

# Three hosts step to their majority before they synchronise, and never afterwards.
_LATE_JUMPS = count("clock steps after synchronisation", "totals.jumps_joined", 0)
for _name, _description, _limits, _faults in (
    ("three", "three honest members", [_SLOWEST], []),
    ("three-2051", "three members, one in 2051", [_NAMED, _AWARE], _last(_IN_2051)),
):
    _add(
        "too few members for a quorum",
        _name,
        _description,
        SKEW,
        _LATE_JUMPS,
        *_limits,
        nodes=3,
        seconds=120,
        faults=_faults,
    )

# Faulty members that try to move the others.

for _name, _description, _kind in (
    ("constant", "0.5 ms ahead", {"constant": {"offset_ms": 0.5}}),
    ("ramp", "at a rate of 50 ppm", {"ramp": {"ppm": 50}}),
    ("two-faced", "early for one half of the others, late for the other half", {"two_faced": {"offset_ms": 0.5}}),
    ("drag", "ahead, just within the outlier threshold", {"drag": {}}),
    ("split", "earlier for early members, later for late ones", {"split": {}}),
    ("flapping", "1 ms ahead for 10 s, then right for 10 s", {"flapping": {"offset_ms": 1, "period_s": 20}}),
    ("creep", "at a rate of 50 ppm, within the outlier threshold", {"creep": {"ppm": 50}}),
):
    _add(
        "faulty members",
        f"twelve-{_name}",
        f"12 of 64 send wrong times: {_description}",
        SKEW,
        _MEDIAN_SKEW,
        Limit("flock's rate outside the honest clocks'", "ppm", rate_outside_ppm, 0),
        Limit(_DETECTED.name, "", undetected),
        seconds=600,
        faults=_last(_kind, 12),
        # Only a time service lets a flock resist members that stay within the outlier threshold at a steady rate.
        **({"clocks": {"kept_right": True}} if _name == "creep" else {}),
    )
_add(
    "faulty members",
    "ratchet",
    "one of 16 sends the latest timestamps that are accepted, for 10,000 rounds, with a drift limit of 5 ms",
    Limit("timestamps ahead of the clock", "ms", timestamps_ahead_ms, 5),
    SKEW,
    _REFUSED,
    _MESSAGES,
    nodes=16,
    seconds=10_000,
    sample_every_s=5,
    gossip={"min_drift_ms": 5},
    faults=_last({"ratchet": {}}),
)

_BACK = Limit(
    "members not synchronised 30 s later",
    "",
    members_with(
        lambda member: member.state != "synchronised" or member.offset_ns is None or abs(member.offset_ns) > 1e6
    ),
    0,
)
_HOUR_BEHIND = _last({"os_set": {"offset_s": -3600}})
_STEPPING = _last({"step": {"by_s": 3600, "every_s": 10}}, from_s=60)
_FREEZING = _last({"freeze": {"for_s": 5, "every_s": 30}}, from_s=60)
_FROZEN = _last({"freeze": {"for_s": 60}}, from_s=120, to_s=180)

for _name, _description, _limits, _nodes, _seconds, _faults in (
    ("hour-behind", "the OS clock of one of 64 is an hour behind", [_AWARE, _NAMED], 64, 300, _HOUR_BEHIND),
    ("stepping", "one of 16 oscillators jumps by an hour every 10 s", [_ADDED, _NAMED], 16, 900, _STEPPING),
    ("freezing", "one of 16 oscillators stops for 5 s, every 30 s", [_ADDED], 16, 900, _FREEZING),
    ("frozen", "one of 16 oscillators stops once, for 60 s", [_BACK], 16, 210, _FROZEN),
):
    _add(
        "broken clocks",
        _name,
        _description,
        *_limits,
        SKEW,
        nodes=_nodes,
        seconds=_seconds,
        baseline=_HARMLESS if _ADDED in _limits else None,
        faults=_faults,
    )
for _name, _description, _kind, _from_s in (
    ("hour-ahead", "one of 16 starts with its OS clock an hour ahead", {"os_set": {"offset_s": 3600}}, 0),
    ("set-ahead", "the OS clock of one of 16 is set an hour ahead", {"os_set": {"offset_s": 3600}}, 60),
    ("jump-ahead", "the oscillator of one of 16 jumps by an hour", {"step": {"by_s": 3600, "every_s": 10}}, 60),
):
    _add(
        "broken clocks",
        _name,
        f"{_description}: after 30 s",
        _NAMED,
        nodes=16,
        seconds=_from_s + 30,
        faults=_last(_kind, from_s=_from_s),
    )
_add(
    "broken clocks",
    "anchors",
    "8 of 64 follow UTC, 3 of these an hour ahead",
    SKEW,
    Limit("flock's distance from UTC", "ms", utc_error_ms),
    _AWARE,
    _NAMED,
    seconds=900,
    clocks={"ntp_members": 8},
    faults=[{"members": {"first": 3}, "kind": {"os_set": {"offset_s": 3600}}}],
)

_HEALED_S = 800.0
_add(
    "networks and processes",
    "partition",
    "two halves of 32 cannot reach each other for 600 s",
    Limit("gap during the partition", "µs", gap_us(200, _HEALED_S), 400),
    Limit("gap below 100 µs after", "s", settled_after(_HEALED_S, gap_below(100)), 30),
    Limit("all members within 100 µs after", "s", settled_after(_HEALED_S, synchronised_within(64, 100))),
    skew(None),
    seconds=1000,
    partitions=[{"from_s": 200, "to_s": _HEALED_S, "members": {"share": 0.5}}],
)
_add(
    "networks and processes",
    "churn",
    "a tenth of 64 members is replaced every minute",
    Limit("skew / skew without churn", "x", ratio("summary.settled_skew_max_ns"), 3),
    skew(None),
    _SLOWEST,
    Limit("timestamp error", "ms", number("summary.timestamp_error_max_us", 1e3)),
    _REFUSED,
    seconds=900,
    baseline={"churn": None},
    churn={"every_s": 60, "share": 0.1, "from_s": 120},
)
for _name, _description, _to_s, _fields in (
    ("cut-off", "is cut off for 60 s", 160, {"partitions": [{"from_s": 100, "to_s": 160, "members": {"last": 1}}]}),
    ("pause", "is stopped for 60 s", 160, {"faults": _last("pause", from_s=100, to_s=160)}),
    ("restart", "is killed and started again after 10 s", 110, {"faults": _last("restart", from_s=100, to_s=110)}),
):
    _add(
        "networks and processes",
        _name,
        f"the process of one of 16 {_description}",
        Limit("all synchronised again after", "s", settled_after(_to_s, synchronised_within(16, 1000)), 30),
        SKEW,
        nodes=16,
        **_fields,
    )

CATALOGUE.update({each.name: each for each in (*_real_time.SCENARIOS, *_no_harm.SCENARIOS)})
