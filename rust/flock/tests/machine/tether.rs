//! What the simulator cannot show about following the reference: members of earlier versions, lists of peers that change, and the
//! packets themselves. The scenarios of `python/flocktime/simulation/_real_time.py` cover the rest.

use flocktime_flock::correction::State;
use flocktime_flock::packet::{Kind, SIZE};
use flocktime_flock::{Hold, OrderRefusal};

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

/// Beside a member of minor version 1, the flock neither steps nor slews faster than that member can. It steps once that member is
/// upgraded and an operator orders it.
#[test]
fn an_older_member_forbids_steps() {
    let mut cluster = with_equal_os_clocks(4, 400);
    cluster.members[3].change = Some(Box::new(|packet, _| packet.tether = None));
    set_os_clocks(&cluster, 2 * SECOND as i64);
    cluster.run(150.0);
    assert_eq!(joint_steps(&cluster), 0);
    let member = &mut cluster.members[0];
    assert!(member.report().older_members && member.report().utc_slew < 50e-6, "{:?}", member.report());
    assert_eq!(member.machine.order_step(&member.host), Err(OrderRefusal::OlderMembers));

    cluster.members[3].change = None;
    cluster.run(10.0);
    let member = &mut cluster.members[0];
    member.machine.order_step(&member.host).unwrap();
    cluster.run(35.0);
    assert_eq!(joint_steps(&cluster), 4);
    cluster.expect_skew_below(100_000, 0..4);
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
