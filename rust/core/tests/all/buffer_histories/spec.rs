//! The sequential queue, and the search for an order of calls that agrees with it.

use std::collections::VecDeque;

use flocktime_core::Refused;
use stateright::semantics::{ConsistencyTester, LinearizabilityTester, SequentialSpec};

use super::history::Call;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Op {
    Push(u32),
    Pop,
    /// Up to so many.
    Drain(usize),
    Watermark,
    Close,
}

/// The result of a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    Pushed(u128),
    Full,
    /// For a reason that does not occur in these tests.
    Refused(Refused),
    /// For a pop: closed and empty.
    Closed,
    Popped(u128, u32),
    Empty,
    Drained(Vec<(u128, u32)>),
    Watermark(u128),
    /// The watermark of a closed, empty queue.
    FinalWatermark,
    Done,
}

/// A bounded queue in timestamp order.
#[derive(Clone, Debug)]
struct Spec {
    capacity: usize,
    events: VecDeque<(u128, u32)>,
    /// All later events have greater timestamps.
    last: u128,
    /// The last watermark or the timestamp of the last event that was taken out.
    passed: u128,
    is_closed: bool,
}

impl Spec {
    /// Takes these events out. Returns whether they were the oldest.
    fn take(&mut self, events: &[(u128, u32)]) -> bool {
        let are_oldest =
            events.len() <= self.events.len() && self.events.iter().zip(events).all(|(one, other)| one == other);
        if let (true, Some(&(timestamp, _))) = (are_oldest, events.last()) {
            self.events.drain(..events.len());
            self.passed = self.passed.max(timestamp);
        }
        are_oldest
    }

    fn is_full(&self) -> bool {
        self.events.len() == self.capacity
    }
}

impl SequentialSpec for Spec {
    type Op = Op;
    type Ret = Answer;

    fn invoke(&mut self, _: &Op) -> Answer {
        unreachable!("every call of a history has returned")
    }

    fn is_valid_step(&mut self, op: &Op, answer: &Answer) -> bool {
        match (op, answer) {
            (Op::Push(value), &Answer::Pushed(timestamp)) => {
                let is_valid = !self.is_closed && !self.is_full() && timestamp > self.last;
                self.events.push_back((timestamp, *value));
                self.last = timestamp;
                is_valid
            }
            (Op::Push(_), Answer::Full) => !self.is_closed && self.is_full(),
            (Op::Push(_), Answer::Closed) => self.is_closed,
            (Op::Pop, &Answer::Popped(timestamp, value)) => self.take(&[(timestamp, value)]),
            (Op::Pop, Answer::Empty) => !self.is_closed && self.events.is_empty(),
            (Op::Pop, Answer::Closed) | (Op::Watermark, Answer::FinalWatermark) => {
                self.is_closed && self.events.is_empty()
            }
            // A batch may miss events that were pushed during the call, but it is empty only if the queue is.
            (Op::Drain(most), Answer::Drained(batch)) => {
                batch.len() <= *most && if batch.is_empty() { self.events.is_empty() } else { self.take(batch) }
            }
            (Op::Watermark, &Answer::Watermark(timestamp)) => {
                let is_valid = timestamp >= self.passed && self.events.iter().all(|&(inside, _)| inside > timestamp);
                self.passed = timestamp;
                self.last = self.last.max(timestamp);
                is_valid
            }
            (Op::Close, Answer::Done) => {
                self.is_closed = true;
                true
            }
            _ => false,
        }
    }
}

/// Whether some order of these calls agrees with the sequential queue. A call that ended before another one began must come
/// first.
pub(crate) fn is_linearizable(history: &[Call], capacity: usize) -> bool {
    let spec = Spec { capacity, events: VecDeque::new(), last: 0, passed: 0, is_closed: false };
    let mut tester = LinearizabilityTester::new(spec);
    let mut moments: Vec<_> =
        history.iter().flat_map(|call| [(call.from, true, call), (call.to, false, call)]).collect();
    moments.sort_unstable_by_key(|&(when, ..)| when);
    for (_, is_begin, call) in moments {
        let noted = if is_begin {
            tester.on_invoke(call.thread, call.op.clone())
        } else {
            tester.on_return(call.thread, call.answer.clone())
        };
        noted.expect("one call at a time");
    }
    tester.is_consistent()
}
