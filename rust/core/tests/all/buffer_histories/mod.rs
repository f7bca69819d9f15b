//! The buffer is linearizable: concurrent calls have the same results as some sequence of single calls. The tests record random
//! calls of several threads and compare each history with a sequential queue in timestamp order.

mod history;
mod queues;
mod spec;

use std::collections::hash_map::RandomState;
use std::hash::BuildHasher;
use std::sync::Arc;
use std::time::Instant;

use flocktime_core::{BufferConfig, Clock, Config, EventBuffer};

use history::{Call, Random, record};
use queues::{Mistake, Mistaken, Queue, StandingTime};
use spec::{Answer, Op, is_linearizable};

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
fn find_bad<Q: Queue>(make: impl Fn(usize) -> Q, rounds: usize) -> Option<Vec<Call>> {
    let mut random = Random::new(seed());
    let start = Instant::now();
    let (mut calls, mut overlaps) = (0, 0);
    for round in 0..rounds {
        let capacity = 1 + round % 3;
        let history = record(&make(capacity), &mut random);
        calls += history.len();
        overlaps += history.iter().filter(|call| history.iter().any(|other| call.overlaps(other))).count();
        if !is_linearizable(&history, capacity) {
            return Some(history);
        }
    }
    let seconds = start.elapsed().as_secs_f64();
    println!("{rounds} histories of {calls} calls, {overlaps} of which overlapped others, {seconds:.1} s");
    None
}

/// Two or three threads call `push`, `try_pop`, `drain`, `watermark` and `close` of the event buffer.
#[test]
fn histories_are_linearizable() {
    let make = |capacity| {
        let clock = Arc::new(Clock::new(StandingTime::default(), Config::new(|| 7)));
        EventBuffer::new(clock, BufferConfig::new(capacity)).unwrap()
    };
    if let Some(history) = find_bad(make, setting("HISTORIES_ROUNDS").unwrap_or(ROUNDS)) {
        panic!("not linearizable: {history:#?}");
    }
}

/// A queue with a lock and no mistake passes, so the next test finds the mistakes and not the queue.
#[test]
fn a_locked_queue_passes() {
    assert_eq!(find_bad(|capacity| Mistaken::new(capacity, Mistake::None), ROUNDS / 4), None);
}

/// Each mistake is found.
#[test]
fn mistakes_are_found() {
    for mistake in Mistake::ALL {
        let bad = find_bad(|capacity| Mistaken::new(capacity, mistake), 100 * ROUNDS);
        assert!(bad.is_some(), "{mistake:?} survived");
    }
}

/// Judges a history of several calls of thread 0 and one call of thread 1, which lasts from `from` to `to`. The calls of thread 0
/// last from 10 to 11, from 12 to 13, and so on.
fn judge(calls: &[(Op, Answer)], (op, answer): (Op, Answer), from: usize, to: usize) -> bool {
    let own = calls.iter().zip(0..).map(|((op, answer), at)| Call {
        thread: 0,
        op: op.clone(),
        answer: answer.clone(),
        from: 10 + 2 * at,
        to: 11 + 2 * at,
    });
    let other = Call { thread: 1, op, answer, from, to };
    is_linearizable(&own.chain([other]).collect::<Vec<_>>(), 2)
}

/// The checker accepts and rejects these hand-made histories correctly.
#[test]
fn the_checker_is_correct() {
    let push = |value, timestamp| (Op::Push(value), Answer::Pushed(timestamp));
    let pop = |value, timestamp| (Op::Pop, Answer::Popped(timestamp, value));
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
    assert!(!judge(&two, (Op::Push(2), Answer::Pushed(7)), 20, 21), "three events in two slots");
    assert!(judge(&two, (Op::Push(2), Answer::Full), 12, 13), "full from the second on");
    assert!(!judge(&two, (Op::Push(2), Answer::Full), 1, 2), "full while empty");
    assert!(!judge(&two, (Op::Watermark, Answer::Watermark(5)), 20, 21), "an event inside has this timestamp");
    assert!(judge(&two, (Op::Watermark, Answer::Watermark(4)), 1, 20));
    assert!(!judge(&two, (Op::Watermark, Answer::Watermark(5)), 1, 2), "a later event has this timestamp");
    assert!(!judge(&two, (Op::Close, Answer::Done), 1, 2), "pushed after close");
    assert!(judge(&two, (Op::Close, Answer::Done), 20, 21));
}
