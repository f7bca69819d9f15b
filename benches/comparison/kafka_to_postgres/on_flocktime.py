"""The job on flocktime."""

import confluent_kafka  # noqa: F401  # flocktime imports its drivers at first use, and imports are not measured.
import psycopg  # noqa: F401
from benches.comparison.kafka_to_postgres.job import TABLE, Job
from benches.comparison.kafka_to_postgres.workload import DELAY_MS, GAP_MS, WINDOW_MS, Event

import flocktime.stream as fs
from flocktime.stream.kafka import results


def run(job: Job) -> None:
    """Store the results until the process is killed."""
    stream = fs.Stream(time="at", unit="ms", max_delay=DELAY_MS / 1000)
    windows = stream.window(fs.Tumbling(WINDOW_MS / 1000), by="device")
    query = windows.agg(n=fs.count(), total=fs.sum("value"), top=fs.max("value"))
    fs.Table(job.url, TABLE).follow(results(query, job.consumer_config, job.topic))


def run_live(job: Job) -> None:
    """Run the session query of the Kafka guide until the process is killed."""
    stream = fs.Stream(time="flocktime", max_delay=DELAY_MS / 1000).filter(lambda event: "order" in event)
    sessions = stream.window(fs.Session(GAP_MS / 1000), by="order", lateness=300, late=fs.Every(1))
    query = sessions.agg(steps=fs.collect("step"))
    fs.Table(job.url, TABLE).follow(results(query, job.consumer_config, job.topic))


def run_totals(job: Job) -> None:
    """Store each running total until the process is killed."""
    stream = fs.Stream(time="at", unit="ms", max_delay=DELAY_MS / 1000)
    query = stream.scan(_add, by="device", initial=0, expire=None)
    fs.Table(job.url, TABLE).follow(results(query, job.consumer_config, job.topic))


def _add(total: int, reading: Event) -> tuple[int, int]:
    total += reading["value"]
    return total, total
