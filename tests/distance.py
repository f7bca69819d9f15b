"""A proxy on the loopback interface that imitates the network to a distant server.

Tests count its round trips and bytes, which do not depend on the machine. Benchmarks also use its delay.
"""

import queue
import socket
import threading
import time
from contextlib import suppress


class DelayingProxy:
    """Forwards TCP connections to a server, for example ``with DelayingProxy(port, rtt_s=0.1) as proxy``.

    It imitates neither lost packets, nor the handshake and the slow start of TCP.

    Args:
        target: A port on the loopback interface, or the path of a Unix socket.

    Attributes:
        port: The port to which clients connect.
        rtt_s: The round-trip time. Each direction is delayed by half of it. It may change at any time.
        upload_bytes_per_s: The bandwidth of each connection towards the server, or ``None`` for no limit.
        connections: How many connections the clients have opened.
        uploads: The number of bytes that a client has sent in each round trip. A round trip begins when a client sends
            something on a new connection, or after it has received something.
        on_round_trip: A function that is called at the beginning of each round trip, for example to advance a simulated clock.
    """

    def __init__(self, target, rtt_s=0.0, upload_bytes_per_s=None):
        self.target = target
        self.rtt_s = rtt_s
        self.upload_bytes_per_s = upload_bytes_per_s
        self.connections = 0
        self.uploads = []
        self.on_round_trip = lambda: None
        self._links = []
        self._lock = threading.Lock()
        self._listener = socket.socket()
        if upload_bytes_per_s:
            # With a small buffer and small segments, the sender must wait for the link, as on a real network.
            self._listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 32_768)
            self._listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 1400)
        self._listener.bind(("127.0.0.1", 0))
        self._listener.listen()
        self.port = self._listener.getsockname()[1]
        self._accepting = _start(self._accept)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        _shut_down(self._listener)
        self._accepting.join()
        self._listener.close()
        for link in self._links:
            link.close()

    @property
    def round_trips(self):
        return len(self.uploads)

    def drop_silently(self):
        """Discard all further data of the open connections, as a firewall does after its idle timeout."""
        for link in self._links:
            link.is_dropped = True

    def begin_round_trip(self):
        """Count a round trip, and return its position in ``uploads``."""
        self.on_round_trip()
        with self._lock:
            self.uploads.append(0)
            return len(self.uploads) - 1

    def _accept(self):
        with suppress(OSError):  # ``__exit__`` ends the loop.
            while True:
                client, _ = self._listener.accept()
                try:
                    server = _connect(self.target)
                except OSError:
                    client.close()
                    continue
                client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                self.connections += 1
                _Link(self, client, server)


class _Link:
    """One connection. In each direction, one thread receives the data, and another thread sends it on when it is due."""

    def __init__(self, proxy, client, server):
        self.is_dropped = False
        self._proxy = proxy
        self._client = client
        self._server = server
        #: The position of the unanswered round trip in ``uploads``, if there is one.
        self._round_trip = None
        self._threads = []
        # Register before any data passes, so that ``drop_silently`` cannot miss the connection.
        proxy._links.append(self)
        for source, destination in (client, server), (server, client):
            in_flight = queue.SimpleQueue()
            self._threads += [_start(self._receive, source, in_flight), _start(self._send, destination, in_flight)]

    def close(self):
        _shut_down(self._client)
        _shut_down(self._server)
        for thread in self._threads:
            thread.join()
        self._client.close()
        self._server.close()

    def _receive(self, source, in_flight):
        with suppress(OSError):
            while data := source.recv(16_384 if self._proxy.upload_bytes_per_s else 1 << 20):
                if self.is_dropped:
                    continue
                if source is self._client:
                    self._upload(len(data))
                in_flight.put((time.monotonic() + self._proxy.rtt_s / 2, data))
        in_flight.put(None)

    def _upload(self, size):
        round_trip = self._round_trip
        if round_trip is None:
            round_trip = self._round_trip = self._proxy.begin_round_trip()
        self._proxy.uploads[round_trip] += size
        if bytes_per_s := self._proxy.upload_bytes_per_s:
            time.sleep(size / bytes_per_s)

    def _send(self, destination, in_flight):
        with suppress(OSError):
            for due_at, data in iter(in_flight.get, None):
                time.sleep(max(0, due_at - time.monotonic()))
                if destination is self._client:
                    self._round_trip = None
                destination.sendall(data)
            if not self.is_dropped:
                destination.shutdown(socket.SHUT_WR)


def _connect(target):
    if isinstance(target, int):
        server = socket.create_connection(("127.0.0.1", target))
        server.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return server
    server = socket.socket(socket.AF_UNIX)
    try:
        server.connect(target)
    except OSError:
        server.close()
        raise
    return server


def _shut_down(connection):
    with suppress(OSError):  # The other side may have closed it.
        connection.shutdown(socket.SHUT_RDWR)


def _start(function, *arguments):
    thread = threading.Thread(target=function, args=arguments, daemon=True)
    thread.start()
    return thread
