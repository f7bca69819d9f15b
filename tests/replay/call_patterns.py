"""Ways in which a service calls others. Each public function handles a user's request in a ``reruns.Run``."""

from asyncio import FIRST_COMPLETED, Semaphore, create_task, gather, sleep, wait, wait_for
from contextlib import suppress

from .scenes import CLIENT, INTERNAL


def _work(usual_ms, slow_ms=0, slow_share=0.0):
    async def handler(request):
        random = request.random()
        ms = slow_ms if random.random() < slow_share else usual_ms
        await sleep(ms * random.uniform(0.99, 1.01))

    return handler


_query = _work(2, 80, 0.2)


async def _search(request):
    await request.call("db", _query)


async def _long_search(request):
    """Most of these requests include a slow query, so ``db`` costs more than ``search``."""
    for number in range(5):
        await request.call("db", _query, number)


async def _retry_after_timeout(attempt, timeout_ms, back_off_ms=0):
    with suppress(TimeoutError):
        await wait_for(attempt(1), timeout_ms)
        return
    await sleep(back_off_ms)
    await attempt(2)


async def sequential(request):
    await request.call("bank", _work(5, 15, 0.1))
    await request.call("search", _long_search)


async def fan_out(request):
    queries = [request.call("db", _query, number) for number in range(5)]
    await gather(request.call("bank", _work(30)), *queries)


async def recursive(request):
    async def coordinate(node):
        await gather(*(node.call("search", _query, number) for number in range(6)))

    await request.call("search", coordinate)


async def retries_as_calls(request):
    for number in range(request.random().randint(1, 3)):
        await request.call("search", _search, number)


async def retries_within_a_call(request):
    async def transport(call, service, handler):
        kind = call.random().choice([CLIENT, INTERNAL])
        for number in range(2):
            with call.child(kind, number) as attempt:
                await attempt.send(service, handler)

    await request.call("search", _long_search, transport=transport)


async def sidecar(request):
    async def transport(call, service, handler):
        await call.send(service, lambda proxy: proxy.send(service, handler))

    await request.call("search", _long_search, transport=transport)


async def gateway_without_a_server_span(request):
    async def transport(call, service, handler):
        with call.child(CLIENT, service="gateway") as forwarded:
            await forwarded.send(service, handler)

    await request.call("search", _long_search, transport=transport)


async def equal_shards(request):
    async def transport(call, service, handler):
        # The shards draw the same random numbers, so they are slow at the same time.
        await gather(call.send(service, handler), call.send(service, handler))

    async def shard(inner):
        await inner.call("db", _work(20, 34, 0.3))

    await request.call("search", shard, transport=transport)


async def background_task(request):
    await request.call("db", _query)
    return create_task(request.call("mail", _work(100, 1000, 0.2)))


async def streamed_response(request):
    await request.call("db", _query)
    stream = create_task(request.call("model", _work(30, 800, 0.2)))
    await sleep(6)
    request.end()
    await stream


async def call_within_a_stream(request):
    await request.call("db", _query, "before")
    request.end()
    await request.call("db", _query, "within")


async def pool(request):
    connections = Semaphore(3)

    async def query(number):
        async with connections:
            await request.call("db", _work(20, 60, 0.3), number)

    await gather(*map(query, range(12)))


async def back_off(request):
    await _retry_after_timeout(lambda number: request.call("db", _query, number), 20, back_off_ms=100)


async def timeout_between_calls(request):
    await _retry_after_timeout(lambda number: request.call("db", _work(20, 40, 0.2), number), 30)


async def cancelled_hedge(request):
    first = create_task(request.call("db", _work(20, 200, 0.2), 1))
    await wait([first], timeout=25)
    if not first.done():
        second = create_task(request.call("db", _work(20), 2))
        await wait([first, second], return_when=FIRST_COMPLETED)
        first.cancel()


async def independent_branches(request):
    async def branch(service, handler):
        for number in range(4):
            await request.call(service, handler, number)

    await gather(branch("db", _work(5, 30, 0.3)), branch("bank", _work(9)))


async def abandoned_call(request):
    await wait([create_task(request.call("db", _query))], timeout=40)


async def timeout_within_a_call(request):
    async def search(inner):
        await inner.call("db", _work(20, 200, 0.2))

    async def transport(call, service, handler):
        async def attempt(number):
            replica = handler if number == 1 else _work(20)
            with call.child(CLIENT, number) as span:
                await wait([create_task(span.send(service, replica))])

        await _retry_after_timeout(attempt, 30)

    await request.call("search", search, transport=transport)


async def unequal_shards(request):
    async def transport(call, service, handler):
        await gather(call.send(service, handler), call.send(service, _work(50)))

    await request.call("search", _search, transport=transport)
