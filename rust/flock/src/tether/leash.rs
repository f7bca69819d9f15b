//! [`Leash`]: keeps measurement noise from carrying a member beyond all OS clocks.
//!
//! Two members measure each other with different samples, so their errors do not cancel. Each member corrects a part of its
//! error in every round, and the remainder moves both in the same direction, for as long as the filters keep those samples. With
//! 10 ms of jitter, that is tens of ppm for minutes. The shared slew is too slow to stop such a drift, and a hold suspends it.
//!
//! A flock has no reason to be ahead of every OS clock that it hears, or behind all of them. A member in that position slews back,
//! but only as fast as noise could have moved it. On a quiet network it does not slew at all, so holds keep their effect.
//!
//! HAZARD: on a noisy network, one side of a partition follows its OS clocks if they all drift slowly in one direction.

use super::{Hold, Round};
use crate::correction::{Anchors, Reference, State, USABLE_RATE_ERROR, median, sorted};

/// The fastest pull, in standard errors of a peer's rate. That error measures the noise, because offsets and rates come from the
/// same samples.
const STANDARD_ERRORS: f64 = 300.0;
/// This much of a rate's error is normal on a local network, and causes no pull.
const QUIET_RATE_ERROR: f64 = 0.1e-6;
/// The noise of an offset is about what the rate's error adds up to in this many nanoseconds, about half the filter's window.
/// A longer span keeps the members closer to their own OS clocks, and so increases the skew if those clocks scatter.
const NOISE_SPAN_NS: f64 = 350e9;
/// The pull is this many times as strong as the correction towards the peers. A stronger pull increases the skew if the OS clocks
/// are milliseconds apart.
const STRENGTH: f64 = 1.5;
/// The estimate of the noise falls by at most this factor in a round, because noisy peers have an effect after they have left.
const FADING: f64 = 0.95;
/// A member may be this many nanoseconds beyond all OS clocks.
const SLACK_NS: f64 = 250e3;
/// Noise cannot carry a member this many nanoseconds against the pull. A larger distance means that the OS clocks have moved.
const REACH_NS: f64 = 10e6;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Leash {
    /// The median standard error of the voters' rates, in the latest round that had voters.
    rate_error: f64,
}

impl Leash {
    /// Returns the slew to add in this round. `flock_ns` is the flock's time, and `own_os_ns` is this host's OS clock. Both are
    /// relative to this member's disciplined clock.
    pub(super) fn pull(
        &mut self,
        round: Round<'_>,
        reference: &Reference,
        hold: Option<Hold>,
        flock_ns: f64,
        own_os_ns: f64,
    ) -> f64 {
        if !round.voters.is_empty() {
            let errors = round.voters.iter().map(|voter| voter.rate_error.unwrap_or(USABLE_RATE_ERROR));
            self.rate_error = median(&sorted(errors.collect())).max(FADING * self.rate_error);
        }
        // Every other hold means that the OS clocks are suspect.
        let trusts_os_clocks = matches!(hold, None | Some(Hold::Cut));
        // A forming flock slews fast, so noise can carry it far before anyone joins. A newcomer only follows the flock.
        let is_forming = !round.voters.is_empty() && round.voters.iter().all(|voter| !voter.joined);
        if !(round.joined || is_forming) || round.state == State::Degraded || !trusts_os_clocks {
            return 0.0;
        }
        let outside_ns = outside_ns(reference, flock_ns, own_os_ns, self.noise_ns(round));
        if outside_ns.abs() > REACH_NS {
            return 0.0;
        }
        let tuning = &round.settings.tuning;
        let fastest = STANDARD_ERRORS * (self.rate_error - QUIET_RATE_ERROR).max(0.0);
        (STRENGTH * tuning.gain * outside_ns / tuning.round_ns as f64).clamp(-fastest, fastest)
    }

    /// Estimates how far noise distorts this member's view of the OS clocks, in nanoseconds. The errors of several voters cancel
    /// in part.
    ///
    /// A member that has not joined assumes half as much. Otherwise two members whose OS clocks are 6 ms apart could each stay at
    /// its own OS clock for a minute, and never come close enough to join.
    fn noise_ns(self, round: Round<'_>) -> f64 {
        let noise_ns = NOISE_SPAN_NS * self.rate_error / (round.voters.len().max(1) as f64).sqrt();
        if round.joined { noise_ns } else { noise_ns / 2.0 }
    }
}

/// Returns the distance from this member's disciplined clock to the range of all OS clocks and anchors, in nanoseconds. Another
/// clock counts as different from this host's OS clock only as far as `noise_ns` cannot explain the difference.
fn outside_ns(reference: &Reference, flock_ns: f64, own_os_ns: f64, noise_ns: f64) -> f64 {
    let (mut earliest_ns, mut latest_ns) = (reference.earliest_ns, reference.latest_ns);
    if reference.anchors == Anchors::Followed {
        earliest_ns = earliest_ns.min(reference.distance_ns);
        latest_ns = latest_ns.max(reference.distance_ns);
    }
    // A host whose OS clock is clearly wrong uses the median in its place.
    let median_ns = flock_ns + reference.os.median_ns;
    let own_ns = if (own_os_ns - median_ns).abs() <= REACH_NS { own_os_ns } else { median_ns };
    let low_ns = (flock_ns + earliest_ns + noise_ns).min(own_ns) - SLACK_NS;
    let high_ns = (flock_ns + latest_ns - noise_ns).max(own_ns) + SLACK_NS;
    0.0_f64.clamp(low_ns, high_ns)
}
