"""The jobs of ``worker.py`` for a test, with a query that also stores late events.

On a busy machine, the test's producer may pause for longer than ``max_delay``. The benchmark's own query would drop those events.
"""

from benches.python.distance import worker, workload

import flocktime.stream as fs

if __name__ == "__main__":
    stream = fs.Stream(time="at", unit="ms", max_delay=workload.MAX_DELAY_S)
    workload.QUERY = stream.window(fs.Tumbling(workload.WINDOW_S), by="key", lateness=30).agg(n=fs.count())
    worker.main(worker.write_backlog, worker.write_live, worker.follow_redis, worker.follow_kafka)
