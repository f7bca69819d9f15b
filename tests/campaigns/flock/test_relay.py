"""The relay that simulates a bad network."""

from __future__ import annotations

import socket
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

from tests.campaigns.flock.relay import Conditions, relay

#: As many datagrams as fit into the buffer of a socket, in case the receiver is late.
COUNT = 150
SEED = 20260101


class Ends:
    """Two sockets, ``a`` and ``b``, with a relay in between."""

    def __init__(self, stack: ExitStack, conditions: Conditions) -> None:
        self.sockets = {name: stack.enter_context(socket.socket(socket.AF_INET, socket.SOCK_DGRAM)) for name in "ab"}
        for one in self.sockets.values():
            one.bind(("127.0.0.1", 0))
            one.settimeout(10)
        addresses = {name: "{}:{}".format(*one.getsockname()) for name, one in self.sockets.items()}
        self.relay, self.ports = relay(addresses, conditions, SEED)
        stack.callback(self.relay.close)

    def send(self, name: str, to: str, data: bytes) -> None:
        host, port = self.ports[name][to].split(":")
        self.sockets[name].sendto(data, (host, int(port)))

    def receive(self, name: str) -> tuple[bytes, str]:
        data, (host, port) = self.sockets[name].recvfrom(2048)
        return data, f"{host}:{port}"

    def settled(self) -> dict[str, float]:
        """The counters of the relay after it has delivered or dropped all datagrams."""
        deadline = time.monotonic() + 10
        while time.monotonic() < deadline:
            counts = self.relay.ask("counts")
            if counts.get("received", 0) >= COUNT and not counts["waiting"]:
                return counts
        raise AssertionError(f"the relay still delays datagrams: {counts}")


@contextmanager
def ends(conditions: Conditions) -> Iterator[Ends]:
    with ExitStack() as stack:
        yield Ends(stack, conditions)


def test_an_address_stands_for_a_member() -> None:
    """``b`` receives the datagrams of ``a`` from the address to which it sends its own, and the other way round."""
    with ends(Conditions()) as pair:
        for name, to in ("ab", "ba"):
            pair.send(name, to, b"from " + name.encode())
            assert pair.receive(to) == (b"from " + name.encode(), pair.ports[to][name])


def test_delay_and_loss() -> None:
    """No datagram arrives before its delay, some are lost, and the counters match."""
    with ends(Conditions(delay_ms=20, jitter_ms=5, loss=0.2)) as pair:
        begin = time.monotonic()
        for number in range(COUNT):
            pair.send("a", "b", number.to_bytes(2))
        came = {pair.receive("b")[0]}
        assert time.monotonic() - begin >= 0.015
        counts = pair.settled()
        came |= {pair.receive("b")[0] for _ in range(int(counts["delivered"]) - 1)}
    assert len(came) == COUNT - counts["lost"]
    assert 0.1 * COUNT < counts["lost"] < 0.3 * COUNT
