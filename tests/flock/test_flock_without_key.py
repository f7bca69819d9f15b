"""A member that steers, and listens beyond loopback, needs a key unless the caller opts out."""

from __future__ import annotations

import pytest

from flocktime import Flock, InvalidKey
from flocktime.flock import new_key
from flocktime.flock._listening import is_loopback
from tests.flock.flocks import ROUND_S, TIMEOUT_S, flocks


@pytest.mark.parametrize("listen", ["0.0.0.0:0", "[::]:0", "[::ffff:0.0.0.0]:0", "192.0.2.1:7700", "[fd00::7]:7700"])
def test_a_missing_key_is_refused_first(listen, tmp_path):
    """The error comes before the socket is bound, which would fail for two of these addresses, and before any file exists."""
    with pytest.raises(InvalidKey, match=r"needs a key.*flocktime key new.*key=False"):
        Flock(listen, page=tmp_path / "page")
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize("key", ["", " \n", "# retired", [], ()])
def test_an_empty_key_is_no_opt_out(key):
    """A variable or a file that was never filled in does not turn authentication off."""
    with pytest.raises(InvalidKey):
        Flock("0.0.0.0:0", key=key)


@pytest.mark.parametrize(
    "options",
    [
        {"listen": None},
        {"listen": "localhost:0"},
        {"listen": "0.0.0.0:0", "steer": False},
        {"listen": "0.0.0.0:0", "key": new_key()},
    ],
)
def test_members_that_need_no_opt_out(options):
    """Other hosts cannot move these clocks over UDP."""
    with Flock(**options) as flock:
        assert flock.state in ("alone", "monitoring")


@pytest.mark.parametrize("address", ["127.0.0.1:1", "127.8.9.1:1", "[::1]:1", "[::ffff:127.0.0.1]:1"])
def test_all_forms_of_loopback(address):
    """Each form needs no key."""
    assert is_loopback(address)


@pytest.mark.usefixtures("virtual_time")
def test_a_flock_without_a_key_upgrades_one_by_one():
    """With ``key=False``, a member joins members that have no key."""
    with flocks(3) as members:
        peers = [each.address for each in members]
        with Flock("0.0.0.0:0", peers, key=False, round=ROUND_S) as flock:
            flock.ready(TIMEOUT_S)
