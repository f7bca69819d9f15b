//! The correction of a round: a minority has little influence, limits hold, and the order of votes does not matter.
#![allow(clippy::unwrap_used, reason = "tests")]

use flocktime_flock::correction::{OwnClock, Step, Tuning, Vote, shared_slew, step};
use proptest::prelude::*;

fn own(joined: bool) -> OwnClock {
    OwnClock { joined, rate_settled: joined, ..OwnClock::default() }
}

fn vote(offset_ns: f64) -> Vote {
    Vote { offset_ns, error_ns: 100e3, rate: None }
}

prop_compose! {
    /// Any vote that can result from packets.
    fn any_vote()(
        offset_ns in prop_oneof![-1e6_f64..1e6, -1e9_f64..1e9, -1e19_f64..1e19],
        error_ns in 0.0_f64..1e11,
        rate in prop::option::of(-0.0016_f64..0.0016),
    ) -> Vote {
        Vote { offset_ns, error_ns, rate }
    }
}

prop_compose! {
    fn any_own()(
        rate in -200e-6_f64..200e-6, joined in any::<bool>(), rate_settled in any::<bool>(), rejoining in any::<bool>(),
        os_offset_ns in -1e19_f64..1e19,
    ) -> OwnClock {
        OwnClock { rate, joined, rate_settled, rejoining, os_offset_ns, ..OwnClock::default() }
    }
}

prop_compose! {
    /// Correct votes within 400 µs of each other, and arbitrary ones, fewer than a third of all.
    fn with_faulty()(correct in prop::collection::vec(-200e3_f64..200e3, 5..20))(
        faulty in prop::collection::vec(any_vote(), 0..=correct.len().div_ceil(2) - 1),
        correct in Just(correct),
    ) -> (Vec<f64>, Vec<Vote>) {
        (correct, faulty)
    }
}

fn same(a: f64, b: f64) -> bool {
    (a - b).abs() <= 1e-9 * a.abs().max(b.abs()) + 1e-3
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 3000, failure_persistence: None, ..ProptestConfig::default() })]

    /// With fewer than a third faulty votes, the offset stays within a gate of the correct clocks, this member's included, and the slew
    /// is limited accordingly.
    #[test]
    fn faulty_votes_move_the_offset_by_a_gate_at_most((correct, faulty) in with_faulty(), joined in any::<bool>()) {
        let tuning = Tuning::default();
        let mut votes: Vec<Vote> = correct.iter().copied().map(vote).collect();
        votes.extend(faulty);
        let outcome = step(&votes, &own(joined), &tuning);
        let (low, high) = correct.iter().fold((0.0_f64, 0.0_f64), |(low, high), &z| (low.min(z), high.max(z)));
        prop_assert!((low..=high).contains(&outcome.median_ns), "{outcome:?}");
        let hull = low - outcome.gate_ns..=high + outcome.gate_ns;
        prop_assert!(hull.contains(&outcome.offset_ns), "{outcome:?}");
        prop_assert!(outcome.gate_ns <= 3.0 * 1.4826 * (high - low) + tuning.gate_min_ns, "{outcome:?}");
        let most = tuning.gain * ((high - low) + outcome.gate_ns) / tuning.round_ns as f64;
        prop_assert!(outcome.slew.abs() <= most, "{outcome:?}");
        prop_assert!(!outcome.undecided && outcome.quorum, "{outcome:?}");
        prop_assert!(!joined || outcome.jump_ns == 0.0, "{outcome:?}");
    }

    /// A minority cannot change the offset by more than the spread of the correct votes and two gates, whatever it sends.
    #[test]
    fn a_minority_has_bounded_influence(
        correct in prop::collection::vec(-50e3_f64..50e3, 4..16),
        seed in prop::collection::vec(any_vote(), 16),
    ) {
        let minority = correct.len() / 2;
        let outcome = |faulty: &[Vote]| {
            let mut votes: Vec<Vote> = correct.iter().copied().map(vote).collect();
            votes.extend(faulty);
            step(&votes, &own(true), &Tuning::default())
        };
        let (a, b) = (outcome(&seed[..minority]), outcome(&[]));
        prop_assert!((a.offset_ns - b.offset_ns).abs() <= 100e3 + a.gate_ns + b.gate_ns, "{a:?} {b:?}");
        prop_assert!(a.slew.abs() <= Tuning::default().gain * (100e3 + a.gate_ns) / 1e9);
    }

    /// The order of votes does not change the result.
    #[test]
    fn order_does_not_matter(votes in prop::collection::vec(any_vote(), 0..32), own in any_own(), turn in 0_usize..32) {
        let tuning = Tuning::default();
        let a = step(&votes, &own, &tuning);
        let mut turned = votes.clone();
        turned.rotate_left(turn.min(votes.len()));
        turned.reverse();
        let b = step(&turned, &own, &tuning);
        let numbers =
            |s: &Step| [s.median_ns, s.gate_ns, s.offset_ns, s.jump_ns, s.slew * 1e9, s.rate * 1e15, s.error_ns];
        for (x, y) in numbers(&a).into_iter().zip(numbers(&b)) {
            prop_assert!(same(x, y), "{x} {y} {a:?} {b:?}");
        }
        prop_assert_eq!((a.quorum, a.undecided), (b.quorum, b.undecided));
        let outside = |s: &Step, votes: &[Vote]| {
            let named = votes.iter().zip(&s.outside).filter(|&(_, &out)| out);
            let mut out: Vec<u64> = named.map(|(vote, _)| vote.offset_ns.to_bits()).collect();
            out.sort_unstable();
            out
        };
        prop_assert_eq!(outside(&a, &votes), outside(&b, &turned));
    }

    /// For all votes, slew and rate stay within their limits, and all results are finite. Without a quorum there is no jump. A member
    /// that has joined never jumps back, and forwards only if its OS clock agrees or after a long time. An undecided one does not move.
    #[test]
    fn limits_hold(votes in prop::collection::vec(any_vote(), 0..32), own in any_own()) {
        let tuning = Tuning::default();
        let s = step(&votes, &own, &tuning);
        let fastest = if own.joined { tuning.slew_joined } else { tuning.slew_joining };
        prop_assert!(s.slew.abs() <= fastest && s.rate.abs() <= tuning.rate_max, "{s:?}");
        prop_assert!(s.jump_ns == 0.0 || (s.quorum && s.slew == 0.0 && votes.len() >= 3), "{s:?}");
        if own.joined {
            prop_assert!(s.jump_ns >= 0.0, "{s:?}");
            let agrees = (own.os_offset_ns - s.median_ns).abs() <= tuning.max_drift_ns;
            prop_assert!(s.jump_ns == 0.0 || agrees || own.rejoining, "{s:?}");
            let widest = if votes.len() < 3 { tuning.max_drift_ns } else { tuning.gate_max_ns };
            prop_assert!(s.gate_ns <= widest, "{s:?}");
        }
        prop_assert!(!s.undecided || (s.slew == 0.0 && s.jump_ns == 0.0), "{s:?}");
        prop_assert!([s.median_ns, s.gate_ns, s.offset_ns, s.error_ns].iter().all(|n| n.is_finite()), "{s:?}");
        prop_assert_eq!(s.outside.len(), votes.len());
    }

    /// An undecided member does not follow the votes' rates either: nothing tells which clock has the wrong rate.
    #[test]
    fn an_undecided_round_keeps_the_rate(votes in prop::collection::vec(any_vote(), 1..3), own in any_own()) {
        let s = step(&votes, &own, &Tuning::default());
        prop_assert!(!s.undecided || s.rate.to_bits() == own.rate.to_bits(), "{} to {}, {s:?}", own.rate, s.rate);
    }

    /// If the correct votes agree on the rate, a minority moves it by a tenth of the 2 ppm of the gate in a round.
    #[test]
    fn rates_of_a_minority_count_little(
        rate in -100e-6_f64..100e-6, correct in 4_usize..16, wrong in prop::collection::vec(-0.0016_f64..0.0016, 8),
    ) {
        let mut votes: Vec<Vote> = (0..correct).map(|_| Vote { rate: Some(rate), ..vote(0.0) }).collect();
        votes.extend(wrong[..correct.div_ceil(2) - 1].iter().map(|&rate| Vote { rate: Some(rate), ..vote(0.0) }));
        let s = step(&votes, &OwnClock { rate, ..own(true) }, &Tuning::default());
        let leak = Tuning::default().rate_leak * rate;
        prop_assert!((s.rate - rate + leak).abs() <= 0.1 * 2e-6 / 2.0 + 1e-12, "{} to {}", rate, s.rate);
    }
}

/// One vote that is infinite or not a number does no harm among others. Packets cannot lead to such a vote.
#[test]
fn a_vote_that_is_not_a_number_does_no_harm() {
    for bad in [f64::NAN, f64::INFINITY, f64::NEG_INFINITY] {
        let mut votes: Vec<Vote> = [1e3, 2e3, -1e3, 0.0].map(|lead| Vote { rate: Some(1e-6), ..vote(lead) }).to_vec();
        votes.push(Vote { offset_ns: bad, error_ns: bad, rate: Some(bad) });
        let s = step(&votes, &own(true), &Tuning::default());
        assert!(s.offset_ns.abs() < 3e3 && s.slew.is_finite() && s.rate.is_finite() && s.outside[4], "{s:?}");
    }
}

/// Without votes the clock continues as it is.
#[test]
fn no_votes_change_nothing() {
    let s = step(&[], &OwnClock { rate: 3e-6, ..own(true) }, &Tuning::default());
    assert_eq!((s.offset_ns, s.slew, s.jump_ns, s.rate, s.quorum, s.undecided), (0.0, 0.0, 0.0, 3e-6, false, false));
}

fn any_number() -> impl Strategy<Value = f64> {
    prop_oneof![Just(0.0), Just(f64::MAX), 0.0..1.0, 0.0..1e12]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 3000, failure_persistence: None, ..ProptestConfig::default() })]

    /// With all parameters that a scenario may have, a round does not panic, and its results are within what a packet can carry.
    #[test]
    fn any_parameters_give_a_valid_packet(
        slews in prop::array::uniform2(0.0..=0.06),
        rates in prop::array::uniform2(0.0..=0.001),
        given in prop::array::uniform4(any_number()),
        offsets in prop::collection::vec(-1e12_f64..1e12, 0..8),
        joined in any::<bool>(),
    ) {
        let tuning = Tuning {
            slew_joining: slews[0],
            slew_joined: slews[1],
            rate_max: rates[0],
            utc_max: rates[1],
            utc_share: given[0],
            max_drift_ns: given[1],
            gate_max_ns: given[2],
            gain: given[3],
            ..Tuning::default()
        };
        let votes: Vec<Vote> = offsets.iter().map(|&ns| Vote { rate: Some(ns * 1e-18), ..vote(ns) }).collect();
        let outcome = step(&votes, &OwnClock { rate_settled: false, ..own(joined) }, &tuning);
        prop_assert!(outcome.slew.abs() <= 0.06 && outcome.rate.abs() <= 0.001, "{:?}", outcome);
        prop_assert!(shared_slew(1e12, &offsets, 0.0, &tuning).abs() <= 0.001);
    }
}
