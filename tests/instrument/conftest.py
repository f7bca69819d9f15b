"""``instrument`` cannot be undone, so these tests need a pytest process of their own. Each starts with fresh settings."""

from __future__ import annotations

from contextlib import ExitStack
from functools import cache
from socket import create_server

import pytest

from flocktime.integrations._shared import own_hosts, refusals
from flocktime.integrations.logging import _stamping
from tests.interpreters import Python


@pytest.fixture(autouse=True)
def _fresh_settings(monkeypatch):
    monkeypatch.setattr("flocktime.integrations._shared.receiving._refusals", refusals.RefusalLog())
    monkeypatch.setattr("flocktime._process.log._reported_s", {})
    monkeypatch.setattr(_stamping, "_has_prefix", False)
    monkeypatch.setattr(own_hosts, "_patterns", frozenset())
    monkeypatch.setattr(own_hosts, "_networks", frozenset())
    own_hosts._is_own.cache_clear()
    own_hosts.skipped.clear()
    own_hosts._reported.clear()
    own_hosts.trusting.clear()


@pytest.fixture(autouse=True)
def _new_process_clock():
    """Replaces the fixture of all other tests, because the clock of ``instrument`` stays the process clock."""


@pytest.fixture(scope="session")
def web_server():
    """A function that starts a server of ``web_servers.py`` with these arguments, once, and returns its URL."""
    with ExitStack() as stack:

        @cache
        def start(*arguments):
            with create_server(("127.0.0.1", 0)) as listener:
                command = [
                    "-P",
                    "-m",
                    "tests.instrument.web_servers",
                    str(listener.fileno()),
                    *arguments,
                ]
                process = Python(*command, pass_fds=[listener.fileno()])
                stack.callback(process.wait)
                stack.callback(process.kill)
                return f"http://127.0.0.1:{listener.getsockname()[1]}"

        yield start
