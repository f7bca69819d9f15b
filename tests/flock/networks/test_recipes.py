"""The lists of peers that the deployment page recommends."""

from tests.flock.networks.hosts import names
from tests.waiting import until


def test_containers_that_list_the_other_hosts(network):
    """Behind published ports, three members outvote a wrong clock."""
    containers = [host.container() for host in (network.host(1), network.host(2), network.host(3, offset=300))]
    for container in containers:
        container.use_debian_hosts_file()
        container.join(names(other for other in containers if other is not container))
    until(lambda: all(container.is_synchronised() for container in containers))
    until(lambda: all(container.lead() == 0 for container in containers))
