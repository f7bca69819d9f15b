"""Evaluates the alert rules of ``examples/deployment`` with ``promtool test rules``.

A scrape maps each series of one target to its value. A minute is a list with one scrape of each target.
"""

import http.client
import json
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

import pytest
from prometheus_client import generate_latest

from flocktime.integrations.prometheus import FlocktimeCollector
from tests.repository import ROOT
from tests.waiting import LIMIT_S

RULES = ROOT / "examples/deployment/alerts.yml"
#: What Prometheus stores for a target that does not answer.
DOWN = {"up": 0.0}
#: This is longer than any rule waits.
LONG_MINUTES = 15

needs_promtool = pytest.mark.skipif(
    shutil.which("promtool") is None, reason="promtool is not installed (Debian package prometheus)"
)


def parse(text):
    """The scrape of a target that answers with this text."""
    samples = [line.rsplit(" ", 1) for line in text.splitlines() if line.startswith("flocktime_")]
    return {"up": 1.0} | {series: float(value) for series, value in samples}


def scrape(subject):
    """The scrape of a service that exports this clock or flock."""
    return parse(generate_latest(FlocktimeCollector(subject)).decode())


def lasting(*scrapes):
    """The minutes during which these targets keep their values."""
    return [scrapes] * LONG_MINUTES


def alerts(minutes, job="orders"):
    """The names of the alerts that fire at any time during these minutes."""
    # The test expects no alert, so promtool prints each alert that has fired.
    query = {"expr": 'max_over_time(ALERTS{alertstate="firing"}[1d])', "eval_time": f"{len(minutes) - 1}m"}
    test = {"interval": "1m", "input_series": list(_input_series(minutes, job)), "promql_expr_test": [query]}
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder, "test.yml")
        file.write_text(json.dumps({"rule_files": [str(RULES)], "tests": [test]}), encoding="utf-8")
        command = ["promtool", "test", "rules", file]
        done = subprocess.run(command, capture_output=True, text=True, timeout=LIMIT_S, check=False)
    output = done.stdout + done.stderr
    fired = set(re.findall(r'alertname="(\w+)"', output))
    assert fired or done.returncode == 0, output
    return fired


def _input_series(minutes, job):
    for number, scrapes in enumerate(zip(*minutes, strict=True)):
        for series in set().union(*scrapes):
            name, _, label = series.removesuffix("}").partition("{")
            values = [f"{each[series]:.6f}" if series in each else "stale" for each in scrapes]
            yield {"series": f'{name}{{job="{job}",instance="host-{number}",{label}}}', "values": " ".join(values)}


def get(address: tuple[str, int], path: str, **headers: str) -> str:
    """Return the body of a successful HTTP request."""
    connection = http.client.HTTPConnection(*address, timeout=LIMIT_S)
    connection.request("GET", path, headers=headers)
    response = connection.getresponse()
    body = response.read().decode()
    connection.close()
    assert response.status == 200, body
    return body
