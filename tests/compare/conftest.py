"""The fixtures ``database`` and ``topic``."""

import pytest

from tests.compare.topic import Topic
from tests.tables.storage import database  # noqa: F401  # a fixture


@pytest.fixture
def topic(database, monkeypatch, capsys):  # noqa: F811
    return Topic(database, monkeypatch, capsys)
