"""The CPU time that flocktime adds to a message, beside packages that do the same kind of work.

Each call runs in interleaved blocks with its baseline, which is the same call without the library, and the difference counts.
Messages have ten other headers. Hooks and middlewares are called without a network.

Takes 15 s. Needs opentelemetry-api, asgi-correlation-id, uuid-utils, whenever, requests, pydantic.
"""

from __future__ import annotations

import asyncio
import sys
from contextlib import ExitStack
from dataclasses import dataclass
from statistics import median
from time import process_time
from typing import TYPE_CHECKING, Any

import pydantic
import requests
import uuid_utils.compat
import whenever
from asgi_correlation_id import CorrelationIdMiddleware
from benches.common.command import run
from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator
from tests.campaigns.common import timing
from tests.campaigns.common.figures import Table
from tests.campaigns.common.timing import Spread, Subject

from flocktime import BACKEND, Clock, EventBuffer, Flock
from flocktime.flock import new_key
from flocktime.integrations import asgi, wsgi
from flocktime.integrations.headers import extract, inject
from flocktime.integrations.requests import FlocktimeAdapter
from flocktime.web import EventFeed

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Callable, Iterable, Iterator, Sequence

    Call = Callable[[], object]
    #: Functions that put an item into a queue and wait for one. The baseline has such functions too, so their cost is subtracted.
    Ends = tuple[Call, Callable[[], Any]]

__all__ = ["measure"]

OTHERS = {f"x-header-{number}": "some value" for number in range(10)}
TRACEPARENT = f"00-{'12' * 16}-{'34' * 8}-01"
BUDGET_S = 15.0
#: The readers of a feed, the events that each receives in a turn, and the number of turns.
READERS, EVENTS, TURNS = 1_000, 10, 5


def _nothing() -> None:
    pass


def _call(steps: Iterable[object], call: Call) -> int:
    start = timing.clock_ns()
    for _ in steps:
        call()
    return timing.clock_ns() - start


@dataclass(frozen=True)
class Row:
    """A call of flocktime, the call of a peer, and the work that both contain anyway.

    Attributes:
        most: the limit for the ratio of both added times, on the compiled backend.
        loop: times a call.
    """

    name: str
    ours: Any
    peer_name: str
    peer: Any
    baseline: Any = _nothing
    most: float | None = None
    loop: Callable[..., int] = _call


def measure(*, seed: int, blocks: int) -> Table:
    """Measure the added time of each row, and its ratio to the peer's added time."""
    table = Table("message_cost", "time added to a message", {"backend": BACKEND, "blocks": blocks, "seed": seed})
    with ExitStack() as stack:
        rows = [*_headers(stack), *_middlewares(), _requests_adapter(), *_conversions(), _waiting()]
        subjects = [
            [Subject(row.name, "", row.loop, (call,)) for call in (row.ours, row.peer, row.baseline)] for row in rows
        ]
        measured = timing.measure(
            [one for three in subjects for one in three], blocks=blocks, budget_s=BUDGET_S, seed=seed
        )
    for row, (ours, peer, baseline) in zip(rows, subjects, strict=True):
        our_ns, peer_ns = (_added_ns(measured, subject, baseline) for subject in (ours, peer))
        table.add(row.name, our_ns, "ns")
        table.add(f"  relative to {row.peer_name}", our_ns / peer_ns, most=row.most if BACKEND == "compiled" else None)
    turns = [(asyncio.run(_feed_s()), asyncio.run(_queues_s())) for _ in range(TURNS)]
    table.add(f"EventFeed, for each of {READERS:,} readers", median(feed for feed, _ in turns) * 1e9, "ns")
    table.add("  relative to a queue for each", median(feed / queues for feed, queues in turns), most=5)
    table.remarks.append(f"loops of {measured.loop_s * 1e3:.2f} ms, {timing.TIMED_BY}")
    return table


def _added_ns(measured: timing.Measurement, subject: Subject, baseline: Subject) -> float:
    pairs = zip(measured.samples[subject], measured.samples[baseline], strict=True)
    return Spread.of([with_it - without for with_it, without in pairs]).median


def _message() -> dict[str, str]:
    return {**OTHERS, "flocktime": Clock().now().to_hex()}


def _headers(stack: ExitStack) -> Iterator[Row]:
    clock, message = Clock(), _message()
    clock.now()  # a clock that may still join another epoch is slightly slower
    w3c, traced = TraceContextTextMapPropagator(), {**OTHERS, "traceparent": TRACEPARENT}
    context = w3c.extract(traced)
    yield Row("extract", lambda: extract(clock, message), "traceparent", lambda: w3c.extract(traced), most=0.3)
    for name, ours, theirs, most in (("inject", OTHERS, OTHERS, 0.5), ("inject, replacing", message, traced, None)):
        yield Row(
            name,
            lambda ours=ours: inject(clock, ours.copy()),
            "traceparent",
            lambda theirs=theirs: w3c.inject(theirs.copy(), context),
            lambda ours=ours: ours.copy(),
            most,
        )

    def call(client: Any, server: Any) -> None:
        request, response = OTHERS.copy(), OTHERS.copy()
        inject(client, request, to="server")
        inject(server, response, reply_to=extract(server, request))
        extract(client, response)

    def traced_call() -> None:
        request, response = OTHERS.copy(), OTHERS.copy()
        w3c.inject(request, context)
        w3c.inject(response, w3c.extract(request))
        w3c.extract(response)

    def copies() -> object:
        return OTHERS.copy(), OTHERS.copy()

    other = Clock()
    yield Row("a call, there and back", lambda: call(clock, other), "traceparent", traced_call, copies)
    if BACKEND == "compiled":
        key = new_key(1)
        client, server = (stack.enter_context(Flock(name=name, key=key)) for name in ("client", "server"))
        yield Row("a signed call between flocks", lambda: call(client, server), "traceparent", traced_call, copies)


def _middlewares() -> Iterator[Row]:
    async def asgi_app(_scope: Any, _receive: Any, send: Any) -> None:
        await send({"type": "http.response.start", "status": 200, "headers": [(b"content-type", b"text/plain")]})
        await send({"type": "http.response.body", "body": b""})

    async def send(_message: Any) -> None:
        pass

    def asgi_call(app: Any, own: dict[str, str]) -> Call:
        """A request without an event loop, which would add its own time and noise."""
        headers = [(name.encode(), value.encode()) for name, value in own.items()]

        def call() -> None:
            try:
                app({"type": "http", "headers": headers}, None, send).send(None)
            except StopIteration:
                return
            raise RuntimeError("the application waits")

        return call

    ours, bare = asgi_call(asgi.FlocktimeMiddleware(asgi_app, Clock()), _message()), asgi_call(asgi_app, OTHERS)
    peer, with_id = CorrelationIdMiddleware(asgi_app), {**OTHERS, "x-request-id": uuid_utils.uuid4().hex}
    yield Row(
        "ASGI middleware", ours, "asgi-correlation-id, which creates an id", asgi_call(peer, _message()), bare, 0.5
    )
    yield Row("ASGI middleware", ours, "asgi-correlation-id, which receives an id", asgi_call(peer, with_id), bare)

    def wsgi_app(_environ: Any, start_response: Any) -> list[bytes]:
        start_response("200 OK", [("Content-Type", "text/plain")])
        return [b""]

    def start_response(_status: str, _headers: Any) -> None:
        pass

    environ = {f"HTTP_{name.upper().replace('-', '_')}": value for name, value in _message().items()}
    wrapped, w3c = wsgi.FlocktimeMiddleware(wsgi_app, Clock()), TraceContextTextMapPropagator()
    traced = {"traceparent": TRACEPARENT}
    yield Row(
        "WSGI middleware",
        lambda: wrapped(environ, start_response),
        "reading traceparent",
        lambda: (w3c.extract(traced), wsgi_app(environ, start_response)),
        lambda: wsgi_app(environ, start_response),
    )


def _requests_adapter() -> Row:
    response = requests.Response()
    response.headers.update(_message())

    class Answering(requests.adapters.BaseAdapter):
        def send(self, *_: Any, **__: Any) -> requests.Response:
            return response

    request = requests.Session().prepare_request(requests.Request("GET", "http://127.0.0.1/"))  # never sent
    bare, w3c = Answering(), TraceContextTextMapPropagator()
    ours, context = FlocktimeAdapter(bare, Clock()), w3c.extract({"traceparent": TRACEPARENT})

    def traced() -> None:
        copy = request.copy()
        w3c.inject(copy.headers, context)
        bare.send(copy)

    return Row(
        "requests adapter", lambda: ours.send(request), "sending traceparent", traced, lambda: bare.send(request)
    )


def _conversions() -> Iterator[Row]:
    clock, instant = Clock(), whenever.Instant.now()
    timestamp = clock.now()
    uuid7 = uuid_utils.uuid7
    yield Row("now().to_uuid()", lambda: clock.now().to_uuid(), "uuid_utils.uuid7()", lambda: uuid7(), most=1.1)  # noqa: PLW0108
    standard = uuid_utils.compat.uuid7  # Like ``to_uuid``, it returns a ``uuid.UUID``.
    yield Row(
        "now().to_uuid(), same type",
        lambda: clock.now().to_uuid(),
        "uuid_utils.compat.uuid7()",
        lambda: standard(),  # noqa: PLW0108
    )
    yield Row("str(ts)", lambda: str(timestamp), "str of a whenever.Instant", lambda: str(instant), most=1.25)
    untyped, stamped, with_uuid = pydantic.TypeAdapter(dict[str, Any]), {"at": timestamp}, {"at": timestamp.to_uuid()}
    yield Row(
        "pydantic, JSON of an untyped field",
        lambda: untyped.dump_json(stamped),
        "a UUID",
        lambda: untyped.dump_json(with_uuid),
    )


def _waiting() -> Row:
    def buffer() -> Ends:
        made = EventBuffer(16)
        return lambda: made.push(None), lambda: made.pop_async()  # noqa: PLW0108

    def queue() -> Ends:
        made = asyncio.Queue[None](16)
        return lambda: made.put_nowait(None), lambda: made.get()  # noqa: PLW0108

    def task_switch() -> Ends:
        return lambda: None, lambda: asyncio.sleep(0)

    return Row("pop_async that waits", buffer, "asyncio.Queue", queue, task_switch, loop=_hand_over)


def _hand_over(steps: Iterable[object], make: Callable[[], Ends]) -> int:
    """Time a task that puts one item after another, each while a second task waits for it."""
    put, get = make()
    count = len(list(steps))

    async def consume() -> None:
        for _ in range(count):
            await get()

    async def produce() -> int:
        consumer = asyncio.create_task(consume())
        start = timing.clock_ns()
        for _ in range(count):
            await asyncio.sleep(0)
            put()
        await consumer
        return timing.clock_ns() - start

    return asyncio.run(produce())


async def _feed_s() -> float:
    feed, clock = EventFeed(), Clock()
    return await _delivery_s(
        lambda: feed.publish([(clock.now(), "paid")]), [feed.stream({}, {}) for _ in range(READERS)]
    )


async def _queues_s() -> float:
    queues = [asyncio.Queue[bytes]() for _ in range(READERS)]

    def publish() -> None:
        for queue in queues:
            queue.put_nowait(b"data: paid\n\n")

    async def body(queue: asyncio.Queue[bytes]) -> AsyncIterator[bytes]:
        while True:
            yield await queue.get()

    return await _delivery_s(publish, [body(queue) for queue in queues])


async def _delivery_s(publish: Call, bodies: list[AsyncIterator[bytes]]) -> float:
    """The CPU seconds to deliver an event to one of the readers, which all wait for it."""
    received = 0

    async def read(body: AsyncIterator[bytes]) -> None:
        nonlocal received
        async for chunk in body:
            received += chunk.count(b"paid")

    readers = [asyncio.create_task(read(body)) for body in bodies]
    await asyncio.sleep(0)
    start = process_time()
    for published in range(1, EVENTS + 1):
        publish()
        while received < published * len(readers):
            await asyncio.sleep(0)
        for _ in range(3):  # A live reader is waiting again before the next event arrives.
            await asyncio.sleep(0)
    seconds = process_time() - start
    for reader in readers:
        reader.cancel()
    return seconds / received


def main(arguments: Sequence[str] | None = None) -> int:
    """Measure and print all rows. Returns the exit code."""
    return run("message_cost", __doc__, measure, arguments, blocks=150, seed=1)


if __name__ == "__main__":
    sys.exit(main())
