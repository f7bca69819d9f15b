//! Derives a member's state from the history of its rounds.

use super::step::QUORUM;
use super::{Step, Tuning};

/// A member becomes degraded only after this many consecutive rounds far from a quorum. Likewise, it becomes alone only after
/// this many consecutive rounds without votes.
const LASTING_ROUNDS: u32 = 3;
/// After a joined member has been far from a quorum for this many consecutive rounds, it may jump forward to the quorum's time
/// even if its own OS clock disagrees.
const REJOIN_ROUNDS: u32 = 10;
/// The number of consecutive rounds for three changes of state:
///
/// - To become synchronised, a member must be close to the flock in each of these rounds.
/// - A member stops being synchronised if it was close in none of these rounds.
/// - A member stops being degraded if it had too few voters for a quorum in each of these rounds.
const CLOSE_ROUNDS: u32 = 10;
/// The length of the initial period in which a member adapts faster to its peers' rates. Only rounds with a measured rate count.
const SETTLING_ROUNDS: u32 = 30;

/// The state of a member. The discriminants are the codes that packets use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Default)]
#[repr(u8)]
pub enum State {
    /// No peer was heard lately.
    #[default]
    Alone = 0,
    /// The member has heard peers, but has not stayed close to them for long enough.
    Joining = 1,
    /// The clocks disagree by more than the drift limit, and the votes are too few or too divided to tell which is correct.
    Undecided = 2,
    /// The member has stayed close to the flock (by default, within a millisecond) for ten rounds. It can keep this state through
    /// a few bad rounds.
    Synchronised = 3,
    /// The member's clock disagrees with a quorum, so its timestamps follow the quorum's time instead.
    Degraded = 4,
    /// The member measures and reports, but does not correct its clock.
    Monitoring = 5,
}

impl State {
    /// Returns the state whose discriminant is `code`, or `None` if the code is unknown.
    pub fn from_code(code: u8) -> Option<Self> {
        use State::{Alone, Degraded, Joining, Monitoring, Synchronised, Undecided};
        [Alone, Joining, Undecided, Synchronised, Degraded, Monitoring].into_iter().find(|&state| state as u8 == code)
    }

    /// Returns the name that reports use for this state.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Alone => "alone",
            Self::Joining => "joining",
            Self::Undecided => "undecided",
            Self::Synchronised => "synchronised",
            Self::Degraded => "degraded",
            Self::Monitoring => "monitoring",
        }
    }
}

/// Derives the member's state from counters of rounds. All counters except `rated` count consecutive rounds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StateRule {
    state: State,
    joined: bool,
    degraded: bool,
    /// Rounds in which the votes showed that the member was within `Tuning::close_ns` of the flock.
    close: u32,
    /// Rounds that did not count as `close`, including undecided rounds and rounds without votes.
    apart: u32,
    /// Rounds in which no peer voted.
    without_votes: u32,
    /// Rounds in which too few peers voted for a quorum.
    without_quorum: u32,
    /// Rounds in which the member had joined, and was too far from a quorum's median (see [`StateRule::advance`]).
    far: u32,
    /// The total number of rounds in which at least one voter's rate was known.
    rated: u32,
}

impl StateRule {
    /// Adds a round and returns the new state.
    ///
    /// `heard` is the number of peers heard lately, with or without a vote. `limit_ns` is how far apart synchronised members may
    /// be, in nanoseconds. A member is *far* from a quorum if it is more than half of `limit_ns` from the median.
    pub fn advance(&mut self, step: &Step, heard: usize, limit_ns: f64, tuning: &Tuning) -> State {
        let run = |rounds: u32, continues: bool| if continues { rounds.saturating_add(1) } else { 0 };
        let voters = step.outside.len();
        let close = voters > 0 && !step.undecided && step.offset_ns.abs() < tuning.close_ns;
        self.close = run(self.close, close);
        self.apart = run(self.apart, !close);
        self.without_votes = run(self.without_votes, voters == 0);
        self.without_quorum = run(self.without_quorum, voters < QUORUM);
        self.rated = self.rated.saturating_add(u32::from(step.rated > 0));
        let distance_ns = step.median_ns.abs();
        if self.joined && step.quorum {
            self.far = run(self.far, distance_ns > limit_ns / 2.0);
            self.degraded = self.far >= LASTING_ROUNDS || (self.degraded && distance_ns >= limit_ns / 4.0);
        } else {
            self.far = 0;
            // Leave the degraded state after `CLOSE_ROUNDS` consecutive rounds with too few voters. There is no quorum to follow
            // any more, so the remaining members have to synchronise with each other.
            self.degraded = self.degraded && self.without_quorum < CLOSE_ROUNDS;
        }
        // Keep the synchronised state through a few bad rounds, unless the member becomes alone, undecided or degraded.
        let stays = self.state == State::Synchronised && self.apart < CLOSE_ROUNDS && self.without_votes < CLOSE_ROUNDS;
        self.state = if heard == 0 && (self.without_votes >= LASTING_ROUNDS || self.state == State::Alone) {
            State::Alone
        } else if step.undecided {
            State::Undecided
        } else if self.degraded {
            State::Degraded
        } else if self.close >= CLOSE_ROUNDS || stays {
            self.joined = true;
            State::Synchronised
        } else {
            State::Joining
        };
        self.state
    }

    /// The state after the latest round.
    pub fn state(&self) -> State {
        self.state
    }

    /// Whether the member has ever been synchronised.
    pub fn joined(&self) -> bool {
        self.joined
    }

    /// Whether the initial period, in which the member adapts faster to its peers' rates, is over.
    pub fn rate_settled(&self) -> bool {
        self.rated >= SETTLING_ROUNDS
    }

    /// Whether the member is degraded: its clock is far from a quorum. Its timestamps then follow the quorum's time instead,
    /// unless the member is only monitoring.
    pub fn degraded(&self) -> bool {
        self.degraded
    }

    /// For how many consecutive rounds the member has been far from a quorum.
    pub fn far_rounds(&self) -> u32 {
        self.far
    }

    /// Whether the member has been far from the quorum for so long that it may jump forward even if its OS clock disagrees.
    pub fn rejoining(&self) -> bool {
        self.far >= REJOIN_ROUNDS
    }
}
