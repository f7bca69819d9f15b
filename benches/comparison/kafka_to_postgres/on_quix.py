"""The job on Quix Streams, with its default checkpoints to RocksDB and a changelog topic."""

from typing import Any

from benches.comparison.kafka_to_postgres.job import TABLE, Job
from benches.comparison.kafka_to_postgres.workload import DELAY_MS, WINDOW_MS, Event
from quixstreams import Application, State, message_context
from quixstreams.dataframe.windows import Count, Max, Sum
from quixstreams.sinks.community.postgresql import PostgreSQLSink


def run(job: Job) -> None:
    """Store the results until the process is killed."""
    app = _application(job)
    # A message's key is its device, and its timestamp is its event time, so the defaults group it correctly.
    windows = app.dataframe(app.topic(job.topic)).tumbling_window(WINDOW_MS, grace_ms=DELAY_MS)
    closed = windows.agg(n=Count(), total=Sum("value"), top=Max("value")).final(closing_strategy="partition")
    closed.apply(_row, metadata=True).sink(_sink(job, ["key", "window_start"]))
    app.run()


def run_totals(job: Job) -> None:
    """Store each running total until the process is killed."""
    app = _application(job)
    app.dataframe(app.topic(job.topic)).apply(_add, stateful=True).sink(_sink(job, ["key", "position"]))
    app.run()


def _application(job: Job) -> Application:
    return Application(
        job.broker,
        consumer_group=job.name,
        # With the default fetch wait of 500 ms, each assigned partition delays the start by a second.
        consumer_extra_config={"group.instance.id": job.name, "fetch.wait.max.ms": 20},
        auto_offset_reset="earliest",
        state_dir=job.state_folder,
        loglevel="WARNING",
    )


def _sink(job: Job, primary_key: list[str]) -> PostgreSQLSink:
    return PostgreSQLSink(
        host=job.host,
        port=5432,
        dbname=job.name,
        user="postgres",
        password="",
        table_name=TABLE,
        schema_auto_update=False,
        primary_key_columns=primary_key,
        upsert_on_primary_key=True,
        include_metadata=False,
    )


def _add(reading: Event, state: State) -> dict[str, Any]:
    total = state.get("total", 0) + reading["value"]
    state.set("total", total)
    return {"key": reading["device"], "position": message_context().offset, "total": total}


def _row(window: dict[str, int], key: bytes, _timestamp: int, _headers: object) -> dict[str, Any]:
    return {
        "key": key.decode(),
        "window_start": window["start"],
        "n": window["n"],
        "total": window["total"],
        "top": window["top"],
    }
