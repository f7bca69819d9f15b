//! [`EventList`] is the bounded, lock-free queue in which the event buffer stores its events.
//!
//! It is a linked queue like Michael and Scott's, but its nodes stay in the list until producers reuse them:
//!
//! ```text
//!  spare              front                          back
//!    ▼                  ▼                             ▼
//!   [ ] ─▶ [ ] ─▶ [last taken] ─▶ [event] ─▶ ... ─▶ [event] ─▶ End(time, ticket)
//! ```
//!
//! - A producer takes spare nodes and fills them. One compare-and-swap then replaces the `End` with a link to them.
//! - A consumer copies the events after `front`. One compare-and-swap then moves `front`, and makes the copies its own.
//!
//! All work precedes the swap, so a stopped thread leaves nothing that others must wait for. A swap fails only if the swap of
//! another thread has succeeded.
//!
//! A node's *ticket* is the number of events up to and including that node. Tickets give the length of the list, and
//! distinguish the uses of one node.
//!
//! # Why stale reads are harmless
//!
//! A thread can be stopped while it knows a node, and that node can be reused meanwhile. Three rules make this safe without hazard
//! pointers or epochs. The comments of this module refer to them by name.
//!
//! - **The lifetime rule.** Nodes are freed only with the list, and all their fields are atomic. So any node can be read at any
//!   time.
//! - **The reuse rule.** A node is reused only after `front` has passed it. So a read is valid if `front` has still not passed
//!   the node afterwards.
//! - **The ticket rule.** A reused node gets a greater ticket. So an `End` with the expected ticket is the end of the list. An
//!   `End` keeps 47 bits of the ticket, so this holds unless a thread is stopped for 2⁴⁷ events.
//!
//! # Files
//!
//! | File | Job |
//! |---|---|
//! | [`word`] | The 128-bit word that threads swap, and its memory orderings |
//! | [`node`] | What a node stores, and how links and positions are encoded |
//! | [`supply`] | Where nodes come from, and when they are freed |
//! | [`append`] | The protocol of producers |
//! | [`take`] | The protocol of consumers |

mod append;
mod node;
mod supply;
mod take;
mod word;

use std::marker::PhantomData;

pub(crate) use append::{Chain, NoRoom};
use node::{Back, Cursor, Link, Position};
use supply::Supply;
pub(crate) use word::Word;

use crate::Event;
use crate::sync::Ordering::Relaxed;
use crate::sync::{AtomicU64, CachePadded};

pub(crate) struct EventList<T: Event> {
    producers: CachePadded<Producers<T>>,
    /// The position of the event that was taken last. Its ticket only grows.
    front: CachePadded<Cursor<T>>,
    /// The limit for the ticket of the end minus the ticket of `front`.
    capacity: u64,
    events: PhantomData<T>,
}

/// The state that every push uses. A pop does not touch its cache line.
struct Producers<T: Event> {
    /// A position that was once the end of the list. It is only a hint at which the search for the end starts.
    recent_back: Cursor<T>,
    /// A ticket that `front` has reached. It often saves loading `front`, which consumers change constantly.
    recent_front: AtomicU64,
    /// The largest number of events inside, at most the capacity. It can be too high if a consumer takes events during a push.
    high_water: AtomicU64,
    supply: Supply<T>,
}

#[allow(unsafe_code, reason = "the compiler cannot see who owns an event")]
// SAFETY: only one thread at a time can access an event: its producer, a caller of `visit`, or the consumer whose swap succeeds.
unsafe impl<T: Event + Send> Sync for EventList<T> {}

impl<T: Event> EventList<T> {
    /// Creates an empty list whose tickets start at `ticket`, or returns `None` if there is not enough memory.
    pub(crate) fn new(capacity: usize, ticket: u64) -> Option<Self> {
        // `front` occupies one node even in an empty list.
        let supply = Supply::new(capacity + 1, ticket)?;
        let start = Position { node: supply.first_node(), ticket };
        start.mark_as_end(0);
        let front = Cursor::new(start);
        let producers = Producers {
            recent_back: Cursor::new(start),
            recent_front: AtomicU64::new(ticket),
            high_water: AtomicU64::new(0),
            supply,
        };
        Some(Self {
            producers: CachePadded(producers),
            front: CachePadded(front),
            capacity: capacity as u64,
            events: PhantomData,
        })
    }

    pub(crate) const fn capacity(&self) -> u64 {
        self.capacity
    }

    pub(crate) fn high_water(&self) -> u64 {
        self.producers.high_water.load(Relaxed)
    }

    /// The ticket of `front`, which is the number of events that have been taken.
    #[inline]
    pub(crate) fn taken(&self) -> u64 {
        self.front.load().ticket
    }

    /// The number of events that were inside at one moment of the call.
    pub(crate) fn length(&self) -> u64 {
        let (taken, accepted) = self.tickets();
        accepted - taken
    }

    /// The tickets of `front` and of the end, both at one moment of the call.
    #[inline]
    pub(crate) fn tickets(&self) -> (u64, u64) {
        loop {
            let taken = self.taken();
            let accepted = self.back().ticket();
            // Without this check, a stopped thread would count all events that have passed through the list meanwhile.
            if accepted == taken || self.taken() == taken {
                return (taken, accepted);
            }
        }
    }

    /// Makes all later pushes fail.
    pub(crate) fn close(&self) {
        while !self.back().close() {}
    }

    /// Finds the end of the list.
    #[inline(always)]
    pub(crate) fn back(&self) -> Back<'_, T> {
        let recent = self.producers.recent_back.load();
        match recent.link() {
            Link::End(back) => back,
            Link::Next(_) | Link::Reused => self.search_back(recent),
        }
    }

    /// Walks from `at` to the end. The hint is outdated while a producer is between its swap and its update of the hint.
    #[cold]
    fn search_back<'a>(&'a self, mut at: Position<'a, T>) -> Back<'a, T> {
        loop {
            match at.link() {
                Link::Next(next) if !self.has_passed(at) => at = next,
                // The link of a reused node can lead to the `End` of a chain that has not been appended.
                Link::Next(_) | Link::Reused => at = self.front.load(),
                Link::End(back) => {
                    self.producers.recent_back.store(at);
                    return back;
                }
            }
        }
    }

    /// Whether `front` has passed a position. If it has not, all earlier reads of that node were valid (the reuse rule).
    #[inline]
    fn has_passed(&self, at: Position<'_, T>) -> bool {
        self.taken() > at.ticket
    }
}

impl<T: Event> Drop for EventList<T> {
    /// Drops the events. The supply then frees the nodes.
    fn drop(&mut self) {
        while self.take_one(None).is_ok() {}
    }
}
