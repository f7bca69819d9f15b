"""In virtual time, what members do does not depend on when their threads run."""

import sys
import threading
import time

import pytest

from flocktime import Clock, Flock
from tests.flock.flocks import ROUND_S, flocks, introduce, together
from tests.flock.virtual_time import skewed

pytestmark = pytest.mark.usefixtures("virtual_time")


def test_no_member_misses_a_round(virtual_time):
    """This includes a member that joins later. A member that has closed does not stop the time."""
    with flocks(4) as (closed, *members):
        together(members)
        closed.close()
        with Flock("127.0.0.1:0", round=ROUND_S) as late:
            members.append(late)
            introduce(members)
            together(members)
            before = [member.status().round for member in members]
            virtual_time.sleep(3 * ROUND_S)
            assert [member.status().round - 3 for member in members] == before


def test_datagrams_take_no_time():
    """The real time that a datagram waits in its socket does not count, so members measure each other exactly."""
    with flocks(3) as members:
        together(members)
        assert [(peer.offset_us, round(peer.delay_us)) for peer in members[0].status().peers] == [(0, 0), (0, 0)]


@pytest.mark.skipif(sys.platform != "linux", reason="host pages need Linux")
def test_a_host_page_shows_the_virtual_time(tmp_path):
    """Its clocks stand still while real time passes."""
    with flocks(3) as members, Flock("127.0.0.1:0", page=tmp_path / "page", round=ROUND_S) as publisher:
        introduce([publisher, *members])
        together([publisher])
        threading.Event().wait(0.002)
        assert Clock.open(tmp_path / "page", source=skewed()).now().physical_us == time.time_ns() // 1000
