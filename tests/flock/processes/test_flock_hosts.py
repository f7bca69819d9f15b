"""Real members that must tell hosts from addresses and from test sources. The simulator covers the other situations."""

from __future__ import annotations

import sys
import time
from contextlib import ExitStack

import pytest

from flocktime import Flock
from flocktime.flock import new_key
from flocktime.testing import SkewedSource
from tests.backends import needs_compiled_backend
from tests.flock.flocks import introduce
from tests.waiting import until

pytestmark = [pytest.mark.processes, needs_compiled_backend]


@pytest.fixture
def start():
    with ExitStack() as stack:
        yield lambda source: stack.enter_context(Flock("127.0.0.1:0", source=source, round=0.05, until_ready="raise"))


def wait_until_right(members):
    introduce(members)
    until(lambda: all(member.state == "synchronised" for member in members))
    assert all(member.clock.now().physical_us / 1e6 - time.time() < 100 for member in members)


@pytest.mark.parametrize("step_s", [-300, 0.0125, 300])
def test_a_source_that_has_stepped_or_drifted(start, step_s) -> None:
    """It looks like another host. Its member is corrected when the flock forms, and after a restart."""
    odd = SkewedSource(3600, ppm=500)
    odd.step(step_s)
    members = [start(source) for source in (SkewedSource(), SkewedSource(), SkewedSource(), odd)]
    wait_until_right(members)
    members.pop().close()
    wait_until_right([*members, start(odd)])


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has several loopback addresses by default")
def test_three_hosts_with_two_addresses_each() -> None:
    """Two of them outvote the third, as with one address each."""
    sources, key = [SkewedSource(offset_s) for offset_s in (0, 0, 3600)], new_key()
    with ExitStack() as stack:
        members = [
            stack.enter_context(Flock("0.0.0.0:0", key=key, source=each, round=0.05, until_ready="raise"))
            for each in sources
        ]
        ports = [member.address.rpartition(":")[2] for member in members]
        for member, own in zip(members, ports, strict=True):
            member.set_peers([f"127.0.0.{last}:{port}" for port in ports if port != own for last in (1, 2)])
        until(lambda: all(member.state == "synchronised" for member in members))
        assert members[2].clock.now().physical_us / 1e6 - time.time() < 100
