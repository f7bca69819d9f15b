"""The job on Pathway, with its own connectors and reducers, so that no Python code runs per message of a backlog."""

import pathway as pw
from benches.comparison.kafka_to_postgres.job import TABLE, Job
from benches.comparison.kafka_to_postgres.workload import GAP_MS, WINDOW_MS

#: Pathway advises a limit of up to some tens of thousands of messages for a source that can have a backlog.
MAX_BACKLOG = 50_000


class Reading(pw.Schema):
    """The fields that the query reads."""

    device: str
    at: int
    value: int


class Step(pw.Schema):
    """The fields that the live query reads."""

    flocktime: str
    at: int
    order: int
    step: str


def run(job: Job) -> None:
    """Store the results until the process is killed."""
    readings = _read(job, Reading)
    # A cutoff would apply to all partitions together, and drop the backlog of the partitions that are read last.
    windows = readings.windowby(readings.at, window=pw.temporal.tumbling(duration=WINDOW_MS), instance=readings.device)
    rows = windows.reduce(
        key=pw.this._pw_instance,
        window_start=pw.this._pw_window_start,
        n=pw.reducers.count(),
        total=pw.reducers.sum(pw.this.value),
        top=pw.reducers.max(pw.this.value),
    )
    _store(job, rows, [rows.key, rows.window_start])


def run_live(job: Job) -> None:
    """Store the sessions until the process is killed. A Python function joins the sorted steps of each changed session."""
    steps = _read(job, Step)
    sessions = steps.windowby(steps.at, window=pw.temporal.session(max_gap=GAP_MS), instance=steps.order)
    paths = sessions.reduce(
        key=pw.this._pw_instance,
        window_start=pw.this._pw_window_start,
        steps=pw.reducers.sorted_tuple(pw.make_tuple(pw.this.flocktime, pw.this.step)),
    )
    rows = paths.with_columns(steps=pw.apply_with_type(_joined, str, pw.this.steps))
    _store(job, rows, [rows.key])


def _joined(steps: tuple[tuple[str, str], ...]) -> str:
    return " ".join(step for _, step in steps)


def _read(job: Job, schema: type[pw.Schema]) -> pw.Table:
    pw.set_license_key(None)
    pw.set_monitoring_config(server_endpoint=None)
    config = job.consumer_config | {"auto.offset.reset": "earliest"}
    return pw.io.kafka.read(
        config, job.topic, schema=schema, format="json", name="readings", max_backlog_size=MAX_BACKLOG
    )


def _store(job: Job, rows: pw.Table, primary_key: list[pw.ColumnReference]) -> None:
    database = {"host": job.host, "user": "postgres", "dbname": job.name}
    pw.io.postgres.write(rows, database, TABLE, output_table_type="snapshot", primary_key=primary_key)
    persistence = pw.persistence.Config(pw.persistence.Backend.filesystem(job.state_folder))
    pw.run(monitoring_level=pw.MonitoringLevel.NONE, persistence_config=persistence)
