//! Estimates of UTC.

use flocktime_flock::correction::{Measured, agreed_estimate, majority_span};
use proptest::prelude::*;

proptest! {
    #![proptest_config(ProptestConfig { cases: 3000, failure_persistence: None, ..ProptestConfig::default() })]

    /// A minority of arbitrary estimates cannot move the result further from UTC than twice the error of the correct ones.
    #[test]
    fn a_minority_of_wrong_anchors_has_little_influence(
        utc in -1e9_f64..1e9,
        correct in prop::collection::vec((1e5_f64..2e7, -1.0_f64..1.0), 1..9),
        wrong in prop::collection::vec((-1.5e9_f64..1.5e9, 0.0_f64..1.2e9), 8),
    ) {
        let estimate = |by, error_ns| Measured { ns: utc + by, error_ns };
        let mut estimates: Vec<Measured> =
            correct.iter().map(|&(error_ns, share)| estimate(share * error_ns, error_ns)).collect();
        estimates.extend(wrong.iter().take(correct.len() - 1).map(|&(by, error_ns)| estimate(by, error_ns)));
        let largest = correct.iter().map(|&(error, _)| error).fold(0.0, f64::max);
        if let Some(estimate) = agreed_estimate(&estimates) {
            let error = (estimate.ns - utc).abs();
            prop_assert!(error <= 2.0 * largest + 1.0, "{error} ns from UTC, {estimate:?}");
        }
    }

    /// For all estimates, the result is finite.
    #[test]
    fn the_estimate_is_finite(estimates in prop::collection::vec((-1e19_f64..1e19, 0.0_f64..1e19), 0..20)) {
        let estimates: Vec<Measured> =
            estimates.into_iter().map(|(ns, error_ns)| Measured { ns, error_ns }).collect();
        let estimate = agreed_estimate(&estimates);
        let valid = |e: Measured| e.ns.is_finite() && (0.0..=1e9).contains(&e.error_ns);
        prop_assert!(estimate.is_none_or(valid), "{estimate:?}");
    }

    /// If more than half of the intervals contain a value, so does their majority span, wherever the others lie.
    #[test]
    fn the_majority_span_contains_what_most_contain(
        correct in prop::collection::vec((0.0..1e6_f64, 0.0..1e6_f64), 1..6),
        wrong in prop::collection::vec((-1e7..1e7_f64, 0.0..1e6_f64), 0..5),
    ) {
        let mut intervals: Vec<(f64, f64)> = correct.iter().map(|&(before, after)| (-before, after)).collect();
        intervals.extend(wrong.iter().take(correct.len() - 1).map(|&(low, width)| (low, low + width)));
        let (low, high) = majority_span(&intervals).expect("more than half contain zero");
        prop_assert!(low <= 0.0 && 0.0 <= high, "{intervals:?}");
    }
}

/// The majority span of small cases. There is none if no point lies in more than half of the intervals.
#[test]
fn majority_spans_of_small_cases() {
    assert_eq!(majority_span(&[]), None);
    assert_eq!(majority_span(&[(1.0, 2.0)]), Some((1.0, 2.0)));
    assert_eq!(majority_span(&[(1.0, 2.0), (3.0, 4.0)]), None);
    assert_eq!(majority_span(&[(1.0, 3.0), (3.0, 4.0)]), Some((3.0, 3.0)));
    assert_eq!(majority_span(&[(0.0, 2.0), (1.0, 4.0), (3.0, 5.0)]), Some((1.0, 4.0)), "two overlaps with a gap");
}
