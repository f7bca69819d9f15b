//! The joining window: the period in which a newly started clock may skip from epoch 0 to the epoch of running services.
//!
//! The window lasts up to a minute, as long as the clock issues only *automatic* timestamps ([`Clock::now_on_the_side`]). The
//! library issues these by itself for log lines, spans, outgoing headers and packets, columns that an ORM integration fills in,
//! and messages whose own timestamp is missing or rejected. The timestamps of an event buffer are not automatic.
//!
//! Each automatic timestamp saves a copy of the clock's new state, and the window stays open only while the state matches that
//! copy. Issuing any other timestamp, even in another process that shares the state, causes a mismatch. This closes the window
//! without adding work to [`Clock::now`].

use std::sync::atomic::{AtomicU64, Ordering};

use super::Clock;
use crate::epoch_gate::JOINING_NS;
use crate::layout::LOGICAL_SHIFT;
use crate::time_source::TimeSource;
use crate::{ClockError, Timestamp, merge};

/// The value of `side_state` that marks a closed window. A real timestamp does not reach this value in practice, because its time
/// would be a day beyond `HORIZON`, the latest time that a clock accepts.
const CLOSED: u64 = u64::MAX;

pub(super) struct JoiningWindow {
    /// The time and counter of the latest automatic timestamp, or zero if there is none yet. [`CLOSED`] means that the window is
    /// known to be closed. Other values do not prove that the window is open: use [`Clock::is_joining`] to check.
    side_state: AtomicU64,
    /// The window's deadline, in monotonic time. The window can also close earlier.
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
    /// Issues an automatic timestamp, which a library creates by itself, for example for a log record. This works like
    /// [`Clock::now`], except that a newly started clock can still join the epoch of running services afterwards.
    ///
    /// # Errors
    ///
    /// As [`Clock::now`].
    #[inline(always)] // avoids copying the large result, as in `Clock::now`
    pub fn now_on_the_side(&self) -> Result<Timestamp, ClockError> {
        if self.joining.side_state.load(Ordering::Relaxed) == CLOSED { self.now() } else { self.now_while_joining() }
    }

    /// Issues an automatic timestamp, and records whether the joining window is still open.
    ///
    /// The window is checked inside the compare-and-swap loop, so the check never misses a concurrent [`Clock::now`]. Two
    /// concurrent calls of this method may close the window early. Once the window is closed, untrusted timestamps can raise the
    /// epoch only one step at a time.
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

    /// Whether the joining window is still open, given the clock's current `state`.
    pub(super) fn is_joining(&self, state: Timestamp) -> bool {
        state.epoch() == 0
            && time_and_counter(state) == self.joining.side_state.load(Ordering::Relaxed)
            && !self.was_reset.load(Ordering::Relaxed) // after a reset, `side_state` could match by chance
            && self.source.monotonic_ns() < self.joining.until_ns
    }
}

fn time_and_counter(stamp: Timestamp) -> u64 {
    (stamp.to_u128() >> LOGICAL_SHIFT) as u64
}
