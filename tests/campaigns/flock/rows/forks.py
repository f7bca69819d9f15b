"""A forked child of a member's process."""

from __future__ import annotations

from typing import TYPE_CHECKING

from tests.campaigns.common.figures import Table
from tests.campaigns.flock.cluster import TestCluster, member_configs

if TYPE_CHECKING:
    from tests.campaigns.flock.options import Options

__all__ = ["forks"]

TIMESTAMPS = 20_000
#: Limit for the offset between the child's clock and its parent's clock.
NEAR_US = 5_000
OS_JUMP_S = 3600


def forks(options: Options) -> Table:
    """A forked child is detached, its clock ignores a wrong OS clock, and no timestamp is issued twice."""
    table = Table("forks", "a child forked by a synchronised member", options.settings())
    with TestCluster() as cluster:
        cluster.start(*member_configs(5, options.random(), round=options.round_s))
        cluster.connect()
        cluster.ask_all("ready", timeout=55.0)
        name = max(cluster.members, key=lambda one: abs(cluster.configs[one].offset_s))
        cluster.ask(name, "set_wall", seconds=OS_JUMP_S)
        child = cluster.ask(name, "fork", timestamps=TIMESTAMPS)
        parent = cluster.ask(name, "ready", timeout=55.0)  # On a busy machine, its peers may miss some rounds.
    if child["failure"] is not None:
        table.remarks.append(f"the child failed: {child['failure']}")
    table.add("the child is detached", child.get("state") == "detached", "", least=1)
    table.add("its timestamps rise", child.get("rising", False), "", least=1)
    table.add("offset of its clock to its parent", abs(child.get("from_parent_us", float("nan"))), "us", most=NEAR_US)
    table.add("timestamps of the parent", child["own"], "", least=TIMESTAMPS)
    table.add("timestamps of the child", child["theirs"], "", least=TIMESTAMPS)
    table.add("timestamps issued twice", child["twice"], "", most=0)
    table.add("the parent is still synchronised", parent["ready"], "", least=1)
    table.remarks.append(f"error of the child's ready(): {child.get('why')}")
    return table
