"""Run a simulation, and read its input from files."""

from __future__ import annotations

import json
import math
import re
import stat
import sys
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, Final

from flocktime._backend import require_compiled_backend
from flocktime._backend import simulate as run_simulator
from flocktime._common.errors import FlockError
from flocktime._common.quoting import printable
from flocktime.simulation.outcome import Outcome

#: Called with the share of a run that is done, from 0 to 1.
Progress = Callable[[float], object]

_MAX_SEED: Final = 2**64 - 1
_MAX_BYTES: Final = 64 << 20  # latencies between a thousand places fit
#: Stored scenarios can contain these fields, which have no effect.
_RETIRED_FIELDS: Final = ("contacts", "known_after_s", "wander_every_s")
_JSON_TOKEN: Final = re.compile(r'"(?P<string>(?:[^"\\]|\\.)*+)"(?P<colon>:)?|[][{},]')
_NUMBER: Final = r"(\d+(?:\.\d*)?|\.\d+)"
_LATENCY: Final = re.compile(rf"{_NUMBER}/{_NUMBER}/{_NUMBER}/{_NUMBER}:(?P<place>\S+)")


class ScenarioError(FlockError, ValueError):
    """A scenario or a latency file is invalid. The message identifies the field or the line."""

    __module__ = "flocktime.simulation"


def simulate(scenario: Mapping[str, Any], seed: int = 1, progress: Progress | None = None) -> Outcome:
    """Simulate a flock. The same scenario and seed always produce the same outcome.

    An honest member's timestamps should never be ahead of its clock by more than the drift limit.
    ``Totals.timestamps_beyond_limit`` counts the violations.

    A custom scenario can break this rule during start-up, when timestamps still follow the OS clocks. This can happen
    if the OS clocks start further apart than the drift limit (for example, with ``"offset_sd_ms": 1000``), or if all
    OS clocks are set back before the members have synchronised.

    Args:
        scenario: The fields described in ``docs/reference/simulation.md``. Only ``nodes`` and ``seconds`` are
            required.
        seed: The random seed, from 0 to ``2**64 - 1``.
        progress: A callback that receives the completed fraction, from 0 to 1. If it raises an exception, the run stops.

    Returns:
        The measurements of the run.

    Raises:
        ScenarioError: The scenario or the seed is invalid, or more than 5,000,000 messages are in flight at once.
        CompiledBackendRequired: The pure-Python backend is in use. It has no simulator.

    >>> outcome = simulate({"nodes": 4, "seconds": 30}, seed=7)
    >>> outcome.totals.timestamps_backward
    0
    """
    require_compiled_backend("The simulator")
    if not 0 <= seed <= _MAX_SEED:
        raise ScenarioError(f"the seed must be from 0 to {_MAX_SEED}, got {seed}")
    try:
        text = json.dumps(scenario, allow_nan=False)
    except (TypeError, ValueError, RecursionError) as error:
        raise ScenarioError(f"not a scenario: {error}") from None
    raised: list[Exception] = []

    def report(share: float) -> bool:
        # Needed even without `progress`: Python handles a keyboard interrupt only while Python code runs.
        if progress is not None:
            try:
                progress(share)
            except Exception as error:
                raised.append(error)
                raise
        return True

    try:
        outcome = run_simulator(text, seed, report)
    except ValueError as refusal:
        if raised:
            raise
        raise ScenarioError(printable(_with_field(str(refusal), text))) from None
    return Outcome.from_dict(json.loads(outcome))


def _with_field(message: str, text: str) -> str:
    """Replace the position in a message of the JSON parser with the field there, because the user never sees ``text``."""
    found = re.fullmatch(r"not a scenario: (.*) at line 1 column (\d+)", message, re.DOTALL)
    if found is None:
        return message
    reason, column = found[1], int(found[2])
    if reason == "expected value":  # The parser says so of a choice, and points after the first wrong character.
        reason, column = "invalid type, expected a name or an object with exactly one field", column - 1
    field = _open_field(text[:column])
    return f"not a scenario: {field}: {reason}" if field else f"not a scenario: {reason}"


def _open_field(beginning: str) -> str:
    """The path of the value in which this beginning of a JSON text ends, such as ``faults[1].from_s``."""
    path: list[str | int] = []
    for token in _JSON_TOKEN.finditer(beginning):
        if token["colon"]:
            path[-1] = f".{token['string']}"
        elif token[0] == "{":
            path.append("")
        elif token[0] == "[":
            path.append(0)
        elif token[0] in ("}", "]"):
            path.pop()
        elif token[0] == ",":
            path[-1] = path[-1] + 1 if isinstance(path[-1], int) else ""
    return "".join(f"[{step}]" if isinstance(step, int) else step for step in path).removeprefix(".")


def read_scenario(path: Path) -> dict[str, Any]:
    """Read a scenario from a JSON file. Its fields are validated later, by ``simulate``.

    Raises:
        ScenarioError: The file does not contain a JSON object, or is larger than 64 MiB.
        OSError: The file cannot be read.
    """
    mode = path.stat().st_mode
    if not stat.S_ISREG(mode) and not stat.S_ISFIFO(mode):
        raise ScenarioError(f"{path}: neither a file nor a pipe")
    with path.open("rb") as file:
        content = file.read(_MAX_BYTES + 1)
    if len(content) > _MAX_BYTES:
        raise ScenarioError(f"{path}: larger than {_MAX_BYTES:,} bytes")
    try:
        found = json.loads(content, object_hook=_without_retired_fields)
    except (UnicodeDecodeError, json.JSONDecodeError, RecursionError) as error:
        raise ScenarioError(f"{path}: not JSON: {error}") from None
    except ValueError:  # Python limits the digits of an integer.
        limit = sys.get_int_max_str_digits()
        raise ScenarioError(f"{path}: a number has more than {limit:,} digits: use a smaller number") from None
    if not isinstance(found, dict):
        raise ScenarioError(f"{path}: must be a JSON object, is {type(found).__name__}")
    return found


def _without_retired_fields(fields: dict[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in fields.items() if name not in _RETIRED_FIELDS}


def read_latencies(folder: Path) -> dict[str, Any]:
    """Read measured round-trip times between locations, and return a value for the ``network.delay`` field of a scenario.

    Args:
        folder: A directory with one file ``PLACE.dat`` per location. Each file has one line per destination, such as
            ``24.334/25.006/28.213/0.499:us-west2``. The numbers are the summary of ``ping``: minimum, mean, maximum and
            deviation, in milliseconds.

    Raises:
        ScenarioError: A file, a line or a destination is missing or invalid.
        OSError: A file cannot be read.
    """
    files = sorted(folder.glob("*.dat"))
    if not files:
        raise ScenarioError(f"{folder}: not a directory that contains *.dat files")
    places = [file.stem for file in files]
    links = []
    for file in files:
        trips = _read_trips(file)
        missing = [place for place in places if place not in trips]
        if missing:
            raise ScenarioError(f"{file}: has no round trip to {', '.join(missing[:5])}")
        links.append([trips[place] for place in places])
    return {"matrix": {"regions": places, "links": links}}


def _read_trips(file: Path) -> dict[str, dict[str, float]]:
    trips: dict[str, dict[str, float]] = {}
    for number, line in enumerate(file.read_text(encoding="utf-8", errors="replace").splitlines(), 1):
        if not line.strip():
            continue
        match = _LATENCY.fullmatch(line.strip())
        values = [float(text) for text in match.groups()[:4]] if match else []
        if match is None or not values[0] <= values[1] <= values[2] or not math.isfinite(sum(values)):
            raise ScenarioError(f"{file}, line {number}: must be min/avg/max/mdev:place, is {line[:80]!r}")
        if match["place"] in trips:
            raise ScenarioError(f"{file}, line {number}: {match['place']} is listed twice")
        trips[match["place"]] = {"min_ms": values[0], "avg_ms": values[1], "mdev_ms": values[3]}
    return trips
