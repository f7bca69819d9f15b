"""Every example in the documents runs, as it is printed.

Blocks of one document share a namespace, in order. The word after ``python`` says what happens to a block:

- none: it runs. If it has prompts (``>>>``), or a ``text`` block directly after it, its output is compared as well.
- ``test``: it goes through pytest as a file of its own.
- ``program``: it runs in a process of its own, and a ``text`` block after it shows what it prints.
- ``file``: it is written to the file that its first line names, for the blocks after it.
- ``service``, ``client``: a test of their own runs them with the servers that they need.
- ``compiled``: it runs, except on the pure backend.
- ``skip``: it cannot run alone.

Of ``console`` blocks only the commands that begin with ``$ flocktime`` run, with their output compared. Other languages do
not run. Peers at fixed ports are replaced with sockets of the test.
"""

# pytest: slow

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

import pytest
from tools.release.absolute_links import README, absolute, for_the_index

import flocktime
from tests.docs.pages import (
    DOCUMENTS,
    ELSEWHERE,
    blocks,
    name_of,
    run,
    run_and_compare,
    run_commands,
    run_program,
    shown_output,
)
from tests.repository import ROOT


@pytest.mark.parametrize("path", DOCUMENTS, ids=name_of)
def test_the_examples_run(path: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Each block of the document does what it says, after those before it, in a folder of its own."""
    monkeypatch.chdir(tmp_path)
    namespace: dict[str, Any] = {"__name__": "__document__"}
    found = blocks(path, path.read_text(encoding="utf-8"))
    for block, following in zip(found, [*found[1:], None], strict=False):
        if block.mode == "compiled" and flocktime.BACKEND == "pure":
            continue
        if block.mode == "program":
            run_program(block, following.code if following and following.language == "text" else None, tmp_path)
        elif block.language in ("python", "py", "pycon") and block.mode not in ELSEWHERE:
            is_in_process = block.mode not in ("file", "test")
            assert not (is_in_process and "instrument(" in block.code), "it would change later tests; use 'program'"
            run_and_compare(block, shown_output(block, following), namespace, tmp_path)
        elif block.language == "console" and block.code.startswith("$ flocktime "):
            run_commands(block, tmp_path)


def test_no_example_is_hidden_from_the_tests() -> None:
    """Each document with Python code is among those that run."""
    found = [*ROOT.glob("*.md"), *ROOT.glob("docs/**/*.md"), *ROOT.glob("examples/*/*.md")]
    with_code = {path for path in found if re.search(r"^ *```py", path.read_text(encoding="utf-8"), re.MULTILINE)}
    assert len(with_code) > 30
    assert with_code <= set(DOCUMENTS)


def test_the_package_index_does_not_ask_for_rust() -> None:
    """A reader of the index installs a wheel. All other sections are the same."""
    text = README.read_text(encoding="utf-8")
    shown = for_the_index(text)
    assert "rustup" not in shown
    assert re.findall("^## .*", shown, re.MULTILINE) == re.findall("^## .*", text, re.MULTILINE)


def test_links_on_a_package_index() -> None:
    """A release makes each link and picture of the README absolute."""
    targets = re.findall(r"\]\(([^)]*)\)", absolute(README.read_text(), "https://example.org/flocktime", "v1"))
    assert "https://example.org/flocktime/raw/v1/docs/images/request.svg" in targets
    assert "https://example.org/flocktime/blob/v1/docs/reference/glossary.md#flock" in targets
    assert [target for target in targets if not target.startswith("https://")] == []


def test_this_very_runner_can_fail(tmp_path: Path) -> None:
    """A wrong assertion, a wrong output, a failing test and an unclosed block are each noticed."""
    document = tmp_path / "document.md"
    wrong = {
        "```python\nassert 1 == 2\n```": AssertionError,
        "```python\n>>> 1 + 1\n3\n```": AssertionError,
        "```python test\ndef test_it():\n    assert False\n```": AssertionError,
        "```python tset\npass\n```": AssertionError,
        "```python\nraise LookupError\n```": LookupError,
        "```python\npass\n": AssertionError,
    }
    for text, error in wrong.items():
        with pytest.raises(error):
            for block in blocks(document, text):
                run(block, {}, tmp_path)


def test_commands_are_compared(tmp_path: Path) -> None:
    """A command that prints something else than the document shows is noticed; one that prints it is not."""
    right = "```console\n$ flocktime --version > version.txt\n$ cat version.txt | wc -l\n1\n```"
    for text, fine in ((right, True), (right.replace("\n1\n", "\n2\n"), False)):
        (block,) = blocks(tmp_path / "document.md", text)
        if fine:
            run_commands(block, tmp_path)
        else:
            with pytest.raises(AssertionError, match="wc -l"):
                run_commands(block, tmp_path)


def test_programs_are_compared(tmp_path: Path) -> None:
    """A program that fails or prints something else than the document shows is noticed; one that prints it is not."""
    (block,) = blocks(tmp_path / "document.md", "```python program\nfrom flocktime import *\nprint(Clock().now())\n```")
    run_program(block, "00000_2026-11-23T02:19:16.736296Z_0000_9889e3368987\n", tmp_path)
    with pytest.raises(AssertionError, match="line 2"):
        run_program(block, "00000\n", tmp_path)
    (block,) = blocks(tmp_path / "document.md", "```python program\n1 / 0\n```")
    with pytest.raises(AssertionError, match="ZeroDivisionError"):
        run_program(block, None, tmp_path)


def test_printed_output_is_compared(tmp_path: Path) -> None:
    """A text block directly after an example must be its output. A text block after a paragraph is something else."""
    block, adjacent, later = blocks(
        tmp_path / "document.md", "```python\nprint(1)\n```\n\n```text\n1\n```\n\nProse.\n\n```text\n2\n```"
    )
    assert shown_output(block, adjacent) == "1\n"
    assert shown_output(adjacent, later) is None
    run_and_compare(block, adjacent.code, {}, tmp_path)
    with pytest.raises(AssertionError, match="line 2"):
        run_and_compare(block, later.code, {}, tmp_path)


def test_blocks_share_a_namespace(tmp_path: Path) -> None:
    """Later blocks see what earlier ones made, with prompts and without, indented or not."""
    indented = "* item\n  ```python\n  >>> b = a + 1\n  >>> b\n  2\n  ```"
    text = f"```python\na = 1\n```\n{indented}\n```python\nassert a + b == 3\n```\n```sh\nfalse\n```"
    namespace: dict[str, Any] = {}
    found = blocks(tmp_path / "document.md", text)
    for block in found[:3]:
        run(block, namespace, tmp_path)
    assert namespace["b"] == 2
    assert [block.language for block in found] == ["python", "python", "python", "sh"]
