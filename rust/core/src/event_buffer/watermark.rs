//! The watermark: the timestamp up to which the buffer's output is complete.

use super::{Event, EventBuffer, Refused, TimestampMode};
use crate::layout::{MAX_NODE, NODE_MASK, UNIT};
use crate::{TimeSource, Timestamp};

impl<T: Event, S: TimeSource> EventBuffer<T, S> {
    /// Returns the watermark: every event that is dequeued later has a greater timestamp. The watermark never goes back.
    ///
    /// By default, the buffer issues all timestamps. While the buffer contains events, the watermark advances to the time of the
    /// last removed event, unless the watermark is already later. If the buffer is empty, this call advances the watermark to the
    /// clock's current time, and ensures that all later events get greater timestamps.
    ///
    /// If `max_delay_us` is set, each new watermark is instead just below the clock's time minus that delay. The new watermark is
    /// *pending* until the events that were already in the buffer have been dequeued. Meanwhile, this method returns the previous
    /// watermark, or `None` if there is none.
    ///
    /// If callers supply timestamps without a `max_delay_us`, the watermark is `None`.
    ///
    /// In all these cases, the watermark becomes [`Timestamp::MAX`] once the buffer is closed and empty.
    ///
    /// # Errors
    ///
    /// [`Refused::Clock`] if the call needs a timestamp and the clock fails. Without `max_delay_us`, also [`Refused::ClockReset`]
    /// if that timestamp shows that a reset has set the clock back.
    pub fn watermark(&self) -> Result<Option<Timestamp>, Refused> {
        if self.is_closed() && self.list.length() == 0 {
            return Ok(Some(Timestamp::MAX));
        }
        match self.choose_mode(TimestampMode::Issued) {
            TimestampMode::Given => self.max_delay_us.map_or(Ok(None), |delay| self.trailing_watermark(delay)),
            TimestampMode::Issued | TimestampMode::Undecided => self.exact_watermark().map(Some),
        }
    }

    /// Returns the watermark of a buffer that issues all timestamps itself.
    fn exact_watermark(&self) -> Result<Timestamp, Refused> {
        loop {
            let back = self.list.back();
            if back.ticket() != self.list.taken() || back.is_closed() {
                let time = self.list.last_taken().without_node().max(self.clock_watermark.load());
                return Ok(Timestamp::from_u128(time).with_node(self.node));
            }
            let now = self.clock.now()?;
            self.check_follows(now, back.time)?;
            // This swap also proves that the buffer is still empty: a push would have changed `back`.
            if back.raise(now.without_node()) {
                self.raise_watermark(now.without_node());
                return Ok(now.with_node(self.node));
            }
        }
    }

    /// Returns the watermark of a buffer whose callers may supply timestamps. The time of `back` is the lower bound for new
    /// events. When the bound is raised, the buffer may still contain older events. The new bound therefore becomes the watermark
    /// only after the buffered events have been dequeued.
    fn trailing_watermark(&self, delay_us: u64) -> Result<Option<Timestamp>, Refused> {
        let pending = self.pending_watermark.load();
        if self.is_reached(pending) {
            self.raise_watermark(pending & !NODE_MASK);
            let now = self.clock.now()?;
            let bound = now.at(now.physical_us().saturating_sub(delay_us)).without_node().saturating_sub(UNIT);
            if let Some(next) = self.raise_bound(bound) {
                // No retry is needed if another thread wins the race, because its pending watermark is equally valid.
                if self.pending_watermark.swap_if(pending, next) && self.is_reached(next) {
                    self.raise_watermark(next & !NODE_MASK);
                }
            }
        }
        let time = self.clock_watermark.load();
        Ok((time > 0).then(|| Timestamp::from_u128(time).with_node(MAX_NODE)))
    }

    /// Raises the watermark to at least `time`. Every buffered event must be later than `time`.
    fn raise_watermark(&self, time: u128) {
        loop {
            let found = self.clock_watermark.load();
            if found >= time || self.clock_watermark.swap_if(found, time) {
                return;
            }
        }
    }

    /// Returns whether all events before the ticket of `pending` have been dequeued. A distance greater than the capacity
    /// means that the subtraction has wrapped around, so `front` has already passed that ticket.
    fn is_reached(&self, pending: u128) -> bool {
        let left = (pending as u64).wrapping_sub(self.list.taken()) & MAX_NODE;
        left == 0 || left > self.list.capacity()
    }

    /// Raises the lower bound for later events to at least `bound`. Returns the new pending watermark, or `None` if the buffer
    /// is closed.
    fn raise_bound(&self, bound: u128) -> Option<u128> {
        loop {
            let back = self.list.back();
            if back.is_closed() {
                return None;
            }
            if bound <= back.time || back.raise(bound) {
                return Some(bound.max(back.time) | u128::from(back.ticket() & MAX_NODE));
            }
        }
    }
}
