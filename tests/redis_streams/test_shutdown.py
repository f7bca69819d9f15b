"""A normal shutdown loses no event, and a fork neither repeats events nor waits for a server that is down."""

from __future__ import annotations

import signal
import socket
import subprocess
from urllib.request import urlopen

import pytest

from tests.redis_streams.collecting import PATIENCE_S, stored_events
from tests.waiting import until

#: More than one batch.
EVENTS = 600

#: ``work`` pauses Redis, so its events are still buffered when the process begins to exit.
SERVICE = f"""
import os
from flocktime import Clock
from flocktime.stream.redis import Writer
from tests.redis_streams.server import connect

client = connect(os.environ["REDIS_URL"])
writer = Writer(client, "events", clock=Clock())

def work(job, pause_ms=200):
    client.client_pause(pause_ms, all=False)
    push_all(job)

def push_all(job):
    for n in range({EVENTS}):
        writer.push(dict(job=job, n=n))
"""

WSGI = """
work("import", 0)

def app(environ, start_response):
    work(environ["PATH_INFO"], 0)
    start_response("200 OK", [("Content-Length", "0")])
    return []
"""

GUNICORN_CONFIGURATION = """
import os

def worker_exit(server, worker):
    if worker.pid == os.getpid():
        import service
        service.work(f"exit {worker.age}")
"""

#: The application pushes in its own shutdown code too.
FASTAPI = """
import contextlib, fastapi

@contextlib.asynccontextmanager
async def lifespan(app):
    yield
    work("shutdown", 600)

app = fastapi.FastAPI(lifespan=lifespan)

@app.get("/a")
async def handle():
    work("/a", 600)
"""

#: Django does not support the lifespan protocol.
DJANGO = """
import django.conf, django.core.asgi, django.http, django.urls

def handle(request):
    work("/a", 600)
    return django.http.HttpResponse()

django.conf.settings.configure(ROOT_URLCONF=__name__, ALLOWED_HOSTS=["127.0.0.1"])
urlpatterns = [django.urls.path("a", handle)]
app = django.core.asgi.get_asgi_application()
"""

HOOKS = {
    "no hook": "",
    "instrument": "import flocktime; flocktime.instrument()",
    "middleware": "from flocktime.integrations.asgi import FlocktimeMiddleware; app = FlocktimeMiddleware(app, Clock())",
}

#: Only the thread pool pushes at first. It also waits for Redis there, if the argument says so.
GEVENT_POOL = """
import gevent, sys

def task():
    push_all("pool")
    if sys.argv[1] == "flush":
        writer.flush(30)

if sys.argv[1] == "spawn":
    gevent.get_hub().threadpool.apply(lambda: gevent.spawn(task).get())
else:
    gevent.get_hub().threadpool.apply(task)
work("greenlet")
"""

CELERY = """
import pathlib, celery.signals

app = celery.Celery(broker="memory://")

@app.task
def task():
    work("task", 0)
    pathlib.Path("done").touch()

@celery.signals.worker_process_shutdown.connect
def last_work(**_):
    work("shutdown", 1500)  # The worker exits 1 s after this signal.

work("import", 0)
task.delay()
app.worker_main(["worker", "--concurrency=1", "--without-mingle", "--without-gossip"])
"""

FORK_WHILE_CELERY_CONNECTS = """
from celery.signals import worker_process_shutdown

worker_process_shutdown.lock.acquire()  # A thread holds this lock briefly during the first push of its process.
if os.fork() == 0:
    work("child")
    worker_process_shutdown.send(None)
    os._exit(0)
assert os.wait()[1] == 0
"""

MULTIPROCESSING = """
import multiprocessing, sys

if sys.argv[2] == "at import":
    writer.push({})

if __name__ == "__main__":
    child = multiprocessing.get_context(sys.argv[1]).Process(target=work, args=["child"])
    child.start()
    child.join()
    work("parent", 50)
"""

POOL = """
import concurrent.futures, multiprocessing, sys

if __name__ == "__main__":
    with multiprocessing.get_context(sys.argv[1]).Pool(1) as pool:
        pool.map(work, ["first", "second"])
    with concurrent.futures.ProcessPoolExecutor(1, multiprocessing.get_context("fork")) as executor:
        executor.submit(work, "executor").result()
"""

POOL_DURING_AN_OUTAGE = """
import multiprocessing
from flocktime.stream.redis._writing import sender

sender.EXIT_S = 0.05
with multiprocessing.get_context("fork").Pool(1) as pool:
    list(pool.imap(push_all, range(5)))
"""

#: The loop pushes to its own Redis, which accepts the events only after the collector's deadline.
COLLECTOR = """
import signal, sys, threading
import flocktime.stream as fs
from flocktime.stream import _stopping
from flocktime.stream.redis import results

_stopping.GRACE_S = _stopping.RELEASE_S = 0.05
client.xadd("causes", {"n": 1}, id="1-0")
for pane in results(fs.Stream().window(fs.Tumbling(1)).agg(n=fs.count()), client, "causes", name="q", retention=None):
    work("loop", 500)
    os.kill(os.getpid(), signal.SIGTERM)
    if sys.argv[1] == "stuck":
        threading.Event().wait()
"""

#: The child imitates a descendant that gets the process id of an ancestor, after that ancestor has ended.
REUSED_PROCESS_ID = """
import rq

ancestor = os.getpid()
work("ancestor", 0)
if os.fork() == 0:
    os.getpid = lambda: ancestor
    os.environ["RQ_JOB_ID"] = "job"
    work("descendant")
    os._exit(0)
os.wait()
"""

DAEMON = """
from flocktime.stream.redis._writing import sender

sender.FORK_S = 30  # A busy machine must not look like an outage.
work("parent", 0)
if os.fork():
    os._exit(0)
work("child")
"""

FORKS = """
import sys
writer.push({"process": "parent"})
sys.stdin.readline()
for _ in range(int(sys.argv[1])):
    if not os.fork():
        os._exit(0)
    os.wait()
open("done", "w").close()
writer.flush(60)
"""


@pytest.fixture
def service(tmp_path):
    """Writes ``service.py`` to the working directory of the processes."""
    return lambda code: (tmp_path / "service.py").write_text(SERVICE + code)


@pytest.fixture
def listener():
    with socket.create_server(("127.0.0.1", 0)) as bound:
        yield bound


def get(listener, path):
    urlopen(f"http://127.0.0.1:{listener.getsockname()[1]}{path}", timeout=PATIENCE_S).close()


def assert_complete(client, *jobs):
    events = stored_events(client)
    for job in jobs:
        assert [event["n"] for event in events if event.get("job") == job] == list(range(EVENTS)), job


@pytest.mark.parametrize("worker", ["sync", "gthread", "gevent"])
def test_preloaded_gunicorn_workers_lose_nothing(client, python, service, listener, tmp_path, *, worker):
    """The first worker is recycled, and the second worker is terminated."""
    service(WSGI)
    (tmp_path / "gunicorn.conf.py").write_text(GUNICORN_CONFIGURATION)
    options = "--preload", "--max-requests=2", f"--worker-class={worker}", f"--bind=fd://{listener.fileno()}"
    process = python("-m", "gunicorn", *options, "service:app", pass_fds=[listener.fileno()], stderr=subprocess.PIPE)
    boots = (line for line in process.stderr if "Booting worker" in line)
    for paths in ["/a", "/b"], ["/c"]:
        next(boots)
        for path in paths:
            get(listener, path)
    process.terminate()
    assert process.wait(PATIENCE_S) == 0
    assert_complete(client, "import", "/a", "/b", "/c", "exit 1", "exit 2")


@pytest.mark.parametrize("hook", HOOKS)
@pytest.mark.parametrize(
    ("application", "jobs"), [(FASTAPI, ["/a", "shutdown"]), (DJANGO, ["/a"])], ids=["FastAPI", "Django"]
)
def test_uvicorn_loses_nothing(client, python, service, listener, *, hook, application, jobs):
    """All events are stored after uvicorn receives SIGTERM, although the application never calls ``flush``."""
    service(application + HOOKS[hook])
    process = python("-m", "uvicorn", "--fd", listener.fileno(), "service:app", pass_fds=[listener.fileno()])
    get(listener, "/a")
    process.terminate()
    process.wait(PATIENCE_S)
    assert_complete(client, *jobs)


@pytest.mark.parametrize("action", ["push", "flush", "spawn"])
def test_the_first_push_can_run_in_the_thread_pool_of_gevent(client, python, tmp_path, action):
    """The events from the pool and the later events from a greenlet are all stored."""
    pytest.importorskip("gevent")
    program = "import gevent.monkey; gevent.monkey.patch_all()" + SERVICE + GEVENT_POOL
    (tmp_path / "service.py").write_text(program)
    assert python("service.py", action).wait(PATIENCE_S) == 0
    assert_complete(client, "pool", "greenlet")


def test_a_celery_worker_loses_nothing(client, python, service, tmp_path):
    """Events from the import, a task and the shutdown are all stored after SIGTERM."""
    service(CELERY)
    process = python("service.py")
    until(lambda: (tmp_path / "done").exists() or process.poll() is not None)
    process.terminate()
    assert process.wait(PATIENCE_S) == 0
    assert_complete(client, "import", "task", "shutdown")


def test_a_fork_during_the_first_push_of_another_thread(client, python, service):
    """The child of a program that uses Celery can push, and its events are stored when it shuts down."""
    service(FORK_WHILE_CELERY_CONNECTS)
    assert python("service.py").wait(PATIENCE_S) == 0
    assert_complete(client, "child")


@pytest.mark.parametrize(
    ("method", "first_push"),
    [("fork", "at import"), ("spawn", "in the child"), ("spawn", "at import"), ("forkserver", "at import")],
)
def test_multiprocessing_loses_nothing(client, python, service, method, first_push):
    """The events of the parent and the child are all stored with each start method."""
    service(MULTIPROCESSING)
    assert python("service.py", method, first_push).wait(PATIENCE_S) == 0
    assert_complete(client, "parent", "child")


@pytest.mark.parametrize("method", ["fork", "forkserver", "spawn"])
def test_a_pool_loses_nothing(client, python, service, method):
    """The tasks never call ``flush``, and the end of the ``with`` block terminates the workers with a signal."""
    service(POOL)
    assert python("service.py", method).wait(PATIENCE_S) == 0
    assert_complete(client, "first", "second", "executor")


def test_a_worker_of_a_pool_waits_once_for_an_outage(server, python, service):
    """All tasks complete although Redis is down, and the worker warns once that events may be lost."""
    service(POOL_DURING_AN_OUTAGE)
    server.kill()
    process = python("service.py", stderr=subprocess.PIPE)
    _, log = process.communicate(timeout=PATIENCE_S)
    assert process.returncode == 0
    assert log.count("the application is stopping, so events may be lost") == 1


@pytest.mark.parametrize("loop", ["stopping", "stuck"])
def test_a_collector_sends_the_events_of_its_loop_after_sigterm(client, python, service, loop):
    """The events are stored before the signal ends the process, even if the loop misses its deadline."""
    service(COLLECTOR)
    assert python("service.py", loop).wait(PATIENCE_S) == -signal.SIGTERM
    assert_complete(client, "loop")


def test_a_daemon_loses_nothing_that_its_parent_pushed(client, python, service):
    """The events from before and after a process becomes a daemon are all stored."""
    service(DAEMON)
    python("service.py", stdout=subprocess.PIPE).communicate(timeout=PATIENCE_S)
    assert_complete(client, "parent", "child")


def test_a_descendant_can_have_the_process_id_of_an_ancestor(client, python, service):
    """The descendant starts its own sender, and waits for that sender when it exits as a job of RQ does."""
    service(REUSED_PROCESS_ID)
    assert python("service.py").wait(PATIENCE_S) == 0
    assert_complete(client, "ancestor", "descendant")


def test_forks_do_not_wait_for_a_server_that_is_down(server, python, service, tmp_path):
    """If each fork waited for its second, the forks would outlast the test's patience."""
    service(FORKS)
    server.kill()
    process = python("service.py", PATIENCE_S + 5, stdin=subprocess.PIPE, stderr=subprocess.PIPE)
    assert "retrying" in process.stderr.readline()
    process.stdin.close()
    until((tmp_path / "done").exists)
    server.start()
    assert process.wait(PATIENCE_S) == 0
    assert stored_events(server.client) == [{"process": "parent"}]


def test_an_exit_during_an_outage_ends_and_logs_the_loss(server, python, service):
    """The process exits although Redis is down, and warns once that events may be lost."""
    service("writer.push({})")
    server.kill()
    _, log = python("service.py", stderr=subprocess.PIPE).communicate(timeout=PATIENCE_S)
    assert log.count("events may be lost") == 1
