"""``sim --file`` runs any scenario or refuses it with a message, and a run's report is valid JSON.

A valid scenario may take days, so this target skips those with many members, seconds or messages.
"""

import json

from flocktime.simulation import CATALOGUE
from flocktime.simulation import _running as running
from tests.fuzz.targets import _commands

PARSERS = ["simulation/_running.py", "simulation/outcome.py", "cli/sim/command.py"]
MAX_LENGTH = 9_000
IS_JSON = True

#: The greatest value of each field that decides how long a run takes.
SMALL = {"nodes": 8, "seconds": 30, "messages_per_s": 20}
#: The fields of the catalogue's scenarios that must fit a flock of five members and a run of 20 s.
SHRUNK = {"first": 2, "last": 2, "on_one_host": 2, "ntp_members": 2, "random_peers": 2, "from_s": 5, "to_s": 12}
OTHER_FIELDS = [
    {"hosts": [2, 2], "boot_within_s": 2, "traffic": {"messages_per_s": 2}},
    {"gossip": {"fanout": 4, "view": 16, "max_drift_ms": 500, "min_drift_ms": 100, "signed": False}},
    {"gossip": {"tuning": {"gain": 0.3, "rate_gain": 0.1, "gate_min_ns": 5e4, "gate_max_ns": 1e6, "close_ns": 1e6}}},
    {"network": {"delay": {"jitter": {"base_us": 100, "mean_us": 100, "spike_share": 0.1, "spike_us": 5000}}}},
    {"network": {"delay": {"matrix": {"regions": ["a"], "links": [[{"min_ms": 1, "avg_ms": 2, "mdev_ms": 1}]]}}}},
    {"synchronous": {"strides": [1, 2]}},
]
run_simulator = running.run_simulator


class TooLarge(BaseException):
    """The scenario may be valid, but would take too long."""


def shrunk(fields):
    return {name: min(value, SHRUNK[name]) if name in SHRUNK else value for name, value in fields.items()}


def seeds():
    listed = [json.loads(json.dumps(each.data), object_hook=shrunk) for each in CATALOGUE.values()]
    size = {"name": "x", "nodes": 5, "seconds": 20, "sample_every_s": 1}
    yield from sorted({json.dumps(fields | size).encode() for fields in listed + OTHER_FIELDS})


def run_if_small(text, seed, progress):
    """Replaces the simulator. It skips a run that is large, unless a number is so large that Rust must refuse it."""

    def check_size(fields):
        for name, greatest in SMALL.items():
            value = fields.get(name)
            if isinstance(value, int | float) and greatest < value <= 3_000_000:
                raise TooLarge
        return fields

    json.loads(text, object_hook=check_size)
    return run_simulator(text, seed, progress)


def check(data):
    running.run_simulator = run_if_small
    _commands.write(data)
    as_json = len(data) % 8 != 0  # The table is slow, so print it less often.
    try:
        result = _commands.run("sim", *(["--json"] if as_json else []), "--file")
    except TooLarge:
        return
    assert result.code in (0, 1, 2)
    if result.code == 2:
        assert result.errors
    elif as_json:
        assert json.loads(result.output)["passed"] == (result.code == 0)
