//! All offsets in a report refer to the same clocks, also in the round in which a clock jumps.

use crate::cluster::{HOUR, SECOND, TestCluster};

/// Fails unless `found_ns` is within a second of `expected_ns`.
#[track_caller]
fn expect_near(found_ns: f64, expected_ns: i64) {
    assert!((found_ns - expected_ns as f64).abs() < SECOND as f64, "{found_ns} ns instead of {expected_ns} ns");
}

/// A restarted member jumps from its wrong OS clock to the flock's time. No report counts that hour twice.
#[test]
fn a_restarted_host_is_not_twice_as_wrong() {
    let mut cluster = TestCluster::synchronised(5, 301);
    cluster.members[4].host.os_offset_ns.set(HOUR);
    cluster.run(30.0);
    cluster.restart(4, |_| {});
    for _ in 0..200 {
        cluster.run(0.05);
        for peer in (0..4).filter_map(|place| cluster.sees(place, 4)) {
            for os_ns in [peer.os_clock_ns, peer.os_offset_ns].into_iter().flatten() {
                expect_near(os_ns, HOUR);
            }
        }
        let own = cluster.members[4].report();
        if own.quorum {
            expect_near(own.os_offset_ns - own.offset_ns, HOUR);
        }
    }
    expect_near(cluster.error_ns(4) as f64, 0);
}

/// A monitoring member follows a step of its OS clock. Each of its reports shows that this clock has left the flock.
#[test]
fn a_monitor_reports_the_step_of_its_os_clock() {
    let mut cluster = TestCluster::new(&[0; 5], 302, |place, settings| settings.steer = place > 0);
    cluster.run(40.0);
    cluster.members[0].host.os_offset_ns.set(HOUR);
    for _ in 0..60 {
        cluster.run(0.05);
        let report = cluster.members[0].report();
        expect_near(report.os_offset_ns - report.offset_ns, HOUR);
        for peer in &report.peers {
            expect_near(report.os_offset_ns - peer.offset_ns.unwrap(), HOUR);
        }
    }
}
