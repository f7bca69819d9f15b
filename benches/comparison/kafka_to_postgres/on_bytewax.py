"""The jobs on Bytewax, with hand-written folds, and snapshots in SQLite."""

from __future__ import annotations

import json
import signal
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path

import bytewax.operators as op
import psycopg
from benches.comparison.kafka_to_postgres.job import UPSERT, UPSERT_TOTALS, Job
from benches.comparison.kafka_to_postgres.workload import DELAY_MS, SHAPES, WINDOW_MS, Event, Shape
from bytewax.connectors.kafka import KafkaSource, KafkaSourceMessage
from bytewax.dataflow import Dataflow
from bytewax.operators.windowing import EventClock, TumblingWindower, fold_window
from bytewax.outputs import DynamicSink, StatelessSinkPartition
from bytewax.recovery import RecoveryConfig, init_db_dir
from bytewax.run import cli_main

ZERO = datetime.fromtimestamp(0, UTC)
#: Bytewax's default length of an epoch.
SNAPSHOT_INTERVAL = timedelta(seconds=10)

#: The count, sum and maximum of a window.
State = tuple[int, int, int]


def run(job: Job) -> None:
    """Store the results until the process is killed."""
    flow = Dataflow("readings")
    messages = op.input("input", flow, KafkaSource([job.broker], [job.topic]))
    events = op.flat_map_batch("decode", messages, partial(_decode, SHAPES[job.shape]))
    # The system time stands still, as in a replay. Otherwise a slow batch or a restart would make records late.
    clock = EventClock(_moment, timedelta(milliseconds=DELAY_MS), now_getter=lambda: ZERO, to_system_utc=lambda _: None)
    windower = TumblingWindower(timedelta(milliseconds=WINDOW_MS), ZERO)
    windows = fold_window("fold", events, clock, windower, lambda: (0, 0, 0), _add, _merge, ordered=False)
    op.output("output", windows.down, _Sink(_Writer(job.url)))
    _run_with_snapshots(flow, job)


def run_totals(job: Job) -> None:
    """Store each running total. The input ends with the backlog, so that Bytewax takes a snapshot of the final states."""
    flow = Dataflow("totals")
    messages = op.input("input", flow, KafkaSource([job.broker], [job.topic], tail=False))
    totals = op.stateful_map("add", op.flat_map_batch("decode", messages, _decode_values), _add_to_total)
    writer = _TotalsWriter(job.url)
    op.output("output", totals, _Sink(writer))
    _run_with_snapshots(flow, job)
    signal.pause()  # The trial reads the CPU time of this process, and of the writer's backend.


def _run_with_snapshots(flow: Dataflow, job: Job) -> None:
    folder = Path(job.state_folder)
    if not any(folder.iterdir()):
        init_db_dir(folder, 1)
    cli_main(flow, epoch_interval=SNAPSHOT_INTERVAL, recovery_config=RecoveryConfig(folder))


def _decode(shape: Shape, messages: list[KafkaSourceMessage]) -> list[tuple[str, Event]]:
    """Return keyed events. Each key has its own watermark, so a marker becomes a heartbeat for each key of its partition."""
    events = []
    for message in messages:
        event = json.loads(message.value)
        if event["device"].startswith("last"):
            heartbeat = {"at": event["at"], "value": None}
            events += [(device, heartbeat) for device in shape.devices_in(message.partition)]
        else:
            events.append((event["device"], event))
    return events


def _decode_values(messages: list[KafkaSourceMessage]) -> list[tuple[str, tuple[int, int]]]:
    """Return the offset and the value of each reading, keyed by its device."""
    readings = [(message.offset, json.loads(message.value)) for message in messages]
    return [(reading["device"], (offset, reading["value"])) for offset, reading in readings]


def _add_to_total(total: int | None, reading: tuple[int, int]) -> tuple[int, tuple[int, int]]:
    offset, value = reading
    total = (total or 0) + value
    return total, (offset, total)


def _moment(event: Event) -> datetime:
    return datetime.fromtimestamp(event["at"] / 1000, UTC)


def _add(state: State, event: Event) -> State:
    value = event["value"]
    if value is None:
        return state
    n, total, top = state
    return n + 1, total + value, max(top, value)


def _merge(_first: State, _second: State) -> State:
    raise AssertionError("tumbling windows never merge")


class _Writer(StatelessSinkPartition):
    """Stores each batch with the statement of the hand-written loop, and skips windows that contain only heartbeats."""

    def __init__(self, url: str) -> None:
        self._database = psycopg.connect(url, autocommit=True)

    def write_batch(self, items: list[tuple[str, tuple[int, State]]]) -> None:
        rows = [(key, window * WINDOW_MS, n, total, top) for key, (window, (n, total, top)) in items if n > 0]
        if rows:
            self._database.execute(UPSERT, [list(column) for column in zip(*rows, strict=True)])


class _TotalsWriter(_Writer):
    """Stores each batch of running totals with one statement."""

    def write_batch(self, items: list[tuple[str, tuple[int, int]]]) -> None:
        rows = [(key, offset, total) for key, (offset, total) in items]
        if rows:
            self._database.execute(UPSERT_TOTALS, [list(column) for column in zip(*rows, strict=True)])


class _Sink(DynamicSink):
    """A sink for PostgreSQL and one worker. The package does not include such a sink."""

    def __init__(self, writer: _Writer) -> None:
        self._writer = writer

    def build(self, _step_id: str, _worker_index: int, _worker_count: int) -> _Writer:
        return self._writer
