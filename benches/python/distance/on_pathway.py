"""The measured process of Pathway. It uses its own connectors and reducers, so no Python code runs per message."""

from __future__ import annotations

import pathway as pw
from benches.comparison.kafka_to_postgres.on_pathway import MAX_BACKLOG
from benches.python.distance import worker, workload


class Event(pw.Schema):
    """The fields of ``workload.Event``."""

    key: int
    at: int


def follow_kafka(address: str, database_port: str, name: str, state_folder: str) -> None:
    pw.set_license_key(None)
    pw.set_monitoring_config(server_endpoint=None)
    config = {"bootstrap.servers": address, "group.id": name, "auto.offset.reset": "earliest"}
    events = pw.io.kafka.read(config, name, schema=Event, format="json", name="events", max_backlog_size=MAX_BACKLOG)
    window = pw.temporal.tumbling(duration=workload.WINDOW_S * 1000)
    windows = events.windowby(events.at, window=window, instance=events.key)
    rows = windows.reduce(key=pw.this._pw_instance, window_end=pw.this._pw_window_end, n=pw.reducers.count())
    database = {"host": "127.0.0.1", "port": database_port, "user": "postgres", "sslmode": "disable"}
    pw.io.postgres.write(
        rows,
        database,
        name,
        output_table_type="snapshot",
        primary_key=[rows.key, rows.window_end],
        init_mode="create_if_not_exists",
    )
    persistence = pw.persistence.Config(pw.persistence.Backend.filesystem(state_folder))
    worker.note_event()  # No Python code sees the first message, so the time includes Pathway's start.
    pw.run(monitoring_level=pw.MonitoringLevel.NONE, persistence_config=persistence)


if __name__ == "__main__":
    worker.main(follow_kafka)
