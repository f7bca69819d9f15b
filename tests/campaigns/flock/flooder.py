"""A process that sends many datagrams to an address: ``python -m tests.campaigns.flock.flooder CONFIG``.

Forged and replayed datagrams have random sender addresses in 127.0.0.0/8, which needs the right to open raw sockets.
"""

from __future__ import annotations

import ctypes
import json
import random
import signal
import socket
import struct
import sys
import time
from collections import Counter
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Callable

__all__ = ["PACKET", "forged", "junk"]

PR_SET_PDEATHSIG = 1
#: Bytes of a packet, and the largest size of junk.
PACKET, LONGEST_JUNK = 168, 400
#: Datagrams are generated in advance and repeated. A member keeps no state of refused ones, so repetition has no effect.
POOL = 4096
#: Time between two bursts of datagrams.
BURST_S = 0.001
#: The only key id of the flock.
KEY_ID = 1


def junk(rng: random.Random) -> tuple[str, bytes]:
    """Return random bytes of random length, and the name of the counter for them."""
    data = rng.randbytes(rng.randrange(LONGEST_JUNK))
    return "malformed", b"x" + data[1:] if data[:2] == b"ft" else data


def forged(rng: random.Random) -> tuple[str, bytes]:
    """Return a packet made without the key, and the name of the counter for it.

    Most are refused because of their tag, the last and most expensive check.
    """
    (reason,) = rng.choices(("forged", "unknown_key", "unauthenticated", "version"), (13, 1, 1, 1))
    major = 2 if reason == "version" else 1
    key_id = {"unknown_key": KEY_ID + 1 + rng.randrange(1000), "unauthenticated": 0}.get(reason, KEY_ID)
    head = struct.pack(">2sBBBBH", b"ft", major, 3, rng.choice((1, 2, 3)), 3, key_id)
    body = rng.randbytes(PACKET - len(head) - 16)
    tag = bytes(16) if reason == "unauthenticated" else rng.randbytes(16)
    return reason, head + body + tag


class Flooder:
    """Sends the same datagrams in the same order to each target, so that their costs can be compared."""

    def __init__(self, seed: int) -> None:
        self._random = random.Random(seed)
        self._plain = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self._pools: dict[str, list[tuple[str, bytes]]] = {
            kind: [make(self._random) for _ in range(POOL)] for kind, make in (("junk", junk), ("forged", forged))
        }

    def flood(self, kind: str, count: int, rate: int, target: str, captured: list[str]) -> dict[str, Any]:
        """Send ``count`` datagrams at ``rate`` a second: ``junk``, ``forged``, or for any other kind those in ``captured``.

        Returns the number sent for each counter of a member.
        """
        pool = self._pools.get(kind) or [(kind, bytes.fromhex(self._random.choice(captured))) for _ in range(POOL)]
        host, _, port = target.rpartition(":")
        send = self._plain_sender(host, int(port)) if kind == "junk" else self._spoofing_sender(host, int(port))
        sent: Counter[str] = Counter()
        begin, done = time.monotonic(), 0
        while done < count:
            due = min(count, int((time.monotonic() - begin) * rate) + 1)
            for at in range(done, due):
                reason, data = pool[at % POOL]
                send(data)
                sent[reason] += 1
            done = due
            time.sleep(BURST_S)
        return {"sent": sent, "seconds": time.monotonic() - begin}

    def _plain_sender(self, host: str, port: int) -> Callable[[bytes], None]:
        def send(data: bytes) -> None:
            self._plain.sendto(data, (host, port))

        return send

    def _spoofing_sender(self, host: str, to: int) -> Callable[[bytes], None]:
        raw = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_RAW)
        target = socket.inet_aton(host)

        def send(data: bytes) -> None:
            drawn = self._random.getrandbits(40)
            source = bytes((127, 1 + (drawn & 0x7F), drawn >> 8 & 0xFF, 1 + (drawn >> 16 & 0x7F)))
            port = 1024 + (drawn >> 24) % 60000
            head = struct.pack(">BBHHHBBH4s4s", 0x45, 0, 28 + len(data), 0, 0, 64, 17, 0, source, target)
            raw.sendto(head + struct.pack(">HHHH", port, to, 8 + len(data), 0) + data, (host, 0))

        return send


def main() -> int:
    ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    config = json.loads(sys.argv[1])
    flooder = Flooder(config["seed"])
    for line in sys.stdin:
        command = json.loads(line)
        del command["do"]
        try:
            answer = flooder.flood(**command)
        except OSError as error:
            answer = {"failed": f"cannot send: {error}"}
        sys.stdout.write(json.dumps(answer) + "\n")
        sys.stdout.flush()
    return 0


if __name__ == "__main__":
    sys.exit(main())
