"""Runs the explorer on one backend, and keeps its output readable."""

import logging

import pytest

from flocktime import BACKEND


@pytest.fixture(autouse=True)
def _one_backend():
    if BACKEND == "pure":
        pytest.skip("the same Python code runs on both backends")


@pytest.fixture(autouse=True)
def _no_warnings(caplog):
    """Thousands of schedules log the same warnings, which would bury the report of a failure."""
    caplog.set_level(logging.ERROR, logger="flocktime")
