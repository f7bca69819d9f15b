"""The tables of ``docs/reference/stream-engines.md``."""

from __future__ import annotations

from tools.manual.figures.cells import Figure, Rows, count
from tools.manual.figures.runs import Run


def windows(run: Run) -> Rows:
    costs = run["windows"]
    labels = {"plain loop": "A hand-written loop", "flocktime": "**flocktime**"}
    yield "Engine", "CPU time per event", "Relative to the loop", "Events lost if one is 30 s ahead"
    for engine in ("plain loop", "flocktime", "Bytewax", "streamz", "Quix Streams", "Faust"):
        yield (
            labels.get(engine, engine),
            Figure(costs[engine], "µs"),
            Figure(costs[f"{engine} / relative to the plain loop"]),
            count(costs[f"{engine} / events lost if one is 30 s ahead"]),
        )


def nexmark(run: Run) -> Rows:
    queries = {
        "q4": "The mean winning price per category",
        "q5": "The auctions with the most bids, in sliding windows",
        "q7": "The highest bid per window",
        "q8": "New people who open an auction in the same window",
        "q9": "The winning bid of each auction",
        "q11": "Bids per session of a bidder",
        "q12": "Bids per bidder and window",
        "q15": "Four counts and eight distinct counts per day",
        "q16": "The same per channel, and the latest minute",
        "q17": "Four counts and four price statistics per auction and day",
        "yahoo": "Ad views per campaign and window",
    }
    yield "Query", "What it calculates", "CPU time, relative to Bytewax"
    for query, about in queries.items():
        yield query, about, Figure(run["nexmark"][query])


def joins(run: Run) -> Rows:
    costs = run["joins"]
    trials = {
        "flocktime, in process": ("**flocktime** in one process", "flocktime's timestamps"),
        "Bytewax, wall-clock time": ("Bytewax", "Wall-clock time"),
        "Bytewax, arrival time": ("Bytewax", "Arrival time"),
        "Bytewax, flocktime's timestamps": ("Bytewax", "flocktime's timestamps"),
        "flocktime, on Kafka": ("**flocktime** on Kafka, with SQLite", "flocktime's timestamps"),
        "Quix Streams, wall-clock time": ("Quix Streams on Kafka", "Wall-clock time"),
        "Quix Streams, arrival time": ("Quix Streams on Kafka", "Arrival time"),
        "Quix Streams, flocktime's milliseconds": ("Quix Streams on Kafka", "Milliseconds of flocktime's timestamps"),
    }
    yield "Engine", "Joins by", f"Outdated prices in {count(costs['orders'])} orders", "CPU time per event"
    for trial, labels in trials.items():
        outdated = f"{trial}: outdated prices"
        yield *labels, count(costs[outdated]), Figure(costs[f"{outdated} / CPU time per event"], "µs")


def whole_job(run: Run) -> Rows:
    costs = run["all engines"]
    engines = {
        "loop": "A hand-written loop",
        "flocktime": "**flocktime**",
        "pathway": "Pathway",
        "bytewax": "Bytewax",
        "quix": "Quix Streams",
    }
    yield "Engine", "CPU time per message in the collector", "In PostgreSQL", "Peak memory", "Restart after a kill"
    for engine, label in engines.items():
        total = f"tenfold: {engine}, CPU time per message"
        yield (
            label,
            Figure(costs[f"{total} / in the collector"], "µs"),
            Figure(costs[f"{total} / in PostgreSQL"], "µs"),
            Figure(costs[f"{total} / peak memory"], "MiB"),
            "" if engine == "loop" else Figure(costs[f"{total} / restart"], "s"),
        )


def keys_and_partitions(run: Run) -> Rows:
    costs = run["all engines"] | run["shapes"]
    shapes = {"usual": (1000, 4), "tenfold": (10_000, 40), "keys": (100_000, 40), "partitions": (100_000, 400)}
    yield "Keys", "Partitions", "CPU time, relative to Pathway", "Relative to the loop"
    for shape, sizes in shapes.items():
        ratios = [costs[f"{shape}: flocktime relative to {engine}"] for engine in ("pathway", "loop")]
        yield *map(count, sizes), *map(Figure, ratios)


def live(run: Run) -> Rows:
    costs = run["shapes"]
    yield "Partitions", "Engine", "CPU time per second"
    for partitions in (12, 400):
        for engine, label in {"flocktime": "**flocktime**", "pathway": "Pathway"}.items():
            total = f"live{partitions}: {engine}, CPU time per second"
            yield count(partitions), label, Figure(costs[total], "ms")
