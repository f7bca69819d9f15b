"""``instrument`` with Celery."""

from __future__ import annotations

import os
import signal
from contextlib import suppress
from types import SimpleNamespace

import pytest
from celery import Celery
from celery.app.task import Context
from celery.signals import after_task_publish, before_task_publish, task_postrun, task_prerun

from flocktime import Timestamp, instrument
from flocktime.integrations._shared import celery_tasks
from flocktime.integrations.celery import connect
from tests.celery_on_files import TIMEOUT_S, make_app, wait
from tests.instrument import programs
from tests.instrument.clocks import SKEW_US, counted, failing, standing
from tests.interpreters import Python, environment, run_python
from tests.repository import ROOT


@pytest.fixture(autouse=True)
def _not_connected(monkeypatch):
    monkeypatch.setattr(celery_tasks, "explicit", None)
    monkeypatch.setattr(after_task_publish, "receivers", [])


@pytest.fixture(params=["instrument", "connect"])
def worker(request, tmp_path):
    """The application for a running prefork worker."""
    command = [
        "-P", "-m", "celery", "--quiet", "--app", "tests.instrument.celery_worker",
        "worker", "--pool", "prefork", "--concurrency", "1", "--without-gossip", "--without-mingle", "--without-heartbeat",
    ]  # fmt: skip
    app, variables = make_app(tmp_path), environment(CELERY_FOLDER=str(tmp_path), CELERY_SET_UP=request.param)
    with Python(*command, cwd=ROOT, env=variables, start_new_session=True) as process:
        yield app
        os.killpg(process.pid, signal.SIGKILL)  # the worker takes seconds to end by itself


@pytest.fixture
def app():
    return Celery(broker="memory://", backend="cache+memory://", set_as_current=False)


def published(**headers):
    assert not any(error for _, error in before_task_publish.send("work", headers=headers))
    return headers


def run(headers):
    task = SimpleNamespace(request=Context(headers=headers))
    assert not any(error for _, error in task_prerun.send("work", task=task))
    task_postrun.send("work", task=task)


def test_a_prefork_worker(worker, tmp_path):
    """The sender's line, each "received", each line of a task, and the fetching of the result are in this order."""
    seen = 0
    for skew_us in (-SKEW_US, SKEW_US):
        for step, ending in enumerate(["return", "failure", "retry", "chain"]):
            clock = instrument(standing(skew_us + step))
            before = clock.now()
            task = worker.signature("work", [ending], immutable=True)
            result = (task | task.clone() if ending == "chain" else task).delay()
            with suppress(ValueError):
                assert [name for name in wait(result) if "flocktime" in name] == ["flocktime"]
            after = clock.now()
            assert result.failed() == (ending == "failure")
            lines = [
                line for line in (tmp_path / "log").read_text().splitlines() if line.endswith(("received", "running"))
            ]
            order = [before, *(Timestamp.from_str(line.split()[0]) for line in lines[seen:]), after]
            assert len(order) == (6 if ending in {"retry", "chain"} else 4)
            assert order == sorted(order), (skew_us, ending)
            seen = len(lines)


@pytest.mark.parametrize("calls", [[instrument], [instrument, connect], [connect, instrument]])
def test_each_message_is_counted_once(app, calls):
    """That holds for tasks and results, also beside ``connect``. An earlier clock counts nothing."""
    earlier, clock = instrument(standing()), standing()
    for call in calls:
        call(clock)
    for headers in (published(), None, None):
        run(headers)
    app.backend.meta_from_decoded(app.backend._get_result_meta(1, "SUCCESS", None, None))
    assert (counted(earlier), counted(clock)) == ({}, {"injected": 2, "adopted": 2, "absent": 2})


@pytest.mark.parametrize("skew_us", [-SKEW_US, SKEW_US])
def test_connect_with_another_clock(app, skew_us):
    """Both clocks keep their order, with tasks and with results."""
    own = standing(skew_us)
    connect(own)
    clock = instrument(standing())
    for send in (published, lambda: app.backend._get_result_meta(1, "SUCCESS", None, None)):
        assert max(own.now(), clock.now()) < Timestamp.from_hex(send()["flocktime"])
    for step, receive in enumerate([run, app.backend.meta_from_decoded], 1):
        sent = standing(max(skew_us, 0) + step).now()
        receive({"flocktime": sent.to_hex(), "status": "SUCCESS"})
        assert sent < min(own.now(), clock.now())


def test_an_existing_header():
    """The greater timestamp is sent."""
    instrument(standing())
    ahead, behind = standing(SKEW_US).now().to_hex(), standing(-SKEW_US).now().to_hex()
    assert published(flocktime=ahead)["flocktime"] == ahead
    assert published(flocktime=behind)["flocktime"] > behind


def test_no_epoch_from_a_task(app):
    """The clock rejects it on receipt and at the start, and a retry does not pass it on."""
    clock = instrument(standing())
    headers = {"flocktime": standing(epoch=1).now().to_hex(), "own": "kept"}

    @app.task(shared=False, Strategy=staticmethod(lambda *_: id))
    def task():
        pass

    task.start_strategy(app, None)(SimpleNamespace(headers=headers))
    run(headers)
    assert (clock.epoch, counted(clock)) == (0, {"refused": 1})
    assert task.signature_from_request(Context(headers=headers)).options["headers"] == {"own": "kept"}


def test_a_failing_clock(app):
    """Tasks and results go on without timestamps."""
    instrument(failing())
    assert published() == {}
    run({"flocktime": standing().now().to_hex()})
    app.backend.mark_as_done("failing", 1)
    assert app.AsyncResult("failing").get(timeout=TIMEOUT_S) == 1


@pytest.mark.parametrize("module", ["celery.backends.rpc", "flocktime.integrations.celery"])
def test_importing_after_the_call(module):
    """Celery is connected, also if the explicit integration imports it."""
    program = f"""
from flocktime import instrument, instrumented
from flocktime.integrations.headers import counters
clock = instrument()
import {module}
from celery import Celery
app = Celery(broker="memory://", backend="cache+memory://")
app.backend.mark_as_done(app.send_task("work").id, 1)
assert counters(clock)["injected"] == 2 and not instrumented()["failed"]
"""
    run_python("-P", "-c", program)


@pytest.mark.parametrize(("ending", "line"), [("failure", "raised unexpected"), ("return", "succeeded in")])
def test_the_outcome_precedes_the_callers_next_line(worker, tmp_path, ending, line):
    """The worker logs it after it has stored the result."""
    clock = instrument(standing(-SKEW_US))
    with suppress(ValueError):
        wait(worker.signature("work", [ending]).delay())
    after = str(clock.now())
    wait(worker.signature("work", ["return"]).delay())  # the first task has then ended
    lines = (tmp_path / "log").read_text().splitlines()
    running, outcome = (next(each.split()[0] for each in lines if text in each) for text in ("running", line))
    assert running < outcome < after


@pytest.mark.parametrize("zone", ["EST5", "JST-9"])
@pytest.mark.parametrize("version", ["installed", "oldest", "untested"])
def test_the_time_of_a_result_keeps_its_meaning(tmp_path, zone, version):
    """The SQL backend deletes results by that time. In an untested version, it is left alone, with one warning."""
    if version == "oldest" and "OLDEST_CELERY" not in os.environ:
        pytest.skip("./check instrument installs the oldest Celery")
    program = f"""
        import datetime, os, sys
        if {version == "oldest"}:
            sys.path.insert(0, os.environ["OLDEST_CELERY"])
        import celery, flocktime
        if {version == "untested"}:
            celery.VERSION = (5, 2, 7)
        flocktime.instrument()
        app = celery.Celery(backend="db+sqlite:///results.db", result_expires=3600)
        for task in ("first", "second"):
            app.backend.store_result(task, "paper", "SUCCESS")
        app.backend.cleanup()
        done = app.backend.get_task_meta("first")["date_done"].replace(tzinfo=datetime.UTC)
        assert abs(done - datetime.datetime.now(datetime.UTC)) < datetime.timedelta(minutes=30)
    """
    log = programs.run(program, tmp_path, TZ=zone)
    assert log.count("Upgrade Celery to 5.3") == (1 if version == "untested" else 0)
