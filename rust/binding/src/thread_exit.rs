//! Lets the interpreter exit while daemon threads are inside compiled code.
//!
//! Up to 3.13, CPython ends a daemon thread with `pthread_exit` if the thread tries to reacquire the GIL during shutdown. This
//! can happen in every call that may run Python code, through callbacks, destructors or the garbage collector. In glibc,
//! `pthread_exit` unwinds the stack. Rust frames do not support this forced unwinding, so the process would abort. This module
//! therefore parks the thread before any Rust cleanup code runs. The thread stays parked until the process ends.
//! CPython 3.14 also blocks daemon threads instead of ending them.
//!
//! For each frame that has cleanup code or catches panics, the unwinder calls the *personality function* of the frame's language.
//! The unwind tables of this library find that function through one pointer, which [`install`] changes. Calls into Python
//! therefore need no individual guards, and do not become slower.
//!
//! The build script finds the function's name, and decides whether this module is compiled: see `../personality.rs`.
#![allow(unsafe_code, reason = "see above")]

use std::ffi::{c_int, c_void};
use std::sync::atomic::{AtomicPtr, Ordering};

type Personality = unsafe extern "C" fn(c_int, c_int, u64, *mut c_void, *mut c_void) -> c_int;

/// The flag `_UA_FORCE_UNWIND`, which marks forced unwinding. `pthread_exit` sets this flag, and a panic does not.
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

    /// The pointer through which the unwind tables find the personality function. The compiler places it in writable memory.
    #[link_name = concat!("DW.ref.", env!("PERSONALITY_SYMBOL"))]
    static PERSONALITY: AtomicPtr<c_void>;
}

/// Installs the personality function that parks a thread on `pthread_exit`, instead of unwinding its Rust frames.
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
    // SAFETY: this passes the unwinder's arguments unchanged to the function that the unwinder would otherwise have called.
    unsafe { rust_eh_personality(version, actions, class, exception, context) }
}
