"""The own tests of the clocks in Go and Node, which include the test vectors."""

from __future__ import annotations

import re

import pytest

from tests.polyglot.programs import EXAMPLES, run
from tests.repository import ROOT

pytestmark = pytest.mark.processes


def test_go() -> None:
    """The clock in Go passes the vectors and its other tests."""
    output = run("go", "test", "-count=1", "-vet=off", "-v", ".", folder=EXAMPLES / "go")
    assert "--- PASS: TestMergeVectors" in output


def test_go_is_formatted() -> None:
    """The Go files are as gofmt writes them."""
    assert run("gofmt", "-l", EXAMPLES, "tests/polyglot", folder=ROOT) == ""


def test_node() -> None:
    """The clock in Node passes the vectors and its other tests."""
    output = run("node", "--test", "--test-reporter=tap", folder=EXAMPLES / "node")
    assert re.search(r"ok \d+ - each rule gives the state or the error of its row", output)
