//! Listed addresses at which no peer answers: the member's own address, and hosts that are down.

use std::ops::Range;

use flocktime_flock::Route;
use flocktime_flock::correction::State;

use crate::cluster::{HOUR, MILLISECOND, TestCluster, address, scattered};

const GATEWAY: usize = 999;
/// After so many rounds, `_problems.py` warns about an address.
const WARNING_ROUNDS: u64 = 120;

fn list(cluster: &mut TestCluster, places: Range<usize>) {
    let addresses: Vec<_> = places.map(address).collect();
    for member in &mut cluster.members {
        member.machine.set_peers(&addresses);
    }
}

/// The peers that running members have asked in vain for so many rounds, once for each member.
fn unanswered(cluster: &TestCluster, rounds: u64) -> Vec<Route> {
    let peers = cluster.members.iter().filter(|member| member.running).flat_map(|member| member.report().peers);
    peers.filter(|peer| peer.unanswered_rounds >= rounds).map(|peer| peer.route).collect()
}

#[track_caller]
fn run_without_warning(cluster: &mut TestCluster, seconds: u32) {
    for _ in 0..seconds {
        cluster.run(1.0);
        assert_eq!(unanswered(cluster, WARNING_ROUNDS), []);
    }
}

/// Three hosts outvote and report a wrong clock although their own requests return from another source. That lasts while they
/// check their own addresses again after an hour.
#[test]
fn three_hosts_behind_nat_outvote_a_wrong_clock() {
    let mut cluster = TestCluster::new(&[0, 0, HOUR], 1, |_, _| {});
    cluster.gateway = Some(address(GATEWAY));
    list(&mut cluster, 0..3);
    cluster.run(10.0);
    cluster.expect(0..3, State::Synchronised);
    assert!(cluster.error_ns(2).abs() < 10 * MILLISECOND);
    cluster.run(30.0);
    for _ in 0..3600 {
        cluster.run(1.0);
        cluster.expect(0..3, State::Synchronised);
        assert_eq!(cluster.members[0].wrong_nodes(), [3]);
    }
    assert!(cluster.members.iter().all(|member| member.counters().own_addresses == 2));
}

/// A silent peer stays listed unless three requests in a row come back. Copies and older requests do not count.
#[test]
fn misdirected_and_replayed_requests_hide_no_silent_peer() {
    let mut cluster = TestCluster::new(&[0], 2, |_, _| {});
    list(&mut cluster, 1..2);
    for comes_back in [true, false, true, true, false, false, true, true, true] {
        assert_eq!(cluster.members[0].counters().own_addresses, 0);
        let earlier = cluster.delivered.len();
        while cluster.delivered.len() == earlier {
            cluster.run(0.001);
        }
        let mut requests = cluster.delivered.clone();
        if !comes_back {
            requests.pop();
        }
        for (.., bytes) in requests.iter().flat_map(|request| [request; 3]) {
            cluster.deliver(address(GATEWAY), address(0), bytes);
        }
    }
    assert_eq!(cluster.members[0].counters().own_addresses, 1);
}

/// An address is reported whether or not it has ever answered, until it answers or leaves the list.
#[test]
fn a_silent_address_is_reported_while_it_is_listed() {
    let mut cluster = TestCluster::synchronised(4, 3);
    cluster.members[3].running = false;
    list(&mut cluster, 0..5);
    cluster.run(125.0);
    assert_eq!(unanswered(&cluster, WARNING_ROUNDS).len(), 6);
    list(&mut cluster, 0..4);
    assert_eq!(unanswered(&cluster, WARNING_ROUNDS), vec![Route::Address(address(3)); 3]);
    cluster.restart(3, |_| {});
    cluster.run(3.0);
    assert_eq!(unanswered(&cluster, 1), []);
}

/// In a large flock, a healthy peer may not be asked for minutes. Only a member that is down is reported, also on a lossy network.
#[test]
fn forty_members_report_only_the_member_that_is_down() {
    let mut cluster = TestCluster::new(&scattered(40), 4, |_, _| {});
    cluster.loss = 0.1;
    run_without_warning(&mut cluster, 300);
    cluster.members[7].running = false;
    cluster.run(140.0);
    let mut reported = unanswered(&cluster, WARNING_ROUNDS);
    reported.dedup();
    assert_eq!(reported, [Route::Address(address(7))]);
}

/// Each member is replaced at a new address, and its former address stays listed for a minute.
#[test]
fn a_rolling_replacement_reports_no_address() {
    for size in [3, 5] {
        let mut cluster = TestCluster::new(&scattered(2 * size), 5, |_, _| {});
        for member in &mut cluster.members[size..] {
            member.running = false;
        }
        list(&mut cluster, 0..size);
        run_without_warning(&mut cluster, 30);
        for old in 0..size {
            cluster.members[old].running = false;
            cluster.restart(old + size, |_| {});
            list(&mut cluster, old..old + size + 1);
            run_without_warning(&mut cluster, 60);
        }
        list(&mut cluster, size..2 * size);
        run_without_warning(&mut cluster, 130);
        cluster.expect(size..2 * size, State::Synchronised);
    }
}
