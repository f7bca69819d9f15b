"""The embedded member in real processes. Their peers are five minutes behind, so their own OS clock is fast."""

from __future__ import annotations

import json
import os
import shutil
import signal
import subprocess
import sys
import time
from contextlib import ExitStack

import pytest

from flocktime import Clock, Flock
from flocktime._backend import require_compiled_backend
from flocktime.flock import new_key
from flocktime.flock._page_files import read_report, remove_report
from flocktime.testing import SkewedSource
from tests.addresses import silent_peer
from tests.campaigns.host_page.records import memory
from tests.instrument.programs import member_address
from tests.interpreters import Python, environment
from tests.waiting import until

pytestmark = [pytest.mark.processes, pytest.mark.skipif(sys.platform != "linux", reason="host pages need Linux")]

KEY = new_key()
SKEW_S = 300
PATIENCE_S = 120
INTERNALS = "import functools; from flocktime.integrations._instrument import member, reporting"
#: It prints how far its first timestamp is behind the OS clock, and runs until its input ends.
SERVICE = """
import os, sys, time
{before}
import flocktime
clock = flocktime.instrument()
{after}
print(-clock.now().physical_us / 1e6 + time.time(), flush=True)
sys.stdin.read()
"""


class Host:
    """Processes with the same variables."""

    def __init__(self, stack, page):
        self.stack, self.page = stack, page
        peers = [stack.enter_context(Flock("127.0.0.1:0", key=KEY, source=SkewedSource(-SKEW_S))) for _ in range(3)]
        self.peers = [peer.address for peer in peers]
        for peer in peers:
            peer.set_peers(self.peers)
        self.listen = member_address()

    def run(self, *arguments, **changes):
        values = {
            "PEERS": ",".join(self.peers),
            "KEY": KEY,
            "PAGE": self.page,
            "LISTEN": self.listen,
            "WAIT": PATIENCE_S,
        }
        variables = environment(**{f"FLOCKTIME_{name}": str(value) for name, value in (values | changes).items()})
        pipes = dict.fromkeys(["stdin", "stdout", "stderr"], subprocess.PIPE)
        process = self.stack.enter_context(Python("-P", *arguments, env=variables, text=True, **pipes))
        self.stack.callback(process.kill)
        return process

    def serve(self, before="", after="", **changes):
        return self.run("-c", SERVICE.format(before=before, after=after), **changes)

    def wait_for(self, state):
        """Return the next status with this state."""
        begun_s = time.monotonic()
        until(
            lambda: (report := read_report(self.page)) and report.written_s > begun_s and report.status.state == state
        )
        return read_report(self.page).status

    def member(self):
        return Clock.open(self.page).page.discipline_writer


@pytest.fixture
def host(tmp_path):
    with ExitStack() as stack:
        yield Host(stack, tmp_path / "page")


def follows_flock(process):
    line = process.stdout.readline()
    assert line, process.stderr.read()
    return float(line) > SKEW_S / 2


def finish(process):
    _, errors = process.communicate(timeout=PATIENCE_S)
    assert process.returncode == 0, errors
    assert "Traceback" not in errors
    return errors


def test_takeover(host):
    """No worker uses the fast OS clock. After a kill, another worker is the same member, and newcomers have the flock's time."""
    workers = {worker.pid: worker for worker in (host.serve(), host.serve())}
    assert all(map(follows_flock, workers.values()))
    before = host.wait_for("synchronised")
    killed = workers.pop(host.member())
    killed.kill()
    killed.wait()
    newcomer = host.serve()
    assert follows_flock(newcomer)
    finish(newcomer)
    assert host.wait_for("synchronised").origin == before.origin
    assert host.member() in workers


def test_a_reboot(host):
    """A persistent host page waits again, although it has issued timestamps."""
    for _ in range(2):
        service = host.serve()
        assert follows_flock(service)
        finish(service)
        memory(host.page).unlink()


def test_a_lone_host(host):
    """Only the first process waits and warns."""
    assert "FLOCKTIME_WAIT=0.1" in finish(host.serve(PEERS=silent_peer(), WAIT=0.1))
    assert "FLOCKTIME_WAIT" not in finish(host.serve(PEERS=silent_peer(), WAIT=3600))


@pytest.mark.parametrize("has_rebooted", [False, True])
def test_a_migration(host, has_rebooted):
    """A command that timed out and issued no timestamp does not cancel the wait, even if the host page has older timestamps."""
    if has_rebooted:
        Clock.open(host.page, source=SkewedSource(-2 * SKEW_S)).now()
        memory(host.page).unlink()
    assert "FLOCKTIME_WAIT" in finish(host.serve(after="sys.exit()", PEERS=silent_peer(), WAIT=0.1))
    assert follows_flock(host.serve())


def test_a_successor_does_not_wait(host):
    """The lock shows that the member was killed, so its five rounds, here of an hour each, need not pass."""
    slow = f"{INTERNALS}; member._EmbeddedFlock = functools.partial(member._EmbeddedFlock, round=3600)"
    killed = host.serve(slow, PEERS=silent_peer(), WAIT=0)
    host.wait_for("alone")
    killed.kill()
    successor = host.serve(WAIT=0)
    until(lambda: host.member() == successor.pid)


@pytest.mark.parametrize("is_stopped", [False, True])
def test_a_useless_member(host, is_stopped):
    """The service's own log names a member that has an old key, or is stopped."""
    shell = host.serve(KEY=new_key(), WAIT=0)
    host.wait_for("alone")
    if is_stopped:
        shell.send_signal(signal.SIGSTOP)
        os.waitpid(shell.pid, os.WUNTRACED)
        remove_report(host.page)  # as if it were old
    service = host.serve(f"{INTERNALS}; reporting._PATIENCE_S = reporting._LOOK_S = 0", WAIT=0)
    warning = next(line for line in service.stderr if "the flock member of this host" in line)
    assert f"process {shell.pid}, {'does not publish' if is_stopped else 'is not synchronised'}" in warning


def test_a_logout(host):
    """After all files are removed, a new worker gets the flock's time and the port. The old workers warn, and keep a member."""
    workers = {worker.pid: worker for worker in (host.serve(), host.serve())}
    assert all(map(follows_flock, workers.values()))
    old, member = Clock.open(host.page), host.member()
    for path in (memory(host.page), host.page, *host.page.parent.glob("page.*")):
        path.unlink(missing_ok=True)
    for worker in workers.values():
        assert f"process {member}." in next(line for line in worker.stderr if "was removed" in line)
    assert follows_flock(host.serve())
    assert host.wait_for("synchronised").address == host.listen
    finish(workers.pop(old.page.discipline_writer))
    ended_s = time.monotonic()
    until(lambda: (age := old.page.discipline_age) and age.total_seconds() < time.monotonic() - ended_s - 0.5)
    assert old.page.discipline_writer in workers


def test_a_daemon(host):
    """A child that has closed all files and changed its directory takes over from its parent."""
    detach = "if os.fork(): sys.exit()\nos.closerange(3, 1024); os.chdir('/'); print(os.getpid())"
    parent = host.serve(f"os.chdir({str(host.page.parent)!r})", detach, PAGE="page")
    daemon = int(parent.stdout.readline())
    parent.wait(PATIENCE_S)
    host.wait_for("synchronised")
    assert host.member() == daemon
    finish(parent)


@pytest.mark.parametrize("when", ["before", "after"])
def test_gevent(host, when):
    """The member runs while the only greenlet blocks, and neither a fork nor the exit prints a traceback."""
    pytest.importorskip("gevent")
    code = {"before": "", "after": ""} | {when: "from gevent import monkey; monkey.patch_all()"}
    code["after"] += "\nif not os.fork(): sys.exit()"
    service = host.serve(**code, PEERS=silent_peer(), WAIT=0.5)
    service.stdout.readline()
    host.wait_for("alone")
    finish(service)
    assert read_report(host.page, PATIENCE_S).status.state == "stopped"


#: The handler starts a greenlet, which belongs to the thread that logs.
SHIPPING = """
import logging, threading
class Shipper(logging.Handler):
    def emit(self, record):
        if "cannot be the flock member" in record.getMessage():
            gevent.spawn(shipped.set)
shipped = threading.Event()
logging.basicConfig(handlers=[Shipper()])
"""
GEVENT = "import gevent.monkey; gevent.monkey.patch_all()"


def test_gevent_runs_the_handlers(host):
    """The member's warning is logged in the application's thread, where a greenlet that a handler starts can run."""
    pytest.importorskip("gevent")
    with Flock(host.listen):
        finish(host.serve(GEVENT + SHIPPING, "assert shipped.wait(60)", WAIT=0))


def test_a_hub_that_does_not_run_delays_no_warning_for_long(host):
    """The service blocks outside gevent, as gunicorn's master does. The warning goes to stderr, and later to the handlers."""
    pytest.importorskip("gevent")
    before = f"{GEVENT}; {INTERNALS}; member.member_log._HUB_WAIT_S = 0.1"
    service = host.serve(before, "print(flush=True); sys.stdin.read(); gevent.sleep(0.1)")
    service.stdout.readline()
    host.page.unlink()
    assert next(line for line in service.stderr if "was removed" in line).startswith("flocktime: the host page")
    assert finish(service).count("was removed") == 1


def test_a_logged_warning_is_not_repeated_on_stderr(host):
    """Its deadline passes without effect."""
    pytest.importorskip("gevent")
    before = f"{GEVENT}{SHIPPING}{INTERNALS}; log = member.member_log; log.monotonic = lambda: 0"
    after = "assert shipped.wait(60); log.monotonic = lambda: 60\nwhile log._queued: gevent.sleep(0.05)"
    with Flock(host.listen):
        assert "cannot be the flock member" not in finish(host.serve(before, after, WAIT=0))


def test_gevent_leaves_threads_alone(host):
    """Importing grequests patches in this way. The hub of such a program may never run."""
    pytest.importorskip("gevent")
    before = GEVENT.replace("()", "(thread=False, select=False)")
    before += SHIPPING.replace("gevent.spawn(shipped.set)", "shipped.set()")
    with Flock(host.listen):
        finish(host.serve(before, "assert shipped.wait(60)", WAIT=0))


def test_gevent_patches_later(host):
    """The application's hub is unknown, so the member's warning bypasses the handlers."""
    pytest.importorskip("gevent")
    service = host.serve(after=GEVENT, PEERS=silent_peer(), WAIT=0)
    service.stdout.readline()
    host.wait_for("alone")
    host.page.unlink()
    assert next(line for line in service.stderr if "was removed" in line).startswith("flocktime: the host page")
    finish(service)


def test_a_node_has_priority(host):
    """A node replaces the embedded member, even on the same port. The embedded member returns when the node ends."""
    service = host.serve(PEERS=silent_peer(), WAIT=0)
    host.wait_for("alone")
    node = host.run("-m", "flocktime", "node", "--listen", host.listen, "--page", str(host.page))
    assert "listens on" in node.stdout.readline()
    assert host.member() == node.pid
    node.terminate()
    until(lambda: host.member() == service.pid)
    assert "cannot be the flock member" not in finish(service)


def test_a_busy_port(host):
    """The service runs, warns once, shows the reason in its status, and joins when the port is free."""
    with Flock(host.listen):
        service = host.serve(WAIT=0)
        assert "cannot listen" in host.wait_for("failed").io["failure"]
        host.wait_for("failed")
    until(lambda: read_report(host.page, PATIENCE_S).status.state != "failed")
    assert finish(service).count("cannot be the flock member") == 1


#: Three hosts on a bridge, with one host name. The name of their flock appears only after all members have started.
NETWORK = """
set -e
ip link add hub type bridge mcast_snooping 0; ip link set hub up
mount --bind hosts /etc/hosts; mount --bind nsswitch /etc/nsswitch.conf; mount -t tmpfs none /run
for n in 1 2 3; do
    ip netns add h$n; ip link add v$n type veth peer name eth0 netns h$n; ip link set v$n master hub up
    ip -n h$n address add $PREFIX$n/24 dev eth0 nodad; ip -n h$n link set eth0 up; ip -n h$n link set lo up
    ip netns exec h$n sh -c 'mount -t tmpfs none /dev/shm; exec "$PYTHON" -P host.py $0' $n &
done
wait
"""
HOST = """
import contextlib, glob, io, os, pathlib, sys, time
import flocktime
from flocktime.cli.main import main

def status_with(text):
    while True:
        with contextlib.redirect_stdout(io.StringIO()) as printed:
            code = main(["status", "--json"])
        if text in printed.getvalue() and (code == 0 or "error" in text):
            return printed.getvalue()
        time.sleep(0.1)

def meet(step, text):
    pathlib.Path(f"{sys.argv[1]}.{step}").write_text(text)
    while len(glob.glob(f"*.{step}")) < 3:
        time.sleep(0.1)

flocktime.instrument()
meet("unresolved", status_with('"error": "'))
with open("hosts", "a") as hosts:
    hosts.write(f"{os.environ['PREFIX']}{sys.argv[1]} clocks.test\\n")
meet("json", status_with('"voters": 2'))
"""


@pytest.mark.parametrize("prefix", ["10.7.0.", "fd00::"])
def test_a_headless_service(tmp_path, prefix):
    """The two variables suffice for a name that appears late with all addresses, also the own one. Each host has its own vote."""
    require_compiled_backend("A flock")
    isolated = ["unshare", "--map-root-user", "--net", "--mount", "--pid", "--kill-child"]
    probe = [*isolated, "ip", "link", "add", "hub", "type", "bridge"]
    if not shutil.which("unshare") or subprocess.run(probe, check=False).returncode:
        pytest.skip("it needs network namespaces and ip")
    for name, text in {"hosts": "", "nsswitch": "hosts: files\n", "host.py": HOST}.items():
        (tmp_path / name).write_text(text)
    variables = environment(FLOCKTIME_PEERS="clocks.test", FLOCKTIME_KEY=KEY, FLOCKTIME_WAIT="0")
    variables |= {"PREFIX": prefix, "PYTHON": sys.executable, "RESOLV_MULTI": "on"}
    subprocess.run([*isolated, "sh", "-c", NETWORK], cwd=tmp_path, env=variables, timeout=PATIENCE_S, check=True)
    assert len({json.loads(path.read_text())["origin"] for path in tmp_path.glob("*.json")}) == 3
