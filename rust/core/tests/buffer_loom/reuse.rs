//! Completed pushes are visible, and threads with stale positions meet reused nodes.

use flocktime_core::{Empty, Overflow, Refused, Timestamp};

use crate::explore::{EACH_FIRST, EITHER_FIRST, Handle, Threads, explore};
use crate::fixture::{Fixture, assert_ascending, ids};

/// A thread that has pushed always finds an event, wherever the other producer is.
#[test]
fn a_completed_push_is_visible() {
    explore("push and pop | push and pop", 3, EITHER_FIRST, |order| {
        let fixture = Fixture::rejecting(3).warm();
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

/// Two producers hold stale ends while the nodes are reused. With given timestamps, only the ticket tells the ends apart.
#[test]
fn two_stale_producers() {
    explore("push | push | push and pop", 1, EACH_FIRST, |order| {
        let fixture = Fixture::rejecting(1);
        fixture.buffer.try_push_at(Timestamp::MIN, fixture.event(7)).unwrap();
        fixture.rest();
        let mut threads = Threads::new(&fixture);
        let producers = [0, 1].map(|id| threads.add(move |fixture| fixture.push(id).ok().map(|at| (at, id))));
        let passer = threads.add(|fixture| (fixture.push(2).ok().map(|at| (at, 2)), fixture.pop()));
        threads.run(order);
        let (third, seen) = passer.result();
        let pushed = producers.map(Handle::result);
        assert_eq!(ids(seen.iter().chain(&fixture.rest())), ids(pushed.iter().flatten().chain(&third)));
        fixture.finish();
    });
}

/// The ticket rule: a producer with an outdated end takes the node that followed that end. If the node got its old ticket again,
/// another thread could swap its `End` outside the list, and that call would have no effect.
#[test]
fn a_reused_node_does_not_get_its_old_ticket() {
    explore("push that is overtaken twice | close and pop", 2, EITHER_FIRST, |order| {
        let fixture = Fixture::rejecting(1);
        let mut threads = Threads::new(&fixture);
        let _overtaken = threads.add(|fixture| {
            // The callback runs after the push has found the end, so these pushes overtake it without a preemption.
            fixture.buffer.try_push_with(|_| {
                for id in [0, 1] {
                    assert!(matches!(fixture.push(id), Ok(_) | Err(Refused::Closed)));
                    fixture.pop();
                }
                fixture.event(2)
            })
        });
        let closer = threads.add(|fixture| {
            fixture.buffer.close();
            fixture.try_pop()
        });
        threads.run(order);
        assert_ne!(closer.result(), Err(Empty::Nothing), "the buffer is open after `close`");
        fixture.finish();
    });
}

/// The ticket rule: a consumer does not mistake the `End` of a reused node for an empty buffer.
#[test]
fn a_stale_consumer_finds_the_last_event() {
    explore("pop | drop_oldest and close", 5, EITHER_FIRST, |order| {
        let fixture = Fixture::with(1, Overflow::DropOldest).holding(1);
        let mut threads = Threads::new(&fixture);
        let consumer = threads.add(Fixture::try_pop);
        let _producer = threads.add(|fixture| {
            fixture.put(1);
            fixture.buffer.close();
        });
        threads.run(order);
        assert_ne!(consumer.result(), Err(Empty::Closed), "the last event is still inside");
        fixture.finish();
    });
}

/// A consumer whose node has been reused tries again, so it finds an event in a buffer that is never empty.
#[test]
fn a_stale_consumer_finds_an_event() {
    explore("pop | drop_oldest, never empty", 5, EITHER_FIRST, |order| {
        let fixture = Fixture::with(2, Overflow::DropOldest).holding(2);
        let mut threads = Threads::new(&fixture);
        let consumer = threads.add(Fixture::pop);
        let _producer = threads.add(|fixture| fixture.put(2));
        threads.run(order);
        assert!(consumer.result().is_some(), "the buffer was never empty");
        fixture.finish();
    });
}
