"""A relay in front of Redis and PostgreSQL, which fails one request."""

import socket
import threading
from contextlib import contextmanager, suppress

from tests.redis_streams.sweep import faults, protocols
from tests.redis_streams.sweep.faults import POSTGRES, REDIS, Fault

_NO_FAULT = Fault(server="", kind="none")


class Relay:
    """Forwards whole requests and replies. Among the requests to ``fault.server`` within ``armed``, it fails one.

    Args:
        addresses: For each server, a host and a port, or the path of a Unix socket.
        number: Which request fails, counted from 1.

    Attributes:
        ports: The relay's loopback port for each server.
        has_failed: Whether there were enough requests for the fault to happen.
        is_cut_off: While this is true, no request reaches a server.
        on_executed: Is called with each request that a server has executed, and its reply.
        on_reply: Is called with each reply just before the client receives it.
        on_cut_off: Is called when the client is cut off.
    """

    def __init__(self, addresses, fault, number):
        self.has_failed = False
        self.is_cut_off = False
        self.on_executed = self.on_reply = self.on_cut_off = lambda *_: None
        self._addresses = addresses
        self._fault = fault
        self._remaining = number
        self._is_armed = False
        self._containing = b""
        self._refuses_connection = False
        self._is_closed = False
        #: The number of requests to both servers, without handshakes.
        self._requests = 0
        self._changed = threading.Condition()
        self._sockets = []
        self._forwarders = []
        self._listeners = {server: socket.create_server(("127.0.0.1", 0)) for server in addresses}
        self.ports = {server: listener.getsockname()[1] for server, listener in self._listeners.items()}
        self._acceptors = [_start_thread(self._accept, server) for server in addresses]

    @contextmanager
    def armed(self, containing=b""):
        """Within the block, a request that contains these bytes can fail."""
        self._containing = containing
        self._is_armed = True
        try:
            yield
        finally:
            self._is_armed = False

    @contextmanager
    def paused(self):
        """Forward no request within the block."""
        with self._changed:
            yield

    def cut_off(self):
        """Break all connections, as if the client's process were killed."""
        self.is_cut_off = True
        # The client may restart during the loop, and its new connections must survive.
        connections = list(self._sockets)
        self.on_cut_off()
        for connection in connections:
            _shut_down(connection)

    def close(self):
        """Deliver a request that is still held back, and wait until the clients have closed their connections."""
        with self._changed:
            self._is_closed = True
            self._changed.notify_all()
        for listener in self._listeners.values():
            _shut_down(listener)
        for thread in self._acceptors:
            thread.join()
        for thread in self._forwarders:
            thread.join()

    def _accept(self, server):
        with self._listeners[server] as listener, suppress(OSError):
            while True:
                client, _ = listener.accept()
                client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                self._forwarders.append(_start_thread(self._forward, server, client))

    def _forward(self, server, client):
        address = self._addresses[server]
        family = socket.AF_UNIX if isinstance(address, str) else socket.AF_INET
        with client, socket.socket(family) as upstream, suppress(OSError):
            self._sockets += [client, upstream]
            upstream.connect(address)
            with client.makefile("rb") as requests, upstream.makefile("rb") as replies:
                self._converse(server, client, requests, upstream, replies)

    def _converse(self, server, client, requests, upstream, replies):
        """Forward the requests of one connection. The connection breaks when this returns."""
        read = protocols.read_redis if server == REDIS else protocols.read_postgres

        def execute(request):
            upstream.sendall(request)
            reply = read(replies)
            self.on_executed(request, reply)
            return reply

        while (request := read(requests)) and not self.is_cut_off:
            fault = self._fault_for(server, request)
            match fault.kind:
                case faults.UNSENT:
                    return
                case faults.UNANSWERED:
                    execute(request)
                    return
                case faults.KILLED_BEFORE:
                    self.cut_off()
                    return
                case faults.KILLED_AFTER:
                    execute(request)
                    self.cut_off()
                    return
                case faults.LATE:
                    self._hold_back(client, fault.delay)
                    execute(request)
                    return
                case faults.ERROR if server == REDIS:
                    reply = protocols.redis_error(fault.code)
                case faults.ERROR if _is_fatal(fault, request):
                    client.sendall(protocols.fatal_postgres_error(fault.code))
                    return
                case faults.ERROR:
                    reply = execute(protocols.failing_query(fault.code))
                case _:
                    reply = execute(request)
            if not reply:  # The server has closed the connection.
                return
            self.on_reply(reply)
            client.sendall(reply)

    def _fault_for(self, server, request):
        """Count a request, and decide whether it fails."""
        with self._changed:
            is_handshake = protocols.is_handshake(request)
            if not is_handshake:
                self._requests += 1
                self._changed.notify_all()
            if self._refuses_connection and server == POSTGRES:
                self._refuses_connection = False
                return self._fault
            if not self._is_armed or server != self._fault.server or self._containing not in request:
                return _NO_FAULT
            self._remaining -= 1
            if self._remaining != 0:
                return _NO_FAULT
            self.has_failed = True
            # A server can only refuse a new connection. So the current connection ends, and the next attempt is refused.
            self._refuses_connection = self._fault.code == faults.TOO_MANY_CONNECTIONS and not is_handshake
            return self._fault

    def _hold_back(self, client, delay):
        """Break the client's connection, and wait until the client has sent so many further requests."""
        with self._changed:
            due = self._requests + delay
            _shut_down(client)
            self._changed.wait_for(lambda: self._requests >= due or self._is_closed)


def _is_fatal(fault, request):
    """Whether an error of PostgreSQL ends the session."""
    return protocols.is_handshake(request) or fault.code in (faults.ADMIN_SHUTDOWN, faults.TOO_MANY_CONNECTIONS)


def _shut_down(connection):
    with suppress(OSError):  # It may be closed already.
        connection.shutdown(socket.SHUT_RDWR)


def _start_thread(target, *arguments):
    thread = threading.Thread(target=target, args=arguments, daemon=True)
    thread.start()
    return thread
