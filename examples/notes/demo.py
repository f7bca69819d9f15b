"""Starts two instances with wrong clocks, writes to both while they are cut off, and lets them exchange their changes."""

import json
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from urllib.request import ProxyHandler, Request, build_opener


@contextmanager
def instance(database: str, clock_error_s: float) -> Iterator[str]:
    """Run an instance. Yields its address."""
    command = [sys.executable, str(Path(__file__).with_name("instance.py")), database, str(clock_error_s)]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout is not None
            yield process.stdout.readline().strip() or sys.exit("the instance has not started")
        finally:
            process.terminate()


def call(method: str, url: str, body: str = "") -> object:
    with build_opener(ProxyHandler({})).open(Request(url, body.encode(), method=method)) as response:
        return json.load(response)


def show(heading: str) -> None:
    print(f"\n{heading}:\n  eu: {call('GET', f'{eu}/notes')}\n  us: {call('GET', f'{us}/notes')}", flush=True)


with TemporaryDirectory() as folder, instance(f"{folder}/eu.db", 3600) as eu, instance(f"{folder}/us.db", -0.2) as us:
    print("The clock of eu is an hour ahead, and the clock of us is 0.2 s behind.", flush=True)
    call("PUT", f"{eu}/notes/plan", "draft")
    call("PUT", f"{eu}/notes/todo", "call the bank")
    call("POST", f"{us}/pull/eu", eu)
    show("eu has written two notes, and us has fetched them")

    call("PUT", f"{us}/notes/plan", "draft, corrected")
    call("PUT", f"{us}/notes/idea", "new logo")
    call("DELETE", f"{eu}/notes/todo")
    show("Cut off: us corrects the plan and adds a note, and eu deletes one")

    call("POST", f"{us}/pull/eu", eu)
    call("POST", f"{eu}/pull/us", us)
    show("Connected again")
