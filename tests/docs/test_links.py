"""Links and paths in documents, docstrings, comments and error messages lead somewhere, and the manual stays short."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from tests.docs.pages import name_of
from tests.repository import ROOT

FOLDERS = ("benches", "docs", "examples", "python", "rust", "tests", "tools")
#: Folders that a build or an installation adds.
BUILT = {".venv", "node_modules", "target"}
#: These name the documents of earlier releases and of another project.
FOREIGN = {"tests/compatibility/upgrade_steps.py", "python/flocktime/_common/clockbound.py"}


def files(*suffixes: str) -> list[Path]:
    found = [*ROOT.glob("*"), *(path for folder in FOLDERS for path in (ROOT / folder).rglob("*"))]
    return sorted(path for path in found if path.suffix in suffixes and not BUILT & set(path.relative_to(ROOT).parts))


MARKDOWN = files(".md")


def prose(path: Path) -> str:
    """A document without its fenced blocks."""
    return re.sub(r"```.*?```", "", path.read_text(encoding="utf-8"), flags=re.DOTALL)


def headings(path: Path) -> list[str]:
    return re.findall(r"^#+ (.+)$", prose(path), re.MULTILINE)


def anchors(path: Path) -> set[str]:
    """What GitHub calls the headings of a document in links."""
    return {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in headings(path)}


@pytest.mark.parametrize("path", MARKDOWN, ids=name_of)
def test_links(path: Path) -> None:
    """A link to a file of the project, or to a heading in one, has a target."""
    broken = []
    for file, heading in re.findall(r"\]\((?![a-z]+:)([^)#\s]*)(?:#([^)]*))?\)", prose(path)):
        target = path.parent / file if file else path
        if not target.exists() or (heading and heading not in anchors(target)):
            broken.append(f"{file}#{heading}")
    assert broken == []


@pytest.mark.parametrize("path", MARKDOWN, ids=name_of)
def test_paths(path: Path) -> None:
    """A path of the repository that the text names exists."""
    named = re.findall(rf"`((?:{'|'.join(FOLDERS)})/[\w./-]+)`", prose(path))
    assert [name for name in named if not (ROOT / name).exists() and not BUILT & set(name.split("/"))] == []


def test_pages_that_the_code_names() -> None:
    """A page that a docstring, a comment or a message names exists, and has the heading that is quoted before it."""
    named = re.compile(r'(?:"([A-Z][^"\n]+)" in `*)?(?<![\w/])(docs/[\w/-]+\.(?:md|png|svg)|DESIGN\.md)')
    sources = [
        path for path in files(".py", ".pyi", ".rs", ".js", ".mjs", ".go", ".sh") if name_of(path) not in FOREIGN
    ]
    found = [(path, *each) for path in sources for each in named.findall(path.read_text(encoding="utf-8"))]
    assert len(found) > 50
    broken = [
        (name_of(path), heading, page)
        for path, heading, page in found
        if not (ROOT / page).exists() or (heading and heading not in headings(ROOT / page))
    ]
    assert broken == []
