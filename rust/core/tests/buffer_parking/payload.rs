//! An event that counts its instances, and can interrupt its own push.
#![allow(unsafe_code, reason = "`Event` is an unsafe trait")]

use std::cell::Cell;
use std::mem::ManuallyDrop;
use std::sync::atomic::{AtomicIsize, Ordering};

use flocktime_core::Event;

/// The value that the parked call pushes.
pub(crate) const PARKED: u64 = 100;

thread_local! {
    static ALIVE: AtomicIsize = const { AtomicIsize::new(0) };
    static INTERRUPTION: Cell<Option<Box<dyn FnOnce()>>> = const { Cell::new(None) };
}

/// The number of events that this thread has created, minus the number that it has dropped.
pub(crate) fn alive() -> isize {
    ALIVE.with(|count| count.load(Ordering::Relaxed))
}

/// Runs `work` during the next push of [`PARKED`], when that push holds its nodes but has not appended them.
///
/// Call this before parking, even with `None`. The first use of the variable calls `calloc` directly, and a fork there deadlocks.
pub(crate) fn set_interruption(work: Option<impl FnOnce() + 'static>) {
    INTERRUPTION.set(work.map(|work| Box::new(work) as _));
}

pub(crate) struct Payload(u64);

impl From<u64> for Payload {
    fn from(value: u64) -> Self {
        ALIVE.with(|count| count.fetch_add(1, Ordering::Relaxed));
        Self(value)
    }
}

impl From<Payload> for u64 {
    fn from(payload: Payload) -> Self {
        payload.0
    }
}

impl Drop for Payload {
    fn drop(&mut self) {
        ALIVE.with(|count| count.fetch_sub(1, Ordering::Relaxed));
    }
}

// SAFETY: `IS_SERIALISED` is false.
unsafe impl Event for Payload {
    fn into_word(self) -> u64 {
        if self.0 == PARKED
            && let Some(work) = INTERRUPTION.take()
        {
            work();
        }
        ManuallyDrop::new(self).0
    }

    unsafe fn from_word(word: u64) -> Self {
        Self(word)
    }
}
