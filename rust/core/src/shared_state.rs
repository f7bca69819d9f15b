//! [`SharedState`]: the state of a clock in memory that several processes share, and its lease.
//!
//! # The state
//!
//! ```text
//! most significant                                       least significant
//! | epoch 16 | physical 52 | logical 12 | node 48 xor check of the other 80 |
//! ```
//!
//! The state is a timestamp whose node field is combined with a checksum, because the file may be damaged. A process that knows
//! the node id can verify that a clock wrote the state. A separate checksum could not be updated atomically with the state.
//!
//! # The lease
//!
//! `leased` has the format of a timestamp's upper 64 bits (its "upper half"): the epoch, and the physical time in units of 16
//! microseconds. The upper half of every issued timestamp is less than `leased`. The lease only grows, and only to a value that
//! is durable on disk. Once a timestamp is allowed, it therefore stays allowed, and the compare-and-swap need not check the
//! lease again. The exception is a host page that repairs damaged state, which resets the lease from the records on disk.

use portable_atomic::AtomicU128;

use crate::Timestamp;
use crate::epoch_changes::EpochCauses;
use crate::epoch_gate::StepRecord;
use crate::layout::{EPOCH_SHIFT, NODE_BITS, NODE_MASK};
use crate::sync::{AtomicU64, Ordering, advance};

/// The end time of a lease is stored in units of this many microseconds.
pub const LEASE_UNIT_US: u64 = 16;

/// The state of a clock in shared memory. All zeros are valid, and mean that no clock has written it.
///
/// Any thread of any process may call all methods. None of them waits, so a process that is killed blocks no other.
#[derive(Debug, Default)]
#[repr(C, align(128))]
pub struct SharedState {
    word: AtomicU128,
    leased: AtomicU64,
    /// A request to extend the lease: the [`upper_half`] of a timestamp that a clock wants to issue. The highest request is
    /// normally kept, but a concurrent lower request can overwrite it.
    wanted: AtomicU64,
    /// The state of the rate limit that lets untrusted timestamps raise the epoch by one per minute. All processes share this
    /// limit.
    pub(crate) steps: StepRecord,
    /// A checksum of `wanted`. A damaged request must not extend the lease, because an extension cannot be undone.
    wanted_check: AtomicU64,
    /// What caused the latest changes of the epoch, so that every process can log it.
    pub(crate) causes: EpochCauses,
}

impl SharedState {
    /// Returns the latest timestamp, or `None` if the checksum shows that no clock with the id `node` wrote it.
    pub fn genuine(&self, node: u64) -> Option<Timestamp> {
        Some(self.latest()).filter(|latest| latest.node() == node)
    }

    /// The latest timestamp, issued or adopted.
    #[inline]
    pub fn latest(&self) -> Timestamp {
        unseal(self.word.load(Ordering::Acquire))
    }

    /// Sets the state to `start` and clears everything but the lease. The caller must ensure that no clock is using the state.
    pub fn begin(&self, start: Timestamp) {
        self.wanted.store(0, Ordering::Relaxed);
        self.wanted_check.store(0, Ordering::Relaxed);
        self.steps.clear();
        self.causes.clear();
        self.word.store(seal(start), Ordering::Release);
    }

    /// Returns the end of the lease. The [`upper_half`] of every issued timestamp is less than this value.
    #[inline]
    pub fn leased(&self) -> u64 {
        self.leased.load(Ordering::Acquire)
    }

    /// Sets the end of the lease. The caller must first make the value durable on disk.
    pub fn lease(&self, upper_half: u64) {
        self.leased.store(upper_half, Ordering::Release);
    }

    /// Returns the [`upper_half`] for which a clock has requested a lease, or zero if there is no valid request. The highest
    /// request is normally kept, but a concurrent lower request can overwrite it.
    pub fn wanted(&self) -> u64 {
        let wanted = self.wanted.load(Ordering::Acquire);
        if self.wanted_check.load(Ordering::Acquire) == wanted.wrapping_mul(MIXER) { wanted } else { 0 }
    }

    /// Requests a lease that allows this timestamp. If the process is killed during this call, both this request and the previous
    /// request may be lost.
    pub fn want(&self, stamp: Timestamp) {
        let own = upper_half(stamp);
        while self.wanted() < own {
            // A concurrent request may overwrite either store, so repeat until a valid request of at least `own` is visible.
            self.wanted.store(own, Ordering::Release);
            self.wanted_check.store(own.wrapping_mul(MIXER), Ordering::Release);
        }
    }

    /// Atomically replaces the state with `next(state)`, if the lease allows the result. This function is never inlined, so that
    /// it does not slow down clocks whose state is not shared.
    #[inline(never)]
    pub(crate) fn advance<E>(
        &self,
        mut next: impl FnMut(Timestamp) -> Result<Timestamp, E>,
    ) -> Result<Timestamp, Stopped<E>> {
        let mut stamp = Timestamp::MIN;
        advance(&self.word, |word| {
            stamp = next(unseal(word)).map_err(Stopped::Refused)?;
            if self.allows(stamp) { Ok(seal(stamp)) } else { Err(Stopped::BeyondLease(stamp)) }
        })?;
        Ok(stamp)
    }

    /// Whether the lease allows a timestamp.
    #[inline]
    pub fn allows(&self, stamp: Timestamp) -> bool {
        upper_half(stamp) < self.leased()
    }
}

/// Why the state of a clock was not advanced.
pub(crate) enum Stopped<E> {
    Refused(E),
    /// The lease of the shared state ends before this timestamp.
    BeyondLease(Timestamp),
}

/// Returns the upper 64 bits of a timestamp, for comparison with the end of a lease. These bits contain the epoch, followed by
/// the physical time in whole units of [`LEASE_UNIT_US`].
#[inline]
pub const fn upper_half(stamp: Timestamp) -> u64 {
    (stamp.to_u128() >> 64) as u64
}

/// The first timestamp with this upper half.
pub fn lowest(upper_half: u64, node: u64) -> Timestamp {
    Timestamp::from_u128(u128::from(upper_half) << 64).with_node(node)
}

#[inline]
const fn seal(stamp: Timestamp) -> u128 {
    let word = stamp.to_u128();
    word ^ check(word)
}

#[inline]
fn unseal(word: u128) -> Timestamp {
    Timestamp::from_u128(word ^ check(word))
}

/// The checksum multiplier, derived from the golden ratio. It is odd and irregular, so every input bit affects the product.
const MIXER: u64 = 0x9e37_79b9_7f4a_7c15;

/// Computes a 48-bit checksum that depends on each of the word's upper 80 bits.
#[inline]
const fn check(word: u128) -> u128 {
    // The epoch does not fit into the same 64 bits as the time and the counter, so XOR it into their top 16 bits.
    let folded = (word >> NODE_BITS) as u64 ^ ((word >> EPOCH_SHIFT) as u64) << NODE_BITS;
    (folded.wrapping_mul(MIXER) >> (64 - NODE_BITS)) as u128 & NODE_MASK
}

/// The interface through which a clock accesses its [`SharedState`] and extends the lease.
pub trait LeasedState: Send + Sync {
    /// Returns the shared state. Every call must return the same memory.
    fn state(&self) -> &SharedState;

    /// Called when the lease does not allow `ts`. `physical_us` is the source's reading from which `ts` was computed. After `Ok`
    /// the clock reads its source again and repeats the attempt.
    ///
    /// # Errors
    ///
    /// The lease was not extended.
    fn extend_lease(&self, ts: Timestamp, physical_us: u64) -> Result<(), Unleased>;

    /// Called at the first use in a forked child, which shares the memory but has none of its parent's threads.
    fn enter_child(&self);
}

/// Why the lease does not allow a timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unleased {
    /// The lease was not renewed in time. The caller either does not wait, or has given up waiting.
    Late,
    /// The operating system refuses the renewal, with this error number.
    Failed(i32),
    /// The wait for the lease was interrupted. The cause is reported separately, for example as a pending Python exception.
    Interrupted,
}

#[cfg(all(test, not(loom)))]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        /// A state is read as it was written, and any single wrong bit is detected.
        #[test]
        fn a_damaged_word_is_not_genuine(word: u128, bit in 0_u32..128) {
            let stamp = Timestamp::from_u128(word);
            let state = SharedState::default();
            state.begin(stamp);
            prop_assert_eq!(state.genuine(stamp.node()), Some(stamp));
            state.word.store(seal(stamp) ^ (1 << bit), Ordering::Relaxed);
            prop_assert_eq!(state.genuine(stamp.node()), None);
        }
    }

    /// The highest request wins. A damaged request is ignored, and the next request replaces it.
    #[test]
    fn a_damaged_request_is_ignored() {
        let state = SharedState::default();
        assert_eq!(state.wanted(), 0);
        for (asked, wanted) in [(5, 5), (9, 9), (7, 9)] {
            state.want(lowest(asked, 0));
            assert_eq!(state.wanted(), wanted);
        }
        for bit in 0..64 {
            state.wanted.fetch_xor(1 << bit, Ordering::Relaxed);
            assert_eq!(state.wanted(), 0);
            state.want(lowest(9, 0));
            assert_eq!(state.wanted(), 9);
            state.wanted_check.fetch_xor(1 << bit, Ordering::Relaxed);
            assert_eq!(state.wanted(), 0);
            state.want(lowest(9, 0));
        }
        state.begin(Timestamp::MIN);
        assert_eq!(state.wanted(), 0);
    }
}
