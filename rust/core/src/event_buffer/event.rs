//! [`Event`]: what an event buffer can hold.
#![allow(unsafe_code, reason = "an event is stored as a word")]

/// A value that fits into one word. A consumer copies an event before it owns it, so the copy must be an atomic load.
///
/// # Safety
///
/// [`IS_SERIALISED`](Self::IS_SERIALISED) may be true only if its condition holds.
pub unsafe trait Event: Sized {
    /// Whether all callers of a buffer hold the same lock, such as the GIL. The buffer then saves its atomic instructions.
    /// Callbacks, time sources and destructors may release the lock for a while.
    const IS_SERIALISED: bool = false;

    /// Whether the event must be created again if its push needs a new timestamp.
    const CONTAINS_TIMESTAMP: bool = false;

    /// Moves the event into a word.
    fn into_word(self) -> u64;

    /// Restores the event.
    ///
    /// # Safety
    ///
    /// `word` must come from `into_word`. The function may be called again only if its earlier results were forgotten.
    unsafe fn from_word(word: u64) -> Self;
}

// SAFETY: `IS_SERIALISED` is false.
unsafe impl Event for u64 {
    fn into_word(self) -> u64 {
        self
    }

    unsafe fn from_word(word: u64) -> Self {
        word
    }
}

// SAFETY: `IS_SERIALISED` is false.
unsafe impl<T> Event for Box<T> {
    fn into_word(self) -> u64 {
        Self::into_raw(self).expose_provenance() as u64
    }

    unsafe fn from_word(word: u64) -> Self {
        // SAFETY: the word is the address of a box that nothing else owns.
        unsafe { Self::from_raw(std::ptr::with_exposed_provenance_mut(word as usize)) }
    }
}
