"""One-way delays of messages between members whose OS clocks differ."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING

from tests.campaigns.common.figures import Table, quantile
from tests.campaigns.flock.cluster import MemberConfig, TestCluster, pause
from tests.campaigns.flock.rows.skew import settled

if TYPE_CHECKING:
    from tests.campaigns.flock.options import Options

__all__ = ["transit"]

#: The errors of the OS clocks. The first two members answer each other, and theirs are 194 ms apart.
OFFSETS_S, PPM = (-0.097, 0.097, 0.02, -0.05), (-40.0, 60.0, 0.0, 20.0)
MEDIAN_US, P99_US = 20.0, 100.0
LONGEST_PAUSE_S = 0.02


def transit(options: Options) -> Table:
    """One-way delays of messages between members whose OS clocks are 194 ms apart."""
    table = Table("transit", "one-way delays, OS clocks 194 ms apart", options.settings("settle_s", "seconds"))
    wrong_us, error_us, unknown = list[float](), list[float](), 0
    rng = options.random()
    with TestCluster() as cluster:
        clocks = enumerate(zip(OFFSETS_S, PPM, strict=True))
        cluster.start(*(MemberConfig(f"m{at}", *clock, round=options.round_s) for at, clock in clocks))
        cluster.connect()
        settled(cluster, options.settle_s)
        message, here, there = cluster.ask("m0", "send", to="m1"), "m0", "m1"
        end = time.monotonic() + options.seconds
        while time.monotonic() < end:
            pause(rng.uniform(0, LONGEST_PAUSE_S))
            answer = cluster.ask(there, "answer", headers=message["headers"])
            if answer["us"] is None:
                unknown += 1
            else:
                wrong_us.append(abs(answer["us"] - (answer["arrived_ns"] - message["sent_ns"]) / 1e3))
                error_us.append(answer["error_us"])
            message, here, there = answer, there, here
    table.add("error, p50", quantile(wrong_us, 50), "us", most=MEDIAN_US)
    table.add("error, p99", quantile(wrong_us, 99), "us", most=P99_US)
    table.add("stated error, p50", quantile(error_us, 50), "us")
    table.add("messages", len(wrong_us))
    table.add("messages with an unknown delay", unknown, most=0)
    outside = sum(wrong > error for wrong, error in zip(wrong_us, error_us, strict=True))
    table.add("messages whose error is larger than stated", outside, most=0)
    return table
