"""Records what the members of a flock send and store. The flocks use sockets on loopback."""

from __future__ import annotations

import base64
import gzip
import json
import select
import signal
import socket
import subprocess
import tempfile
import threading
import time
import urllib.request
from collections.abc import Callable
from itertools import combinations
from pathlib import Path
from typing import Any

from flocktime import Flock
from flocktime.integrations.headers import inject
from flocktime.order import VersionVector
from flocktime.testing import SkewedSource
from tests.interpreters import Python, run_python
from tests.waiting import until

ROUND_S = 0.1
#: The byte of a packet that counts the automatic steps back.
SETBACKS_AT = 128
#: The header ``flocktime-after``, as positions of logs.
AFTER = {"orders/3": 1042, "stock/1#customer 17": 77}


class Wiretap:
    """Passes packets on between pairs of members, and keeps one of each kind, state, key and phase of a step."""

    def __init__(self) -> None:
        self.packets: dict[tuple[int, ...], bytes] = {}
        self._links: dict[socket.socket, socket.socket] = {}
        self._senders: dict[socket.socket, tuple[str, int]] = {}
        threading.Thread(target=self._run, daemon=True).start()

    def link(self, one: str | None, other: str) -> tuple[str, str]:
        """Connect two members. Returns the address at which the first one finds the other, and the reverse.

        The first one may have no address yet. It must then send first.
        """
        ends = [socket.socket(socket.AF_INET, socket.SOCK_DGRAM) for _ in range(2)]
        for end, member in zip(ends, (one, other), strict=True):
            end.bind(("127.0.0.1", 0))
            if member is not None:
                host, _, port = member.rpartition(":")
                self._senders[end] = (host, int(port))
        self._links |= {ends[0]: ends[1], ends[1]: ends[0]}
        first, second = ("{}:{}".format(*end.getsockname()) for end in ends)
        return first, second

    def keep(self, packet: bytes) -> None:
        """Keep a packet if it is the first of its kind, state, key and phase of a step."""
        steps_made, flags_of_step = packet[131] + packet[SETBACKS_AT], packet[135] >> 3
        self.packets.setdefault((packet[6] << 8 | packet[7], packet[4], packet[5], steps_made, flags_of_step), packet)

    def _run(self) -> None:
        while True:
            for end in select.select(list(self._links), [], [], 0.01)[0]:
                packet, self._senders[end] = end.recvfrom(512)
                self.keep(packet)
                if target := self._senders.get(self._links[end]):
                    self._links[end].sendto(packet, target)


def command(*arguments: object, **options: Any) -> Any:
    """A started command of flocktime."""
    return Python("-P", "-m", "flocktime", *map(str, arguments), text=True, **options)


def wait_for(members: list[Flock], condition: Callable[[Any], bool]) -> None:
    """Wait until the status of each member meets a condition."""
    until(lambda: all(condition(member.status()) for member in members), lambda: [each.status() for each in members])


def record_flock(stored: Path, previous: Path, key: Path | None) -> tuple[dict[str, str], list[bytes]]:
    """Run a flock of three members and a node. Returns the headers of a message, and packets.

    With a key, also write the status of the node, the page that it publishes on, and the latest timestamp of that page.
    """
    tap = Wiretap()
    keys = {} if key is None else {"key": key.read_text().strip()}
    members = [Flock("127.0.0.1:0", name=name, round=ROUND_S, **keys) for name in ("orders", "stock", "billing")]
    peers: list[list[str]] = [[], [], [], []]  # the last ones are those of the node
    for i, j in ((0, 1), (0, 2), (1, 2), (3, 0), (3, 1), (3, 2)):
        there, back = tap.link(None if i == 3 else str(members[i].address), str(members[j].address))
        peers[i].append(there)
        peers[j].append(back)
    with tempfile.TemporaryDirectory() as temporary:
        page = Path(temporary, "host.page")
        options = [f"--peer={address}" for address in peers[3]] + ([] if key is None else [f"--key-file={key}"])
        node = command("node", "--json", "--listen=127.0.0.1:0", "--status=127.0.0.1:0", "--name=mail", f"--round={ROUND_S}",
                       f"--page={page}", *options, stdout=subprocess.PIPE)  # fmt: skip
        address = json.loads(node.stdout.readline())["status_address"]
        for member, addresses in zip(members, peers, strict=False):
            member.set_peers(addresses)
        while json.loads(node.stdout.readline()).get("state") != "synchronised":
            pass
        wait_for(members, lambda status: status.state == "synchronised")
        time.sleep(20 * ROUND_S)  # all of them send packets in this state
        with urllib.request.urlopen(f"http://{address}/status") as answer:
            status = answer.read()
        program = f"from flocktime import Clock; print(Clock.open({str(page)!r}).now().to_hex())"
        last = run_python("-P", "-c", program).stdout
        node.send_signal(signal.SIGKILL)
        node.wait()
        content = page.read_bytes()
        for at in (4096, 8192):  # the lease records, which name the shared memory
            Path("/dev/shm", f"flocktime-{content[at + 68 : at + 84].hex()}").unlink(missing_ok=True)
        if key is not None:
            (previous / "status.json").write_bytes(status.replace(f"{temporary}/".encode(), b""))
            (stored / "page.gz").write_bytes(gzip.compress(content, mtime=0))
            (stored / "page.last").write_text(last)
    headers: dict[str, str] = {}
    inject(members[0], headers, to="stock")
    tap.keep(base64.urlsafe_b64decode(headers["flocktime-flock"]))
    for member in members:
        member.close()
    return headers, [packet for _, packet in sorted(tap.packets.items())]


def flock_ahead(tap: Wiretap, key: Path, seconds: int, *, auto_step: bool) -> list[Flock]:
    """Four synchronised members, whose OS clocks have just been set back by so many seconds."""
    sources = [SkewedSource(seconds) for _ in range(4)]
    options = {"round": ROUND_S, "anchor": False, "auto_step": auto_step, "key": key.read_text().strip()}
    members = [Flock("127.0.0.1:0", source=source, **options) for source in sources]
    peers: list[list[str]] = [[] for _ in members]
    for i, j in combinations(range(len(members)), 2):
        there, back = tap.link(str(members[i].address), str(members[j].address))
        peers[i].append(there)
        peers[j].append(back)
    for member, addresses in zip(members, peers, strict=True):
        member.set_peers(addresses)
    wait_for(members, lambda status: status.state == "synchronised")
    for source in sources:
        source.set_wall(-seconds)
    return members


def record_step(folder: Path, key: Path) -> None:
    """Move a flock back by an hour. Write the step as the release reports it, and packets from before, during and after it."""
    tap = Wiretap()
    members = flock_ahead(tap, key, 3600, auto_step=False)
    wait_for(members, lambda status: (status.reference_us or 0) < -3_599_000_000)
    time.sleep(10 * ROUND_S)  # The members count the rounds in which the reference is confirmed.
    step = members[0].move_to_reference()
    time.sleep(5 * ROUND_S)
    for member in members:
        member.close()
    lines = [f"{step.at_us} {step.by_us}", *(packet.hex() for _, packet in sorted(tap.packets.items()))]
    (folder / "step.txt").write_text("\n".join(lines) + "\n")


def record_setback(folder: Path, key: Path) -> None:
    """Let a flock step back by itself. Write the size of the step, and packets from before, during and after it."""
    tap, seconds = Wiretap(), 8
    members = flock_ahead(tap, key, seconds, auto_step=True)
    wait_for(members, lambda _: any(packet[SETBACKS_AT] for packet in list(tap.packets.values())))
    time.sleep(5 * ROUND_S)
    for member in members:
        member.close()
    lines = [str(-seconds * 1_000_000), *(packet.hex() for _, packet in sorted(tap.packets.items()))]
    (folder / "setback.txt").write_text("\n".join(lines) + "\n")


def record_flocks(stored: Path, previous: Path) -> None:
    """Write a key and a host page to ``stored``, and the key, packets, headers and status to ``previous``."""
    key = previous / "flock.key"
    key.write_text(run_python("-P", "-m", "flocktime", "key", "new").stdout)
    key.chmod(0o600)
    (stored / key.name).write_text(key.read_text())
    headers, signed = record_flock(stored, previous, key)
    _, unsigned = record_flock(stored, previous, None)
    (previous / "packets.txt").write_text("".join(f"{packet.hex()}\n" for packet in [*unsigned, *signed]))
    headers["flocktime-after"] = VersionVector(AFTER).to_header()
    (previous / "headers.json").write_text(json.dumps(headers, indent=1) + "\n")
    record_step(previous, key)
    record_setback(previous, key)
