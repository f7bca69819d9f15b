"""The fixture ``database``."""

from tests.tables.storage import database  # noqa: F401  # a fixture
