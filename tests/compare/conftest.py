"""The fixtures ``database`` and ``topic``."""

import pytest

from flocktime.cli.compare import lag
from tests.compare.topic import Topic
from tests.tables.storage import database  # noqa: F401  # a fixture


@pytest.fixture(autouse=True)
def _no_waiting(monkeypatch):
    """The collectors of these tests do not run while the command waits for them."""
    monkeypatch.setattr(lag, "sleep", lambda _seconds: None)


@pytest.fixture
def topic(database, monkeypatch, capsys):  # noqa: F811
    return Topic(database, monkeypatch, capsys)
