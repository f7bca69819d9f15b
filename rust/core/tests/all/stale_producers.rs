//! Threads that are stopped at a node while that node is reused. `event_list/mod.rs` defines the rules that these tests name.
//!
//! No callback can stop a thread inside `search_back`, so the test of its check is a model: `buffer_loom/search.rs`.

use std::cell::RefCell;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::{self, JoinHandle};

use flocktime_core::{BufferConfig, Clock, Config, EventBuffer, SourceFailed, TimeSource};

type Buffer = EventBuffer<u64, GatedSource>;

/// The channels through which a producer reports that it has stopped, and waits to be resumed.
struct Gate {
    stopped: Sender<()>,
    resume: Receiver<()>,
}

thread_local!(static GATE: RefCell<Option<Gate>> = const { RefCell::new(None) });

/// Stops a thread that has a gate at each reading of the time. A producer reads the time after it has found the end of the list.
struct GatedSource;

impl TimeSource for GatedSource {
    fn wall_ns(&self) -> Result<i64, SourceFailed> {
        if let Some(gate) = GATE.take() {
            gate.stopped.send(()).unwrap();
            // A closed channel removes the gate.
            if gate.resume.recv().is_ok() {
                GATE.set(Some(gate));
            }
        }
        Ok(1_000_000_000)
    }

    fn monotonic_ns(&self) -> u64 {
        0
    }
}

/// A thread that has found the end of the list, and has not yet tried to append its event.
struct StoppedProducer {
    thread: JoinHandle<()>,
    stopped: Receiver<()>,
    resume: Sender<()>,
}

impl StoppedProducer {
    fn start(buffer: &Arc<Buffer>, event: u64) -> Self {
        let (report_stop, stopped) = channel();
        let (resume, await_resume) = channel();
        let buffer = Arc::clone(buffer);
        let thread = thread::spawn(move || {
            GATE.set(Some(Gate { stopped: report_stop, resume: await_resume }));
            push(&buffer, event);
        });
        stopped.recv().unwrap();
        Self { thread, stopped, resume }
    }

    /// Lets the producer take a node and lose its race. It stops again before its next attempt, and keeps the node.
    fn fail_once(&self) {
        self.resume.send(()).unwrap();
        self.stopped.recv().unwrap();
    }

    fn finish(self) {
        drop(self.resume);
        self.thread.join().unwrap();
    }
}

fn new_buffer(config: BufferConfig) -> Arc<Buffer> {
    let clock = Arc::new(Clock::new(GatedSource, Config::new(|| 7)));
    clock.now().unwrap(); // The first reading of a clock does extra work, in which no producer should stop.
    Arc::new(Buffer::new(clock, config).unwrap())
}

fn push(buffer: &Buffer, event: u64) {
    buffer.try_push_with(|_| event).unwrap();
}

fn pop(buffer: &Buffer) -> Option<u64> {
    buffer.try_pop().ok().map(|(_, event)| event)
}

/// The ticket rule: one producer reuses the node that another producer still takes for the end. The node must not look like that
/// end again, or the second producer would append its event outside the list.
#[test]
fn a_reused_node_does_not_get_its_old_ticket() {
    // With a delay, pushes do not change the time of the `End`, so only the ticket distinguishes two ends.
    let buffer = new_buffer(BufferConfig { max_delay_us: Some(10), ..BufferConfig::new(2) });
    let pass_one_event = || {
        push(&buffer, 0);
        assert_eq!(pop(&buffer), Some(0));
    };
    let at_ticket_0 = StoppedProducer::start(&buffer, 1);
    pass_one_event();
    let at_ticket_1 = StoppedProducer::start(&buffer, 2);

    // The list has three nodes. After two more events, the next spare node is the node that had ticket 1.
    pass_one_event();
    pass_one_event();
    at_ticket_0.fail_once();

    at_ticket_1.finish();
    assert_eq!(pop(&buffer), Some(2));
    at_ticket_0.finish();
    assert_eq!(pop(&buffer), Some(1));
}

/// The reuse rule: a drain is stopped at a node, the node is reused, and the list grows far beyond it. The drain still returns the
/// oldest events.
#[test]
fn a_drain_does_not_follow_a_reused_node() {
    let buffer = new_buffer(BufferConfig::new(2000));
    push(&buffer, 0);
    push(&buffer, 1);
    // The drain first calls this function when it has reached the node of event 0.
    let overtake = |_| {
        if buffer.len() == 2 {
            buffer.drain(2);
            (2..2000).for_each(|event| push(&buffer, event));
        }
        Ok(())
    };
    let drained = buffer.try_drain(10, overtake).unwrap();
    let events: Vec<_> = drained.into_iter().map(|(_, event)| event).collect();
    assert_eq!(events, (2..12).collect::<Vec<_>>());
}
