"""Another client of Redis, which pings until its input is closed. It answers each line of its input with all its pings."""

from __future__ import annotations

import json
import select
import sys
import time

from tests.redis_streams.server import connect

PAUSE_S = 0.001


def main(url: str) -> None:
    """Each ping is a pair of its Unix time and its duration in seconds."""
    client = connect(url)
    pings: list[tuple[float, float]] = []
    while True:
        began_s = time.time()
        client.ping()
        pings.append((began_s, time.time() - began_s))
        has_input, _, _ = select.select([sys.stdin], [], [], PAUSE_S)
        if has_input:
            if not sys.stdin.readline():
                return
            print(json.dumps({"pings": pings}), flush=True)


if __name__ == "__main__":
    main(sys.argv[1])
