//! The watermark: the timestamp up to which the buffer's output is complete.

use super::{EventBuffer, Refused, TimestampMode};
use crate::cursor::{Cursor, distance};
use crate::layout::{MAX_NODE, UNIT};
use crate::{TimeSource, Timestamp};

impl<T, S: TimeSource> EventBuffer<T, S> {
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
        if self.is_closed() && self.ring.length() == 0 {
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
            let back = self.ring.back();
            let front = self.ring.front();
            if back.ticket() != front.ticket() || back.is_sealed() {
                return Ok(front.timestamp(self.node));
            }
            let now = self.clock.now()?;
            self.check_follows(now, back.time())?;
            // This swap also proves that the buffer is still empty: a claim would have changed `back`.
            if self.ring.raise_back(back, now.without_node()) {
                self.ring.raise_front(now.without_node());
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
            self.ring.raise_front(pending.time());
            let now = self.clock.now()?;
            let bound = now.at(now.physical_us().saturating_sub(delay_us)).without_node().saturating_sub(UNIT);
            if let Some(next) = self.raise_bound(bound) {
                // No retry is needed if another thread wins the race, because its pending watermark is equally valid.
                if self.pending_watermark.swap_if(pending, next) && self.is_reached(next) {
                    self.ring.raise_front(next.time());
                }
            }
        }
        let front = self.ring.front();
        Ok((front.time() > 0).then(|| front.timestamp(MAX_NODE)))
    }

    /// Returns whether all events before the ticket of `pending` have been dequeued. A distance greater than the capacity
    /// means that the subtraction has wrapped around, so `front` has already passed that ticket.
    fn is_reached(&self, pending: Cursor) -> bool {
        let left = distance(self.ring.front().ticket(), pending.ticket());
        left == 0 || left > self.ring.capacity()
    }

    /// Raises the lower bound for later events to at least `bound`. Returns `None` if the buffer is closed.
    fn raise_bound(&self, bound: u128) -> Option<Cursor> {
        loop {
            let back = self.ring.back();
            if back.is_sealed() {
                return None;
            }
            let raised = Cursor::new(bound.max(back.time()), back.ticket());
            if raised == back || self.ring.raise_back(back, raised.time()) {
                return Some(raised);
            }
        }
    }
}
