"""The first timestamp of a member waits if, and only if, the OS clock may be ahead of the flock."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from types import SimpleNamespace

import pytest

from flocktime import Clock, Flock
from flocktime.flock import FlockStatus, PeerStatus, _first_use
from flocktime.integrations.headers import extract, inject
from flocktime.testing import ManualSource, SkewedSource
from tests.addresses import silent_peer
from tests.flock.flocks import HOUR_S, ROUND_S, TIMEOUT_S, flocks, is_right, together
from tests.flock.virtual_time import skewed
from tests.waiting import until

HERE = "127.0.0.1:0"


def in_threads(flock, _peer):
    with ThreadPoolExecutor(3) as pool:
        list(pool.map(lambda _: flock.clock.now(), range(3)))


def reply(flock, peer):
    request = peer.header(to="ahead")
    flock.accept_header(request)
    flock.reply(request)


FIRST_USES = {
    "now": lambda flock, peer: flock.clock.now(),
    "threads": in_threads,
    "inject": lambda flock, peer: inject(flock, {}),
    "extract": lambda flock, peer: extract(flock, {}),
    "header": lambda flock, peer: flock.header(to="peer"),
    "receive": lambda flock, peer: flock.receive(peer.header(to="ahead")),
    "reply": reply,
    "advance_epoch": lambda flock, peer: flock.advance_epoch("a test", force=True),
}


@pytest.fixture
def ahead(virtual_time, monkeypatch):
    """Yield a function that starts a member an hour ahead, and a healthy flock. The wait's limits apply in virtual time."""
    # A member does not wait on a manual source, because it cannot know that its wait moves that source.
    monkeypatch.setattr(Clock, "_is_moved_by_hand", lambda _: False)
    monkeypatch.setattr(_first_use, "monotonic", lambda: virtual_time.source.monotonic_ns() / 1e9)
    with flocks(3) as members:
        together(members)
        yield lambda *peers: Flock(HERE, *peers, round=ROUND_S, source=skewed(HOUR_S)), members


@pytest.mark.parametrize("use", FIRST_USES)
def test_no_first_use_keeps_a_member_in_the_future(ahead, use):
    """Each way to the first timestamp waits until the member follows the flock."""
    start, members = ahead
    with start([each.address for each in members]) as flock:
        FIRST_USES[use](flock, members[0])
        flock.ready(TIMEOUT_S)
        assert is_right(flock.clock)


@pytest.mark.parametrize("way", ["set_peers", "callable"])
def test_each_way_to_list_peers_counts(ahead, way):
    """The peers need not be a list in the constructor."""
    start, members = ahead
    peers = [each.address for each in members]
    with start(lambda: peers) if way == "callable" else start() as flock:
        if way == "set_peers":
            flock.set_peers(peers)
        assert is_right(flock.clock)


def test_a_use_before_the_first_peers_does_not_count(ahead):
    """A program may hand the clock to its buffers first, and discover its peers afterwards."""
    start, members = ahead
    with start() as flock:
        early = flock.clock
        flock.set_peers([each.address for each in members])
        assert flock.clock is early and is_right(early)


@pytest.mark.parametrize("is_emptied", [False, True])
@pytest.mark.parametrize("is_used", [False, True])
def test_replaced_peers_count_before_the_first_timestamp(ahead, is_used, is_emptied):
    """A member that has started with stale peers waits for their replacements, although it has waited before."""
    start, members = ahead
    with start([silent_peer()]) as flock:
        if is_used:
            assert flock.clock.last is None
        if is_emptied:
            flock.set_peers([])
        flock.set_peers([each.address for each in members])
        assert is_right(flock.clock)


@pytest.fixture
def slept(monkeypatch):
    """Simulate the time of the wait, and return the list of its pauses."""
    pauses = []
    monkeypatch.setattr(_first_use, "time", SimpleNamespace(sleep=pauses.append))
    monkeypatch.setattr(_first_use, "monotonic", lambda: sum(pauses))
    return pauses


def status_of(offsets_s, state="joining", peer_state="synchronised", **fields):
    peers = []
    for offset_s in offsets_s:
        offset_us = None if offset_s is None else offset_s * 1e6
        peers.append(PeerStatus("peer", 1, 1, peer_state, offset_us, None, None, None, None, False, "good", 0, 0))
    fields.setdefault("counters", {"own_addresses": 0})
    return FlockStatus(state, steering=False, address=HERE, name="new", node=1, peers=tuple(peers), **fields)


@pytest.mark.parametrize(
    ("status", "wait_s"),
    [
        (status_of([0, 0, None]), 0),
        (status_of([-0.4, -0.4, -0.4]), 0),
        (status_of([HOUR_S, HOUR_S]), 0),
        (status_of([-HOUR_S]), 0),
        (status_of([-HOUR_S, -HOUR_S, 0, 0]), 0),
        (status_of([-HOUR_S, -HOUR_S], peer_state="monitoring"), 0),
        (status_of([-HOUR_S, -HOUR_S], state="detached"), 0),
        (status_of([], counters={"own_addresses": 1}), 0),
        (status_of([]), 0.5),
        (status_of([None, None]), 0.5),
        (status_of([0, None, None]), 0.5),
        (status_of([-HOUR_S, None, None]), 0.5),
        (status_of([0], names=({"addresses": [], "error": None},)), 0.5),
        (status_of([-0.6, -0.6, 0]), 10),
        (status_of([-HOUR_S, -HOUR_S, None, None, None]), 10),
        (status_of([0, 0, 0], os_offset_us=HOUR_S * 1e6), 10),
    ],
)
def test_how_long_the_wait_lasts(slept, status, wait_s):
    """Silent peers cost 0.5 s. Only a majority of at least two peers that are behind costs up to 10 s."""
    _first_use.wait_if_ahead(lambda: status, _first_use.OFFSETS_S, len(status.peers) + len(status.names))
    assert sum(slept) == pytest.approx(wait_s, abs=0.01)


@pytest.mark.parametrize(
    "first",
    [
        status_of([-HOUR_S]),
        status_of([0]),
        status_of([], counters={"own_addresses": 1}),
    ],
    ids=["a right peer", "a peer that is ahead too", "the member itself"],
)
@pytest.mark.parametrize("has_host_name", [False, True])
def test_the_first_answer_does_not_end_the_wait(slept, first, has_host_name):
    """The first peer can answer before the member has contacted the other peers, which the status then lacks."""
    entries = 4
    if has_host_name:
        entries = 1
        first = replace(first, names=({"addresses": ["a", "b", "c", "d"], "error": None},))
    statuses = iter([first])
    _first_use.wait_if_ahead(lambda: next(statuses, status_of([-HOUR_S] * 3)), _first_use.OFFSETS_S, entries)
    assert sum(slept) == pytest.approx(10, abs=0.01)


def test_lost_peers_do_not_end_the_wait(slept):
    """A member that is known to be ahead keeps waiting while its peers are silent."""
    statuses = iter([status_of([-HOUR_S, -HOUR_S])])
    _first_use.wait_if_ahead(lambda: next(statuses, status_of([None, None])), _first_use.OFFSETS_S, 2)
    assert sum(slept) == pytest.approx(10, abs=0.01)


def test_a_manual_source_never_waits(slept):
    """No round passes while a test holds the time, so no peer could answer."""
    with Flock(HERE, [silent_peer()], source=SkewedSource(0, source=ManualSource())) as flock:
        flock.clock.now()
    assert not slept


@pytest.mark.parametrize(
    ("options", "waits"),
    [
        ({}, True),
        ({"peers": []}, False),
        ({"steer": False}, False),
        ({"until_ready": "raise"}, False),
    ],
)
def test_which_members_wait(slept, options, waits):
    """A member waits only once, never in its constructor, and only if the wait can protect its clock."""
    with Flock(HERE, **{"peers": [silent_peer()], **options}) as flock:
        assert not slept
        clock = flock.clock
        assert bool(slept) == waits
        slept.clear()
        assert flock.clock is clock and not slept


@pytest.mark.parametrize("last", [None, Clock().now()], ids=["new", "restarted"])
@pytest.mark.parametrize(("is_new", "has_issued", "wait_s"), [(True, False, 2.5), (True, True, 0), (False, False, 0)])
def test_which_lists_renew_the_wait(slept, last, is_new, has_issued, wait_s):
    """Only a new address causes another wait, and only until the member has issued a timestamp."""
    peers = [silent_peer()]
    with Flock(HERE, peers, last=last) as flock:
        clock = flock.clock
        if has_issued:
            clock.now()
        slept.clear()
        flock.set_peers([*peers, silent_peer(1)] if is_new else peers)
        assert flock.clock is clock
        assert sum(slept) == pytest.approx(wait_s, abs=0.01)


def test_a_function_that_replaces_the_peers_renews_the_wait(slept):
    """The new result of a function counts like a call of ``set_peers``."""
    peers = [silent_peer()]
    with Flock(HERE, lambda: peers, resolve_every=0.01) as flock:
        clock = flock.clock
        slept.clear()
        peers = [silent_peer(1), silent_peer(2)]
        until(lambda: len(flock.status().peers) == 2)
        assert flock.clock is clock
        assert sum(slept) == pytest.approx(2.5, abs=0.01)


@pytest.mark.parametrize(("has_issued", "wait_s"), [(False, 0.5), (True, 0)])
def test_a_function_that_finds_its_first_peer_late(slept, has_issued, wait_s):
    """If a service is scaled from one replica to two, the first replica's requests do not pause."""
    peers = []
    with Flock(HERE, lambda: peers, resolve_every=0.01) as flock:
        clock = flock.clock
        if has_issued:
            clock.now()
        slept.clear()
        peers = [silent_peer()]
        until(lambda: flock.status().peers)
        assert flock.clock is clock
        assert sum(slept) == pytest.approx(wait_s, abs=0.01)
