"""Real workers of RQ and uWSGI, which exit or fork without Python's hooks."""

import os
import shlex
import signal
import socket
import subprocess
from urllib.request import urlopen

import pytest
import rq

from tests.redis_streams.collecting import PATIENCE_S, stored_events
from tests.repository import ROOT
from tests.waiting import until

pytestmark = pytest.mark.processes

GUIDE_OPTIONS = '--master --hook-master-start "unix_signal:15 gracefully_kill_them_all"'
SERVICE = """
import os
from flocktime import Clock
from flocktime.stream.redis import Writer
from flocktime.stream.redis._writing import sender
from tests.redis_streams.server import connect

sender.LINGER_S = 3600  # An event stays in the buffer until something waits for it.
events = Writer(connect(os.environ["REDIS_URL"]), "events", clock=Clock())

def record(step):
    events.push({"step": step})
"""

JOBS = """
def fail(step):
    record(step)
    raise ValueError(step)

def callback(job, *_):
    record(f"after {job.id}")
"""

WSGI = """
import time, uwsgi

def application(environ, start_response):
    record("request")
    start_response("200 OK", [])
    yield b"ok"
    time.sleep(0.3)  # The signal finds this worker busy.

sender.FORK_S = 30  # A busy machine must not look like an outage.
uwsgi.post_fork_hook = lambda: open(f"{os.getpid()}.worker", "w").close()
record("import")
"""


def steps(client):
    return [event["step"] for event in stored_events(client)]


def test_no_job_of_rq_loses_events(server, client, python, tmp_path):
    """That includes a failing job, and callbacks, even if a callback makes the first push of its process."""
    (tmp_path / "service.py").write_text(SERVICE + JOBS)
    queue, callback = rq.Queue(connection=client), rq.Callback("service.callback")
    queue.enqueue("service.record", "plain")
    queue.enqueue("service.record", "good", job_id="good", on_success=callback)
    queue.enqueue("service.fail", "bad", job_id="bad", on_failure=callback)
    queue.enqueue("os.getpid", job_id="silent", on_success=callback)
    last = queue.enqueue("os.getpid")  # It starts after the processes of the other jobs have ended.
    python("-m", "rq.cli", "worker", "--url", server.url)
    until(lambda: last.is_finished)
    assert steps(client) == ["plain", "good", "after good", "bad", "after bad", "after silent"]


@pytest.mark.skipif("LATEST_UWSGI" not in os.environ, reason="uWSGI is installed by ./check slow_python")
def test_uwsgi_loses_no_event_in_a_reload_or_shutdown(client, python, tmp_path, monkeypatch):
    """All workers run although the master has pushed at import, and they do not repeat that event."""
    assert GUIDE_OPTIONS in (ROOT / "docs/operations/pipeline.md").read_text()
    installed = os.environ["LATEST_UWSGI"]
    monkeypatch.syspath_prepend(installed)
    (tmp_path / "service.py").write_text(SERVICE + WSGI)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        options = f"{GUIDE_OPTIONS} --processes=4 --need-app --module=service --http-socket=fd://{listener.fileno()}"
        master = python(
            f"{installed}/bin/uwsgi", *shlex.split(options), pass_fds=[listener.fileno()], stdin=subprocess.DEVNULL
        )
        url = f"http://127.0.0.1:{listener.getsockname()[1]}"
    for starts, ending in enumerate([signal.SIGHUP, signal.SIGTERM], 1):
        until(lambda starts=starts: len(list(tmp_path.glob("*.worker"))) == 4 * starts)
        for _ in range(8):
            with urlopen(url, timeout=PATIENCE_S) as response:
                assert response.read(2) == b"ok"
        master.send_signal(ending)
    master.wait(PATIENCE_S)
    assert steps(client) == 2 * ["import", *8 * ["request"]]
