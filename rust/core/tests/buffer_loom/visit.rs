//! Visiting the events inside, as a garbage collector does, beside producers and consumers.

use loom::thread;

use crate::explore::{ANY, EACH_FIRST, EITHER_FIRST, Threads, explore};
use crate::fixture::{Fixture, Seen, assert_ascending, ids};
use flocktime_core::Overflow;

/// The events that `visit` shows.
fn visit(fixture: &Fixture) -> Vec<Seen> {
    let mut seen = Vec::new();
    fixture.buffer.visit(|timestamp, event| seen.push((timestamp, event.id())));
    seen
}

/// A visit shows complete events that were inside at the same moment, and takes none out.
#[test]
fn visit_and_pop_and_push() {
    explore("visit | pop | push", 3, ANY, |order| {
        let fixture = Fixture::rejecting(2).holding(1);
        let mut threads = Threads::new(&fixture);
        let visitor = threads.add(visit);
        let consumer = threads.add(Fixture::pop);
        let _producer = threads.add(|fixture| fixture.put(1));
        threads.run(order);
        let visited = visitor.result();
        assert_ascending(&visited);
        assert!([&[][..], &[0], &[0, 1], &[1]].contains(&&ids(&visited)[..]), "{visited:?}");
        let seen: Vec<_> = consumer.result().into_iter().chain(fixture.rest()).collect();
        assert_ascending(&seen);
        assert_eq!(ids(&seen), [0, 1]);
        assert!(visited.iter().all(|event| seen.contains(event)), "{visited:?} {seen:?}");
        fixture.finish();
    });
}

/// Two visits block a consumer, which continues after both.
#[test]
fn visit_and_visit_and_pop() {
    explore("visit | visit | pop", 3, EACH_FIRST, |order| {
        let fixture = Fixture::rejecting(1).holding(1);
        let mut threads = Threads::new(&fixture);
        let visitors = [(); 2].map(|()| threads.add(visit));
        let consumer = threads.add(Fixture::pop);
        threads.run(order);
        assert!(visitors.into_iter().all(|part| [&[][..], &[0]].contains(&&ids(&part.result())[..])));
        assert_eq!(ids(&consumer.result()), [0]);
        fixture.finish();
    });
}

/// `DropOldest` beside a visit: the event is not dropped while it is visited.
#[test]
fn visit_and_drop_oldest() {
    explore("visit | drop_oldest", 5, EITHER_FIRST, |order| {
        let fixture = Fixture::with(1, Overflow::DropOldest).holding(1);
        let mut threads = Threads::new(&fixture);
        let _visitor = threads.add(|fixture| {
            fixture.buffer.visit(|_, event| {
                let before = event.id();
                thread::yield_now();
                assert_eq!(event.id(), before);
            });
        });
        let producer = threads.add(|fixture| fixture.put(1));
        threads.run(order);
        assert_eq!(fixture.rest(), [producer.result()]);
        fixture.finish();
    });
}

/// The watermark never goes back, even if it reads `front` while a visit has pinned it.
#[test]
fn visit_and_watermark() {
    explore("visit | watermark | push and pop", 2, ANY, |order| {
        let fixture = Fixture::rejecting(1);
        let mut threads = Threads::new(&fixture);
        let _visitor = threads.add(visit);
        let watermark = threads.add(Fixture::watermark);
        let seen = threads.add(|fixture| (fixture.put(0), fixture.pop()));
        threads.run(order);
        let (pushed, seen) = seen.result();
        assert_eq!(seen, Some(pushed));
        assert!(fixture.watermark() > watermark.result().max(Some(pushed.0)), "the watermark went back");
        fixture.finish();
    });
}
