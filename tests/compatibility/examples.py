"""Reads and runs the documented examples of the previous release.

``previous/examples.md.gz`` has each example at its line, so ``git show COMMIT:DOCUMENT`` shows the text around it.
"""

from __future__ import annotations

import gzip
from pathlib import Path
from typing import Any

from tests.compatibility.releases import PREVIOUS
from tests.docs.pages import ELSEWHERE, Block, blocks, finished_commands, run_and_compare, run_program, shown_output

#: A block, and the output that its document shows.
Example = tuple[Block, str | None]


def examples_in(name: str, text: str) -> list[Example]:
    """The examples of a document that run without servers. ``tests/docs/test_docs.py`` explains their modes."""
    found = blocks(Path(name), text)
    examples = []
    for block, following in zip(found, [*found[1:], None], strict=False):
        is_command = block.language == "console" and block.code.startswith("$ flocktime ")
        is_python = block.language in ("python", "py", "pycon") and block.mode not in ELSEWHERE
        if is_command or is_python:
            examples.append((block, shown_output(block, following)))
    return examples


def previous_documents() -> dict[str, str]:
    """The text of each document that has examples, by its path."""
    documents = {}
    for document in gzip.decompress((PREVIOUS / "examples.md.gz").read_bytes()).decode().split("\f")[1:]:
        name, _, text = document.partition("\n")
        if examples_in(name, text):
            documents[name] = text
    return documents


def without_lines(examples: list[Example]) -> list[tuple[str | None, str, str | None]]:
    """The contents of the examples, which stay the same if only the text around them changes."""
    return [(block.mode, block.code, printed) for block, printed in examples]


def run_examples(examples: list[Example], folder: Path) -> None:
    """Run the examples of one document in order. Python code must print the same, but the text of commands may change."""
    namespace: dict[str, Any] = {"__name__": "__document__"}
    for block, printed in examples:
        if block.language == "console":
            for line, finished, shown in finished_commands(block, folder):
                for failure in "usage: ", "error: ", "Traceback":
                    assert failure in shown or failure not in finished.stdout, f"{line}\n{finished.stdout}"
        elif block.mode == "program":
            run_program(block, printed, folder)
        else:
            run_and_compare(block, printed, namespace, folder)
