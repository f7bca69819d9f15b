//! Plays a scenario on a queue, and passes the history to the judge.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

use flocktime_core::{Clock, Config, EventBuffer, SourceFailed, TimeSource};

use crate::calls::{Call, Op, Queue};
use crate::child::Failure;
use crate::parking::{Experiment, park_everywhere};
use crate::payload::{self, Payload};
use crate::scenarios::{AFTERWARDS, MEANWHILE, Scenario};
use crate::search::is_linearizable;

/// With a fixed time, each run executes the same instructions.
pub(crate) struct FixedTime;

impl TimeSource for FixedTime {
    fn wall_ns(&self) -> Result<i64, SourceFailed> {
        Ok(1_000_000_000)
    }

    fn monotonic_ns(&self) -> u64 {
        0
    }
}

pub(crate) type Buffer = EventBuffer<Payload, FixedTime>;

pub(crate) fn buffer(scenario: &Scenario) -> Buffer {
    let clock = Clock::new(FixedTime, Config::new(|| 7));
    Buffer::new(Arc::new(clock), scenario.config).expect("a small capacity")
}

/// Returns the number of places at which the scenario's call was parked, or the first failure.
pub(crate) fn run(
    scenario: &'static Scenario,
    queue: impl Queue + 'static,
    first_script: usize,
) -> Result<usize, Failure> {
    let trial = Rc::new(Trial {
        scenario,
        queue,
        moments: AtomicUsize::new(0),
        parked: Cell::new(None),
        rival: Cell::new(None),
        others: RefCell::default(),
    });
    trial.play(scenario.before);
    let shared = Rc::clone(&trial);
    payload::set_interruption(scenario.rival.map(|op| move || shared.rival.set(Some(shared.record(op)))));
    let places = park_everywhere(&*trial, first_script)?;
    assert_eq!(trial.rival.take().map(|call| call.op), scenario.rival, "the rival has made its call");
    Ok(places)
}

/// Each caller has its own record, because a caller can be parked while it writes that record.
struct Trial<Q> {
    scenario: &'static Scenario,
    queue: Q,
    moments: AtomicUsize,
    parked: Cell<Option<Call>>,
    rival: Cell<Option<Call>>,
    others: RefCell<Vec<Call>>,
}

impl<Q: Queue> Trial<Q> {
    fn record(&self, op: Op) -> Call {
        self.queue.record(op, &self.moments)
    }

    fn play(&self, script: &[Op]) {
        self.others.borrow_mut().extend(script.iter().map(|&op| self.record(op)));
    }
}

impl<Q: Queue> Experiment for Trial<Q> {
    const SCRIPTS: usize = MEANWHILE.len();

    fn call(&self) {
        self.parked.set(Some(self.record(self.scenario.call)));
    }

    fn meanwhile(&self, script: usize) {
        self.play(MEANWHILE[script]);
    }

    fn judge(&self) -> Result<(), String> {
        self.play(AFTERWARDS);
        let mut history = self.others.take();
        history.extend(self.parked.take());
        history.extend(self.rival.take());
        if !is_linearizable(&history, self.scenario.config) {
            let lines: Vec<_> = history.iter().map(|call| format!("{call:?}")).collect();
            return Err(format!("not linearizable:\n{}", lines.join("\n")));
        }
        match payload::alive() {
            0 => Ok(()),
            count => Err(format!("the queue is empty, but created minus dropped events is {count}")),
        }
    }
}
