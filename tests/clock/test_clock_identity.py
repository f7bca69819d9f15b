"""The node of a clock: collisions, ``reset`` and refused nodes."""

from __future__ import annotations

import pytest

from flocktime import Clock, DriftError, NodeCollision
from flocktime.testing import ManualSource
from tests.stamps import NOW_US, snapshot, stamp

TEN_MINUTES_US = 600_000_000


def test_a_greater_timestamp_of_its_own_node_is_a_collision(manual_clock: Clock) -> None:
    """Another clock uses the node, or this one has lost its state. The error has both timestamps."""
    last = manual_clock.now()
    remote = stamp(NOW_US, 1, node=1)
    before = snapshot(manual_clock)
    with pytest.raises(NodeCollision) as caught:
        manual_clock.update(remote)
    error = caught.value
    assert (error.remote, error.node, error.last) == (remote, 1, last)
    assert str(error) == (
        f"received {remote} with this clock's own node 000000000001, above its latest timestamp {last}. "
        "Another clock uses the same node id, or this one was restarted without last=."
    )
    assert snapshot(manual_clock) == before
    assert manual_clock.stats().refused_collision == 1


def test_its_own_timestamps_may_come_back(manual_clock: Clock) -> None:
    """A timestamp that this clock has issued is no collision."""
    stamps = [manual_clock.now() for _ in range(5)]
    for ts in reversed(stamps):
        assert manual_clock.update(ts) > stamps[-1]


def test_a_restart_without_last_is_noticed(manual_source: ManualSource) -> None:
    """A clock that was restarted without ``last`` refuses its earlier timestamps as collisions."""
    first = Clock(node=1, source=manual_source)
    earlier = [first.now() for _ in range(3)][-1]
    with pytest.raises(NodeCollision):
        Clock(node=1, source=manual_source).update(earlier)
    assert Clock(node=1, source=manual_source, last=earlier).update(earlier) > earlier


def test_adopt_merges_a_collision_and_counts(manual_source: ManualSource) -> None:
    """With ``on_collision="adopt"`` the timestamp is merged and counted."""
    clock = Clock(node=1, source=manual_source, on_collision="adopt")
    assert clock.update(stamp(NOW_US, 7, node=1)) == stamp(NOW_US, 8, node=1)
    assert clock.stats().collisions_adopted == 1


def test_other_nodes_never_collide(manual_clock: Clock) -> None:
    """Timestamps of other nodes are merged, whatever their other fields."""
    manual_clock.now()
    for node in (0, 2, 2**48 - 1):
        assert manual_clock.update(stamp(NOW_US + 5, 5, node=node)).node == 1
    assert manual_clock.stats().refused_collision == 0


def test_reset_takes_a_new_identity_and_the_source_s_time(manual_source: ManualSource) -> None:
    """After ``reset`` the clock has a new node and the source's time, in the same epoch."""
    clock = Clock(node=1, source=manual_source, last=stamp(NOW_US + 10**15, 0, node=1, epoch=3))
    runaway = clock.now()
    after = clock.reset("was set to 2057")
    assert after.node == clock.node != 1
    assert (after.epoch, after.physical_us) == (3, NOW_US)
    assert after < runaway
    stats = clock.stats()
    assert (stats.resets, stats.last_reset) == (1, "was set to 2057")


def test_after_a_reset_old_timestamps_are_foreign(manual_source: ManualSource) -> None:
    """Timestamps of the old node can be refused for drift, but are no collision."""
    clock = Clock(node=1, source=manual_source, last=stamp(NOW_US + 10**15, 0, node=1))
    runaway = clock.now()
    clock.reset("was set to 2057")
    with pytest.raises(DriftError):
        clock.update(runaway)


def test_timestamps_increase_after_a_reset(manual_clock: Clock) -> None:
    """Each reset draws another node, and timestamps increase strictly from there."""
    manual_clock.now()
    stamps = [manual_clock.reset("one"), manual_clock.now(), manual_clock.now()]
    assert stamps == sorted(set(stamps))
    again = manual_clock.reset("two")
    assert len({stamps[0].node, again.node, 1}) == 3
    assert manual_clock.stats().resets == 2
    assert manual_clock.stats().last_reset == "two"


def test_a_reset_forgets_the_loaded_timestamp(manual_source: ManualSource) -> None:
    """After a reset ``last`` is an issued timestamp, even if it equals the loaded one in time and counter."""
    loaded = stamp(NOW_US, 1, node=99)
    clock = Clock(node=1, source=manual_source, last=loaded)
    issued = clock.reset("test")
    assert (issued.physical_us, issued.logical) == (loaded.physical_us, loaded.logical)
    assert clock.last == issued


def _refuse(clock: Clock, *nodes: int) -> None:
    for node in nodes:
        with pytest.raises(DriftError):
            clock.update(stamp(NOW_US + 10**14, node=node))


def test_three_refused_nodes_make_it_suspect_itself(manual_clock: Clock) -> None:
    """A clock suspects itself after it has refused three different nodes. Repeated refusals of one node count once."""
    _refuse(manual_clock, 5, 6, 5, 6, 5)
    assert manual_clock.stats().refused_nodes == (6, 5)
    assert manual_clock.stats().suspects_itself is False
    _refuse(manual_clock, 7)
    assert manual_clock.stats().refused_nodes == (6, 5, 7)
    assert manual_clock.stats().suspects_itself is True


def test_a_refused_node_is_kept_for_ten_minutes(manual_clock: Clock, manual_source: ManualSource) -> None:
    """The ten minutes are monotonic time, and start with the latest refusal."""
    _refuse(manual_clock, 5, 6, 7)
    manual_source.advance(TEN_MINUTES_US - 1)
    assert manual_clock.stats().refused_nodes == (5, 6, 7)
    manual_source.set(NOW_US)
    _refuse(manual_clock, 6)
    manual_source.advance(1)
    assert manual_clock.stats().refused_nodes == (6,)
    assert manual_clock.stats().suspects_itself is False
    manual_source.advance(TEN_MINUTES_US - 2)
    assert manual_clock.stats().refused_nodes == (6,)
    manual_source.advance(1)
    assert manual_clock.stats().refused_nodes == ()


def test_wall_time_does_not_clear_refused_nodes(manual_clock: Clock, manual_source: ManualSource) -> None:
    """Setting the wall clock by hours does not change the list."""
    _refuse(manual_clock, 5)
    manual_source.set(NOW_US + 10 * TEN_MINUTES_US)
    assert manual_clock.stats().refused_nodes == (5,)


def test_at_most_sixteen_refused_nodes_are_kept(manual_clock: Clock) -> None:
    """The latest sixteen nodes are kept, so that invented ones cannot fill the memory."""
    _refuse(manual_clock, *range(100, 200))
    assert manual_clock.stats().refused_nodes == tuple(range(184, 200))
    _refuse(manual_clock, 184)
    assert manual_clock.stats().refused_nodes == (*range(185, 200), 184)


def test_only_drift_adds_a_refused_node(manual_clock: Clock) -> None:
    """Other refusals, and timestamps that a policy lets pass, do not."""
    manual_clock.now()
    for remote in (stamp(NOW_US, node=5, epoch=9), stamp(NOW_US, 7, node=1)):
        with pytest.raises(Exception, match="timestamp|received"):
            manual_clock.update(remote)
    for policy in ("ignore", "clamp", "adopt"):
        manual_clock.update(stamp(NOW_US + 10**12, node=6), on_drift=policy)
    assert manual_clock.stats().refused_nodes == ()


def test_a_reset_clears_the_refused_nodes(manual_clock: Clock) -> None:
    """The count of refusals stays."""
    _refuse(manual_clock, 5, 6, 7)
    manual_clock.reset("it was me")
    stats = manual_clock.stats()
    assert (stats.refused_nodes, stats.suspects_itself, stats.refused_drift) == ((), False, 3)


def test_a_reset_separates_the_copies_of_a_snapshot(manual_source: ManualSource) -> None:
    """Clocks with the same memory issue equal timestamps. After ``reset`` they do not, and they keep the epoch."""
    original = Clock(source=manual_source, epoch=2)
    last = original.now()
    copies = [Clock(source=manual_source, node=original.node, last=last) for _ in range(2)]
    assert copies[0].now() == copies[1].now()

    manual_source.advance(1_000_000)
    for copy in copies:
        copy.reset("restored from a snapshot")
    issued = [copy.now() for copy in copies for _ in range(100)]
    assert len(set(issued)) == len(issued)
    assert min(issued) > last
    assert {timestamp.epoch for timestamp in issued} == {2}
    assert copies[0].update(copies[1].now()).node == copies[0].node
