//! Datagrams of machines and messages of applications, from sending to arrival.

use std::net::SocketAddr;

use flocktime_core::{ClockError, Timestamp};
use flocktime_flock::Host;
use twox_hash::XxHash3_64;

use super::Engine;
use crate::computer::{Standing, place_of};
use crate::queue::{Content, Event, Message};
use crate::random::Purpose;
use crate::scenario::ns;
use crate::wrong_times::{Change, Knowledge};

/// The number of messages that wait for a stopped process, as in the buffer of a socket.
const MAX_WAITING: u32 = 256;

impl Engine<'_> {
    pub(super) fn send_datagrams(&mut self, at: u32, datagrams: Vec<(SocketAddr, Vec<u8>)>) {
        for (to, mut bytes) in datagrams {
            if let Some(change) = self.change(at, place_of(to)) {
                bytes = change.packet(&bytes, &self.settings.keyring);
            }
            let totals = &mut self.observer.totals;
            totals.datagrams += 1;
            totals.bytes += bytes.len() as u64;
            totals.largest = totals.largest.max(bytes.len() as u64);
            self.send(at, to, Content::Packet(bytes));
        }
    }

    fn send(&mut self, at: u32, to: SocketAddr, content: Content) {
        let purpose = match content {
            Content::Packet(_) => Purpose::Delay,
            Content::Timestamp(..) => Purpose::TrafficDelay,
        };
        let fate = self.network.fate(purpose, self.now_ns, at, place_of(to));
        let mut message = Message { from: self.computers[at as usize].address, to, received_ns: None, content };
        // Applications use connections, which repair damage.
        if let (Some(damage), Content::Packet(bytes)) = (fate.damage, &mut message.content) {
            let bit = (u64::from(damage) * bytes.len() as u64 * 8) >> 32;
            bytes[bit as usize / 8] ^= 1 << (bit % 8);
        }
        let [first, second] = fate.arrivals;
        let duplicate = second.map(|arrival_ns| (arrival_ns, message.clone()));
        for (arrival_ns, message) in first.map(|arrival_ns| (arrival_ns, message)).into_iter().chain(duplicate) {
            self.queue.push(arrival_ns, Event::Arrive(Box::new(message)));
        }
    }

    /// How a member changes what it sends now to this receiver, if it has such a fault.
    fn change(&mut self, at: u32, receiver: u32) -> Option<Change> {
        let fault = &self.scenario.faults[self.computers[at as usize].wrong_times? as usize];
        let flock = self.observer.flock?;
        let now_ns = self.now_ns;
        let mut time_of = |place: u32| {
            let computer = &mut self.computers[place as usize];
            let h_ns = computer.oscillator.at(now_ns);
            computer.process.as_deref().map(|process| (process.time_at(h_ns), process.environment.limit_us()))
        };
        let ((own_ns, _), flock_ns) = (time_of(at)?, flock.time_at(now_ns));
        let configured_us = (self.scenario.gossip.max_drift_ms * 1e3) as u64;
        let (receiver_ns, receiver_limit_us) = time_of(receiver).unwrap_or((flock_ns, configured_us));
        let since_s = (now_ns - ns(fault.from_s)) as f64 / 1e9;
        let gate_ns = flock.gate_ns;
        let known = Knowledge { since_s, own_ns, flock_ns, gate_ns, receiver, receiver_ns, receiver_limit_us };
        Some(Change::of(&fault.kind, &known))
    }

    pub(super) fn arrive(&mut self, mut message: Box<Message>) {
        let at = place_of(message.to);
        let computer = &mut self.computers[at as usize];
        if computer.process.is_none() || message.to != computer.address {
            self.observer.totals.unreachable += u64::from(matches!(message.content, Content::Packet(_)));
            return;
        }
        if computer.paused_until_ns > self.now_ns {
            if computer.waiting == MAX_WAITING {
                self.observer.totals.overflowed += 1;
                return;
            }
            computer.waiting += 1;
            message.received_ns = message.received_ns.or(Some(computer.oscillator.at(self.now_ns)));
            self.queue.push(computer.paused_until_ns, Event::Arrive(message));
            return;
        }
        computer.waiting = 0;
        match &message.content {
            Content::Timestamp(remote, sender) => self.merge(at, *remote, *sender),
            Content::Packet(bytes) => {
                self.observer.totals.delivered += 1;
                self.trace =
                    XxHash3_64::oneshot_with_seed(self.trace ^ self.now_ns as u64 ^ u64::from(at) << 48, bytes);
                self.call_machine(at, Some((&message, bytes)));
                self.set_timer(at);
            }
        }
    }

    pub(super) fn schedule_talk(&mut self, at: u32) {
        let rate = self.scenario.traffic.messages_per_s;
        if rate > 0.0 && self.scenario.nodes > 1 {
            let computer = &mut self.computers[at as usize];
            let pause_s = computer.traffic.exponential(1.0 / rate);
            // With a tiny rate, the pause can exceed the range of the time.
            self.queue.push(self.now_ns.saturating_add(ns(pause_s).max(1)), Event::Talk(at, computer.starts));
        }
    }

    /// The application sends a timestamp to another member.
    pub(super) fn talk(&mut self, at: u32, start: u32) {
        let computer = &mut self.computers[at as usize];
        if computer.starts != start {
            return;
        }
        if computer.process.is_some() && computer.paused_until_ns <= self.now_ns {
            let other = computer.traffic.below(u64::from(self.scenario.nodes) - 1) as u32;
            let to = if other < at { other } else { other + 1 };
            self.enter_now(at);
            let process = self.computers[at as usize].process.as_deref();
            if let Some(timestamp) = process.and_then(|process| process.environment.timestamp()) {
                let timestamp = self.change(at, to).map_or(timestamp, |change| change.timestamp(timestamp));
                self.observer.totals.messages += 1;
                let content = Content::Timestamp(timestamp, self.computers[at as usize].standing());
                self.send(at, self.computers[to as usize].address, content);
            }
        }
        self.schedule_talk(at);
    }

    /// Moves the clocks that a process reads to the present instant. Returns H.
    pub(super) fn enter_now(&mut self, at: u32) -> u64 {
        let computer = &mut self.computers[at as usize];
        let readings = computer.read(self.now_ns);
        if let Some(process) = computer.process.as_deref() {
            let expected_ns = self.observer.expected_ns(self.now_ns, computer.condition, process);
            process.environment.set(readings, expected_ns);
        }
        readings.0
    }

    /// The application receives a timestamp. A refusal counts in one total, by the worse standing of the two members.
    fn merge(&mut self, at: u32, remote: Timestamp, sender: Standing) {
        self.enter_now(at);
        let receiver = &self.computers[at as usize];
        let Some(process) = receiver.process.as_deref() else { return };
        if let Err(ClockError::Drift { .. }) = process.environment.update(remote, false) {
            self.observer.refused += 1;
            let totals = &mut self.observer.totals;
            match sender.max(receiver.standing()) {
                Standing::Honest => totals.refused_honest += 1,
                Standing::Joining => totals.refused_joining += 1,
                Standing::Troubled => totals.refused_troubled += 1,
                Standing::Faulty => totals.refused_faulty += 1,
            }
        }
    }
}
