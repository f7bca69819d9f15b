//! The slew `u` with which all members move to the reference together.

use super::Tuning;
use super::robust::{GateLimits, gate};

/// How far a member's slew may differ from the slew of its neighbours, nanoseconds a round. What a member changes alone becomes
/// skew: this amount divided by [`Tuning::gain`], about 7 µs.
const PUSH_NS: f64 = 2_000.0;
/// The deceleration that the flock relies on, nanoseconds a round in each round. It is a fifth of [`PUSH_NS`], because not all
/// members push at the same time. Without it, a correction of 200 ms overshoots by 8 ms.
const BRAKE_NS: f64 = 400.0;
/// The largest slew beside members of packet version 1.1. They slew by at most 50 ppm, and assume that a peer's slew ends after a
/// round. At their full limit, they misjudge peers by enough to double the skew.
const MAX_BESIDE_OLDER: f64 = 25e-6;
/// How much harder the flock brakes if such a member joins during a fast slew. The flock then stops within 20 rounds, before the
/// lag of the new member makes others call it wrong.
const HARD_BRAKE: f64 = 12.0;

/// The slew of the coming round: the slew of the neighbours, changed a little towards what this member's distance asks for. So the
/// flock gains speed only as far as its members agree.
///
/// `distance_ns` is the reference minus the flock's time, and `own` is this member's present slew.
pub fn shared_slew(distance_ns: f64, neighbours: &[f64], own: f64, beside_older: bool, tuning: &Tuning) -> f64 {
    let mut slews = neighbours.to_vec();
    slews.push(own);
    let limits = GateLimits { narrowest: 1e-6, widest: 2.0 * tuning.utc_max, ..GateLimits::default() };
    let common = gate(&slews, limits).mean(&slews);
    let limit = if beside_older { MAX_BESIDE_OLDER.min(tuning.utc_max) } else { tuning.utc_max };
    let wanted = wanted_slew(distance_ns, tuning).clamp(-limit, limit);
    let push = acceleration(PUSH_NS, tuning) * if common.abs() > 2.0 * limit { HARD_BRAKE } else { 1.0 };
    let change = (tuning.utc_share * (wanted - common)).clamp(-push, push);
    (common + change).clamp(-tuning.utc_max, tuning.utc_max)
}

/// The slew that a distance asks for: proportional to the distance, but never faster than the flock can brake.
fn wanted_slew(distance_ns: f64, tuning: &Tuning) -> f64 {
    let in_one_round = distance_ns.abs() / tuning.round_ns as f64;
    let stoppable = (2.0 * acceleration(BRAKE_NS, tuning) * in_one_round).sqrt();
    (tuning.utc_gain * in_one_round).min(stoppable).copysign(distance_ns)
}

/// A change of the slew in one round. Rounds longer than a second get the same change as rounds of a second, or the flock would
/// take days to match the rate of its reference.
fn acceleration(per_round_ns: f64, tuning: &Tuning) -> f64 {
    per_round_ns / (tuning.round_ns as f64).min(1e9)
}
