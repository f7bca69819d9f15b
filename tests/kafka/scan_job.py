"""A job that follows a topic with a scan that has timers. Its argument is ``Settings`` as JSON."""

import json
import logging
import sys

import flocktime.stream as fs
from flocktime.stream.kafka import results
from flocktime.stream.kafka._scanning import lease
from tests.kafka_fake.timed_scan import timed_scan

if __name__ == "__main__":
    logging.basicConfig(level="INFO", format="%(asctime)s %(message)s")
    lease.LEASE_S = 6  # A test waits for this long after each kill.
    settings = json.loads(sys.argv[1])
    with fs.Table(settings["database"], settings["table"]) as table:
        table.follow(results(timed_scan(), settings["config"], settings["topic"]))
