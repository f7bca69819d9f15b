"""A server that requires TLS and a client certificate."""

import trustme

from flocktime import Clock
from flocktime.stream.redis import Writer
from tests.addresses import free_port
from tests.redis_streams.collecting import PATIENCE_S, RUNNING_COUNT
from tests.redis_streams.server import connect


def test_a_writer_and_a_collector_use_tls(start_server, collect, tmp_path):
    """Each event is counted once, also after the server has closed the connections."""
    authority, trusted, identity = trustme.CA(), tmp_path / "authority.pem", tmp_path / "identity.pem"
    authority.cert_pem.write_to_path(trusted)
    authority.issue_cert("127.0.0.1").private_key_and_cert_chain_pem.write_to_path(identity)
    port, files = free_port(), ["--tls-ca-cert-file", trusted, "--tls-cert-file", identity, "--tls-key-file", identity]
    start_server("--port", 0, "--tls-port", port, *files)
    with connect(f"rediss://127.0.0.1:{port}", ssl_ca_certs=trusted, ssl_certfile=identity) as client:
        writer, collector = Writer(client, "events", clock=Clock()), collect(RUNNING_COUNT, client=client)
        for total in (600, 1200):
            for _ in range(600):
                writer.push({})
            writer.flush(PATIENCE_S)
            collector.reach(total)
            client.client_kill_filter(_type="normal", skipme=False)
        collector.stop()
        assert client.xlen("events") == 1200
