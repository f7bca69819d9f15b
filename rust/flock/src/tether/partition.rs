//! [`Partition`]: detects a probable network partition (a *cut*), and decides for how long a member then *holds*, which means
//! that it ignores its reference.
//!
//! A member cannot tell a partition from a scale-in. During a partition, a hold keeps the sides together, because each side would
//! otherwise follow its own OS clocks. After a scale-in, a hold only lets the flock drift from real time. A young flock can drift
//! by tens of ppm, because the first measurements of a peer are noisy.
//!
//! So a hold may end early if the OS clocks agreed before the cut and the reference is still near. Under these two conditions,
//! the hold lasts no longer than the stable period before the cut: after 60 stable rounds, it lasts at most 60 rounds.
//!
//! HAZARD: if the OS clocks of one side start to drift during such a partition, that side follows them after its short hold.

use super::Hold;
use crate::correction::FAR_NS;

/// The longest [`Hold::Cut`], in rounds. During a hold, the flock drifts from real time. After a quarter of an hour, correcting
/// that drift matters more than keeping the sides of a partition together.
const CUT_ROUNDS: u32 = 900;
/// A [`Hold::Minority`] ends at most this many rounds after the cut began. After a day, the peers are probably gone for good.
const MINORITY_ROUNDS: u32 = 86_400;
/// A hold may end early only if all OS clocks were within this many nanoseconds of each other before the cut.
const TOGETHER_NS: f64 = 2e6;
/// A hold may end early only while the reference is within this many nanoseconds of the flock's time.
const NEAR_NS: f64 = 10e6;
/// The upper limit for remembered counts of hosts, members and clocks: the default 16 partners, plus this member. In a large
/// flock, a member may hear additional peers. They are not counted, because their number varies randomly.
pub(super) const MAX_COUNTED: usize = 17;
/// The largest fraction by which a [`UsualCount`] decays per round. At this rate, the count halves in about 19 hours. If a
/// flock shrinks permanently, its smaller size therefore eventually counts as usual.
const FADING: f64 = 1e-5;
/// The number of rounds in which a [`UsualCount`] rises from zero to the observed count. It rises slowly because a rolling update
/// briefly doubles the number of members, and the end of the update must not look like a partition.
const RISING_ROUNDS: f64 = 120.0;

/// What a member hears in one round.
#[derive(Clone, Copy, Debug)]
pub(super) struct Heard {
    /// The number of hosts, including this member's host.
    pub(super) hosts: usize,
    /// The number of members, including this member.
    pub(super) members: usize,
    /// Whether more than a quarter of the known partners have fallen silent. The total includes this member, so with three
    /// partners, at least two must be silent.
    pub(super) has_lost_partners: bool,
    /// Whether many partners do not answer. See `Partners::are_many_silent`.
    pub(super) are_many_silent: bool,
    /// Whether this member's clock follows the flock.
    pub(super) joined: bool,
    /// The difference between the highest and the lowest OS clock reading, in nanoseconds.
    pub(super) os_spread_ns: f64,
}

/// Compares what a member hears with what it usually hears.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Partition {
    usual_hosts: UsualCount,
    usual_members: UsualCount,
    network: Network,
}

#[derive(Clone, Copy, Debug)]
enum Network {
    /// Few peers are missing. `rounds` counts from the end of the last cut, or from when the member joined.
    Whole { rounds: u32, os_clocks_agree: bool },
    /// Many peers are missing. `rounds` counts from the start of the cut. `near_hold_rounds` is the length of the hold if the
    /// reference is within [`NEAR_NS`] of the flock's time.
    Cut { rounds: u32, near_hold_rounds: u32 },
}

impl Default for Network {
    fn default() -> Self {
        Self::Whole { rounds: 0, os_clocks_agree: false }
    }
}

impl Partition {
    /// Updates the state with the observations of one round.
    pub(super) fn update(&mut self, heard: Heard) {
        self.usual_hosts.add(heard.hosts);
        self.usual_members.add(heard.members);
        let is_minority = self.usual_hosts.is_halved(heard.hosts) || self.usual_members.is_halved(heard.members);
        let misses_peers = is_minority || heard.has_lost_partners;
        let os_clocks_agree = heard.os_spread_ns <= TOGETHER_NS;

        self.network = match self.network {
            Network::Whole { rounds, os_clocks_agree: true } if misses_peers => {
                Network::Cut { rounds: 1, near_hold_rounds: rounds.min(CUT_ROUNDS) }
            }
            Network::Whole { .. } if misses_peers => Network::Cut { rounds: 1, near_hold_rounds: CUT_ROUNDS },
            // Stay in the cut while many partners are silent, even if `misses_peers` is false. In a large flock, a member
            // replaces its lost partners and forgets them, so the silence of the replacements may be the only remaining
            // sign of the cut.
            Network::Cut { rounds, near_hold_rounds } if misses_peers || heard.are_many_silent => {
                Network::Cut { rounds: rounds.saturating_add(1), near_hold_rounds }
            }
            Network::Whole { rounds, .. } if heard.joined => {
                Network::Whole { rounds: rounds.saturating_add(1), os_clocks_agree }
            }
            Network::Whole { .. } | Network::Cut { .. } => Network::Whole { rounds: 0, os_clocks_agree },
        };
    }

    /// The hold that applies if the reference is `distance_ns` from the flock's time.
    pub(super) fn hold(&self, distance_ns: f64) -> Option<Hold> {
        let Network::Cut { rounds, near_hold_rounds } = self.network else { return None };
        let hold_rounds = if distance_ns.abs() <= NEAR_NS { near_hold_rounds } else { CUT_ROUNDS };
        if rounds <= hold_rounds {
            Some(Hold::Cut)
        } else if distance_ns.abs() > FAR_NS && rounds <= MINORITY_ROUNDS {
            Some(Hold::Minority)
        } else {
            None
        }
    }
}

/// The usual number of hosts or members. It follows the observed count up to [`MAX_COUNTED`], rising within minutes but decaying
/// over hours or days.
#[derive(Clone, Copy, Debug, Default)]
struct UsualCount(f64);

impl UsualCount {
    fn add(&mut self, count: usize) {
        let count = count.min(MAX_COUNTED) as f64;
        self.0 = count.clamp(self.0 * (1.0 - FADING), self.0 + count / RISING_ROUNDS);
    }

    fn is_halved(self, count: usize) -> bool {
        2 * count <= self.0.round() as usize
    }
}

#[cfg(test)]
mod tests;
