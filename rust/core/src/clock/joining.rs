//! The window in which a clock that has just started may join the epoch of running services.
//!
//! Only timestamps that the library issues on the side keep the window open, by recording the state that they lead to. Any other
//! call changes the state without a record. That closes the window at no cost for [`Clock::now`], also from another process.
//!
//! Timestamps on the side are those of log lines, spans, outgoing headers and packets, columns that an ORM integration fills in,
//! and messages whose own timestamp is missing or rejected. The timestamps of an event buffer are not among them.

use std::sync::atomic::{AtomicU64, Ordering};

use super::Clock;
use crate::epoch_gate::JOINING_NS;
use crate::layout::LOGICAL_SHIFT;
use crate::time_source::TimeSource;
use crate::{ClockError, Timestamp, merge};

/// No state has this time and counter, because they lie beyond the horizon.
const CLOSED: u64 = u64::MAX;

pub(super) struct JoiningWindow {
    /// The time and counter of the latest timestamp on the side, zero before the first, or [`CLOSED`].
    side_state: AtomicU64,
    /// The monotonic time at which the window closes at the latest.
    until_ns: u64,
}

impl JoiningWindow {
    pub(super) fn new(is_open: bool, now_ns: u64) -> Self {
        Self {
            side_state: AtomicU64::new(if is_open { 0 } else { CLOSED }),
            until_ns: now_ns.saturating_add(JOINING_NS),
        }
    }
}

impl<S: TimeSource> Clock<S> {
    /// [`Clock::now`] for the timestamps that a library issues by itself, such as those of log records. Unlike `now`, it leaves a
    /// clock that has just started free to join the epoch of running services.
    ///
    /// # Errors
    ///
    /// As [`Clock::now`].
    #[inline(always)] // as `now`
    pub fn now_on_the_side(&self) -> Result<Timestamp, ClockError> {
        if self.joining.side_state.load(Ordering::Relaxed) == CLOSED { self.now() } else { self.now_while_joining() }
    }

    /// The state is judged within the swap, so a concurrent `now` is never overlooked. Two concurrent calls of this method may close
    /// the window early; the clock then has to catch up.
    #[cold]
    fn now_while_joining(&self) -> Result<Timestamp, ClockError> {
        let mut physical = self.read_physical()?;
        let mut is_joining = false;
        let issued = self.issue(&mut physical, |state, physical| {
            is_joining = self.is_joining(state);
            Ok(merge::tick(state, physical))
        })?;
        self.joining.side_state.store(if is_joining { time_and_counter(issued) } else { CLOSED }, Ordering::Relaxed);
        self.count_carry(issued, physical);
        Ok(issued)
    }

    /// Whether the clock is in its first minute, and only [`Clock::now_on_the_side`] has changed its state.
    pub(super) fn is_joining(&self, state: Timestamp) -> bool {
        state.epoch() == 0
            && time_and_counter(state) == self.joining.side_state.load(Ordering::Relaxed)
            && !self.was_reset.load(Ordering::Relaxed) // the states may then be equal by chance
            && self.source.monotonic_ns() < self.joining.until_ns
    }
}

fn time_and_counter(stamp: Timestamp) -> u64 {
    (stamp.to_u128() >> LOGICAL_SHIFT) as u64
}
