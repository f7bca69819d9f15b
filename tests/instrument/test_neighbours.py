"""TLS, proxies, signatures, mocks and other instrumentation behave as they do without ``instrument``."""

from __future__ import annotations

import asyncio
import json
import logging
import socket
import ssl
import threading
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import aiohttp
import botocore.session
import flask
import httpx
import pytest
import requests
import responses
import respx
import trustme
import vcr
from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from flocktime import Clock, instrument
from flocktime.integrations.headers import counters
from flocktime.testing import SkewedSource
from tests.instrument.clients import CLIENTS, with_tornado
from tests.instrument.clocks import failing
from tests.instrument.programs import run, wait_for_notices

AUTHORITY = trustme.CA()


class Handler(BaseHTTPRequestHandler):
    """A server that also plays a proxy: it answers for any host itself, so no name is resolved and nothing leaves the machine."""

    protocol_version = "HTTP/1.1"

    def setup(self):
        if self.request.recv(1, socket.MSG_PEEK) == b"\x16":  # a TLS handshake
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            AUTHORITY.issue_cert("127.0.0.1", "stock.internal", "third.example").configure_cert(context)
            self.request = context.wrap_socket(self.request, server_side=True)
        super().setup()

    def do_CONNECT(self):
        self.server.tunnels.append(self.headers)
        self.send_response(200)
        self.end_headers()
        self.close_connection = False
        self.setup()

    def do_GET(self):
        self.server.seen.append(self.headers)
        self.rfile.read(int(self.headers.get("content-length", 0)))
        body = json.dumps({name.lower(): value for name, value in self.headers.items()}).encode()
        if self.command == "PUT":
            body = b""  # as S3 answers
        self.send_response(302 if self.path.endswith("/away") else 200)
        self.send_header("location", "http://third.example/")
        self.send_header("flocktime", Clock().now().to_hex())
        self.send_header("content-length", str(len(body)))
        self.send_header("connection", "close")
        self.end_headers()
        self.wfile.write(body)

    def do_PUT(self):
        self.do_GET()


@pytest.fixture
def server():
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as started:
        started.seen, started.tunnels, started.url = [], [], f"http://127.0.0.1:{started.server_port}"
        threading.Thread(target=started.serve_forever, args=[0.01], daemon=True).start()
        yield started
        started.shutdown()


@pytest.fixture
def clock(monkeypatch):
    for name in ("no_proxy", "NO_PROXY"):  # no request may bypass the test's proxy
        monkeypatch.delenv(name, raising=False)
    return instrument(Clock())


def trusting():
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    AUTHORITY.configure_trust(context)
    return context


def with_urllib(url, proxy):
    proxies = urllib.request.ProxyHandler({"http": proxy, "https": proxy} if proxy else {})
    urllib.request.build_opener(proxies, urllib.request.HTTPSHandler(context=trusting())).open(url).read()


def with_requests(url, proxy):
    with AUTHORITY.cert_pem.tempfile() as path:
        requests.get(url, proxies={"http": proxy, "https": proxy}, verify=path).raise_for_status()


def with_httpx(url, proxy):
    httpx.get(url, proxy=proxy, verify=trusting(), follow_redirects=True, timeout=60).raise_for_status()


def with_aiohttp(url, proxy):
    async def get():
        async with aiohttp.ClientSession() as session, session.get(url, proxy=proxy, ssl=trusting()) as response:
            await response.read()

    asyncio.run(get())


each_client = pytest.mark.parametrize("get", [with_urllib, with_requests, with_httpx, with_aiohttp])


@each_client
def test_https(server, clock, get) -> None:
    """Both directions carry a timestamp."""
    get(server.url.replace("http", "https"), None)
    assert "flocktime" in server.seen[0] and counters(clock)["adopted"] == 1


@each_client
@pytest.mark.parametrize("scheme", ["http", "https"])
def test_a_proxy_and_a_redirect(server, clock, get, scheme) -> None:
    """The final host decides, not the private proxy. A third party sees no timestamp, and its own is not merged."""
    get(f"{scheme}://stock.internal/away", server.url)
    get(f"{scheme}://third.example/", server.url)
    assert ["flocktime" in headers for headers in server.seen] == [True, False, False]
    assert not any("flocktime" in headers for headers in server.tunnels)
    assert counters(clock)["adopted"] == 1


def test_a_failed_request_is_unchanged(clock) -> None:
    """The application may send it to another host next."""
    with socket.socket() as closed, httpx.Client() as client:
        closed.bind(("127.0.0.1", 0))
        request = client.build_request("GET", f"http://127.0.0.1:{closed.getsockname()[1]}")
        with pytest.raises(httpx.ConnectError):
            client.send(request)
    assert "flocktime" not in request.headers


def test_the_signature_of_botocore(server, clock, monkeypatch) -> None:
    """The server calculates the same signature from what has arrived, also after ``Expect: 100-continue``."""
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    keys = {"aws_access_key_id": "id", "aws_secret_access_key": "secret"}
    client = botocore.session.get_session().create_client("s3", "us-east-1", endpoint_url=server.url, **keys)
    client.put_object(Bucket="shop", Key="paper", Body=b"A4")
    (headers,) = server.seen
    names = headers["authorization"].partition("SignedHeaders=")[2].partition(",")[0].split(";")
    request = AWSRequest("PUT", f"{server.url}/shop/paper", {name: headers[name] for name in names})
    request.context["timestamp"] = headers["x-amz-date"]
    signer = S3SigV4Auth(Credentials("id", "secret"), "s3", "us-east-1")
    signature = signer.signature(signer.string_to_sign(request, signer.canonical_request(request)), request)
    assert headers["authorization"].endswith(signature) and "flocktime" in headers


def test_mocks(server, clock) -> None:
    """respx and responses answer in place of the server, and real requests carry timestamps afterwards."""
    with respx.mock() as routes, responses.RequestsMock() as mock:
        routes.get(server.url).respond(201)
        mock.get(server.url, status=202)
        assert (httpx.get(server.url).status_code, requests.get(server.url).status_code) == (201, 202)
    assert server.seen == []
    assert all("flocktime" in get(server.url).json() for get in (httpx.get, requests.get))


@pytest.mark.parametrize("get", [httpx.get, requests.get], ids=["httpx", "requests"])
def test_vcrpy(server, clock, get, tmp_path) -> None:
    """A recorded request is replayed, and real requests carry timestamps afterwards."""
    for mode in ("once", "none"):
        with vcr.use_cassette(tmp_path / "cassette.yaml", record_mode=mode):
            assert get(server.url).status_code == 200
    assert len(server.seen) == 1
    assert "flocktime" in get(server.url).json()


SENTRY = """
import sentry_sdk
class Kept(sentry_sdk.transport.Transport):
    def capture_envelope(self, envelope): pass
sentry_sdk.init(transport=Kept, traces_sample_rate=1)
"""
OPENTELEMETRY = """
from opentelemetry import trace
from opentelemetry.instrumentation import fastapi, flask, httpx, requests
from opentelemetry.sdk.trace import TracerProvider
trace.set_tracer_provider(TracerProvider())
for each in (fastapi.FastAPIInstrumentor, flask.FlaskInstrumentor, httpx.HTTPXClientInstrumentor, requests.RequestsInstrumentor):
    each().instrument()
"""
SERVICES = """
import fastapi.testclient, flask, httpx, json, requests
from flocktime.integrations.headers import counters
def view():
    return [get(URL, timeout=60).json() for get in (httpx.get, requests.get)]
wsgi, asgi = flask.Flask("shop"), fastapi.FastAPI()
for app, client in ((wsgi, wsgi.test_client()), (asgi, fastapi.testclient.TestClient(asgi))):
    app.get("/")(view)
    response = client.get("/", headers={"flocktime": flocktime.Clock().now().to_hex(), NAME: PARENT})
    assert response.status_code == 200 and "flocktime" in response.headers
    trace = max(response.request.headers[NAME].split("-"), key=len)  # Sentry replaces the header of FastAPI's client
    assert [trace in headers[NAME] for headers in json.loads(response.text)] == [True, True]
assert counters(clock)["adopted"] == counters(clock)["injected"] == 6, counters(clock)
"""
TRACE = "1" * 32


@pytest.mark.parametrize("arrange", [list, reversed], ids=["first", "second"])
@pytest.mark.parametrize(
    ("other", "name", "parent"),
    [(SENTRY, "sentry-trace", f"{TRACE}-{'2' * 16}-1"), (OPENTELEMETRY, "traceparent", f"00-{TRACE}-{'2' * 16}-01")],
    ids=["Sentry", "OpenTelemetry"],
)
def test_other_instrumentation(server, other, name, parent, arrange) -> None:
    """In either order, the caller's trace and our timestamp both reach the next service."""
    set_up = arrange(["import flocktime; clock = flocktime.instrument()", other])
    run("\n".join([f"URL, NAME, PARENT = {server.url!r}, {name!r}, {parent!r}", *set_up, SERVICES]))
    assert ["flocktime" in headers for headers in server.seen] == [True] * 4


@pytest.mark.parametrize(("caller", "value"), [("2600::1", "f" * 32), ("10.0.0.1", "E" * 32)])
def test_a_gateway_does_not_pass_on_an_ignored_or_rejected_timestamp(server, clock, caller, value) -> None:
    """It would reach the next service in the gateway's name, even from another thread."""
    app = flask.Flask("gateway")
    with ThreadPoolExecutor() as pool:
        app.get("/")(lambda: pool.submit(requests.get, server.url, headers=dict(flask.request.headers)).result().text)
        app.test_client().get("/", headers={"flocktime": value}, environ_base={"REMOTE_ADDR": caller})
    assert server.seen[0]["flocktime"] < clock.now().to_hex()


@pytest.fixture
def cluster_dns(server, monkeypatch):
    """Every name and port leads to the test's server, and no name is looked up."""
    resolve = socket.getaddrinfo
    monkeypatch.setattr(
        socket,
        "getaddrinfo",
        lambda host, port, *args, **kwargs: resolve("127.0.0.1", server.server_port, *args, **kwargs),
    )
    monkeypatch.setattr("aiohttp.connector.DefaultResolver", aiohttp.ThreadedResolver)
    monkeypatch.setenv("no_proxy", "*")


@pytest.mark.parametrize("get", [*CLIENTS, with_tornado])
def test_a_skipped_name_with_a_private_address(server, clock, cluster_dns, get, capsys) -> None:
    """It gets no timestamps and one warning, whose advice connects it."""
    url = f"http://stock.default:{server.server_port}/"
    assert get(url) == get(url) == 200
    wait_for_notices()
    assert capsys.readouterr().err.count("instrument(hosts=['stock.default'])") == 1
    instrument(hosts=["stock.default"])
    get(url)
    assert ["flocktime" in headers for headers in server.seen] == [False, False, True]


@each_client
@pytest.mark.parametrize("scheme", ["http", "https"])
def test_a_private_proxy_causes_no_warning(server, clock, get, scheme, capsys) -> None:
    """Its address says nothing about the server."""
    get(f"{scheme}://third.example/", server.url)
    wait_for_notices()
    assert "flocktime" not in capsys.readouterr().err


def test_a_redirect_with_tornado(server, clock, cluster_dns) -> None:
    """The third party sees no timestamp, and its own is not merged."""
    assert with_tornado(f"{server.url}/away") == 200
    assert ["flocktime" in headers for headers in server.seen] == [True, False]
    assert counters(clock)["adopted"] == 1


@pytest.mark.parametrize(
    ("new_clock", "problem"),
    [(failing, "messages carry no timestamps"), (lambda: Clock(source=SkewedSource(-3600)), "refused the timestamp")],
)
def test_a_log_handler_is_not_entered_from_its_own_request(server, new_clock, problem, caplog, monkeypatch) -> None:
    """With a lock of its own, it would deadlock. It gets the warning afterwards."""
    calls = []

    class Shipper(logging.Handler):
        def emit(self, record):
            calls.append(record.getMessage())
            if len(calls) == 1:
                with_urllib(server.url, None)
                calls.append("shipped")

    instrument(new_clock())
    caplog.set_level(logging.INFO)
    monkeypatch.setattr(logging.root, "handlers", [Shipper()])
    logging.info("order confirmed")
    wait_for_notices()
    assert calls == ["order confirmed", "shipped", calls[2]] and problem in calls[2]
