"""Follows the links of the Markdown pages, and turns them into links within the site.

The site cannot know the address of the repository. Every file or folder that a page links to therefore becomes a page too.
"""

import os
import re
from collections.abc import Iterator
from pathlib import Path

from tools.manual.reference import DOCS

ROOT = DOCS.parent
PICTURES = {".png", ".svg"}
#: How to highlight a source file, by its suffix. Other files are shown as plain text.
LANGUAGES = {".py": "python", ".rs": "rust", ".service": "ini", ".ts": "typescript", ".yaml": "yaml", ".yml": "yaml"}
#: A link or a picture, or else a name in backticks.
MARKUP = re.compile(r"\[(?P<text>[^\]]*)\]\((?P<file>[^)#]*)(?P<anchor>#[^)]*)?\)|`(?P<code>[^`\n]+)`")
#: Fenced blocks and headings stay as they are.
VERBATIM = re.compile(r"(```.*?```|^#[^\n]*)", re.DOTALL | re.MULTILINE)


def with_linked_pages(pages: dict[Path, str]) -> dict[Path, str]:
    """The Markdown of these pages, and of all files and folders that a reader can reach from them."""
    found = pages.copy()
    unread = list(pages)
    while unread:
        page = unread.pop()
        for target in targets(page, found[page]):
            if target not in found and not target.exists():
                raise FileNotFoundError(f"{page} links to {target}, which does not exist")
            if target not in found and target.suffix not in PICTURES:
                found[target] = _as_markdown(target)
                unread.append(target)
    return found


def targets(page: Path, markdown: str) -> Iterator[Path]:
    """The files and folders that a page links to, including its pictures."""
    for prose in VERBATIM.split(markdown)[::2]:
        for found in MARKUP.finditer(prose):
            if target := _target(page, found):
                yield target


def place(path: Path) -> Path:
    """Where the page for a file or folder is among the sources of the site."""
    relative = path.relative_to(DOCS if path.is_relative_to(DOCS) else ROOT)
    if path.is_dir():
        return relative / "index.md"
    if path.suffix == ".md" or path.suffix in PICTURES:
        return relative
    return relative.with_name(f"{path.name}.md")


def for_the_site(page: Path, markdown: str, names: dict[str, str]) -> str:
    """Return a page whose links lead to pages of the site, and whose exported names link to their descriptions."""

    def replace(found: re.Match[str]) -> str:
        if code := found["code"]:
            name = names.get(code.removesuffix("()"))
            return f"{{py:obj}}`{code} <{name}>`" if name else found[0]
        if target := _target(page, found):
            file = Path(os.path.relpath(place(target), place(page).parent)).as_posix()
            return f"[{found['text']}]({file}{found['anchor'] or ''})"
        return found[0]

    parts = VERBATIM.split(markdown)
    parts[::2] = [MARKUP.sub(replace, prose) for prose in parts[::2]]
    return "".join(parts)


def _target(page: Path, markup: re.Match[str]) -> Path | None:
    """``None`` for a name in backticks, a link within the page, and a link to another site."""
    file = markup["file"]
    if not file or re.match("[a-z]+:", file):
        return None
    return (page.parent / file).resolve()


def _as_markdown(path: Path) -> str:
    """A folder becomes a list of its files, and a source file becomes a highlighted listing."""
    if path.suffix == ".md":
        return path.read_text(encoding="utf-8")
    title = f"# `{path.relative_to(ROOT).as_posix()}`\n\n"
    if path.is_dir():
        names = sorted(file.name for file in path.iterdir() if file.is_file() and not file.name.startswith("."))
        return title + "".join(f"- [`{name}`]({path.name}/{name})\n" for name in names)
    language = LANGUAGES.get(path.suffix, "text")
    # Sphinx reads a path with one leading slash from the sources of the site, and a path with two as absolute.
    return title + f"```{{literalinclude}} /{path.as_posix()}\n:language: {language}\n```\n"
