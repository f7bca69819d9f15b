"""Builds the site from the Markdown pages and the docstrings. The pages need no syntax of Sphinx: this adds it to a copy."""

import re
import shutil
from pathlib import Path

from sphinx.cmd.build import build_main
from tools.manual import api

HERE = Path(__file__).parent
ROOT = HERE.parent.parent
DOCS = ROOT / "docs"
LINK = re.compile(r"\[([^\]]*)\]\((?![a-z]+:|#)([^)#]+)(#[^)]*)?\)")


def build(folder: Path) -> int:
    """Write the site into ``folder / "html"``, and return the exit code of Sphinx."""
    shutil.rmtree(folder, ignore_errors=True)
    source = folder / "source"
    shutil.copytree(DOCS, source)
    pages = {*DOCS.glob("*.md"), *ROOT.glob("*.md")}
    for page in pages:
        (source / page.name).write_text(_with_flat_links(page, pages), encoding="utf-8")
    _add_contents(source / "index.md")
    _add_modules(source)
    return build_main(["--quiet", "--fail-on-warning", "--conf-dir", str(HERE), str(source), str(folder / "html")])


def _with_flat_links(page: Path, pages: set[Path]) -> str:
    """All pages of the site are in one folder. A link to another file of the repository becomes its path."""

    def flat(link: re.Match[str]) -> str:
        target = (page.parent / link[2]).resolve()
        if target in pages or target.parent == DOCS:
            return f"[{link[1]}]({target.name}{link[3] or ''})"
        path = f"`{target.relative_to(ROOT).as_posix()}`"
        return path if link[1].strip("`/") in path else f"{link[1]} ({path})"

    parts = re.split(r"(```.*?```)", page.read_text(encoding="utf-8"), flags=re.DOTALL)
    parts[::2] = [LINK.sub(flat, prose) for prose in parts[::2]]
    return "".join(parts)


def _add_contents(index: Path) -> None:
    """The sidebar has the sections of the index, and the pages that their items begin with."""
    text = index.read_text(encoding="utf-8")
    for section in text.split("\n## ")[1:]:
        items = (f"{title} <{page}>" for title, page in re.findall(r"^- \[(.*?)\]\((.*?)\.md\)", section, re.MULTILINE))
        text += _toctree(f":caption: {section.splitlines()[0]}", *items)
    index.write_text(text, encoding="utf-8")


def _add_modules(source: Path) -> None:
    """Add a page for each module, and link the names of the API's index to it."""
    modules = api.entries()
    start, *sections = (source / "api.md").read_text(encoding="utf-8").split("\n## ")
    for number, (module, entries) in enumerate(modules.items()):
        (source / f"{module}.rst").write_text(api.module_page(module, entries), encoding="utf-8")
        for entry in entries:
            link = f"\n| {{py:obj}}`~{entry.home}.{entry.name}` |"
            sections[number] = sections[number].replace(f"\n| `{entry.name}` |", link)
    (source / "api.md").write_text("\n## ".join([start, *sections]) + _toctree(*modules), encoding="utf-8")


def _toctree(*lines: str) -> str:
    return "\n".join(["", "```{toctree}", ":hidden:", *lines, "```", ""])
