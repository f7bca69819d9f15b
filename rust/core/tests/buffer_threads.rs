//! Eight producers, one or two slow consumers and a thread that reads the watermark. Each event ends once, the order is strict
//! and the watermark is correct. `-- --ignored` runs the long campaign.

use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};
use std::thread;
use std::time::Instant;

use flocktime_core::{
    BufferConfig, BufferStats, Clock, Config, Empty, EventBuffer, OsSource, Overflow, Refused, SeqLatch, Timestamp,
};

const PRODUCERS: u32 = 8;
const CAPACITY: usize = 256;

/// What the ledger adds for an event that exists, that a consumer took out and that was refused. The values differ so much that
/// their sum shows if an event ended twice. An event that the buffer dropped leaves zero.
const EXISTS: u8 = 16;
const DRAINED: u8 = 1;
const REJECTED: u8 = 64;

/// The sum for each event, by producer and number. All accesses are relaxed, so that they do not order the threads.
struct Ledger {
    each: u32,
    sums: Vec<AtomicU8>,
}

impl Ledger {
    fn note(&self, producer: u32, number: u32, value: u8) {
        self.sums[(producer * self.each + number) as usize].fetch_add(value, Ordering::Relaxed);
    }

    fn count(&self, sum: u8) -> u64 {
        self.sums.iter().filter(|found| found.load(Ordering::Relaxed) == sum).count() as u64
    }
}

/// An event that notes in the ledger whether it exists. Its fields are not atomic, so `ThreadSanitizer` reports a read that comes
/// too early.
struct Event<'a> {
    ledger: &'a Ledger,
    producer: u32,
    number: u32,
}

impl<'a> Event<'a> {
    fn boxed(ledger: &'a Ledger, producer: u32, number: u32) -> Box<Self> {
        ledger.note(producer, number, EXISTS);
        Box::new(Self { ledger, producer, number })
    }
}

impl Drop for Event<'_> {
    fn drop(&mut self) {
        self.ledger.note(self.producer, self.number, EXISTS.wrapping_neg());
    }
}

type Buffer<'a> = EventBuffer<Box<Event<'a>>, OsSource>;

/// Closes the buffer if this thread panics, so that no other thread waits for it.
struct CloseOnPanic<'a, 'b>(&'a Buffer<'b>);

impl Drop for CloseOnPanic<'_, '_> {
    fn drop(&mut self) {
        if thread::panicking() {
            self.0.close();
        }
    }
}

/// Pushes the events of one producer, mostly one by one. Each timestamp is greater than the last one and than an earlier
/// watermark. With [`Overflow::Block`], refused events are pushed again.
fn produce<'a>(buffer: &Buffer<'a>, ledger: &'a Ledger, producer: u32, overflow: Overflow) {
    let _guard = CloseOnPanic(buffer);
    let mut last = Timestamp::MIN;
    let mut number = 0;
    while number < ledger.each {
        if number % 256 == 0 {
            last = last.max(watermark(buffer));
        }
        let count = if number % 64 == 63 { 5.min(ledger.each - number) } else { 1 };
        let done = if count > 1 {
            buffer.try_push_many_with(count as usize, |from, run| {
                (number + from as u32..).take(run.len()).map(|number| Event::boxed(ledger, producer, number)).collect()
            })
        } else {
            let done = buffer.try_push_with(|_| Event::boxed(ledger, producer, number));
            done.map_err(|why| (0, why)).map(|timestamp| {
                assert!(timestamp > last, "{timestamp} does not follow {last}");
                last = timestamp;
            })
        };
        let next = number + count;
        if let Err((pushed, why)) = done {
            assert!(matches!(why, Refused::Full { capacity: CAPACITY }), "{why:?}");
            number += pushed as u32;
            thread::yield_now();
            if overflow == Overflow::Block {
                continue;
            }
            (number..next).for_each(|number| ledger.note(producer, number, REJECTED));
        }
        number = next;
    }
}

fn watermark(buffer: &Buffer<'_>) -> Timestamp {
    buffer.watermark().expect("the clock works").expect("the buffer issues the timestamps")
}

/// The first and the last timestamp of each batch.
type Batches = Vec<(Timestamp, Timestamp)>;

/// Takes out all events, in batches or one by one. Each event is greater than the watermarks that this thread
/// and `read_watermarks` have read before.
fn consume(buffer: &Buffer<'_>, ledger: &Ledger, seen: &SeqLatch<2>) -> Batches {
    let _guard = CloseOnPanic(buffer);
    let mut batches = Batches::new();
    let mut batch = Vec::new();
    loop {
        let shown = watermark(buffer).max(read(seen));
        assert!(batches.last().is_none_or(|last| last.1 <= shown), "the watermark went back");
        batch.extend(buffer.drain(1 + batches.len() % 100));
        if batch.is_empty() {
            match buffer.try_pop() {
                Ok(event) => batch.push(event),
                Err(Empty::Closed) => return batches,
                Err(Empty::Nothing) => {
                    thread::yield_now();
                    continue;
                }
            }
        }
        assert!(batch[0].0 > shown, "{} is not greater than the watermark {shown}", batch[0].0);
        assert!(batch.windows(2).all(|pair| pair[0].0 < pair[1].0), "a batch is out of order");
        batches.push((batch[0].0, batch[batch.len() - 1].0));
        for (_, event) in batch.drain(..) {
            ledger.note(event.producer, event.number, DRAINED);
            (0..20).for_each(|_| std::hint::spin_loop()); // slow
        }
    }
}

fn read(seen: &SeqLatch<2>) -> Timestamp {
    seen.read(|&[high, low]| Timestamp::from_u128(u128::from(high) << 64 | u128::from(low)))
}

/// Reads the watermark until the buffer is closed, and publishes it to the consumers. It never goes back, and the events inside
/// are greater.
fn read_watermarks(buffer: &Buffer<'_>, seen: &SeqLatch<2>) -> u64 {
    let _guard = CloseOnPanic(buffer);
    let mut last = Timestamp::MIN;
    let mut readings = 0;
    while !buffer.is_closed() {
        let shown = watermark(buffer);
        assert!(shown >= last, "the watermark went back from {last} to {shown}");
        assert!(seen.try_write([(shown.to_u128() >> 64) as u64, shown.to_u128() as u64]), "the only writer");
        last = shown;
        readings += 1;
        let mut previous = shown;
        buffer.visit(|timestamp, event| {
            assert!(timestamp > previous && event.number < event.ledger.each, "{timestamp} follows {previous}");
            previous = timestamp;
        });
        thread::yield_now();
    }
    readings
}

/// Runs all threads once, checks the counters and the order, and prints the counters.
fn hammer(overflow: Overflow, consumers: usize, each: u32) -> BufferStats {
    static NODE: AtomicU64 = AtomicU64::new(1);
    let clock = Clock::new(OsSource, Config::new(|| NODE.fetch_add(1, Ordering::Relaxed)));
    let ledger = Ledger { each, sums: (0..PRODUCERS * each).map(|_| AtomicU8::new(0)).collect() };
    let config = BufferConfig { overflow, ..BufferConfig::new(CAPACITY) };
    let buffer = EventBuffer::new(clock.into(), config).expect("a valid capacity");
    let seen = SeqLatch::new([0, 0]);
    let start = Instant::now();
    let (batches, readings) = thread::scope(|scope| {
        let (buffer, ledger, seen) = (&buffer, &ledger, &seen);
        let reader = scope.spawn(|| read_watermarks(buffer, seen));
        let consumers: Vec<_> = (0..consumers).map(|_| scope.spawn(|| consume(buffer, ledger, seen))).collect();
        let producers: Vec<_> =
            (0..PRODUCERS).map(|one| scope.spawn(move || produce(buffer, ledger, one, overflow))).collect();
        for producer in producers {
            producer.join().expect("no panic");
        }
        buffer.close();
        let batches: Vec<Batches> = consumers.into_iter().map(|one| one.join().expect("no panic")).collect();
        (batches.concat(), reader.join().expect("no panic"))
    });
    let time = start.elapsed();

    assert_eq!(watermark(&buffer), Timestamp::MAX);
    let stats = buffer.stats();
    drop(buffer);
    assert_eq!((stats.inside, stats.closed), (0, true));
    assert_eq!(stats.pushed, u64::from(PRODUCERS * each));
    assert!(stats.high_water <= CAPACITY as u64);
    let ends = [DRAINED, 0, REJECTED].map(|end| ledger.count(end));
    assert_eq!(ends, [stats.drained, stats.dropped, stats.rejected], "each event ends once");
    assert_eq!(ends.iter().sum::<u64>(), stats.pushed);
    assert_one_sequence(batches.clone());
    println!(
        "{overflow:?}: consumers {consumers}, watermarks {readings}, batches {}, {time:.2?}, {stats:?}",
        batches.len()
    );
    stats
}

/// The batches of all consumers do not overlap, so together they are one strictly ascending sequence.
fn assert_one_sequence(mut batches: Batches) {
    batches.sort_unstable();
    assert!(batches.windows(2).all(|pair| pair[0].1 < pair[1].0), "two batches overlap");
}

fn campaign(each: u32) {
    for consumers in [1, 2] {
        let rejecting = hammer(Overflow::Reject, consumers, each);
        assert_eq!(rejecting.dropped, 0);
        let dropping = hammer(Overflow::DropOldest, consumers, each);
        assert_eq!(dropping.rejected, 0);
        let blocking = hammer(Overflow::Block, consumers, each);
        assert_eq!((blocking.dropped, blocking.rejected), (0, 0));
    }
}

/// Each event is drained, dropped or rejected, and only once. 8 producers push 20,000 events each, under each overflow policy.
#[test]
fn every_event_ends_once() {
    campaign(20_000);
}

/// The same with 1,000,000 events for each producer.
#[test]
#[ignore = "the long campaign: run with --release -- --ignored"]
fn every_event_ends_once_at_full_size() {
    campaign(1_000_000);
}
