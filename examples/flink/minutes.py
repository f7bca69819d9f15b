"""Keep the mean pressure per pump and minute in a Kafka topic, with a job on Apache Flink.

It reads messages such as {"pump": "north", "at": 1772366410000, "bar": 2.0} from the topic ``readings``, and writes to the topics
``minutes`` and ``minutes-asides``. ``docs/reference/sql-and-flink.md`` explains how to run it.
"""

import argparse
from pathlib import Path

from pyflink.common import Configuration
from pyflink.table import EnvironmentSettings, TableEnvironment

import flocktime.stream as fs
from flocktime.stream.flink import run_on_flink

# flocktime's own Kafka reader runs the same query.
READINGS = fs.Stream(time="at", unit="ms", max_delay=30)
MINUTES = READINGS.window(fs.Tumbling(60), by="pump").agg(bar=fs.mean("bar"))

SETTINGS = {
    "execution.checkpointing.interval": "10 s",
    "execution.checkpointing.incremental": "true",
    "state.backend.type": "rocksdb",
    "table.exec.state.ttl": "8 d",  # longer than the topic keeps messages
    "table.exec.mini-batch.enabled": "true",  # one update per window and batch, instead of one per record
    "table.exec.mini-batch.allow-latency": "1 s",
    "table.exec.mini-batch.size": "10000",
}


def connect(address: str, connector: Path, checkpoints: Path) -> TableEnvironment:
    """Return an environment that submits its jobs to the cluster at an address."""
    host, _, port = address.rpartition(":")
    cluster = {
        "execution.target": "remote",
        "rest.address": host,
        "rest.port": port,
        "parallelism.default": "2",
        "pipeline.jars": connector.absolute().as_uri(),
        "execution.checkpointing.dir": checkpoints.absolute().as_uri(),
    }
    configuration = Configuration()
    for key, value in (SETTINGS | cluster).items():
        configuration.set_string(key, value)
    settings = EnvironmentSettings.new_instance().in_streaming_mode().with_configuration(configuration)
    return TableEnvironment.create(settings.build())


def create_tables(flink: TableEnvironment, brokers: str) -> None:
    """Declare the three topics as tables."""
    # Flink's JSON format would fail on a malformed message. Here, its columns are NULL, so the message becomes an aside.
    flink.execute_sql(f"""
        CREATE TABLE records (
            message STRING,
            pump AS JSON_VALUE(message, '$.pump'),
            `at` AS TRY_CAST(JSON_VALUE(message, '$.at') AS BIGINT),
            bar AS TRY_CAST(JSON_VALUE(message, '$.bar') AS DOUBLE)
        ) WITH (
            'connector' = 'kafka', 'topic' = 'readings', 'properties.bootstrap.servers' = '{brokers}',
            'properties.group.id' = 'readings-flink', 'scan.startup.mode' = 'earliest-offset', 'format' = 'raw'
        )""")
    flink.execute_sql(f"""
        CREATE TABLE results (pump STRING, window_start BIGINT, bar DOUBLE, PRIMARY KEY (pump, window_start) NOT ENFORCED) WITH (
            'connector' = 'upsert-kafka', 'topic' = 'minutes', 'properties.bootstrap.servers' = '{brokers}',
            'key.format' = 'json', 'value.format' = 'json'
        )""")
    flink.execute_sql(f"""
        CREATE TABLE asides (`partition` INT, `offset` BIGINT, reason STRING) WITH (
            'connector' = 'kafka', 'topic' = 'minutes-asides', 'properties.bootstrap.servers' = '{brokers}',
            'format' = 'json'
        )""")


def main(arguments: list[str] | None = None) -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("connector", type=Path, help="the jar of flink-sql-connector-kafka")
    parser.add_argument("--kafka", required=True, metavar="HOST:PORT", help="the bootstrap servers")
    parser.add_argument("--flink", required=True, metavar="HOST:PORT", help="the REST address of the JobManager")
    parser.add_argument("--checkpoints", type=Path, default="checkpoints", help="a folder that all machines share")
    options = parser.parse_args(arguments)

    flink = connect(options.flink, options.connector, options.checkpoints)
    create_tables(flink, options.kafka)
    run_on_flink(MINUTES, flink)


if __name__ == "__main__":
    main()
