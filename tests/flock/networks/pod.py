"""A program that calls ``instrument()``, and compares its timestamps with the OS clock.

It answers each line of its standard input with what it has observed since its previous answer, as JSON.
"""

import json
import select
import sys
import time

import flocktime

PAUSE_S = 0.02


def distance_us(clock: flocktime.Clock) -> int:
    """Return how far a new timestamp is outside two readings of the OS clock. A pause between them adds no distance."""
    before_us = time.time_ns() // 1000
    physical_us = clock.now().physical_us
    after_us = time.time_ns() // 1000
    return max(before_us - physical_us, physical_us - after_us, 0)


def main() -> None:
    clock = flocktime.instrument()
    while True:
        worst_us = distance_us(clock)
        while not select.select([sys.stdin], [], [], PAUSE_S)[0]:
            worst_us = max(worst_us, distance_us(clock))
        if not sys.stdin.readline():
            return
        assert clock.page is not None
        print(json.dumps({"worst_us": worst_us, "discipline": clock.page.discipline}), flush=True)


if __name__ == "__main__":
    main()
