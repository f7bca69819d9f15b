"""The commands on the pages about traces, with input like that which the pages describe."""

# pytest: slow

from __future__ import annotations

import json
import shlex
import subprocess
from pathlib import Path
from random import Random

import pytest

from flocktime.replay import read_log, replay, slow_calls
from tests.docs.pages import source
from tests.interpreters import environment, run_python

pytestmark = pytest.mark.processes

SHOP_LOG = """\
2026-03-01 12:00:00.100 asks for stock
shop {"shop":1}
2026-03-01 12:00:00.040 looks into the shelf
stock {"stock":1, "shop":1}
2026-03-01 12:00:00.050 answers
stock {"stock":2, "shop":1}
2026-03-01 12:00:00.115 has the answer
shop {"shop":2, "stock":2}
"""


def printed(command: str, folder: Path, exit_code: int = 0) -> list[str]:
    """The lines that a command of flocktime writes to standard output and standard error."""
    finished = run_python(
        "-m",
        *shlex.split(command),
        check=False,
        cwd=folder,
        env=environment(COLUMNS="160", NO_COLOR="1"),
        stderr=subprocess.STDOUT,
    )
    assert finished.returncode == exit_code, finished.stdout
    return [line.rstrip() for line in finished.stdout.splitlines()]


def orders() -> list[dict[str, object]]:
    """The Zipkin spans of 200 requests, which call ``stock`` 20 times at once, then ``cache`` and ``price``, then ``bank``."""
    random = Random(7)

    def call(order: int, number: int, service: str, start_ms: int, ms: float) -> dict[str, object]:
        return {
            "traceId": f"{order:016x}",
            "parentId": f"{1:016x}",
            "id": f"{number:016x}",
            "kind": "CLIENT",
            "timestamp": 1_790_000_000_000_000 + order * 1_000_000 + start_ms * 1_000,
            "duration": round(ms * 1_000),
            "localEndpoint": {"serviceName": "orders"},
            "remoteEndpoint": {"serviceName": service},
        }

    def usually(ms: int, slow_ms: int = 0, one_in: int = 1_000_000) -> float:
        return random.gauss(slow_ms if random.random() < 1 / one_in else ms, ms / 20)

    spans = []
    for order in range(1, 201):
        spans += [call(order, 10 + item, "stock", 0, usually(2, slow_ms=40, one_in=100)) for item in range(20)]
        spans.append(call(order, 2, "cache", 100, usually(1, slow_ms=8, one_in=10)))
        spans.append(call(order, 3, "price", 100, usually(10)))
        spans.append(call(order, 4, "bank", 200, usually(30, slow_ms=90, one_in=50)))
    return spans


def test_the_report_of_tail(tmp_path: Path) -> None:
    """The command prints the table of the guide, and ``slow_calls`` returns the same rows."""
    page = "guide/traces.md"
    (tmp_path / "orders.json").write_text(json.dumps(orders()), encoding="utf-8")
    assert printed(source(page, "flocktime tail"), tmp_path) == source(page, "costs most").splitlines()

    found = slow_calls([tmp_path / "orders.json"])
    assert found.costs_most is not None
    assert found.costs_most.service == "stock"
    assert [(row.service, row.calls) for row in found.calls][:2] == [("stock", 4_000), ("bank", 200)]
    assert found.errors == []


def test_the_report_of_deskew(tmp_path: Path) -> None:
    """The command prints the report of the guide. With a reference, it states no assumption."""
    page = "guide/traces.md"
    client = {"traceId": "7", "id": "1", "timestamp": 1_772_366_400_100_123, "duration": 5_000}
    server = {"traceId": "7", "id": "2", "parentId": "1", "timestamp": 1_772_366_397_101_123, "duration": 3_000}
    client |= {"kind": "CLIENT", "localEndpoint": {"serviceName": "shop"}}
    server |= {"kind": "SERVER", "localEndpoint": {"serviceName": "stock"}}
    (tmp_path / "trace.json").write_text(json.dumps([client, server]), encoding="utf-8")

    command = source(page, "--output corrected.json")
    report = source(page, "spans moved").splitlines()
    assert printed(command, tmp_path) == report
    assert printed(f"{command} --reference shop", tmp_path) == report[:-1]
    assert printed(source(page, "--viewer"), tmp_path) == report


def test_the_pattern(tmp_path: Path) -> None:
    """The pattern of the reference reads the layout that the page describes."""
    log = '{"a":1} | a | 2026-03-01 12:00:00 | says hello\n{"b":1, "a":1} | b | 2026-03-01 12:00:01 | hears it\n'
    (tmp_path / "odd.log").write_text(log, encoding="utf-8")
    lines = printed(source("reference/traces.md", "--pattern") + " --json", tmp_path)
    assert json.loads("".join(lines))["files"][0]["events"] == 2


def test_a_missing_event(tmp_path: Path) -> None:
    """A log with a gap in its vector clocks is rejected, with the line and the reason."""
    (tmp_path / "bad.log").write_text('a {"a":1}\nstarts\na {"a":3}\nends\n', encoding="utf-8")
    error = "flocktime replay: bad.log:3: event 3 of 'a' follows event 1: event 2 is missing"
    assert error in printed("flocktime replay --json bad.log", tmp_path, exit_code=2)


def test_a_log_with_two_clocks(tmp_path: Path) -> None:
    """The report lists both clocks as candidates, and ``--output`` writes the events in causal order."""
    (tmp_path / "shop.log").write_text(SHOP_LOG, encoding="utf-8")
    assert printed("flocktime replay shop.log --output merged.jsonl", tmp_path) == [
        "shop.log",
        "  wrong clock    stock is behind shop, or shop is ahead of stock, by 60.000 to 65.000 ms: "
        "that explains 1 of 1 inversion",
        "  by wall clock  1 of 4 effects sorted before their cause, by up to 60.000 ms",
        "  by timestamp   0 of 4 effects sorted before their cause",
        "  recorded       2 processes, 4 events, 2 messages",
    ]
    merged = [json.loads(line) for line in (tmp_path / "merged.jsonl").read_text(encoding="utf-8").splitlines()]
    assert [event["process"] for event in merged] == ["shop", "stock", "stock", "shop"]
    expected = {
        "timestamp": "00000_2026-03-01T12:00:00.100000Z_0001_000100000002",
        "label": "2026-03-01 12:00:00.040 looks into the shelf",
        "wall": "2026-03-01T12:00:00.040000Z",
        "file": "shop.log",
        "line": 4,
    }
    assert merged[1].items() >= expected.items()


def test_the_same_log_in_python() -> None:
    """``replay`` returns the inversion and the range of the offset that the command prints."""
    result = replay(read_log(SHOP_LOG.splitlines()))
    ((cause, effect),) = result.inversions()
    assert (cause.process, effect.process, effect.line) == ("shop", "stock", 4)
    suspect = result.diagnosis.suspects[0]
    assert (suspect.process, suspect.ahead, suspect.at_least_us, suspect.at_most_us) == ("stock", False, 60_000, 65_000)
