//! The buffer is linearizable: concurrent calls have the same results as some sequence of atomic steps. The tests record random
//! calls of several threads and compare each history with a sequential queue in timestamp order.

mod calls;
mod history;
mod queues;
mod search;
mod spec;

use std::collections::hash_map::RandomState;
use std::hash::BuildHasher;
use std::sync::Arc;
use std::time::Instant;

use flocktime_core::{BufferConfig, Clock, Config, EventBuffer, Overflow};

use calls::{Answer, Call, Op, Queue};
use history::{Random, record};
use queues::{Mistake, Mistaken, StandingTime};
use search::is_linearizable;

/// The environment variable `HISTORIES_ROUNDS` replaces it.
const ROUNDS: usize = 4000;

/// A number from the environment, if the variable is set.
fn setting<N: std::str::FromStr>(name: &str) -> Option<N> {
    std::env::var(name).ok().and_then(|value| value.parse().ok())
}

/// The environment variable `HISTORIES_SEED`, or else a random seed.
fn seed() -> u64 {
    let seed = setting("HISTORIES_SEED").unwrap_or_else(|| RandomState::new().hash_one(0));
    println!("HISTORIES_SEED={seed}");
    seed
}

/// Records histories of new queues with capacities from one to three. Returns the first one that is not linearizable.
fn find_bad<Q: Queue>(make: impl Fn(BufferConfig) -> Q, overflow: Overflow, rounds: usize) -> Option<Vec<Call>> {
    let mut random = Random::new(seed());
    let start = Instant::now();
    let (mut calls, mut overlaps) = (0, 0);
    for round in 0..rounds {
        let config = BufferConfig { overflow, ..BufferConfig::new(1 + round % 3) };
        let history = record(&make(config), &mut random);
        calls += history.len();
        overlaps += history.iter().filter(|call| history.iter().any(|other| call.overlaps(other))).count();
        if !is_linearizable(&history, config) {
            return Some(history);
        }
    }
    let seconds = start.elapsed().as_secs_f64();
    println!("{rounds} histories of {calls} calls, {overlaps} of which overlapped others, {seconds:.1} s");
    None
}

/// Two or three threads call `push`, `push_many`, `try_pop`, `drain`, `len`, `watermark` and `close` of the event buffer.
#[test]
fn histories_are_linearizable() {
    let make = |config| {
        let clock = Arc::new(Clock::new(StandingTime::default(), Config::new(|| 7)));
        EventBuffer::<u64, _>::new(clock, config).unwrap()
    };
    for overflow in [Overflow::Reject, Overflow::DropOldest] {
        if let Some(history) = find_bad(make, overflow, setting("HISTORIES_ROUNDS").unwrap_or(ROUNDS)) {
            panic!("not linearizable under {overflow:?}: {history:#?}");
        }
    }
}

/// A queue with a lock and no mistake passes, so the next test finds the mistakes and not the queue.
#[test]
fn a_locked_queue_passes() {
    assert_eq!(find_bad(|config| Mistaken::new(config.capacity, Mistake::None), Overflow::Reject, ROUNDS / 4), None);
}

/// Each mistake is found.
#[test]
fn mistakes_are_found() {
    for mistake in Mistake::ALL {
        let bad = find_bad(|config| Mistaken::new(config.capacity, mistake), Overflow::Reject, 100 * ROUNDS);
        assert!(bad.is_some(), "{mistake:?} survived");
    }
}

/// Judges a history of several calls of thread 0 and one call of thread 1, which lasts from `from` to `to`. The calls of thread 0
/// last from 10 to 11, from 12 to 13, and so on.
fn judge_under(overflow: Overflow, calls: &[(Op, Answer)], (op, answer): (Op, Answer), from: usize, to: usize) -> bool {
    let own = calls.iter().zip(0..).map(|((op, answer), at)| Call {
        op: *op,
        answer: answer.clone(),
        from: 10 + 2 * at,
        to: 11 + 2 * at,
    });
    let other = Call { op, answer, from, to };
    is_linearizable(&own.chain([other]).collect::<Vec<_>>(), BufferConfig { overflow, ..BufferConfig::new(2) })
}

fn judge(calls: &[(Op, Answer)], other: (Op, Answer), from: usize, to: usize) -> bool {
    judge_under(Overflow::Reject, calls, other, from, to)
}

const fn push(value: u64, timestamp: u128) -> (Op, Answer) {
    (Op::Push(value), Answer::Pushed(timestamp))
}

const fn pop(value: u64, timestamp: u128) -> (Op, Answer) {
    (Op::Pop, Answer::Popped(timestamp, value))
}

fn drain(most: usize, batch: &[(u128, u64)]) -> (Op, Answer) {
    (Op::Drain(most), Answer::Drained(batch.to_vec()))
}

const fn len(length: usize) -> (Op, Answer) {
    (Op::Len, Answer::Len(length))
}

/// The checker accepts and rejects these hand-made histories correctly.
#[test]
fn the_checker_is_correct() {
    let empty = || (Op::Pop, Answer::Empty);
    let two = [push(0, 5), push(1, 6)];
    assert!(judge(&two, empty(), 1, 2), "empty before the push");
    assert!(judge(&two, empty(), 1, 20), "empty beside the push");
    assert!(!judge(&two, empty(), 20, 21), "empty after the push");
    assert!(judge(&two, pop(0, 5), 20, 21));
    assert!(!judge(&two, pop(1, 6), 20, 21), "the second before the first");
    assert!(!judge(&two, pop(0, 5), 1, 2), "popped before it was pushed");
    assert!(!judge(&two, pop(0, 7), 20, 21), "with another timestamp");
    assert!(!judge(&[push(0, 6), push(1, 5)], empty(), 1, 2), "timestamps that go back");
    assert!(!judge(&two, (Op::Push(2), Answer::Pushed(7)), 20, 21), "three events at a capacity of two");
    assert!(judge(&two, (Op::Push(2), Answer::Full), 12, 13), "full from the second on");
    assert!(!judge(&two, (Op::Push(2), Answer::Full), 1, 2), "full while empty");
    assert!(!judge(&two, (Op::Watermark, Answer::Watermark(5)), 20, 21), "an event inside has this timestamp");
    assert!(judge(&two, (Op::Watermark, Answer::Watermark(4)), 1, 20));
    assert!(!judge(&two, (Op::Watermark, Answer::Watermark(5)), 1, 2), "a later event has this timestamp");
    assert!(!judge(&two, (Op::Close, Answer::Done), 1, 2), "pushed after close");
    assert!(judge(&two, (Op::Close, Answer::Done), 20, 21));
}

/// A drain that returns fewer events than requested must return all events that were inside at one moment of the call.
#[test]
fn the_checker_rejects_a_drain_that_leaves_an_earlier_event() {
    let two = [push(0, 5), push(1, 6)];
    assert!(judge(&two, drain(3, &[(5, 0), (6, 1)]), 20, 21));
    assert!(judge(&two, drain(1, &[(5, 0)]), 20, 21), "only one event was requested");
    assert!(!judge(&two, drain(1, &[(5, 0), (6, 1)]), 20, 21), "more events than requested");
    assert!(!judge(&two, drain(2, &[(5, 0)]), 20, 21), "the second push had returned");
    assert!(!judge(&two, drain(2, &[]), 20, 21), "both pushes had returned");
    assert!(judge(&[push(0, 5), push(1, 6), len(2)], drain(2, &[(5, 0)]), 1, 20), "a push between the two steps");
    let then_popped = [push(0, 5), push(1, 6), pop(1, 6)];
    assert!(!judge(&then_popped, drain(2, &[(5, 0)]), 14, 20), "the first event was never alone during the drain");
}

/// A batch appears at once and in timestamp order, and `push_many` refuses only events that do not fit.
#[test]
fn the_checker_rejects_wrong_batches() {
    let push_three = |batches: &[usize]| {
        let answer = Answer::PushedMany { batches: batches.to_vec(), refusal: Some(Box::new(Answer::Full)) };
        (Op::PushMany { first: 0, count: 3 }, answer)
    };
    assert!(judge(&[len(1)], push_three(&[1, 1]), 1, 20));
    assert!(!judge(&[len(1)], push_three(&[2]), 1, 20), "half of a batch");
    assert!(!judge(&[], push_three(&[1]), 1, 2), "there was room for another event");
    assert!(judge(&[pop(0, 5), pop(1, 6)], push_three(&[2]), 1, 2));
    assert!(!judge(&[pop(0, 6), pop(1, 5)], push_three(&[2]), 1, 2), "timestamps that go back");
}

/// Under `DropOldest`, a push is never refused for lack of room, and evicts no more than necessary.
#[test]
fn the_checker_rejects_wrong_evictions() {
    let ends_with = |calls: &[_], last| judge_under(Overflow::DropOldest, calls, last, 20, 21);
    let three = [push(0, 5), push(1, 6), push(2, 7)];
    assert!(ends_with(&three, pop(1, 6)));
    assert!(!ends_with(&three, pop(0, 5)), "the oldest event stayed");
    assert!(!ends_with(&three, pop(2, 7)), "two events were evicted");
    assert!(!ends_with(&three, (Op::Stats, Answer::Dropped(0))), "the eviction was not counted");
    assert!(!ends_with(&three, (Op::Push(3), Answer::Full)));
    let closed = [push(0, 5), push(1, 6), (Op::Close, Answer::Done), (Op::Push(2), Answer::Closed)];
    assert!(ends_with(&closed, len(2)));
    assert!(!ends_with(&closed, len(1)), "an eviction after close");
}
