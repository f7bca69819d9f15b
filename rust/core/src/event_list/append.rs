//! The protocol of producers: [`find_room`](EventList::find_room), build a [`chain`](EventList::chain), and
//! [`append`](Chain::append) it. After a lost race, a producer finds room again, and can keep its chain.
//!
//! The loser of a race retries at once. A flag that makes the winner wait would shorten the slowest pushes, but it would lower
//! the throughput, and make producers wait for each other. Neither backing off nor spreading the tickets over cache lines is
//! faster in all benchmarks.
#![allow(unsafe_code, reason = "events are stored as words")]

use std::iter::successors;
use std::mem;

use super::EventList;
use super::node::{Back, Position};
use super::supply::Nodes;
use crate::sync::Ordering::{Acquire, Relaxed, Release};
use crate::{Event, Timestamp};

/// An end of the list after which the requested events fit. `front` only advances, so they fit for as long as this is the end.
pub(crate) struct Room<'a, T> {
    pub(crate) back: Back<'a, T>,
    /// The length after the push, if that length exceeds `high_water`.
    record: Option<u64>,
}

pub(crate) enum NoRoom {
    Closed,
    Full {
        /// The ticket of `front`.
        front: u64,
        /// The lower bound for the times of new events.
        latest: u128,
    },
}

impl<T: Event> EventList<T> {
    /// Checks that `count` more events fit. It claims nothing, so a stopped producer takes no capacity from other producers.
    #[inline(always)]
    pub(crate) fn find_room(&self, count: u64) -> Result<Room<'_, T>, NoRoom> {
        let back = self.back();
        if back.is_closed() {
            return Err(NoRoom::Closed);
        }
        let until = back.ticket() + count;
        let high_water = self.high_water();
        // `high_water` never exceeds the capacity, so one comparison shows that the events fit and set no record.
        if until <= self.recent_front() + high_water {
            return Ok(Room { back, record: None });
        }
        // `front` is loaded after `back`, so the length is never too high, and "full" is true at the moment of this load.
        let front = self.refresh_front();
        let length = until.saturating_sub(front);
        if length > self.capacity {
            return Err(NoRoom::Full { front, latest: back.time });
        }
        Ok(Room { back, record: (length > high_water).then_some(length) })
    }

    /// Stores at least one event in nodes that no other thread uses.
    ///
    /// Find room first. A full list has no spare node and would allocate one, which aborts the process if memory is exhausted.
    #[inline(always)]
    pub(crate) fn chain(&self, mut events: impl ExactSizeIterator<Item = T>) -> Chain<'_, T> {
        let count = events.len() as u64;
        assert!(count > 0, "a chain needs an event");
        let mut nodes = self.take_nodes(count);
        while nodes.count < count {
            nodes.extend(&self.take_nodes(count - nodes.count));
        }
        let mut next_event = || events.next().expect("as many events as announced");
        let mut node = nodes.first;
        for distance in (1..count).rev() {
            node.fill(next_event(), nodes.last, distance);
            node = node.next().expect("the nodes are linked");
        }
        node.fill_last(next_event());
        Chain { list: self, nodes }
    }

    #[inline(always)]
    fn take_nodes(&self, most: u64) -> Nodes<'_, T> {
        self.producers.supply.take(most, self.recent_front(), || self.refresh_front())
    }

    /// The load acquires what the storing producer has seen, so the consumers' reads of a node precede this thread's reuse of it.
    #[inline(always)]
    fn recent_front(&self) -> u64 {
        self.producers.recent_front.load(Acquire)
    }

    #[inline]
    fn refresh_front(&self) -> u64 {
        let ticket = self.taken();
        // This may replace a newer ticket, but `front` has reached the older ticket too.
        self.producers.recent_front.store(ticket, Release);
        ticket
    }
}

/// Events that are ready to be appended. Dropping the chain drops them, and makes their nodes spare again.
pub(crate) struct Chain<'a, T: Event> {
    list: &'a EventList<T>,
    nodes: Nodes<'a, T>,
}

impl<T: Event> Chain<'_, T> {
    /// The number of events.
    pub(crate) const fn count(&self) -> u64 {
        self.nodes.count
    }

    /// Appends the events with consecutive timestamps up to `last`, and makes `time` the lower bound for new events.
    ///
    /// # Errors
    ///
    /// Returns the chain if the end of the list has changed since `find_room`.
    #[inline(always)]
    pub(crate) fn append(self, room: &Room<'_, T>, last: Timestamp, time: u128) -> Result<(), Self> {
        // This check upholds the ticket rule. `room` may be older than the previous use of these nodes, and the last node would
        // then get an `End` with its old ticket. Our swap would fail, but a stale producer could append to that `End`.
        if !room.back.is_still_last() {
            return Err(self);
        }
        let new_back = Position { node: self.nodes.last, ticket: room.back.ticket() + self.nodes.count };
        new_back.node.set_timestamp(last);
        new_back.mark_as_end(time);
        if !room.back.link_to(self.nodes.first) {
            return Err(self);
        }
        // The push has taken effect, and the list owns the events. No other thread depends on the remaining steps.
        let producers = &self.list.producers;
        mem::forget(self);
        producers.recent_back.store(new_back);
        if let Some(length) = room.record {
            producers.high_water.fetch_max(length, Relaxed);
        }
        Ok(())
    }
}

impl<T: Event> Drop for Chain<'_, T> {
    #[cold]
    fn drop(&mut self) {
        for node in successors(Some(self.nodes.first), |node| node.next()).take(self.nodes.count as usize) {
            // SAFETY: the chain owns its events, because it was not appended.
            drop(unsafe { T::from_word(node.event()) });
        }
        self.list.producers.supply.add(&self.nodes);
    }
}
