//! Flocks without faults, and flocks that are too small or meet others.

use flocktime_flock::Verdict;
use flocktime_flock::correction::State;

use crate::cluster::{SECOND, TO_2051, TestCluster, address, scattered};

const FAR_NS: i64 = 10 * SECOND as i64;

/// Members whose OS clocks differ by hundreds of milliseconds are synchronised after 30 s. Later their skew is below 75 µs, and
/// none considers a clock wrong.
#[test]
fn members_synchronise() {
    for (count, seed) in [(2_usize, 11), (3, 12), (4, 1), (8, 2), (24, 3)] {
        let mut cluster = TestCluster::new(&scattered(count), seed, |_, _| {});
        cluster.run(30.0);
        cluster.expect(0..count, State::Synchronised);
        cluster.expect_skew_below(1_000_000, 0..count);
        cluster.run(90.0);
        let worst = cluster.max_skew_ns(20.0, 0..count);
        assert!(worst < 75_000, "{count} members: {worst} ns");
        for member in &cluster.members {
            assert_eq!(member.wrong_nodes(), []);
            assert!(!member.report().suspects_itself);
        }
    }
}

/// Each datagram that a member receives counts once: as accepted, or under one reason.
#[test]
fn each_datagram_is_counted_once() {
    let mut cluster = TestCluster::new(&scattered(6), 21, |_, _| {});
    (cluster.loss, cluster.duplication) = (0.1, 0.1);
    cluster.run(60.0);
    for member in &cluster.members {
        let c = member.counters();
        let refused =
            c.malformed + c.version + c.unauthenticated + c.unknown_key + c.forged + c.replayed + c.unproven + c.own;
        assert_eq!(c.received, c.accepted + refused, "{c:?}");
        assert!(c.replayed > 0 && c.samples > 0, "{c:?}");
    }
}

/// A flock synchronises although three in ten datagrams are lost and one in ten arrives twice.
#[test]
fn loss_and_duplicates() {
    let mut cluster = TestCluster::new(&scattered(8), 23, |_, _| {});
    (cluster.loss, cluster.duplication) = (0.3, 0.1);
    cluster.run(40.0);
    cluster.expect(0..8, State::Synchronised);
    cluster.run(60.0);
    let worst = cluster.max_skew_ns(20.0, 0..8);
    assert!(worst < 150_000, "{worst} ns");
}

/// A monitoring member measures and is measured, but it has no vote, and its clock is not corrected.
#[test]
fn a_monitoring_member_does_not_vote() {
    let mut offsets = scattered(4);
    offsets.push(100_000_000);
    let mut cluster = TestCluster::new(&offsets, 24, |place, settings| settings.steer = place != 4);
    cluster.run(90.0);
    cluster.expect(0..4, State::Synchronised);
    assert_eq!(cluster.state(4), State::Monitoring);
    assert!(!cluster.members[4].machine.guidance().in_force);
    let os_error = (cluster.error_ns(4) - 100_000_000).abs();
    assert!(os_error < 90_000 * 60, "{os_error} ns from its OS clock");
    for place in 0..4 {
        let seen = cluster.sees(place, 4).unwrap();
        assert!(!seen.voted && seen.offset_ns.is_some(), "{seen:?}");
        assert_eq!(seen.state, Some(State::Monitoring));
    }
    let report = cluster.members[4].report();
    assert!(report.peers.iter().all(|peer| peer.verdict == Verdict::Good || peer.offset_ns.is_some()));
}

/// The only member that corrects its clock stays where it is if all others only monitor.
#[test]
fn monitoring_members_move_no_clock() {
    let mut cluster =
        TestCluster::new(&[0, 300_000_000, 300_000_000, 300_000_000, 300_000_000], 25, |place, settings| {
            settings.steer = place == 0;
        });
    cluster.run(60.0);
    let rate = cluster.members[0].report().rate;
    assert!(rate.abs() < 1e-9 && cluster.members[0].counters().jumps == 0, "{rate}");
    assert!(cluster.error_ns(0).abs() < 60 * 60_000, "{} ns", cluster.error_ns(0));
}

/// The drift limit is the configured one until the flock has settled, then `min_drift_ns` or ten times the estimated error, and
/// the configured one again when all peers are gone.
#[test]
fn the_drift_limit_follows_the_error() {
    let mut cluster = TestCluster::new(&scattered(5), 28, |_, settings| settings.min_drift_ns = 5e6);
    cluster.run(5.0);
    assert_eq!(cluster.members[0].machine.guidance().limit_us, None);
    cluster.run(60.0);
    for member in &cluster.members {
        let limit = member.machine.guidance().limit_us.expect("a limit");
        let report = member.report();
        let late_ns = report.reference.expect("a reference").distance_ns as u64;
        let wanted = (report.error_ns * 10).max(2 * late_ns).max(5_000_000) / 1000;
        assert!((5_000..50_000).contains(&limit) && limit == wanted, "{limit} us");
    }
    for member in &mut cluster.members[1..5] {
        member.running = false;
    }
    cluster.run(40.0);
    let guidance = cluster.members[0].machine.guidance();
    assert_eq!((cluster.state(0), guidance.limit_us), (State::Alone, None));
    assert!(guidance.in_force, "its disciplined clock stays in use");
}

/// With `refuse_until_ready`, the guidance says so from the start until the member is synchronised.
#[test]
fn clocks_can_refuse_until_ready() {
    let mut cluster = TestCluster::new(&scattered(4), 29, |place, settings| settings.refuse_until_ready = place != 3);
    let refusing =
        |cluster: &TestCluster| cluster.members.iter().map(|m| m.machine.guidance().refuse).collect::<Vec<_>>();
    assert_eq!(refusing(&cluster), [true, true, true, false]);
    assert!(cluster.members.iter().all(|member| !member.machine.guidance().in_force));
    cluster.run(40.0);
    assert_eq!(refusing(&cluster), [true, true, true, false]);
    assert!(cluster.members.iter().all(|member| member.machine.guidance().in_force));
}

/// Two, three, or two pairs of members within the drift limit agree. Two only slew.
#[test]
fn small_flocks_within_the_drift_limit_agree() {
    let cases: [&[i64]; 3] =
        [&[-200_000_000, 200_000_000], &[-200_000_000, 0, 250_000_000], &[0, 1_000_000, 300_000_000, 301_000_000]];
    for (seed, offsets) in (31..).zip(cases) {
        let mut cluster = TestCluster::new(offsets, seed, |_, _| {});
        cluster.run(60.0);
        let places = 0..offsets.len();
        cluster.expect(places.clone(), State::Synchronised);
        cluster.expect_skew_below(75_000, places.clone());
        for place in places {
            let jumps = cluster.members[place].counters().jumps;
            assert!(jumps == 0 || offsets.len() > 2, "{jumps} jumps of {} members", offsets.len());
        }
    }
}

/// Two members, two pairs, or three members that all differ beyond the drift limit are undecided. They keep their OS clocks and know the offsets.
#[test]
fn small_flocks_beyond_the_drift_limit_are_undecided() {
    let cases: [&[i64]; 4] = [&[0, FAR_NS], &[0, FAR_NS, -FAR_NS], &[0, 0, FAR_NS, FAR_NS], &[0, TO_2051]];
    for (seed, offsets) in (41..).zip(cases) {
        let mut cluster = TestCluster::new(offsets, seed, |_, _| {});
        cluster.run(40.0);
        for (place, offset) in offsets.iter().enumerate() {
            let member = &cluster.members[place];
            let report = member.report();
            assert_eq!(report.state, State::Undecided, "member {place} of {offsets:?}");
            assert!(!member.machine.guidance().in_force, "its OS clock stays in use");
            let d = member.machine.discipline();
            assert!(d.s == 0.0 && d.u == 0.0 && d.y == 0.0, "moved by votes: {d:?}, member {place} of {offsets:?}");
            assert_eq!(member.counters().jumps, 0);
            let far = (0..offsets.len()).find(|&other| (offsets[other] - offset).abs() > 500_000_000).unwrap();
            let seen = cluster.sees(place, far).unwrap();
            let apart = (offsets[far] - offset) as f64;
            assert!((seen.offset_ns.unwrap() - apart).abs() < 20e6, "{seen:?}");
        }
    }
}

/// If one of two synchronised members jumps to 2051, the other one is undecided and stays. After a restart with a good clock
/// they synchronise again.
#[test]
fn a_pair_survives_a_runaway() {
    let mut cluster = TestCluster::new(&[0, 50_000_000], 51, |_, _| {});
    cluster.run(40.0);
    cluster.expect(0..2, State::Synchronised);
    let before = cluster.error_ns(0);
    cluster.members[1].change = Some(Box::new(|packet, _| packet.tx_l_ns += TO_2051));
    cluster.run(40.0);
    assert_eq!(cluster.state(0), State::Undecided);
    let moved = (cluster.error_ns(0) - before).abs();
    assert!(moved < 40 * 60_000, "it moved by {moved} ns");
    cluster.members[1].change = None;
    cluster.restart(1, |_| {});
    cluster.run(40.0);
    cluster.expect(0..2, State::Synchronised);
}

/// Two of three synchronised members stay so if the third one stops or jumps to 2051.
#[test]
fn two_of_three_stay_synchronised() {
    for runaway in [false, true] {
        let mut cluster = TestCluster::new(&[0, 50_000_000, -50_000_000], 52, |_, _| {});
        cluster.run(40.0);
        cluster.expect(0..3, State::Synchronised);
        cluster.members[2].running = runaway;
        cluster.members[2].change = Some(Box::new(|packet, _| packet.tx_l_ns += TO_2051));
        for _ in 0..60 {
            cluster.run(1.0);
            cluster.expect(0..2, State::Synchronised);
        }
        cluster.expect_skew_below(75_000, 0..2);
    }
}

/// A member without peers keeps its disciplined clock, and synchronises again with a peer that comes back.
#[test]
fn alone_and_together_again() {
    let mut cluster = TestCluster::new(&[0, 50_000_000], 53, |_, _| {});
    cluster.run(40.0);
    cluster.members[1].running = false;
    cluster.run(40.0);
    assert_eq!(cluster.state(0), State::Alone);
    assert!(cluster.members[0].machine.guidance().in_force);
    cluster.restart(1, |_| {});
    cluster.run(40.0);
    cluster.expect(0..2, State::Synchronised);
    cluster.expect_skew_below(75_000, 0..2);
}

/// One of three members that always claims to be ahead, just within the drift limit, cannot pull the other two along.
#[test]
fn one_of_three_cannot_pull_the_others() {
    let mut cluster = TestCluster::new(&[0, 0, 0], 54, |_, _| {});
    cluster.run(40.0);
    let before = cluster.error_ns(0);
    cluster.members[2].change = Some(Box::new(|packet, _| packet.tx_l_ns += 400_000_000));
    cluster.run(60.0);
    let moved = (cluster.error_ns(0) - before).abs();
    assert!(moved < 60 * 60_000, "pulled by {moved} ns in a minute");
}

/// Two flocks whose clocks differ by this much, each synchronised by itself, some seconds after they met.
fn meet(seed: u64, sizes: (usize, usize), apart_ns: i64, seconds: f64) -> TestCluster {
    let count = sizes.0 + sizes.1;
    let offsets: Vec<i64> = (0..count).map(|place| if place < sizes.0 { 0 } else { apart_ns }).collect();
    let mut cluster = TestCluster::new(&offsets, seed, |_, _| {});
    for member in &cluster.members {
        member.host.ppm.set(member.host.ppm.get() / 100.0);
    }
    let first = sizes.0;
    cluster.cut = Some(Box::new(move |from, to| (from < first) != (to < first)));
    cluster.run(60.0);
    cluster.expect(0..count, State::Synchronised);
    cluster.cut = None;
    cluster.run(seconds);
    cluster
}

/// Flocks of three and four members, ten milliseconds apart, become one.
#[test]
fn flocks_of_different_size_merge() {
    let mut cluster = meet(91, (3, 4), 10_000_000, 60.0);
    cluster.expect(0..7, State::Synchronised);
    cluster.expect_skew_below(100_000, 0..7);
    cluster.run(1.0);
}

/// Two flocks of three, ten milliseconds apart, become one too, although nothing shows which one is right.
#[test]
fn flocks_of_equal_size_merge() {
    let cluster = meet(92, (3, 3), 10_000_000, 90.0);
    cluster.expect_skew_below(100_000, 0..6);
    cluster.expect(0..6, State::Synchronised);
}

/// Two flocks of three, ten seconds apart, stay where they are, and members on both sides are undecided.
#[test]
fn distant_flocks_of_equal_size_are_undecided() {
    let cluster = meet(93, (3, 3), 10_000_000_000, 60.0);
    for side in [0..3, 3..6] {
        assert!(side.clone().any(|place| cluster.state(place) == State::Undecided), "members {side:?}");
    }
    assert!((0..3).all(|place| cluster.error_ns(place).abs() < 5_000_000));
    assert!((3..6).all(|place| (cluster.error_ns(place) - 10_000_000_000).abs() < 5_000_000));
}

/// Two members that meet five, which are ten seconds ahead, follow them.
#[test]
fn a_minority_behind_follows() {
    let cluster = meet(94, (2, 5), 10_000_000_000, 60.0);
    cluster.expect(0..7, State::Synchronised);
    cluster.expect_skew_below(100_000, 0..7);
}

/// Two members that meet five, which are ten seconds behind, cannot go back. They are degraded, and their timestamps follow the
/// five.
#[test]
fn a_minority_ahead_is_degraded() {
    let cluster = meet(95, (2, 5), -10_000_000_000, 60.0);
    cluster.expect(2..7, State::Synchronised);
    cluster.expect(0..2, State::Degraded);
    assert!(cluster.shown_skew_ns(0..7) < 1_000_000, "{} ns", cluster.shown_skew_ns(0..7));
}

/// Three degraded members whose quorum is gone synchronise with each other and follow their own clocks.
#[test]
fn degraded_members_recover_without_their_quorum() {
    let mut cluster = meet(96, (3, 5), -10_000_000_000, 30.0);
    cluster.expect(0..3, State::Degraded);
    for member in &mut cluster.members[3..8] {
        member.running = false;
    }
    for member in &mut cluster.members[..3] {
        member.may_go_back = true; // its own clock continues with the time that it has shown
    }
    cluster.run(90.0);
    cluster.expect(0..3, State::Synchronised);
    assert!(cluster.shown_skew_ns(0..3) < 100_000, "{} ns", cluster.shown_skew_ns(0..3));
}

/// A degraded member continues to follow its flock if only two others are left of it.
#[test]
fn a_degraded_member_follows_two_others() {
    let mut cluster = TestCluster::new(&[0; 5], 97, |_, _| {});
    cluster.run(40.0);
    cluster.members[0].host.jump(100_000_000_000);
    cluster.run(20.0);
    assert_eq!(cluster.state(0), State::Degraded);
    (cluster.members[3].running, cluster.members[4].running) = (false, false);
    for _ in 0..60 {
        cluster.run(1.0);
        assert!(cluster.shown_skew_ns(0..3) < 1_000_000, "{} ns", cluster.shown_skew_ns(0..3));
    }
}

/// A member that joins a synchronised flock tightens its drift limit at once. If only two of its first three voters are
/// synchronised, the flock may still be forming, so the member waits.
#[test]
fn only_a_member_that_finds_a_flock_tightens_its_limit_at_once() {
    for (third_state, tightens) in [(State::Synchronised, true), (State::Joining, false)] {
        let mut cluster = TestCluster::synchronised(4, 92);
        // Degraded peers do not vote. They all recover at the start of a round, so the first three votes arrive together.
        for member in &mut cluster.members[1..] {
            member.change = Some(Box::new(|packet, _| packet.state = State::Degraded));
        }
        cluster.restart(0, |_| {});
        while cluster.members[0].counters().rounds < 10 {
            cluster.run(0.001);
        }
        cluster.members[1].change = None;
        cluster.members[2].change = None;
        cluster.members[3].change = Some(Box::new(move |packet, _| packet.state = third_state));
        cluster.run(8.0);
        cluster.expect(0..1, State::Synchronised);
        assert_eq!(cluster.members[0].machine.guidance().limit_us.is_some(), tightens, "{third_state:?}");
    }
}

/// A new member keeps rounds of one second while its only listed peer is down, although an unlisted member polls it.
#[test]
fn a_new_member_does_not_hurry_while_no_listed_peer_answers() {
    let mut cluster = TestCluster::synchronised(2, 93);
    cluster.restart(1, |_| {});
    cluster.members[1].machine.set_peers(&[address(99)]);
    cluster.run(10.0);
    let counters = cluster.members[1].counters();
    assert!(counters.accepted > 0 && counters.rounds <= 12, "{counters:?}");
}
