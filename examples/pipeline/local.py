"""The whole pipeline without a server: three services with wrong clocks, and a collector of their events.

Each service is a process, and calls the next service. Queues stand for the network. Flocks need the compiled backend.
"""

from __future__ import annotations

import multiprocessing
import random
import time
from concurrent.futures import ThreadPoolExecutor
from multiprocessing.connection import Connection
from multiprocessing.queues import Queue

import flocktime.stream as fs
from flocktime import EventBuffer, Flock, Timestamp
from flocktime.events import BufferClosed, BufferEmpty
from flocktime.order import Watermark, in_order
from flocktime.testing import SkewedSource

#: The error of each host's clock, in seconds. By these clocks, an order is billed before it is received.
SKEW = {"orders": 0.2, "stock": 0.05, "billing": -0.2}
VISITS = fs.Stream().window(fs.Session(2), by="user").agg(path=fs.collect("service"), ms=fs.sum("ms"))

#: A user, and the caller's timestamp.
Request = tuple[str, Timestamp | None] | None
#: What a service sends to the collector.
Message = tuple[Timestamp, object] | Watermark | None


def serve(
    name: str, discovery: Connection, requests: Queue[Request], next_service: Queue[Request], link: Queue[Message]
) -> None:
    """Record an event for each request, and pass the request on. ``None`` ends a queue."""
    with Flock("127.0.0.1:0", name=name, source=SkewedSource(SKEW[name]), round=0.1) as flock:
        discovery.send(flock.address)
        flock.set_peers(discovery.recv())
        flock.ready(timeout=60)
        discovery.send("ready")
        with ThreadPoolExecutor() as threads, EventBuffer(10_000, clock=flock.clock, overflow="block") as buffer:
            shipping = threads.submit(ship, buffer, link)
            for user, cause in iter(requests.get, None):
                if cause is not None:
                    flock.clock.update(cause)
                timestamp = buffer.push({"service": name, "user": user, "ms": random.randint(5, 50)})
                next_service.put((user, timestamp))
        next_service.put(None)
        shipping.result()


def ship(buffer: EventBuffer[object], link: Queue[Message]) -> None:
    """Send the buffer's events to the collector, and heartbeats while there are none."""
    while True:
        watermark = buffer.watermark  # Unlike clock.now(), this cannot overtake a buffered event.
        assert watermark is not None  # A buffer that stamps its events always has a watermark.
        try:
            link.put(buffer.pop(timeout=0.1))
        except BufferEmpty:
            link.put(Watermark(watermark))
        except BufferClosed:
            link.put(None)
            return


def visit(orders: Queue[Request]) -> None:
    """Send three requests. Heartbeats close their sessions while the services are idle."""
    for number in (1, 2, 3):
        orders.put((f"user-{number}", None))
        time.sleep(1.5)
    orders.put(None)


def main() -> None:
    calls: list[Queue[Request]] = [multiprocessing.Queue() for _ in range(len(SKEW) + 1)]
    links: list[Queue[Message]] = [multiprocessing.Queue(1000) for _ in SKEW]
    services = []
    for index, name in enumerate(SKEW):
        service, discovery = multiprocessing.Pipe()
        arguments = name, discovery, calls[index], calls[index + 1], links[index]
        multiprocessing.Process(target=serve, args=arguments, daemon=True).start()
        discovery.close()  # If the service fails to start, recv() raises instead of waiting.
        services.append(service)

    addresses = [service.recv() for service in services]
    for service in services:
        service.send(addresses)
    for service in services:
        service.recv()
    multiprocessing.Process(target=visit, args=(calls[0],), daemon=True).start()

    feeds = [iter(link.get, None) for link in links]
    for pane in VISITS.run(in_order(*feeds, max_wait=5, linger=0.02), aside=print):
        print(f"{pane.key}: {' -> '.join(pane.value['path'])}, {pane.value['ms']} ms")


if __name__ == "__main__":
    main()
