"""The clock, log and jobs of a sender or worker. Its arguments are the role, the roles with the recipe, and a job count.

Time advances only when a line is logged, so the order does not depend on how busy the machine is. The sender is 0.4 s ahead
at first, which tests jobs. Then the worker is 0.4 s ahead, which tests results.
"""

import json
import logging
import sys
from pathlib import Path

import flocktime
from tests.instrument.clocks import SKEW_US, START_US

ROLE, RECIPE_ROLES, COUNT = sys.argv[1:]
HAS_RECIPE = ROLE in RECIPE_ROLES
LOG = Path("events.log")
WORKER_IS_AHEAD = Path("worker-is-ahead")
KINDS = ["succeeds", "is_retried", "fails", "is_delayed", "succeeds"]


def wall_ns():
    time_us = START_US + LOG.stat().st_size // 10
    if ROLE == "sender":
        time_us += SKEW_US
    elif WORKER_IS_AHEAD.exists():
        time_us += 2 * SKEW_US
    return time_us * 1000


handler = logging.FileHandler(LOG)
handler.setFormatter(logging.Formatter("%(flocktime)s %(message)s"))
logger = logging.getLogger("events")
logger.addHandler(handler)
logger.propagate = False
clock = flocktime.instrument(flocktime.Clock(source=wall_ns))


def log(job, **details):
    logger.warning(json.dumps({"job": job, **details}))


def jobs():
    """Yield the name of each job, and log that it is sent."""
    for number in range(int(COUNT) + len(KINDS)):
        if number == int(COUNT):
            WORKER_IS_AHEAD.touch()
        job = f"{number}-{KINDS[number % len(KINDS)]}"
        log(job)
        yield job


def attempt(job, header=None):
    """Run a job once. ``header`` is the timestamp in its message."""
    log(job, header=header)
    is_first = not Path(job).exists()
    Path(job).touch()
    if job.endswith("fails") or (job.endswith("is_retried") and is_first):
        raise ValueError("out of paper")
    return "reserved"
