//! The system's allocator, with a record of when a thread is inside. It has locks, so a thread must not be parked there.
#![allow(unsafe_code, reason = "a global allocator")]

use std::alloc::{GlobalAlloc, Layout, System};
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicUsize};

/// The size and alignment of a node of the buffer.
const NODE: Layout = Layout::new::<[u128; 3]>();

// These variables are atomic because a signal handler uses them.
thread_local! {
    static IS_INSIDE: AtomicBool = const { AtomicBool::new(false) };
    static EXTRA_NODES: AtomicUsize = const { AtomicUsize::new(0) };
}

pub(crate) fn is_inside() -> bool {
    IS_INSIDE.with(|flag| flag.load(SeqCst))
}

/// The number of single nodes that this thread has allocated.
pub(crate) fn extra_nodes() -> usize {
    EXTRA_NODES.with(|count| count.load(SeqCst))
}

fn inside<R>(work: impl FnOnce() -> R) -> R {
    IS_INSIDE.with(|flag| {
        flag.store(true, SeqCst);
        let result = work();
        flag.store(false, SeqCst);
        result
    })
}

struct Observed;

#[global_allocator]
static ALLOCATOR: Observed = Observed;

// SAFETY: each call is passed on to `System`.
unsafe impl GlobalAlloc for Observed {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        inside(|| {
            if layout == NODE {
                EXTRA_NODES.with(|count| count.fetch_add(1, SeqCst));
            }
            // SAFETY: the caller meets the same conditions.
            unsafe { System.alloc(layout) }
        })
    }

    unsafe fn dealloc(&self, memory: *mut u8, layout: Layout) {
        // SAFETY: the caller meets the same conditions.
        inside(|| unsafe { System.dealloc(memory, layout) });
    }
}
