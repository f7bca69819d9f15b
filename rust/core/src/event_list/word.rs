//! [`Word`]: the 128 bits that the threads of an event buffer compare and swap.
#![allow(unsafe_code, reason = "callers that share a lock need no atomic instructions")]

use std::marker::PhantomData;

use crate::Event;
use crate::sync::AtomicU128;
use crate::sync::Ordering::{Release, SeqCst};

/// An atomic word of a buffer whose events have the type `T`. With [`Event::IS_SERIALISED`], it is a plain variable.
pub(crate) struct Word<T> {
    bits: AtomicU128,
    events: PhantomData<fn() -> T>,
}

impl<T: Event> Word<T> {
    pub(crate) fn new(value: u128) -> Self {
        Self { bits: AtomicU128::new(value), events: PhantomData }
    }

    /// Loads and swaps are sequentially consistent, so all threads agree on the order in which the two ends of the list move.
    #[inline(always)]
    pub(crate) fn load(&self) -> u128 {
        #[cfg(not(loom))]
        if T::IS_SERIALISED {
            // SAFETY: the caller's lock excludes other threads.
            return unsafe { self.bits.as_ptr().read() };
        }
        self.bits.load(SeqCst)
    }

    /// Stores a hint, or the link of a node that is outside the list. No call takes effect by a store, so `Release` is enough.
    #[inline(always)]
    pub(super) fn store(&self, value: u128) {
        #[cfg(not(loom))]
        if T::IS_SERIALISED {
            // SAFETY: the caller's lock excludes other threads.
            return unsafe { self.bits.as_ptr().write(value) };
        }
        self.bits.store(value, Release);
    }

    /// Replaces `current` with `new`, and returns whether it did. It never fails spuriously.
    ///
    /// **Keep this `SeqCst`.** After a push or a pop, the binding's `Waiters::wake_some` checks for sleeping threads without a
    /// fence of its own. With a weaker swap, it could miss a thread that has just found the buffer empty or full. Tests on x86
    /// cannot reveal that mistake.
    #[inline(always)]
    pub(crate) fn swap_if(&self, current: u128, new: u128) -> bool {
        if !T::IS_SERIALISED {
            return self.bits.compare_exchange(current, new, SeqCst, SeqCst).is_ok();
        }
        if self.load() != current {
            return false;
        }
        self.store(new);
        true
    }
}
