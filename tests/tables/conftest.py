"""The fixture ``database``, which the compatibility tests also use."""

from tests.tables.storage import database  # noqa: F401  # a fixture
