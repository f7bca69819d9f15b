//! [`SeqLatch`]: a seqlock with two copies, so that readers never wait for a writer.
//!
//! The version says which copy is valid. A writer fills the other copy and then increments the version. So a writer that is
//! preempted in the middle blocks no reader. A reader repeats only if a write was completed while it read.
//!
//! # Why a reader never sees words of two writes
//!
//! Version `v` is in copy `v & 1`. While a reader reads version `v`, the write of `v + 2` may fill the same copy. Its stores
//! are releases and come after the store of version `v + 1`, and the reader's loads are acquires. So a reader that has seen one
//! of the new words sees at least `v + 1` when it checks the version again, and repeats. A model checker covers this
//! (`tests/loom.rs`).

use crate::fork;
use crate::sync::{AtomicU64, Ordering};

/// The mark of a latch without a writer. The mark of a writer is its fork generation plus one.
const NO_WRITER: u64 = 0;

/// `N` words that are written and read together.
///
/// Any thread may read and write. Readers never wait. If two threads write at once, the second one fails at once.
///
/// ```
/// use flocktime_core::SeqLatch;
/// let latest = SeqLatch::new([1, 10]);
/// assert!(latest.try_write([2, 20]));
/// assert_eq!(latest.read(|&[one, ten]| (one, ten)), (2, 20));
/// ```
///
/// # Hazard
///
/// If a process forks in the middle of a write, the writer does not exist in the child. The mark contains the fork generation,
/// so that the next writer in the child can replace it. This needs [`fork::entered_child`] to be called in every child. Without
/// that call, a child may never be able to write again, but it can always read.
///
/// # Shared memory
///
/// The layout is fixed, and all zeros are valid, so that processes can share a latch. They must agree on a single writer in
/// another way, and use [`SeqLatch::replace`].
#[derive(Debug)]
#[repr(C, align(64))]
pub struct SeqLatch<const N: usize> {
    /// The number of writes. Its lowest bit is the index of the valid copy.
    version: AtomicU64,
    copies: [[AtomicU64; N]; 2],
    /// The mark of the current writer, or [`NO_WRITER`].
    writer: AtomicU64,
}

impl<const N: usize> SeqLatch<N> {
    /// A latch with these words.
    pub fn new(words: [u64; N]) -> Self {
        Self {
            version: AtomicU64::new(0),
            copies: [words.map(AtomicU64::new), words.map(AtomicU64::new)],
            writer: AtomicU64::new(NO_WRITER),
        }
    }

    /// Returns `look(words)`. It is lock-free: it repeats only if a write was completed meanwhile, so `look` may run several
    /// times.
    ///
    /// Other reads in `look`, such as that of a counter, are not ordered strictly: the processor may execute them some
    /// nanoseconds before the words are read, or after the second check of the version.
    #[inline(always)]
    pub fn read<T>(&self, mut look: impl FnMut(&[u64; N]) -> T) -> T {
        let mut version = self.version.load(Ordering::Acquire);
        loop {
            // With a branch instead of a computed address, the processor reads the words before it has the version: 1.5 ns of 32.
            let words = if version & 1 == 0 { load(&self.copies[0]) } else { load(&self.copies[1]) };
            let seen = look(&words);
            let now = self.version.load(Ordering::Acquire);
            if now == version {
                return seen;
            }
            version = now;
        }
    }

    /// Replaces the words. False: another thread was writing, and nothing was written.
    #[must_use = "false: another thread was writing, and nothing was written"]
    pub fn try_write(&self, words: [u64; N]) -> bool {
        self.try_update(|_| words)
    }

    /// Replaces the words by `next(words)`, with no other write in between. False: another thread was writing, and nothing was
    /// written. `next` must not panic, because no thread could write afterwards.
    #[must_use = "false: another thread was writing, and nothing was written"]
    pub fn try_update(&self, next: impl FnOnce(&[u64; N]) -> [u64; N]) -> bool {
        let mark = u64::from(fork::generation()) + 1;
        let found = self.writer.load(Ordering::Relaxed);
        // A mark of another generation is that of a thread which does not exist in this process.
        if found == mark || self.writer.compare_exchange(found, mark, Ordering::Acquire, Ordering::Relaxed).is_err() {
            return false;
        }
        let version = self.version.load(Ordering::Relaxed);
        let written = self.write_after(version, next(&load(&self.copies[(version & 1) as usize])));
        self.version.store(written, Ordering::Release);
        self.writer.store(NO_WRITER, Ordering::Release);
        true
    }

    /// Replaces the words without the mark, for processes that agree on a single writer in another way. A process that was
    /// stopped in the middle may continue later and break that agreement. The later write then returns false, and until the
    /// next write readers may see words of both. So the words need a checksum.
    #[must_use = "false: another process has written meanwhile"]
    pub fn replace(&self, words: [u64; N]) -> bool {
        let version = self.version.load(Ordering::Acquire);
        let written = self.write_after(version, words);
        self.version.compare_exchange(version, written, Ordering::AcqRel, Ordering::Relaxed).is_ok()
    }

    /// Writes the words of the next version, and returns that version. Readers do not use it yet.
    fn write_after(&self, version: u64, words: [u64; N]) -> u64 {
        let next = version.wrapping_add(1);
        for (slot, word) in self.copies[(next & 1) as usize].iter().zip(words) {
            slot.store(word, Ordering::Release);
        }
        next
    }

    /// The previous words. A write in progress changes them, so they may be of two writes.
    pub fn before(&self) -> [u64; N] {
        load(&self.copies[1 - (self.version.load(Ordering::Acquire) & 1) as usize])
    }
}

/// Loads with acquire ordering, so that the second check of the version comes after them.
#[inline(always)]
fn load<const N: usize>(copy: &[AtomicU64; N]) -> [u64; N] {
    std::array::from_fn(|at| copy[at].load(Ordering::Acquire))
}

#[cfg(all(test, not(loom)))]
mod tests {
    use super::*;

    /// A read returns the latest words, also after the version has wrapped.
    #[test]
    fn the_last_write_is_read() {
        let latest = SeqLatch::new([0, 0, 0]);
        latest.version.store(u64::MAX - 3, Ordering::Relaxed);
        for round in 0..10 {
            assert!(latest.try_write([round, round + 1, round + 2]));
            assert_eq!(latest.read(|&words| words), [round, round + 1, round + 2]);
        }
    }

    /// A write without the mark works although a killed writer has left one, and it keeps the previous words.
    #[test]
    fn a_write_without_the_mark_keeps_the_words_before() {
        let latest = SeqLatch::new([0, 0]);
        latest.writer.store(u64::from(fork::generation()) + 1, Ordering::Relaxed); // a writer that was killed
        assert!(latest.replace([1, 10]) && latest.replace([2, 20]));
        assert_eq!((latest.read(|&words| words), latest.before()), ([2, 20], [1, 10]));
        assert_eq!(size_of::<SeqLatch<15>>(), 256, "part of the format of host pages");
    }

    /// A second writer fails. A writer that a fork interrupted is replaced, and its half of a write is never read.
    #[test]
    fn a_writer_of_the_parent_is_replaced() {
        let latest = SeqLatch::new([1, 10]);
        let own = u64::from(fork::generation()) + 1;
        latest.writer.store(own, Ordering::Relaxed);
        assert!(!latest.try_write([2, 20]));
        latest.copies[1][0].store(99, Ordering::Relaxed); // half of a write
        latest.writer.store(own + 1, Ordering::Relaxed); // of another generation
        assert_eq!(latest.read(|&words| words), [1, 10]);
        assert!(latest.try_write([3, 30]));
        assert_eq!(latest.read(|&words| words), [3, 30]);
        assert!(latest.try_write([4, 40]), "the mark was cleared");
        latest.writer.store(own + 1, Ordering::Relaxed);
        assert!(latest.try_update(|&[one, ten]| [one + 1, ten + 10]), "an update replaces it too");
        assert_eq!(latest.read(|&words| words), [5, 50]);
    }
}
