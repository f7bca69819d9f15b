"""A relay in front of the brokers. It counts a client's requests by kind, and applies faults to them."""

from __future__ import annotations

import socket
import threading
import time
from collections import Counter
from collections.abc import Callable
from contextlib import suppress

from tests.kafka.broker import receive_frame, send_frame
from tests.kafka.sweep import protocol
from tests.kafka.sweep.faults import BREAK, LATE, LATE_S, LOSE, MOVE, OUTAGE, OUTAGE_S, Fault

HOST = "127.0.0.1"


class Relay:
    """Listens on one port for each broker, and replaces the brokers' ports in all replies.

    Attributes:
        address: The value for ``bootstrap.servers``.
        seen: The number of requests so far, by kind.
        applied: The faults that were applied so far.
    """

    def __init__(self, brokers: str, faults: list[Fault], move_leaders: Callable[[], None]) -> None:
        self.seen = Counter[str]()
        self.applied = set[Fault]()
        self._faults = {(fault.kind, fault.number): fault for fault in faults}
        self._move_leaders = move_leaders
        #: By role, the monotonic time at which its outage ends.
        self._down_until = dict[str, float]()
        self._counting = threading.Lock()
        self._moving = threading.Lock()
        self._closed = threading.Event()

        broker_ports = [int(address.removeprefix(f"{HOST}:")) for address in brokers.split(",")]
        self._listeners = {port: socket.create_server((HOST, 0)) for port in broker_ports}
        self._own_ports = {port: listener.getsockname()[1] for port, listener in self._listeners.items()}
        self.address = ",".join(f"{HOST}:{port}" for port in self._own_ports.values())
        for port in broker_ports:
            threading.Thread(target=self._accept, args=[port], daemon=True).start()

    def close(self) -> None:
        """Stop listening, and wait for a move of the leaders. Each connection ends with its client."""
        with self._moving:
            self._closed.set()
        for listener in self._listeners.values():
            listener.shutdown(socket.SHUT_RDWR)

    def _accept(self, broker_port: int) -> None:
        with self._listeners[broker_port] as listener:
            while True:
                try:
                    client, _ = listener.accept()
                except OSError:
                    if self._closed.is_set():
                        return
                    raise
                threading.Thread(target=self._serve, args=[client, broker_port], daemon=True).start()

    def _serve(self, client: socket.socket, broker_port: int) -> None:
        """Like a broker, handle one request of a connection at a time."""
        with suppress(ConnectionError), client, socket.create_connection((HOST, broker_port)) as broker:
            while reply := self._answer(broker, receive_frame(client)):
                send_frame(client, self._with_own_ports(reply))

    def _answer(self, broker: socket.socket, request: bytes) -> bytes | None:
        """The reply for the client, or ``None`` to break the connection."""
        kind = protocol.kind_of(request)
        role = protocol.role_of(kind)
        with self._counting:
            self.seen[kind] += 1
            fault = self._faults.get((kind, self.seen[kind]))
        if fault is not None and fault.effect == MOVE:  # The leaders also move during an outage.
            self._move(fault)
        if self._is_down(role):
            return None
        reply = _exchange(broker, request) if fault is None else self._apply(fault, broker, request)
        if self._is_down(role):
            return None
        return reply

    def _apply(self, fault: Fault, broker: socket.socket, request: bytes) -> bytes | None:
        if protocol.is_error(fault.effect):
            reply = _exchange(broker, protocol.prepared_for_error(request))
            reply, has_error = protocol.with_error(reply, fault.kind, fault.effect)
            if has_error:
                self.applied.add(fault)
            return reply

        self.applied.add(fault)
        if fault.effect == BREAK:
            return None
        if fault.effect == OUTAGE:
            self._down_until[protocol.role_of(fault.kind)] = time.monotonic() + OUTAGE_S
            return None
        reply = _exchange(broker, request)
        if fault.effect == LOSE:
            return None
        if fault.effect == LATE:
            self._closed.wait(LATE_S)
        return reply

    def _move(self, fault: Fault) -> None:
        self.applied.add(fault)
        with self._moving:
            if not self._closed.is_set():
                self._move_leaders()

    def _is_down(self, role: str) -> bool:
        return time.monotonic() < self._down_until.get(role, 0)

    def _with_own_ports(self, reply: bytes) -> bytes:
        for broker_port, own_port in self._own_ports.items():
            reply = reply.replace(HOST.encode() + broker_port.to_bytes(4), HOST.encode() + own_port.to_bytes(4))
        return reply


def _exchange(broker: socket.socket, request: bytes) -> bytes:
    send_frame(broker, request)
    return receive_frame(broker)
