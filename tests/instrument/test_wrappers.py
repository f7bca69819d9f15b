"""Each patch works above and below a wrapper of another tool. ``test_agents.py`` runs real agents."""

from __future__ import annotations

import pytest

from tests.instrument.programs import run

PROGRAM = """
import asyncio, functools, http.client, logging, types
import aiohttp, fastapi, flask, httpx, requests, urllib3, wrapt
import flocktime
from tests.instrument.clocks import counted, standing
from tests.instrument.clients import CLIENTS

class Shop(flask.Flask): pass

METHODS = [
    *((urllib3.connection.HTTPConnection, name) for name in ("endheaders", "getresponse")),
    *((http.client.HTTPConnection, name) for name in ("putrequest", "putheader", "endheaders", "getresponse")),
    (httpx.HTTPTransport, "handle_request"), (httpx.AsyncHTTPTransport, "handle_async_request"),
    (aiohttp.ClientRequest, "send"), (aiohttp.ClientResponse, "start"),
    (Shop, "__call__"), (fastapi.FastAPI.__base__, "__call__"),
    (logging.Logger, "filter"), (logging.Logger, "handle"), (logging.StreamHandler, "format"),
]
seen = set()

def with_wrapt(owner, name):
    @wrapt.patch_function_wrapper(owner, name)
    def traced(wrapped, instance, args, kwargs):
        assert isinstance(instance, owner), (owner, name)
        seen.add((owner, name))
        return wrapped(*args, **kwargs)

def with_closure(owner, name):
    original = getattr(owner, name)
    def traced(*args, **kwargs):
        seen.add((owner, name))
        return original(*args, **kwargs)
    setattr(owner, name, traced)

clock = standing(max_drift=None)
steps = [lambda: flocktime.instrument(clock, prefix=True), lambda: [{wrap}(*each) for each in METHODS]]
for step in {arrange}(steps):
    step()

assert [client({url!r}) for client in CLIENTS] == [200] * 6
header = dict(flocktime=standing().now().to_hex())
assert Shop("shop").test_client().get("/", headers=header).headers["flocktime"]
client = httpx.AsyncClient(transport=httpx.ASGITransport(fastapi.FastAPI()))
assert asyncio.run(client.get("http://shop/", headers=header)).headers["flocktime"]
logging.warning("low on paper")
assert counted(clock) == dict(injected=8, adopted=8), counted(clock)
assert seen == set(METHODS), set(METHODS) - seen
"""


@pytest.mark.parametrize("arrange", ["list", "reversed"], ids=["below", "above"])
@pytest.mark.parametrize("wrap", ["with_wrapt", "with_closure"])
def test_both_tools_see_each_message(web_server, wrap, arrange) -> None:
    """That includes inherited methods, which the other tool copies to a subclass. No message is counted twice."""
    url = web_server("flask", "call") + "/ok"
    assert run(PROGRAM.format(wrap=wrap, arrange=arrange, url=url)).startswith("00000_")
