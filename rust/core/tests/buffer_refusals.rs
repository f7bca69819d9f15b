//! The memory of refused and nested pushes. This test has its own program, because it replaces the allocator.
#![cfg(not(loom))]
#![allow(unsafe_code, reason = "the test counts allocations")]

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::sync::Arc;

use flocktime_core::{BufferConfig, Clock, Config, EventBuffer, ManualSource, Refused};

thread_local!(static ALLOCATIONS: Cell<u64> = const { Cell::new(0) });
thread_local!(static FREES: Cell<u64> = const { Cell::new(0) });

struct Counting;

// SAFETY: the system's allocator does all the work.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        ALLOCATIONS.set(ALLOCATIONS.get() + 1);
        // SAFETY: the caller upholds the same contract.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        FREES.set(FREES.get() + 1);
        // SAFETY: the caller upholds the same contract.
        unsafe { System.dealloc(pointer, layout) }
    }
}

#[global_allocator]
static ALLOCATOR: Counting = Counting;

/// A push that takes a node and is then refused returns that node, so repeated refusals do not make the buffer grow.
#[test]
fn refused_pushes_reuse_one_node() {
    let clock = Clock::new(ManualSource::new(1000).unwrap(), Config::new(|| 7));
    let buffer = EventBuffer::<u64, _>::new(Arc::new(clock), BufferConfig::new(1)).unwrap();
    let lose_the_room = || {
        let result = buffer.try_push_with(|_| {
            buffer.try_push_with(|_| 1).unwrap();
            2
        });
        assert_eq!(result, Err(Refused::Full { capacity: 1 }));
        assert_eq!(buffer.try_pop().unwrap().1, 1);
    };
    lose_the_room();
    let before = ALLOCATIONS.get();
    for _ in 0..100 {
        lose_the_room();
    }
    assert_eq!(ALLOCATIONS.get(), before, "the buffer has allocated further nodes");
}

/// Each push in progress holds a node, so deeply nested pushes need more nodes than the buffer has reserved.
#[test]
fn a_dropped_buffer_frees_its_extra_nodes() {
    fn push_nested(buffer: &EventBuffer<u64, ManualSource>, depth: u64) {
        let result = buffer.try_push_with(|_| {
            if depth > 0 {
                push_nested(buffer, depth - 1);
            }
            depth
        });
        assert_eq!(result.is_ok(), depth == 0);
    }

    let clock = Arc::new(Clock::new(ManualSource::new(1000).unwrap(), Config::new(|| 7)));
    let unfreed = || ALLOCATIONS.get().wrapping_sub(FREES.get());
    let before = unfreed();
    let buffer = EventBuffer::new(Arc::clone(&clock), BufferConfig::new(1)).unwrap();
    let when_empty = unfreed();
    push_nested(&buffer, 10);
    assert_ne!(unfreed(), when_empty, "the buffer has needed no extra node");
    drop(buffer);
    assert_eq!(unfreed(), before, "the buffer has leaked memory");
}
