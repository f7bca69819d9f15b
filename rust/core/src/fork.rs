//! The fork generation: a counter that starts at 0, and is one higher in a forked child than in its parent.
//!
//! Reading this counter is a cheaper way to detect a fork than asking for the process id.

use std::sync::atomic::{AtomicU32, Ordering};

static GENERATION: AtomicU32 = AtomicU32::new(0);

/// Returns the fork generation of this process. An object that has stored a different generation was inherited through a fork.
#[inline]
pub fn generation() -> u32 {
    GENERATION.load(Ordering::Relaxed)
}

/// Increments the fork generation. Call this in every forked child before anything else runs.
///
/// This function only changes an atomic, so it is safe in a fork handler.
pub fn entered_child() {
    GENERATION.fetch_add(1, Ordering::Relaxed);
}
