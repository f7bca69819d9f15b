"""Communication between members: headers, keys, wrong clocks, peers, epochs."""

from __future__ import annotations

import threading
from datetime import timedelta
from functools import partial
from typing import Any

import pytest

from flocktime import DriftError, EpochError, FlockError, HeaderError, InvalidKey, Timestamp
from flocktime.flock import Flock, FlockStatus, new_key
from flocktime.flock._problems import problems
from tests.addresses import silent_peer
from tests.flock.flocks import ROUND_S, TIMEOUT_S, Changes, flocks, introduce, status_with, together
from tests.flock.virtual_time import skewed
from tests.waiting import until

pytestmark = pytest.mark.usefixtures("virtual_time")

HERE = "127.0.0.1:0"
OLD, NEW = new_key(1), new_key(2)


def exchange(client: Flock, server: Flock) -> None:
    """A request and its reply, by headers. Some protocols deliver them as ``bytes``."""
    header = client.header(server.name)
    server.receive(header.encode())
    client.receive(server.reply(header))


def test_headers_alone() -> None:
    """Members without sockets measure their offset, and a receipt has a greater timestamp than its message."""
    with Flock(name="one", key=OLD, round=ROUND_S) as one, Flock(name="two", key=OLD, round=ROUND_S) as two:
        assert one.address is None
        asked = one.header("two")
        assert len(asked) == 224
        assert asked.isascii()
        before = two.clock.now()
        assert two.receive(asked) > before
        exchange(one, two)
        (peer,) = status_with(one, lambda status: status.peers[0].error_us is not None).peers
        assert peer.error_us <= 500.0
        assert (peer.name, peer.node) == ("two", two.clock.node)
        assert peer.offset_us is not None
        assert peer.delay_us is not None
        assert abs(peer.offset_us) < 1000.0


@pytest.mark.parametrize(
    ("header", "reason"),
    [("", "malformed"), ("x" * 224, "malformed"), ("é" * 224, "malformed"), ("A" * 100_000, "malformed")],
    ids=["empty", "letters", "not ASCII", "long"],
)
def test_malformed_headers(header: str, reason: str) -> None:
    """They are refused and counted, and do not change the clock."""
    with Flock(name="one") as flock:
        before = flock.clock.last
        with pytest.raises(HeaderError) as refusal:
            flock.receive(header)
        assert refusal.value.reason == reason
        assert flock.clock.last == before
        assert flock.status().counters["malformed"] == 1


@pytest.mark.parametrize("wrong", [5, ["x"], None])
def test_arguments_of_wrong_types(wrong: Any) -> None:
    """The error names the argument."""
    with Flock(name="one") as flock:
        for call, argument in (
            (flock.receive, "header"),
            (flock.accept_header, "header"),
            (flock.reply, "header"),
            (flock.transit, "header"),
            (flock.header, "to"),
        ):
            with pytest.raises(TypeError, match=f"^{argument} must be a str( or bytes)?, not {type(wrong).__name__}$"):
                call(wrong)
        assert flock.status().counters["received"] == 0


def test_a_first_header_can_be_repeated() -> None:
    """A replay cannot be detected until the sender has proved that it receives replies, so the header is merged again."""
    with Flock(name="one", key=OLD) as one, Flock(name="two", key=OLD) as two:
        request = one.header("two")
        receipt = two.receive(request)
        assert one.receive(two.reply(request)) > receipt
        assert two.receive(request) > receipt


def test_refused_headers() -> None:
    """Wrong signature, other key, no key, own header, repetition, unknown message: each has its own reason."""
    with (
        Flock(name="one", key=OLD) as one,
        Flock(name="two", key=OLD) as two,
        Flock(name="three", key=new_key(1)) as forger,
        Flock(name="four", key=NEW) as stranger,
        Flock(name="five") as unsigned,
        Flock(name="six", key=OLD) as six,
    ):
        exchange(one, two)
        again = one.header("two")
        two.receive(again)
        cases = [
            (forger.header("two"), "forged"),
            (stranger.header("two"), "unknown_key"),
            (unsigned.header("two"), "unauthenticated"),
            (two.header("one"), "own"),
            (again, "replayed"),
        ]
        for header, reason in cases:
            with pytest.raises(HeaderError) as refusal:
                two.receive(header)
            assert refusal.value.reason == reason
        for needs_an_accepted_one in (one.reply, one.transit):
            with pytest.raises(HeaderError) as refusal:
                needs_an_accepted_one(six.header("one"))
            assert refusal.value.reason == "not_received"
        for label, length in (("", 0), ("x" * 256, 256), ("é" * 128, 256)):
            with pytest.raises(HeaderError, match=f"1 to 255 bytes, this one has {length}$") as refusal:
                two.header(label)
            assert refusal.value.reason == "receiver_name"


def test_refused_timestamps() -> None:
    """If the clock refuses the timestamp of a header, its error is raised and the clock is unchanged."""
    with Flock(name="one", key=OLD) as one, Flock(name="two", key=OLD) as two:
        two.clock.now()
        one.clock.advance_epoch("drill", force=True)
        one.clock.advance_epoch("drill", force=True)
        with pytest.raises(EpochError):
            two.receive(one.header("two"))  # the sender has not proved yet that the header is new
        assert two.clock.epoch == 0
        exchange(two, one)  # now it has
        assert two.clock.epoch == 2


def test_key_rotation() -> None:
    """After each step (old and new, new and old, new) all members accept all others."""
    with flocks(4, key=OLD) as members:
        together(members)
        for keys in ((OLD, NEW), (NEW, OLD), (NEW,)):
            for member in members:
                member.rotate(keys)
                assert refused(member.status()) == 0
            # Packets that were signed before this step have arrived, as they have when people replace keys.
            later = max(member.status().round for member in members) + 2
            until(partial(lambda later: all(member.status().round > later for member in members), later))
        for member in members:
            member.ready(TIMEOUT_S)
        late = new_key(3)
        with pytest.raises(InvalidKey, match="twice"):
            members[0].rotate((NEW, NEW))
        members[0].rotate(late)  # too early: the others do not have it
        until(lambda: members[0].state != "synchronised")
        until(lambda: all(refused(member.status()) for member in members))


def test_keys_cannot_be_removed() -> None:
    """``rotate(None)`` is refused, and signatures are still required."""
    with Flock(name="one", key=OLD) as one, Flock(name="two") as unsigned:
        for nothing in (None, ()):
            with pytest.raises(InvalidKey, match="key=False"):
                one.rotate(nothing)  # type: ignore[arg-type]
        with pytest.raises(TypeError, match="not bytes"):
            one.rotate(OLD.encode())  # type: ignore[arg-type]
        with pytest.raises(HeaderError, match="not signed"):
            one.receive(unsigned.header("one"))


def refused(status: FlockStatus) -> int:
    """The number of packets refused because of their key."""
    return sum(status.counters[name] for name in ("unauthenticated", "unknown_key", "forged"))


def test_wrong_clocks_are_reported() -> None:
    """All members report a monitoring member that is an hour ahead, with its name and offset, and no other."""
    source = skewed(3600.0)
    given = {"steer": False, "source": source, "round": ROUND_S, "anchor": False}
    with flocks(4) as members, Flock(HERE, name="ahead", **given) as ahead:  # type: ignore[arg-type]
        together(members)
        introduce([*members, ahead])
        for member in members:
            change = Changes(member).wait(lambda change: bool(change.wrong))
            (suspect,) = change.wrong
            assert suspect.name == ahead.address
            assert suspect.node == ahead.clock.node
            assert suspect.offset_us == pytest.approx(3600e6, rel=0.01)
            assert str(suspect).startswith(f"{ahead.address} (node ")
            assert member.metrics()['flocktime_peers{verdict="wrong"}'] == 1.0
            assert member.state == "synchronised"
        until(lambda: ahead.status().suspects_itself)
        assert ahead.state == "monitoring"
        with pytest.raises(EpochError, match="force=True"):
            ahead.advance_epoch("its own time is not the flock's")


def test_a_wrong_os_clock() -> None:
    """A member whose OS clock is an hour ahead follows the flock and suspects itself. All others name its OS clock."""
    source = skewed(3600.0)
    with flocks(4) as members, Flock(HERE, round=ROUND_S, anchor=False, source=source) as ahead:
        together(members)
        assert ahead.clock.now() - members[0].clock.now() > timedelta(minutes=59)
        with pytest.raises(DriftError):
            members[0].clock.update(ahead.clock.now())
        introduce([*members, ahead])
        ahead.ready(TIMEOUT_S)
        assert status_with(ahead, lambda status: status.suspects_itself).os_offset_us == pytest.approx(3600e6, abs=1e6)
        for member in members:
            (suspect,) = status_with(member, lambda status: status.wrong).wrong
            assert (suspect.name, suspect.node) == (ahead.address, ahead.clock.node)
            assert suspect.os_offset_us == pytest.approx(3600e6, abs=1e6)
            assert str(suspect).startswith(f"{ahead.address} (node {ahead.clock.node:012x}, OS clock ")
            assert member.metrics()['flocktime_peers{verdict="wrong"}'] == 1.0


def test_who_is_heard() -> None:
    """A member hears those that ask it, but not those that ask the same seed."""
    with flocks(4, introduced=False) as (seed, *others):
        for other in others:
            other.set_peers([str(seed.address)])
        until(lambda: seed.status().quorum)
        assert [len(other.status().peers) for other in others] == [1, 1, 1]


def test_metrics_and_json() -> None:
    """Metrics are floats, with 1 for the current state; ``as_dict`` can be converted to JSON."""
    import json

    with flocks(4) as members:
        together(members)
        metrics = members[0].metrics()
        assert all(type(value) is float for value in metrics.values())
        states = {name: value for name, value in metrics.items() if name.startswith("flocktime_state{")}
        assert [name for name, value in states.items() if value] == ['flocktime_state{state="synchronised"}']
        assert metrics['flocktime_packets_total{result="accepted"}'] > 0
        plain = json.loads(json.dumps(members[0].status().as_dict()))
        assert plain["wrong"] == []
        assert len(plain["peers"]) == 3
        assert plain["counters"]["accepted"] >= metrics['flocktime_packets_total{result="accepted"}']


def test_callable_peers() -> None:
    """They are called repeatedly. If a call fails, the peers stay and the status has the error."""
    found: list[str] = []
    failing, asked = threading.Event(), threading.Semaphore(0)

    def find() -> list[str]:
        asked.release()
        if failing.is_set():
            raise ConnectionError("the registry is away")
        return found

    def wait_for_calls(count: int) -> None:
        for _ in range(count):
            assert asked.acquire(timeout=TIMEOUT_S)

    with flocks(3) as others, Flock(HERE, find, round=ROUND_S, resolve_every=0.02, anchor=False) as flock:
        found += [str(other.address) for other in others]
        flock.ready(TIMEOUT_S)
        failing.set()
        wait_for_calls(_drained(asked) + 3)
        status = flock.status()
        assert status.peers_error == "ConnectionError: the registry is away"
        assert len(status.peers) == 3
        failing.clear()
        wait_for_calls(_drained(asked) + 3)
        assert flock.status().peers_error is None
        with pytest.raises(FlockError, match="peers is a callable"):
            flock.set_peers([silent_peer()])
        assert len(flock.status().peers) == 3


def _drained(semaphore: threading.Semaphore) -> int:
    while semaphore.acquire(blocking=False):
        pass
    return 0


def test_peers_that_register_late() -> None:
    """A callable that finds no peer is called again long before ``resolve_every`` has passed."""
    with flocks(3) as members:
        answers = iter([[], []])
        addresses = [str(member.address) for member in members]
        with Flock("127.0.0.1:0", lambda: next(answers, addresses), round=ROUND_S, resolve_every=3600) as late:
            status_with(late, lambda status: status.peers_heard == 3)


def test_a_member_that_is_cut_off_says_so() -> None:
    """It has heard its peers, and then hears none."""
    with flocks(4) as members:
        together(members)
        for member in members[1:]:
            member.close()
        until(lambda: "this member is cut off" in problems(members[0].status()).get("silence", ""))


def test_set_peers_is_all_or_nothing() -> None:
    """A list with one invalid address changes nothing."""
    with flocks(4) as members:
        together(members)
        with pytest.raises(ValueError, match="nowhere"):
            members[0].set_peers([silent_peer(), "nowhere"])
        with pytest.raises(TypeError, match="not a single one"):
            members[0].set_peers(silent_peer())
        members[0].ready(0)
        members[0].set_peers(["[::1]:9"])


def test_peers_need_a_socket() -> None:
    """A flock without a socket refuses a list of peers, but not an empty one."""
    with Flock(name="one") as flock:
        with pytest.raises(ValueError, match="peers cannot be given without listen"):
            flock.set_peers([silent_peer()])
        flock.set_peers([])


def test_advancing_the_epoch_with_a_quorum() -> None:
    """A synchronised member with a quorum needs no ``force``; all others follow, also a new member."""
    with flocks(4, key=OLD) as members:
        together(members)
        assert members[0].advance_epoch("drill").epoch == 1
        assert members[0].clock.stats().last_advance == "drill"
        newcomer = Flock(HERE, [str(m.address) for m in members], key=OLD, round=ROUND_S, anchor=False, name="new")
        with newcomer:
            newcomer.ready(TIMEOUT_S)
            assert newcomer.clock.now().epoch == 1
            until(lambda: {member.clock.now().epoch for member in members} == {1})


@pytest.mark.parametrize("count", [1, 2, 3])
def test_advancing_the_epoch_without_a_quorum(count: int) -> None:
    """With fewer than three voters there is no quorum: ``EpochError``, unless ``force`` is given."""
    with flocks(count) as members:
        before = members[0].clock.last
        with pytest.raises(EpochError, match="force=True") as refusal:
            members[0].advance_epoch("drill")
        assert (refusal.value.epoch, refusal.value.proposed) == (0, 1)
        assert members[0].clock.last == before or count > 1
        assert members[0].advance_epoch("drill", force=True).epoch == 1


def test_an_epoch_from_a_packet_is_logged(caplog: pytest.LogCaptureFixture) -> None:
    """Each member logs the new epoch once, with the node that it came from."""
    with flocks(2) as (first, second):
        first.clock.update(Timestamp(1, node=5, epoch=1))
        until(lambda: second.status().epoch == 1)
        second.clock.now()
        senders = [line.rpartition(" ")[2] for line in caplog.messages if "moved from epoch 0 to epoch 1" in line]
        assert senders == ["000000000005", f"{first.clock.node:012x}"]


def test_timestamps_from_the_future() -> None:
    """The status and the metrics show how far accepted timestamps are ahead of the clock."""
    with Flock(HERE, on_drift="adopt") as flock:
        assert flock.status().timestamps_ahead_us < 1_000_000
        year_2051 = 2_556_144_000_000_000
        flock.clock.update(Timestamp(year_2051, node=1))
        status = flock.status()
        assert status.time_us is not None
        assert status.timestamps_ahead_us == pytest.approx(year_2051 - status.time_us, abs=1)
        assert flock.metrics()["flocktime_ahead_seconds"] > 1e6
