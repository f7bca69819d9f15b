"""The fixture ``virtual_time``."""

from tests.flock.virtual_time import virtual_time_fixture  # noqa: F401
