"""Fixtures for host pages. They need the compiled backend, so on the pure-Python one all tests in this folder are skipped."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest

from tests.backends import needs_compiled_backend
from tests.cli.node_processes import node
from tests.flock.flocks import flocks

HERE = Path(__file__).parent


def pytest_collection_modifyitems(items: Sequence[pytest.Item]) -> None:
    for item in items:
        if HERE in item.path.parents:
            item.add_marker(pytest.mark.processes)
            item.add_marker(needs_compiled_backend)


@pytest.fixture
def page(tmp_path: Path) -> Path:
    """The path of a page that does not exist yet."""
    return tmp_path / "page"


@pytest.fixture
def member(page: Path) -> Iterator[str]:
    """The process id of a synchronised ``flocktime node`` that publishes on the page."""
    with flocks(2) as members:
        peers = [argument for each in members for argument in ("--peer", str(each.address))]
        with node(*peers, "--page", str(page), "--anchor", "never") as standing:
            standing.wait_state("synchronised")
            yield str(standing.process.pid)
