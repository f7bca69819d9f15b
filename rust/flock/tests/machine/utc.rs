//! What members know about UTC, and the slew towards it.

use flocktime_flock::correction::State;
use flocktime_flock::packet::Anchor;
use flocktime_flock::{AnchorPolicy, Host};

use crate::cluster::{HOUR, MILLISECOND, START_NS, TestCluster, scattered};

/// A member whose OS clock is synchronised pulls the flock towards UTC, at 50 ppm at most, and not apart.
#[test]
fn a_flock_moves_slowly_to_an_anchor() {
    let offsets = [5_000_000, 4_000_000, 6_000_000, 5_000_000, 3_000_000, 7_000_000, 5_000_000, 0];
    let mut cluster = TestCluster::new(&offsets, 26, |_, _| {});
    cluster.members[7].host.ppm.set(0.0);
    cluster.members[7].host.os_error_ns.set(Some(1_000_000));
    cluster.run(60.0);
    let before = cluster.error_ns(0);
    let mut worst = 0;
    for _ in 0..60 {
        let from = cluster.error_ns(0);
        worst = worst.max(cluster.max_skew_ns(1.0, 0..8));
        let moved = (cluster.error_ns(0) - from).abs();
        assert!(moved < 300_000, "{moved} ns in a second");
    }
    assert!(worst < 150_000, "pulled apart by {worst} ns");
    cluster.run(240.0);
    let after = cluster.error_ns(0);
    assert!(after.abs() < before.abs() / 2, "from {before} to {after}");
}

/// Three wrong anchors of eight do not move the flock away from UTC.
#[test]
fn wrong_anchors_do_not_pull() {
    let offsets = [0, 1_000_000, -1_000_000, 500_000, -500_000, 400_000_000, 400_000_000, 400_000_000];
    let mut cluster =
        TestCluster::new(&offsets, 27, |_, settings| settings.anchor = AnchorPolicy::Always { error_ns: 3_000_000 });
    for member in &cluster.members {
        member.host.ppm.set(member.host.ppm.get() / 50.0);
    }
    cluster.run(60.0);
    let before = cluster.error_ns(0);
    cluster.run(200.0);
    let after = cluster.error_ns(0);
    assert!(after.abs() <= before.abs().max(3_000_000), "from {before} to {after} ns");
}

/// The error of a member's estimate of UTC.
fn utc_error_ns(cluster: &TestCluster, place: usize) -> Option<i64> {
    let utc = cluster.members[place].report().utc?;
    Some(cluster.error_ns(place) + utc.ns as i64)
}

/// A flock in which these members are anchors with these offsets and this error bound.
fn anchored(count: usize, anchors: &'static [(usize, i64)], error_ns: u64, seed: u64) -> TestCluster {
    let mut offsets = scattered(count);
    for &(place, offset_ns) in anchors {
        offsets[place] = offset_ns;
    }
    let cluster = TestCluster::new(&offsets, seed, |place, settings| {
        let anchor = anchors.iter().any(|&(one, _)| one == place);
        settings.anchor = if anchor { AnchorPolicy::Always { error_ns } } else { AnchorPolicy::Never };
    });
    for &(place, _) in anchors {
        cluster.members[place].host.ppm.set(0.0);
    }
    cluster
}

/// A member whose OS clock may be wrong by more than a second uses the estimates of others, even though it is an anchor itself.
/// Any error bound is accepted.
#[test]
fn an_anchor_with_a_large_error_counts_for_nothing() {
    for error_ns in [1_000_000_001, u64::MAX - 1024, u64::MAX] {
        let mut cluster = anchored(6, &[(5, 0)], 1_000_000, 251);
        cluster.restart(0, |settings| settings.anchor = AnchorPolicy::Always { error_ns });
        cluster.cut = Some(Box::new(|from, to| (from, to) == (0, 5) || (from, to) == (5, 0)));
        cluster.run(60.0);
        for place in 0..6 {
            let error_ns = utc_error_ns(&cluster, place).expect("an estimate of UTC");
            assert!(error_ns.abs() < 5_000_000, "member {place}: {error_ns} ns");
        }
    }
}

/// Nor does a peer with such an error displace better estimates that were passed on.
#[test]
fn a_peer_with_a_large_error_counts_for_nothing() {
    let mut cluster = anchored(6, &[(5, 0)], 1_000_000, 252);
    cluster.cut = Some(Box::new(|from, to| (from, to) == (0, 5) || (from, to) == (5, 0)));
    cluster.members[4].change = Some(Box::new(|packet, _| {
        packet.anchor = Some(Anchor { offset_ns: 0, error_ns: 2_000_000_000, hops: 0 });
    }));
    cluster.run(60.0);
    let error_ns = utc_error_ns(&cluster, 0).expect("an estimate of UTC");
    assert!(error_ns.abs() < 5_000_000, "{error_ns} ns");
}

/// Members with the same origin count as one anchor.
#[test]
fn an_origin_counts_once() {
    let mut offsets = vec![0; 8];
    offsets[5..].fill(300_000_000);
    let mut cluster = TestCluster::new(&offsets, 253, |place, settings| {
        let always = AnchorPolicy::Always { error_ns: 1_000_000 };
        settings.anchor = if place < 3 { AnchorPolicy::Never } else { always };
        settings.origin = settings.origin.min(105);
    });
    cluster.run(60.0);
    for place in 0..3 {
        let error_ns = utc_error_ns(&cluster, place).expect("an estimate of UTC");
        assert!(error_ns.abs() < 60 * 50_000 + 5_000_000, "member {place}: {error_ns} ns");
    }
}

/// Two anchors whose clocks are an hour ahead do not outvote the correct one, because they are called wrong.
#[test]
fn a_wrong_clock_does_not_count() {
    let mut cluster = anchored(8, &[(5, 0)], 1_000_000, 254);
    for member in &mut cluster.members[6..8] {
        member.change = Some(Box::new(|packet, _| {
            packet.tx_l_ns += HOUR;
            packet.anchor = Some(Anchor { offset_ns: 0, error_ns: 1_000_000, hops: 0 });
        }));
    }
    cluster.run(60.0);
    cluster.expect(0..6, State::Synchronised);
    for place in 0..5 {
        assert_eq!(cluster.members[place].wrong_nodes(), [7, 8]);
        let error_ns = utc_error_ns(&cluster, place).expect("an estimate of UTC");
        assert!(error_ns.abs() < 5_000_000, "member {place}: {error_ns} ns");
    }
}

/// The error bounds that were seen.
#[derive(Debug, Default)]
struct Bounds {
    count: usize,
    holdover: usize,
    /// The largest in the second half, nanoseconds.
    largest_ns: u64,
}

/// Lets time pass, and compares each error bound with true time fifty times a second.
fn watch(cluster: &mut TestCluster, seconds: u32) -> Bounds {
    let mut seen = Bounds::default();
    for step in 0..seconds * 50 {
        cluster.run(0.02);
        for (place, member) in cluster.members.iter().enumerate() {
            let guidance = member.machine.guidance();
            let (raw_ns, truth_ns) = (member.host.raw_ns(), START_NS + cluster.now_ns() as i64);
            // Before a member has joined, its disciplined clock is not in use.
            let Some(bound) = guidance.bound_at(raw_ns).filter(|_| guidance.in_force) else { continue };
            let error_ns = guidance.discipline.at(raw_ns).abs_diff(truth_ns);
            assert!(error_ns <= bound.error_ns, "member {place}: {error_ns} ns, {bound:?}");
            seen.count += 1;
            seen.holdover += usize::from(bound.holdover);
            if step > seconds * 25 {
                seen.largest_ns = seen.largest_ns.max(bound.error_ns);
            }
        }
    }
    seen
}

/// If anchors are off by up to their own error bound, UTC is always within the error bounds of all members.
#[test]
fn bounds_contain_utc() {
    for seed in 270..274 {
        let mut cluster = anchored(8, &[(5, MILLISECOND), (6, -MILLISECOND), (7, MILLISECOND)], 1_000_000, seed);
        let seen = watch(&mut cluster, 60);
        assert!(seen.count > 8 * 50 * 30, "{seen:?}");
        assert!(seen.holdover < seen.count / 20, "{seen:?}");
    }
}

/// That also holds if one of four anchors is off by far more than it says.
#[test]
fn a_wrong_anchor_does_not_break_bounds() {
    let anchors = &[(4, 500 * MILLISECOND), (5, MILLISECOND), (6, -MILLISECOND), (7, 0)];
    let mut cluster = anchored(8, anchors, 1_000_000, 275);
    let seen = watch(&mut cluster, 60);
    assert!(seen.count > 0, "{seen:?}");
}

/// That also holds for members that know UTC only through others.
#[test]
fn bounds_are_passed_on() {
    let mut cluster = anchored(6, &[(5, MILLISECOND)], 1_000_000, 276);
    // Each member hears only its neighbours.
    cluster.cut = Some(Box::new(|from, to| from.abs_diff(to) > 1));
    let seen = watch(&mut cluster, 60);
    assert!(seen.count > 6 * 50 * 20, "{seen:?}");
}

/// When the anchors are gone, error bounds grow, are marked as holdover, and still contain UTC.
#[test]
fn bounds_grow_without_anchors() {
    let mut cluster = anchored(6, &[(4, 0), (5, MILLISECOND)], 1_000_000, 277);
    let before = watch(&mut cluster, 40);
    for place in [4, 5] {
        cluster.members[place].running = false;
    }
    let after = watch(&mut cluster, 120);
    assert!(before.holdover < after.holdover && after.largest_ns > before.largest_ns, "{before:?} {after:?}");
}

/// A flock without anchors has no error bounds.
#[test]
fn no_bounds_without_anchors() {
    let mut cluster = anchored(5, &[], 0, 278);
    assert_eq!(watch(&mut cluster, 30).count, 0);
}
