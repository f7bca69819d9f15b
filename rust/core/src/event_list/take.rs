//! The protocol of consumers: copy events, and then move `front` past them.
//!
//! The copy must come first, because producers may reuse a node as soon as `front` has passed it. Until the swap succeeds, a copy
//! is only a number, which may be meaningless.
#![allow(unsafe_code, reason = "events are stored as words")]

use std::collections::VecDeque;
use std::mem::ManuallyDrop;

use super::EventList;
use super::node::Link;
use crate::{Empty, Event, OutOfMemory, Timestamp};

impl<T: Event> EventList<T> {
    /// Takes the oldest event. If `only_at` is given, the ticket of `front` must equal it.
    #[inline(always)]
    pub(crate) fn take_one(&self, only_at: Option<u64>) -> Result<(Timestamp, T), Empty> {
        loop {
            let front = self.front.load_unpinned();
            if only_at.is_some_and(|ticket| ticket != front.ticket) {
                return Err(Empty::Nothing);
            }
            let next = match front.link() {
                Link::Next(next) => next,
                // `front` cannot pass the end, so the list was empty when the link was loaded.
                Link::End(back) if back.is_closed() => return Err(Empty::Closed),
                Link::End(_) => return Err(Empty::Nothing),
                Link::Reused => continue,
            };
            let timestamp = next.node.timestamp();
            let word = next.node.event();
            if self.front.move_if(front, next) {
                // SAFETY: the swap shows that the copy is valid (the reuse rule), and only one thread can make this swap.
                return Ok((timestamp, unsafe { T::from_word(word) }));
            }
        }
    }

    /// Takes up to `most` events in one swap. Beforehand, `prepare` receives an upper bound for their number, and may cancel.
    ///
    /// After a lost race, the copies of the remaining events are kept. Otherwise a long drain could lose every race.
    pub(crate) fn take(
        &self,
        most: usize,
        mut prepare: impl FnMut(usize) -> Result<(), OutOfMemory>,
    ) -> Result<Vec<(Timestamp, T)>, OutOfMemory> {
        let most = most.min(self.capacity as usize);
        // The copies are consecutive events, of which the newest is at `last`.
        let mut copies = VecDeque::new();
        let mut last = self.front.load();
        let mut prepared = 0;
        'attempt: loop {
            // Forget the events that other threads have taken. The reuse rule shows that the remaining copies are valid.
            let front = self.front.load_unpinned();
            if last.ticket < front.ticket {
                last = front;
            }
            let remaining = (last.ticket - front.ticket) as usize;
            copies.drain(..copies.len() - remaining);

            while copies.len() < most {
                match last.link() {
                    Link::Next(next) if !self.has_passed(last) => last = next,
                    // The link of a reused node would give `last` a wrong ticket, and later attempts would trust that ticket.
                    Link::Next(_) | Link::Reused => continue 'attempt,
                    Link::End(_) => break,
                }
                if copies.len() == prepared {
                    prepared = self.larger_bound(prepared).min(most);
                    copies.try_reserve_exact(prepared - copies.len()).map_err(|_| OutOfMemory { events: prepared })?;
                    prepare(prepared)?;
                }
                copies.push_back((last.node.timestamp(), last.node.event()));
            }

            if copies.is_empty() || self.front.move_if(front, last) {
                // SAFETY: as in `take_one`, for each event after `front` and up to `last`.
                let own = |(timestamp, word)| (timestamp, unsafe { T::from_word(word) });
                return Ok(Vec::from(copies).into_iter().map(own).collect()); // This reuses the allocation.
            }
        }
    }

    /// The number of events that a drain prepares for, once `bound` is too small. Growing by at least an eighth keeps the cost
    /// linear beside a producer, and wastes little memory if only one event has arrived.
    fn larger_bound(&self, bound: usize) -> usize {
        (self.length() as usize).max(bound + bound / 8 + 1)
    }

    /// The timestamp of the event that was taken last, or `Timestamp::MIN`.
    pub(crate) fn last_taken(&self) -> Timestamp {
        loop {
            let front = self.front.load();
            let timestamp = front.node.timestamp();
            if !self.has_passed(front) {
                return timestamp;
            }
        }
    }

    /// Calls `look` with every event, oldest first. Consumers wait meanwhile, so `look` must not use this list.
    pub(crate) fn visit(&self, mut look: impl FnMut(Timestamp, &T)) {
        let pinned = self.front.pin();
        let mut node = pinned.at.node;
        while let Some(next) = node.next() {
            // SAFETY: `front` cannot move, so the event stays inside. It is only borrowed.
            let event = ManuallyDrop::new(unsafe { T::from_word(next.event()) });
            look(next.timestamp(), &event);
            node = next;
        }
    }
}
