//! The watermark never goes back, and each event that is taken out later has a greater timestamp.

use flocktime_core::{Refused, Timestamp};

use crate::explore::{ANY, EACH_FIRST, EITHER_FIRST, Handle, Threads, explore};
use crate::fixture::{Fixture, MAX_DELAY_US, START_US, Seen, assert_ascending, ids};

/// Asserts that these events, which were taken out after the watermark was read, have greater timestamps.
fn assert_above<'a>(watermark: Option<Timestamp>, later: impl IntoIterator<Item = &'a Seen>) {
    for &(timestamp, id) in later {
        assert!(
            Some(timestamp) > watermark,
            "event {id}, {timestamp:?}, was taken out after the watermark {watermark:?}"
        );
    }
}

/// Takes an event and reads the watermark before and after. Returns the event and the last watermark.
fn pop_between_watermarks(fixture: &Fixture) -> (Option<Seen>, Option<Timestamp>) {
    let first = fixture.watermark();
    let seen = fixture.pop();
    assert_above(first, &seen);
    let last = fixture.watermark();
    assert!(last >= first, "the watermark went back from {first:?} to {last:?}");
    if fixture.is_exact {
        assert!(
            last >= seen.map(|(timestamp, _)| timestamp),
            "the watermark {last:?} is less than the last event {seen:?}"
        );
    }
    (seen, last)
}

/// An empty buffer beside a producer: the same compare-and-swap raises the watermark and proves that the buffer is empty.
#[test]
fn watermark_and_push() {
    explore("watermark | push twice", 4, EITHER_FIRST, |order| {
        let fixture = Fixture::rejecting(2);
        let mut threads = Threads::new(&fixture);
        let reader = threads.add(pop_between_watermarks);
        let producer = threads.add(|fixture| [fixture.put(0), fixture.put(1)]);
        threads.run(order);
        let ((seen, watermark), rest) = (reader.result(), fixture.rest());
        assert_above(watermark, &rest);
        assert_eq!(seen.into_iter().chain(rest).collect::<Vec<_>>(), producer.result());
        fixture.finish();
    });
}

/// Two producers. One may be anywhere in its push when the other has finished.
#[test]
fn watermark_and_push_and_push() {
    explore("watermark | push | push", 2, EACH_FIRST, |order| {
        let fixture = Fixture::rejecting(3).warm();
        let mut threads = Threads::new(&fixture);
        let reader = threads.add(|fixture| {
            let watermark = fixture.watermark();
            let seen = fixture.pop();
            assert_above(watermark, &seen);
            (seen, watermark)
        });
        let _producers = [0, 1].map(|id| threads.add(move |fixture| fixture.put(id)));
        threads.run(order);
        let ((seen, watermark), rest) = (reader.result(), fixture.rest());
        assert_above(watermark, &rest);
        let all: Vec<_> = seen.into_iter().chain(rest).collect();
        assert_ascending(&all);
        assert_eq!(ids(&all), [0, 1]);
        fixture.finish();
    });
}

/// Two threads read the watermark beside a producer. Neither lowers the watermark that the other has read.
#[test]
fn watermark_and_watermark_and_push() {
    explore("watermark | watermark | push", 3, EACH_FIRST, |order| {
        let fixture = Fixture::rejecting(1);
        let mut threads = Threads::new(&fixture);
        let readers = [(); 2].map(|()| threads.add(Fixture::watermark));
        let producer = threads.add(|fixture| fixture.put(0));
        threads.run(order);
        let highest = readers.map(Handle::result).into_iter().max().unwrap();
        assert!(fixture.watermark() >= highest, "the watermark went back from {highest:?}");
        assert_above(highest, &[producer.result()]);
        fixture.finish();
    });
}

/// A consumer and a producer beside a thread that reads the watermark.
#[test]
fn watermark_and_pop_and_push() {
    explore("watermark | pop | push", 3, ANY, |order| {
        let fixture = Fixture::rejecting(2).holding(1);
        let mut threads = Threads::new(&fixture);
        let reader = threads.add(pop_between_watermarks);
        let consumer = threads.add(Fixture::pop);
        let _producer = threads.add(|fixture| fixture.put(1));
        threads.run(order);
        let ((own, watermark), rest) = (reader.result(), fixture.rest());
        assert_above(watermark, &rest);
        assert_eq!(ids(own.iter().chain(&consumer.result()).chain(&rest)), [0, 1]);
        fixture.finish();
    });
}

/// The watermark of a closed buffer becomes the greatest timestamp only when no event can follow.
#[test]
fn watermark_and_close_and_push() {
    explore("watermark | close | push", 3, EACH_FIRST, |order| {
        let fixture = Fixture::rejecting(1);
        let mut threads = Threads::new(&fixture);
        let reader = threads.add(pop_between_watermarks);
        let _closer = threads.add(|fixture| fixture.buffer.close());
        let producer = threads.add(|fixture| fixture.push(0));
        threads.run(order);
        let ((seen, watermark), rest) = (reader.result(), fixture.rest());
        assert_above(watermark, &rest);
        assert_eq!(seen.iter().chain(&rest).count(), producer.result().iter().count());
        assert_eq!(fixture.watermark(), Some(Timestamp::MAX));
        fixture.finish();
    });
}

/// The timestamp `us` microseconds after the first reading of the clock.
fn at(us: i64) -> Timestamp {
    Timestamp::new((START_US + us) as u64, 0, 9, 0).unwrap()
}

/// Whether the event was accepted. Otherwise it was late.
fn push_at(fixture: &Fixture, timestamp: Timestamp, id: usize) -> bool {
    match fixture.buffer.try_push_at(timestamp, fixture.event(id)) {
        Ok(()) => true,
        Err(Refused::Late { watermark, .. }) => {
            assert!(timestamp <= watermark, "{timestamp:?} is greater than the watermark {watermark:?}");
            false
        }
        Err(why) => panic!("{why:?}"),
    }
}

/// The lower bound passes the timestamp of an event during its push: the event is late, or it holds the watermark while it is
/// inside.
#[test]
fn watermark_and_push_at() {
    explore("trailing watermark | push_at", 5, EITHER_FIRST, |order| {
        let fixture = Fixture::delayed(2);
        let mut threads = Threads::new(&fixture);
        let reader = threads.add(|fixture| {
            let first = fixture.watermark();
            fixture.source.advance(2 * MAX_DELAY_US as i64);
            let (seen, last) = pop_between_watermarks(fixture);
            assert!(last >= first);
            (seen, last)
        });
        let producer = threads.add(|fixture| push_at(fixture, at(-5), 0));
        threads.run(order);
        let ((seen, watermark), rest) = (reader.result(), fixture.rest());
        assert_above(watermark, &rest);
        assert_eq!(seen.iter().chain(&rest).count(), usize::from(producer.result()));
        // The buffer is empty. The second call at the latest passes the event.
        assert!(fixture.watermark().max(fixture.watermark()) > Some(at(0)));
        fixture.finish();
    });
}

/// Two threads raise the pending watermark beside a producer.
#[test]
fn watermark_and_watermark_and_push_at() {
    explore("trailing watermark | trailing watermark | push_at", 3, EACH_FIRST, |order| {
        let fixture = Fixture::delayed(1);
        fixture.watermark();
        fixture.source.advance(2 * MAX_DELAY_US as i64);
        let mut threads = Threads::new(&fixture);
        let readers = [(); 2].map(|()| threads.add(Fixture::watermark));
        let producer = threads.add(|fixture| push_at(fixture, at(-5), 0));
        threads.run(order);
        let highest = readers.map(Handle::result).into_iter().max().unwrap();
        assert!(fixture.watermark() >= highest, "the watermark went back from {highest:?}");
        let rest = fixture.rest();
        assert_above(highest, &rest);
        assert_eq!(rest.len(), usize::from(producer.result()));
        fixture.finish();
    });
}

/// A consumer takes the event that holds the watermark, while a producer pushes the next one.
#[test]
fn watermark_and_pop_and_push_at() {
    explore("trailing watermark | pop | push_at", 3, ANY, |order| {
        let fixture = Fixture::delayed(1);
        assert!(push_at(&fixture, at(-5), 0));
        fixture.source.advance(2 * MAX_DELAY_US as i64);
        let mut threads = Threads::new(&fixture);
        let reader = threads.add(pop_between_watermarks);
        let consumer = threads.add(Fixture::pop);
        let producer = threads.add(|fixture| fixture.buffer.try_push_at(at(15), fixture.event(1)).is_ok());
        threads.run(order);
        let ((own, watermark), rest) = (reader.result(), fixture.rest());
        assert_above(watermark, &rest);
        let count = own.iter().chain(&consumer.result()).chain(&rest).count();
        assert_eq!(count, 1 + usize::from(producer.result()));
        fixture.finish();
    });
}
