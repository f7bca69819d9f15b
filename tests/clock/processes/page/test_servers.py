"""The recipes in ``docs/operations/deployment.md``: servers and pools of processes on one page, beside one flock member."""

from __future__ import annotations

import multiprocessing
from pathlib import Path

import pytest

from flocktime import Clock
from tests.campaigns.host_page.serving import ask, gunicorn, served, uvicorn
from tests.clock.processes.page import work
from tests.clock.processes.page.work import assert_one_clock, in_order
from tests.interpreters import Python, environment, run_python
from tests.repository import ROOT

REQUESTS = 600
TIMEOUT_S = 60


@pytest.mark.parametrize("preload", [True, False], ids=["preloaded", "each for itself"])
def test_gunicorn(preload: bool, page: Path, member: str) -> None:
    """The workers of gunicorn issue timestamps as one clock, whether they inherit it or open the page. All follow the member."""
    pytest.importorskip("gunicorn", reason="gunicorn is not installed")
    _check(gunicorn(preload=preload), "application", page, member)


def test_uvicorn(page: Path, member: str) -> None:
    """So do the workers of uvicorn, which open the page when they import the application."""
    pytest.importorskip("uvicorn", reason="uvicorn is not installed")
    _check(uvicorn(workers=3), "asgi", page, member)


def _check(command: list[str], name: str, page: Path, member: str) -> None:
    before = Clock.open(page).now()
    with served([*command[:-1], f"tests.clock.processes.page.app:{name}"], page) as address:
        answers = ask(address, REQUESTS, workers=2)
    clock = Clock.open(page)
    after = clock.now()
    assert len(answers.stamps) >= REQUESTS
    assert len(answers.workers) > 1, "one worker answered all requests"
    assert {worker.decode().partition(":")[2] for worker in answers.workers} == {member}
    assert answers.back == 0
    assert before.to_bytes() < min(answers.stamps) <= max(answers.stamps) < after.to_bytes()
    assert_one_clock([sorted(answers.stamps)], clock.node)


@pytest.mark.parametrize("method", multiprocessing.get_all_start_methods())
def test_multiprocessing(method: str, page: Path, member: str) -> None:
    """So do the workers of a pool and their parent, with every start method."""
    work.open_page(str(page))
    assert work.clock is not None
    started = () if method == "fork" else (str(page),)
    with multiprocessing.get_context(method).Pool(2, work.open_page if started else None, started) as pool:
        done = pool.map(work.issue_and_follow, [200] * 8, chunksize=1)
    done.append(work.issue_and_follow(200))
    assert {follows for follows, *_ in done} == {member}
    processes = in_order(batch for _, *batch in done)  # type: ignore[misc]
    assert len(processes) > 1, "the parent did all the work"
    assert_one_clock(processes, work.clock.node)


def test_celery(page: Path, member: str, tmp_path: Path) -> None:
    """So do the processes of Celery's prefork pool, which inherit the clock, and the process that sends them tasks."""
    pytest.importorskip("celery", reason="celery is not installed")
    variables = environment(HOST_PAGE=str(page), CELERY_FOLDER=str(tmp_path))
    worker = [
        "-P", "-m", "celery", "--quiet", "--app", "tests.clock.processes.page.celery_app",
        "worker", "--pool", "prefork", "--concurrency", "3", "--loglevel", "error",
        "--without-gossip", "--without-mingle", "--without-heartbeat",
    ]  # fmt: skip
    pool = Python(*worker, cwd=ROOT, env=variables)
    try:
        done = run_python("-P", "-m", "tests.clock.processes.page.celery_client", cwd=ROOT, env=variables)
    finally:
        pool.terminate()
        pool.wait(TIMEOUT_S)
    batches, own = [], list[bytes]()
    for line in done.stdout.splitlines():
        before, after, sender_follows, follows, pid, number, *issued = line.split()
        assert (sender_follows, follows) == (member, member)
        sent, received, *task = map(bytes.fromhex, [before, after, *issued])
        assert sent < task[0], "the task issued a timestamp below that of the process that sent it"
        assert task[-1] < received, "the sender issued a timestamp below the result"
        batches.append((int(pid), int(number), task))
        own += [sent, received]
    processes = in_order(batches)
    assert len(processes) > 1, "one process did all tasks"
    assert_one_clock([sorted(own), *processes], Clock.open(page).node)
