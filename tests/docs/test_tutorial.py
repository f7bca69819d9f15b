"""Each step of ``docs/tutorial.md``, with the files and commands shown there, but on ports that the system chooses."""

# pytest: slow

from __future__ import annotations

import json
import re
import shlex
import socket
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import httpx
import pytest

from tests.backends import needs_compiled_backend
from tests.docs.pages import TIMESTAMP, Block, blocks
from tests.interpreters import Python, environment, run_python
from tests.repository import ROOT
from tests.waiting import until

pytestmark = pytest.mark.processes

PAGE = ROOT / "docs" / "tutorial.md"
STEPS = [blocks(PAGE, text) for text in re.split(r"^## \d\. ", PAGE.read_text(encoding="utf-8"), flags=re.MULTILINE)]
PATIENCE_S = 120.0
FLOCKTIME = ["-m", "flocktime"]
#: A service listens on any port, reports it, and reads the addresses of the other members when the test knows them all.
OWN_PORTS = {
    "Flock(address, peers=PEERS,": 'Flock("127.0.0.1:0", peers=lambda: Path("peers").read_text().split(), round=0.05,',
    "flock.ready(": 'Path(f"{name}.address").write_text(f"{flock.address}\\n")\nflock.ready(',
    "import os\n": "import os\nfrom pathlib import Path\n",
}


def commands(step: int, start: str) -> list[list[str]]:
    """The words of each command of a step that begins with ``start``."""
    lines = [line for block in STEPS[step] if block.language == "sh" for line in block.code.splitlines()]
    return [shlex.split(line) for line in lines if line.startswith(start)]


def outputs(step: int) -> list[Block]:
    return [block for block in STEPS[step] if block.language == "text"]


def first_line(path: Path) -> str:
    """The first line of a file that another process is about to write."""
    return str(until(lambda: path.exists() and re.match(r".*(?=\n)", path.read_text(encoding="utf-8")))[0])


@contextmanager
def running(command: list[str], output: Path, variables: dict[str, str], *descriptors: int) -> Iterator[None]:
    with output.open("wb") as file:
        process = Python(
            *command,
            cwd=output.parent,
            env=environment(no_proxy="*", **variables),
            stdout=file,
            stderr=subprocess.STDOUT,
            pass_fds=descriptors,
        )
    try:
        yield
    finally:
        process.kill()
        process.wait()


@contextmanager
def services(step: int, folder: Path, changes: dict[str, str]) -> Iterator[str]:
    """Run both services as they are in a step, after replacing texts in files and commands. Yields the URL for an order."""
    with ExitStack() as stack:
        listeners = {port: stack.enter_context(socket.create_server(("127.0.0.1", 0))) for port in ("8000", "8001")}
        changes = changes | {f":{port}/": f":{each.getsockname()[1]}/" for port, each in listeners.items()}
        changes["httpx.Client("] = "httpx.Client(timeout=None, "

        def changed(text: str) -> str:
            for old, new in changes.items():
                text = text.replace(old, new)
            return text

        files = {
            each.code.split()[1]: each.code for found in STEPS[: step + 1] for each in found if each.mode == "file"
        }
        for name, code in files.items():
            (folder / name).write_text(changed(code), encoding="utf-8")
        for service, skew, *server, option, port in commands(step, "SERVICE="):
            assert option == "--port"
            variables = dict(changed(each).split("=") for each in (service, skew))
            descriptor = listeners[port].fileno()
            command = ["-m", *server, f"--fd={descriptor}"]
            stack.enter_context(running(command, folder / f"{variables['SERVICE']}.out", variables, descriptor))
        ((*_, url),) = commands(step, "curl -X POST ")
        yield changed(url)


def order(step: int, url: str, folder: Path) -> str:
    """Place an order, and compare the merged log with the tutorial's, apart from the digits of timestamps."""
    assert httpx.post(url, trust_env=False, timeout=PATIENCE_S).json() == "confirmed"
    ((_, *merge),) = commands(step, "flocktime merge ")
    log = run_python(*FLOCKTIME, *merge, cwd=folder).stdout
    assert TIMESTAMP.sub("TIMESTAMP", log) == TIMESTAMP.sub("TIMESTAMP", outputs(step)[0].code)
    return log


def shows(block: Block, output: str) -> bool:
    """Whether an output contains the text of a block, apart from line breaks and numbers."""
    part, whole = (re.sub(r"\b[\da-f]{12}\b|\d[\d,.]*", "N", " ".join(text.split())) for text in (block.code, output))
    return part in whole


def test_the_log_is_inverted(tmp_path: Path) -> None:
    """A busy machine can take more than 0.4 s for a request, so the skew is larger here. No clock compares it with a limit."""
    with services(1, tmp_path, {"SKEW=-0.4": "SKEW=-400"}) as url:
        order(1, url, tmp_path)


def test_one_call_restores_the_order(tmp_path: Path) -> None:
    """The merged log is in causal order, as the page shows it."""
    with services(2, tmp_path, {}) as url:
        order(2, url, tmp_path)


def test_an_hour_is_beyond_the_drift_limit(tmp_path: Path) -> None:
    """The receiver logs the warning that the page shows."""
    with services(3, tmp_path, {}) as url:
        order(3, url, tmp_path)
    assert shows(outputs(3)[1], (tmp_path / "stock.out").read_text(encoding="utf-8"))


@needs_compiled_backend
def test_a_flock_outvotes_the_wrong_clock(tmp_path: Path) -> None:
    """With a flock, the order is right although one clock is an hour off."""
    peers = tmp_path / "peers"
    peers.touch()
    with ExitStack() as stack:
        nodes = []
        for number, (_, *node) in enumerate(commands(4, "flocktime node ")):
            words = re.sub(r"--peer \S+", "--peers-file peers", " ".join(node))
            words = re.sub(r"\b77\d\d\b", "0", words)
            output = tmp_path / f"node-{number}.out"
            stack.enter_context(running([*FLOCKTIME, *words.split(), "--round=0.05", "--json"], output, {}))
            nodes.append(json.loads(first_line(output)))
        url = stack.enter_context(services(4, tmp_path, OWN_PORTS))
        orders, stock = (first_line(tmp_path / f"{name}.address") for name in ("orders", "stock"))
        (tmp_path / "all").write_text(
            "\n".join([orders, stock, *(node["address"] for node in nodes)]), encoding="utf-8"
        )
        (tmp_path / "all").replace(peers)
        order(4, url, tmp_path)

        def reports_stock() -> bool:
            command = [*FLOCKTIME, "status", nodes[0]["status_address"]]
            status = run_python(*command, check=False).stdout
            return shows(outputs(4)[1], status) and f"{stock} (node" in " ".join(status.split())

        assert commands(4, "flocktime status ") == [["flocktime", "status", "7701"]]
        until(reports_stock)
    assert "drift limit" not in (tmp_path / "stock.out").read_text(encoding="utf-8")
