"""Listed addresses at which no peer answers, and sockets that cannot reach their peers."""

import pytest

from tests.flock.networks.hosts import names
from tests.waiting import until


def warning_with(host, words):
    until(lambda: any(words in text for text in host.warnings()))
    return next(text for text in host.warnings() if words in text)


@pytest.mark.parametrize("system", ["debian", "docker"])
def test_three_hosts_with_one_list_outvote_a_wrong_clock(network, system):
    """Each member recognises its own address, although its requests return from another source."""
    hosts = [network.host(1), network.host(2), network.host(3, offset=300)]
    if system == "docker":
        hosts = [host.container() for host in hosts]
    else:
        for host in hosts:
            host.use_debian_hosts_file()
    for host in hosts:
        host.join(names(hosts))
    until(lambda: all(host.is_synchronised() for host in hosts))
    until(lambda: all(host.lead() == 0 for host in hosts))
    assert all(host.flock.status().counters["own_addresses"] for host in hosts)


def test_a_retired_host_is_named(network):
    """The log contains its address and its name, and no other address."""
    hosts = [network.host(number) for number in (1, 2, 3)]
    network.dns.records["old-db"] = ["10.0.0.9"]
    for host in hosts:
        host.join([*names(hosts), "old-db:7700"])
    assert "rounds: 10.0.0.9:7700 (old-db:7700). " in warning_with(hosts[0], "listed addresses have not answered")


def test_a_deleted_name_is_reported_with_its_remedy(network):
    """A Service without pods keeps its addresses. The log advises removing the name or a restart, and the removal drops them."""
    hosts = [network.host(number) for number in (1, 2, 3)]
    network.dns.records["workers"] = ["10.0.0.9"]
    for host in hosts:
        host.join([*names(hosts), "workers:7700"], resolve_every=0.05)
    flock = hosts[0].flock

    def lists_the_pod():
        return any(peer.name == "10.0.0.9:7700" for peer in flock.status().peers)

    until(lists_the_pod)
    del network.dns.records["workers"]
    until(lambda: flock.status().resolve_errors)
    assert "remove the name or restart this member" in warning_with(hosts[0], "10.0.0.9:7700 (workers:7700)")
    assert lists_the_pod()
    flock.set_peers(names(hosts))
    until(lambda: not lists_the_pod())


def test_an_ipv4_socket_with_ipv6_peers(network):
    """The log gives the IP version as the cause."""
    host, other = network.host(1), network.host(2)
    host.enable_ipv6()
    network.dns.records["clocks"] = [host.ipv6_address, other.ipv6_address]
    host.join(["clocks:7700"], listen="0.0.0.0:7700")
    assert "Listen on [::]" in warning_with(host, "no IPv4 address")


def test_a_member_that_listens_on_its_debian_host_name(network):
    """The log gives the loopback address as the cause."""
    host, other = network.host(1), network.host(2)
    host.use_debian_hosts_file()
    host.join(names([host, other]), listen="host-1:7700")
    assert "Listen on 0.0.0.0" in warning_with(host, "loopback address 127.0.1.1:7700")
