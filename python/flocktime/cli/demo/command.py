"""``flocktime demo``: services with wrong clocks synchronise, and their events are judged by known causality."""

from __future__ import annotations

import argparse
import json
from functools import partial
from pathlib import Path
from typing import Final

from flocktime._backend import require_compiled_backend
from flocktime.cli._shared.console import CommandError, check_writable, number, require, wide_console

DESCRIPTION: Final = """\
Run five services, each with its own wrong clock, for about fifteen seconds.
The services synchronise and send each other requests. The demo then sorts their
events by wall clock and by flocktime timestamp, and counts the messages that
appear to be received before they were sent."""

EXPLANATION: Final = """\
what happens:
  1. The clocks synchronise. Four wall clocks are up to 200 ms off, one is an
     hour behind, and all run too fast or too slow. No service issues a
     timestamp before it is synchronised.
  2. Requests start, about 60 per second. Each request passes through four
     services in turn. Each message carries a timestamp in a header.
  3. One clock jumps to the year 2051. The other services report it as wrong and
     reject its timestamps. The service notices that no peer agrees with it, and
     becomes "degraded". docs/operations/runbook-wrong-clock.md explains how to recover.
  4. One service is restarted. It resumes after the last timestamp on its host
     page, and rejoins the flock.

  Each service consists of two real processes that share a clock through a host
  page. One of them is a flock member and corrects that clock. The wall clock
  and the oscillator are simulated, and a round takes 0.1 s instead of 1 s. Each
  step waits for the previous step, so a busy machine takes longer but passes
  the same checks. No process outlives the command, even if you kill it. macOS
  and Windows have no host pages, so each service is a single process there.

what is checked:
  order   A message is sent before it is received, and the events of a process
          happen in the order of its log. Neither fact depends on a clock. Every
          effect must have a greater timestamp than its causes, and all
          timestamps must be unique. A message is inverted by wall clock if its
          receive time is earlier than its send time. Rejected timestamps are
          counted separately, because they were not merged.
  clocks  In the second half of the run, all synchronised services must be
          within 2 ms of each other for 95 % of the time. They share the host's
          monotonic clock, so the skew is known to a few microseconds.
  names   All other services must report the service in 2051 and the service
          that is an hour behind as wrong, and those two must suspect their own
          clocks. No other service may be reported or suspect itself. Only
          timestamps from the service in 2051 may be rejected.

exit code:
  0      all checks passed
  1      a check failed, or a service failed before the checks could run
  2      wrong usage
  3      a missing extra, the pure-Python backend, or another failure
  128+n  stopped by signal n

fields of the JSON:
  seed, seconds      the command-line options
  requests           the number of external requests
  events             the number of send and receive events
  by_wall_clock      the number of messages checked ("judged") and "inverted" by
                     wall clock, and the largest inversion
  by_timestamp       the same by timestamp, including consecutive events
  contradictions     inverted and duplicate timestamps
  refused            rejected timestamps, by sender, receiver and error
  skew_us            the clock skew between the synchronised services: its 95th
                     percentile in the second half of the run
  runaway            the service whose clock jumped to 2051
  behind             the service that was an hour behind
  restarted          the service that was restarted
  services           for each service: its clock, the states of its flock
                     member, and the members that reported it as wrong
  course             a timeline of the run, in seconds since the start
  failures           a sentence for each failed check
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.epilog, parser.formatter_class = EXPLANATION, argparse.RawDescriptionHelpFormatter
    parser.add_argument(
        "--seconds",
        type=number(0, 600),
        default=10.0,
        help="minimum time to send requests for, 0 to 600 (default: 10)",
    )
    parser.add_argument("--seed", type=int, default=1, help="random seed for the clocks and requests (default: 1)")
    parser.add_argument("--json", action="store_true", help="print the result as JSON; progress goes to stderr")
    parser.add_argument(
        "--report", type=Path, metavar="FILE.html", help="write a self-contained HTML report with charts"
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
        console.out(f"The report is in {options.report.resolve()}", highlight=False)
    return 1 if failures(finished, order) else 0
