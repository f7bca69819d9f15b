"""The tables of the benchmarks come from their records, and each table belongs to a run with one version and one machine."""

from __future__ import annotations

import json
import re
from copy import deepcopy

import pytest
from tools.manual import figures
from tools.manual.figures import runs
from tools.manual.figures.cells import Figure
from tools.manual.figures.runs import Run
from tools.release import check_figures

from tests.repository import ROOT

each_page = pytest.mark.parametrize("page", figures.PAGES)


@each_page
def test_the_tables_match_the_records(page):
    """Nobody has edited a figure by hand."""
    filled = figures.filled(page, Run.load(page))
    stale = [path.name for path, text in filled.items() if path.read_text(encoding="utf-8") != text]
    assert not stale, "run: PYTHONPATH=python python -m tools.manual --pages"


@pytest.mark.parametrize("page", ["parts", "engines"])
def test_a_page_has_one_version_and_one_processor(page):
    """Its first paragraph names both, and none of its tables is handwritten."""
    run = Run.load(page)
    text = (ROOT / figures.PAGES[page].documents[0]).read_text(encoding="utf-8")
    first_paragraph = text.split("\n\n")[1]
    assert f"flocktime {run.shared('flocktime')}" in first_paragraph
    assert run.processor in first_paragraph
    assert "\n|" not in figures.BLOCK.sub("", text)


def test_the_section_on_distance_names_its_own_run():
    """Its figures can be published without the rest of the page, so it has its own version and processor."""
    run = Run.load("distance")
    for record in run.records.values():
        record["machine"] |= {"flocktime": "99.0.0", "processor": "Abacus"}
    text = figures.filled("distance", run)[ROOT / "docs/reference/benchmarks.md"]
    other_sections, section = text.split("## What if the server is far away?")
    for fact in ("flocktime 99.0.0", "Abacus"):
        assert fact in section
        assert fact not in other_sections


@pytest.mark.parametrize("fact", ["flocktime", "processor"])
def test_records_of_different_runs_are_rejected(fact):
    """One record of another version or machine is enough."""
    run = Run.load("parts")
    run.records["buffer"]["machine"][fact] = "another"
    with pytest.raises(ValueError, match=f"several values of '{fact}'"):
        figures.filled("parts", run)


@each_page
def test_the_records_name_no_path_or_host(page):
    """They describe the machine only by the facts that ``flocktime bench`` prints."""
    for record in Run.load(page).records.values():
        assert not {"host", "hostname", "node", "executable"} & record["machine"].keys()
        assert not re.search(r'[ "=]/\w', json.dumps(record))


def test_only_a_release_needs_the_figures_of_its_version(tmp_path, monkeypatch, capsys):
    """The tests above pass with the figures of an earlier version, but the check of a release fails."""
    monkeypatch.setattr(check_figures, "ROOT", tmp_path)
    measured = Run.load("parts").shared("flocktime")
    cargo = tmp_path / "Cargo.toml"
    cargo.write_text('[workspace.package]\nversion = "99.0.0"')
    with pytest.raises(SystemExit, match=rf"figures of {measured}, not 99\.0\.0\. Run: python -m benches publish"):
        check_figures.main()

    published = {page: Run.load(page) for page in figures.PAGES}
    monkeypatch.setattr(runs, "RESULTS", tmp_path)
    for page, run in published.items():
        for record in run.records.values():
            record["machine"]["flocktime"] = "99.0.0"
        run.save(page)
    check_figures.main()
    assert capsys.readouterr().out == "the published figures are of 99.0.0\n"


@pytest.mark.parametrize(("factor", "is_listed"), [(1.19, False), (1.21, True), (1 / 1.19, False), (1 / 1.21, True)])
def test_a_figure_that_moves_by_over_a_fifth_is_listed(factor, is_listed):
    """The direction does not matter."""
    before = Run.load("engines")
    after = deepcopy(before)
    after["nexmark"]["q7"] *= factor
    moved = [move.where for move in figures.moves("engines", before, after)]
    assert moved == ["nexmark | q7, The highest bid per window | CPU time, relative to Bytewax"] * is_listed


@pytest.mark.parametrize(
    ("figure", "text"),
    [
        (Figure(0.7449), "0.74"),
        (Figure(0.999), "1.0"),
        (Figure(1_493_000), "1,500,000"),
        (Figure(996, "ns"), "1.0 µs"),
        (Figure(17_400, "ns"), "17 µs"),
        (Figure(0.11, "µs"), "0.11 µs"),
        (Figure(0, "%"), "0.0 %"),
    ],
)
def test_figures_are_rounded(figure, text):
    """A figure shows two significant digits."""
    assert str(figure) == text


@each_page
def test_each_figure_is_within_a_twentieth_of_its_record(page):
    """A reader who divides two cells then gets about the measured ratio."""
    run = Run.load(page)
    found = [each for name in figures._table_names(page) for each in figures._figures(page, name, run)]
    assert found
    for where, figure in found:
        number, _, unit = str(figure).partition(" ")
        shown = float(number.replace(",", "")) * (1 if unit == figure.unit else 1000)
        assert shown == pytest.approx(figure.value, rel=0.05), where
