//! Lets the interpreter exit while daemon threads are inside compiled code.
//!
//! Up to 3.13, CPython ends a daemon thread with `pthread_exit` when the thread needs the interpreter again during the exit. This
//! can happen in every call that may run Python code: callbacks, destructors, the garbage collector. In glibc, `pthread_exit`
//! unwinds the stack. Rust does not support that in its frames, and the process aborts. So the thread is stopped before the first
//! such frame, and stays there until the process has ended. CPython 3.14 does the same.
//!
//! For each frame, the unwinder calls the *personality function* of the frame's language. All unwind tables of this library find
//! that function through one pointer, which [`install`] changes. No call needs a guard of its own, and none becomes slower.
//!
//! The build script finds the function's name, and decides whether this module is compiled: see `../personality.rs`.
#![allow(unsafe_code, reason = "see above")]

use std::ffi::{c_int, c_void};
use std::sync::atomic::{AtomicPtr, Ordering};

type Personality = unsafe extern "C" fn(c_int, c_int, u64, *mut c_void, *mut c_void) -> c_int;

/// `_UA_FORCE_UNWIND`: the reason is `pthread_exit`, not a panic.
const FORCED: c_int = 8;

unsafe extern "C" {
    #[link_name = env!("PERSONALITY_SYMBOL")]
    fn rust_eh_personality(
        version: c_int,
        actions: c_int,
        class: u64,
        exception: *mut c_void,
        context: *mut c_void,
    ) -> c_int;

    /// The compiler creates this pointer, in writable memory, and the unwind tables refer to it.
    #[link_name = concat!("DW.ref.", env!("PERSONALITY_SYMBOL"))]
    static PERSONALITY: AtomicPtr<c_void>;
}

/// From now on, threads stop instead of unwinding Rust code on `pthread_exit`.
pub(crate) fn install() {
    let function: Personality = personality;
    // SAFETY: the pointer is aligned, and the new function has the type of the old one.
    unsafe { PERSONALITY.store(function as *mut c_void, Ordering::Relaxed) };
}

unsafe extern "C" fn personality(
    version: c_int,
    actions: c_int,
    class: u64,
    exception: *mut c_void,
    context: *mut c_void,
) -> c_int {
    if actions & FORCED != 0 {
        loop {
            std::thread::park();
        }
    }
    // SAFETY: the unwinder's own arguments, for the function that it would have called.
    unsafe { rust_eh_personality(version, actions, class, exception, context) }
}
