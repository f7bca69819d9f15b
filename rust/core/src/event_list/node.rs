//! The nodes of the list, and the words that point to them.
//!
//! | Word | Fields, from the highest bit |
//! |---|---|
//! | A link to the next node | zero (64 bits), address (64 bits) |
//! | An `End`, which is the link of the last node | time (80 bits), ticket (47 bits), [`END`] |
//! | A [`Cursor`] | ticket (64 bits), address (64 bits), whose lowest bit is [`PINNED`] |
//!
//! Addresses are even, so their lowest bit is free for a flag. Links and cursors must point only to nodes of their own list.
#![allow(unsafe_code, reason = "the addresses of nodes are stored in words")]

use std::ptr;

use super::Word;
use crate::layout::{NODE_MASK, UNIT};
use crate::sync::Ordering::{Acquire, Release};
use crate::sync::{AtomicU64, snooze};
use crate::{Event, Timestamp};

/// The flag that distinguishes an `End` from the address of a node.
const END: u128 = 1;
/// The flag of a cursor that must not move.
const PINNED: u128 = 1;
/// The time in the `End` of a closed list.
const CLOSED: u128 = !NODE_MASK;

/// The storage for one event, 48 bytes.
///
/// Its fields are stored with `Release` and loaded with `Acquire`. A stale reader that sees a value of the node's next use
/// therefore also sees that `front` has passed the node, as the reuse rule requires.
pub(super) struct Node<T> {
    /// The address of the next node, or an `End`. It is never zero, so a stale reader can always follow it.
    link: Word<T>,
    /// The result of [`Event::into_word`].
    event: AtomicU64,
    /// The address of the last node of this node's batch, or zero in that last node. Only the last node stores a timestamp, so a
    /// batch that loses a race gets new timestamps in constant time.
    last: AtomicU64,
    /// The lower half of the timestamp. If `last` is set, this is the distance to that node instead.
    low: AtomicU64,
    /// The upper half of the timestamp.
    high: AtomicU64,
}

impl<T: Event> Node<T> {
    pub(super) fn new() -> Self {
        Self {
            link: Word::new(END),
            event: AtomicU64::new(0),
            last: AtomicU64::new(0),
            low: AtomicU64::new(0),
            high: AtomicU64::new(0),
        }
    }

    /// # Safety
    ///
    /// `address` must be that of a node whose list lives for `'a`. The lifetime rule then keeps the node readable.
    #[inline(always)]
    unsafe fn at<'a>(address: u64) -> &'a Self {
        // SAFETY: the caller guarantees this.
        unsafe { &*ptr::with_exposed_provenance(address as usize) }
    }

    #[inline(always)]
    pub(super) fn address(&self) -> u64 {
        ptr::from_ref(self).expose_provenance() as u64
    }

    /// Returns the next node, or the bits of this node's `End`.
    #[inline(always)]
    fn follow(&self) -> Result<&Self, u128> {
        let link = self.link.load();
        if link & END != 0 {
            return Err(link);
        }
        // SAFETY: a link without the flag is the address of a node of the same list.
        Ok(unsafe { Self::at(link as u64) })
    }

    #[inline(always)]
    pub(super) fn next(&self) -> Option<&Self> {
        self.follow().ok()
    }

    /// Links a node that the caller has taken from the supply.
    #[inline(always)]
    pub(super) fn set_next(&self, next: &Self) {
        self.link.store(next.address().into());
    }

    /// Stores an event that is `distance` nodes before the `last` node of its batch.
    #[inline(always)]
    pub(super) fn fill(&self, event: T, last: &Self, distance: u64) {
        self.event.store(event.into_word(), Release);
        self.last.store(last.address(), Release);
        self.low.store(distance, Release);
    }

    /// Stores a single event, or the last event of a batch.
    #[inline(always)]
    pub(super) fn fill_last(&self, event: T) {
        self.event.store(event.into_word(), Release);
        self.last.store(0, Release);
    }

    /// Sets the timestamp of a batch's last node. The other nodes of the batch count back from it.
    #[inline(always)]
    pub(super) fn set_timestamp(&self, timestamp: Timestamp) {
        let bits = timestamp.to_u128();
        self.low.store(bits as u64, Release);
        self.high.store((bits >> 64) as u64, Release);
    }

    /// Copies the event's word. The result is meaningless if the node has been reused.
    #[inline(always)]
    pub(super) fn event(&self) -> u64 {
        self.event.load(Acquire)
    }

    /// Copies the event's timestamp. The result is meaningless if the node has been reused.
    ///
    /// `front` passes the last node of a batch after the other nodes, so that node is valid for as long as this node is.
    #[inline(always)]
    pub(super) fn timestamp(&self) -> Timestamp {
        let (last, distance) = match self.last.load(Acquire) {
            0 => (self, 0),
            // SAFETY: `fill` has stored the address of a node of the same list.
            address => (unsafe { Self::at(address) }, self.low.load(Acquire)),
        };
        let low = u128::from(last.low.load(Acquire));
        let high = u128::from(last.high.load(Acquire));
        // Only a meaningless result can wrap.
        Timestamp::from_u128((high << 64 | low).wrapping_sub(u128::from(distance) * UNIT))
    }
}

/// One use of a node.
pub(super) struct Position<'a, T> {
    pub(super) node: &'a Node<T>,
    pub(super) ticket: u64,
}

// Deriving these traits would require `T: Copy`.
impl<T> Copy for Position<'_, T> {}

impl<T> Clone for Position<'_, T> {
    fn clone(&self) -> Self {
        *self
    }
}

/// What follows a position.
pub(super) enum Link<'a, T> {
    /// The next position, provided that the node has not been reused. The caller must check that (the reuse rule).
    Next(Position<'a, T>),
    /// The position is the end of the list. This needs no further check (the ticket rule).
    End(Back<'a, T>),
    /// The node has the `End` of a later use.
    Reused,
}

impl<'a, T: Event> Position<'a, T> {
    #[inline(always)]
    pub(super) fn link(self) -> Link<'a, T> {
        match self.node.follow() {
            Ok(node) => Link::Next(Position { node, ticket: self.ticket + 1 }),
            Err(end) if end & NODE_MASK == self.end(0) => Link::End(Back { at: self, time: end & !NODE_MASK }),
            Err(_) => Link::Reused,
        }
    }

    /// Gives a node that is not yet in the list its `End`.
    #[inline(always)]
    pub(super) fn mark_as_end(self, time: u128) {
        self.node.link.store(self.end(time));
    }

    /// Encodes the `End` of this position. `time` is a timestamp without a node id, whose bits hold the ticket and the flag.
    #[inline(always)]
    fn end(self, time: u128) -> u128 {
        time | (u128::from(self.ticket << 1) & NODE_MASK) | END
    }

    /// Encodes this position for a cursor.
    #[inline(always)]
    fn bits(self) -> u128 {
        u128::from(self.ticket) << 64 | u128::from(self.node.address())
    }
}

/// The end of the list at one moment.
///
/// Pushes, watermarks and `close` all swap the same `End`, which puts them into one order. Each of these swaps fails, and returns
/// false, if the `End` has changed since that moment.
pub(crate) struct Back<'a, T> {
    at: Position<'a, T>,
    /// The lower bound for the times of new events.
    pub(crate) time: u128,
}

impl<T: Event> Back<'_, T> {
    /// The number of events that have been appended.
    pub(crate) const fn ticket(&self) -> u64 {
        self.at.ticket
    }

    pub(crate) const fn is_closed(&self) -> bool {
        self.time == CLOSED
    }

    /// Whether no event has been appended since.
    #[inline(always)]
    pub(super) fn is_still_last(&self) -> bool {
        matches!(self.at.link(), Link::End(_))
    }

    /// Raises the lower bound to `time`.
    pub(crate) fn raise(&self, time: u128) -> bool {
        self.replace(self.at.end(time))
    }

    pub(super) fn close(&self) -> bool {
        self.raise(CLOSED)
    }

    /// Appends `first` and the nodes that follow it.
    #[inline(always)]
    pub(super) fn link_to(&self, first: &Node<T>) -> bool {
        self.replace(first.address().into())
    }

    #[inline(always)]
    fn replace(&self, link: u128) -> bool {
        self.at.node.link.swap_if(self.at.end(self.time), link)
    }
}

/// A position that threads share. A swap compares the ticket too, so a reused node cannot deceive it (the ABA problem).
pub(super) struct Cursor<T>(Word<T>);

impl<T: Event> Cursor<T> {
    pub(super) fn new(at: Position<'_, T>) -> Self {
        Self(Word::new(at.bits()))
    }

    #[inline(always)]
    pub(super) fn load(&self) -> Position<'_, T> {
        self.decode(self.0.load() & !PINNED)
    }

    /// Like `load`, but waits while the cursor is pinned. This is the only place where a thread waits for another thread.
    #[inline(always)]
    pub(super) fn load_unpinned(&self) -> Position<'_, T> {
        let mut turns = 0;
        loop {
            let bits = self.0.load();
            if bits & PINNED == 0 {
                return self.decode(bits);
            }
            snooze(&mut turns);
        }
    }

    #[inline(always)]
    pub(super) fn store(&self, at: Position<'_, T>) {
        self.0.store(at.bits());
    }

    /// Moves the cursor if it is at `from` and not pinned. Returns whether it did.
    #[inline(always)]
    pub(super) fn move_if(&self, from: Position<'_, T>, to: Position<'_, T>) -> bool {
        self.0.swap_if(from.bits(), to.bits())
    }

    /// Keeps the cursor from moving until the result is dropped.
    pub(super) fn pin(&self) -> Pinned<'_, T> {
        loop {
            let at = self.load_unpinned();
            if self.0.swap_if(at.bits(), at.bits() | PINNED) {
                return Pinned { cursor: self, at };
            }
        }
    }

    #[inline(always)]
    #[allow(clippy::unused_self, reason = "the result borrows the list through this cursor")]
    fn decode(&self, bits: u128) -> Position<'_, T> {
        // SAFETY: a cursor is part of the list whose positions it stores.
        Position { node: unsafe { Node::at(bits as u64) }, ticket: (bits >> 64) as u64 }
    }
}

/// A cursor that cannot move.
pub(super) struct Pinned<'a, T: Event> {
    cursor: &'a Cursor<T>,
    pub(super) at: Position<'a, T>,
}

impl<T: Event> Drop for Pinned<'_, T> {
    fn drop(&mut self) {
        let was_pinned = self.cursor.0.swap_if(self.at.bits() | PINNED, self.at.bits());
        debug_assert!(was_pinned, "no other thread changes a pinned cursor");
    }
}
