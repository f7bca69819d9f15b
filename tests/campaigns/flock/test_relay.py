"""The relay that simulates a bad network."""

from __future__ import annotations

import socket
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

import pytest

from tests.campaigns.common.processes import HarnessError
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


def test_delay_and_asymmetry() -> None:
    """No datagram arrives before its delay: 20 ms, plus 15 ms in one direction and minus 15 ms in the other."""
    with ends(Conditions(delay_ms=20, asymmetry_ms=30)) as pair:
        for name, to, least_s in (("a", "b", 0.035), ("b", "a", 0.005)):
            begin = time.monotonic()
            pair.send(name, to, b"x")
            pair.receive(to)
            assert time.monotonic() - begin >= least_s


def test_loss_duplication_and_reordering() -> None:
    """Some datagrams are lost, duplicated or reordered, and the counters match."""
    conditions = Conditions(delay_ms=2, jitter_ms=1, loss=0.2, duplication=0.2, reordering=0.2)
    with ends(conditions) as pair:
        for number in range(COUNT):
            pair.send("a", "b", number.to_bytes(2))
        counts = pair.settled()
        came = [int.from_bytes(pair.receive("b")[0]) for _ in range(int(counts["delivered"]))]
    assert counts["received"] == COUNT
    assert len(set(came)) == COUNT - counts["lost"]
    assert 0.1 * COUNT < counts["lost"] < 0.3 * COUNT
    assert len(came) > len(set(came)), "no datagram was duplicated"
    assert came != sorted(came), "no datagram was reordered"


def test_a_partition_and_an_unknown_sender() -> None:
    """No datagram crosses a partition, and datagrams of other senders are dropped."""
    with ends(Conditions()) as pair, socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as stranger:
        host, port = pair.ports["a"]["b"].split(":")
        stranger.sendto(b"I am a", (host, int(port)))
        pair.relay.ask("cut", names=["a", "b"])
        for _ in range(COUNT):
            pair.send("a", "b", b"x")
        counts = pair.settled()
        assert (counts["received"], counts["lost"], counts["unknown_senders"]) == (COUNT, COUNT, 1)
        pair.relay.ask("cut", names=[])
        pair.send("a", "b", b"again")
        assert pair.receive("b")[0] == b"again"


def test_too_many_members_are_refused() -> None:
    """The error contains the number of sockets that the relay would need."""
    with pytest.raises(HarnessError, match="40 members need 1560 sockets"):
        relay({str(at): "127.0.0.1:9" for at in range(40)}, Conditions(), SEED)
