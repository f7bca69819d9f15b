//! Faults of members, and their replacement.

use super::Engine;
use crate::outcome::Condition;
use crate::queue::Event;
use crate::random::Purpose;
use crate::scenario::{Kind, ns};

/// After this time the others are told the addresses of new members.
const INTRODUCED_AFTER_NS: i64 = 1_000_000_000;

impl Engine<'_> {
    pub(super) fn begin_fault(&mut self, number: u32) {
        let (scenario, now_ns) = (self.scenario, self.now_ns);
        let fault = &scenario.faults[number as usize];
        let condition = fault.condition(scenario.nodes);
        for at in fault.members.members(scenario.nodes) {
            let computer = &mut self.computers[at as usize];
            if !fault.kind.only_stops_the_process() {
                computer.clock_faults.insert(number, condition);
            }
            match &fault.kind {
                Kind::OsSet { offset_s } => computer.set_os_clock(now_ns, ns(*offset_s)),
                Kind::OsShift { offset_s } => computer.os_error.add(now_ns, ns(*offset_s), 0.0),
                Kind::OsSlew { ppm } => computer.os_error.add(now_ns, 0, *ppm),
                Kind::Sleep { for_s, report_error_s } => computer.sleep(now_ns, ns(*for_s), ns(*report_error_s)),
                Kind::Move => self.order_step(at),
                Kind::Rate { ppm } => computer.oscillator.set_added_rate(now_ns, *ppm),
                Kind::Pause => computer.pause_until(fault.to_s.map_or(i64::MAX, ns)),
                Kind::Restart => computer.kill_until(fault.to_s.map_or(i64::MAX, ns)),
                Kind::Step { .. } | Kind::Freeze { .. } => {}
                _ => computer.wrong_times = Some(number),
            }
        }
        match fault.kind {
            Kind::Step { .. } | Kind::Freeze { .. } => self.repeat_fault(number, 0),
            Kind::CrashLoop { every_s, .. } => self.queue.push(now_ns + ns(every_s), Event::FaultRepeats(number, 0)),
            _ => {}
        }
    }

    /// An operator orders this member to move the flock.
    fn order_step(&mut self, at: u32) {
        self.enter_now(at);
        let process = self.computers[at as usize].process.as_deref_mut();
        let is_ordered = process.is_some_and(|process| process.machine.order_step(&process.environment).is_ok());
        self.observer.totals.orders_refused += u64::from(!is_ordered);
    }

    pub(super) fn repeat_fault(&mut self, number: u32, count: u32) {
        let (scenario, now_ns) = (self.scenario, self.now_ns);
        let fault = &scenario.faults[number as usize];
        if fault.to_s.is_some_and(|to_s| now_ns >= ns(to_s)) {
            return;
        }
        let mut next_s = None;
        for at in fault.members.members(scenario.nodes) {
            let oscillator = &mut self.computers[at as usize].oscillator;
            next_s = match fault.kind {
                Kind::Step { by_s, every_s } => {
                    oscillator.step(now_ns, if count.is_multiple_of(2) { ns(by_s) } else { -ns(by_s) });
                    Some(every_s)
                }
                Kind::Freeze { for_s, every_s } => {
                    oscillator.freeze(now_ns, ns(for_s));
                    every_s
                }
                Kind::CrashLoop { every_s, .. } => {
                    self.boot(at, true);
                    Some(every_s)
                }
                _ => None,
            };
        }
        if let Some(next_s) = next_s {
            self.queue.push(now_ns + ns(next_s), Event::FaultRepeats(number, count.wrapping_add(1)));
        }
    }

    pub(super) fn end_fault(&mut self, number: u32) {
        let (scenario, now_ns) = (self.scenario, self.now_ns);
        let fault = &scenario.faults[number as usize];
        for at in fault.members.members(scenario.nodes) {
            let computer = &mut self.computers[at as usize];
            if !fault.kind.leaves_an_error() {
                computer.clock_faults.remove(&number);
            }
            match fault.kind {
                Kind::Restart => self.boot(at, false),
                Kind::OsShift { offset_s } => computer.os_error.add(now_ns, -ns(offset_s), 0.0),
                Kind::OsSlew { ppm } => computer.os_error.add(now_ns, 0, -ppm),
                Kind::Rate { .. } => computer.oscillator.set_added_rate(now_ns, 0.0),
                Kind::OsSet { .. } => computer.set_os_clock(now_ns, 0),
                _ => computer.wrong_times = computer.wrong_times.filter(|&fault| fault != number),
            }
        }
    }

    /// Replaces a share of the members, but only honest ones.
    pub(super) fn churn(&mut self, count: u32) {
        let Some(churn) = self.scenario.churn else { return };
        let honest = |&at: &u32| self.computers[at as usize].condition == Condition::Honest;
        let mut members: Vec<u32> = (0..self.scenario.nodes).filter(honest).collect();
        let replaced = ((churn.share * f64::from(self.scenario.nodes)).round() as usize).min(members.len());
        self.seeds.stream(Purpose::Churn, [count.into(), 0, 0]).shuffle_front(&mut members, replaced);
        members.truncate(replaced);
        for &at in &members {
            self.computers[at as usize].replace(self.now_ns, self.scenario, self.seeds);
        }
        for &at in &members {
            self.boot(at, false);
        }
        self.observer.totals.replaced += replaced as u64;
        self.queue.push(self.now_ns + INTRODUCED_AFTER_NS, Event::Introduce);
        self.queue.push(self.now_ns + ns(churn.every_s), Event::Churn(count.wrapping_add(1)));
    }
}
