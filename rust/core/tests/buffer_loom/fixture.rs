//! [`Fixture`]: the buffer of a model, its clock, and a count of its events.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use flocktime_core::{
    BufferConfig, Clock, Config, Empty, EventBuffer, Overflow, Refused, Run, SourceFailed, TimeSource, Timestamp,
};
use loom::cell::UnsafeCell;

use crate::explore::pause;

/// The first reading of the clock, in microseconds.
pub(crate) const START_US: i64 = 1000;
/// How late an event may come if timestamps are given, in microseconds.
pub(crate) const MAX_DELAY_US: u64 = 10;

/// How many events of each number were created and not dropped.
/// With atomics of `std`, so that it does not order the threads of a model.
#[derive(Clone, Debug, Default)]
struct Alive(Arc<[AtomicI64; 8]>);

impl Alive {
    fn counts(&self) -> [i64; 8] {
        self.0.each_ref().map(|count| count.load(Ordering::Relaxed))
    }
}

/// An event with a number, which counts while it exists.
#[derive(Debug)]
pub(crate) struct Event {
    id: usize,
    alive: Alive,
    /// Reads of the event read this cell, and its drop writes it. So the model checker reports accesses without an order.
    access: UnsafeCell<()>,
}

impl Event {
    pub(crate) fn id(&self) -> usize {
        self.access.with(|_| self.id)
    }
}

impl Drop for Event {
    fn drop(&mut self) {
        self.access.with_mut(|_| ());
        self.alive.0[self.id].fetch_sub(1, Ordering::Relaxed);
    }
}

/// A time that changes only when it is set. Each reading accesses a word of the model checker. Otherwise the checker would not
/// vary the order in which two threads get timestamps, because it does not see the clock's own word.
#[derive(Clone)]
pub(crate) struct Source {
    us: Arc<AtomicI64>,
    readings: Arc<loom::sync::atomic::AtomicU64>,
}

impl Source {
    pub(crate) fn advance(&self, us: i64) {
        self.us.fetch_add(us, Ordering::Relaxed);
    }
}

impl TimeSource for Source {
    fn wall_ns(&self) -> Result<i64, SourceFailed> {
        self.readings.fetch_add(1, Ordering::Relaxed);
        Ok(self.us.load(Ordering::Relaxed) * 1000)
    }

    fn monotonic_ns(&self) -> u64 {
        0
    }
}

#[derive(Clone)]
pub(crate) struct Fixture {
    // An `Arc` of `std`, so that the model checker has fewer steps to interleave. The threads are joined before the buffer is
    // dropped.
    pub(crate) buffer: Arc<EventBuffer<Box<Event>, Source>>,
    pub(crate) source: Source,
    /// The buffer issues the timestamps, so its watermark is exact.
    pub(crate) is_exact: bool,
    alive: Alive,
}

/// An event that was taken out: its timestamp and its number.
pub(crate) type Seen = (Timestamp, usize);

impl Fixture {
    pub(crate) fn new(config: BufferConfig) -> Self {
        let source = Source { us: Arc::new(AtomicI64::new(START_US)), readings: Arc::default() };
        let clock = Clock::new(source.clone(), Config::new(|| 7));
        // The first reading of a clock does more than the others, which is not part of the model.
        clock.now().unwrap();
        let buffer = Arc::new(EventBuffer::new(Arc::new(clock), config).unwrap());
        Self { buffer, source, is_exact: config.max_delay_us.is_none(), alive: Alive::default() }
    }

    pub(crate) fn rejecting(capacity: usize) -> Self {
        Self::new(BufferConfig::new(capacity))
    }

    /// A buffer that also accepts given timestamps.
    pub(crate) fn delayed(capacity: usize) -> Self {
        Self::new(BufferConfig { max_delay_us: Some(MAX_DELAY_US), ..BufferConfig::new(capacity) })
    }

    pub(crate) fn with(capacity: usize, overflow: Overflow) -> Self {
        Self::new(BufferConfig { overflow, ..BufferConfig::new(capacity) })
    }

    /// The same with an empty buffer whose tickets start over after `count` events.
    pub(crate) fn before_tickets_wrap(self, count: u64) -> Self {
        const TICKETS: u64 = 1 << 47;
        let config = BufferConfig::new(self.buffer.capacity());
        let buffer = EventBuffer::starting_at(Arc::clone(self.buffer.clock()), config, TICKETS - count);
        Self { buffer: Arc::new(buffer.unwrap()), ..self }
    }

    /// The same after the buffer has been full once. The next `capacity - 1` pushes then find room and spare nodes at once, which
    /// saves so many steps that a model of several producers can afford more preemptions. `supply.rs` covers the other paths.
    pub(crate) fn warm(self) -> Self {
        self.push_many(self.buffer.capacity());
        self.rest();
        self.put(0); // This push refreshes `recent_front`.
        self.pop();
        self
    }

    /// The same with `count` events inside, numbered from zero.
    pub(crate) fn holding(self, count: usize) -> Self {
        for id in 0..count {
            self.put(id);
        }
        self
    }

    #[allow(clippy::unnecessary_box_returns, reason = "an event must fit into one word")]
    pub(crate) fn event(&self, id: usize) -> Box<Event> {
        self.alive.0[id].fetch_add(1, Ordering::Relaxed);
        Box::new(Event { id, alive: self.alive.clone(), access: UnsafeCell::new(()) })
    }

    pub(crate) fn push(&self, id: usize) -> Result<Timestamp, Refused> {
        self.buffer.try_push_with(|_| self.event(id))
    }

    /// Pushes an event that must be accepted.
    pub(crate) fn put(&self, id: usize) -> Seen {
        (self.push(id).unwrap(), id)
    }

    /// Pushes the events from zero to `count`. Returns how many were accepted.
    pub(crate) fn push_many(&self, count: usize) -> usize {
        let make = |from, run: Run| (from..from + run.len()).map(|id| self.event(id)).collect();
        self.buffer.try_push_many_with(count, make).map_or_else(|(pushed, _)| pushed, |()| count)
    }

    /// Pushes an event again and again until there is room.
    pub(crate) fn push_until_accepted(&self, id: usize) -> Seen {
        let mut turns = 0;
        loop {
            match self.push(id) {
                Ok(timestamp) => return (timestamp, id),
                Err(Refused::Full { .. }) => (),
                Err(why) => panic!("{why:?}"),
            }
            pause(&mut turns);
        }
    }

    pub(crate) fn try_pop(&self) -> Result<Seen, Empty> {
        self.buffer.try_pop().map(|(timestamp, event)| (timestamp, event.id()))
    }

    /// The oldest event, if there is one.
    pub(crate) fn pop(&self) -> Option<Seen> {
        self.try_pop().ok()
    }

    pub(crate) fn drain(&self, most: usize) -> Vec<Seen> {
        self.buffer.drain(most).into_iter().map(|(timestamp, event)| (timestamp, event.id())).collect()
    }

    /// All events that are left.
    pub(crate) fn rest(&self) -> Vec<Seen> {
        self.drain(usize::MAX)
    }

    pub(crate) fn watermark(&self) -> Option<Timestamp> {
        self.buffer.watermark().unwrap()
    }

    /// Ends a model, after its threads. Checks the counters of the buffer, and that each event is dropped exactly once, at the
    /// latest with the buffer.
    pub(crate) fn finish(self) {
        let stats = self.buffer.stats();
        let sum = stats.drained + stats.dropped + stats.rejected + stats.inside;
        assert_eq!(stats.pushed, sum, "the counters do not add up: {stats:?}");
        assert!(stats.high_water <= stats.capacity, "{stats:?}");
        let alive = self.alive.clone();
        assert_eq!(alive.counts().iter().sum::<i64>(), stats.inside as i64, "{alive:?} {stats:?}");
        assert_eq!(Arc::strong_count(&self.buffer), 1, "a thread was not joined");
        drop(self);
        assert_eq!(alive.counts(), [0; 8], "an event was not dropped, or twice");
    }
}

/// Asserts that the timestamps are strictly ascending.
pub(crate) fn assert_ascending(seen: &[Seen]) {
    assert!(seen.is_sorted_by(|one, next| one.0 < next.0), "out of order: {seen:?}");
}

/// The numbers of these events, sorted.
pub(crate) fn ids<'a>(seen: impl IntoIterator<Item = &'a Seen>) -> Vec<usize> {
    let mut ids: Vec<_> = seen.into_iter().map(|&(_, id)| id).collect();
    ids.sort_unstable();
    ids
}
