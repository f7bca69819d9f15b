"""A Celery application as a program: ``ROLE BROKER BACKEND``. The role is that of a worker, or of a caller.

The clock of the worker ``ahead`` is 100 s ahead, within a large limit, so that the speed of the machine does not matter. A caller
prints timestamps, of which the last one comes after all others.
"""

from __future__ import annotations

import sys

from celery import Celery, chord, group

from flocktime import Clock
from flocktime.integrations.celery import connect
from flocktime.testing import SkewedSource

role, broker, backend = sys.argv[1:]
app = Celery("report", broker=broker, backend=backend)
clock = Clock(source=SkewedSource(100 if role == "ahead" else 0), max_drift=200)
connect(clock)


@app.task(name="part")
def part() -> str:
    return str(clock.now())


@app.task(name="total")
def total(parts: list[str]) -> list[str]:
    return [*parts, str(clock.now())]


if role == "get":
    print(part.apply_async(queue="ahead").get(interval=0.05), clock.now())
elif role == "group":
    print(*group(part.s().set(queue="ahead") for _ in range(2))().get(interval=0.05), clock.now())
elif role == "chord":
    result = chord(part.s().set(queue=queue) for queue in ("ahead", "right"))(total.s().set(queue="right"))
    result.parent.results[0].get(interval=0.05)
    print("the first part has ended", flush=True)
    print(*result.get(interval=0.05))
else:
    quiet = ["--without-gossip", "--without-mingle", "--without-heartbeat"]
    app.worker_main(["--quiet", "worker", "--pool=solo", f"--queues={role}", *quiet])
