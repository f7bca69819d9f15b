//! The sequential queue. `buffer_parking` uses this file too.
//!
//! Each call takes effect in one atomic step, with three exceptions. All steps of a call lie between its beginning and its end.
//!
//! - A drain that returns fewer events than requested first chooses all events that are inside, and then removes them. It can
//!   miss a push between these steps, but never a push that had returned before the drain began.
//! - `push_many` appends one batch in each step.
//! - Under `DropOldest`, each eviction is a step. A push may evict only while its events do not fit.

use std::collections::VecDeque;

use flocktime_core::{BufferConfig, Overflow};

use super::calls::{Answer, Call, Op};

/// An atomic part of a call.
pub(crate) enum Step<'a> {
    /// Appends consecutive values. `push_many` returns no timestamps, so they are checked when the events are taken.
    Append {
        first: u64,
        count: usize,
        timestamp: Option<u128>,
    },
    Refuse {
        count: usize,
        why: &'a Answer,
    },
    /// Finds that exactly these events are inside.
    Choose(&'a [(u128, u64)]),
    Remove(&'a [(u128, u64)]),
    /// Any other call.
    Whole(Op, &'a Answer),
}

/// Splits a call into the steps that its result claims.
pub(crate) fn steps(call: &Call) -> Vec<Step<'_>> {
    match (call.op, &call.answer) {
        (Op::Push(first) | Op::PushAt(first), &Answer::Pushed(timestamp)) => {
            vec![Step::Append { first, count: 1, timestamp: Some(timestamp) }]
        }
        (Op::Push(_) | Op::PushAt(_), why) => vec![Step::Refuse { count: 1, why }],
        (Op::PushMany { first, count }, Answer::PushedMany { batches, refusal }) => {
            let mut steps = Vec::new();
            let mut accepted = 0;
            for &size in batches {
                steps.push(Step::Append { first: first + accepted as u64, count: size, timestamp: None });
                accepted += size;
            }
            match refusal {
                Some(why) => steps.push(Step::Refuse { count: count - accepted, why }),
                None => assert_eq!(accepted, count, "a successful call pushes all events"),
            }
            steps
        }
        (Op::Drain(most), Answer::Drained(batch)) if batch.len() < most => {
            vec![Step::Choose(batch), Step::Remove(batch)]
        }
        (Op::Drain(most), Answer::Drained(batch)) if batch.len() == most => vec![Step::Remove(batch)],
        (op, answer) => vec![Step::Whole(op, answer)],
    }
}

/// A bounded queue. Without `max_delay_us`, it is in timestamp order.
#[derive(Clone, Debug)]
pub(crate) struct Spec {
    config: BufferConfig,
    events: VecDeque<(Option<u128>, u64)>,
    /// All events that are pushed later have greater timestamps.
    last: u128,
    /// All events that are taken later have greater timestamps, and no later watermark is smaller.
    passed: u128,
    dropped: u64,
    is_closed: bool,
}

impl Spec {
    pub(crate) const fn new(config: BufferConfig) -> Self {
        Self { config, events: VecDeque::new(), last: 0, passed: 0, dropped: 0, is_closed: false }
    }

    /// Returns the queue after a step, or `None` if the step is impossible now.
    pub(crate) fn after(&self, step: &Step<'_>) -> Option<Self> {
        let mut next = self.clone();
        next.apply(step).then_some(next)
    }

    /// Returns the queue without its oldest event, or `None` if the step has no reason to evict that event.
    pub(crate) fn after_eviction_for(&self, step: &Step<'_>) -> Option<Self> {
        let (Step::Append { count, .. } | Step::Refuse { count, .. }) = *step else { return None };
        if !self.evicts() || self.has_room(count) {
            return None;
        }
        let mut next = self.clone();
        next.events.pop_front()?;
        next.dropped += 1;
        Some(next)
    }

    /// Returns whether the step was possible. Otherwise the state is meaningless afterwards.
    fn apply(&mut self, step: &Step<'_>) -> bool {
        match *step {
            Step::Append { first, count, timestamp } => self.append(first, count, timestamp),
            Step::Refuse { why: Answer::Full, .. } => !self.is_closed && !self.has_room(1) && !self.evicts(),
            Step::Refuse { why: Answer::Closed, .. } => self.is_closed,
            Step::Choose(batch) => batch.len() == self.events.len() && self.begins_with(batch),
            Step::Remove(batch) => self.remove(batch),
            Step::Whole(Op::Pop, &Answer::Popped(timestamp, value)) => self.remove(&[(timestamp, value)]),
            Step::Whole(Op::Pop, Answer::Empty) => !self.is_closed && self.events.is_empty(),
            Step::Whole(Op::Pop, Answer::Closed) | Step::Whole(Op::Watermark, Answer::FinalWatermark) => {
                self.is_closed && self.events.is_empty()
            }
            Step::Whole(Op::Len, &Answer::Len(length)) => length == self.events.len(),
            Step::Whole(Op::Stats, &Answer::Dropped(count)) => count == self.dropped,
            Step::Whole(Op::Watermark, &Answer::Watermark(timestamp)) => self.raise_watermark(timestamp),
            Step::Whole(Op::Close, Answer::Done) => {
                self.is_closed = true;
                true
            }
            _ => false,
        }
    }

    fn append(&mut self, first: u64, count: usize, timestamp: Option<u128>) -> bool {
        if self.is_closed || !self.has_room(count) || timestamp.is_some_and(|timestamp| timestamp <= self.last) {
            return false;
        }
        self.events.extend((first..).take(count).map(|value| (timestamp, value)));
        if self.is_ordered() {
            self.last = timestamp.unwrap_or(self.last);
        }
        true
    }

    fn remove(&mut self, batch: &[(u128, u64)]) -> bool {
        if !self.begins_with(batch) || !batch.is_sorted_by_key(|&(timestamp, _)| timestamp) {
            return false;
        }
        for &(timestamp, _) in batch {
            if timestamp <= self.passed {
                return false;
            }
            if self.is_ordered() {
                self.passed = timestamp;
            }
            self.events.pop_front();
        }
        true
    }

    fn raise_watermark(&mut self, watermark: u128) -> bool {
        let mut inside = self.events.iter().filter_map(|&(timestamp, _)| timestamp);
        let is_valid = watermark >= self.passed && inside.all(|timestamp| timestamp > watermark);
        self.passed = watermark;
        self.last = self.last.max(watermark);
        is_valid
    }

    /// Whether the batch consists of the oldest events.
    fn begins_with(&self, batch: &[(u128, u64)]) -> bool {
        let is_in_batch = |at: usize| {
            let (timestamp, value) = self.events[at];
            let is_same = |event: &(u128, u64)| event.1 == value && timestamp.is_none_or(|known| known == event.0);
            // A drain sorts the events of a queue that is not in timestamp order.
            if self.is_ordered() { is_same(&batch[at]) } else { batch.iter().any(is_same) }
        };
        batch.len() <= self.events.len() && (0..batch.len()).all(is_in_batch)
    }

    fn has_room(&self, count: usize) -> bool {
        self.events.len() + count <= self.config.capacity
    }

    fn evicts(&self) -> bool {
        self.config.overflow == Overflow::DropOldest
    }

    const fn is_ordered(&self) -> bool {
        self.config.max_delay_us.is_none()
    }
}
