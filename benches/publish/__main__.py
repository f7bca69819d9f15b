"""Every figure of the manual's two pages of benchmarks, in one run that is recorded in ``benches/results``.

The command installs its interpreters and packages into ``.check/publish``, runs the jobs of ``plan.py``, and fills the tables of
the pages and the README. It then lists the figures that differ from the previous records. Run it on an idle machine.

Takes 40 min. Needs Linux, root, micromamba, Rust, PostgreSQL, redis-server, Java 25 and Maven.
"""

from __future__ import annotations

import argparse
import sys
import time
from datetime import UTC, datetime
from typing import TYPE_CHECKING

from benches.publish import environments
from benches.publish.plan import PAGES
from benches.publish.records import record_of
from tools.manual import figures
from tools.manual.figures.runs import Run

if TYPE_CHECKING:
    from collections.abc import Sequence


def main(arguments: Sequence[str] | None = None) -> int:
    """Measure and publish the pages. Returns the exit code: 2 if a benchmark could not run."""
    options = _parser().parse_args(arguments)
    pages = [options.page] if options.page else list(PAGES)
    moves: list[figures.Move] = []
    start_s = time.monotonic()
    try:
        for page in pages:
            environments.check_machine(page)
        for page in pages:
            _install(page)
        for page in pages:
            moves += _publish(page, _measure(page))
    except environments.PublishError as failure:
        print(failure, file=sys.stderr)
        return 2
    print(f"\nThe run took {(time.monotonic() - start_s) / 60:.1f} min.")
    print(f"{len(moves)} figures moved by over {figures.MOVE:.0%} since the previous run.", *moves, sep="\n")
    print("Check that the sentences of the pages and the README still match their tables.")
    return 1 if options.check and moves else 0


def _parser() -> argparse.ArgumentParser:
    """This is not ``command.parser``, because that module needs flocktime to be installed."""
    parser = argparse.ArgumentParser(prog="python -m benches publish", description=__doc__.partition("\n")[0])
    parser.add_argument("page", nargs="?", choices=PAGES, help="measure only this page, or only these sections")
    parser.add_argument("--check", action="store_true", help="exit with 1 if a figure has moved since the previous run")
    return parser


def _install(page: str) -> None:
    for environment in sorted({job.environment for job in PAGES[page].values()}):
        _say(f"install: Python {environment.name} and this tree")
        environments.install(environment)
    if page in ("state", "totals", "engines"):
        _say("install: Bytewax")
        environments.install_bytewax()
    if page in ("distance", "totals", "engines"):
        _say("install: Apache Kafka")
        environments.install_kafka()


def _measure(page: str) -> Run:
    run = Run(datetime.now(UTC).date().isoformat(), {})
    for name, job in PAGES[page].items():
        _say(f"{job.command}, on Python {job.environment.name}")
        run.records[name] = record_of(job.command, environments.output_of(job))
    return run


def _publish(page: str, run: Run) -> list[figures.Move]:
    """Replace the page's records and tables, and return the figures that have moved."""
    previous = Run.load(page)
    run.save(page)
    figures.write(page)
    return figures.moves(page, previous, run)


def _say(what: str) -> None:
    print(f"== {time.strftime('%H:%M:%S')} {what}", flush=True)
