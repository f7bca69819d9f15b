"""The servers and clients of the pages on integrations and deployment, run with the commands shown there."""

# pytest: slow

from __future__ import annotations

import re
import shlex
import socket
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from itertools import pairwise
from pathlib import Path

import httpx
import pytest

from flocktime import BACKEND, Clock, Flock, Timestamp
from flocktime.flock import new_key
from flocktime.testing import SkewedSource
from tests.docs.pages import TIMESTAMP, Block, blocks, run_program
from tests.interpreters import Python
from tests.repository import ROOT
from tests.servers import KEEP_ALIVE

pytestmark = pytest.mark.processes

PAGES = [
    ROOT / "docs/guide/integrations.md",
    ROOT / "docs/operations/deployment.md",
    ROOT / "examples/integrations/README.md",
]
FOUND = [block for page in PAGES for block in blocks(page, page.read_text(encoding="utf-8"))]
SERVICES = [(block, command) for block, command in pairwise(FOUND) if block.mode == "service"]
CLIENTS = [(block, printed) for block, printed in pairwise(FOUND) if block.mode == "client"]
PATIENCE_S = 60.0


@contextmanager
def with_peers(code: str) -> Iterator[str]:
    """A service whose flock has the three peers that it names, and short rounds."""
    names = [name for name in ("stock", "billing", "mail") if f"{name}:7700" in code]
    key = new_key()
    with ExitStack() as stack:
        peers = [stack.enter_context(Flock("127.0.0.1:0", name=name, key=key, round=0.05)) for name in names]
        for name, peer in zip(names, peers, strict=True):
            peer.set_peers([each.address for each in peers])
            code = code.replace(f"{name}:7700", str(peer.address))
        code = code.replace('os.environ["CLUSTER_KEY"]', repr(key))
        yield code.replace("until_ready=", "round=0.05, until_ready=")


@contextmanager
def served(block: Block, command: Block, folder: Path) -> Iterator[str]:
    """Run a service with the command that the page shows, on another port. Yields ``host:port``."""
    assert command.language == "sh"
    with socket.create_server(("127.0.0.1", 0)) as listener, with_peers(block.code) as code:
        address = "127.0.0.1:{1}".format(*listener.getsockname())
        code = code.replace("0.0.0.0:7700", "127.0.0.1:0").replace("localhost:8000", address)
        (folder / "orders.py").write_text(code, encoding="utf-8")
        program = command.code.split()[0]
        option = {"uvicorn": "--fd={}", "gunicorn": "--bind=fd://{}"}[program].format(listener.fileno())
        server = Python(
            "-m", *shlex.split(command.code), option, KEEP_ALIVE[program], cwd=folder, pass_fds=[listener.fileno()]
        )
        try:
            httpx.get(
                f"http://{address}/orders/7", trust_env=False, timeout=PATIENCE_S
            )  # the programs wait for 5 s only
            yield address
        finally:
            server.terminate()
            server.wait(PATIENCE_S)


@pytest.mark.parametrize(("block", "command"), SERVICES, ids=[f"{each.path.stem}-{each.line}" for each, _ in SERVICES])
def test_services(block: Block, command: Block, tmp_path: Path) -> None:
    """Each merges the timestamp of a request, adds one to the response, and answers a hostile header too."""
    if BACKEND == "pure" and re.search(r"Flock\(|Clock.open", block.code):
        pytest.skip("the pure-Python backend has no flocks and host pages")
    ahead = Clock(source=SkewedSource(0.004 if "Flock(" in block.code else 0.4))  # a flock sets a lower drift limit
    with served(block, command, tmp_path) as address, httpx.Client(trust_env=False, timeout=PATIENCE_S) as client:
        for _ in range(3):
            sent = ahead.now()
            response = client.get(f"http://{address}/orders/7", headers={"flocktime": sent.to_hex()}).raise_for_status()
            (handled,) = TIMESTAMP.findall(response.text)
            assert sent < Timestamp.from_str(handled) < Timestamp.from_hex(response.headers["flocktime"])
        client.get(f"http://{address}/orders/7", headers={"flocktime": "garbage"}).raise_for_status()


def test_clients(tmp_path: Path) -> None:
    """Each prints what the document shows, with its first service."""
    with served(*SERVICES[0], tmp_path) as address:
        for block, printed in CLIENTS:
            assert "localhost:8000" in block.code
            client = replace(block, code=block.code.replace("localhost:8000", address))
            run_program(client, printed.code, tmp_path)
    assert len(CLIENTS) == 3


def test_the_live_page(tmp_path: Path) -> None:
    """The service with a page shows its own events there, and stops although a browser is reading."""
    if BACKEND == "pure":
        pytest.skip("the pure-Python backend has no flocks")
    ((block, command),) = [(block, command) for block, command in SERVICES if "LivePage" in block.code]
    with ExitStack() as readers, served(block, command, tmp_path) as address:
        page = f"http://{address}/flocktime"
        assert httpx.get(f"{page}/status", trust_env=False, timeout=PATIENCE_S).json()["name"] == "orders"
        response = readers.enter_context(httpx.stream("GET", f"{page}/events", trust_env=False, timeout=PATIENCE_S))
        assert next(line for line in response.iter_lines() if line.startswith("data: {")) == 'data: {"order": 7}'
