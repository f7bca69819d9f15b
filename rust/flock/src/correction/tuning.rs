//! The parameters of the control loop.

use serde::Deserialize;

/// The parameters of each round's clock correction. A real flock uses the defaults for all fields except `round_ns` and
/// `max_drift_ns`. A simulator scenario may also set the other fields.
#[derive(Clone, Copy, Debug, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Tuning {
    /// The length of a round, nanoseconds.
    #[serde(skip)]
    pub round_ns: u64,
    /// The fraction of the offset that the phase slew aims to remove in one round.
    pub gain: f64,
    /// The fraction by which a round moves this member's rate towards the mean rate. The first rounds with known rates use
    /// `rate_gain_settling` instead.
    pub rate_gain: f64,
    /// The fraction by which the rate correction decays per round. The decay applies only in rounds in which the member adapts to
    /// its peers' rates.
    ///
    /// While the flock follows no reference, the decay keeps the common rate near the oscillators' rate. The default time
    /// constant is about a day, because a faster decay would make the sides of a network partition drift apart.
    pub rate_leak: f64,
    /// Replaces `rate_gain` during the first rounds in which the peers' rates are known.
    pub rate_gain_settling: f64,
    /// The gain of the slew towards the reference. At 0.01, a member aims to remove up to 1 % of the remaining distance per
    /// round.
    pub utc_gain: f64,
    /// The minimum width of the gate, in nanoseconds. A smaller difference between a vote and the median counts as noise.
    pub gate_min_ns: f64,
    /// The largest gate of a member that has joined and has at least two voters, in nanoseconds.
    pub gate_max_ns: f64,
    /// A member widens its gate to try to admit most votes. Once the member has joined, this widening stops at a width of
    /// `gate_reach_ns` nanoseconds.
    ///
    /// Noisy votes can still make the gate wider. The default is roughly how far the halves of a partitioned flock drift apart in
    /// ten minutes.
    pub gate_reach_ns: f64,
    /// The largest phase slew while the member has not joined yet or is degraded. In both cases, timestamps do not follow the
    /// member's disciplined clock.
    pub slew_joining: f64,
    /// The largest phase slew of a member that has joined and is not degraded.
    pub slew_joined: f64,
    /// The largest rate correction.
    pub rate_max: f64,
    /// The largest slew towards the reference.
    pub utc_max: f64,
    /// The weight of a member's own estimate when the flock slews towards its reference. At 0.1, the member aims for a mix: 90 %
    /// is the members' mean slew without outliers, and 10 % is the slew that its own estimate of the reference requires.
    pub utc_share: f64,
    /// A member that has not joined may jump instead of slewing if its offset exceeds this many nanoseconds.
    pub jump_joining_ns: f64,
    /// A member that has joined may jump instead of slewing if it is behind by more than this many nanoseconds. A member that has
    /// long disagreed with a quorum uses `gate_max_ns` as the threshold instead.
    pub jump_joined_ns: f64,
    /// The drift limit, in nanoseconds: how far apart the members' clocks may be and still count as one flock.
    pub max_drift_ns: f64,
    /// A member becomes synchronised if its clock stays within this many nanoseconds of the flock's time for ten rounds.
    pub close_ns: f64,
}

impl Default for Tuning {
    fn default() -> Self {
        Self {
            round_ns: 1_000_000_000,
            gain: 0.3,
            rate_gain: 0.1,
            rate_leak: 1e-5,
            rate_gain_settling: 0.5,
            utc_gain: 0.01,
            gate_min_ns: 50e3,
            gate_max_ns: 1e6,
            gate_reach_ns: 250e3,
            slew_joining: 0.05,
            slew_joined: 500e-6,
            rate_max: 200e-6,
            utc_max: 500e-6,
            utc_share: 0.1,
            jump_joining_ns: 1e6,
            jump_joined_ns: 128e6,
            max_drift_ns: 500e6,
            close_ns: 1e6,
        }
    }
}
