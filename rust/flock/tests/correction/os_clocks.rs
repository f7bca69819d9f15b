//! Which members have a wrong OS clock.

use flocktime_flock::correction::{HostClock, OsClocks, Reference};
use proptest::prelude::*;

const LIMIT_NS: f64 = 5e8;

fn wrong(offsets_ns: &[f64], utc_ns: Option<f64>) -> Vec<usize> {
    let ranges_ns: Vec<_> = offsets_ns.iter().map(|offset_ns| (offset_ns - 1e6, offset_ns + 1e6)).collect();
    let host = |(place, &offset_ns)| HostClock { offset_ns, oscillator_ns: place as i64, error_ns: 0.0 };
    let median_ns = Reference::of_os_clocks(offsets_ns.iter().enumerate().map(host).collect()).os.median_ns;
    let Some(os_clocks) = OsClocks::new(&ranges_ns, median_ns, utc_ns, false, LIMIT_NS) else { return Vec::new() };
    (0..offsets_ns.len()).filter(|&place| os_clocks.is_wrong(ranges_ns[place])).collect()
}

/// One of four is found, unless it shows UTC. Two of three, and two of four, are not.
#[test]
fn a_majority_decides() {
    assert_eq!(wrong(&[0.0, 1e8, -1e8, 2e9], None), [3]);
    assert_eq!(wrong(&[0.0, 1e8, -1e8, 2e9], Some(-2e9)), [3]);
    assert_eq!(wrong(&[0.0, 1e8, -1e8, 2e9], Some(1.9e9)), []);
    assert_eq!(wrong(&[0.0, 1e8, 2e9], None), []);
    assert_eq!(wrong(&[0.0, 1e8, 2e9, 2e9], None), []);
}

/// OS clocks are judged against each other, wherever the flock's time is. One that agrees with the flock is not accused.
#[test]
fn the_flock_need_not_be_near() {
    assert_eq!(wrong(&[8e8, 8e8, 8e8, 3.6e12], None), [3]);
    assert_eq!(wrong(&[-120e9, -120e9, -120e9, -118e9], None), [3]);
    assert_eq!(wrong(&[120e9, 120e9, 120e9, 0.0], None), []);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 3000, failure_persistence: None, ..ProptestConfig::default() })]

    /// OS clocks within the drift limit of each other are never wrong if they are the majority: neither if the flock's time drifts away
    /// from them, nor by anything that others claim.
    #[test]
    fn a_majority_that_agrees_is_never_wrong(
        drift_ns in -3e9_f64..3e9,
        right in prop::collection::vec(0.0..LIMIT_NS - 2e6, 2..9),
        others in prop::collection::vec(-3e9_f64..3e9, 8),
        utc_ns in prop::option::of(-3e9_f64..3e9),
    ) {
        let mut offsets_ns: Vec<f64> = right.iter().map(|offset_ns| drift_ns + offset_ns).collect();
        offsets_ns.extend(&others[..right.len() - 1]);
        let found = wrong(&offsets_ns, utc_ns);
        prop_assert!(found.iter().all(|&place| place >= right.len()), "{offsets_ns:?}: {found:?}");
    }
}
