"""A clock for clients whose hybrid logical clock consists of milliseconds, a 16-bit counter and a device id.

The time source returns whole milliseconds. The clock therefore counts its events from the start of each millisecond, and its
timestamps convert exactly. Do not merge ordinary timestamps into this clock. Store and compare the clients' own text, because
their device ids break ties, and do not fit into a node id.
"""

import time

from flocktime import Clock, Timestamp

coarse = Clock(source=lambda: time.time_ns() // 1_000_000 * 1_000_000, max_drift=300)


def merge(milliseconds: int, counter: int) -> None:
    """Merge the timestamp of a client."""
    carry, logical = divmod(counter, 4096)
    coarse.update(Timestamp(milliseconds * 1000 + carry, logical))


def now() -> tuple[int, int]:
    """Issue a timestamp for the clients, as milliseconds and a counter."""
    timestamp = coarse.now()
    milliseconds, carry = divmod(timestamp.physical_us, 1000)
    counter = carry * 4096 + timestamp.logical
    if counter > 0xFFFF:  # too large for the clients, so continue in the next millisecond
        merge(milliseconds + 1, 0)
        return now()
    return milliseconds, counter


if __name__ == "__main__":
    from_phone = (now()[0] + 60_000, 0xFFFF)  # a minute ahead, with a full counter
    merge(*from_phone)
    assert from_phone < now() < now()
