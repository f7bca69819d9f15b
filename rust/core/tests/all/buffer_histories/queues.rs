//! The tested queues: the event buffer, and a queue with a lock and deliberate mistakes.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::thread;

use flocktime_core::{Empty, EventBuffer, Refused, SourceFailed, TimeSource, Timestamp};

use super::spec::{Answer, Op};

pub(crate) trait Queue: Sync {
    fn call(&self, op: &Op) -> Answer;
}

/// A time that stands still. Every other reading yields the processor. `push` and `watermark` read the clock between the load and
/// the compare-and-swap of a cursor, so another thread often runs in between.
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

impl Queue for EventBuffer<u64, StandingTime> {
    fn call(&self, op: &Op) -> Answer {
        match *op {
            Op::Push(value) => match self.try_push_with(|_| value.into()) {
                Ok(timestamp) => Answer::Pushed(timestamp.to_u128()),
                Err(Refused::Full { .. }) => Answer::Full,
                Err(Refused::Closed) => Answer::Closed,
                Err(why) => Answer::Refused(why),
            },
            Op::Pop => match self.try_pop() {
                Ok((timestamp, value)) => Answer::Popped(timestamp.to_u128(), value as u32),
                Err(Empty::Nothing) => Answer::Empty,
                Err(Empty::Closed) => Answer::Closed,
            },
            Op::Drain(most) => Answer::Drained(
                self.drain(most).into_iter().map(|(timestamp, value)| (timestamp.to_u128(), value as u32)).collect(),
            ),
            Op::Watermark => match self.watermark().unwrap().expect("the buffer issues the timestamps") {
                Timestamp::MAX => Answer::FinalWatermark,
                timestamp => Answer::Watermark(timestamp.to_u128()),
            },
            Op::Close => {
                self.close();
                Answer::Done
            }
        }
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
}

impl Mistake {
    pub(crate) const ALL: [Self; 5] =
        [Self::EarlyTimestamp, Self::Newest, Self::Twice, Self::CloseLate, Self::Watermark];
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
    events: VecDeque<(u128, u32)>,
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

    fn push(&self, value: u32) -> Answer {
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
            Op::Pop => self.pop(),
            Op::Drain(most) => {
                let mut state = self.lock();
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
