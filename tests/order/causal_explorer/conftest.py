"""Keeps the output of the explorer readable."""

import logging

import pytest


@pytest.fixture(autouse=True)
def _no_warnings(caplog):
    """Thousands of schedules log the same warnings, which would bury the report of a failure."""
    caplog.set_level(logging.ERROR, logger="flocktime")
