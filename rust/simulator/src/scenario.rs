//! A scenario: everything about a run except for its seed, as plain data. `docs/reference/simulation.md` describes
//! the JSON.

mod limits;

use flocktime_flock::Settings;
use flocktime_flock::correction::Tuning;
use flocktime_flock::keyring::Keyring;
use serde::Deserialize;

use crate::network::Delay;
use crate::outcome::Condition;
use crate::synchronous::Synchronous;

/// A valid scenario. [`Scenario::from_json`] reads one.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Scenario {
    #[serde(default)]
    pub(crate) name: String,
    pub(crate) nodes: u32,
    pub(crate) seconds: f64,
    #[serde(default = "one")]
    pub(crate) sample_every_s: f64,
    /// Each member starts at a random instant within this time.
    #[serde(default = "one")]
    pub(crate) boot_within_s: f64,
    /// How many members run on each of the first hosts, and share its oscillator and OS clock. All others have a host each.
    #[serde(default)]
    pub(crate) hosts: Vec<u32>,
    #[serde(default)]
    pub(crate) clocks: Clocks,
    #[serde(default)]
    pub(crate) network: Net,
    #[serde(default)]
    pub(crate) gossip: Gossip,
    #[serde(default)]
    pub(crate) traffic: Traffic,
    #[serde(default)]
    pub(crate) churn: Option<Churn>,
    #[serde(default)]
    pub(crate) partitions: Vec<Partition>,
    #[serde(default)]
    pub(crate) faults: Vec<Fault>,
    /// Simulates only the correction step, in rounds, instead of machines and a network.
    #[serde(default)]
    pub(crate) synchronous: Option<Synchronous>,
}

impl Scenario {
    /// The first member of this member's host, or `None` if the member has a host of its own.
    pub(crate) fn shared_host(&self, place: u32) -> Option<u32> {
        let mut first = 0;
        for &members in &self.hosts {
            if place < first + members {
                return Some(first);
            }
            first += members;
        }
        (place < self.clocks.on_one_host).then_some(0)
    }
}

const fn one() -> f64 {
    1.0
}

/// Oscillators and OS clocks. `sd` is a standard deviation.
#[derive(Clone, Copy, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Clocks {
    pub(crate) rate_sd_ppm: f64,
    pub(crate) rate_max_ppm: f64,
    /// The standard deviation of the change of the rate in one second.
    pub(crate) wander_ppm: f64,
    /// That of the OS clocks' offset at the start.
    pub(crate) offset_sd_ms: f64,
    /// The number of members whose OS clock is synchronised by NTP. They are the first ones.
    pub(crate) ntp_members: u32,
    /// The standard deviation of such a clock's offset. Its stated error bound is four times that.
    pub(crate) ntp_sd_ms: f64,
    /// A time service keeps the other OS clocks right too, to `ntp_sd_ms`, but states no error bound.
    pub(crate) kept_right: bool,
    /// The standard deviation of a further error of those clocks, which changes in a step at each poll of their time server.
    pub(crate) poll_sd_ms: f64,
    /// The mean time between two polls.
    pub(crate) poll_s: f64,
    /// The rate error that all oscillators have in common.
    pub(crate) rate_mean_ppm: f64,
    /// So many members run on one host, and share its oscillator and OS clock. They are the first ones.
    pub(crate) on_one_host: u32,
}

impl Default for Clocks {
    fn default() -> Self {
        Self {
            rate_sd_ppm: 20.0,
            rate_max_ppm: 100.0,
            wander_ppm: 0.01,
            offset_sd_ms: 100.0,
            ntp_members: 0,
            ntp_sd_ms: 1.0,
            kept_right: false,
            poll_sd_ms: 0.0,
            poll_s: 64.0,
            rate_mean_ppm: 0.0,
            on_one_host: 0,
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Net {
    pub(crate) delay: Delay,
    /// The standard deviation of the difference between the two directions of a link.
    pub(crate) asymmetry_us: f64,
    pub(crate) faults: NetworkFaults,
}

/// For each datagram, the probability that it is lost, that it arrives twice, and that one bit of it is flipped.
#[derive(Clone, Copy, Debug, Default, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct NetworkFaults {
    pub(crate) loss: f64,
    pub(crate) duplication: f64,
    pub(crate) damage: f64,
}

/// The settings of the machines.
#[derive(Clone, Copy, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Gossip {
    fanout: u32,
    view: u32,
    /// The drift limit of the clocks.
    pub(crate) max_drift_ms: f64,
    /// How far the limit falls after synchronisation.
    min_drift_ms: f64,
    auto_step: bool,
    signed: bool,
    steer: bool,
    tuning: Tuning,
}

impl Default for Gossip {
    fn default() -> Self {
        let Settings { min_drift_ns, auto_step, .. } = Settings::new(0, 0, 0);
        Self {
            fanout: 4,
            view: 16,
            max_drift_ms: 500.0,
            min_drift_ms: min_drift_ns / 1e6,
            auto_step,
            signed: true,
            steer: true,
            tuning: Tuning::default(),
        }
    }
}

impl Gossip {
    /// The settings of a member whose ids are zero.
    pub(crate) fn settings(&self) -> Settings {
        let signing = Keyring::new(&[(1, b"the simulated flock's secret key")]).expect("a valid key");
        Settings {
            keyring: if self.signed { signing } else { Keyring::default() },
            fanout: self.fanout as usize,
            view: self.view as usize,
            steer: self.steer,
            auto_step: self.auto_step,
            min_drift_ns: self.min_drift_ms * 1e6,
            tuning: Tuning { max_drift_ns: self.max_drift_ms * 1e6, ..self.tuning },
            ..Settings::new(0, 0, 0)
        }
    }
}

/// Messages of the applications. The sender's clock timestamps them, and the receiver's clock merges the timestamps.
#[derive(Clone, Copy, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Traffic {
    /// Those that a member sends, each to another random member.
    pub(crate) messages_per_s: f64,
}

impl Default for Traffic {
    fn default() -> Self {
        Self { messages_per_s: 1.0 }
    }
}

/// Members are replaced by new ones.
#[derive(Clone, Copy, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Churn {
    pub(crate) every_s: f64,
    /// The share of all members that is replaced each time.
    pub(crate) share: f64,
    #[serde(default)]
    pub(crate) from_s: f64,
}

/// These members cannot reach the others.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Partition {
    pub(crate) from_s: f64,
    pub(crate) to_s: f64,
    pub(crate) members: Selection,
}

/// Some of the members, which have numbers from 0.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Selection {
    /// So many from the beginning.
    First(u32),
    /// So many from the end.
    Last(u32),
    /// This share from the beginning.
    Share(f64),
    /// These numbers.
    List(Vec<u32>),
}

impl Selection {
    /// The numbers of the selected members, out of `nodes`.
    pub(crate) fn members(&self, nodes: u32) -> Vec<u32> {
        match self {
            Self::First(n) => (0..*n).collect(),
            Self::Last(n) => (nodes - n..nodes).collect(),
            Self::Share(share) => (0..(share * f64::from(nodes)).round() as u32).collect(),
            Self::List(list) => list.clone(),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Fault {
    pub(crate) members: Selection,
    #[serde(default)]
    pub(crate) from_s: f64,
    /// By default the end of the run.
    #[serde(default)]
    pub(crate) to_s: Option<f64>,
    pub(crate) kind: Kind,
}

/// The kinds of faults.
///
/// A member that *sends* a wrong time runs the normal protocol and has the key, but its packets are changed and signed again. It knows
/// everything: the flock's time, the receiver's clock and the width of the gate.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(crate) enum Kind {
    /// Sends a time with a constant offset.
    Constant { offset_ms: f64 },
    /// Sends a time with another rate, but not that rate.
    Ramp { ppm: f64 },
    /// Sends a time that is ahead to one half of the members, and behind to the other half.
    TwoFaced { offset_ms: f64 },
    /// Sends a time ahead of the flock, by this share of the gate.
    Drag {
        #[serde(default = "nearly")]
        of_gate: f64,
    },
    /// Sends an earlier time to members that are behind, and a later one to those that are ahead, by this share of the gate.
    Split {
        #[serde(default = "nearly")]
        of_gate: f64,
    },
    /// Sends a wrong time for the first half of each period, and then the right one.
    Flapping { offset_ms: f64, period_s: f64 },
    /// Sends a time that drifts away together with the rate, within the gate.
    Creep { ppm: f64 },
    /// Sends a time and timestamps of another year, and claims to be synchronised.
    Runaway {
        #[serde(default = "until_2051")]
        offset_s: f64,
    },
    /// The same, with restarts under new ids.
    CrashLoop {
        #[serde(default = "until_2051")]
        offset_s: f64,
        every_s: f64,
    },
    /// Sends the latest timestamps that the receiver accepts, or this share of its drift limit.
    Ratchet {
        #[serde(default = "one")]
        of_limit: f64,
    },
    /// Announces steps of this size again and again, as an operator's order and as agreed.
    Propose { offset_s: f64 },
    /// Claims an OS clock that is ahead to one half of the members, and behind to the other half.
    OsLie { offset_s: f64 },
    /// The OS clock is moved, and back at the end. Its time service keeps it there meanwhile, and an anchor stays an anchor.
    OsShift { offset_s: f64 },
    /// The OS clock runs faster by this, as in a leap smear. It keeps what it has gained.
    OsSlew { ppm: f64 },
    /// The machine is suspended: its process and its oscillator stop, and its OS clock counts the time. The kernel reports a
    /// sleep that is too long by `report_error_s`.
    Sleep {
        for_s: f64,
        #[serde(default)]
        report_error_s: f64,
    },
    /// No fault: an operator orders this member to move the flock to its reference.
    Move,
    /// The OS clock is set to a wrong time, and back at the end. The oscillator is not affected.
    OsSet { offset_s: f64 },
    /// The oscillator jumps ahead and back in turn.
    Step { by_s: f64, every_s: f64 },
    /// The oscillator stops for a while, once or repeatedly, and stays behind.
    Freeze {
        for_s: f64,
        #[serde(default)]
        every_s: Option<f64>,
    },
    /// The oscillator runs faster by this.
    Rate { ppm: f64 },
    /// The process is stopped, and continues at the end. Datagrams wait for it.
    Pause,
    /// The process is killed, and started again at the end with the same address and origin.
    Restart,
}

impl Kind {
    /// Whether the fault stops the process, and leaves the OS clock right.
    pub(crate) fn only_stops_the_process(&self) -> bool {
        matches!(self, Self::Sleep { .. } | Self::Pause | Self::Restart)
    }

    /// Whether the OS clock or the oscillator keeps its error after the end of the fault.
    pub(crate) fn leaves_an_error(&self) -> bool {
        matches!(self, Self::OsSlew { .. } | Self::Step { .. } | Self::Freeze { .. } | Self::Rate { .. })
    }
}

const fn nearly() -> f64 {
    0.95
}

/// From the start of simulated time to the middle of 2051.
const fn until_2051() -> f64 {
    788_918_400.0
}

impl Fault {
    /// How its members count in a flock of this size. What happens to all hosts alike is no member's trouble.
    pub(crate) fn condition(&self, nodes: u32) -> Condition {
        let is_shared = self.members.members(nodes).len() == nodes as usize;
        match self.kind {
            Kind::Move => Condition::Honest,
            Kind::OsShift { .. } | Kind::OsSlew { .. } | Kind::Sleep { .. } if is_shared => Condition::Honest,
            Kind::OsShift { .. }
            | Kind::OsSlew { .. }
            | Kind::Sleep { .. }
            | Kind::OsSet { .. }
            | Kind::Pause
            | Kind::Restart => Condition::Troubled,
            _ => Condition::Faulty,
        }
    }
}

pub(crate) fn ns(seconds: f64) -> i64 {
    (seconds * 1e9).round() as i64
}
