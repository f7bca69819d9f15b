"""A collector process of either version. Its argument is a JSON object with the arguments of ``collect``."""

import json
import os
import sys
from importlib import import_module
from unittest.mock import patch

import flocktime.stream as fs
from flocktime.stream.redis import Checkpoints, Lease
from tests.ledger.events import query

QUERY = query(fs.Tumbling(5), early=fs.Count(2))


def collect(database, source):
    """Follow until SIGTERM."""
    if "topic" in source:
        from flocktime.stream.kafka import results

        panes = results(QUERY, source["config"], source["topic"])
    else:
        from flocktime.stream.redis import results
        from tests.redis_streams.server import connect

        client = connect(source["url"], client_name=str(os.getpid()))
        chosen = import_module("tests.ledger.scanning").QUERY if source.get("is_scan") else QUERY
        panes = results(chosen, client, "events", name="ledger", retention=None)
    fs.Table(database, "results").follow(panes)


if __name__ == "__main__":
    # Shorter times let a short test contain several takeovers and checkpoints. The modules can differ between the versions.
    with (
        patch(f"{Lease.__module__}.LEASE_S", 2.0),
        patch(f"{Checkpoints.__module__}.SAVE_EVERY_S", 0.7),
        patch("flocktime.stream._table.progress.HEARTBEAT_S", 0.3),
    ):
        collect(**json.loads(sys.argv[1]))
