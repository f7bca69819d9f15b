//! How many requests a member sends per round.

use crate::cluster::{HOUR, TestCluster};

/// A member that begins to suspect its OS clock just as it loses all peers returns to `fanout` requests per round.
#[test]
fn an_isolated_member_keeps_to_its_fanout() {
    const ROUNDS: usize = 20;
    let mut suspecting = 0;
    // The suspicion stops changing when the last votes expire. Each delay leaves the suspicion at another value.
    for delay_s in [0.0, 2.0, 4.0, 6.0, 8.0] {
        let mut cluster = TestCluster::synchronised(12, 76);
        for member in &mut cluster.members[1..] {
            member.running = false;
        }
        cluster.run(delay_s);
        cluster.members[0].host.os_offset_ns.set(HOUR);
        cluster.run(30.0);
        cluster.delivered.clear();
        cluster.run(ROUNDS as f64);

        let member = &cluster.members[0];
        let sent = cluster.delivered.len();
        let limit = (ROUNDS + 1) * member.machine.settings().fanout;
        assert!((ROUNDS..=limit).contains(&sent), "{sent} requests after a delay of {delay_s} s");
        if member.report().suspects_itself {
            suspecting += 1;
        }
    }
    assert!((1..5).contains(&suspecting), "the delays must include the beginning of the suspicion");
}
