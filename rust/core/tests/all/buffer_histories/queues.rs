//! A time source that provokes races in the event buffer, and a queue with a lock and deliberate mistakes.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::thread;

use flocktime_core::{Refused, SourceFailed, TimeSource};

use super::calls::{Answer, Op, Queue};

/// A time that stands still. Every other reading yields the processor. `push` and `watermark` read the clock between the load and
/// the compare-and-swap of the list's end, so another thread often runs in between.
#[derive(Default)]
pub(crate) struct StandingTime(AtomicU64);

impl TimeSource for StandingTime {
    fn wall_ns(&self) -> Result<i64, SourceFailed> {
        if self.0.fetch_add(1, Ordering::Relaxed).is_multiple_of(2) {
            thread::yield_now();
        }
        Ok(1_000_000_000)
    }

    fn monotonic_ns(&self) -> u64 {
        0
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mistake {
    None,
    /// The timestamp is issued before the lock is taken.
    EarlyTimestamp,
    /// A pop takes the newest event.
    Newest,
    /// Two consumers may get the same event.
    Twice,
    /// A push that found the queue open does not check again after it took the lock.
    CloseLate,
    /// The watermark is the current time, although events are inside.
    Watermark,
    /// A drain takes at most one event.
    ShortDrain,
}

impl Mistake {
    pub(crate) const ALL: [Self; 6] =
        [Self::EarlyTimestamp, Self::Newest, Self::Twice, Self::CloseLate, Self::Watermark, Self::ShortDrain];
}

/// A queue with a lock and one mistake.
pub(crate) struct Mistaken {
    capacity: usize,
    mistake: Mistake,
    clock: AtomicU64,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    events: VecDeque<(u128, u64)>,
    /// The last watermark or the timestamp of the last event that was taken out.
    passed: u128,
    is_closed: bool,
}

impl Mistaken {
    pub(crate) fn new(capacity: usize, mistake: Mistake) -> Self {
        Self { capacity, mistake, clock: AtomicU64::new(0), state: Mutex::default() }
    }

    fn now(&self) -> u128 {
        u128::from(1 + self.clock.fetch_add(1, Ordering::SeqCst))
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    /// Whether the queue makes this mistake. If so, lets another thread run, which makes the mistake visible.
    fn makes(&self, mistake: Mistake) -> bool {
        let is_it = self.mistake == mistake;
        if is_it {
            thread::yield_now();
        }
        is_it
    }

    fn push(&self, value: u64) -> Answer {
        let early = self.now();
        let was_open = !self.lock().is_closed;
        let (is_early, is_late) = (self.makes(Mistake::EarlyTimestamp), self.makes(Mistake::CloseLate));
        let mut state = self.lock();
        if state.is_closed && !(is_late && was_open) {
            return Answer::Closed;
        }
        if state.events.len() == self.capacity {
            return Answer::Full;
        }
        let timestamp = if is_early { early } else { self.now() };
        state.events.push_back((timestamp, value));
        Answer::Pushed(timestamp)
    }

    fn push_many(&self, first: u64, count: usize) -> Answer {
        let mut batches = Vec::new();
        for value in (first..).take(count) {
            match self.push(value) {
                Answer::Pushed(_) => batches.push(1),
                refusal => return Answer::PushedMany { batches, refusal: Some(Box::new(refusal)) },
            }
        }
        Answer::PushedMany { batches, refusal: None }
    }

    fn pop(&self) -> Answer {
        let seen = self.lock().events.front().copied();
        let is_twice = self.makes(Mistake::Twice);
        let mut state = self.lock();
        let event = if self.mistake == Mistake::Newest { state.events.pop_back() } else { state.events.pop_front() };
        let event = if is_twice && seen.is_some() { seen } else { event };
        match event {
            Some((timestamp, value)) => {
                state.passed = state.passed.max(timestamp);
                Answer::Popped(timestamp, value)
            }
            None if state.is_closed => Answer::Closed,
            None => Answer::Empty,
        }
    }
}

impl Queue for Mistaken {
    fn call(&self, op: &Op) -> Answer {
        match *op {
            Op::Push(value) => self.push(value),
            Op::PushAt(_) => Answer::Refused(Refused::MixedTimestamps),
            Op::PushMany { first, count } => self.push_many(first, count),
            Op::Len => Answer::Len(self.lock().events.len()),
            Op::Stats => Answer::Dropped(0),
            Op::Pop => self.pop(),
            Op::Drain(most) => {
                let mut state = self.lock();
                let most = if self.mistake == Mistake::ShortDrain { 1 } else { most };
                let count = most.min(state.events.len());
                let batch: Vec<_> = state.events.drain(..count).collect();
                state.passed = batch.last().map_or(state.passed, |&(timestamp, _)| state.passed.max(timestamp));
                Answer::Drained(batch)
            }
            Op::Watermark => {
                let mut state = self.lock();
                match (state.events.is_empty(), state.is_closed) {
                    (true, true) => return Answer::FinalWatermark,
                    (false, _) if self.mistake != Mistake::Watermark => (),
                    _ => state.passed = self.now(),
                }
                Answer::Watermark(state.passed)
            }
            Op::Close => {
                self.lock().is_closed = true;
                Answer::Done
            }
        }
    }
}
