//! The event loop.

mod faults;
mod messages;

use std::net::SocketAddr;

use flocktime_flock::Settings;
use twox_hash::XxHash3_64;

use crate::computer::{Computer, Process};
use crate::network::Network;
use crate::observer::Observer;
use crate::outcome::Outcome;
use crate::queue::{Event, Message, Queue};
use crate::random::{Purpose, Seeds};
use crate::results;
use crate::scenario::{Scenario, ns};
use crate::synchronous;

/// The number of other members that a member is told of.
const CONTACTS: usize = 256;
/// The limit on the events in the queue, which then take about 1 GB. Only messages in flight can be so many.
const MAX_EVENTS: usize = 5_000_000;

pub(crate) struct Engine<'a> {
    pub(crate) scenario: &'a Scenario,
    pub(crate) seeds: Seeds,
    pub(crate) now_ns: i64,
    pub(crate) computers: Vec<Computer>,
    pub(crate) observer: Observer,
    pub(crate) queue: Queue,
    /// A hash of all packets and corrections.
    pub(crate) trace: u64,
    network: Network,
    /// Those of all members, except for their ids.
    settings: Settings,
}

/// Simulates a scenario. The same scenario and seed give the same outcome to the bit.
///
/// `progress` is called after each sample with the share of the run that is done. If it returns false, the run
/// stops.
///
/// # Errors
///
/// If `progress` has stopped it, or if too many messages are in flight.
pub fn run(scenario: &Scenario, seed: u64, progress: &mut dyn FnMut(f64) -> bool) -> Result<Outcome, String> {
    if let Some(overlay) = &scenario.synchronous {
        return synchronous::run(scenario, overlay, seed, progress);
    }
    let mut engine = Engine::new(scenario, seed);
    engine.schedule();
    let end_ns = ns(scenario.seconds);
    while let Some((at_ns, event)) = engine.queue.pop(end_ns) {
        engine.now_ns = at_ns;
        let is_sample = matches!(event, Event::Sample(_));
        engine.process(event);
        if engine.queue.waiting() > MAX_EVENTS {
            return Err(format!(
                "more than {MAX_EVENTS} messages are in flight at simulated second {:.1}: \
                 reduce traffic.messages_per_s, nodes or network.delay",
                at_ns as f64 / 1e9
            ));
        }
        if is_sample && !progress(at_ns as f64 / end_ns as f64) {
            return Err(format!("stopped at simulated second {}", at_ns as f64 / 1e9));
        }
    }
    Ok(results::outcome(engine))
}

impl<'a> Engine<'a> {
    fn new(scenario: &'a Scenario, seed: u64) -> Self {
        let seeds = Seeds(seed);
        let computer = |place| Computer::new(place, 0, 0, scenario, seeds);
        let mut computers: Vec<Computer> = (0..scenario.nodes).map(computer).collect();
        for fault in &scenario.faults {
            for member in fault.members.members(scenario.nodes) {
                let condition = &mut computers[member as usize].condition;
                *condition = fault.condition(scenario.nodes).max(*condition);
            }
        }
        Self {
            scenario,
            seeds,
            now_ns: 0,
            observer: Observer::new(&computers),
            computers,
            queue: Queue::default(),
            trace: 0,
            network: Network::new(scenario, seeds),
            settings: scenario.gossip.settings(),
        }
    }

    fn schedule(&mut self) {
        for (number, fault) in (0..).zip(&self.scenario.faults) {
            self.queue.push(ns(fault.from_s), Event::FaultBegins(number));
            if let Some(to_s) = fault.to_s {
                self.queue.push(ns(to_s), Event::FaultEnds(number));
            }
        }
        let within_ns = ns(self.scenario.boot_within_s) as u64;
        for place in 0..self.scenario.nodes {
            let mut random = self.seeds.stream(Purpose::Boot, [place.into(), 0, 0]);
            self.queue.push(random.below(within_ns) as i64, Event::Boot(place));
        }
        if let Some(churn) = self.scenario.churn {
            self.queue.push(ns(churn.from_s.max(churn.every_s)), Event::Churn(0));
        }
        self.queue.push(ns(self.scenario.sample_every_s), Event::Sample(1));
    }

    fn process(&mut self, event: Event) {
        match event {
            // If a restart has begun before the member's first start, the end of that restart starts the member.
            Event::Boot(at) if self.computers[at as usize].down_until_ns.is_some() => {}
            Event::Boot(at) => self.boot(at, false),
            Event::Wake(at, timer) => self.wake(at, timer),
            Event::Arrive(message) => self.arrive(message),
            Event::Talk(at, start) => self.talk(at, start),
            Event::FaultBegins(fault) => self.begin_fault(fault),
            Event::FaultRepeats(fault, count) => self.repeat_fault(fault, count),
            Event::FaultEnds(fault) => self.end_fault(fault),
            Event::Churn(count) => self.churn(count),
            Event::Introduce => {
                for at in 0..self.scenario.nodes {
                    let contacts = self.contacts(at);
                    if let Some(process) = self.computers[at as usize].process.as_deref_mut() {
                        process.machine.set_peers(&contacts);
                    }
                }
            }
            Event::Sample(count) => {
                self.observer.sample(self.now_ns, &mut self.computers, self.network.cuts.first());
                let next_ns = ns(f64::from(count + 1) * self.scenario.sample_every_s);
                self.queue.push(next_ns, Event::Sample(count + 1));
            }
        }
    }

    /// Starts a process, in place of a former one, unless a restart still keeps the member down.
    fn boot(&mut self, at: u32, new_origin: bool) {
        if self.computers[at as usize].down_until_ns.is_some_and(|until_ns| self.now_ns < until_ns) {
            return;
        }
        let contacts = self.contacts(at);
        let computer = &mut self.computers[at as usize];
        computer.boot(self.now_ns, &self.settings, self.seeds, new_origin).set_peers(&contacts);
        computer.timer.0 = i64::MAX;
        self.set_timer(at);
        self.schedule_talk(at);
    }

    /// The addresses that a member is told.
    fn contacts(&self, at: u32) -> Vec<SocketAddr> {
        let mut others: Vec<u32> = (0..self.scenario.nodes).filter(|&place| place != at).collect();
        if others.len() > CONTACTS {
            self.seeds.stream(Purpose::Contacts, [at.into(), 0, 0]).shuffle_front(&mut others, CONTACTS);
            others.truncate(CONTACTS);
        }
        others.into_iter().map(|place| self.computers[place as usize].address).collect()
    }

    fn wake(&mut self, at: u32, timer: u32) {
        let computer = &mut self.computers[at as usize];
        if computer.timer.1 != timer {
            return;
        }
        computer.timer.0 = i64::MAX;
        let h_ns = computer.oscillator.at(self.now_ns);
        let Some(process) = computer.process.as_deref() else { return };
        let went_back = process.called.is_some_and(|(called_ns, _)| h_ns < called_ns);
        if computer.paused_until_ns <= self.now_ns && (h_ns >= process.machine.due_ns() || went_back) {
            self.call_machine(at, None);
        }
        self.set_timer(at);
    }

    /// Lets a machine receive a datagram, or do what is due.
    fn call_machine(&mut self, at: u32, datagram: Option<(&Message, &[u8])>) {
        let now_ns = self.now_ns;
        let h_ns = self.enter_now(at);
        let computer = &mut self.computers[at as usize];
        let Some(process) = computer.process.as_deref_mut() else { return };
        let before = (process.shown_at(h_ns), process.machine.counters().joint_steps);
        let mut datagrams = Vec::new();
        let mut send = |to: SocketAddr, bytes: &[u8]| datagrams.push((to, bytes.to_vec()));
        let Process { machine, environment, .. } = process;
        if let Some((message, bytes)) = datagram {
            let received_ns = message.received_ns.unwrap_or(h_ns);
            machine.receive(message.from, bytes, received_ns, environment, &mut send);
        } else {
            machine.tick(environment, &mut send);
            let published = environment.steering.publish(&machine.guidance());
            debug_assert!(published, "no other thread publishes");
            let line = machine.discipline().to_words().map(u64::to_le_bytes);
            self.trace = XxHash3_64::oneshot_with_seed(self.trace ^ now_ns as u64, line.as_flattened());
        }
        self.observer.machine_called(now_ns, computer.condition, process, before);
        self.send_datagrams(at, datagrams);
    }

    /// Schedules the next call of a machine.
    fn set_timer(&mut self, at: u32) {
        let now_ns = self.now_ns;
        let computer = &mut self.computers[at as usize];
        let Some(process) = computer.process.as_deref() else { return };
        let due_ns = computer.oscillator.when(process.machine.due_ns(), now_ns);
        let next_ns = due_ns.max(computer.paused_until_ns).max(now_ns + i64::from(process.called.is_some()));
        if next_ns < computer.timer.0 {
            computer.timer = (next_ns, computer.timer.1.wrapping_add(1));
            self.queue.push(next_ns, Event::Wake(at, computer.timer.1));
        }
    }
}
