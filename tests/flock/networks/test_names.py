"""Host names with unreachable addresses, and name servers that fail."""

import time

import pytest

from tests.children import forked
from tests.flock.flocks import status_with
from tests.flock.networks.hosts import names
from tests.waiting import until


def addresses(status):
    return [address for name in status.names for address in name["addresses"]]


def join_with_unreachable_ipv6(network, hosts):
    for host in hosts:
        network.dns.records[host.name].append(host.ipv6_address)
    for host in hosts:
        host.join(names(hosts))
    until(lambda: all(host.is_synchronised() for host in hosts))


def test_a_vote_with_unreachable_ipv6(network):
    """Three hosts outvote a wrong clock, although their AAAA records have no route."""
    hosts = [network.host(1), network.host(2), network.host(3, offset=300)]
    join_with_unreachable_ipv6(network, hosts)
    until(lambda: all(host.lead() == 0 for host in hosts))


def test_a_step_with_unreachable_ipv6(network):
    """A flock that has started late follows its corrected OS clocks, although its AAAA records have no route."""
    hosts = [network.host(number, offset=-120) for number in range(1, 6)]
    join_with_unreachable_ipv6(network, hosts)
    for host in hosts:
        host.source.set_wall(120)
    until(lambda: all(host.lead() == 0 for host in hosts))


def test_which_addresses_count(network):
    """Only a whole family is dropped, and only while the other family has a route."""
    host = network.host(1)
    network.dns.records.update(near=["10.0.0.2", "10.9.0.2", "fd00::2"], far=["10.9.0.3", "fd00::3"])
    host.join(["near:7700", "far:7700"], resolve_every=0.05)
    near = ["10.0.0.2:7700", "10.9.0.2:7700"]
    until(lambda: addresses(host.flock.status()) == [*near, "10.9.0.3:7700", "[fd00::3]:7700"])
    host.enable_ipv6()
    until(lambda: addresses(host.flock.status()) == [*near, "[fd00::2]:7700", "[fd00::3]:7700"])


def test_a_dns_outage(network):
    """While the name server fails, the names that a ``peers`` function still returns keep their addresses."""
    host = network.host(1)
    listed = names([network.host(2), network.host(3)])
    host.join(lambda: listed, resolve_every=0.1)
    until(lambda: len(addresses(host.flock.status())) == 2)
    network.dns.failing.update(network.dns.records)
    del listed[0]
    status = status_with(host.flock, lambda status: len(status.names) == 1 and status.resolve_errors)
    assert addresses(status) == ["10.0.0.3:7700"]


@pytest.mark.parametrize("slow_names", [1, 31])
def test_slow_names(network, slow_names):
    """While some lookups hang, all other names of the longest list are resolved, and later refreshed."""
    host = network.host(1)
    listed = [f"name-{number}" for number in range(256)]
    network.dns.unanswered.update(listed[:slow_names])
    host.join([f"{name}:7700" for name in listed], resolve_every=0.2)
    for address in ("10.0.0.2", "10.0.0.3"):
        network.dns.records.update({name: [address] for name in listed})
        expected = [f"{address}:7700"] * (256 - slow_names)
        until(lambda expected=expected: addresses(host.flock.status()) == expected)
    assert not host.flock.status().resolve_errors  # No slow lookup has timed out yet.


def test_a_comma_in_a_name(network):
    """Two hosts with one port look like one name, so the failed lookup points out the comma."""
    host = network.host(1)
    host.join(["host-2,host-3:7700"])
    assert "comma" in str(until(lambda: host.flock.status().resolve_errors))


def test_a_fork_waits_for_a_new_lookup(network, tmp_path):
    """No child starts during the first 0.1 s of a running lookup, because it could inherit a lock of the resolver."""
    host = network.host(1)
    network.dns.unanswered.add("silent")
    host.join([])
    begun = time.monotonic()
    host.flock.set_peers(["silent:7700"])
    until(lambda: "silent" in network.dns.queries)
    [started] = forked([time.monotonic], tmp_path)
    assert started - begun >= 0.1
