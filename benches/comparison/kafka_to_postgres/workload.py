"""The messages, and the rows that every engine must compute from them."""

from __future__ import annotations

from random import Random
from typing import Any, NamedTuple

PER_SECOND = 2000
WINDOW_MS = 10_000
DELAY_MS = 2000

#: The live shapes differ only in their number of partitions. Their messages are the steps of orders.
LIVE_PARTITIONS = {"live12": 12, "live48": 48, "live400": 400}
LIVE_PER_SECOND = 1000
STEPS = ["created", "paid", "packed", "shipped"]
GAP_MS = 5000

Event = dict[str, Any]
#: The count, sum and maximum, by key and window start.
Rows = dict[tuple[str, int], tuple[int, int, int]]
#: The total after each reading, by device.
Totals = dict[str, list[int]]


class Shape(NamedTuple):
    """The size of a topic. The device with the number ``n`` sends to the partition ``n % partitions``."""

    keys: int
    partitions: int

    def partition_of(self, event: Event) -> int:
        """Return the partition of a reading or marker."""
        return int(event["device"].rpartition("-")[2]) % self.partitions

    def devices_in(self, partition: int) -> list[str]:
        """Return the devices that send to a partition."""
        return [f"device-{key}" for key in range(partition, self.keys, self.partitions)]


SHAPES = {
    "usual": Shape(1000, 4),
    "tenfold": Shape(10_000, 40),
    "keys": Shape(100_000, 40),
    "partitions": Shape(100_000, 400),
}
#: In these shapes, the job is a running total for each device.
TOTAL_SHAPES = {"totals": Shape(1000, 4), "many_totals": Shape(100_000, 40)}


def make_readings(shape: Shape, count: int, first_ms: int) -> list[Event]:
    """Return readings of random devices, in event-time order."""
    chance = Random(1)
    readings = []
    for number in range(count):
        key = chance.randrange(shape.keys)
        reading = {
            "device": f"device-{key}",
            "at": first_ms + number * 1000 // PER_SECOND,
            "value": chance.randrange(1000),
            "site": f"site-{key % 30}",
            "status": "ok",
            "battery": 0.5,
        }
        readings.append(reading)
    return readings


def make_markers(shape: Shape, at_ms: int) -> list[Event]:
    """Return one message per partition that advances its event time. The rows of these markers are not compared."""
    return [{"device": f"last-{number}", "at": at_ms, "value": 0} for number in range(shape.partitions)]


def expected_rows(readings: list[Event]) -> Rows:
    """Aggregate the readings in tumbling windows."""
    rows: Rows = {}
    for reading in readings:
        at, value = reading["at"], reading["value"]
        place = reading["device"], at - at % WINDOW_MS
        n, total, top = rows.get(place, (0, 0, 0))
        rows[place] = n + 1, total + value, max(top, value)
    return rows


def expected_totals(readings: list[Event]) -> Totals:
    """Add up the values of each device."""
    totals: Totals = {}
    for reading in readings:
        earlier = totals.setdefault(reading["device"], [])
        previous = earlier[-1] if earlier else 0
        earlier.append(previous + reading["value"])
    return totals
