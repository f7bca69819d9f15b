"""Use the installed flocktime for a moment. Prints the time of ``now()`` divided by that of ``time.time_ns()``.

    python tools/release/try_wheel.py compiled|pure

The exit code is 1 if the backend is another one, or if the compiled one exceeds the bar of 1.0.
"""

import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from flocktime import BACKEND, Clock, EventBuffer
from flocktime.cli.bench import command as bench
from flocktime.cli.bench import timer

BAR = 1.0


def main(expected: str) -> None:
    if expected != BACKEND:
        sys.exit(f"the backend is {BACKEND}, not {expected}")
    merge_and_collect(Clock())
    if BACKEND == "compiled" and sys.platform == "linux":  # host pages need it
        with TemporaryDirectory() as folder:
            merge_and_collect(Clock.open(Path(folder) / "host.page"))
    ratio = speed()
    print(f"{ratio:.2f}")
    if BACKEND == "compiled" and ratio > BAR:
        sys.exit(
            f"now() takes {ratio:.2f} times as long as time.time_ns(); the bar is {BAR}. Without /sys it is slower."
        )


def merge_and_collect(clock: Clock) -> None:
    sent = Clock().now()
    received = clock.update(sent)
    with EventBuffer(16, clock=clock) as buffer:
        buffer.push("event")
        ((stored, event),) = buffer.drain()
    if not (sent < received < stored and event == "event"):
        sys.exit(f"out of order: {sent}, {received}, {stored}, {event}")


def speed() -> float:
    now = timer.Subject("now", bench.FLOCKTIME, timer.loop_of("clock.now()", clock=Clock()))
    measured = timer.measure([now, bench.TIME_NS], blocks=60, budget_s=60, seed=1)
    return measured.ratio(now, bench.TIME_NS).median


if __name__ == "__main__":
    main(sys.argv[1])
