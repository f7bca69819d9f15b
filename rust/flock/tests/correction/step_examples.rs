//! One small example for each rule of the flocking step, with the default tuning. Times are in milliseconds.
//!
//! The drift limit is 500 ms, and a round lasts 1 s. The member's own clock is one more vote, with the offset 0.
#![allow(clippy::float_cmp, reason = "the examples are exact")]

use flocktime_flock::correction::{OwnClock, Step, Tuning, Vote, step};

const MS: f64 = 1e6;
const PPM: f64 = 1e-6;
const HOUR_MS: f64 = 3_600_000.0;

fn joining() -> OwnClock {
    OwnClock::default()
}

fn joined() -> OwnClock {
    OwnClock { joined: true, rate_settled: true, ..OwnClock::default() }
}

/// A member that has joined, and whose OS clock is this far ahead of its disciplined clock.
fn joined_with_os_at(offset_ms: f64) -> OwnClock {
    OwnClock { os_offset_ns: offset_ms * MS, ..joined() }
}

fn vote(offset_ms: f64) -> Vote {
    Vote { offset_ns: offset_ms * MS, error_ns: 0.0, rate: None }
}

fn round(own: OwnClock, offsets_ms: &[f64]) -> Step {
    let votes: Vec<Vote> = offsets_ms.iter().copied().map(vote).collect();
    step(&votes, &own, &Tuning::default())
}

fn jump_ms(own: OwnClock, offsets_ms: &[f64]) -> f64 {
    round(own, offsets_ms).jump_ns / MS
}

/// The new rate, if the member and its peers have these rates. All rates are in ppm.
fn rate_ppm(own: OwnClock, own_ppm: f64, peers_ppm: &[f64]) -> f64 {
    let votes: Vec<Vote> = peers_ppm.iter().map(|ppm| Vote { rate: Some(ppm * PPM), ..vote(0.0) }).collect();
    step(&votes, &OwnClock { rate: own_ppm * PPM, ..own }, &Tuning::default()).rate / PPM
}

#[track_caller]
fn assert_near(found: f64, expected: f64) {
    assert!((found - expected).abs() < 1e-9, "{found} is not {expected}");
}

// The offset.

#[test]
fn the_offset_is_the_mean_of_all_clocks_in_the_gate() {
    let outcome = round(joined(), &[0.01, 0.02, 0.05]);
    assert_near(outcome.offset_ns / MS, (0.0 + 0.01 + 0.02 + 0.05) / 4.0);
    assert_eq!(outcome.outside, [false; 3]);
}

#[test]
fn an_outlier_does_not_count() {
    let outcome = round(joined(), &[0.01, 0.02, 0.03, HOUR_MS]);
    assert_near(outcome.median_ns / MS, 0.02);
    assert_near(outcome.offset_ns / MS, (0.0 + 0.01 + 0.02 + 0.03) / 4.0);
    assert_eq!(outcome.outside, [false, false, false, true]);
}

#[test]
fn the_own_clock_can_be_the_outlier() {
    assert_near(round(joined(), &[10.0, 10.0, 10.0]).offset_ns / MS, 10.0);
}

#[test]
fn the_gate_is_between_its_limits() {
    assert_near(round(joined(), &[0.0, 0.0, 0.0]).gate_ns / MS, 0.05);
    assert_near(round(joined(), &[-20.0, -10.0, 10.0, 20.0]).gate_ns / MS, 1.0);
    assert_near(round(joining(), &[-400.0, -200.0, 200.0, 400.0]).gate_ns / MS, 500.0);
}

/// The distances from the median are 0, 0.1, 0.1, 0.2 and 0.2 ms, so their median is 0.1 ms.
#[test]
fn the_gate_has_three_standard_deviations() {
    assert_near(round(joined(), &[-0.2, -0.1, 0.1, 0.2]).gate_ns / MS, 3.0 * 1.4826 * 0.1);
}

/// Three clocks agree exactly, so the deviation is 0. The two other clocks are from the other side of a partition.
#[test]
fn the_gate_widens_to_admit_most_clocks() {
    assert_near(round(joined(), &[0.0, 0.0, 0.2, 0.2]).gate_ns / MS, 1.2 * 0.2);
    assert_near(round(joined(), &[0.0, 0.0, 0.4, 0.4]).gate_ns / MS, 0.25);
    assert_near(round(joining(), &[0.0, 0.0, 0.4, 0.4]).gate_ns / MS, 1.2 * 0.4);
}

#[test]
fn the_half_that_is_ahead_wins_a_tie() {
    assert_near(round(joined(), &[0.0, 2.0, 2.0]).median_ns / MS, 2.0);
    assert_near(round(joined(), &[0.0, -2.0, -2.0]).median_ns / MS, 0.0);
    // Halves that are within the widest gate need no winner.
    assert_near(round(joined(), &[0.0, 1.0, 1.0]).median_ns / MS, 0.0);
}

#[test]
fn too_few_clocks_have_no_median() {
    let two = round(joined(), &[100.0]);
    assert_eq!((two.median_ns, two.gate_ns / MS, two.offset_ns / MS), (0.0, 500.0, 50.0));
    assert_eq!(round(joining(), &[90.0, 90.0]).offset_ns / MS, 60.0);
    assert_eq!(round(joined(), &[90.0, 90.0]).offset_ns / MS, 90.0);
    assert_eq!(round(joining(), &[90.0, 90.0, 90.0]).offset_ns / MS, 90.0);
}

#[test]
fn the_error_is_the_offset_plus_the_median_error_in_the_gate() {
    let measured = |offset_ms: f64, error_ms: f64| Vote { error_ns: error_ms * MS, ..vote(offset_ms) };
    let votes = [measured(-10.0, 1.0), measured(-10.0, 2.0), measured(-10.0, 6.0), measured(HOUR_MS, 900.0)];
    assert_near(step(&votes, &joined(), &Tuning::default()).error_ns / MS, 10.0 + 2.0);
}

// Who decides.

#[test]
fn a_quorum_needs_three_votes_and_a_majority() {
    assert!(round(joined(), &[0.0, 0.0, 0.0]).quorum);
    assert!(round(joined(), &[0.0, 0.0, HOUR_MS]).quorum);
    assert!(!round(joined(), &[0.0, 0.0]).quorum);
    assert!(!round(joined(), &[0.0, HOUR_MS, HOUR_MS]).quorum);
}

#[test]
fn a_majority_needs_three_clocks_and_more_than_half() {
    assert!(round(joined(), &[0.0, 0.0]).majority);
    assert!(!round(joined(), &[0.0, HOUR_MS]).majority);
    assert!(!round(joined(), &[0.0, 0.0, HOUR_MS, HOUR_MS, HOUR_MS]).majority);
}

#[test]
fn two_clocks_are_undecided_beyond_the_drift_limit() {
    assert!(!round(joined(), &[500.0]).undecided);
    assert!(round(joined(), &[501.0]).undecided);
}

#[test]
fn two_equal_halves_are_undecided_and_do_not_move() {
    let outcome = round(joined(), &[0.0, HOUR_MS, HOUR_MS]);
    assert!(outcome.undecided);
    assert_eq!((outcome.offset_ns, outcome.jump_ns, outcome.slew), (0.0, 0.0, 0.0));
}

#[test]
fn two_clocks_outvote_a_third_only_after_joining_or_in_a_flock_of_three() {
    let votes = [0.0, HOUR_MS];
    assert!(round(joining(), &votes).undecided);
    assert!(!round(joined(), &votes).undecided);
    assert!(!round(OwnClock { is_one_of_three: true, ..joining() }, &votes).undecided);
    assert!(round(joined(), &[-HOUR_MS, HOUR_MS]).undecided);
}

#[test]
fn three_votes_decide_before_joining() {
    assert!(!round(joining(), &[0.0, 0.0, HOUR_MS]).undecided);
}

// Slews.

#[test]
fn the_slew_removes_three_tenths_of_the_offset_per_round() {
    assert_near(round(joined(), &[1.0; 4]).slew / PPM, 300.0);
    assert_near(round(joined(), &[-1.0; 4]).slew / PPM, -300.0);
}

#[test]
fn the_slew_is_slow_while_timestamps_follow_the_clock() {
    assert_near(round(joined(), &[100.0; 4]).slew / PPM, 500.0);
    assert_near(round(joined(), &[-100.0; 4]).slew / PPM, -500.0);
    assert_near(round(OwnClock { degraded: true, ..joined() }, &[-400.0; 4]).slew, -0.05);
    assert_near(round(joining(), &[400.0]).slew, 0.05);
}

// Jumps.

#[test]
fn a_joining_member_jumps_in_either_direction_beyond_one_millisecond() {
    assert_eq!(jump_ms(joining(), &[1.0; 4]), 0.0);
    assert_eq!(jump_ms(joining(), &[2.0; 4]), 2.0);
    assert_eq!(jump_ms(joining(), &[-HOUR_MS; 4]), -HOUR_MS);
    assert_eq!(round(joining(), &[2.0; 4]).slew, 0.0);
}

#[test]
fn without_a_quorum_only_a_flock_of_three_jumps() {
    let one_of_three = OwnClock { is_one_of_three: true, ..joining() };
    assert_eq!(jump_ms(joining(), &[90.0, 90.0]), 0.0);
    assert_eq!(jump_ms(one_of_three, &[90.0, 90.0]), 90.0);
    assert_eq!(jump_ms(one_of_three, &[90.0]), 0.0);
    assert_eq!(jump_ms(OwnClock { is_one_of_three: true, ..joined() }, &[200.0, 200.0]), 0.0);
}

#[test]
fn a_joined_member_jumps_forward_beyond_128_milliseconds() {
    assert_eq!(jump_ms(joined(), &[128.0; 4]), 0.0);
    assert_eq!(jump_ms(joined(), &[129.0; 4]), 129.0);
    assert_eq!(jump_ms(joined(), &[-129.0; 4]), 0.0);
}

#[test]
fn a_joined_member_jumps_only_if_its_os_clock_agrees() {
    assert_eq!(jump_ms(joined_with_os_at(1500.0), &[2000.0; 4]), 2000.0);
    assert_eq!(jump_ms(joined_with_os_at(1499.0), &[2000.0; 4]), 0.0);
    assert_eq!(jump_ms(joined_with_os_at(2501.0), &[2000.0; 4]), 0.0);
}

#[test]
fn a_rejoining_member_jumps_forward_despite_its_os_clock() {
    let rejoining = OwnClock { rejoining: true, ..joined() };
    assert_eq!(jump_ms(rejoining, &[HOUR_MS; 4]), HOUR_MS);
    assert_eq!(jump_ms(rejoining, &[2.0; 4]), 2.0);
    assert_eq!(jump_ms(rejoining, &[1.0; 4]), 0.0);
}

/// The member is 10 s ahead of the flock, and so must have disagreed with it for ten rounds.
#[test]
fn a_jump_back_needs_all_four_conditions() {
    let votes = [-10_000.0; 4];
    let ready = OwnClock { degraded: true, rejoining: true, far_rounds: 10, ..joined_with_os_at(-10_000.0) };
    assert_eq!(jump_ms(ready, &votes), -10_000.0);
    assert_eq!(jump_ms(OwnClock { degraded: false, ..ready }, &votes), 0.0);
    assert_eq!(jump_ms(OwnClock { rejoining: false, ..ready }, &votes), 0.0);
    assert_eq!(jump_ms(OwnClock { os_offset_ns: 0.0, ..ready }, &votes), 0.0);
    assert_eq!(jump_ms(OwnClock { far_rounds: 9, ..ready }, &votes), 0.0);
}

// Rates.

/// The mean of 0, 1 and 2 ppm is 1 ppm.
#[test]
fn the_rate_moves_towards_the_mean_rate() {
    assert_near(rate_ppm(joined(), 0.0, &[1.0, 2.0]), 0.1);
    assert_near(rate_ppm(joining(), 0.0, &[1.0, 2.0]), 0.5);
}

#[test]
fn an_outlying_rate_does_not_count() {
    assert_near(rate_ppm(joined(), 0.0, &[1.0, 1.0, 2.0, 900.0]), 0.1);
}

#[test]
fn the_gate_of_rates_is_between_2_and_100_ppm() {
    assert_near(rate_ppm(joined(), 0.0, &[0.0, 0.0, 0.0, 1.5]), 0.1 * 1.5 / 5.0);
    assert_near(rate_ppm(joined(), 0.0, &[-90.0, 110.0]), 0.1 * -90.0 / 2.0);
}

#[test]
fn a_common_rate_decays_slowly() {
    assert_near(rate_ppm(joined(), 100.0, &[100.0, 100.0]), 100.0 * (1.0 - 1e-5));
}

#[test]
fn the_rate_is_limited_to_200_ppm() {
    assert_near(rate_ppm(joining(), 0.0, &[900.0; 4]), 200.0);
    assert_near(rate_ppm(joining(), 0.0, &[-900.0; 4]), -200.0);
}

#[test]
fn only_known_rates_are_counted() {
    let votes = [Vote { rate: Some(0.0), ..vote(0.0) }, vote(0.0), Vote { rate: Some(0.0), ..vote(0.0) }];
    assert_eq!(step(&votes, &joined(), &Tuning::default()).rated, 2);
}
