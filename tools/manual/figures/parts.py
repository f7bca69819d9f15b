"""The tables of ``docs/reference/benchmarks.md`` and of the README."""

from __future__ import annotations

from tools.manual.figures.cells import Figure, Rows
from tools.manual.figures.runs import Run

CALLS = {
    "now": "`clock.now()`",
    "update": "`clock.update(ts)`",
    "correction": "One flocking step (clock correction) with 8 peers",
    "push_and_pop": "Event buffer, `push` and `pop`",
}


def readme(run: Run) -> Rows:
    calls = run["calls"]
    title = f"CPU time of flocktime {run.shared('flocktime')} ({run.python}, {run.processor})"
    yield title, "Compiled backend", "[Pure-Python backend](docs/installation.md#the-pure-python-wheel)"
    for call, label in CALLS.items():
        yield label, Figure(calls[f"{call} / flocktime / ns"], "ns"), Figure(calls[f"{call} / pure Python / ns"], "ns")


def backends(run: Run) -> Rows:
    calls = run["calls"]
    yield "Call", "Compiled backend", "Pure Python", "Speed-up", "Compiled backend without the GIL"
    for call, label in CALLS.items():
        yield (
            label,
            Figure(calls[f"{call} / flocktime / ns"], "ns"),
            Figure(calls[f"{call} / pure Python / ns"], "ns"),
            Figure(calls[f"{call} / pure Python / times_flocktime"]),
            Figure(run["calls without the GIL"][f"{call} / flocktime / ns"], "ns"),
        )


def clocks(run: Run) -> Rows:
    columns = {
        "Issue": ("clocks", "now"),
        "Issue, no GIL": ("clocks without the GIL", "now"),
        "Merge": ("clocks", "update"),
        "Merge, no GIL": ("clocks without the GIL", "update"),
        "`a < b`": ("clocks", "less"),
        "Round trip as text": ("clocks", "round_trip_text"),
        "Round trip as bytes": ("clocks", "round_trip_bytes"),
    }
    owners = {
        "flocktime": "**flocktime**",
        "pure Python": "flocktime's pure-Python backend",
        "accordsync-core": "accordsync-core, an HLC without a lock",
        "hlcpy": "hlcpy, an HLC",
        "C reference": "A minimal HLC in C, without a drift limit, epochs or fork handling",
    }
    return _relative_to_time_ns(run, columns, owners)


def generators(run: Run) -> Rows:
    """A table of its own, because the round trip of a generator contains no merge."""
    columns = {
        "Issue": ("clocks", "now"),
        "Issue, no GIL": ("clocks without the GIL", "now"),
        "`a < b`": ("clocks", "less"),
        "Issue, encode as text and decode": ("clocks", "round_trip_text"),
        "The same with bytes": ("clocks", "round_trip_bytes"),
    }
    owners = {
        "c-uuid-v7": "c-uuid-v7",
        "uuid7-rs": "uuid7-rs",
        "fastuuidv7": "fastuuidv7",
        "uuid-utils": "uuid-utils",
        "uuid.uuid7": "`uuid.uuid7`",
        "datetime": "`datetime`",
    }
    return _relative_to_time_ns(run, columns, owners)


def _relative_to_time_ns(run: Run, columns: dict[str, tuple[str, str]], owners: dict[str, str]) -> Rows:
    yield "CPU time, relative to `time.time_ns()`", *columns
    for owner, label in owners.items():
        # Most packages lack some of the operations.
        ratios = [run[record].get(f"{call} / {owner} / times_time_ns") for record, call in columns.values()]
        if not any(ratios):
            raise KeyError(f"{owner} was not measured")
        yield label, *("" if ratio is None else Figure(ratio) for ratio in ratios)


def requests(run: Run) -> Rows:
    costs = run["requests"]
    paths = {
        "requests to Flask, client and server": "requests and Flask together",
        "httpx to FastAPI, client and server": "httpx and FastAPI together",
        "FastAPI, the server alone": "FastAPI alone",
    }
    yield "Client and server", "Plain request", "Added by `instrument()`", "Added by Sentry", "Added by OpenTelemetry"
    for path, label in paths.items():
        plain = f"{path}: a plain request"
        ours = Figure(costs[f"{plain} / added by flocktime"], "%")
        others = [Figure(costs[f"{plain} / added by {tool}"], "%") for tool in ("Sentry", "OpenTelemetry")]
        yield label, Figure(costs[plain], "µs"), ours, *others


def messages(run: Run) -> Rows:
    costs = run["messages"]
    rows = [
        ("`extract`", "extract", "Reading `traceparent`", "traceparent"),
        ("`inject`", "inject", "Writing `traceparent`", "traceparent"),
        ("A signed request and response in a flock", "a signed call between flocks", "`traceparent`", "traceparent"),
        ("ASGI middleware", "ASGI middleware", "asgi-correlation-id", "asgi-correlation-id, which receives an id"),
        ("WSGI middleware", "WSGI middleware", "Reading `traceparent`", "reading traceparent"),
        ("Adapter for `requests`", "requests adapter", "Writing `traceparent`", "sending traceparent"),
        ("`now().to_uuid()`", "now().to_uuid()", "`uuid_utils.uuid7()`", "uuid_utils.uuid7()"),
    ]
    yield "Operation", "CPU time", "Compared with", "Relative time"
    for label, name, peer_label, peer in rows:
        yield label, Figure(costs[name], "ns"), peer_label, Figure(costs[f"{name} / relative to {peer}"])


def flocks(run: Run) -> Rows:
    networks = {
        "loopback": "Loopback",
        "relay": "Latency of 1 ms ± 0.5 ms each way, 5 % loss",
        "headers": "HTTP headers only, four requests per second",
    }
    yield "Network", "Time until all clocks are within 1 ms", "Median skew", "p99 of the skew"
    for network, label in networks.items():
        flock = run[network]
        yield (
            label,
            Figure(flock["all within 1 ms after"], "s"),
            Figure(flock["pairwise skew, p50"], "µs"),
            Figure(flock["pairwise skew, p99"], "µs"),
        )


def buffers(run: Run) -> Rows:
    both = run["buffer"], run["buffer without the GIL"]
    operations = {
        "push and pop, stamped": "`push` and `pop`, with a new timestamp",
        "push and pop, timestamp given": "The same with your own timestamp",
        "push_many and drain of 1000, freed": "`push_many` and `drain` of 1,000 events",
        "push and a pop that waits": "A `pop` that waits for another thread",
    }
    yield "CPU time per event, relative to the standard library", "With the GIL", "Without the GIL"
    for operation, label in operations.items():
        yield label, *(Figure(costs[f"{operation}: times as SimpleQueue"]) for costs in both)
    yield "A `drain` alone", *(Figure(1 / costs["1000 into a list: times as fast as SimpleQueue"]) for costs in both)
    waiting = run["messages"]["pop_async that waits / relative to asyncio.Queue"]
    yield "A `pop_async` that waits, relative to `asyncio.Queue`", Figure(waiting), ""


def crates(run: Run) -> Rows:
    costs = run["crates"]

    def call(name: str, threads: int, clock: str = "flocktime") -> Figure:
        return Figure(costs[f"{name}/{clock}/{threads}"] / costs[f"{name}/uhlc/{threads}"])

    yield "Time, relative to `uhlc`", "One thread", "Two threads"
    yield "`now`", call("now", 1), call("now", 2)
    yield "`now` without the time-stamp counter", *(call("now", n, "flocktime without counter") for n in (1, 2))
    yield "`update`", call("update", 1), call("update", 2)


def queues(run: Run) -> Rows:
    def relative(title: str, ours: str, item: str) -> float:
        return 1 / run["crates"][f"{title}: speed of flocktime, {ours}, relative to ArrayQueue of {item}"]

    in_batches = "1 producer, 1 consumer, taken in batches"
    cases = {
        "push and pop in one thread": "Push and pop in one thread",
        "1 producer, 1 consumer, taken one by one": "A producer and a consumer, one event at a time",
        in_batches: "The consumer takes batches",
        "p99.9 of a push beside a consumer": "p99.9 of a push beside a consumer",
        "p99.9 of a push beside another producer": "p99.9 of a push beside another producer",
        "p99.9 of a push beside both, on two cores": "p99.9 of a push beside both",
    }
    yield "Time, relative to `ArrayQueue`", "With a new timestamp", "With your own timestamp"
    for title, label in cases.items():
        stamped = relative(title, "stamped", "(clock.now(), u64)")
        given = relative(title, "timestamp given", "(u128, u64)")
        yield label, Figure(stamped), Figure(given)
    yield "Both threads use batches", Figure(relative(in_batches, "stamped by push_many", "(clock.now(), u64)")), ""


def causal(run: Run) -> Rows:
    costs = run["causal"]
    yield "`push`, `pop` and `done`", "CPU time per message", "Relative to a hand-written loop"
    yield (
        "Without lanes",
        Figure(costs["no lanes of CausalBuffer"], "ns"),
        Figure(costs["times as long as the loop"]),
    )
    yield (
        "With [lanes](glossary.md#lane)",
        Figure(costs["lanes of CausalBuffer"], "ns"),
        Figure(costs["times as long as the loop, with lanes"]),
    )


def windows(run: Run) -> Rows:
    costs = run["windows"]
    queries = [
        ("Count in tumbling windows", "count", "plain loop"),
        ("Count, mean and maximum", "three folds", "plain loop, three folds"),
        ("Count with 65 % late records", "65 % late, each emitted", "plain loop, 65 % late"),
        ("Count in sliding windows", "sliding, 10 s by 1 s", None),
        ("Count in sessions", "sessions of about 50 events", None),
    ]
    yield "Query", "Events per second on one core", "CPU time, relative to a hand-written loop"
    for label, query, loop in queries:
        relative = "" if loop is None else Figure(1 / costs[f"{query} / speed, of {loop}"])
        yield label, Figure(1e9 / costs[query]), relative


def pipeline(run: Run) -> Rows:
    costs = run["pipeline"]
    stages = {
        "stamp and push": "Stamp and push",
        "dequeue and merge": "Dequeue and merge",
        "windows": "Windows",
        "whole, threads": "The whole pipeline with threads",
        "whole, asyncio": "The whole pipeline with asyncio",
    }
    yield "CPU time per event", "Compiled backend", "Pure Python", "Standard library"
    for stage, label in stages.items():
        subjects = ("compiled", "pure", "standard library")
        yield label, *(Figure(costs[f"3 producers, {stage}: {subject}"], "µs") for subject in subjects)


def live_pipeline(run: Run) -> Rows:
    costs = run["pipeline"]
    cases = {
        "3 buffers, compiled": "Three buffers",
        "30 buffers, compiled": "Thirty buffers",
        "3 iterables, compiled": "Three iterables",
        "30 iterables, compiled": "Thirty iterables",
        "3 buffers with asyncio, compiled": "Three buffers with asyncio",
        "3 buffers, pure": "Three buffers, pure Python",
        "3 buffers with asyncio, pure": "Three buffers with asyncio, pure Python",
    }
    yield "CPU time per event", "Without `linger`", "`linger=0.02`", "Baseline with a timeout", "Plain baseline"
    for case, label in cases.items():
        plain = f"1 producer, 2,000/s, {case}: the plain baseline"
        names = [f"{plain} / without linger", f"{plain} / with linger", f"{plain} / the baseline with a timeout", plain]
        yield label, *(Figure(costs[name], "µs") for name in names)


def redis(run: Run) -> Rows:
    costs = run["redis"]
    operations = {
        "Writer: CPU time per event": "`Writer.push` at full speed",
        "Writer: the plain loop": "One `XADD` per event at full speed",
        "Writer at 20 events/s: CPU time per event": "`Writer.push` at 20 events per second",
        "XADD at 20 events/s: CPU time per event": "One `XADD` per event at 20 events per second",
        "results: CPU time per event": "`results` with a count and a p95",
        "results: the plain loop": "`XRANGE` and `json.loads`",
    }
    yield "CPU time per event", "In your process", "In Redis", "In PostgreSQL"
    for operation, label in operations.items():
        yield label, Figure(costs[operation], "µs"), Figure(costs[f"{operation} / in Redis"], "µs"), ""
    places = ["CPU time per event in the collector", "in Redis", "in PostgreSQL's process for the connection"]
    for query, stored in {"paths": "one row per four events", "latency": "20 rows per minute"}.items():
        yield f"`Table.follow` with {stored}", *(Figure(run["collector"][f"{query} / {at}"], "µs") for at in places)
