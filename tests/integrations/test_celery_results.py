"""Results of Celery tasks carry timestamps: to the caller that fetches them, and to the callback of a chord."""

# pytest: slow

from __future__ import annotations

import sys

import pytest

from tests.celery_on_files import TIMEOUT_S

pytestmark = pytest.mark.processes


@pytest.mark.parametrize("backend", ["redis", "rpc", "sql"])
def test_what_waits_comes_after_the_tasks(backend, redis, start, tmp_path) -> None:
    """In the chord, the worker that is ahead ends first. So the other worker sends the callback."""
    url = {"redis": redis, "rpc": "rpc://", "sql": f"db+sqlite:///{tmp_path}/results.db"}[backend]

    def run(role):
        return start(sys.executable, "-P", "-m", "tests.integrations.celery_report", role, redis, url)

    def check(caller):
        *waited_for, last = caller.communicate(timeout=TIMEOUT_S)[0].split()
        assert max(waited_for) < last

    if backend == "sql":  # two processes would create the tables at once
        setup = f"from celery import Celery; Celery(backend={url!r}).AsyncResult('none').state"
        assert start(sys.executable, "-c", setup).wait(TIMEOUT_S) == 0
    run("ahead")
    check(run("get"))
    check(run("group"))
    if backend != "rpc":  # it has no chords
        caller = run("chord")
        assert caller.stdout.readline()
        run("right")
        check(caller)
