"""``flocktime demo``: services with wrong clocks synchronise, and their events are judged by known causality."""

from __future__ import annotations

import argparse
import json
from functools import partial
from pathlib import Path
from typing import Final

from flocktime._backend import require_compiled_backend
from flocktime.cli.console import CommandError, check_writable, number, require, wide_console

DESCRIPTION: Final = """\
Run five services for some fifteen seconds, each with its own wrong clock.
They synchronise and send each other requests. Then sort their events by wall
clock and by flocktime, and count the messages that are received before they
are sent."""

EXPLANATION: Final = """\
what happens:
  1. The clocks synchronise. Four wall clocks are up to 200 ms off, one is an
     hour behind, and all run at wrong rates. No service issues a timestamp
     before it is synchronised.
  2. Requests begin, some sixty a second. Each visits four services, one after
     the other. Each message has a timestamp in its header.
  3. One clock jumps to the year 2051. The other services call it wrong by name
     and refuse its timestamps. It notices that it is alone with its time, and
     is "degraded". docs/runbook-wrong-clock.md says what an operator does now.
  4. One service is stopped and started again. It continues after the last
     timestamp on its host page, and joins the flock.

  Each service is two real processes that share a clock on a host page. One of
  them is a member of the flock and steers this clock. The wall clock and the
  oscillator beneath it are artificial. A round of the flock takes 0.1 s instead
  of a second. Each step waits for the previous one, so a busy machine takes
  longer and is judged alike. No process outlives the command, even if it is
  killed. Where there are no host pages, as on macOS and Windows, each service
  is one process.

what is judged:
  order   A message was sent before it was received, and the events of a process
          happened in the order of its log. Both are known without any clock.
          The timestamp of an effect must be greater than that of each cause,
          and no two may be equal. A wall clock is wrong if it shows an earlier
          time for the receipt than for the sending. Refused timestamps are
          counted apart, because they were not merged.
  clocks  In the second half of the run, all synchronised services must be
          within 2 ms of each other, 95 % of the time. They share the monotonic
          clock of the host, so this is known to a few microseconds.
  names   All others must call the service in 2051 and the one that is an hour
          behind wrong, and these two must suspect their own clocks. This must
          happen to no other service. Only timestamps of the service in 2051 may
          be refused.

exit code:
  0      every promise was kept
  1      a promise was broken, or a service failed, and nothing was judged
  2      wrong usage
  3      a missing extra, the pure-Python backend, or another failure
  128+n  stopped by signal n

fields of the JSON:
  seed, seconds      the options
  requests, events   requests from outside; messages sent and received
  by_wall_clock      messages "judged" and "inverted", and the largest inversion
  by_timestamp       the same by timestamp, also for successive events
  contradictions     inverted and repeated timestamps
  refused            timestamps for each sender, receiver and error
  skew_us            distance of the two farthest synchronised services, 95 %
                     of the second half
  runaway, behind, restarted
                     the services in 2051, an hour behind, and started again
  services           the clock of each service, the states of its flock member,
                     and the members that called it wrong
  course             what happened, and how many seconds after the start
  failures           each broken promise, as a sentence
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.epilog, parser.formatter_class = EXPLANATION, argparse.RawDescriptionHelpFormatter
    parser.add_argument(
        "--seconds",
        type=number(0, 600),
        default=10.0,
        help="how long requests are sent at least, 0 to 600 (default: 10)",
    )
    parser.add_argument("--seed", type=int, default=1, help="determines the clocks and the requests (default: 1)")
    parser.add_argument(
        "--json", action="store_true", help="print the outcome as JSON; the progress is on standard error"
    )
    parser.add_argument(
        "--report", type=Path, metavar="FILE.html", help="write a report with charts, one file that loads no other"
    )


def run(options: argparse.Namespace) -> int:
    require_compiled_backend("The demonstration")
    require("rich", *(["matplotlib"] if options.report else []))
    from rich.console import Console

    from flocktime.cli.demo import summary
    from flocktime.cli.demo.plan import make_plan
    from flocktime.cli.demo.running import perform
    from flocktime.cli.demo.verdict import failures, judge_order

    check_writable("--report", options.report)
    console, plan = Console(stderr=True), make_plan(options.seed, options.seconds)
    finished = perform(plan, partial(summary.watch, console), partial(summary.show_latest, console))
    order = judge_order(finished.services.logs)
    if options.json:
        print(json.dumps(summary.as_dict(finished, order), indent=2))
    else:
        print()
        summary.show_tables(finished, order, wide_console())
        summary.show_verdict(finished, order, wide_console())
    if options.report:
        from flocktime.cli.demo.report import write_report

        try:
            write_report(finished, order, options.report)
        except OSError as error:
            raise CommandError(f"--report {options.report}: {error.strerror}") from None
    return 1 if failures(finished, order) else 0
