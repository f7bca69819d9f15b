//! Explicit changes of a clock's epoch or node id (`advance_epoch` and `reset`), and the handling of forks.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;

use super::Clock;
use crate::counters::count;
use crate::layout::MAX_EPOCH;
use crate::sync::{Ordering, try_lock};
use crate::time_source::TimeSource;
use crate::{ClockError, EpochCause, EpochChange, EpochRefusal, Timestamp, fork, merge};

impl<S: TimeSource> Clock<S> {
    /// Starts the next epoch at the source's current time. Operators use this to recover from a timestamp in the far future.
    ///
    /// # Errors
    ///
    /// The errors of [`Clock::now`]. Also [`EpochRefusal::Top`] if the clock is in the last epoch, and
    /// [`EpochRefusal::NeedsForce`] if `force` is false.
    pub fn advance_epoch(&self, reason: &str, force: bool) -> Result<Timestamp, ClockError> {
        let mut physical = self.read_fresh_physical()?;
        let issued = self.issue(&mut physical, |state, physical| {
            let epoch = state.epoch();
            let refuse = |why| ClockError::Epoch { remote: None, epoch, proposed: u32::from(epoch) + 1, why };
            if epoch == MAX_EPOCH {
                return Err(refuse(EpochRefusal::Top));
            }
            if !force {
                return Err(refuse(EpochRefusal::NeedsForce));
            }
            let change = EpochChange { from: epoch, to: epoch + 1, cause: EpochCause::Advance, node: state.node() };
            self.state.causes().record(change);
            Ok(merge::tick(Timestamp::from_parts(physical, 0, state.node(), epoch + 1), physical))
        })?;
        count(&self.counters.epochs_advanced);
        self.reasons.change(|reasons| reasons.advance = Some(reason.to_owned()));
        Ok(issued)
    }

    /// Restarts the clock at the source's current time, with a new node id. Use it after the clock has issued timestamps with a
    /// wrong time. New timestamps may be smaller than the timestamps issued before the reset.
    ///
    /// # Errors
    ///
    /// [`ClockError::Source`] if the source cannot be read; [`ClockError::Shared`] if the clock was created with
    /// [`Clock::sharing`].
    pub fn reset(&self, reason: &str) -> Result<Timestamp, ClockError> {
        if self.state.shared().is_some() {
            return Err(ClockError::Shared { node: self.latest().node() });
        }
        let wall_us = self.source.fresh_wall_us()?;
        // No error is returned from here on. The node id must be generated after the source is read, because a source written in
        // Python may fork. Parent and child would otherwise get the same id.
        self.fixed_node.store(false, Ordering::Relaxed);
        if self.is_copied() {
            self.become_child();
        }
        self.was_reset.store(true, Ordering::Relaxed);
        let node = (self.fresh_node)();
        let issued = self.issue(&mut self.to_physical(wall_us), |state, physical| {
            Ok(merge::tick(Timestamp::from_parts(physical, 0, node, state.epoch()), physical))
        })?;
        count(&self.counters.resets);
        self.refused_nodes.clear();
        self.reasons.change(|reasons| reasons.reset = Some(reason.to_owned()));
        Ok(issued)
    }

    /// Returns the node id. A forked child first generates a new id, unless the id is fixed or the state is shared.
    pub fn node(&self) -> u64 {
        if self.is_copied() && !self.fixed_node.load(Ordering::Relaxed) && self.state.shared().is_none() {
            self.become_child();
        }
        self.latest().node()
    }

    #[inline]
    pub(super) fn is_copied(&self) -> bool {
        self.generation.load(Ordering::Relaxed) != fork::generation()
    }

    /// Prepares the clock on its first use after a fork. Fails if the node id is fixed.
    #[cold]
    pub(super) fn enter_child(&self) -> Result<(), ClockError> {
        if self.fixed_node.load(Ordering::Relaxed) {
            return Err(ClockError::Forked { node: self.latest().node() });
        }
        if let Some(place) = self.state.shared() {
            place.enter_child();
        }
        self.become_child();
        Ok(())
    }

    /// Gives the clock a new node id in a forked child. Concurrent calls are safe, because each generates its own random id. A
    /// shared state keeps its node id, because parent and child share the state like any other two processes.
    fn become_child(&self) {
        if self.state.shared().is_none() {
            let node = (self.fresh_node)();
            let renamed = self.state.advance(|state| Ok::<_, ClockError>(state.with_node(node)));
            debug_assert!(renamed.is_ok(), "a change of the node is never refused");
        }
        self.generation.store(fork::generation(), Ordering::Relaxed);
        count(&self.counters.forks);
        self.source.entered_child();
    }
}

/// The maximum number of attempts to acquire an inherited lock in a forked child. The limit is needed because the lock's holder
/// may not exist in the child. A holder that does exist normally releases the lock long before the last attempt.
const TRIES: usize = 100;

/// The reasons that were passed to the latest successful calls of `reset` and `advance_epoch`.
#[derive(Clone, Debug, Default)]
pub(super) struct Reasons {
    pub(super) reset: Option<String>,
    pub(super) advance: Option<String>,
}

/// [`Reasons`] behind a lock.
///
/// If the process forks while another thread holds the lock, the lock is never released in the child. In that child, `get`
/// returns empty reasons and `change` does nothing.
#[derive(Debug)]
pub(super) struct LockedReasons {
    /// The fork generation in which the lock was created. In a forked child, the thread that holds the lock may not exist.
    generation: u32,
    reasons: Mutex<Reasons>,
}

impl LockedReasons {
    pub(super) fn new() -> Self {
        Self { generation: fork::generation(), reasons: Mutex::default() }
    }

    fn change(&self, change: impl FnOnce(&mut Reasons)) {
        if let Some(mut reasons) = self.lock() {
            change(&mut reasons);
        }
    }

    pub(super) fn get(&self) -> Reasons {
        self.lock().as_deref().cloned().unwrap_or_default()
    }

    /// Acquires the lock. If the lock was inherited through a fork, its holder may not exist in this process, so this returns
    /// `None` after [`TRIES`] failed attempts.
    fn lock(&self) -> Option<MutexGuard<'_, Reasons>> {
        if self.generation == fork::generation() {
            return Some(self.reasons.lock().unwrap_or_else(PoisonError::into_inner));
        }
        (0..TRIES).find_map(|_| {
            thread::yield_now();
            try_lock(&self.reasons)
        })
    }
}

#[cfg(all(test, not(loom)))]
mod tests {
    use super::*;

    /// A forked child inherits its parent's `Reasons`. If the lock was held during the fork, the child reads empty reasons
    /// instead of blocking.
    #[test]
    fn a_child_does_not_wait_for_a_lock_that_its_parent_held() {
        let mut locked = LockedReasons::new();
        let reset = |locked: &LockedReasons, reason: &str| locked.change(|reasons| reasons.reset = Some(reason.into()));
        reset(&locked, "first");
        locked.change(|reasons| reasons.advance = Some("drill".into()));
        // Simulate a lock that was inherited through a fork.
        locked.generation = locked.generation.wrapping_sub(1);
        reset(&locked, "second");
        let Reasons { reset: known, advance } = locked.get();
        assert_eq!((known.as_deref(), advance.as_deref()), (Some("second"), Some("drill")));
        let held = locked.reasons.lock();
        reset(&locked, "third");
        assert!(locked.get().reset.is_none());
        drop(held);
        assert_eq!(locked.get().reset.as_deref(), Some("second"));
    }
}
