//! The rules of the event buffer, one by one, on one thread. `buffer_model` tests random sequences of calls.

use std::sync::Arc;

use flocktime_core::{
    BufferConfig, Clock, Config, Empty, EventBuffer, ManualSource, OutOfMemory, Overflow, Refused, Timestamp,
};

const START_US: i64 = 1_000_000;
const NODE: u64 = 0x2a;

type Buffer<T> = EventBuffer<Box<T>, ManualSource>;

fn source() -> ManualSource {
    ManualSource::new(START_US).expect("in range")
}

/// A buffer on a clock that gets a smaller node id with each reset.
fn on<T>(source: &ManualSource, config: BufferConfig) -> Buffer<T> {
    let node = std::sync::atomic::AtomicU64::new(NODE);
    let fresh = move || node.fetch_sub(1, std::sync::atomic::Ordering::Relaxed);
    let clock = Clock::new(source.clone(), Config::new(fresh));
    EventBuffer::new(Arc::new(clock), config).expect("a valid capacity")
}

fn with<T>(capacity: usize, overflow: Overflow) -> Buffer<T> {
    on(&source(), BufferConfig { overflow, ..BufferConfig::new(capacity) })
}

fn delayed<T>(source: &ManualSource, max_delay_us: u64) -> Buffer<T> {
    on(source, BufferConfig { max_delay_us: Some(max_delay_us), ..BufferConfig::new(8) })
}

fn at(physical_us: u64) -> Timestamp {
    Timestamp::new(physical_us, 0, NODE, 0).expect("in range")
}

fn push<T: Copy>(buffer: &Buffer<T>, event: T) -> Result<Timestamp, Refused> {
    buffer.try_push_with(|_| Box::new(event))
}

/// An error says how many events were accepted before.
fn push_many<T: Copy>(buffer: &Buffer<T>, events: &[T]) -> Result<(), (usize, Refused)> {
    buffer.try_push_many_with(events.len(), |from, run| {
        events[from..from + run.len()].iter().copied().map(Box::new).collect()
    })
}

fn events<T>(drained: Vec<(Timestamp, Box<T>)>) -> Vec<T> {
    drained.into_iter().map(|(_, event)| *event).collect()
}

/// The counters pushed, drained, dropped, rejected and inside, after a check that they add up.
fn counters<T>(buffer: &Buffer<T>) -> [u64; 5] {
    let stats = buffer.stats();
    assert_eq!(stats.pushed, stats.drained + stats.dropped + stats.rejected + stats.inside, "{stats:?}");
    [stats.pushed, stats.drained, stats.dropped, stats.rejected, stats.inside]
}

/// The capacity can be any number from one to the maximum, not only a power of two.
#[test]
fn capacity_is_as_given() {
    for capacity in [1, 2, 3, 5, 1000] {
        let buffer = with(capacity, Overflow::Reject);
        (0..capacity).for_each(|event| assert!(push(&buffer, event).is_ok()));
        assert_eq!(push(&buffer, capacity), Err(Refused::Full { capacity }));
        assert_eq!((buffer.len(), buffer.capacity()), (capacity, capacity));
        assert_eq!(events(buffer.drain(usize::MAX)), (0..capacity).collect::<Vec<_>>());
        assert_eq!(buffer.stats().high_water, capacity as u64);
    }
}

/// Events are taken out once, in strictly ascending order, also if the clock's source stands still or steps.
#[test]
fn batches_concatenate_to_one_strict_order() {
    let source = source();
    let buffer = on(&source, BufferConfig::new(64));
    let mut out = Vec::new();
    for round in 0..20_i64 {
        source.set(START_US + round % 3 * 1000).expect("in range");
        push(&buffer, round).expect("room");
        push_many(&buffer, &[round; 2]).expect("room");
        out.extend(buffer.drain(2));
    }
    out.extend(buffer.drain(usize::MAX));
    assert_eq!(out.len(), 60);
    assert!(out.windows(2).all(|pair| pair[0].0 < pair[1].0 && pair[0].1 <= pair[1].1), "{out:?}");
}

/// A push into a full buffer is refused or drops the oldest event, as the overflow policy says. If the caller is to wait and try
/// again, the refused event is not counted.
#[test]
fn each_overflow_policy_does_what_it_says() {
    let full = Refused::Full { capacity: 2 };

    let rejecting = with(2, Overflow::Reject);
    assert_eq!(push_many(&rejecting, &[1, 2, 3, 4]), Err((2, full.clone())));
    assert_eq!((counters(&rejecting), events(rejecting.drain(9))), ([4, 0, 0, 2, 2], vec![1, 2]));

    let dropping = with(2, Overflow::DropOldest);
    push(&dropping, 0).expect("room");
    push_many(&dropping, &[1, 2, 3, 4, 5]).expect("the oldest make room");
    push(&dropping, 6).expect("the oldest makes room");
    assert_eq!((counters(&dropping), events(dropping.drain(9))), ([7, 0, 5, 0, 2], vec![5, 6]));

    let blocking = with(2, Overflow::Block);
    push_many(&blocking, &[1, 2]).expect("room");
    assert_eq!(push(&blocking, 3), Err(full));
    assert_eq!(counters(&blocking), [2, 0, 0, 0, 2]);
    blocking.count_rejected(1);
    assert_eq!(counters(&blocking), [3, 0, 0, 1, 2]);
}

/// The watermark is the timestamp of the last event that was taken out or dropped. If the buffer is empty, the watermark is
/// greater than all earlier timestamps and less than all later ones.
#[test]
fn the_watermark_is_exact() {
    let buffer = with(2, Overflow::DropOldest);
    let shown = || buffer.watermark().expect("the clock works").expect("the buffer issues the timestamps");
    let start = shown();
    let timestamps: Vec<_> = (0..3).map(|event| push(&buffer, event).expect("the oldest makes room")).collect();
    assert!(start < timestamps[0]);
    assert_eq!(shown(), timestamps[0], "dropped");
    assert_eq!(buffer.try_pop(), Ok((timestamps[1], 1.into())));
    assert_eq!((shown(), shown()), (timestamps[1], timestamps[1]));
    assert_eq!(buffer.drain(9), [(timestamps[2], 2.into())]);
    let idle = shown();
    assert!(idle > timestamps[2]);
    assert!(shown() > idle && push(&buffer, 3).expect("room") > shown());
}

/// A reset of the clock may lower its time and its node id. Pushes are then refused until the clock has caught up, and the
/// watermark does not go back.
#[test]
fn a_reset_clock_does_not_break_the_order() {
    let source = source();
    let buffer = on(&source, BufferConfig::new(8));
    let last = push(&buffer, 0).and_then(|_| push(&buffer, 1)).expect("room");
    assert!(buffer.try_pop().is_ok());
    let shown = buffer.watermark().expect("the clock is not read");
    source.step_back(1000).expect("in range");
    let timestamp = buffer.clock().reset("a test").expect("the source can be read");
    assert!(timestamp.node() < NODE && timestamp < last);
    assert!(buffer.watermark().expect("the clock is not read") >= shown);
    assert!(matches!(push(&buffer, 2), Err(Refused::ClockReset { timestamp, last: found })
        if timestamp < last && found.physical_us() == last.physical_us()));
    assert!(matches!(push_many(&buffer, &[3, 4]), Err((0, Refused::ClockReset { .. }))));
    assert_eq!(events(buffer.drain(9)), [1]);
    assert!(matches!(buffer.watermark(), Err(Refused::ClockReset { .. })));
    source.advance(2000).expect("in range");
    assert!(push(&buffer, 5).expect("the clock has caught up") > last);
    assert_eq!(counters(&buffer), [6, 2, 0, 3, 1]);
}

/// With given timestamps, events are ordered within a batch, and there is no watermark. The buffer can issue timestamps as well.
#[test]
fn given_timestamps_are_ordered_within_a_batch() {
    let buffer = with(8, Overflow::Reject);
    for event in [3, 1, 2] {
        buffer.try_push_at(at(event), Box::new(event)).expect("room");
    }
    assert_eq!(buffer.watermark(), Ok(None));
    let own = push(&buffer, 9).expect("room");
    assert!(own.physical_us() >= START_US as u64);
    assert_eq!(events(buffer.drain(2)), [1, 3]);
    assert_eq!(events(buffer.drain(2)), [2, 9]);
    assert_eq!(buffer.watermark(), Ok(None));
}

/// A buffer that has issued a timestamp or shown a watermark refuses given timestamps.
#[test]
fn given_timestamps_do_not_mix_with_issued_ones() {
    let (issued, shown) = (with(8, Overflow::Reject), with(8, Overflow::Reject));
    push(&issued, 1).expect("room");
    assert!(shown.watermark().expect("the clock works").is_some());
    for buffer in [issued, shown] {
        assert_eq!(buffer.try_push_at(Timestamp::MAX, 2.into()), Err(Refused::MixedTimestamps));
        assert_eq!(counters(&buffer)[3], 1);
    }
}

/// With a maximal delay, the watermark trails the clock by that delay. A timestamp at the watermark is late, and the next
/// microsecond is not. Events that were inside when the watermark was read hold it until they are taken out.
#[test]
fn the_watermark_trails_by_the_delay() {
    let source = source();
    let buffer = delayed(&source, 1000);
    let shown = || buffer.watermark().expect("the clock works").map(Timestamp::physical_us);
    let now = START_US as u64;
    assert_eq!(shown(), Some(now - 1001));
    let watermark = buffer.watermark().expect("the clock works").expect("an empty buffer");
    let late = Timestamp::from_u128(watermark.to_u128() >> 48 << 48);
    assert_eq!(buffer.try_push_at(late, Box::new(1)), Err(Refused::Late { timestamp: late, watermark }));
    buffer.try_push_at(at(now - 1000), 2.into()).expect("in time");
    source.advance(500).expect("in range");
    assert_eq!(shown(), Some(now - 1001), "an event that was pushed earlier is inside");
    assert!(matches!(buffer.try_push_at(at(now - 600), 3.into()), Err(Refused::Late { .. })));
    assert_eq!(events(buffer.drain(9)), [2]);
    source.advance(500).expect("in range");
    assert_eq!(shown(), Some(now - 1));
    assert_eq!(counters(&buffer), [3, 1, 0, 2, 0]);
}

/// A closed buffer refuses pushes. The events inside can be taken out, and then the watermark is the greatest timestamp.
#[test]
fn a_closed_buffer_can_be_emptied() {
    let buffer = with(4, Overflow::Block);
    let last = push(&buffer, 1).expect("room");
    buffer.close();
    buffer.close();
    assert!(buffer.is_closed() && buffer.stats().closed);
    assert_eq!(push(&buffer, 2), Err(Refused::Closed));
    assert_eq!(push_many(&buffer, &[3, 4]), Err((0, Refused::Closed)));
    assert!(buffer.watermark().expect("the clock is not read") < Some(last));
    assert_eq!(buffer.try_pop(), Ok((last, 1.into())));
    assert_eq!((buffer.try_pop(), buffer.drain(9)), (Err(Empty::Closed), vec![]));
    assert_eq!(buffer.watermark(), Ok(Some(Timestamp::MAX)));
    assert_eq!(counters(&buffer), [4, 1, 0, 3, 0]);
}

/// A visit shows the events that can be taken out, in order, and takes none out, also if its closure panics.
#[test]
fn a_visit_leaves_everything_inside() {
    let buffer = with(4, Overflow::Reject);
    push_many(&buffer, &["a", "b", "c"]).expect("room");
    buffer.try_pop().expect("three are inside");
    let mut seen = Vec::new();
    buffer.visit(|timestamp, event| seen.push((timestamp, event.clone())));
    let unwound = std::panic::AssertUnwindSafe(|| buffer.visit(|_, _| std::panic::resume_unwind(Box::new(()))));
    assert!(std::panic::catch_unwind(unwound).is_err());
    assert_eq!(buffer.drain(9), seen);
    assert_eq!(events(seen), ["b", "c"]);
}

/// Each event is dropped exactly once: with the buffer if it was never taken out, and at once if it made room.
#[test]
fn each_event_is_dropped_once() {
    let token = Arc::new(());
    let buffer = with(3, Overflow::DropOldest);
    buffer.try_push_many_with(5, |_, run| vec![Box::new(Arc::clone(&token)); run.len()]).expect("the oldest make room");
    assert_eq!(Arc::strong_count(&token), 1 + 3);
    drop(buffer.try_pop());
    assert_eq!(Arc::strong_count(&token), 1 + 2);
    drop(buffer);
    assert_eq!(Arc::strong_count(&token), 1);
}

/// The oldest event is not dropped for a new one that the buffer then refuses because of its clock.
#[test]
fn a_clock_that_fails_drops_nothing() {
    let source = source();
    let buffer = on(&source, BufferConfig { overflow: Overflow::DropOldest, ..BufferConfig::new(3) });
    (0..3).for_each(|event| assert!(push(&buffer, event).is_ok()));
    source.step_back(500_000).expect("in range");
    buffer.clock().reset("drill").expect("a new identity");
    assert!(matches!(push(&buffer, 3), Err(Refused::ClockReset { .. })));
    assert!(matches!(push_many(&buffer, &[4, 5]), Err((0, Refused::ClockReset { .. }))));
    assert_eq!(counters(&buffer), [6, 0, 0, 3, 3]);
    source.advance(1_000_000).expect("in range");
    push(&buffer, 6).expect("the clock has caught up");
    assert_eq!((counters(&buffer), events(buffer.drain(9))), ([7, 0, 1, 3, 3], vec![1, 2, 6]));
}

/// Without memory for the result, events stay inside.
#[test]
fn without_memory_events_stay_inside() {
    let buffer = with(8, Overflow::Reject);
    (0..5).for_each(|event| assert!(push(&buffer, event).is_ok()));
    let refused = buffer.try_drain(3, |events| Err(OutOfMemory { events }));
    assert_eq!((refused, counters(&buffer)), (Err(OutOfMemory { events: 3 }), [5, 0, 0, 0, 5]));
    let mut counts = Vec::new();
    let drained = buffer.try_drain(usize::MAX, |events| {
        counts.push(events);
        Ok(())
    });
    assert_eq!((drained.map(events), counts), (Ok(vec![0, 1, 2, 3, 4]), vec![5]));
}

/// If one event arrives during a drain of 80 events, the drain prepares for only an eighth more: 80 + 10 + 1 events.
#[test]
fn a_drain_prepares_for_little_more_than_it_takes() {
    let buffer = on(&source(), BufferConfig::new(1_000));
    push_many(&buffer, &[0; 80]).unwrap();
    let mut bounds = Vec::new();
    let drained = buffer.try_drain(usize::MAX, |bound| {
        if bounds.is_empty() {
            push(&buffer, 1).unwrap();
        }
        bounds.push(bound);
        Ok(())
    });
    assert_eq!((drained.unwrap().len(), bounds), (81, vec![80, 91]));
}
