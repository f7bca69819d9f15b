//! Rule 3 of `event_list.rs`, in an interleaving that needs more preemptions than the models can afford.

use std::cell::RefCell;
use std::sync::{Arc, mpsc};
use std::thread;

use flocktime_core::{BufferConfig, Clock, Config, EventBuffer, SourceFailed, TimeSource};

thread_local!(static GATE: RefCell<Option<(mpsc::Sender<()>, mpsc::Receiver<()>)>> = const { RefCell::new(None) });

/// Stops a producer at each reading, which is after it has found the end of the list.
struct Gated;

impl TimeSource for Gated {
    fn wall_ns(&self) -> Result<i64, SourceFailed> {
        GATE.with_borrow(|gate| gate.as_ref().map(|(arrived, resume)| (arrived.send(()), resume.recv())));
        Ok(1_000_000_000)
    }

    fn monotonic_ns(&self) -> u64 {
        0
    }
}

/// The first producer reuses the node that the second still takes for the end. The node must not look like that end again.
#[test]
fn a_reused_node_does_not_get_its_old_ticket() {
    let clock = Arc::new(Clock::new(Gated, Config::new(|| 7)));
    clock.now().unwrap();
    let config = BufferConfig { max_delay_us: Some(10), ..BufferConfig::new(2) };
    let buffer = &EventBuffer::<u64, _>::new(clock, config).unwrap();
    let pass_one = || assert!(buffer.try_push_with(|_| 0).is_ok() && buffer.try_pop().is_ok());
    thread::scope(|scope| {
        let start = |event| {
            let ((arrived, arrival), (resume, resumed)) = (mpsc::channel(), mpsc::channel());
            let thread = scope.spawn(move || {
                GATE.set(Some((arrived, resumed)));
                buffer.try_push_with(|_| event).unwrap();
            });
            arrival.recv().unwrap();
            (thread, arrival, resume)
        };
        let (_, first_arrival, resume_first) = start(1);
        pass_one();
        let (second, _, resume_second) = start(2);
        pass_one();
        pass_one();
        resume_first.send(()).unwrap();
        first_arrival.recv().unwrap();
        drop(resume_second);
        second.join().unwrap();
        assert_eq!(buffer.try_pop().map(|(_, event)| event), Ok(2));
    });
}

/// A drain is stopped at a node. The node is reused, and then the list grows far beyond it (rule 2).
#[test]
fn a_drain_does_not_follow_a_reused_node() {
    let clock = Arc::new(Clock::new(Gated, Config::new(|| 7)));
    let buffer = EventBuffer::<u64, _>::new(clock, BufferConfig::new(2000)).unwrap();
    let push = |event| assert!(buffer.try_push_with(|_| event).is_ok());
    (0..2).for_each(push);
    let drained = buffer.try_drain(10, |_| {
        if buffer.len() == 2 {
            buffer.drain(2);
            (2..2000).for_each(push);
        }
        Ok(())
    });
    assert!(drained.unwrap().into_iter().map(|(_, event)| event).eq(2..12));
}
