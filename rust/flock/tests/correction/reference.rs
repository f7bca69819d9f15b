//! Where real time is, and the slew towards it.
#![allow(clippy::float_cmp, reason = "the results are some of the inputs")]

use flocktime_flock::correction::{Anchors, HostClock, Reference, Tuning, shared_slew};
use proptest::prelude::*;

const HOUR_NS: f64 = 3.6e12;

/// The reference of members, given as the number of their host and the offset of their OS clock.
fn of_members(members: &[(i64, f64)]) -> Reference {
    let clock = |&(host, offset_ns)| HostClock { offset_ns, oscillator_ns: host * 1_000_000_000, error_ns: 50e3 };
    Reference::of_os_clocks(members.iter().map(clock).collect())
}

fn of_hosts(offsets_ns: &[f64]) -> Reference {
    of_members(&(0..).zip(offsets_ns.iter().copied()).collect::<Vec<_>>())
}

/// The distance is zero within the middle third, and otherwise leads to its nearer end.
#[test]
fn the_middle_third_counts() {
    assert_eq!(of_hosts(&[-9e6, -8e6, -1e6, 2e6, 8e6, 9e6]).distance_ns, 0.0);
    assert_eq!(of_hosts(&[-9e6, -8e6, 3e6, 4e6, 8e6, 9e6]).distance_ns, 3e6);
    assert_eq!(of_hosts(&[-9e6, -8e6, -4e6, -3e6, 8e6, 9e6]).distance_ns, -3e6);
}

/// Neither one host with most members nor most hosts with few members pull the flock away.
#[test]
fn of_two_majorities_the_nearer_one_counts() {
    let large_host = |offset_ns, others_ns| {
        of_members(&[(0, offset_ns), (0, offset_ns), (0, offset_ns), (0, offset_ns), (1, others_ns), (2, others_ns)])
    };
    assert_eq!(large_host(HOUR_NS, 1e6).distance_ns, 1e6);
    assert_eq!(large_host(1e6, HOUR_NS).distance_ns, 1e6);
    assert_eq!(large_host(0.0, 0.0).hosts, 3);
}

/// Anchors lose only to clocks that a time service keeps, and only if the flock is nearer to those.
#[test]
fn anchors_are_outvoted_by_kept_clocks() {
    let verdict = |offsets_ns: &[f64], utc_ns| of_hosts(offsets_ns).with_anchors(utc_ns).anchors;
    let kept = [0.0, 1e6, 2e6, 3e6];
    assert_eq!(verdict(&kept, Some(HOUR_NS)), Anchors::Outvoted);
    assert_eq!(verdict(&kept, Some(50e6)), Anchors::Followed);
    assert_eq!(verdict(&kept[..2], Some(HOUR_NS)), Anchors::Followed);
    assert_eq!(verdict(&[0.0, 40e6, 80e6, 120e6], Some(HOUR_NS)), Anchors::Followed);
    assert_eq!(verdict(&kept.map(|ns| ns + HOUR_NS), Some(0.0)), Anchors::Followed);
    assert_eq!(verdict(&kept, None), Anchors::Contradictory);
}

/// A flock that slews alone reaches its reference without overshooting it.
#[test]
fn a_slew_ends_at_the_reference() {
    let tuning = Tuning::default();
    let (mut distance_ns, mut slew) = (200e6, 0.0);
    for _ in 0..1_500 {
        slew = shared_slew(distance_ns, &[], slew, &tuning);
        distance_ns -= slew * 1e9;
        assert!(slew <= 500e-6 && distance_ns > -100e3, "{slew} at {distance_ns} ns");
    }
    assert!(distance_ns < 100e3, "{distance_ns} ns are left");
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 1000, failure_persistence: None, ..ProptestConfig::default() })]

    /// Fewer than a third of the hosts cannot make the reference lie outside the range of the others and the flock, and they cannot
    /// keep a flock that is far away from coming back.
    #[test]
    fn a_minority_has_little_influence(
        flock_ns in -1e12_f64..1e12,
        right in prop::collection::vec(-20e6_f64..20e6, 3..24),
        wrong in prop::collection::vec(prop_oneof![-1e9_f64..1e9, -1e15_f64..1e15], 12),
    ) {
        let errors_ns = right.iter().chain(&wrong[..(right.len() - 1) / 2]);
        let reference = of_hosts(&errors_ns.map(|error_ns| error_ns - flock_ns).collect::<Vec<_>>());
        prop_assert!((flock_ns + reference.distance_ns).abs() <= 20e6 + 1.0, "{reference:?}");
    }

    /// Whatever a member sees, its slew stays within the limit, and differs from the slew of its neighbours by 2 ppm at most.
    #[test]
    fn one_member_changes_the_slew_little(distance_ns in -1e19_f64..1e19, common in -500e-6_f64..500e-6) {
        let slew = shared_slew(distance_ns, &[common; 5], common, &Tuning::default());
        prop_assert!(slew.abs() <= 500e-6 && (slew - common).abs() <= 2.000_001e-6, "{slew}");
    }
}
