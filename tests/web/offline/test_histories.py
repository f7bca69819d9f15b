"""The example's server and client in seeded histories, in simulated time. ``histories.js`` contains the checks."""

from __future__ import annotations

import asyncio
import json
import shutil
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from importlib.resources import files
from importlib.util import module_from_spec, spec_from_file_location
from pathlib import Path

import httpx
import pytest
from fastapi import Response
from sqlalchemy import select, text
from sqlalchemy.orm import Session

import flocktime
from flocktime.integrations.asgi import FlocktimeMiddleware
from tests.reach import sometimes
from tests.repository import ROOT
from tests.waiting import until
from tests.web.node import NODE, has_node

EXAMPLE = ROOT / "examples/offline"
#: A few histories reach these outcomes. A campaign must also reach the rare outcomes, such as copied storage.
COMMON_OUTCOMES = [
    "repeated uploads",
    "pruned receipts",
    "full pages",
    "unstorable edits",
    "nonsense",
    "reloads",
    "restarts",
]

pytestmark = pytest.mark.skipif(not has_node(), reason="there is no Node 26 or newer")


class Server:
    """The example's server. Its pages have two cells, and a restart keeps only the database."""

    def __init__(self, tables, monkeypatch):
        self.tables = tables
        self.code = compile((EXAMPLE / "server.py").read_text(), "server.py", "exec", dont_inherit=True)
        self.now_us = 0
        monkeypatch.setattr(flocktime, "instrument", lambda: self.clock)

    def start(self, order):
        self.clock = flocktime.Clock(source=lambda: (self.now_us + order["skewUs"]) * 1000, epoch=order["epoch"])
        self.namespace = {"__name__": "server"}
        exec(self.code, self.namespace)
        self.namespace["PAGE_SIZE"] = 2
        self.namespace["SESSIONS"]["secret"] = order["user"]
        with Session(self.tables.engine) as db, db.begin():
            db.merge(self.tables.User(name=order["user"]))
        # instrument() adds this middleware. It trusts a private address most, so the clients have such an address.
        app = FlocktimeMiddleware(self.namespace["app"], self.clock, private_only=True)
        self.transport = httpx.ASGITransport(app, client=("10.0.0.9", 1))

    async def post(self, order):
        headers = order["headers"] | {"cookie": "session=secret"}
        request = httpx.Request("POST", "http://notes/sync", content=order["body"], headers=headers)
        response = await self.transport.handle_async_request(request)
        await response.aread()
        with Session(self.tables.engine) as db:
            cells = db.scalars(select(self.tables.Cell).filter_by(user=order["user"]).order_by("key")).all()
            receipts = db.scalars(select(self.tables.Receipt).filter_by(user=order["user"])).all()
        return {
            "status": response.status_code,
            "headers": dict(response.headers),
            "body": response.text,
            "cells": {each.key: {"value": each.value, "at": str(each.at)} for each in cells},
            "receipts": [{"key": each.key, "series": str(each.series), "sent": str(each.sent)} for each in receipts],
            "aheadMs": self.clock.ahead_by.total_seconds() * 1000,
            "epoch": self.clock.epoch,
        }

    async def serve(self, node):
        """Answer the orders of ``histories.js``, and return its result."""
        while (order := json.loads(node.stdout.readline()))["do"] != "end":
            self.now_us = order["us"]
            answer = self.start(order) if order["do"] == "start" else await self.post(order)
            print(json.dumps(answer), file=node.stdin, flush=True)
        return order


@pytest.fixture(params=["sqlite", "postgresql"])
def server(request, tmp_path, monkeypatch):
    url = f"sqlite:///{tmp_path}/notes.db"
    if request.param == "postgresql":
        url = f"postgresql+psycopg://postgres@/postgres?host={request.getfixturevalue('postgres')}"
    monkeypatch.setenv("DATABASE", url)
    spec = spec_from_file_location("tables", EXAMPLE / "tables.py")
    tables = module_from_spec(spec)
    monkeypatch.setitem(sys.modules, "tables", tables)
    spec.loader.exec_module(tables)
    yield Server(tables, monkeypatch)
    tables.Base.metadata.drop_all(tables.engine)
    tables.engine.dispose()


@pytest.fixture
def client_folder(tmp_path):
    """A folder with the example's client. Its uploads have four edits."""
    store = (EXAMPLE / "store.js").read_text()
    assert "BATCH_SIZE = 25" in store
    (tmp_path / "store.js").write_text(store.replace("BATCH_SIZE = 25", "BATCH_SIZE = 4"))
    (tmp_path / "flocktime.js").write_bytes((files("flocktime.web") / "flocktime.js").read_bytes())
    (tmp_path / "package.json").write_text('{"type": "module"}')
    return tmp_path


def test_histories(server, client_folder, seed, campaign):
    """All clients converge, no edit loses to an edit that it has seen, a retry changes nothing, no future timestamp is stored,
    the server's epoch stays, and a rejected edit is reported and blocks nothing.
    """
    shutil.copy(Path(__file__).with_name("histories.js"), client_folder)
    command = [NODE, "histories.js", str(seed), "200" if campaign else "3"]
    with subprocess.Popen(command, cwd=client_folder, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as node:
        result = asyncio.run(server.serve(node))
    print(result["counts"])
    assert result["violations"] == {}, "each broken promise is shown with the first seed that breaks it"
    for outcome in result["counts"] if campaign else COMMON_OUTCOMES:
        sometimes(result["counts"].get(outcome), outcome)


def test_stale_response(client_folder):
    """A response that another sync has overtaken does not bring an older value back."""
    script = shutil.copy(Path(__file__).with_name("stale_response.js"), client_folder)
    assert subprocess.check_output([NODE, script], text=True) == "new\n"


@pytest.mark.parametrize("server", ["postgresql"], indirect=True)
def test_slow_transaction(server):
    """If one device syncs during another device's transaction, neither device misses an edit."""
    server.start({"user": "ann", "skewUs": 0, "epoch": 0})
    sync = server.namespace["sync"]
    store = server.namespace["store"]
    has_stored = threading.Event()
    may_commit = threading.Event()

    def store_slowly(db, user, edit):
        store(db, user, edit)
        if edit.key == "slow":
            has_stored.set()
            until(may_commit.is_set)

    def upload(key):
        at = str(flocktime.Timestamp(0, node=7))
        return sync([{"key": key, "value": "text", "at": at, "series": at}], 0, "ann", Response())["cells"]

    def is_waiting_for_lock():
        with server.tables.engine.connect() as connection:
            return connection.scalar(text("SELECT count(*) FROM pg_locks WHERE NOT granted")) > 0

    server.namespace["store"] = store_slowly
    with ThreadPoolExecutor() as pool:
        slow = pool.submit(upload, "slow")
        until(has_stored.is_set)
        fast = pool.submit(upload, "fast")
        until(lambda: fast.done() or is_waiting_for_lock())
        may_commit.set()
    for cells in (slow.result(), fast.result()):
        later = sync([], cells[-1]["position"], "ann", Response())["cells"]
        assert [cell["key"] for cell in cells + later] == ["slow", "fast"]
