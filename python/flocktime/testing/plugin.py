"""The pytest fixtures ``manual_source`` and ``manual_clock``.

pytest loads this plugin on every run, so the module keeps its imports to a minimum.
"""

from __future__ import annotations

from typing import Final

import pytest

# coverage.py and mocks can remove modules that are imported later from ``sys.modules``. A second import would create new error
# classes, while buffers keep raising the first ones.
import flocktime.events  # noqa: F401
from flocktime import Clock
from flocktime._backend import ManualSource

__all__ = ["NODE", "START_US", "manual_clock", "manual_source"]

#: The time of ``manual_source``: 2026-01-01T00:00:00Z, in microseconds since 1970.
START_US: Final = 1_767_225_600_000_000
#: The node id of ``manual_clock``. It is fixed, so that tests can hard-code the expected timestamps.
NODE: Final = 1


@pytest.fixture
def manual_source() -> ManualSource:
    """A ``ManualSource`` that stands still at 2026-01-01T00:00:00Z until the test moves it."""
    return ManualSource(start_us=START_US)


@pytest.fixture
def manual_clock(manual_source: ManualSource, request: pytest.FixtureRequest) -> Clock:
    """A ``Clock`` that reads ``manual_source``. It has node id 1 and is named after the test."""
    return Clock(name=request.node.name, node=NODE, source=manual_source)
