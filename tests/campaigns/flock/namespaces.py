"""Simulated hosts in network namespaces, with two switches and a cable between them that can be cut.

Needs root and the program ``ip``. The network of the machine does not change.
"""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Self

from tests.campaigns.common.processes import HarnessError
from tests.campaigns.flock.daemons import Daemons

__all__ = ["Hosts", "available", "own_loopback"]

#: In the first namespace: two switches and the cable between them.
SWITCHES = ("left", "right")
CABLE = ("cable-l", "cable-r")


def available() -> str | None:
    """Return why namespaces are not available, or ``None`` if they are."""
    if os.geteuid() != 0:
        return "network namespaces need root"
    if shutil.which("ip") is None:
        return "network namespaces need the program ip"
    tried = subprocess.run(["ip", "netns", "add", _probe()], capture_output=True, text=True, check=False)
    if tried.returncode != 0:
        return f"cannot create a network namespace: {tried.stderr.strip()}"
    subprocess.run(["ip", "netns", "delete", _probe()], capture_output=True, check=False)
    return None


@contextmanager
def own_loopback() -> Iterator[None]:
    """Move this thread, and the processes that it starts, into a new network namespace that has only a loopback device."""
    with Path("/proc/thread-self/ns/net").open("rb") as before:
        os.unshare(os.CLONE_NEWNET)
        try:
            _ip("link", "set", "lo", "up")
            yield
        finally:
            os.setns(before, os.CLONE_NEWNET)


class Hosts:
    """``count`` hosts, the first half at the left switch, the others at the right one."""

    def __init__(self, count: int) -> None:
        refused = available()
        if refused is not None:
            raise HarnessError(refused)
        self._stem = f"flock-{os.getpid()}"
        self._hub = f"{self._stem}-hub"
        self._made: list[str] = []
        self.count = count

    def __enter__(self) -> Self:
        try:
            self._make(self._hub)
            for switch in SWITCHES:
                self._in_hub("link", "add", switch, "type", "bridge")
                self._in_hub("link", "set", switch, "up")
            self._in_hub("link", "add", CABLE[0], "type", "veth", "peer", "name", CABLE[1])
            for end, switch in zip(CABLE, SWITCHES, strict=True):
                self._in_hub("link", "set", end, "master", switch)
                self._in_hub("link", "set", end, "up")
            for host in range(self.count):
                self._add(host)
        except BaseException:
            self.close()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def prefix(self, host: int) -> tuple[str, ...]:
        """Return the arguments that run a command on this host. ``ip`` replaces itself by the command."""
        return ("ip", "netns", "exec", self._name(host))

    def address(self, host: int) -> str:
        return f"10.77.0.{host + 1}"

    def delay(self, host: int, delay_ms: float, jitter_ms: float, daemons: Daemons) -> None:
        """Delay both directions of this host's link by ``delay_ms`` +- ``jitter_ms``, uniformly distributed.

        Not every kernel has netem, so frames pass through two tap devices with ``wirefilter`` between them. The programs run
        with real-time priority, so that other work on the machine adds little to the delay.
        """
        near, far, bridge = f"near-{host}", f"far-{host}", f"link-{host}"
        self._in_hub("link", "add", bridge, "type", "bridge")
        self._in_hub("link", "set", bridge, "up")
        self._in_hub("link", "set", f"to-{host}", "master", bridge)
        for tap, master in ((near, bridge), (far, self._switch(host))):
            self._in_hub("tuntap", "add", tap, "mode", "tap")
            self._in_hub("link", "set", tap, "master", master, "up")
        prefix = ("ip", "netns", "exec", self._hub, "chrt", "--fifo", "10")
        sockets = daemons.directory / bridge
        daemons.start(*prefix, "vde_switch", "--hub", "--tap", near, "--sock", str(sockets), creates=sockets / "ctl")
        daemons.start(*prefix, "wirefilter", "-v", f"{sockets}:tap://{far}", "-d", f"{delay_ms:g}+{jitter_ms:g}")

    def cut(self) -> None:
        """Disconnect the two halves."""
        self._in_hub("link", "set", CABLE[0], "down")

    def join(self) -> None:
        self._in_hub("link", "set", CABLE[0], "up")

    def unplug(self, host: int) -> None:
        """Disconnect this host from all others."""
        self._in_hub("link", "set", f"to-{host}", "down")

    def plug(self, host: int) -> None:
        self._in_hub("link", "set", f"to-{host}", "up")

    def close(self) -> None:
        """Delete the namespaces, and with them their devices."""
        for name in self._made:
            with suppress(HarnessError):  # continue with the others
                _ip("netns", "delete", name)
        self._made.clear()

    def _add(self, host: int) -> None:
        name, end = self._name(host), f"to-{host}"
        self._make(name)
        self._in_hub("link", "add", end, "type", "veth", "peer", "name", "eth0", "netns", name)
        self._in_hub("link", "set", end, "master", self._switch(host))
        self._in_hub("link", "set", end, "up")
        _ip("-n", name, "address", "add", f"{self.address(host)}/24", "dev", "eth0")
        _ip("-n", name, "link", "set", "eth0", "up")
        _ip("-n", name, "link", "set", "lo", "up")

    def _switch(self, host: int) -> str:
        return SWITCHES[2 * host >= self.count]

    def _make(self, name: str) -> None:
        _ip("netns", "add", name)
        self._made.append(name)

    def _in_hub(self, *arguments: str) -> None:
        _ip("-n", self._hub, *arguments)

    def _name(self, host: int) -> str:
        return f"{self._stem}-{host}"


def _probe() -> str:
    return f"flock-{os.getpid()}-probe"


def _ip(*arguments: str) -> None:
    done = subprocess.run(["ip", *arguments], capture_output=True, text=True, timeout=30, check=False)
    if done.returncode != 0:
        raise HarnessError(f"ip {' '.join(arguments)}: {done.stderr.strip()}")
