//! The clock's rules, as pure functions that neither read the time nor keep state.
//!
//! Timestamps are ordered by epoch, then physical time, then counter, as in the distributed monotonic clock of Jon Moore (Strange
//! Loop 2015). Within an epoch, this is the hybrid logical clock of Kulkarni et al. (2014). Taking the maximum and then ticking
//! is equivalent to the four cases of their receive rule.
//!
//! A clock's state is the latest [`Timestamp`] that it issued or merged, with the clock's own node id. After a tick, the new
//! state is itself the issued timestamp, so a single compare-and-swap covers both the node id and the time.

use crate::epoch_gate::{MAX_CATCH_UP, MAX_JOINED_EPOCH};
use crate::layout::{HORIZON, UNIT};
use crate::{ClockError, EpochRefusal, Timestamp};

/// What to do with a remote timestamp beyond the drift limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum OnDrift {
    /// Refuse it with [`ClockError::Drift`].
    #[default]
    Reject,
    /// Merge the remote timestamp anyway, and count it in the statistics.
    Adopt,
    /// Do not merge the remote timestamp, but count it in the statistics. The clock still issues a timestamp, which may be less
    /// than the remote timestamp.
    Ignore,
    /// Merge the remote timestamp as if it were at the drift limit, and count it in the statistics. The result may be less than
    /// the remote timestamp.
    Clamp,
}

/// What to do with a remote timestamp that has the receiver's own node id and is greater than the receiver's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum OnCollision {
    /// Refuse it with [`ClockError::Collision`].
    #[default]
    Reject,
    /// Merge the remote timestamp anyway, and count it in the statistics. A service with a fixed node id may lose its state in a
    /// crash, and must then be able to merge its own earlier timestamps.
    Adopt,
}

/// The options by which a clock judges remote timestamps. [`crate::Config`] sets them, and [`adopt`] applies them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Policies {
    /// The drift limit: a remote timestamp may be at most this many microseconds ahead of the receiver's time. `None` means that
    /// there is no limit.
    pub max_drift_us: Option<u64>,
    /// What happens beyond that limit.
    pub on_drift: OnDrift,
    /// What happens when another clock uses this clock's node id.
    pub on_collision: OnCollision,
}

impl Default for Policies {
    /// Returns policies that refuse node id collisions, and timestamps that are more than half a second ahead.
    fn default() -> Self {
        Self { max_drift_us: Some(500_000), on_drift: OnDrift::Reject, on_collision: OnCollision::Reject }
    }
}

/// How far up a remote timestamp may raise the epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EpochGate {
    /// Any epoch is accepted, because the caller trusts the timestamp.
    Open,
    /// Epochs up to 1,440 are accepted, because this clock is unused, is in epoch 0, and was created without a starting timestamp
    /// ([`crate::Config::last`]).
    Unused,
    /// Epochs up to 15 are accepted, because this clock has just started in epoch 0 and has issued only automatic timestamps,
    /// such as the timestamps of log lines.
    Joining,
    /// Only the epoch `from + 1` is accepted, and only if `wait_us` is zero.
    Step {
        /// The clock's epoch before the merge.
        from: u16,
        /// Microseconds until the step is allowed; zero if it is allowed now.
        wait_us: u64,
    },
}

/// How a policy handled a timestamp that would be refused by default. Each variant has a statistics counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the policies above have the same names")]
pub enum PolicyApplied {
    AdoptedBeyondLimit,
    Ignored,
    Clamped,
    CollisionAdopted,
}

/// Returns the next state, given a reading of at most [`HORIZON`]. If the counter overflows, it carries into the physical time.
///
/// The usual rule takes the reading if it is ahead of the state, and otherwise increments the state. This function instead takes
/// the maximum of the reading and the incremented state. The result is the same: an increment reaches at most the start of the
/// next microsecond, so it never overtakes a reading that is ahead.
#[inline]
pub const fn tick(state: Timestamp, physical: u64) -> Timestamp {
    let (read, counted) = (state.at(physical), state.to_u128() + UNIT);
    if read.to_u128() > counted { read } else { Timestamp::from_u128(counted) }
}

/// The first and the last of `1 + more` consecutive timestamps, or `None` if they would carry into the next epoch.
pub fn run(state: Timestamp, physical: u64, more: usize) -> Option<(Timestamp, Timestamp)> {
    let first = tick(state, physical);
    let last = Timestamp::from_u128(first.to_u128().checked_add(more as u128 * UNIT)?);
    (last.epoch() == state.epoch()).then_some((first, last))
}

/// Returns `reference` (the receiver's time) plus the drift limit, but at most [`HORIZON`]. Without a drift limit, returns
/// [`HORIZON`]. All times are in microseconds.
#[inline]
pub const fn latest_accepted(reference: u64, policies: &Policies) -> u64 {
    let latest = match policies.max_drift_us {
        Some(limit) => reference.saturating_add(limit),
        None => HORIZON,
    };
    if latest < HORIZON { latest } else { HORIZON }
}

/// The fast path of [`adopt`]. It handles a timestamp that is in the same epoch, is not later than `latest` (see
/// [`latest_accepted`]), and causes no node collision. Returns `None` for any other timestamp.
#[inline]
pub const fn adopt_common(state: Timestamp, remote: Timestamp, latest: u64) -> Option<Timestamp> {
    if remote.epoch() != state.epoch() || remote.physical_us() > latest {
        None
    } else if remote.without_node() <= state.without_node() {
        Some(state)
    } else if remote.node() != state.node() {
        Some(remote.with_node(state.node()))
    } else {
        None
    }
}

/// Merges `remote` into `state`, without ticking. The result is their maximum, unless the drift policy ignores or clamps
/// `remote`. It keeps the node id of `state`.
///
/// `reference` is the receiver's time in microseconds, at most [`HORIZON`]. `gate` is called only if the remote epoch is higher.
///
/// # Errors
///
/// [`ClockError::Drift`], [`ClockError::Epoch`] or [`ClockError::Collision`], checked in that order. A timestamp of a lower
/// epoch is never an error, because its sender learns the newer epoch from the reply.
pub fn adopt(
    state: Timestamp,
    remote: Timestamp,
    reference: u64,
    policies: &Policies,
    gate: impl FnOnce() -> EpochGate,
) -> Result<(Timestamp, Option<PolicyApplied>), ClockError> {
    let latest = latest_accepted(reference, policies);
    if let Some(adopted) = adopt_common(state, remote, latest) {
        return Ok((adopted, None));
    }
    if remote.epoch() < state.epoch() {
        return Ok((state, None));
    }
    let mut merged = remote;
    let mut applied = None;
    if remote.physical_us() > latest {
        let on_drift = if remote.physical_us() > HORIZON { OnDrift::Reject } else { policies.on_drift };
        match on_drift {
            OnDrift::Reject => {
                return Err(ClockError::Drift {
                    remote,
                    offset_us: remote.physical_us() as i64 - reference as i64,
                    limit_us: latest as i64 - reference as i64,
                });
            }
            OnDrift::Ignore => return Ok((state, Some(PolicyApplied::Ignored))),
            OnDrift::Clamp => {
                merged = Timestamp::from_parts(latest, 0, remote.node(), remote.epoch());
                applied = Some(PolicyApplied::Clamped);
            }
            OnDrift::Adopt => applied = Some(PolicyApplied::AdoptedBeyondLimit),
        }
    }
    if remote.epoch() > state.epoch() {
        pass(gate(), remote)?;
    }
    if merged.without_node() <= state.without_node() {
        return Ok((state, applied)); // Ignore the node ids, because the next tick exceeds both timestamps anyway.
    }
    if remote.node() == state.node() {
        if policies.on_collision == OnCollision::Reject {
            return Err(ClockError::Collision { remote, last: state });
        }
        applied = Some(PolicyApplied::CollisionAdopted);
    }
    Ok((merged.with_node(state.node()), applied))
}

fn pass(gate: EpochGate, remote: Timestamp) -> Result<(), ClockError> {
    let proposed = remote.epoch();
    let (from, wait_us) = match gate {
        EpochGate::Open => return Ok(()),
        EpochGate::Joining if proposed <= MAX_JOINED_EPOCH => return Ok(()),
        EpochGate::Unused if proposed <= MAX_CATCH_UP => return Ok(()),
        EpochGate::Joining | EpochGate::Unused => (0, 0),
        EpochGate::Step { from, wait_us } => (from, wait_us),
    };
    let why = match (proposed - from, wait_us) {
        (1, 0) => return Ok(()),
        (1, _) => EpochRefusal::TooSoon { wait_us },
        _ => EpochRefusal::Jump,
    };
    Err(ClockError::Epoch { remote: Some(remote), epoch: from, proposed: proposed.into(), why })
}
