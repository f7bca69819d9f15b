"""The files of the live page, and the requests that are refused."""

from __future__ import annotations

import pytest

from flocktime.web._files import refusal, static_file


def test_files_have_their_types() -> None:
    """The page is at the empty path. Python files and paths outside the folder are not served."""
    page = static_file("")
    assert page is not None
    assert page.headers["Content-Type"] == "text/html; charset=utf-8"
    assert page.body.startswith(b"<!doctype html>")
    assert [static_file(path) for path in ("files.py", "../py.typed", "/index.html", "nothing.js")] == [None] * 4


def test_a_page_loads_and_runs_its_own_files_only() -> None:
    """The policy allows scripts, styles and requests of the same origin, and no HTML from text."""
    page = static_file("")
    assert page is not None
    rules = dict(rule.split(" ", 1) for rule in page.headers["Content-Security-Policy"].split("; "))
    assert rules["default-src"] == "'none'"
    assert {rules[name] for name in ("script-src", "style-src", "connect-src")} == {"'self'"}
    assert rules["trusted-types"] == "'none'"


@pytest.mark.parametrize(
    ("host", "is_served"),
    [
        (None, True),
        ("localhost", True),
        ("LOCALHOST:7701", True),
        ("127.0.0.1:7701", True),
        ("[::1]", True),
        ("[::1]:7701", True),
        ("", False),
        ("attacker.example", False),
        ("attacker.example:7701", False),
        ("localhost.attacker.example", False),
        ("127.0.0.1.attacker.example", False),
        ("10.0.0.1:7701", False),
        ("localhost@attacker.example", False),
    ],
)
def test_hosts(host: str | None, is_served: bool) -> None:
    """A server on loopback refuses requests whose host is another name, which DNS may point to this machine."""
    headers = {} if host is None else {"host": host}
    refused = refusal("GET", headers, on_loopback=True)
    assert (refused is None) == is_served
    assert refused is None or refused.status == 421
    assert refusal("GET", headers, on_loopback=False) is None


def test_methods_and_bodies() -> None:
    """Only ``GET`` without a body is served."""
    refused = refusal("POST", {}, on_loopback=False)
    assert refused is not None
    assert (refused.status, refused.headers["Allow"]) == (405, "GET")
    for headers in ({"content-length": "1"}, {"transfer-encoding": "chunked"}):
        refused = refusal("GET", headers, on_loopback=False)
        assert refused is not None
        assert refused.status == 400
    assert refusal("GET", {"content-length": "0"}, on_loopback=False) is None
