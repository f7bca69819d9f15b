"""Each exported name, command, flag and metric has an entry in the reference, and each page is in the index."""

from __future__ import annotations

import json
import re
import sys
from pathlib import Path

import pytest
from tools.manual import api, reference

import flocktime
from tests.docs.pages import name_of
from tests.interpreters import environment, run_python
from tests.repository import ROOT

DOCS = ROOT / "docs"


def page(name: str) -> str:
    return (DOCS / name).read_text(encoding="utf-8")


def test_generated_pages_are_up_to_date() -> None:
    """They change with the metrics, the public names, the methods of the main classes, and their summaries."""
    pytest.importorskip("grpc")  # The child imports all public modules, and grpcio has no free-threaded wheels.
    program = "import json; from tools.manual import reference; print(json.dumps(reference.pages()))"
    printed = run_python("-c", program, text=False, env=environment(FLOCKTIME_PURE="1")).stdout
    stale = [name for name, text in json.loads(printed).items() if page(name) != text]
    assert not stale, f"run: PYTHONPATH=python {sys.executable} -m tools.manual --pages"


@pytest.mark.parametrize(("name", "method"), [("Clock", "now"), ("Timestamp", "to_hex"), ("Windowed", "agg")])
def test_the_api_page_leads_to_the_methods(name: str, method: str) -> None:
    """A class and its method link to the file that defines them, and not to the module that exports them."""
    files = re.findall(rf"^\| \[`{name}(?:\.{method})?`\]\((.*?)\)", page("reference/api.md"), re.MULTILINE)
    assert len(files) == 2
    assert all(f"def {method}(" in page(f"reference/{file}") for file in files)


def test_the_api_page_has_a_summary_for_each_name() -> None:
    """A reader of the repository learns what a name does without opening its source file."""
    rows = re.findall(r"^\| \[`([\w.]+)`\]\(.*?\) \|(.*)\|$", page("reference/api.md"), re.MULTILINE)
    assert {name for name, _ in rows} > {entry.name for names in api.entries().values() for entry in names}
    assert [name for name, summary in rows if not summary.strip()] == []


def test_each_exported_name_is_described() -> None:
    """It has a docstring, or a comment if it is a constant."""
    entries = [entry for names in api.entries().values() for entry in names]
    assert len(entries) > 150
    assert [f"{entry.module}.{entry.name}" for entry in entries if not entry.description] == []


def test_each_command_and_flag_is_described() -> None:
    """Its flags are in its own section."""
    commands = reference.site_pages()["reference/commands.md"]
    sections = {section.partition("\n")[0]: section for section in re.split(r"\n#+ ", commands)}
    for parser in reference.parsers():
        for action in reference.arguments(parser):
            assert action.help, f"{parser.prog}: {action.dest}"
            assert all(flag in sections[parser.prog] for flag in action.option_strings)


def test_each_metric_is_described() -> None:
    """That includes any metric that a module defines outside of the known lists."""
    sources = (path.read_text(encoding="utf-8") for path in Path(flocktime.__file__).parent.rglob("*.py"))
    defined = {name for text in sources for name in re.findall(r'Metric\(\s*"(flocktime_\w+)"', text)}
    assert len(defined) > 20
    assert defined == set(re.findall(r"^\| `(\w+)`", page("reference/metrics.md"), re.MULTILINE))


@pytest.mark.parametrize("path", sorted(set(DOCS.rglob("*.md")) - {DOCS / "index.md"}), ids=name_of)
def test_each_page_is_in_the_index(path: Path) -> None:
    """The sidebar of the site is made from the index."""
    assert f"]({path.relative_to(DOCS).as_posix()})" in page("index.md")
