"""In a Kubernetes pod, the short names of services are own hosts. A mock resolver answers every lookup."""

from __future__ import annotations

import socket
import threading
from types import SimpleNamespace
from unittest.mock import Mock

import aiohttp
import pytest

from flocktime import instrument, instrumented
from flocktime.integrations._shared import kubernetes
from flocktime.integrations._shared.own_hosts import is_own_server
from tests.children import forked
from tests.instrument.clients import CLIENTS, clock_beside, latest_line
from tests.interpreters import run_python
from tests.waiting import LIMIT_S, until

DOMAIN = "k8s.example.org"
SEARCH = [f"home.svc.{DOMAIN}", f"svc.{DOMAIN}", DOMAIN]
STOCK = f"stock.shop.svc.{DOMAIN}"


class Pod:
    """The resolver and the monotonic clock of a pod in the namespace ``home``."""

    def __init__(self):
        self.records = {}
        self.asked = []
        self.failures = 0
        self.now_s = 0.0
        self.is_answering = threading.Event()
        self.is_answering.set()

    def add(self, name, canonical_name=None, address="127.0.0.1"):
        self.records[name] = (name if canonical_name is None else canonical_name, address)

    def getaddrinfo(self, host, port, family=0, type=0, proto=0, flags=0):  # as in socket
        name = (host.decode() if isinstance(host, bytes) else host).lower()
        self.asked.append(name)
        self.is_answering.wait(LIMIT_S)
        if self.failures:
            self.failures -= 1
            raise socket.gaierror(socket.EAI_AGAIN, "temporary failure")
        candidates = [name.rstrip(".")]  # as with ndots:1
        if not name.endswith("."):
            candidates += [f"{name}.{domain}" for domain in SEARCH]
        for candidate in candidates:
            if candidate in self.records:
                canonical_name, address = self.records[candidate]
                return [(socket.AF_INET, socket.SOCK_STREAM, 6, canonical_name, (address, int(port or 0)))]
        raise socket.gaierror(socket.EAI_NONAME, "unknown name")

    def finish_lookups(self):
        self.is_answering.set()
        until(lambda: not kubernetes._lookups)


@pytest.fixture
def pod(monkeypatch, tmp_path):
    """A pod whose requests wait for each answer, however busy the machine is."""
    pod = Pod()
    pod.add("127.0.0.1")
    settings = tmp_path / "resolv.conf"
    settings.write_text(f"# search a.svc.b svc.b\nsearch {' '.join(SEARCH)} corp.example.org\noptions ndots:1\n")
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "127.0.0.1")
    monkeypatch.setattr(socket, "getaddrinfo", pod.getaddrinfo)
    monkeypatch.setattr("aiohttp.connector.DefaultResolver", aiohttp.ThreadedResolver)  # aiodns would bypass the mock.
    monkeypatch.setattr(kubernetes, "_RESOLV_CONF", settings)
    monkeypatch.setattr(kubernetes, "monotonic", lambda: pod.now_s)
    monkeypatch.setattr(kubernetes, "monotonic_ns", lambda: round(pod.now_s * 1e9))
    monkeypatch.setattr(kubernetes, "_WAIT_S", 100)
    kubernetes._search_domains.cache_clear()
    yield pod
    pod.finish_lookups()
    kubernetes._answers.clear()
    kubernetes._search_domains.cache_clear()


@pytest.fixture
def waits(pod, monkeypatch):
    """Silence the name server. Return the list of all waits for it, which pass in simulated time."""
    waits = []

    class Event(threading.Event):
        def wait(self, timeout):
            waits.append(timeout)
            pod.now_s += timeout + 0.001

    pod.is_answering.clear()
    monkeypatch.setattr(kubernetes, "_WAIT_S", 0.1)
    monkeypatch.setattr(kubernetes, "threading", SimpleNamespace(Event=Event))
    return waits


@pytest.mark.parametrize("client", CLIENTS)
@pytest.mark.parametrize("offset_s", [0.4, -0.4])
def test_the_first_call_to_a_service_is_in_order(pod, web_server, client, offset_s):
    """The handler runs after the caller's previous event, and before its next event."""
    pod.add(STOCK)
    url = web_server("flask", "call")
    clock = instrument(clock_beside(url, offset_s))
    before = clock.now()
    assert client(url.replace("127.0.0.1", "stock.shop") + "/ok") == 200
    after = clock.now()
    assert before < latest_line(url, "handled") < after


@pytest.mark.parametrize(
    "host", ["stock.shop", "Stock.Shop", "db-0.db", "db-0.db.shop", "alias.shop", STOCK, f"{STOCK}."]
)
def test_names_of_services_and_their_pods(pod, host):
    """The address does not matter, because the default addresses of GKE's services count as public."""
    for name in ("stock.shop", "db-0.db.home", "db-0.db.shop"):
        pod.add(f"{name}.svc.{DOMAIN}", address="34.118.224.10")
    pod.add(f"alias.shop.svc.{DOMAIN}", STOCK)
    assert is_own_server(host)


@pytest.mark.parametrize(
    "host",
    ["example.com", "pay.shop", f"pay.shop.svc.{DOMAIN}", "cloud.shop", "vague.shop", "taken.shop", "stock.shop."],
)
def test_third_parties_stay_foreign(pod, host):
    """Neither a private address, nor an ``ExternalName``, nor a service with the same name makes a third party our own."""
    pod.add(STOCK)
    pod.add("example.com", address="10.0.0.1")
    pod.add(f"pay.shop.svc.{DOMAIN}", "api.example.com")
    pod.add(f"cloud.shop.svc.{DOMAIN}", "metadata.google.internal")
    pod.add(f"vague.shop.svc.{DOMAIN}", "")
    pod.add(f"taken.shop.svc.{DOMAIN}")
    pod.add("taken.shop", address="192.0.2.1")
    assert not is_own_server(host)


def test_names_of_third_parties_stay_in_the_cluster(pod):
    """Only the cluster's own zone is asked about them, and not for every request."""
    for host in ["example.com", "api.example.com", "a.b.example.com", "2600::1"] * 2:
        assert not is_own_server(host)
    expected = ["example.com.home", "example.com", "api.example.com"]
    assert pod.asked == [f"{name}.svc.{DOMAIN}." for name in expected]


def test_nothing_is_looked_up_outside_a_pod(pod, monkeypatch):
    """The search domains alone do not make a pod."""
    monkeypatch.delenv("KUBERNETES_SERVICE_HOST")
    pod.add(STOCK)
    assert not is_own_server("stock.shop")
    assert not pod.asked


def test_answers_follow_the_cluster(pod):
    """A service can be created, redirected to a third party and deleted while its caller runs."""
    assert not is_own_server("stock.shop")
    for canonical_name in (STOCK, "api.example.com", STOCK, None):
        pod.records.clear()
        if canonical_name:
            pod.add(STOCK, canonical_name)
        pod.now_s += 5
        assert is_own_server("stock.shop") == (canonical_name == STOCK)
        assert ("stock.shop" in instrumented()["skipped_hosts"]) == (canonical_name != STOCK)


def test_a_failed_lookup_is_no_answer(pod):
    """The next request tries again. During an outage, a service stays known, and the name server is not flooded."""
    pod.add(STOCK)
    pod.failures = 1
    assert [is_own_server("stock.shop") for _ in range(2)] == [False, True]
    pod.failures = 100
    pod.now_s += 5
    assert all(is_own_server("stock.shop") for _ in range(10))
    assert pod.failures == 98


def test_a_slow_name_server_delays_one_request(pod, waits):
    """Its late answer counts, and the renewal of that answer delays no request."""
    pod.add(STOCK)
    assert not any(is_own_server("stock.shop") for _ in range(10))
    pod.finish_lookups()
    pod.is_answering.clear()
    pod.now_s += 5
    assert is_own_server("stock.shop")
    assert sum(waits) == pytest.approx(0.1)


def test_many_names_and_a_slow_name_server(pod, waits):
    """The threads and the total delay are bounded, and a name that found no thread is looked up later."""
    pod.add(STOCK)
    for host in [*(f"site-{number}.com" for number in range(100)), "stock.shop"]:
        assert not is_own_server(host)
    assert len(kubernetes._lookups) == 32
    assert sum(waits) == pytest.approx(0.3)
    pod.finish_lookups()
    until(lambda: is_own_server("stock.shop"))


def test_many_names_displace_no_service(pod, monkeypatch):
    """The memory is bounded, and new services are still recognised."""
    monkeypatch.setattr(kubernetes, "_MAX_ANSWERS", 8)
    pod.add(STOCK)
    pod.add(f"late.shop.svc.{DOMAIN}")
    assert is_own_server("stock.shop")
    assert not any(is_own_server(f"site-{number}.com") for number in range(50))
    assert is_own_server("late.shop")
    assert "stock.shop" in kubernetes._answers
    assert len(kubernetes._answers) <= 8


@pytest.mark.filterwarnings("ignore:.*fork.*:DeprecationWarning")
def test_a_child_repeats_a_running_lookup(pod, waits, tmp_path):
    """The parent's thread does not exist in a forked child."""
    pod.add(STOCK)
    assert not is_own_server("stock.shop")

    def in_child():
        pod.is_answering = SimpleNamespace(wait=lambda _: True)
        kubernetes.threading = threading
        kubernetes._WAIT_S = 10
        return is_own_server("stock.shop")

    assert forked([in_child], tmp_path) == [True]


def test_a_lost_lookup_is_repeated(pod):
    """After a fork that runs no hooks, the child's record of the parent's lookup expires."""
    pod.add(STOCK)
    kubernetes._lookups["stock.shop"] = kubernetes._Lookup(pod.now_s, threading.Event())
    pod.now_s += 121
    assert is_own_server("stock.shop")


def test_a_request_needs_no_thread(pod, monkeypatch):
    """If no thread can start, the request proceeds without a timestamp, and the next request tries again."""
    pod.add(STOCK)
    with monkeypatch.context() as patch:
        patch.setattr(kubernetes, "_thread", Mock(**{"start_new_thread.side_effect": RuntimeError}))
        assert not is_own_server("stock.shop")
    assert is_own_server("stock.shop")


def test_greenlets_share_one_lookup():
    """Under gevent, other greenlets run during the wait. Without search domains, the cluster has the default domain."""
    pytest.importorskip("gevent")
    program = """
import os, pathlib, socket
from flocktime.integrations._shared import kubernetes
from gevent import monkey
monkey.patch_all()
import gevent

asked = []
def getaddrinfo(name, *args, **kwargs):
    asked.append(name)
    gevent.sleep(0.01)
    return [(2, 1, 6, "stock.shop.svc.cluster.local", ("127.0.0.1", 0))]

socket.getaddrinfo = getaddrinfo
os.environ["KUBERNETES_SERVICE_HOST"] = "127.0.0.1"
kubernetes._RESOLV_CONF = pathlib.Path(os.devnull)
kubernetes._WAIT_S = 100
calls = [gevent.spawn(kubernetes.service_target, "stock.shop") for _ in range(5)]
print({call.get() for call in calls}, *asked)
"""
    assert run_python("-c", program).stdout == "{'stock.shop.svc'} stock.shop.svc.cluster.local. stock.shop\n"
