//! Queues that are right for one thread, but are not lock-free.

use std::sync::Mutex;
use std::thread;

use crate::calls::{Answer, Op, Queue};
use crate::trial::Buffer;

/// What a call does while another call is unfinished.
#[derive(Clone, Copy)]
pub(crate) enum Flaw {
    Sleeps,
    Spins,
    /// A pop returns "empty".
    ReportsEmpty,
}

pub(crate) struct Flawed {
    buffer: Buffer,
    flaw: Flaw,
    busy: Mutex<()>,
}

impl Flawed {
    pub(crate) const fn new(buffer: Buffer, flaw: Flaw) -> Self {
        Self { buffer, flaw, busy: Mutex::new(()) }
    }
}

impl Queue for Flawed {
    fn call(&self, op: &Op) -> Answer {
        loop {
            if let Ok(_guard) = self.busy.try_lock() {
                return self.buffer.call(op);
            }
            match self.flaw {
                Flaw::Sleeps => drop(self.busy.lock()),
                Flaw::Spins => thread::yield_now(),
                Flaw::ReportsEmpty if *op == Op::Pop => return Answer::Empty,
                Flaw::ReportsEmpty => return self.buffer.call(op),
            }
        }
    }
}
