"""Estimate the 95th percentile of the latency per path and minute, from a histogram that Apache Flink counts.

The estimate is at most 2 % above the smallest latency that 95 % of the requests do not exceed. ``quantile`` interpolates between
two latencies instead, so its result can differ more in a small window.
``docs/reference/sql-and-flink.md`` explains how to run this.
"""

import argparse
from collections import defaultdict

from from_file import NOON, connect, run_job

import flocktime.stream as fs

STREAM = fs.Stream(time="at", arrival="received", unit="s", max_delay=30)
HISTOGRAM = STREAM.window(fs.Tumbling(60), by="bucket").agg(ms=fs.max("ms"), n=fs.count())

# A query has one key, so this column combines the path with the bucket's number, as in "/cart 346". Zero has no logarithm.
BUCKET = "`path` || ' ' || CAST(CAST(CEIL(LOG(1.02, GREATEST(ms, 0.001))) AS INT) AS STRING)"
REQUEST = "`path` STRING, `at` BIGINT, received BIGINT, ms DOUBLE"
TABLES = {
    "records": f"{REQUEST}, bucket AS {BUCKET}",
    "results": "bucket STRING, window_start BIGINT, ms DOUBLE, n BIGINT",
    "asides": f"{REQUEST}, bucket STRING, event_time TIMESTAMP(3), reason STRING",
}

# Ten requests per second for two minutes, with latencies that rise from 0 to 1,199 ms.
REQUESTS = [("/cart", NOON + number // 10, NOON + number // 10 + 1, number) for number in range(1200)]


def p95(counts: dict[float, int]) -> float:
    """Return the latency at which the running count of a histogram reaches 95 %."""
    remaining = 0.95 * sum(counts.values())
    for ms in sorted(counts):
        remaining -= counts[ms]
        if remaining <= 0:
            break
    return ms


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--flink", required=True, metavar="HOST:PORT", help="the REST address of the JobManager")
    results, asides = run_job(connect(parser.parse_args().flink), HISTOGRAM, TABLES, REQUESTS)

    histograms = defaultdict(dict)
    for bucket, start, ms, n in results:
        path, _, _ = bucket.rpartition(" ")
        histograms[path, int(start)][float(ms)] = int(n)
    for (path, start), counts in sorted(histograms.items()):
        print(path, start, p95(counts))
    for row in asides:
        print("aside", *row)


if __name__ == "__main__":
    main()
