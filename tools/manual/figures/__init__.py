"""Fills the tables of the benchmarks from the recorded runs. The sentences around them are handwritten.

A document marks a generated block with ``<!-- figures: NAME -->`` and ``<!-- end -->``. ``NAME`` is a function in ``parts.py`` or
``engines.py`` that yields the rows of a table, or ``run`` for the paragraph that names the version and the machine.

``conditions.py``, ``distance.py``, ``state.py`` and ``totals.py`` fill sections of the same documents, but each has its own run.
Their blocks begin with the module's name, as in ``<!-- distance figures: NAME -->``.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path
from types import ModuleType
from typing import NamedTuple

from tools.manual.figures import conditions, distance, engines, parts, state, totals
from tools.manual.figures.cells import Figure, markdown
from tools.manual.figures.runs import ROOT, Run

BLOCK = re.compile(r"<!-- (?P<marker>(?:\w+ )?figures): (?P<name>\w+) -->\n.*?<!-- end -->", re.DOTALL)
#: A figure has *moved* if it is this much greater in one run than in another.
MOVE = 0.2


class Page(NamedTuple):
    """The module with the tables of one run, and the documents that show them.

    Attributes:
        scope: the subject of the sentence that names the run.
        marker: the words that begin each of its blocks.
    """

    tables: ModuleType
    documents: tuple[str, ...]
    scope: str
    marker: str = "figures"


PAGES = {
    "parts": Page(
        parts, ("docs/reference/benchmarks.md", "README.md"), "Unless a section names another run, all figures"
    ),
    "conditions": Page(
        conditions, ("docs/reference/benchmarks.md",), "The figures in this section", "conditions figures"
    ),
    "distance": Page(
        distance,
        ("docs/reference/benchmarks.md", "docs/operations/pipeline.md"),
        "The figures in this section",
        "distance figures",
    ),
    "engines": Page(engines, ("docs/reference/stream-engines.md",), "Unless a section names another run, all figures"),
    "state": Page(state, ("docs/reference/stream-engines.md",), "The figures in this section", "state figures"),
    "totals": Page(totals, ("docs/reference/stream-engines.md",), "The figures in this section", "totals figures"),
}


class Move(NamedTuple):
    """A published figure that differs between two runs."""

    where: str
    before: Figure
    after: Figure

    def __str__(self) -> str:
        return f"{self.where}: {self.before.value:.4g} -> {self.after.value:.4g} {self.after.unit}".rstrip()


def filled(page: str, run: Run) -> dict[Path, str]:
    """Return the text of each document of a page, with the figures of ``run``."""

    tables, _, scope, marker = PAGES[page]

    def block(found: re.Match[str]) -> str:
        if found["marker"] != marker:
            return found[0]
        name = found["name"]
        text = _paragraph(scope, run) if name == "run" else markdown(getattr(tables, name)(run))
        return f"<!-- {marker}: {name} -->\n{text}\n\n<!-- end -->"

    return {path: BLOCK.sub(block, text) for path, text in _documents(page).items()}


def write(page: str) -> None:
    """Fill the documents of a page from its recorded run."""
    for path, text in filled(page, Run.load(page)).items():
        path.write_text(text, encoding="utf-8")


def moves(page: str, before: Run, after: Run) -> list[Move]:
    """Return the published figures that have moved. A table is skipped if the earlier run did not measure all of it."""
    found = []
    for name in _table_names(page):
        try:
            earlier = list(_figures(page, name, before))
        except KeyError:
            continue
        for (where, old), (_, new) in zip(earlier, _figures(page, name, after), strict=True):
            if max(old.value, new.value) > (1 + MOVE) * min(old.value, new.value):
                found.append(Move(where, old, new))
    return found


def _documents(page: str) -> dict[Path, str]:
    return {ROOT / name: (ROOT / name).read_text(encoding="utf-8") for name in PAGES[page].documents}


def _table_names(page: str) -> list[str]:
    blocks = [block for text in _documents(page).values() for block in BLOCK.findall(text)]
    return [name for marker, name in blocks if marker == PAGES[page].marker and name != "run"]


def _figures(page: str, name: str, run: Run) -> Iterator[tuple[str, Figure]]:
    """Yield the figures of a table, each with its table, row and column."""
    titles, *body = getattr(PAGES[page].tables, name)(run)
    for row in body:
        label = ", ".join(cell for cell in row if isinstance(cell, str) and cell)
        for title, cell in zip(titles, row, strict=True):
            if isinstance(cell, Figure):
                yield f"{name} | {label} | {title}", cell


def _paragraph(scope: str, run: Run) -> str:
    machine = "a virtual machine" if run.shared("virtual") == "yes" else "a machine"
    return (
        f"{scope} are from one run of **flocktime {run.shared('flocktime')}**, on {run.date}.\n"
        f"It used {machine} with {run.shared('cores')} cores ({run.processor}), {run.shared('system')}, "
        f"and conda-forge's {run.python}."
    )
