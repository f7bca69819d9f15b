//! [`SeqLatch`]: a seqlock with two copies, so that readers never wait for a writer.
//!
//! The version says which copy is valid. A writer fills the other copy and then increments the version. So a writer that is
//! preempted in the middle blocks no reader. A reader checks the version before and after it loads the words, and retries if the
//! version has changed.
//!
//! # Why a read is never torn
//!
//! Version `v` is in copy `v & 1`. While a reader reads version `v`, the writer of `v + 2` may overwrite the same copy. That
//! writer's stores use release ordering and come after the store of version `v + 1`. The reader's loads use acquire ordering. So
//! if the reader has loaded any word of `v + 2`, its second check of the version finds at least `v + 1`, and it retries. A model
//! checker verifies this (`tests/loom.rs`). The argument assumes one writer at a time, which [`SeqLatch::replace`] does not
//! enforce.

use crate::fork;
use crate::sync::{AtomicU64, Ordering};

/// The value of `writer` while the latch is free. During a write, `try_update` sets `writer` to a "mark", which is the fork
/// generation plus one.
const NO_WRITER: u64 = 0;

/// `N` words that are written and read together.
///
/// Any thread may read and write. Readers never wait. If two threads write concurrently, the second write fails immediately.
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
/// If a process forks in the middle of a write, the latch stays marked as busy in the child, where the writer does not exist. The
/// mark contains the fork generation, so that the next writer in the child can recognise and replace it. This needs
/// [`fork::entered_child`] to be called in every child. Without that call, a child may never be able to write again, but it can
/// always read.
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
    /// The lock that [`SeqLatch::try_update`] takes to exclude other writers. It contains the writer's fork generation plus one,
    /// or [`NO_WRITER`] if it is free.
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

    /// Calls `look` with the current words, and returns its result.
    ///
    /// This method is lock-free. After `look`, it checks the version again, and retries only if a write has completed meanwhile.
    /// `look` may therefore run several times.
    ///
    /// If `look` reads anything besides the words, such as a hardware time counter, that read is not strictly ordered. The
    /// processor may execute it some nanoseconds before the words are loaded, or after the version is checked again.
    #[inline(always)]
    pub fn read<T>(&self, mut look: impl FnMut(&[u64; N]) -> T) -> T {
        let mut version = self.version.load(Ordering::Acquire);
        loop {
            // Select the copy with a branch instead of an index, so that the CPU can load the words speculatively before the
            // version is known.
            let words = if version & 1 == 0 { load(&self.copies[0]) } else { load(&self.copies[1]) };
            let seen = look(&words);
            let now = self.version.load(Ordering::Acquire);
            if now == version {
                return seen;
            }
            version = now;
        }
    }

    /// Replaces the words. Returns false, and writes nothing, if another thread is writing.
    #[must_use = "false: another thread was writing, and nothing was written"]
    pub fn try_write(&self, words: [u64; N]) -> bool {
        self.try_update(|_| words)
    }

    /// Atomically replaces the words with `next(words)`. Returns false, and writes nothing, if another thread is writing.
    /// `next` must not panic, because no thread could write afterwards.
    #[must_use = "false: another thread was writing, and nothing was written"]
    pub fn try_update(&self, next: impl FnOnce(&[u64; N]) -> [u64; N]) -> bool {
        let mark = u64::from(fork::generation()) + 1;
        let found = self.writer.load(Ordering::Relaxed);
        // A mark from another fork generation can be overwritten, because its thread does not exist in this process.
        if found == mark || self.writer.compare_exchange(found, mark, Ordering::Acquire, Ordering::Relaxed).is_err() {
            return false;
        }
        let version = self.version.load(Ordering::Relaxed);
        let written = self.write_after(version, next(&load(&self.copies[(version & 1) as usize])));
        self.version.store(written, Ordering::Release);
        self.writer.store(NO_WRITER, Ordering::Release);
        true
    }

    /// Replaces the words without excluding other writers. This is for processes that choose a single writer by other means.
    ///
    /// A process that was suspended during a write may resume after another writer has taken over. Of these two writes, the last
    /// to finish returns false. Readers may see a mix of both until the next write. The words must therefore include a checksum.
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

    /// Returns the words of the previous version. The result may be torn, because a write in progress overwrites this copy.
    pub fn before(&self) -> [u64; N] {
        load(&self.copies[1 - (self.version.load(Ordering::Acquire) & 1) as usize])
    }
}

/// Loads the words with acquire ordering. [`SeqLatch::read`] checks the version again afterwards, and that check must not be
/// reordered before these loads.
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

    /// `replace` succeeds even if a killed writer has left its mark, and the previous words stay readable.
    #[test]
    fn a_write_without_the_mark_keeps_the_words_before() {
        let latest = SeqLatch::new([0, 0]);
        latest.writer.store(u64::from(fork::generation()) + 1, Ordering::Relaxed); // a writer that was killed
        assert!(latest.replace([1, 10]) && latest.replace([2, 20]));
        assert_eq!((latest.read(|&words| words), latest.before()), ([2, 20], [1, 10]));
        assert_eq!(size_of::<SeqLatch<15>>(), 256, "part of the format of host pages");
    }

    /// A write fails while another write is in progress. If a fork interrupts a write, the child's next writer takes over, and
    /// the partial write is never read.
    #[test]
    fn a_writer_of_the_parent_is_replaced() {
        let latest = SeqLatch::new([1, 10]);
        let own = u64::from(fork::generation()) + 1;
        latest.writer.store(own, Ordering::Relaxed);
        assert!(!latest.try_write([2, 20]));
        latest.copies[1][0].store(99, Ordering::Relaxed); // Simulate a partial write.
        latest.writer.store(own + 1, Ordering::Relaxed); // Pretend that the writer belongs to another fork generation.
        assert_eq!(latest.read(|&words| words), [1, 10]);
        assert!(latest.try_write([3, 30]));
        assert_eq!(latest.read(|&words| words), [3, 30]);
        assert!(latest.try_write([4, 40]), "the mark was cleared");
        latest.writer.store(own + 1, Ordering::Relaxed);
        assert!(latest.try_update(|&[one, ten]| [one + 1, ten + 10]), "an update replaces it too");
        assert_eq!(latest.read(|&words| words), [5, 50]);
    }
}
