"""Flocks and the simulator. The numbers of a flock depend on its control law, so only their types are yielded."""

from __future__ import annotations

from flocktime import Flock
from flocktime.flock import new_key
from flocktime.integrations.headers import extract, inject
from flocktime.simulation import simulate
from tests.compatibility.programs import Results, attempt, attributes, renamed


def _types(value: object, names: str) -> dict[str, str]:
    return {name: type(each).__name__ for name, each in attributes(value, names).items()}


def status() -> Results:
    with Flock(name="orders", node=1) as flock:  # It has no socket.
        found = flock.status()
        yield "values", attributes(found, "name node epoch steering address peers suspects_itself max_drift_us")
        yield "types", _types(found, "state round rate_ppm slew_ppm voters quorum counters io names wrong")
        yield "other types", [type(each).__name__ for each in (found.as_dict(), flock.metrics(), flock.clock)]
    yield "closed", flock.state
    yield "bad key", attempt(Flock, key="secret")


def in_headers() -> Results:
    with Flock(name="orders", node=1) as sender, Flock(name="stock", node=2) as receiver:
        headers: dict[str, str] = {}
        inject(sender, headers, to="stock")
        yield "sent", {name: type(value).__name__ for name, value in sorted(headers.items())}
        received = extract(receiver, headers)
        yield "received", [received.outcome, received.remote.node, renamed(received, "timestamp", "stamp").node]
        yield "malformed", attempt(receiver.receive, "nonsense")


def simulation() -> Results:
    scenario = {"nodes": 4, "seconds": 30}
    outcome = simulate(scenario, seed=7)
    yield "values", attributes(outcome, "nodes seconds seed")
    yield "types", _types(outcome, "name trace series members")
    yield "types of the summary", _types(outcome.summary, "skew_max_ns skew_median_ns common_rate_ppm never_joined")
    yield "types of a sample", _types(outcome.series[-1], "t_s alive synchronised skew_ns")
    yield "types of the totals", _types(outcome.totals, "events datagrams jumps")
    yield "same seed, same run", simulate(scenario, seed=7).trace == outcome.trace
    yield "unknown field", attempt(simulate, {"nodse": 4})


def moving() -> Results:
    with Flock(name="orders", auto_step=False, min_drift=0.05) as flock:
        yield "step", flock.status().step
        yield "alone", attempt(flock.move_to_reference, dry_run=True)


def several_keys_in_a_string() -> Results:
    first, second = new_key(1), new_key(2)
    for label, separator in {"comma": ",", "space": " ", "lines": "\n# the next key\n"}.items():
        yield label, attempt(lambda keys: Flock(key=keys).close(), first + separator + second)
