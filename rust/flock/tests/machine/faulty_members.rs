//! Members that send wrong times, among correct ones.

use flocktime_core::Timestamp;
use flocktime_flock::correction::State;
use flocktime_flock::packet::Anchor;

use crate::cluster::{Change, HOUR, Random, SECOND, TO_2051, TestCluster, address, scattered};

/// A flock in which the last member changes its packets, and the largest skew of the others.
fn with_faulty(count: usize, seed: u64, change: Change) -> (TestCluster, i64) {
    let mut cluster = TestCluster::new(&scattered(count), seed, |_, _| {});
    cluster.members[count - 1].change = Some(change);
    cluster.run(60.0);
    cluster.expect(0..count - 1, State::Synchronised);
    let skew_ns = cluster.max_skew_ns(30.0, 0..count - 1);
    (cluster, skew_ns)
}

/// A member that claims that it is 2051 does not move the others. They call it wrong, and no other.
#[test]
fn a_member_in_2051() {
    for (seed, count) in (61..).zip([4, 5, 8]) {
        let (cluster, worst) = with_faulty(count, seed, Box::new(|packet, _| packet.tx_l_ns += TO_2051));
        assert!(worst < 75_000, "{count} members: {worst} ns");
        for place in 0..count - 1 {
            assert_eq!(cluster.members[place].wrong_nodes(), [count as u64]);
            assert!(cluster.error_ns(place).abs() < 300_000_000);
            assert!(!cluster.members[place].report().suspects_itself);
        }
    }
}

/// Nor does a member that is an hour ahead and an hour behind in turn.
#[test]
fn a_member_that_swings() {
    let swing: Change = Box::new(|packet, now_ns| {
        packet.tx_l_ns += if (now_ns / (10 * SECOND)).is_multiple_of(2) { HOUR } else { -HOUR };
    });
    let (cluster, worst) = with_faulty(6, 64, swing);
    assert!(worst < 75_000, "{worst} ns");
    for member in &cluster.members[..5] {
        assert_eq!(member.wrong_nodes(), [6]);
    }
}

/// A member in 2051 that restarts every few seconds with new ids has one vote at most, moves no clock, and is called wrong.
#[test]
fn a_member_in_2051_with_new_ids() {
    for (seed, period) in [(65, 2.0), (66, 7.0)] {
        let mut cluster = TestCluster::new(&scattered(5), seed, |_, _| {});
        let mut accused = 0;
        for start in 0..(90.0 / period) as u64 {
            cluster.restart(4, |settings| (settings.node, settings.origin) = (1000 + start, 5000 + start));
            cluster.members[4].change = Some(Box::new(|packet, _| {
                packet.tx_l_ns += TO_2051;
                (packet.state, packet.synchronised_once) = (State::Synchronised, true);
            }));
            cluster.run(period);
            for member in &cluster.members[..4] {
                let voted = member.voters().iter().filter(|peer| peer.node >= Some(1000)).count();
                assert!(voted <= 1, "{voted} votes");
                accused = accused.max(member.wrong_nodes().iter().filter(|&&node| node >= 1000).count());
            }
        }
        cluster.expect(0..4, State::Synchronised);
        cluster.expect_skew_below(75_000, 0..4);
        assert_eq!(accused, 1, "period {period}");
        for member in &cluster.members[..4] {
            assert!(member.wrong_nodes().iter().all(|&node| node >= 1000));
        }
    }
}

/// Nor does it have more than one vote if it has a new address after each restart.
#[test]
fn a_member_with_new_addresses() {
    let starts = 10;
    let mut cluster = TestCluster::new(&scattered(5 + starts), 67, |_, _| {});
    for member in &mut cluster.members[5..5 + starts] {
        member.running = false;
    }
    let known: Vec<_> = (0..5).map(address).collect();
    for (place, member) in cluster.members[..5 + starts].iter_mut().enumerate() {
        let others: Vec<_> = known.iter().copied().filter(|&other| other != address(place)).collect();
        member.machine.set_peers(&others);
    }
    cluster.run(40.0);
    for place in 5..5 + starts {
        cluster.restart(place, |_| {});
        cluster.members[place].change = Some(Box::new(|packet, _| {
            packet.tx_l_ns += HOUR;
            packet.state = State::Synchronised;
        }));
        cluster.members[place].machine.set_peers(&known);
        for _ in 0..3 {
            cluster.run(1.0);
            for (correct, member) in cluster.members[..5].iter().enumerate() {
                let voted = member.voters().iter().filter(|peer| peer.node > Some(5)).count();
                assert!(voted <= 1, "{voted} votes at member {correct}");
            }
        }
        cluster.members[place].running = false;
    }
    cluster.expect(0..5, State::Synchronised);
}

/// Three of eleven members that claim from the start to be synchronised, an hour ahead, do not capture the others.
#[test]
fn early_claims_to_be_synchronised() {
    let mut cluster = TestCluster::new(&scattered(11), 68, |_, _| {});
    for member in &mut cluster.members[8..11] {
        member.change = Some(Box::new(|packet, _| {
            packet.tx_l_ns += HOUR;
            (packet.state, packet.synchronised_once) = (State::Synchronised, true);
        }));
    }
    cluster.run(60.0);
    for place in 0..8 {
        assert!(cluster.error_ns(place).abs() < 300_000_000, "member {place}: {} ns", cluster.error_ns(place));
    }
    cluster.expect_skew_below(75_000, 0..8);
    cluster.expect(0..8, State::Synchronised);
}

/// A member whose OS clock is an hour off, from its start or later, follows the flock and suspects itself. Within 30 seconds all others
/// call it wrong, with the offset of its OS clock, and no other member. A minute after that clock was set right, hardly any does.
#[test]
fn a_member_with_a_wrong_os_clock() {
    for (seed, count, set_after_s) in [(69, 4, 0.0), (70, 6, 0.0), (71, 6, 40.0), (75, 40, 0.0)] {
        let mut cluster = TestCluster::new(&scattered(count), seed, |_, _| {});
        cluster.run(set_after_s);
        cluster.members[2].host.os_offset_ns.set(-HOUR);
        if set_after_s == 0.0 {
            cluster.restart(2, |_| {});
        }
        cluster.run(if set_after_s == 0.0 { 18.0 } else { 30.0 }); // the first rounds are short
        cluster.expect(0..count, State::Synchronised);
        cluster.expect_skew_below(200_000, 0..count);
        for (place, member) in cluster.members[..count].iter().enumerate() {
            let is_wrong = place == 2;
            assert_eq!(member.report().suspects_itself, is_wrong, "member {place}");
            assert_eq!(member.wrong_nodes(), if is_wrong { vec![] } else { vec![3] }, "member {place}");
            for peer in member.machine.wrong_peers() {
                let (offset_ns, os_offset_ns) = (peer.offset_ns.unwrap(), peer.os_offset_ns.unwrap());
                assert!(offset_ns.abs() < 1e6 && (os_offset_ns + HOUR as f64).abs() < 5e8, "{peer:?}");
            }
        }
        cluster.members[2].host.os_offset_ns.set(0);
        cluster.run(60.0);
        let accusers = cluster.members.iter().filter(|member| !member.wrong_nodes().is_empty()).count();
        assert!(accusers <= count / 10, "{accusers} of {count}");
    }
}

/// Three of eleven members that claim anything about their OS clocks and UTC do not get a correct one called wrong.
#[test]
fn members_that_lie_about_os_clocks() {
    let mut cluster = TestCluster::new(&scattered(11), 72, |_, _| {});
    for (place, claim_ns) in [(8, HOUR), (9, -600_000_000), (10, i64::MIN)] {
        cluster.members[place].change = Some(Box::new(move |packet, _| {
            packet.os_offset_ns = claim_ns;
            packet.anchor = Some(Anchor { offset_ns: claim_ns, error_ns: 1_000_000, hops: 0 });
        }));
    }
    for _ in 0..60 {
        cluster.run(1.0);
        for member in &cluster.members {
            assert!(member.wrong_nodes().iter().all(|node| [9, 11].contains(node)), "{:?}", member.wrong_nodes());
        }
    }
}

/// Nothing tells which OS clocks are wrong if most of them are not near the flock's time.
#[test]
fn most_os_clocks_are_set() {
    for wrong in [3, 4, 6] {
        let mut cluster = TestCluster::synchronised(6, 73);
        for member in &cluster.members[..wrong] {
            member.host.os_offset_ns.set(HOUR);
        }
        cluster.run(40.0);
        assert!(cluster.members.iter().all(|member| member.wrong_nodes().is_empty()), "{wrong} of 6");
    }
}

/// Anchors are not called wrong if they know UTC and all others are far from it.
#[test]
fn anchors_among_wrong_os_clocks() {
    let mut cluster = TestCluster::new(&[0, 0, 0, 0, 0, 0, 3 * HOUR, 3 * HOUR], 74, |_, _| {});
    for member in &cluster.members[6..] {
        member.host.os_error_ns.set(Some(1_000_000));
    }
    cluster.run(60.0);
    assert!(cluster.members.iter().all(|member| member.wrong_nodes().is_empty()));
}

/// A member that always claims to be a little ahead and a little faster, within the gate, moves the flock's rate by less than
/// 60 ppm.
#[test]
fn a_member_that_creeps() {
    let mut cluster = TestCluster::new(&scattered(5), 70, |_, _| {});
    cluster.run(60.0);
    let rate = |cluster: &TestCluster| {
        let member = &cluster.members[0];
        (1.0 + member.report().rate) * (1.0 + member.host.ppm.get() * 1e-6) - 1.0
    };
    let mut rates: Vec<f64> = (0..4).map(|place| cluster.members[place].host.ppm.get() * 1e-6).collect();
    rates.sort_by(f64::total_cmp);
    cluster.members[4].change = Some(Box::new(|packet, _| {
        packet.tx_l_ns += 40_000;
        packet.y += 1.9e-6;
    }));
    for _ in 0..14 {
        cluster.run(100.0);
        let away = rate(&cluster) - f64::midpoint(rates[1], rates[2]);
        assert!(away.abs() < 60e-6, "{:.1} ppm", away * 1e6);
    }
}

/// A member that sends any numbers causes no panic and no infinite value, and does not disturb the others.
#[test]
fn a_member_that_sends_any_numbers() {
    for seed in 118..121 {
        let mut cluster = TestCluster::new(&scattered(5), seed, |_, _| {});
        let random = Random::new(seed);
        let any = move || match random.next() % 4 {
            0 => random.next(),
            1 => [0, 1, u64::MAX, u64::MAX - 1, 1 << 63, (1 << 63) - 1][(random.next() % 6) as usize],
            _ => 1_700_000_000_000_000_000 + random.next() % (1 << 45),
        };
        let rates = Random::new(seed + 50);
        cluster.members[4].change = Some(Box::new(move |packet, _| {
            packet.tx_l_ns = any() as i64;
            if any() % 3 == 0 {
                packet.tx_h_ns = any();
            }
            (packet.y, packet.s, packet.u) =
                (rates.unit() * 2e-3 - 1e-3, rates.unit() * 0.12 - 0.06, rates.unit() * 2e-3 - 1e-3);
            packet.os_offset_ns = any() as i64;
            packet.timestamp = Timestamp::from_u128(u128::from(any()) << 64 | u128::from(any()));
            packet.origin = any();
            packet.state = [State::Synchronised, State::Joining, State::Alone, State::Undecided][(any() % 4) as usize];
            if let Some(echo) = packet.echo.as_mut().filter(|_| any() % 2 == 0) {
                echo.received_ns = any();
            }
        }));
        for _ in 0..90 {
            cluster.run(1.0);
            for member in &cluster.members[..4] {
                let report = member.report();
                let numbers =
                    [report.offset_ns, report.rate, report.slew, report.utc_slew, report.os_offset_ns, report.gate_ns];
                assert!(numbers.iter().all(|number| number.is_finite()), "{numbers:?}");
                assert!(report.rate.abs() <= 200e-6 && report.slew.abs() <= 0.05 && report.utc_slew.abs() <= 50e-6);
                let peers =
                    report.peers.iter().flat_map(|peer| [peer.offset_ns, peer.error_ns, peer.delay_ns, peer.rate]);
                assert!(peers.flatten().all(f64::is_finite));
            }
        }
        cluster.expect(0..4, State::Synchronised);
        cluster.expect_skew_below(75_000, 0..4);
    }
}

/// A member that sends any estimates of UTC does not pull the others apart, although it is the only anchor.
#[test]
fn an_anchor_that_sends_any_numbers() {
    let mut cluster = TestCluster::new(&scattered(5), 121, |_, _| {});
    let random = Random::new(121);
    cluster.members[4].change = Some(Box::new(move |packet, _| {
        let offset_ns = (random.next() % 10_000_000_000) as i64 - 5_000_000_000;
        packet.anchor = Some(Anchor { offset_ns, error_ns: random.next() % 1_000_000_000, hops: 0 });
    }));
    cluster.run(60.0);
    let worst = cluster.max_skew_ns(40.0, 0..4);
    assert!(worst < 75_000, "{worst} ns");
}
