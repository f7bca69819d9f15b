"""``python -m benches publish`` records what the benchmarks print, and keeps a page whose run has failed."""

import json
import shutil

import pytest
from benches import __main__ as benches
from benches.publish import environments, plan
from benches.publish.records import record_of
from tests.campaigns.common.figures import Table
from tools.manual import figures
from tools.manual.figures import runs


@pytest.fixture
def copy(tmp_path, monkeypatch):
    """A copy of the records and pages, on a machine that has all programs."""
    shutil.copytree(runs.RESULTS, tmp_path / "results")
    (tmp_path / "docs/reference").mkdir(parents=True)
    shutil.copy(runs.ROOT / "docs/reference/stream-engines.md", tmp_path / "docs/reference")
    monkeypatch.setattr(runs, "RESULTS", tmp_path / "results")
    monkeypatch.setattr(figures, "ROOT", tmp_path)
    for step in ("check_machine", "install", "install_bytewax", "install_kafka"):
        monkeypatch.setattr(environments, step, lambda *_: None)
    return tmp_path


def printing(changes):
    """A stand-in for the benchmarks, which prints the recorded figures with these changes."""
    records = {record["command"]: record for record in runs.Run.load("engines").records.values()}

    def output_of(job):
        record = records[job.command]
        found = [{"what": name, "value": changes.get(name, value)} for name, value in record["figures"].items()]
        return json.dumps({"machine": record["machine"], "figures": found})

    return output_of


@pytest.mark.parametrize("page", plan.PAGES)
def test_the_records_are_of_the_planned_commands(page):
    """If you change a command, its page must be measured again."""
    recorded = {name: record["command"] for name, record in runs.Run.load(page).records.items()}
    assert recorded == {name: job.command for name, job in plan.PAGES[page].items()}


def test_a_run_fills_the_page_and_lists_what_has_moved(copy, monkeypatch, capsys):
    """With ``--check``, a moved figure gives exit code 1."""
    monkeypatch.setattr(environments, "output_of", printing({"q7": 7.7}))
    assert benches.main(["publish", "engines", "--check"]) == 1
    assert "-> 7.7" in capsys.readouterr().out
    page = (copy / "docs/reference/stream-engines.md").read_text(encoding="utf-8")
    assert "| q7 | The highest bid per window | 7.7 |" in page
    assert benches.main(["publish", "engines", "--check"]) == 0


def test_a_failed_job_keeps_the_records(copy, monkeypatch, capsys):
    """A page never mixes two runs."""
    before = (copy / "results/engines.json").read_bytes()
    measure = printing({"q7": 7.7})

    def fail_last(job):
        if job == plan.PAGES["engines"]["shapes"]:
            raise environments.PublishError("Kafka did not start")
        return measure(job)

    monkeypatch.setattr(environments, "output_of", fail_last)
    assert benches.main(["publish", "engines"]) == 2
    assert "Kafka did not start" in capsys.readouterr().err
    assert (copy / "results/engines.json").read_bytes() == before


def test_missing_programs_are_named_before_anything_runs(monkeypatch, capsys):
    """The error says where to get them."""
    monkeypatch.setenv("PATH", "")
    assert benches.main(["publish", "parts"]) == 2
    assert "redis-server (apt-get install redis-server)" in capsys.readouterr().err


def test_an_indented_figure_is_named_after_its_parents():
    """Otherwise the figures of different cases would overwrite each other."""
    table = Table("row", "title", {})
    for what, value in [("a", 1.23456), ("  part", 2), ("    ratio", 3), ("b", 29_020), ("  part", float("nan"))]:
        table.add(what, value)
    record = record_of("command", json.dumps(table.as_data()))
    assert record["figures"] == {"a": 1.235, "a / part": 2, "a / part / ratio": 3, "b": 29_020}
