"""``flocktime demo`` with real processes: its outcome, its errors, and that nothing is left behind."""

from __future__ import annotations

import json
import os
import re
import signal
import subprocess
import sys
from base64 import b64decode
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from html.parser import HTMLParser
from itertools import permutations
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from flocktime.cli.demo import processes
from flocktime.cli.demo.command import EXPLANATION
from flocktime.cli.demo.plan import NAMES, WORKERS, make_plan
from flocktime.cli.main import main
from tests.backends import needs_compiled_backend
from tests.interpreters import hangups, run_python

from .demo_processes import marked, new_mark, read_until, shared_memory, start_demo, wait_until_gone

pytest.importorskip("rich")


@given(st.integers(-(2**70), 2**70))
def test_every_seed_gives_five_different_clocks(seed: int) -> None:
    """One clock is an hour behind, the others are within 200 ms and at least 20 ms apart. A seed repeats exactly."""
    plan = make_plan(seed, 1.0)
    assert plan == make_plan(seed, 1.0)
    offsets = {service.name: service.offset_us for service in plan.services}
    assert len({plan.runaway, plan.behind, plan.restarted}) == 3
    assert offsets.pop(plan.behind) == -3_600_000_000
    assert all(abs(offset) <= 200_000 for offset in offsets.values())
    assert all(abs(one - other) >= 20_000 for one, other in permutations(offsets.values(), 2))


class Seen(HTMLParser):
    """The tags of a page, and the addresses that it loads."""

    def __init__(self, html: str) -> None:
        super().__init__()
        self.tags: set[str] = set()
        self.addresses: list[str] = []
        self.feed(html)

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.tags.add(tag)
        self.addresses += [value or "" for name, value in attrs if name in ("src", "href")]


@needs_compiled_backend
@pytest.mark.processes
def test_a_whole_demonstration(tmp_path: Path) -> None:
    """Timestamps contradict nothing and wall clocks do, two services are called wrong, and one comes back. The report needs
    no other file. The help explains each field of the JSON."""
    report = tmp_path / "report.html"
    arguments = ["demo", "--json", "--seconds", "1", "--seed", "11", "--report", str(report)]
    ran = run_python("-m", "flocktime", *arguments)
    assert str(report.resolve()) in ran.stderr
    outcome: dict[str, Any] = json.loads(ran.stdout)
    assert (outcome["contradictions"], outcome["failures"]) == (0, [])
    assert [field for field in outcome if field not in EXPLANATION.partition("fields of the JSON")[2]] == []
    assert outcome["by_wall_clock"]["inverted"] > outcome["by_wall_clock"]["judged"] / 10
    assert {entry["sender"] for entry in outcome["refused"]} == {outcome["runaway"]}
    assert 0 < outcome["skew_us"] < 2_000
    wrong = (outcome["runaway"], outcome["behind"])
    for service in outcome["services"]:
        others = sorted({*NAMES} - {service["name"]})
        assert service["called_wrong_by"] == (others if service["name"] in wrong else [])
        assert "synchronised" in service["states"]
    restarted = next(service for service in outcome["services"] if service["name"] == outcome["restarted"])
    assert restarted["states"].count("synchronised") >= 2
    assert f"{outcome['restarted']} is back and synchronised" in ran.stderr
    html = report.read_text(encoding="utf-8")
    seen = Seen(html)
    assert "script" not in seen.tags
    assert [address.partition(",")[0] for address in seen.addresses] == ["data:image/svg+xml;base64"] * 2
    chart = b64decode(seen.addresses[0].partition(",")[2]).decode()
    assert re.search(r'fill: #ffffff"/>\s*</g>\s*<[^<]*jumps to 2051', chart), "the label needs a background"
    assert "No timestamp contradicts causality." in html
    assert "The events of one request, sorted in two ways" in html
    assert f"Sorted by flocktime timestamp, 0 of {outcome['by_wall_clock']['judged']:,} messages" in html
    assert " sent request to " in html
    assert " received response from " in html


@needs_compiled_backend
@pytest.mark.processes
def test_services_that_do_not_start_are_an_error(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """The error names the step that took too long and the states of the services."""
    monkeypatch.setattr(processes, "PATIENCE_S", 0.01)
    assert main(["demo"]) == 1
    assert "the services did not start within 0.01 s: " in capsys.readouterr().err


@needs_compiled_backend
@pytest.mark.processes
def test_a_service_that_dies_ends_the_demonstration(tmp_path: Path) -> None:
    """The error names the service and its exit code, and no process is left."""
    with demo(tmp_path) as (process, mark):
        read_until(process, "requests begin")
        os.kill(next(pid for pid, command in marked(mark).items() if command.endswith(" stock")), signal.SIGKILL)
        out, said = process.communicate(timeout=120)
        assert (process.returncode, out) == (1, "")
        assert "flocktime demo: a process of service stock ended with exit code -9" in said


@needs_compiled_backend
@pytest.mark.processes
@pytest.mark.parametrize(
    ("signum", "when"),
    [(signal.SIGINT, "starting 5 services"), (signal.SIGTERM, "requests begin"), (signal.SIGHUP, "requests begin")],
)
def test_a_signal_ends_everything(tmp_path: Path, signum: signal.Signals, when: str) -> None:
    """No process, no file, no shared memory and no outcome is left, and the exit code has the signal."""
    with hangups(ignored=False), demo(tmp_path) as (process, mark):
        read_until(process, when)
        shared = shared_memory(mark)
        assert len(shared) == len(NAMES) or when == "starting 5 services"
        process.send_signal(signum)
        out, said = process.communicate(timeout=120)
        assert (process.returncode, out) == (128 + signum, "")
        assert f"stopped by {signum.name}" in said
        assert "Traceback" not in said
        assert list(tmp_path.iterdir()) == []
        assert [path for path in shared if Path(path).exists()] == []


@needs_compiled_backend
@pytest.mark.processes
def test_killing_the_parent_ends_the_services(tmp_path: Path) -> None:
    """The services notice that their standard input has ended."""
    with demo(tmp_path) as (process, mark):
        read_until(process, "requests begin")
        assert len(marked(mark)) == 1 + len(NAMES) * WORKERS
        process.kill()
        process.communicate(timeout=120)


@contextmanager
def demo(folder: Path) -> Iterator[tuple[subprocess.Popen[str], str]]:
    """A long demonstration with its own temporary folder. All of its processes must have ended afterwards."""
    if not Path("/proc/self/environ").exists():
        pytest.skip("looks for processes in /proc")
    mark = new_mark()
    with start_demo(mark, "--seconds", "60", "--json", temporary=folder) as process:
        yield process, mark
    wait_until_gone(mark)


@pytest.mark.parametrize(
    ("arguments", "says"),
    [
        (["--seconds", "-1"], "--seconds: must be from 0 to 600, got '-1'"),
        (["--seconds", "nan"], "--seconds: must be from 0 to 600, got 'nan'"),
        (["--seconds", "601"], "--seconds: must be from 0 to 600, got '601'"),
        (["--seed", "x"], "--seed: invalid int value: 'x'"),
        (["extra"], "unrecognized arguments: extra"),
    ],
)
def test_wrong_usage(arguments: list[str], says: str, capsys: pytest.CaptureFixture[str]) -> None:
    """Exit code 2, with the option, its range and the value."""
    with pytest.raises(SystemExit) as stopped:
        main(["demo", *arguments])
    assert stopped.value.code == 2
    assert says in capsys.readouterr().err


@needs_compiled_backend
@pytest.mark.parametrize("place", [lambda here: here / "missing" / "report.html", lambda here: here])
def test_a_report_that_cannot_be_written(
    place: Callable[[Path], Path], tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """The place is checked before any service starts."""
    assert main(["demo", "--report", str(place(tmp_path))]) == 2
    said = capsys.readouterr().err
    assert "no file can be written there" in said
    assert "starting 5 services" not in said


@needs_compiled_backend
@pytest.mark.parametrize(("module", "arguments"), [("rich", []), ("matplotlib", ["--report", "report.html"])])
def test_a_missing_extra_says_what_to_install(
    module: str, arguments: list[str], monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """Exit code 3 and the command that installs it. Only the report needs matplotlib."""
    monkeypatch.setitem(sys.modules, module, None)
    assert main(["demo", *arguments]) == 3
    assert f"needs {module}, which is not installed: pip install {module}\n" in capsys.readouterr().err
