"""The guide's loop that posts Kafka's results to a service."""

import json
from http.server import BaseHTTPRequestHandler, HTTPServer
from threading import Thread

import pytest

import flocktime.stream as fs
from tests.docs.pages import recipe
from tests.kafka_fake.cluster import Cluster

MINUTES = fs.Stream(time="at", unit="ms", max_delay=30).window(fs.Tumbling(60), by="pump").agg(bar=fs.mean("bar"))
PUMPS = 3000


@pytest.mark.processes
def test_a_service_with_a_body_limit_receives_a_whole_backlog(monkeypatch):
    """The service refuses more than 64 KiB, and the loop receives lists that would exceed that limit."""
    pumps = set()

    class Service(BaseHTTPRequestHandler):
        def do_POST(self):
            body = self.rfile.read(int(self.headers["Content-Length"]))
            pumps.update(row["pump"] for row in json.loads(body))
            self.send_response(413 if len(body) > 65_536 else 204)
            self.end_headers()

    cluster = Cluster(monkeypatch)
    for pump in range(PUMPS):
        cluster.send(5, pump=pump, bar=2.5)
    cluster.send(95, pump=0, bar=2.5)
    steps = list(cluster.results(MINUTES))
    assert max(len(panes) for _, panes in steps) > 2000

    with HTTPServer(("127.0.0.1", 0), Service) as server:
        Thread(target=server.serve_forever).start()
        address = ("localhost:8080", f"127.0.0.1:{server.server_port}")
        try:
            recipe("guide/kafka.md", "urlopen", address, results=lambda *_: steps, minutes=MINUTES, kafka={})
        finally:
            server.shutdown()
    assert pumps == set(range(PUMPS))
