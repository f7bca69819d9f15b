"""The status of a flock: distant peers, and peers that cannot be reached."""

from __future__ import annotations

import gc
import json
import sys
import weakref

import pytest

from flocktime.cli._shared.status_text import state_text
from flocktime.cli.status import parse_status
from flocktime.flock import Flock
from tests.addresses import silent_peer
from tests.flock.flocks import ROUND_S, introduce, status_with
from tests.flock.virtual_time import skewed
from tests.waiting import until

HERE = "127.0.0.1:0"


@pytest.mark.usefixtures("virtual_time")
def test_an_undecided_member_names_distant_peers() -> None:
    """Two clocks farther apart than ``max_drift`` report each other: in the status, in its text and in its JSON."""
    given = {"round": ROUND_S, "anchor": False, "max_drift": 0.05}
    with (
        Flock(HERE, name="right", source=skewed(0.0), **given) as one,  # type: ignore[arg-type]
        Flock(HERE, name="ahead", source=skewed(0.2), **given) as other,  # type: ignore[arg-type]
    ):
        introduce([one, other])
        status = status_with(one, lambda status: status.state == "undecided" and status.distant_peers())
        assert status.max_drift_us == 50_000.0
        (suspect,) = status.distant_peers()
        assert (suspect.name, suspect.node) == (other.address, other.clock.node)
        assert suspect.offset_us is not None
        assert 150_000 < suspect.offset_us < 250_000
        assert status.distant_peers(1e6) == ()
        assert f"beyond the drift limit: {other.address}" in state_text(status)
        assert parse_status(json.loads(json.dumps(status.as_dict()))).distant_peers() == status.distant_peers()


def test_problems_are_logged(caplog: pytest.LogCaptureFixture) -> None:
    """A member whose peers never answer says so in the log of its process, and only once."""
    with Flock(HERE, [silent_peer()], round=0.01, name="billing") as flock:
        until(lambda: caplog.messages)
        first = flock.status().round
        until(lambda: flock.status().round > first + 30)
    (warning,) = [each for each in caplog.messages if "no reply came" in each]
    assert warning.startswith("flock member billing: ")
    assert "Check the addresses of the peers" in warning


def test_a_flock_that_is_forgotten_ends() -> None:
    """The thread that logs problems does not keep the flock alive."""
    forgotten = weakref.ref(Flock(HERE, round=0.01))
    gc.collect()
    until(lambda: forgotten() is None)


def test_peers_of_another_address_family() -> None:
    """The status counts the present peers that the socket cannot reach."""
    with Flock(HERE, ["[::1]:9"]) as flock:
        until(lambda: flock.status().io["unsupported_peers"] == 1)
        flock.set_peers([])
        until(lambda: flock.status().io["unsupported_peers"] == 0)


def test_a_pause_in_status_is_no_lead() -> None:
    """Another thread may take timestamps while ``status()`` is held up between two of its lines."""
    with Flock("127.0.0.1:0") as flock:

        def take_timestamp(*_: object) -> object:
            flock.clock.now()
            return take_timestamp

        before = sys.gettrace()
        sys.settrace(take_timestamp)
        try:
            status = flock.status()
        finally:
            sys.settrace(before)
    assert status.timestamps_ahead_us == 0
