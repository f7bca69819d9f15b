//! What the simulator cannot show about following the reference: lists of peers that change, and the packets themselves. The
//! scenarios of `python/flocktime/simulation/_real_time.py` cover the rest.

use std::collections::BTreeSet;

use flocktime_flock::Hold;
use flocktime_flock::correction::State;
use flocktime_flock::packet::{Kind, SIZE, decode};

use crate::cluster::{Attacker, HOUR, MILLISECOND, SECOND, TestCluster, address, keyring};

/// A synchronised flock whose OS clocks agree.
fn with_equal_os_clocks(count: usize, seed: u64) -> TestCluster {
    let mut cluster = TestCluster::new(&vec![0; count], seed, |_, _| {});
    cluster.run(30.0);
    cluster.expect(0..count, State::Synchronised);
    cluster
}

fn set_os_clocks(cluster: &TestCluster, offset_ns: i64) {
    cluster.members.iter().for_each(|member| member.host.os_offset_ns.set(offset_ns));
}

fn joint_steps(cluster: &TestCluster) -> u64 {
    cluster.members.iter().map(|member| member.counters().joint_steps).sum()
}

/// A member with a wrong OS clock does not follow that clock when its discovery drops all others.
#[test]
fn a_member_that_is_left_alone_holds() {
    let mut cluster = with_equal_os_clocks(4, 401);
    cluster.members[0].host.os_offset_ns.set(HOUR);
    cluster.run(10.0);
    cluster.members[0].machine.set_peers(&[]);
    (1..4).for_each(|place| cluster.members[place].running = false);
    cluster.run(1_100.0);
    assert_eq!((joint_steps(&cluster), cluster.members[0].report().hold), (0, Some(Hold::Minority)));
    assert!(cluster.error_ns(0).abs() < 100 * MILLISECOND, "{} ns", cluster.error_ns(0));
}

/// A packet that announces a step is longer, but the reply to a sender that has not proven its address is not.
#[test]
fn a_reply_to_a_stranger_is_never_longer_than_its_request() {
    let mut cluster = with_equal_os_clocks(4, 402);
    set_os_clocks(&cluster, HOUR);
    cluster.run(5.0);
    let member = &mut cluster.members[0];
    member.machine.order_step(&member.host).unwrap();
    cluster.run(3.0);
    assert!(cluster.delivered.last().is_some_and(|(_, _, bytes)| bytes.len() == SIZE + 16));
    let mut stranger = Attacker::new(address(99), &keyring(), 99);
    let replies = cluster.receive(stranger.address, address(0), &stranger.next_packet(Kind::Request, None));
    assert_eq!(replies.iter().map(|(_, bytes)| bytes.len()).collect::<Vec<_>>(), [SIZE]);
}

/// A member that restarts in a running flock is synchronised after about three seconds.
#[test]
fn a_new_member_joins_quickly() {
    let mut cluster = TestCluster::synchronised(5, 403);
    cluster.restart(2, |_| {});
    cluster.run(3.5);
    cluster.expect(0..5, State::Synchronised);
    assert!(cluster.max_skew_ns(30.0, 0..5) < 500_000);
}

/// Four members whose OS clocks have just been set back by 8 s.
fn ahead_of_its_hosts(seed: u64) -> TestCluster {
    let mut cluster = with_equal_os_clocks(4, seed);
    cluster.members.iter_mut().for_each(|member| member.may_go_back = true);
    set_os_clocks(&cluster, -8 * SECOND as i64);
    cluster
}

/// A setback is not counted among the other steps, which a member that has missed them makes up for with a new epoch.
#[test]
fn a_setback_has_its_own_count() {
    let mut cluster = ahead_of_its_hosts(404);
    cluster.run(200.0);
    assert_eq!(joint_steps(&cluster), 4);
    let fields = decode(&cluster.delivered.last().unwrap().2).unwrap().tether;
    assert_eq!((fields.steps, fields.setbacks), (0, 1));
}

/// A member that restarts while timestamps stand still raises its drift limit long before it has joined, and lowers it afterwards.
#[test]
fn a_new_member_learns_of_a_setback() {
    let mut cluster = ahead_of_its_hosts(405);
    assert!((0..200).any(|_| {
        cluster.run(1.0);
        joint_steps(&cluster) == 4
    }));
    cluster.restart(0, |_| {});
    cluster.run(0.4);
    let guidance = cluster.members[0].machine.guidance();
    assert!(guidance.raises_limit && guidance.limit_us > Some(8_000_000), "{guidance:?}");
    cluster.run(35.0);
    assert!(cluster.members.iter().all(|member| !member.machine.guidance().raises_limit));
}

/// One liar of four cannot raise the drift limit of a new member.
#[test]
fn a_false_setback_raises_no_limit() {
    let mut cluster = with_equal_os_clocks(4, 406);
    cluster.members[3].change = Some(Box::new(|packet, _| packet.tether.lead_ms = 60_000));
    cluster.restart(0, |_| {});
    for _ in 0..100 {
        cluster.run(0.05);
        assert!(cluster.members.iter().all(|member| !member.machine.guidance().raises_limit));
    }
}

/// A report shows how far each peer's OS clock is ahead of the flock.
#[test]
fn a_report_shows_the_os_clock_of_a_peer() {
    let mut cluster = with_equal_os_clocks(4, 407);
    cluster.members[3].host.os_offset_ns.set(2 * SECOND as i64);
    cluster.run(3.0);
    let ahead_ns = cluster.sees(0, 3).unwrap().os_clock_ns.unwrap();
    assert!((ahead_ns - 2e9).abs() < 10e6, "{ahead_ns} ns");
}

/// The wait for an automatic step does not begin while one OS clock of five confirms the flock's time.
#[test]
fn one_os_clock_vetoes_an_automatic_step() {
    let mut cluster = with_equal_os_clocks(5, 408);
    assert_eq!(cluster.members[0].report().rounds_until_step, None, "the flock is on time");
    set_os_clocks(&cluster, 2 * SECOND as i64);
    cluster.members[4].host.os_offset_ns.set(0);
    cluster.run(5.0);
    assert_eq!(cluster.members[0].report().rounds_until_step, None, "one OS clock confirms the flock");
    set_os_clocks(&cluster, 2 * SECOND as i64);
    cluster.run(5.0);
    assert!(cluster.members[0].report().rounds_until_step.is_some());
}

/// If the OS clocks jump by a second, a member holds for 60 rounds before it slews towards them.
#[test]
fn a_far_reference_must_be_steady_for_60_rounds() {
    let mut cluster = with_equal_os_clocks(3, 409);
    set_os_clocks(&cluster, SECOND as i64);
    let mut held_rounds = BTreeSet::new();
    for _ in 0..140 {
        cluster.run(0.5);
        let report = cluster.members[0].report();
        if report.hold == Some(Hold::Unsteady) {
            held_rounds.insert(report.round);
        }
    }
    assert_eq!(held_rounds.len(), 60);
}

/// Sets all OS clocks to this offset, and orders a step to them through member 0. The step is due after 30 s.
fn order_step_to(cluster: &mut TestCluster, offset_ns: i64) {
    cluster.members.iter_mut().for_each(|member| member.may_go_back = offset_ns < 0);
    set_os_clocks(cluster, offset_ns);
    cluster.run(5.0);
    let member = &mut cluster.members[0];
    member.machine.order_step(&member.host).unwrap();
}

/// An ordered step of 2 s is cancelled if the OS clocks move on to 10 s, because the step no longer leads to them.
#[test]
fn an_order_is_cancelled_if_the_reference_moves() {
    let mut cluster = with_equal_os_clocks(3, 410);
    order_step_to(&mut cluster, 2 * SECOND as i64);
    cluster.run(5.0);
    assert!(cluster.members[1].report().announcement.is_some());
    set_os_clocks(&cluster, 10 * SECOND as i64);
    cluster.run(30.0);
    assert_eq!(joint_steps(&cluster), 0);
}

/// After a step, a flock that is two minutes old still waits for its age before the next step. Only a return to its former time
/// has the shortest wait, which is 60 rounds.
#[test]
fn only_a_return_to_the_former_time_has_the_shortest_wait() {
    let mut cluster = with_equal_os_clocks(3, 411);
    cluster.run(90.0);
    order_step_to(&mut cluster, 2 * SECOND as i64);
    cluster.run(35.0);
    assert_eq!(joint_steps(&cluster), 3);
    let mut wait_for = |offset_ns: i64| {
        set_os_clocks(&cluster, offset_ns);
        cluster.run(5.0);
        cluster.members[0].report().rounds_until_step.unwrap()
    };
    assert!(wait_for(10 * SECOND as i64) > 100);
    assert!(wait_for(0) < 60);
}

/// After an ordered step back by an hour, a member accepts timestamps that are an hour ahead until the new epoch begins. The clock
/// of a `TestHost` never enters that epoch.
#[test]
fn a_step_back_raises_the_drift_limit_until_the_new_epoch() {
    let mut cluster = with_equal_os_clocks(3, 412);
    order_step_to(&mut cluster, -HOUR);
    cluster.run(35.0);
    assert_eq!(joint_steps(&cluster), 3);
    let guidance = cluster.members[0].machine.guidance();
    assert!(guidance.raises_limit && guidance.limit_us > Some(3_600_000_000), "{guidance:?}");
}

/// A member that missed a step back by an hour catches up and begins a new epoch, even if one peer does not count that step. Only
/// an operator can have ordered such a large step.
#[test]
fn a_missed_step_back_by_an_hour_begins_a_new_epoch() {
    let mut cluster = with_equal_os_clocks(5, 413);
    cluster.members[3].change = Some(Box::new(|packet, _| packet.tether.steps = 0));
    cluster.members[4].running = false;
    order_step_to(&mut cluster, -HOUR);
    cluster.run(35.0);
    assert_eq!(joint_steps(&cluster), 4);
    cluster.members[4].running = true;
    cluster.run(10.0);
    assert_eq!(joint_steps(&cluster), 5);
    assert!(cluster.members[4].host.merged.borrow().iter().any(|(merged, _)| merged.epoch() == 1));
}

/// One member of a pair restarts while both OS clocks are an hour ahead of the flock. It adopts the flock's time, so that the
/// pair can step together.
#[test]
fn a_new_member_joins_a_flock_that_is_late() {
    let mut cluster = with_equal_os_clocks(2, 414);
    set_os_clocks(&cluster, HOUR);
    cluster.run(3.0);
    cluster.restart(1, |_| {});
    cluster.run(20.0);
    cluster.expect(0..2, State::Synchronised);
    assert!(cluster.error_ns(1).abs() < 100 * MILLISECOND, "{} ns", cluster.error_ns(1));
}
