//! Calculates the shared slew (`Discipline::u`), which moves all members towards the reference together.

use super::Tuning;
use super::robust::{GateLimits, gate};

/// How far a member's new slew may normally differ from the flock's mean slew, in nanoseconds per round. See [`acceleration`] for
/// rounds longer than a second.
///
/// The limit keeps the clock skew small. If a member's slew keeps differing by this much, its clock settles about 7 µs from its
/// peers (`PUSH_NS` divided by [`Tuning::gain`]).
const PUSH_NS: f64 = 2_000.0;
/// The deceleration that [`wanted_slew`] assumes the flock can achieve, in nanoseconds per round squared. See [`acceleration`]
/// for rounds longer than a second.
///
/// The flock must slow down before it reaches its reference, or a large correction would overshoot. [`PUSH_NS`] allows five times
/// this deceleration, but the margin is needed because not all members brake at the same time.
const BRAKE_NS: f64 = 400.0;

/// Returns the slew for the next round. It starts from the common slew, which is the mean of `neighbours` and `own` without
/// outliers. That mean is adjusted slightly towards the slew that this member needs to reach its reference. The flock therefore
/// accelerates only to the extent that its members agree.
///
/// `distance_ns` is the distance that remains to be slewed, normally the reference minus the flock's time. `own` is this member's
/// present slew.
pub fn shared_slew(distance_ns: f64, neighbours: &[f64], own: f64, tuning: &Tuning) -> f64 {
    let mut slews = neighbours.to_vec();
    slews.push(own);
    let limits = GateLimits { narrowest: 1e-6, widest: 2.0 * tuning.utc_max, ..GateLimits::default() };
    let common = gate(&slews, limits).mean(&slews);
    let wanted = wanted_slew(distance_ns, tuning).clamp(-tuning.utc_max, tuning.utc_max);
    let push = acceleration(PUSH_NS, tuning);
    let change = (tuning.utc_share * (wanted - common)).clamp(-push, push);
    (common + change).clamp(-tuning.utc_max, tuning.utc_max)
}

/// Returns the ideal slew for a distance. It is proportional to the distance, but limited so that the flock can brake in time.
fn wanted_slew(distance_ns: f64, tuning: &Tuning) -> f64 {
    let in_one_round = distance_ns.abs() / tuning.round_ns as f64;
    let stoppable = (2.0 * acceleration(BRAKE_NS, tuning) * in_one_round).sqrt();
    (tuning.utc_gain * in_one_round).min(stoppable).copysign(distance_ns)
}

/// Converts `per_round_ns` into a change of the slew per round. For example, with rounds of one second, 2,000 ns becomes 2 ppm.
///
/// The divisor is capped at one second. Without the cap, a flock with long rounds would be slow to match the rate of its
/// reference.
fn acceleration(per_round_ns: f64, tuning: &Tuning) -> f64 {
    per_round_ns / (tuning.round_ns as f64).min(1e9)
}
