//! The search for the end of the list, when it starts at a node that has been reused.
#![allow(unsafe_code, reason = "the model needs its own type of event")]

use std::sync::Arc;

use flocktime_core::{BufferConfig, Empty, Event, EventBuffer, Refused, Run};

use crate::explore::{EITHER_FIRST, Threads, explore};
use crate::fixture::{Fixture, Source};

type Buffer = EventBuffer<Step, Source>;

/// An event that lets two pushes overlap on one thread, which saves the model a thread and a preemption.
enum Step {
    Plain,
    /// Pushes another event while this event is stored. At that moment, the outer push has linked its nodes but not appended them.
    Push(Arc<Buffer>),
}

// SAFETY: `IS_SERIALISED` is false.
unsafe impl Event for Step {
    fn into_word(self) -> u64 {
        if let Self::Push(buffer) = self {
            push_unless_closed(&buffer);
        }
        0
    }

    unsafe fn from_word(_: u64) -> Self {
        Self::Plain
    }
}

fn push_unless_closed(buffer: &Buffer) {
    assert!(matches!(buffer.try_push_with(|_| Step::Plain), Ok(_) | Err(Refused::Closed)));
}

/// The reuse rule: the links of a reused node can lead to an `End` that has the expected ticket, but is not in the list.
///
/// 1. `close` starts its search at the first node, A, with ticket 0.
/// 2. One event passes through the list, so A becomes spare.
/// 3. A batch takes A, and links it to B from a new block. B is still linked to the other node of that block, C.
/// 4. Another push takes C, and gives it an `End` with ticket 2.
///
/// A search that followed A and B would expect ticket 2 at C. It would close C, and leave the list open.
#[test]
fn a_search_does_not_follow_a_reused_node() {
    explore("close and pop | overlapping pushes", 3, EITHER_FIRST, |order| {
        let fixture = Fixture::rejecting(1);
        let buffer = Arc::new(Buffer::new(Arc::clone(fixture.buffer.clock()), BufferConfig::new(4)).unwrap());
        let mut threads = Threads::new(&fixture);
        let closing = Arc::clone(&buffer);
        let closer = threads.add(move |_| {
            closing.close();
            closing.try_pop().err()
        });
        let _producer = threads.add(move |_| {
            push_unless_closed(&buffer);
            buffer.drain(1);
            let make = |_, _: Run| vec![Step::Push(Arc::clone(&buffer)), Step::Plain, Step::Plain];
            assert!(matches!(buffer.try_push_many_with(3, make), Ok(()) | Err((0, Refused::Closed))));
        });
        threads.run(order);
        assert_ne!(closer.result(), Some(Empty::Nothing), "the buffer is open after `close`");
    });
}
