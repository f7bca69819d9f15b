"""Finds the pages of the manual, and runs their fenced blocks. ``test_docs.py`` explains the modes of a block."""

from __future__ import annotations

import doctest
import io
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from contextlib import redirect_stdout
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tests.addresses import with_own_peers
from tests.interpreters import environment, run_python
from tests.repository import ROOT
from tests.waiting import LIMIT_S

FENCE = re.compile(r"^(?P<indent> *)```(?P<language>\w*)(?: +(?P<mode>\w+))? *$")
ELSEWHERE = {"service", "client", "skip"}
MODES = {None, "test", "program", "file", "compiled", *ELSEWHERE}
TIMESTAMP = re.compile(r"\d{5}_[\d-]{10}T[\d:.]{15}Z_\d{4}_[\da-f]{12}")
#: The documents whose examples run.
DOCUMENTS = [
    *sorted(ROOT.glob("*.md")),
    *sorted(ROOT.glob("docs/**/*.md")),
    ROOT / "examples/integrations/README.md",
    ROOT / "examples/kafka/README.md",
    ROOT / "examples/order/README.md",
]


@dataclass(frozen=True)
class Block:
    """One fenced block: where its first line stands, what it is and what is in it."""

    path: Path
    line: int
    language: str
    mode: str | None
    code: str


def name_of(path: Path) -> str:
    """The id of a document's test."""
    return path.relative_to(ROOT).as_posix()


def blocks(path: Path, text: str) -> list[Block]:
    """The fenced blocks of a document."""
    found: list[Block] = []
    opened: re.Match[str] | None = None
    start, inside = 0, list[str]()
    for number, line in enumerate(text.splitlines(), 1):
        fence = FENCE.match(line)
        if opened is None and fence:
            opened, start, inside = fence, number + 1, []
        elif opened is not None and fence and not fence["language"]:
            code = "\n".join(each.removeprefix(opened["indent"]) for each in inside) + "\n"
            found.append(Block(path, start, opened["language"], opened["mode"], code))
            opened = None
        elif opened is not None:
            inside.append(line)
    assert opened is None, f"{path.name}: the block of line {start - 1} does not end"
    return found


def run(block: Block, namespace: dict[str, Any], folder: Path) -> None:
    """Run one block in the namespace of its document."""
    where = f"{block.path.name}, line {block.line}"
    assert block.mode in MODES, f"{where}: unknown mode {block.mode}"
    source = with_own_peers(block.code)
    if block.mode == "test":
        _run_as_tests(block, folder)
    elif block.mode == "file":
        (folder / block.code.partition("\n")[0].removeprefix("# ")).write_text(block.code, encoding="utf-8")
    elif ">>> " in block.code:
        examples = doctest.DocTestParser().get_doctest(source, namespace, where, str(block.path), block.line - 1)
        report: list[str] = []
        runner = doctest.DocTestRunner(optionflags=doctest.ELLIPSIS | doctest.IGNORE_EXCEPTION_DETAIL)
        runner.run(examples, out=report.append, clear_globs=False)
        namespace.update(examples.globs)
        assert runner.failures == 0, f"{where}:\n{''.join(report)}"
    else:
        # Blank lines in front: what goes wrong is reported with the line of the document.
        code = compile("\n" * (block.line - 1) + source, str(block.path), "exec", dont_inherit=True)
        exec(code, namespace)


def shown_output(block: Block, following: Block | None) -> str | None:
    """The ``text`` block directly after a block, with only a blank line between them."""
    if following is None or following.language != "text":
        return None
    closing_fence = block.line + block.code.count("\n")
    return following.code if following.line == closing_fence + 3 else None


def run_and_compare(block: Block, printed: str | None, namespace: dict[str, Any], folder: Path) -> None:
    """Run one block in the namespace of its document. It must print exactly the given text."""
    with redirect_stdout(io.StringIO()) as output:
        run(block, namespace, folder)
    if printed is not None:
        assert _trimmed(output.getvalue()) == _trimmed(printed), f"{block.path.name}, line {block.line}"


def run_commands(block: Block, folder: Path) -> None:
    """Run the commands of a console block in the document's folder, as the shell would; what they print must be there."""
    for line, finished, expected in finished_commands(block, folder):
        assert _trimmed(finished.stdout) == _trimmed(expected), f"{block.path.name}, line {block.line}: {line}"


def finished_commands(block: Block, folder: Path) -> Iterator[tuple[str, subprocess.CompletedProcess[str], str]]:
    """Run the commands of a console block. Yields each one, its result, and the output that the document shows."""
    tools = folder / ".bin"
    tools.mkdir(exist_ok=True)
    command = tools / "flocktime"
    command.write_text(f'#!/bin/sh\nexec "{sys.executable}" -m flocktime "$@"\n', encoding="utf-8")
    command.chmod(0o755)
    search = os.pathsep.join([str(tools), os.environ.get("PATH", "")])
    for printed in re.split(r"^\$ ", block.code, flags=re.MULTILINE)[1:]:
        line, _, expected = printed.partition("\n")
        finished = subprocess.run(
            ["/bin/sh", "-c", line],
            timeout=LIMIT_S,
            cwd=folder,
            env=environment(PATH=search, COLUMNS="160", NO_COLOR="1"),
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        )
        yield line, finished, expected


def run_program(block: Block, printed: str | None, folder: Path) -> None:
    """Run one block as a file. It must print the given text, apart from the digits of timestamps."""
    file = folder / f"line_{block.line}.py"
    file.write_text(block.code, encoding="utf-8")
    finished = run_python("-P", file.name, check=False, cwd=folder, stderr=subprocess.STDOUT)
    where = f"{block.path.name}, line {block.line}"
    assert finished.returncode == 0, f"{where}:\n{finished.stdout}"
    if printed is not None:
        found, expected = (TIMESTAMP.sub("TIMESTAMP", text) for text in (finished.stdout, printed))
        assert _trimmed(found) == _trimmed(expected), where


def _trimmed(text: str) -> list[str]:
    return [line.rstrip() for line in text.strip().splitlines()]


def _run_as_tests(block: Block, folder: Path) -> None:
    file = folder / f"test_line_{block.line}.py"
    file.write_text(block.code, encoding="utf-8")
    finished = run_python(
        "-m",
        "pytest",
        "-q",
        "-p",
        "flocktime.testing.plugin",
        "-p",
        "no:cacheprovider",
        "--rootdir",
        ".",
        file.name,
        check=False,
        cwd=folder,
        env=environment(PYTEST_DISABLE_PLUGIN_AUTOLOAD="1"),
    )
    assert finished.returncode == 0, f"{block.path.name}, line {block.line}:\n{finished.stdout}{finished.stderr}"


def recipe(document: str, text: str, *changes: tuple[str, str], **names: Any) -> dict[str, Any]:
    """Run the one block of a document that has this text, and nothing else. Returns its names.

    ``names`` are those that the block takes from an earlier one.
    """
    names["__name__"] = "__recipe__"
    exec(compile(source(document, text, *changes), str(ROOT / "docs" / document), "exec"), names)
    return names


def source(document: str, text: str, *changes: tuple[str, str]) -> str:
    """The code of the one block that has this text.

    Each of ``changes`` is a text of the block, such as the address of a server, and what the test needs instead.
    """
    path = ROOT / "docs" / document
    (block,) = [each for each in blocks(path, path.read_text(encoding="utf-8")) if text in each.code]
    code = block.code
    for documented, needed in changes:
        assert documented in code, f"{document}: {documented}"
        code = code.replace(documented, needed)
    return code
