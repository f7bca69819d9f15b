"""Hosts and containers on one Ethernet. Each is a network and a mount namespace, in which the threads of its member run."""

import logging
import os
import subprocess
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from flocktime import Flock
from flocktime.flock import new_key
from flocktime.testing import SkewedSource
from tests.flock.networks.name_server import NameServer

KEY = new_key()
ROUND = 0.03
NAME_SERVER = "10.0.0.254"


def names(hosts):
    """The list of peers that all these hosts share."""
    return [f"{host.name}:7700" for host in hosts]


def _shell(script):
    subprocess.run(["sh", "-ec", script], check=True)


def _enter_new_namespaces():
    os.unshare(os.CLONE_NEWNS | os.CLONE_NEWNET)


class Network:
    """The subnet 10.0.0.0/24, with the name server ``dns``. Only the fixture ``network`` may create it."""

    def __init__(self, folder, caplog):
        self._folder = folder
        self.log = caplog
        #: A host that is garbage-collected would lose its namespaces.
        self._hosts = []
        # Without a fixed MAC address, the bridge would change its address when a host is added.
        _shell("ip link set lo up; ip link add lan up address 02:00:00:00:00:01 type bridge")
        _shell(f"ip addr add {NAME_SERVER}/24 dev lan")
        self.replace_file("/etc/resolv.conf", f"nameserver {NAME_SERVER}\nsearch .\noptions timeout:30 attempts:5\n")
        self.replace_file("/etc/nsswitch.conf", "hosts: files dns\n")
        self.replace_file("/etc/hosts", "127.0.0.1 localhost\n")
        if Path("/run/nscd").is_dir():  # That cache would ask the real name server.
            _shell("mount -t tmpfs empty /run/nscd")
        self.dns = NameServer(NAME_SERVER)

    def replace_file(self, path, text):
        """Only the mount namespace of the calling thread sees the new text."""
        with tempfile.NamedTemporaryFile("w", dir=self._folder, delete=False) as file:
            file.write(text)
        subprocess.run(["mount", "--bind", file.name, path], check=True)

    def host(self, number, offset=0):
        """Add host-N at 10.0.0.N, with a DNS record. Its OS clock is ``offset`` seconds ahead."""
        source = SkewedSource(offset)
        source.step(1000 * number)  # Members tell hosts apart by their uptime.
        source.set_wall(-1000 * number)
        host = Host(self, number, source)
        _shell(f"ip link add port{number} up master lan type veth peer name eth0 netns {host.namespace}")
        host.shell(f"ip addr add {host.address}/24 dev eth0; ip link set eth0 up")
        self.dns.records[host.name] = [host.address]
        self._hosts.append(host)
        return host


class Host:
    """A machine or a container. After ``join``, ``flock`` is its member."""

    def __init__(self, network, number, source):
        self._network, self._number, self.source = network, number, source
        self.name, self.address, self.ipv6_address = f"host-{number}", f"10.0.0.{number}", f"fd00::{number}"
        self._thread = ThreadPoolExecutor(1, initializer=_enter_new_namespaces)
        self.namespace = f"/proc/{os.getpid()}/task/{self.call(threading.get_native_id)}/ns/net"
        self.shell("ip link set lo up")

    def call(self, function, *arguments, **options):
        """Call a function on this host. The sockets, threads and processes that it creates stay there."""
        return self._thread.submit(function, *arguments, **options).result()

    def shell(self, script):
        self.call(_shell, script)

    def firewall(self, rules):
        """Add nftables rules."""
        self.call(subprocess.run, ["nft", "-f", "-"], input=rules + "\n", text=True, check=True)

    def enable_ipv6(self):
        self.shell(f"ip addr add {self.ipv6_address}/64 dev eth0 nodad")

    def use_debian_hosts_file(self):
        """On this host, its own name resolves to 127.0.1.1."""
        self.call(self._network.replace_file, "/etc/hosts", f"127.0.0.1 localhost\n127.0.1.1 {self.name}\n")

    def container(self):
        """Add a container as ``docker run -p 7700:7700/udp`` does, with hairpin NAT. It has the name and clock of the host."""
        inner = Host(self._network, self._number, self.source)
        self.shell(f"ip link add docker0 up type veth peer name eth0 netns {inner.namespace}")
        self.shell("ip addr add 172.17.0.1/16 dev docker0; echo 1 > /proc/sys/net/ipv4/ip_forward")
        inner.shell("ip addr add 172.17.0.2/16 dev eth0; ip link set eth0 up; ip route add default via 172.17.0.1")
        self.firewall(
            f"""table ip docker {{
                chain publish {{
                    type nat hook prerouting priority -100; ip daddr {self.address} udp dport 7700 dnat to 172.17.0.2;
                }}
                chain leave {{ type nat hook postrouting priority 100; ip saddr 172.17.0.0/16 masquerade; }}
            }}"""
        )
        return inner

    def join(self, peers, listen="[::]:7700", **options):
        """Start a member. By default, it listens where the member of ``instrument()`` does."""
        defaults = {"key": KEY, "name": self.name, "source": self.source, "round": ROUND, "anchor": False}
        self.flock = self.call(Flock, listen, peers, **(defaults | options))

    def is_synchronised(self):
        return self.flock.state == "synchronised"

    def lead(self):
        """By how many whole seconds its timestamps are ahead of the right time."""
        return round(self.flock.clock.now().physical_us / 1e6 - time.time())

    def warnings(self):
        """What its member has logged, without the member's name."""
        texts = [record.getMessage() for record in self._network.log.records if record.levelno >= logging.WARNING]
        return [text.partition(": ")[2] for text in texts if self.name in text.partition(": ")[0]]
