"""Captures datagrams on the loopback, so that measurements do not depend on a program's own counters."""

from __future__ import annotations

import ctypes
import os
import socket
import struct
from dataclasses import dataclass
from pathlib import Path
from typing import Self

from tests.campaigns.common.processes import HarnessError

__all__ = ["Datagram", "PacketCapture", "dropped", "need_root"]

ETH_P_IP = 0x0800
SO_ATTACH_FILTER, SO_RCVBUFFORCE = 26, 33
SOL_PACKET, PACKET_STATISTICS = 263, 6
BUFFER_BYTES = 64 << 20
#: Offsets of hosts and ports in an IP packet without options.
SOURCE_HOST_AT, TARGET_HOST_AT, SOURCE_AT, TARGET_AT = 12, 16, 20, 22


@dataclass(frozen=True, slots=True)
class Datagram:
    """A captured datagram."""

    to: str
    data: bytes


class PacketCapture:
    """Captures datagrams from an IPv4 address and port, or with ``incoming`` those to it. Needs root."""

    def __init__(self, address: str, *, incoming: bool = False) -> None:
        need_root()
        self._socket = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, 0)
        host, _, port = address.rpartition(":")
        # A classic BPF program: accept UDP packets with this host and port.
        program = [
            (0x30, 0, 0, 9),
            (0x15, 0, 5, socket.IPPROTO_UDP),
            (0x20, 0, 0, TARGET_HOST_AT if incoming else SOURCE_HOST_AT),
            (0x15, 0, 3, int.from_bytes(socket.inet_aton(host))),
            (0x28, 0, 0, TARGET_AT if incoming else SOURCE_AT),
            (0x15, 0, 1, int(port)),
            (0x06, 0, 0, 0xFFFF),
            (0x06, 0, 0, 0),
        ]
        code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *one) for one in program))
        self._socket.setsockopt(
            socket.SOL_SOCKET, SO_ATTACH_FILTER, struct.pack("HL", len(program), ctypes.addressof(code))
        )
        self._socket.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, BUFFER_BYTES)
        self._socket.setblocking(False)
        self._socket.bind(("lo", ETH_P_IP))  # with ETH_P_ALL each packet would appear twice

    def packets(self) -> list[Datagram]:
        """Return the datagrams since the last call."""
        found = []
        while True:
            try:
                packet = self._socket.recv(65536)
            except BlockingIOError:
                break
            (port,) = struct.unpack_from(">H", packet, TARGET_AT)
            found.append(Datagram(f"{socket.inet_ntoa(packet[16:20])}:{port}", packet[28:]))
        _, missed = struct.unpack("II", self._socket.getsockopt(SOL_PACKET, PACKET_STATISTICS, 8))
        if missed:
            raise HarnessError(f"{missed} packets were not captured: the buffer of {BUFFER_BYTES} bytes was full")
        return found

    def close(self) -> None:
        self._socket.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def need_root() -> None:
    """Raise ``HarnessError`` if this process may not capture packets. Call it before a long measurement."""
    if not hasattr(os, "geteuid") or os.geteuid() != 0:
        raise HarnessError("capturing packets of the loopback needs root")


def dropped(port: int) -> int:
    """Return the number of datagrams that the kernel has dropped since the socket at this IPv4 port was opened."""
    for line in Path("/proc/net/udp").read_text().splitlines()[1:]:
        columns = line.split()
        if int(columns[1].rpartition(":")[2], 16) == port:
            return int(columns[-1])
    raise HarnessError(f"no process listens on UDP port {port}")
