//! The events of a run in the order of true time.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use flocktime_core::Timestamp;

use crate::computer::Standing;

/// What can happen. Computers are identified by their place.
#[derive(Debug)]
pub(crate) enum Event {
    /// A process starts.
    Boot(u32),
    /// A timer of a computer ends; the second number identifies the timer.
    Wake(u32, u32),
    Arrive(Box<Message>),
    /// An application sends a message, if its process is still this one.
    Talk(u32, u32),
    FaultBegins(u32),
    /// A fault happens again; the second number counts that.
    FaultRepeats(u32, u32),
    FaultEnds(u32),
    /// Members are replaced; the number counts that.
    Churn(u32),
    /// All members are told the present addresses.
    Introduce,
    /// The run is measured; the number counts that.
    Sample(u32),
}

#[derive(Clone, Debug)]
pub(crate) struct Message {
    pub(crate) from: SocketAddr,
    pub(crate) to: SocketAddr,
    /// When it arrived, by the receiver's oscillator, if it waits for a stopped process.
    pub(crate) received_ns: Option<u64>,
    pub(crate) content: Content,
}

#[derive(Clone, Debug)]
pub(crate) enum Content {
    /// A datagram between machines.
    Packet(Vec<u8>),
    /// A message between applications, and the standing of its sender when it was sent.
    Timestamp(Timestamp, Standing),
}

#[derive(Debug, Default)]
pub(crate) struct Queue {
    /// By time and order: at the same instant, the event that was scheduled first happens first.
    events: BTreeMap<(i64, u64), Event>,
    /// The number of events scheduled so far.
    pub(crate) scheduled: u64,
}

impl Queue {
    pub(crate) fn push(&mut self, at_ns: i64, event: Event) {
        self.events.insert((at_ns, self.scheduled), event);
        self.scheduled += 1;
    }

    /// The number of events that wait for their time.
    pub(crate) fn waiting(&self) -> usize {
        self.events.len()
    }

    /// The next event, if it happens until `end_ns`.
    pub(crate) fn pop(&mut self, end_ns: i64) -> Option<(i64, Event)> {
        let next = self.events.first_entry().filter(|next| next.key().0 <= end_ns)?;
        let ((at_ns, _), event) = next.remove_entry();
        Some((at_ns, event))
    }
}
