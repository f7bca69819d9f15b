"""The scenarios that a release records."""

from __future__ import annotations

KINDS = [
    {"constant": {"offset_ms": 50}},
    {"ramp": {"ppm": 50}},
    {"two_faced": {"offset_ms": 50}},
    {"drag": {"of_gate": 0.5}},
    {"split": {"of_gate": 0.5}},
    {"flapping": {"offset_ms": 50, "period_s": 2}},
    {"creep": {"ppm": 50}},
    {"runaway": {"offset_s": 5}},
    {"crash_loop": {"offset_s": 5, "every_s": 2}},
    {"ratchet": {"of_limit": 0.5}},
    {"propose": {"offset_s": 5}},
    {"os_lie": {"offset_s": 5}},
    {"os_shift": {"offset_s": 5}},
    {"os_slew": {"ppm": 50}},
    {"os_set": {"offset_s": 5}},
    {"sleep": {"for_s": 1}},
    {"step": {"by_s": 1, "every_s": 2}},
    {"freeze": {"for_s": 1, "every_s": 2}},
    {"rate": {"ppm": 50}},
    "move",
    "pause",
    "restart",
]
#: This scenario uses every key and every kind of fault. Add new keys before you record a release.
SCENARIO = {
    "name": "everything",
    "nodes": 70,
    "seconds": 10,
    "sample_every_s": 2,
    "boot_within_s": 1,
    "clocks": {
        "rate_sd_ppm": 10,
        "rate_max_ppm": 50,
        "rate_mean_ppm": 5,
        "wander_ppm": 0.02,
        "offset_sd_ms": 10,
        "ntp_members": 3,
        "ntp_sd_ms": 2,
        "kept_right": True,
        "poll_sd_ms": 1,
        "poll_s": 32,
        "on_one_host": 2,
    },
    "network": {
        "delay": {"jitter": {"base_us": 100, "mean_us": 50, "spike_share": 0.01, "spike_us": 1000}},
        "asymmetry_us": 10,
        "faults": {"loss": 0.01, "duplication": 0.01, "damage": 0.01},
    },
    "gossip": {
        "fanout": 4,
        "view": 16,
        "max_drift_ms": 400,
        "min_drift_ms": 50,
        "auto_step": False,
        "signed": False,
        "steer": True,
    },
    "traffic": {"messages_per_s": 2},
    "churn": {"every_s": 4, "share": 0.02, "from_s": 4},
    "partitions": [{"from_s": 6, "to_s": 7, "members": each} for each in ({"first": 1}, {"last": 1}, {"share": 0.1})],
    "faults": [{"members": {"list": [at]}, "from_s": 5, "to_s": 8, "kind": kind} for at, kind in enumerate(KINDS)],
}
#: The outcome of this scenario is small, but each of its lists has an entry.
ONE_LIAR = {
    "name": "one liar",
    "nodes": 5,
    "seconds": 60,
    "sample_every_s": 30,
    "traffic": {"messages_per_s": 2},
    "faults": [{"members": {"list": [0]}, "from_s": 20, "kind": {"constant": {"offset_ms": 200}}}],
}
