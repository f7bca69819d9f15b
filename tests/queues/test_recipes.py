"""The recipes in ``examples/integrations`` order a sender and a worker whose clocks differ by 0.4 s."""

import json
from collections import defaultdict
from contextlib import ExitStack
from typing import NamedTuple

import pytest

from flocktime import Timestamp
from tests.interpreters import Python, environment, run_python
from tests.redis_streams.server import PROGRAM, Server
from tests.waiting import LIMIT_S

pytestmark = [pytest.mark.processes, pytest.mark.parametrize("library", ["dramatiq", "rq", "taskiq", "mcp"])]


class Job(NamedTuple):
    """The log records of one job."""

    sent: dict
    attempts: list[dict]
    received: dict

    def runs_too_early(self):
        return any(attempt["timestamp"] <= self.sent["timestamp"] for attempt in self.attempts)

    def returns_too_early(self):
        return self.received["timestamp"] <= self.attempts[-1]["timestamp"]


def run_jobs(library, folder, recipe_roles, count):
    """Run ``count`` jobs while the sender is ahead, and five more jobs while the worker is ahead."""

    def command(role):
        return ["-c", f"import tests.queues.{library}_app as app; app.{role}()", role, recipe_roles, str(count)]

    variables = environment()
    with ExitStack() as stack:
        if library != "mcp":
            if PROGRAM is None:
                pytest.skip("redis-server is not installed")
            server = stack.enter_context(Server())
            variables["REDIS_URL"] = f"{server.url}?socket_timeout={LIMIT_S}"
            worker = stack.enter_context(Python(*command("worker"), env=variables, cwd=folder))
            stack.callback(worker.kill)
        run_python(*command("sender"), env=variables, cwd=folder)

    jobs = read_jobs(folder / "events.log")
    assert len(jobs) == count + 5
    for job in jobs:
        name = job.sent["job"]
        assert len(job.attempts) == (2 if name.endswith(("is_retried", "fails")) else 1)
        assert job.received["result"] == (None if name.endswith("fails") else "reserved")
    return jobs


def read_jobs(log):
    records = defaultdict(list)
    for line in log.read_text().splitlines():
        timestamp, message = line.split(" ", 1)
        record = json.loads(message)
        record["timestamp"] = timestamp  # The text sorts as the timestamp does.
        records[record["job"]].append(record)
    return [Job(sent, attempts, received) for sent, *attempts, received in records.values()]


def test_the_recipe_orders_jobs(library, tmp_path):
    """No job sorts before it was sent, even if it is retried or fails. Results are ordered too, except with Dramatiq."""
    jobs = run_jobs(library, tmp_path, "sender,worker", 100)

    assert [job for job in jobs if job.runs_too_early()] == []
    early_results = [job for job in jobs if job.returns_too_early()]
    assert early_results == (jobs[100:] if library == "dramatiq" else [])

    # A queue may give a retry to another worker, so the message itself must follow the failed attempt.
    if library != "mcp":
        for failed, retry in (job.attempts for job in jobs if len(job.attempts) == 2):
            assert str(Timestamp.from_hex(retry["header"])) > failed["timestamp"]


@pytest.mark.parametrize("recipe_roles", ["neither", "sender", "worker"])
def test_order_needs_the_recipe_on_both_sides(library, tmp_path, recipe_roles):
    """Jobs, retries and failures still work, but whichever process is behind logs its effects before their causes."""
    jobs = run_jobs(library, tmp_path, recipe_roles, 5)

    assert [job for job in jobs if job.runs_too_early()] == jobs[:5]
    assert [job for job in jobs if job.returns_too_early()] == jobs[5:]
