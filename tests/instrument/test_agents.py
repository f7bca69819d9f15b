"""``instrument`` and the real agents of New Relic and ddtrace wrap the same methods, and neither disturbs the other.

ddtrace has a pytest plugin, so the agents need a folder of their own: ``uv pip install --target FOLDER newrelic ddtrace``.
Pass that folder in the variable ``TRACING_AGENTS``.
"""

from __future__ import annotations

import json
import os

import pytest

from tests.interpreters import environment, run_python

FOLDER = os.environ.get("TRACING_AGENTS")
pytestmark = pytest.mark.skipif(not FOLDER, reason="TRACING_AGENTS must be a folder with newrelic and ddtrace")


@pytest.mark.parametrize("order", ["agent import instrument", "instrument agent import"])
@pytest.mark.parametrize("agent", ["newrelic", "ddtrace"])
def test_each_path_has_timestamps_and_a_trace(agent, order):
    """Between five servers and five clients, each request succeeds, carries a timestamp both ways, and continues its trace."""
    # A developer's own settings could send these traces to a real account.
    variables = {
        name: value for name, value in environment().items() if not name.startswith(("DD_", "NEW_RELIC_", "OTEL_"))
    }
    variables["PYTHONPATH"] = os.pathsep.join([FOLDER, variables["PYTHONPATH"]])
    command = ["-P", "-m", "tests.instrument.traced_services", agent, *order.split()]
    result = run_python(*command, env=variables)
    paths = json.loads(result.stdout.splitlines()[-1])
    expected = {"merged_by_server": 1, "merged_by_client": 1, "is_one_trace": True}
    assert len(paths) == 25
    assert paths == dict.fromkeys(paths, expected), result.stderr
