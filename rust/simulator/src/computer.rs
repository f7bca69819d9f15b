//! A computer: its clocks, and the process of a member that runs on it.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};

use flocktime_flock::correction::State;
use flocktime_flock::{Machine, OsTime, Settings};

use crate::clocks::{OsClock, OsError, Oscillator, Polls};
use crate::environment::Environment;
use crate::outcome::Condition;
use crate::random::{Purpose, Seeds, Stream};
use crate::scenario::Scenario;

const PORT: u16 = 4747;
/// The bits of an IP address that hold the place.
const PLACE_BITS: u32 = 15;
const GENERATION_MASK: u32 = (1 << (24 - PLACE_BITS)) - 1;

/// The address of the member at this place in the flock, after so many others were there. Only nine bits of that number count.
fn address(place: u32, generation: u32) -> SocketAddr {
    let host = (generation & GENERATION_MASK) << PLACE_BITS | place;
    (Ipv4Addr::from_bits(10 << 24 | host), PORT).into()
}

/// The place of the member with this address.
pub(crate) fn place_of(address: SocketAddr) -> u32 {
    let SocketAddr::V4(address) = address else { unreachable!("all members have IPv4 addresses") };
    address.ip().to_bits() & ((1 << PLACE_BITS) - 1)
}

/// A running process: a real machine and a real clock.
pub(crate) struct Process {
    pub(crate) machine: Machine,
    pub(crate) environment: Environment,
    /// True time of its start.
    pub(crate) started_ns: i64,
    /// True time of its first synchronisation.
    pub(crate) joined_ns: Option<i64>,
    /// H at the latest call of the machine, and the time that was shown then.
    pub(crate) called: Option<(u64, i64)>,
}

impl Process {
    /// The disciplined clock at this H.
    pub(crate) fn time_at(&self, h_ns: u64) -> i64 {
        self.machine.discipline().at(h_ns)
    }

    /// What timestamps follow at this H.
    pub(crate) fn shown_at(&self, h_ns: u64) -> i64 {
        self.machine.guidance().discipline.at(h_ns)
    }

    /// Seconds from its start to its first synchronisation.
    pub(crate) fn joined_s(&self) -> Option<f64> {
        self.joined_ns.map(|joined_ns| (joined_ns - self.started_ns) as f64 / 1e9)
    }

    pub(crate) fn is_synchronised(&self) -> bool {
        self.machine.state() == State::Synchronised
    }
}

/// The state of a member at one instant, from best to worst. In contrast, its [`Condition`] holds for the whole run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Standing {
    /// Its clocks are right, and its process has been synchronised.
    Honest,
    /// No fault affects its clocks, but its process has not yet been synchronised.
    Joining,
    /// Its OS clock is wrong.
    Troubled,
    /// It sends wrong times, or its oscillator is broken.
    Faulty,
}

pub(crate) struct Computer {
    pub(crate) place: u32,
    /// How many computers were at this place before.
    generation: u32,
    pub(crate) address: SocketAddr,
    pub(crate) oscillator: Oscillator,
    os_clock: OsClock,
    pub(crate) os_error: OsError,
    slept_ns: u64,
    pub(crate) process: Option<Box<Process>>,
    pub(crate) condition: Condition,
    /// The faults that affect its clocks or its messages now: the number of each fault, and the condition that it causes.
    pub(crate) clock_faults: BTreeMap<u32, Condition>,
    /// The number of the fault because of which it sends wrong times now.
    pub(crate) wrong_times: Option<u32>,
    /// The latest end of the restarts that have begun. No process starts earlier.
    pub(crate) down_until_ns: Option<i64>,
    pub(crate) paused_until_ns: i64,
    /// Datagrams that wait for the end of the pause.
    pub(crate) waiting: u32,
    /// When the process is called next, and the number of that timer. Earlier timers are void.
    pub(crate) timer: (i64, u32),
    /// The number of processes that were started here.
    pub(crate) starts: u32,
    /// The random numbers of the application.
    pub(crate) traffic: Stream,
}

impl Computer {
    pub(crate) fn new(place: u32, generation: u32, true_ns: i64, scenario: &Scenario, seeds: Seeds) -> Self {
        let object = [place.into(), generation.into(), 0];
        let host = scenario.shared_host(place).map_or(object, |first| [first.into(), 0, 0]);
        let clocks = &scenario.clocks;
        let mut random = seeds.stream(Purpose::Oscillator, host);
        let rate =
            (clocks.rate_mean_ppm + random.normal(clocks.rate_sd_ppm)).clamp(-clocks.rate_max_ppm, clocks.rate_max_ppm);
        // It has been running for an hour to a month.
        let up_ns = 3_600_000_000_000 + random.below(30 * 86_400_000_000_000);
        let mut oscillator = Oscillator::new(up_ns, rate, *clocks, random);
        let h_ns = oscillator.at(true_ns);
        let mut random = seeds.stream(Purpose::OsClock, host);
        let os_clock = if place < clocks.ntp_members {
            let sd_ns = clocks.ntp_sd_ms * 1e6;
            let offset_ns = random.normal(sd_ns).clamp(-4.0 * sd_ns, 4.0 * sd_ns) as i64;
            OsClock::Synchronised { offset_ns, error_ns: (4.0 * sd_ns) as u64 }
        } else if clocks.kept_right {
            let offset_ns = random.normal(clocks.ntp_sd_ms * 1e6) as i64;
            OsClock::Kept { offset_ns, polls: Polls::new(true_ns, clocks, random) }
        } else {
            OsClock::set(true_ns, h_ns, random.normal(clocks.offset_sd_ms * 1e6) as i64)
        };
        Self {
            place,
            generation,
            address: address(place, generation),
            oscillator,
            os_clock,
            os_error: OsError::default(),
            slept_ns: 0,
            process: None,
            condition: Condition::Honest,
            clock_faults: BTreeMap::new(),
            wrong_times: None,
            down_until_ns: None,
            paused_until_ns: i64::MIN,
            waiting: 0,
            timer: (i64::MAX, 0),
            starts: 0,
            traffic: seeds.stream(Purpose::Traffic, object),
        }
    }

    /// Another computer at the same place, with a new address. Messages and timers of the old one are void. It has the same time
    /// server, and so the same error of the OS clock.
    pub(crate) fn replace(&mut self, true_ns: i64, scenario: &Scenario, seeds: Seeds) {
        let new = Self::new(self.place, self.generation.wrapping_add(1), true_ns, scenario, seeds);
        *self = Self { timer: (i64::MAX, self.timer.1), starts: self.starts, os_error: self.os_error, ..new };
    }

    /// Starts a process. It has the address and the origin of the previous one, or a new origin.
    pub(crate) fn boot(&mut self, true_ns: i64, settings: &Settings, seeds: Seeds, new_origin: bool) -> &mut Machine {
        self.starts += 1;
        let member = [self.place.into(), self.generation.into(), 0];
        let start = [member[0], member[1], self.starts.into()];
        let mut ids = seeds.stream(Purpose::Identity, start);
        let origin = if new_origin { ids.word() } else { seeds.word(Purpose::Identity, member) };
        let node = ids.word() >> 16;
        let max_drift_us = (settings.tuning.max_drift_ns / 1e3) as u64;
        let environment = Environment::new(node, max_drift_us, seeds.stream(Purpose::Machine, start));
        environment.set(self.read(true_ns), None);
        let machine =
            Machine::new(Settings { node, incarnation: ids.word(), origin, ..settings.clone() }, &environment);
        let process = Process { machine, environment, started_ns: true_ns, joined_ns: None, called: None };
        &mut self.process.insert(Box::new(process)).machine
    }

    pub(crate) fn standing(&self) -> Standing {
        let has_joined = self.process.as_deref().is_some_and(|process| process.joined_ns.is_some());
        match self.clock_faults.values().max() {
            Some(Condition::Faulty) => Standing::Faulty,
            Some(Condition::Troubled) => Standing::Troubled,
            _ if has_joined => Standing::Honest,
            _ => Standing::Joining,
        }
    }

    /// Sets the OS clock to this offset from true time.
    pub(crate) fn set_os_clock(&mut self, true_ns: i64, offset_ns: i64) {
        self.os_clock = OsClock::set(true_ns, self.oscillator.at(true_ns), offset_ns);
    }

    /// Kills the process. No other process starts before this time, or before the end of a longer restart.
    pub(crate) fn kill_until(&mut self, until_ns: i64) {
        self.process = None;
        self.down_until_ns = self.down_until_ns.max(Some(until_ns));
    }

    /// Stops the process until this time, or until the end of a longer pause.
    pub(crate) fn pause_until(&mut self, until_ns: i64) {
        self.paused_until_ns = self.paused_until_ns.max(until_ns);
    }

    /// Suspends the machine for this time. The kernel's report of the sleep has this error.
    pub(crate) fn sleep(&mut self, true_ns: i64, for_ns: i64, report_error_ns: i64) {
        self.oscillator.freeze(true_ns, for_ns);
        self.os_clock.sleep(for_ns);
        self.pause_until(true_ns + for_ns);
        self.slept_ns += (for_ns + report_error_ns).max(0).unsigned_abs();
    }

    /// The oscillator and the OS clock.
    pub(crate) fn read(&mut self, true_ns: i64) -> (u64, OsTime) {
        let h_ns = self.oscillator.at(true_ns);
        let os = self.os_clock.read(true_ns, h_ns);
        (h_ns, OsTime { wall_ns: os.wall_ns.saturating_add(self.os_error.at(true_ns)), slept_ns: self.slept_ns, ..os })
    }
}
