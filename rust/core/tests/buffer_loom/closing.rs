//! Closing and dropping a buffer, and dropping the oldest event.

use flocktime_core::{Empty, Overflow, Refused};

use crate::explore::{ANY, EITHER_FIRST, Handle, Threads, explore};
use crate::fixture::{Fixture, assert_ascending, ids};

/// A push beside `close` is accepted or refused. Accepted events can be taken out, and then the buffer reports that it is closed.
#[test]
fn close_and_push() {
    explore("close | push twice", 5, EITHER_FIRST, |order| {
        let fixture = Fixture::rejecting(2);
        let mut threads = Threads::new(&fixture);
        let closer = threads.add(|fixture| {
            fixture.buffer.close();
            fixture.push(2)
        });
        let producer = threads.add(|fixture| [fixture.push(0), fixture.push(1)]);
        threads.run(order);
        assert_eq!(closer.result(), Err(Refused::Closed));
        let pushed = producer.result();
        assert!(pushed.iter().all(|push| matches!(push, Ok(_) | Err(Refused::Closed))), "{pushed:?}");
        assert!(pushed[0].is_ok() || pushed[1].is_err(), "accepted after a refusal: {pushed:?}");
        let taken: Vec<_> = fixture.rest().into_iter().map(|(timestamp, _)| timestamp).collect();
        assert_eq!(taken, pushed.into_iter().flatten().collect::<Vec<_>>());
        assert_eq!(fixture.try_pop(), Err(Empty::Closed));
        fixture.finish();
    });
}

/// `Empty::Closed` is final: no event can follow, not even one that was pushed beside `close`.
#[test]
fn close_and_push_and_pop() {
    explore("close | push | pop", 3, ANY, |order| {
        let fixture = Fixture::rejecting(1);
        let mut threads = Threads::new(&fixture);
        let _closer = threads.add(|fixture| fixture.buffer.close());
        let producer = threads.add(|fixture| fixture.push(0));
        let consumer = threads.add(|fixture| {
            let first = fixture.try_pop();
            if first == Err(Empty::Closed) {
                assert_eq!(fixture.rest(), [], "an event followed `Empty::Closed`");
            }
            first
        });
        threads.run(order);
        let (pushed, first) = (producer.result(), consumer.result());
        assert!(first != Err(Empty::Closed) || pushed.is_err(), "`Empty::Closed` was returned before the last event");
        let seen: Vec<_> = first.into_iter().chain(fixture.rest()).map(|(timestamp, _)| timestamp).collect();
        assert_eq!(seen, pushed.into_iter().collect::<Vec<_>>());
        assert_eq!(fixture.try_pop(), Err(Empty::Closed));
        fixture.finish();
    });
}

/// Events that were not taken out are dropped with the buffer, each once.
#[test]
fn drop_with_events_inside() {
    explore("drop after push twice | pop", 5, EITHER_FIRST, |order| {
        let fixture = Fixture::rejecting(3).holding(1);
        let mut threads = Threads::new(&fixture);
        let _producer = threads.add(|fixture| [fixture.put(1), fixture.put(2)]);
        let consumer = threads.add(Fixture::pop);
        threads.run(order);
        assert_eq!(ids(&consumer.result()), [0]);
        fixture.finish();
    });
}

/// `DropOldest` beside a consumer: each event reaches the consumer or counts as dropped, the latest one stays inside, and the
/// order holds.
#[test]
fn drop_oldest_and_pop() {
    explore("drop_oldest twice | pop twice", 4, EITHER_FIRST, |order| {
        let fixture = Fixture::with(1, Overflow::DropOldest).holding(1);
        let mut threads = Threads::new(&fixture);
        let producer = threads.add(|fixture| [fixture.put(1), fixture.put(2)]);
        let consumer = threads.add(|fixture| [fixture.pop(), fixture.pop()]);
        threads.run(order);
        let mut seen: Vec<_> = consumer.result().into_iter().flatten().collect();
        seen.extend(fixture.rest());
        assert_ascending(&seen);
        assert_eq!(seen.last(), Some(&producer.result()[1]));
        let stats = fixture.buffer.stats();
        assert_eq!((stats.pushed, stats.rejected, stats.inside), (3, 0, 0));
        assert_eq!(stats.drained, seen.len() as u64);
        fixture.finish();
    });
}

/// Two producers that both make room. Neither is refused.
#[test]
fn drop_oldest_and_drop_oldest() {
    explore("drop_oldest | drop_oldest", 3, EITHER_FIRST, |order| {
        let fixture = Fixture::with(1, Overflow::DropOldest).holding(1);
        let mut threads = Threads::new(&fixture);
        let producers = [1, 2].map(|id| threads.add(move |fixture| fixture.push(id)));
        threads.run(order);
        let pushed = producers.map(Handle::result);
        assert!(pushed.iter().all(Result::is_ok), "{pushed:?}");
        let last = pushed.iter().flatten().max().expect("one of them is accepted");
        assert_eq!(fixture.rest().first().map(|(timestamp, _)| timestamp), Some(last));
        fixture.finish();
    });
}

/// `DropOldest` evicts nothing if a consumer has made room meanwhile.
#[test]
fn drop_oldest_evicts_only_from_a_full_buffer() {
    explore("drop_oldest | pop", 5, EITHER_FIRST, |order| {
        let fixture = Fixture::with(2, Overflow::DropOldest).holding(2);
        let mut threads = Threads::new(&fixture);
        let _producer = threads.add(|fixture| fixture.put(2));
        let consumer = threads.add(Fixture::pop);
        threads.run(order);
        let seen = ids(consumer.result().iter().chain(&fixture.rest()));
        assert!(seen.contains(&1), "an event was evicted although there was room: {seen:?}");
        fixture.finish();
    });
}
