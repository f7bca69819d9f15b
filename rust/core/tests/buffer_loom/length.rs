//! The length is exact: the buffer contained that many events at one moment of the call.

use crate::explore::{EITHER_FIRST, Threads, explore};
use crate::fixture::Fixture;

/// Events that pass through the buffer during the call are not added up.
#[test]
fn length_beside_passing_events() {
    count_beside_passing_events("len | push and pop twice", |fixture| fixture.buffer.len() as u64);
    count_beside_passing_events("stats | push and pop twice", |fixture| fixture.buffer.stats().inside);
}

fn count_beside_passing_events(name: &str, count: fn(&Fixture) -> u64) {
    explore(name, 4, EITHER_FIRST, move |order| {
        let fixture = Fixture::rejecting(3).holding(1);
        let mut threads = Threads::new(&fixture);
        let reader = threads.add(count);
        let _passer = threads.add(|fixture| {
            for id in [1, 2] {
                fixture.put(id);
                fixture.pop();
            }
        });
        threads.run(order);
        let length = reader.result();
        assert!(length <= 2, "the buffer never contained {length} events");
        fixture.finish();
    });
}

/// A producer and a consumer agree on which of them was first. This needs sequential consistency, because they swap different words.
#[test]
fn both_ends_move_in_one_order() {
    explore("push and len | pop and len", 4, EITHER_FIRST, |order| {
        let fixture = Fixture::delayed(2).holding(1);
        // The watermark swaps the `End`. Unlike the memory model, Loom lets a `SeqCst` load miss an earlier `SeqCst` swap if the
        // replaced value came from a weaker store.
        fixture.watermark();
        let mut threads = Threads::new(&fixture);
        let producer = threads.add(|fixture| {
            fixture.put(1);
            fixture.buffer.len()
        });
        let consumer = threads.add(|fixture| {
            fixture.pop();
            fixture.buffer.len()
        });
        threads.run(order);
        assert_ne!((producer.result(), consumer.result()), (2, 0), "each thread has missed the call of the other");
        fixture.finish();
    });
}
