//! Completed pushes are visible, and threads with stale positions meet reused nodes.

use flocktime_core::{Overflow, Timestamp};

use crate::explore::{ANY, EITHER_FIRST, Threads, explore};
use crate::fixture::{Fixture, assert_ascending, ids};

/// A thread that has pushed always finds an event, wherever the other producer is.
#[test]
fn a_completed_push_is_visible() {
    explore("push and pop | push and pop", 3, EITHER_FIRST, |order| {
        let fixture = Fixture::rejecting(2);
        let mut threads = Threads::new(&fixture);
        let both = [0, 1].map(|id| threads.add(move |fixture| (fixture.put(id), fixture.pop()).1));
        threads.run(order);
        assert_eq!(ids(&both.map(|thread| thread.result().expect("an event"))), [0, 1]);
        fixture.finish();
    });
}

/// A drain copies a batch while a producer evicts it and reuses its nodes.
#[test]
fn drain_and_evictions() {
    explore("drain | drop_oldest three times", 3, EITHER_FIRST, |order| {
        let fixture = Fixture::with(3, Overflow::DropOldest);
        fixture.push_many(3);
        let mut pushed = Vec::new();
        fixture.buffer.visit(|timestamp, event| pushed.push((timestamp, event.id())));
        let mut threads = Threads::new(&fixture);
        let consumer = threads.add(Fixture::rest);
        let producer = threads.add(|fixture| [3, 4, 5].map(|id| fixture.put(id)));
        threads.run(order);
        pushed.extend(producer.result());
        let mut seen = consumer.result();
        seen.extend(fixture.rest());
        assert_ascending(&seen);
        assert!(seen.iter().all(|event| pushed.contains(event)), "{seen:?} {pushed:?}");
        assert_eq!(seen.len() as u64 + fixture.buffer.stats().dropped, 6);
        fixture.finish();
    });
}

/// The watermark is read from a node that is reused meanwhile.
#[test]
fn watermark_and_evictions() {
    explore("watermark | drop_oldest twice", 3, EITHER_FIRST, |order| {
        let fixture = Fixture::with(1, Overflow::DropOldest).holding(1);
        let mut threads = Threads::new(&fixture);
        let reader = threads.add(Fixture::watermark);
        let _producer = threads.add(|fixture| [1, 2].map(|id| fixture.put(id)));
        threads.run(order);
        assert!(reader.result() < Some(fixture.rest()[0].0));
        fixture.finish();
    });
}

/// Two producers hold stale ends while the nodes go round. With given timestamps, only the ticket tells the ends apart.
#[test]
fn two_stale_producers() {
    explore("push | push | two laps", 2, ANY, |order| {
        let fixture = Fixture::rejecting(1);
        fixture.buffer.try_push_at(Timestamp::MIN, fixture.event(7)).unwrap();
        fixture.rest();
        let mut threads = Threads::new(&fixture);
        let producers = [0, 1].map(|id| threads.add(move |fixture| fixture.push(id).ok().map(|at| (at, id))));
        let laps = threads.add(|fixture| [2, 3].map(|id| (fixture.push(id).ok().map(|at| (at, id)), fixture.pop())));
        threads.run(order);
        let (mut pushed, seen): (Vec<_>, Vec<_>) = laps.result().into_iter().unzip();
        pushed.extend(producers.map(|thread| thread.result()));
        assert_eq!(ids(seen.iter().flatten().chain(&fixture.rest())), ids(pushed.iter().flatten()));
        fixture.finish();
    });
}
