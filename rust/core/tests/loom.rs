//! Every interleaving of the loop that advances a clock, on a small word, and of `SeqLatch`. `sync.rs` says what this proves.
//! Run it with `cargo --config 'target."cfg(all())".rustflags=["--cfg=loom"]' test --release -p flocktime-core --test loom
//! --lib`.
#![cfg(loom)]

use std::convert::Infallible;
use std::panic;

use flocktime_core::SeqLatch;
use flocktime_core::sync::{AtomicWord, advance};
use loom::model::Builder;
use loom::sync::Arc;
use loom::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use loom::thread;

// The small word: epoch 8 | physical 40 | logical 16, without a node. The rules are those of `merge`.
const EPOCH: u64 = 1 << 56;
const PHYSICAL: u64 = 1 << 16;

fn tick(state: u64, physical: u64) -> u64 {
    (state / EPOCH * EPOCH + physical * PHYSICAL).max(state + 1)
}

fn now(word: &impl AtomicWord<Value = u64>, physical: u64) -> u64 {
    advance(word, |state| Ok::<_, Infallible>(tick(state, physical))).unwrap()
}

fn update(word: &impl AtomicWord<Value = u64>, physical: u64, remote: u64) -> u64 {
    advance(word, |state| Ok::<_, Infallible>(tick(state.max(remote), physical))).unwrap()
}

fn advance_epoch(word: &impl AtomicWord<Value = u64>, physical: u64) -> u64 {
    advance(word, |state| Ok::<_, Infallible>(tick((state / EPOCH + 1) * EPOCH + physical * PHYSICAL, physical)))
        .unwrap()
}

fn explore(model: impl Fn() + Sync + Send + 'static) {
    let mut builder = Builder::new();
    builder.preemption_bound = Some(3);
    builder.check(model);
}

/// Runs each body in a thread of its own on one word, and asserts that the issued values are distinct and increase.
fn issue<W>(word: W, bodies: Vec<fn(&W) -> Vec<u64>>)
where
    W: AtomicWord<Value = u64> + Send + Sync + 'static,
{
    let word = Arc::new(word);
    let threads: Vec<_> = bodies
        .into_iter()
        .map(|body| {
            let word = Arc::clone(&word);
            thread::spawn(move || body(&word))
        })
        .collect();
    let issued: Vec<Vec<u64>> = threads.into_iter().map(|thread| thread.join().unwrap()).collect();
    for one in &issued {
        assert!(one.windows(2).all(|pair| pair[0] < pair[1]), "a thread saw time go back: {issued:?}");
    }
    let mut all = issued.concat();
    let total = all.len();
    all.sort_unstable();
    assert_eq!(word.load(), all[total - 1], "the word is not the latest issued: {issued:?}");
    all.dedup();
    assert_eq!(all.len(), total, "issued twice: {issued:?}");
}

/// Two threads with two calls each, and readings that cross.
#[test]
fn now_and_now() {
    explore(|| {
        issue(
            AtomicU64::new(0),
            vec![|word| vec![now(word, 5), now(word, 5)], |word| vec![now(word, 6), now(word, 4)]],
        );
    });
}

/// A receive event beside a send event.
#[test]
fn now_and_update() {
    explore(|| {
        issue(
            AtomicU64::new(0),
            vec![|word| vec![now(word, 5), now(word, 5)], |word| {
                let remote = 5 * PHYSICAL + 7;
                let received = update(word, 5, remote);
                assert!(received > remote);
                vec![received]
            }],
        );
    });
}

/// Three threads: a send event, a receive event and an operator.
#[test]
fn now_update_and_advance_epoch() {
    explore(|| {
        issue(
            AtomicU64::new(0),
            vec![|word| vec![now(word, 5)], |word| vec![update(word, 5, 9 * PHYSICAL)], |word| {
                vec![advance_epoch(word, 4)]
            }],
        );
    });
}

/// If one thread passes an issued value to another one by other means, the other one exceeds it. Acquire and release suffice for
/// that.
#[test]
fn a_received_value_is_exceeded() {
    explore(|| {
        let word = Arc::new(AtomicU64::new(0));
        let mailbox = Arc::new((AtomicU64::new(0), AtomicBool::new(false)));
        let sender = {
            let (word, mailbox) = (Arc::clone(&word), Arc::clone(&mailbox));
            thread::spawn(move || {
                mailbox.0.store(now(&*word, 5), Ordering::Relaxed);
                mailbox.1.store(true, Ordering::Release);
            })
        };
        let before = mailbox.1.load(Ordering::Acquire).then(|| mailbox.0.load(Ordering::Relaxed));
        let after = now(&*word, 3);
        assert!(before.is_none_or(|before| after > before));
        sender.join().unwrap();
    });
}

/// A word whose swap is a load and a store, which the models must catch.
struct LoadThenStore(AtomicU64);

impl AtomicWord for LoadThenStore {
    type Value = u64;

    fn load(&self) -> u64 {
        self.0.load(Ordering::Acquire)
    }

    fn swap_if(&self, current: u64, new: u64) -> Result<(), u64> {
        match self.load() {
            found if found == current => {
                self.0.store(new, Ordering::Release);
                Ok(())
            }
            found => Err(found),
        }
    }
}

/// The models can fail.
#[test]
fn the_load_then_store_mutant_is_caught() {
    let caught = panic::catch_unwind(|| {
        explore(|| issue(LoadThenStore(AtomicU64::new(0)), vec![|word| vec![now(word, 5)], |word| vec![now(word, 5)]]));
    });
    let message = *caught.expect_err("the mutant survived").downcast::<String>().expect("a message");
    assert!(message.contains("issued twice"), "{message}");
}

/// Two words that are always written as `[n, 10 n]`.
trait Pair: Send + Sync + 'static {
    fn write(&self, n: u64) -> bool;
    fn read(&self) -> [u64; 2];
}

impl Pair for SeqLatch<2> {
    fn write(&self, n: u64) -> bool {
        self.try_write([n, 10 * n])
    }

    fn read(&self) -> [u64; 2] {
        SeqLatch::read(self, |&words| words)
    }
}

/// Two writes beside a reader that reads twice. It never sees words of two writes or an older value, and the last write holds.
fn read_beside_two_writes(pair: impl Pair) {
    let pair = Arc::new(pair);
    let writer = {
        let pair = Arc::clone(&pair);
        thread::spawn(move || assert!(pair.write(1) && pair.write(2), "the only writer"))
    };
    let seen = [pair.read(), pair.read()];
    writer.join().unwrap();
    assert!(seen.iter().all(|&[n, tens]| tens == 10 * n), "torn: {seen:?}");
    assert!(seen[0] <= seen[1], "back: {seen:?}");
    assert_eq!(pair.read(), [2, 20]);
}

/// [`read_beside_two_writes`] on the real `SeqLatch`.
#[test]
fn seq_latch_is_never_torn() {
    explore(|| read_beside_two_writes(SeqLatch::new([0, 0])));
}

/// Two writers at once and a reader. One or both of them write, and the reader never sees words of two writes.
#[test]
fn seq_latch_has_one_writer_at_a_time() {
    explore(|| {
        let latest = Arc::new(SeqLatch::new([0, 0]));
        let other = Arc::clone(&latest);
        let second = thread::spawn(move || other.write(2));
        let reader = Arc::clone(&latest);
        let third = thread::spawn(move || Pair::read(&*reader));
        let first = latest.write(1);
        let second = second.join().unwrap();
        let seen = third.join().unwrap();
        assert!(seen[1] == 10 * seen[0], "torn: {seen:?}");
        assert!(first || second, "both writes were refused");
        let last = Pair::read(&*latest);
        assert!([(first, [1, 10]), (second, [2, 20])].contains(&(true, last)), "{first} {second} {last:?}");
        assert!(latest.write(3), "the latch stayed locked");
    });
}

/// A thread that has read the words also sees what their writer wrote before by other means.
#[test]
fn seq_latch_publishes_earlier_writes() {
    explore(|| {
        let latest = Arc::new(SeqLatch::new([0, 0]));
        let before = Arc::new(AtomicU64::new(0));
        let writer = {
            let (latest, before) = (Arc::clone(&latest), Arc::clone(&before));
            thread::spawn(move || {
                before.store(1, Ordering::Relaxed);
                assert!(latest.write(1));
            })
        };
        let [n, _] = Pair::read(&*latest);
        assert!(before.load(Ordering::Relaxed) >= n);
        writer.join().unwrap();
    });
}

/// An update that fails has changed nothing, and each of the others continues from the one before.
#[test]
fn seq_latch_loses_no_update() {
    loom::model(|| {
        let latest = Arc::new(SeqLatch::new([0, 0]));
        let update = |latest: &SeqLatch<2>| u64::from(latest.try_update(|&[one, ten]| [one + 1, ten + 10]));
        let other = Arc::clone(&latest);
        let thread = thread::spawn(move || update(&other) + update(&other));
        let done = update(&latest) + thread.join().unwrap();
        assert_eq!(latest.read(|&words| words), [done, 10 * done]);
        assert!(done > 0);
    });
}

/// `SeqLatch` for one writer, with a mistake that the models must catch.
struct Mistaken {
    version: AtomicU64,
    copies: [[AtomicU64; 2]; 2],
    mistake: Mistake,
}

#[derive(Clone, Copy, PartialEq)]
enum Mistake {
    /// No mistake, so that each variant differs in its mistake only.
    None,
    /// The writer writes to the valid copy.
    OneCopy,
    /// The reader does not check the version again.
    NoSecondCheck,
    /// The reader may check the version before it has read the words.
    RelaxedReader,
    /// The reader may see the words before the version.
    RelaxedWriter,
}

impl Mistaken {
    fn new(mistake: Mistake) -> Self {
        let copy = || [AtomicU64::new(0), AtomicU64::new(0)];
        Self { version: AtomicU64::new(0), copies: [copy(), copy()], mistake }
    }

    fn copy(&self, version: u64) -> &[AtomicU64; 2] {
        &self.copies[if self.mistake == Mistake::OneCopy { 0 } else { (version & 1) as usize }]
    }
}

impl Pair for Mistaken {
    fn write(&self, n: u64) -> bool {
        let order = if self.mistake == Mistake::RelaxedWriter { Ordering::Relaxed } else { Ordering::Release };
        let next = self.version.load(Ordering::Relaxed) + 1;
        let copy = self.copy(next);
        copy[0].store(n, order);
        copy[1].store(10 * n, order);
        self.version.store(next, Ordering::Release);
        true
    }

    fn read(&self) -> [u64; 2] {
        let order = if self.mistake == Mistake::RelaxedReader { Ordering::Relaxed } else { Ordering::Acquire };
        loop {
            let version = self.version.load(Ordering::Acquire);
            let copy = self.copy(version);
            let words = [copy[0].load(order), copy[1].load(order)];
            if self.mistake == Mistake::NoSecondCheck || self.version.load(Ordering::Acquire) == version {
                return words;
            }
        }
    }
}

/// Each mistake is caught, and the correct variant passes.
#[test]
fn the_mutants_of_seq_latch_are_caught() {
    explore(|| read_beside_two_writes(Mistaken::new(Mistake::None)));
    for mistake in [Mistake::OneCopy, Mistake::NoSecondCheck, Mistake::RelaxedReader, Mistake::RelaxedWriter] {
        let caught = panic::catch_unwind(|| explore(move || read_beside_two_writes(Mistaken::new(mistake))));
        let message = *caught.expect_err("the mutant survived").downcast::<String>().expect("a message");
        assert!(message.contains("torn"), "{message}");
    }
}
