//! Merging the timestamps of other clocks.

use super::Clock;
use crate::counters::count;
use crate::epoch_gate::{CATCH_UP_AGE_US, MAX_CATCH_UP};
use crate::layout::MAX_BATCH;
use crate::merge::{self, EpochGate, OnDrift, Policies};
use crate::shared_state::Stopped;
use crate::time_source::TimeSource;
use crate::{ClockError, EpochCause, EpochChange, EpochRefusal, Timestamp};

/// Signals that the fast path, [`merge::adopt_common`], cannot handle a timestamp.
struct Uncommon;

impl<S: TimeSource> Clock<S> {
    /// Merges `remote`, and issues the timestamp of the receive event.
    ///
    /// If `on_drift` is given, it overrides the clock's drift policy for this call. If `trusted` is true, the clock accepts any
    /// epoch from `remote`.
    ///
    /// # Errors
    ///
    /// The errors of [`Clock::now`] and [`merge::adopt`]. A call that fails merges nothing and issues no timestamp.
    #[inline(always)] // saves 8 ns of a 68 ns call, because the large `Result` need not be copied
    pub fn update(&self, remote: Timestamp, on_drift: Option<OnDrift>, trusted: bool) -> Result<Timestamp, ClockError> {
        let physical = self.read_physical()?;
        let latest = merge::latest_accepted(physical, &self.policies());
        let common = self.state.advance(|state| {
            let adopted = merge::adopt_common(state, remote, latest).ok_or(Uncommon)?;
            Ok(merge::tick(adopted, physical))
        });
        match common {
            Ok(issued) => {
                self.count_carry(issued, physical);
                Ok(issued)
            }
            Err(Stopped::Refused(Uncommon) | Stopped::BeyondLease(_)) => {
                self.receive(&[remote], physical, on_drift, trusted)
            }
        }
    }

    /// Merges a batch of timestamps, and issues one new timestamp.
    ///
    /// Timestamps after the first [`MAX_BATCH`] are ignored. If one timestamp is refused, nothing is merged.
    ///
    /// # Errors
    ///
    /// As [`Clock::update`], for the first refused timestamp. The limit on epoch steps applies to the batch as a whole.
    pub fn update_many(
        &self,
        remotes: &[Timestamp],
        on_drift: Option<OnDrift>,
        trusted: bool,
    ) -> Result<Timestamp, ClockError> {
        let physical = self.read_physical()?;
        self.receive(&remotes[..remotes.len().min(MAX_BATCH)], physical, on_drift, trusted)
    }

    /// Begins `epoch` after a flock's joint step back. Unlike [`Clock::advance_epoch`], this is idempotent: a clock that has
    /// already reached `epoch` stays in its epoch.
    ///
    /// # Errors
    ///
    /// As [`Clock::now`].
    #[cold]
    pub fn begin_epoch(&self, epoch: u16) -> Result<(), ClockError> {
        let mut physical = self.read_physical()?;
        let mut raised = false;
        self.issue(&mut physical, |state, physical| {
            raised = epoch > state.epoch();
            if !raised {
                return Ok(merge::tick(state, physical));
            }
            let change =
                EpochChange { from: state.epoch(), to: epoch, cause: EpochCause::JointStep, node: state.node() };
            self.state.causes().record(change);
            Ok(merge::tick(Timestamp::from_parts(0, 0, state.node(), epoch), physical))
        })?;
        if raised {
            count(&self.counters.epochs_adopted);
        }
        Ok(())
    }

    /// Moves the clock one epoch closer to `refused`, a timestamp that was refused for being several epochs ahead. Does nothing
    /// if the previous epoch step was too recent. The timestamp is ignored unless it is from another node, at most 1,440 epochs
    /// ahead, and at most a day old.
    ///
    /// Catching up gives the sender no extra power: the sender could cause the same step with a timestamp of the next epoch.
    ///
    /// # Errors
    ///
    /// As [`Clock::update`].
    #[cold]
    pub fn catch_up(&self, refused: Timestamp) -> Result<(), ClockError> {
        let state = self.latest();
        let behind = refused.epoch().saturating_sub(state.epoch());
        let must_wait = matches!(self.gate(state, false), EpochGate::Step { wait_us: 1.., .. });
        if !(2..=MAX_CATCH_UP).contains(&behind) || refused.node() == state.node() || must_wait {
            return Ok(());
        }
        let physical = self.read_physical()?;
        if refused.physical_us() + CATCH_UP_AGE_US < physical {
            return Ok(());
        }
        let next = Timestamp::from_parts(0, 0, refused.node(), state.epoch() + 1);
        self.receive(&[next], physical, None, false).map(drop)
    }

    /// Returns the drift limit in effect, in microseconds. A flock may lower or raise the configured limit.
    #[inline]
    pub fn max_drift_us(&self) -> Option<u64> {
        self.source.max_drift_us(self.policies.max_drift_us)
    }

    #[inline]
    fn policies(&self) -> Policies {
        Policies { max_drift_us: self.max_drift_us(), ..self.policies }
    }

    /// The slow path of a merge, which applies the drift, epoch and collision rules to each timestamp, and then ticks once.
    #[cold]
    fn receive(
        &self,
        remotes: &[Timestamp],
        mut physical: u64,
        on_drift: Option<OnDrift>,
        trusted: bool,
    ) -> Result<Timestamp, ClockError> {
        // A timestamp may only seem too far ahead, because the source has not noticed a step or a suspend yet.
        let latest = merge::latest_accepted(physical, &self.policies());
        if self.source.is_cached() && remotes.iter().any(|remote| remote.physical_us() > latest) {
            physical = self.read_fresh_physical()?;
        }
        let policies = Policies { on_drift: on_drift.unwrap_or(self.policies.on_drift), ..self.policies() };
        let mut applied = Vec::new();
        let mut raised = false;
        let issued = self.issue(&mut physical, |state, physical| {
            applied.clear();
            let mut adopted = state;
            let mut sender = state.node();
            for &remote in remotes {
                let (next, policy) = merge::adopt(adopted, remote, physical, &policies, || self.gate(state, trusted))?;
                if next.epoch() > adopted.epoch() {
                    sender = remote.node();
                }
                adopted = next;
                applied.extend(policy);
            }
            raised = adopted.epoch() > state.epoch();
            if raised && !trusted && !self.is_unused(state) {
                let taken = self.state.steps().take(state.epoch(), adopted.epoch(), self.source.monotonic_ns());
                taken.map_err(|wait_us| ClockError::Epoch {
                    remote: remotes.iter().copied().max(),
                    epoch: state.epoch(),
                    proposed: adopted.epoch().into(),
                    why: EpochRefusal::TooSoon { wait_us },
                })?;
            }
            if raised {
                let cause = EpochCause::Timestamp;
                self.state.causes().record(EpochChange {
                    from: state.epoch(),
                    to: adopted.epoch(),
                    cause,
                    node: sender,
                });
            }
            Ok(merge::tick(adopted, physical))
        });
        let issued = issued.inspect_err(|refusal| self.record(refusal))?;
        self.count_carry(issued, physical);
        for policy in applied {
            self.counters.applied(policy);
        }
        if raised {
            count(&self.counters.epochs_adopted);
        }
        Ok(issued)
    }

    /// Returns whether the clock has issued no timestamp, is in epoch 0, and was configured without `last`.
    fn is_unused(&self, state: Timestamp) -> bool {
        self.loaded.is_none() && state.without_node() == 0
    }

    fn gate(&self, state: Timestamp, trusted: bool) -> EpochGate {
        if trusted {
            return EpochGate::Open;
        }
        if self.is_unused(state) {
            return EpochGate::Unused;
        }
        if self.is_joining(state) {
            return EpochGate::Joining;
        }
        let wait_us = self.state.steps().wait_us(state.epoch().wrapping_add(1), self.source.monotonic_ns());
        EpochGate::Step { from: state.epoch(), wait_us }
    }

    /// Updates the statistics if the error is the refusal of a remote timestamp. Other errors are not counted.
    #[cold]
    fn record(&self, refusal: &ClockError) {
        match refusal {
            ClockError::Drift { remote, .. } => {
                count(&self.counters.refused_drift);
                self.refused_nodes.add(remote.node(), self.source.monotonic_ns());
            }
            ClockError::Epoch { .. } => count(&self.counters.refused_epoch),
            ClockError::Collision { .. } => count(&self.counters.refused_collision),
            _ => {}
        }
    }
}
