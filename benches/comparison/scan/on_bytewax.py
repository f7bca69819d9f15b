"""The jobs on Bytewax's ``stateful_map``."""

from __future__ import annotations

from datetime import timedelta
from operator import itemgetter
from typing import Any

import bytewax.operators as op
from benches.comparison.scan.workload import JOBS, Event
from bytewax.dataflow import Dataflow
from bytewax.testing import TestingSink, TestingSource, run_main


def run(job: str, events: list[Event]) -> list[Any]:
    flow = Dataflow("scan")
    keyed = op.key_on("key", op.input("events", flow, TestingSource(events, batch_size=1000)), itemgetter("key"))
    outputs: list[Any] = []
    op.output("outputs", op.stateful_map("state", keyed, JOBS[job]), TestingSink(outputs))
    run_main(flow, epoch_interval=timedelta(days=1))  # Bytewax takes a snapshot per epoch, and flocktime takes none.
    return outputs
