"""A process of a rolling upgrade. It uses only the public interface, so it runs with both versions.

Each line of its input is a JSON list with a method of ``Service`` and the arguments. It prints each result as a line of JSON.
"""

from __future__ import annotations

import json
import sys
import threading
from collections.abc import Iterator
from typing import Any

import flocktime.stream as fs
from flocktime import Clock, Flock, Timestamp
from flocktime.integrations.headers import extract, inject
from flocktime.order import Ordered, VersionVector
from flocktime.stream.redis import Writer, results
from flocktime.testing import ManualSource, SkewedSource
from tests.compatibility import scan_job
from tests.redis_streams.server import connect

ROUND_S = 0.1
QUERY = (
    fs.Stream(time="flocktime", max_delay=10, max_lead=5)
    .window(fs.Tumbling(60))
    .agg(steps=fs.collect("step"), versions=fs.distinct("version"), median=fs.quantile("step", 0.5))
)
#: The checkpoint of this query contains tuple keys and the classes of ``flocktime.order``.
ORDER_QUERY = (
    fs.Stream(time="flocktime", max_delay=10, max_lead=5)
    .window(fs.Tumbling(60), by=lambda event: ("shop", event["step"] % 2))
    .agg(
        events=fs.collect(lambda event: Ordered(Timestamp(event["step"]), event["step"], 0, False, None, ())),
        after=fs.first(lambda event: VersionVector({"steps": event["step"]})),
    )
)


class Service:
    """What a service does with a flock, a host page and Redis."""

    def start_flock(self, name: str, key: str, skew_s: float) -> str:
        self.flock = Flock("127.0.0.1:0", name=name, key=key, round=ROUND_S, source=SkewedSource(skew_s))
        return str(self.flock.address)

    def set_peers(self, addresses: list[str]) -> None:
        self.flock.set_peers(addresses)

    def states(self) -> list[str]:
        """The state of this member, and the state of each peer."""
        status = self.flock.status()
        return [status.state, *(peer.state for peer in status.peers)]

    def request(self, to: str) -> tuple[dict[str, str], str]:
        """The headers of a request, and their timestamp."""
        headers: dict[str, str] = {}
        return headers, inject(self.flock, headers, to=to).to_hex()

    def receive(self, headers: dict[str, str]) -> tuple[str, bool, str]:
        """The outcome, whether the flock has accepted its header, and the timestamp of the receive event."""
        self.received = extract(self.flock, headers)
        return self.received.outcome, self.received.flock_header is not None, self.received.timestamp.to_hex()

    def reply(self) -> tuple[dict[str, str], str]:
        """The headers of the reply to the latest request, and their timestamp."""
        headers: dict[str, str] = {}
        return headers, inject(self.flock, headers, reply_to=self.received).to_hex()

    def open_page(self, path: str, skew_s: float) -> None:
        self.clock = Clock.open(path, source=SkewedSource(skew_s))

    def discipline(self) -> str:
        return self.clock.page.discipline

    def now(self) -> str:
        return self.clock.now().to_hex()

    def push(self, url: str, time_ms: int, event: dict[str, Any]) -> None:
        with connect(url) as client:
            writer = Writer(client, "events", clock=Clock(source=ManualSource(1000 * time_ms)))
            writer.push(event)
            writer.flush(60)

    def collect(self, url: str) -> list[Any]:
        """The values of the panes up to the next bad entry."""
        return [pane.value for pane in _until_a_bad_entry(url)]

    def collect_order(self, url: str) -> list[Any]:
        """The keys and values of ``ORDER_QUERY`` up to the next bad entry. The keys and version vectors are a ``repr``."""
        panes = _until_a_bad_entry(url, ORDER_QUERY, classes=[Ordered, VersionVector])
        return sorted(
            [repr(pane.key), [each.event for each in pane.value["events"]], repr(pane.value["after"])] for pane in panes
        )

    def follow(self, url: str, database: str) -> None:
        """Store the panes up to the next bad entry."""
        fs.Table(database, "results").follow(_until_a_bad_entry(url))

    def collect_scan(self, url: str) -> list[Any]:
        """The keys and values of a scan's panes up to the next bad entry."""
        return [(pane.key, pane.value) for pane in _until_a_bad_entry(url, scan_job.QUERY, classes=scan_job.CLASSES)]

    def follow_scan(self, url: str, database: str) -> None:
        fs.Table(database, "results").follow(_until_a_bad_entry(url, scan_job.QUERY, classes=scan_job.CLASSES))


def _until_a_bad_entry(url: str, query: fs.Query = QUERY, **options: Any) -> Iterator[fs.Pane]:
    stop = threading.Event()
    return results(
        query, connect(url), "events", name="steps", retention=None, aside=lambda _: stop.set(), stop=stop, **options
    )


def main() -> None:
    service = Service()
    for line in sys.stdin:
        method, *arguments = json.loads(line)
        print(json.dumps(getattr(service, method)(*arguments)), flush=True)


if __name__ == "__main__":
    main()
