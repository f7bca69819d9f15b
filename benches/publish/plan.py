"""The benchmarks whose figures the manual publishes, and the environments in which they run."""

from __future__ import annotations

from typing import NamedTuple

__all__ = ["BYTEWAX", "PAGES", "Environment", "Job", "published"]


class Environment(NamedTuple):
    """An interpreter from conda-forge, which builds CPython with profile-guided optimisation, and its packages.

    Attributes:
        requirements: files in ``benches/``, which are installed one after the other.
    """

    name: str
    from_conda: tuple[str, ...]
    requirements: tuple[str, ...]


class Job(NamedTuple):
    """A command that prints its figures as JSON.

    Attributes:
        command: the arguments of ``python -m``, without ``--json``.
    """

    environment: Environment
    command: str


#: c-uuid-v7 has no wheels for Python 3.15.
GIL = Environment("3.14", ("python=3.14", "python-gil"), ("publish/requirements.txt",))
FREE_THREADED = Environment("3.14t", ("python=3.14", "python-freethreading"), ("comparison/requirements.txt",))
#: Pathway needs a version of PyArrow that has no wheels for Python 3.15.
ENGINES = Environment("3.14-engines", GIL.from_conda, ("comparison/engines.txt", "comparison/engines-kafka.txt"))
#: Bytewax has no wheels for a later Python. No job runs here, but the jobs of ``ENGINES`` start Bytewax's processes here.
BYTEWAX = Environment("3.12-bytewax", ("python=3.12",), ("comparison/bytewax.txt", "comparison/engines-kafka.txt"))

#: The jobs of each page, by the name under which the tables in ``tools/manual/figures`` find their records.
PAGES = {
    "conditions": {
        "threads": Job(FREE_THREADED, "benches buffer_threads"),  # It is first, because it fails on a busy machine.
        "pauses": Job(GIL, "benches pauses"),
    },
    "parts": {
        "calls": Job(GIL, "flocktime bench --blocks 120 --seconds 20"),
        "calls without the GIL": Job(FREE_THREADED, "flocktime bench --blocks 120 --seconds 20"),
        "clocks": Job(GIL, "benches ratios"),
        "clocks without the GIL": Job(FREE_THREADED, "benches ratios"),
        "requests": Job(GIL, "benches instrument_cost --blocks 80"),
        "messages": Job(GIL, "benches message_cost"),
        "buffer": Job(GIL, "benches buffer_speed"),
        "buffer without the GIL": Job(FREE_THREADED, "benches buffer_speed"),
        "crates": Job(GIL, "benches rust --blocks 11 --items 100000 --seconds 1"),
        "causal": Job(GIL, "benches causal_speed"),
        "windows": Job(GIL, "benches stream_speed --events 100000 --turns 11"),
        "pipeline": Job(GIL, "benches pipeline --parts full,live"),
        "redis": Job(GIL, "benches redis_speed --parts slow,full --events 20000"),
        "collector": Job(GIL, "benches collector_speed --events 50000"),
        "loopback": Job(GIL, "benches flock loopback --settle 30 --seconds 30"),
        "relay": Job(GIL, "benches flock relay --settle 30 --seconds 30"),
        "headers": Job(GIL, "benches flock headers --settle 30 --seconds 30"),
    },
    "distance": {
        "distance": Job(GIL, "benches distance"),
        "200 partitions": Job(
            GIL, "benches distance --parts kafka200 --rtts 0,100 --loads live --seconds 20 --limit 30"
        ),
        "pathway": Job(
            ENGINES, "benches distance --parts kafka,pathway --rtts 100 --loads backlog --rows 240000 --limit 60"
        ),
        "at rest": Job(GIL, "benches at_rest"),
    },
    "state": {"scan": Job(ENGINES, "benches comparison.scan")},
    "totals": {
        "totals": Job(ENGINES, "benches comparison.kafka_to_postgres --shapes totals,many_totals"),
    },
    "engines": {
        "windows": Job(ENGINES, "benches comparison.stream"),
        "nexmark": Job(ENGINES, "benches comparison.nexmark --turns 5"),
        "joins": Job(ENGINES, "benches comparison.shop --parts process,kafka --seconds 15"),
        "all engines": Job(ENGINES, "benches comparison.kafka_to_postgres --shapes tenfold"),
        "shapes": Job(
            ENGINES,
            "benches comparison.kafka_to_postgres --engines loop,flocktime,pathway --restarts 0 "
            "--shapes usual,keys,partitions,live12,live400",
        ),
    },
}


def published() -> set[str]:
    """Return the benchmarks that the jobs run, by their names in the list of ``python -m benches``."""
    commands = [job.command.split() for jobs in PAGES.values() for job in jobs.values()]
    return {name for module, name, *_ in commands if module == "benches"}
