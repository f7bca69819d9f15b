//! The limits of a scenario. Within them, no run fails or grows without bound.

use flocktime_flock::packet::{MAX_S, MAX_Y};
use serde_json::Value;

use super::{Kind, Scenario, Selection};
use crate::network::Delay;
use crate::synchronous::Synchronous;

const MAX_SAMPLES: f64 = 100_000.0;
/// A synchronous run takes a sample after each round, whatever `sample_every_s` is. So many samples take about 2 GB in Python.
const MAX_ROUNDS: f64 = 1_000_000.0;
/// Five weeks.
const MAX_SECONDS: f64 = 3_000_000.0;
const MAX_LIST: f64 = 1_000.0;

/// The lowest and the highest value of the numbers with these names.
const LIMITS: [(f64, f64, &[&str]); 16] = [
    (1.0, 20_000.0, &["nodes"]),
    (1.0, MAX_SECONDS, &["seconds"]),
    (0.0, MAX_SECONDS, &["from_s", "to_s", "for_s"]),
    (1e-3, 100_000.0, &["sample_every_s"]),
    (0.1, 100_000.0, &["every_s", "period_s", "poll_s"]),
    (0.0, 1.0, &["loss", "duplication", "damage", "share", "spike_share"]),
    (0.0, 1e8, &["asymmetry_us", "base_us", "mean_us", "spike_us", "offset_sd_ms"]),
    (1.0, 64.0, &["fanout"]),
    (1.0, 4096.0, &["view"]),
    (1e-3, 1e12, &["max_drift_ms", "min_drift_ms"]),
    (-1e5, 1e5, &["ppm", "by_s", "rate_mean_ppm", "report_error_s"]),
    (-2e9, 2e9, &["offset_s"]),
    (-2e12, 2e12, &["offset_ms"]),
    (-1e3, 1e3, &["of_gate", "of_limit"]),
    // What a packet can carry.
    (0.0, MAX_S, &["slew_joining", "slew_joined"]),
    (0.0, MAX_Y, &["rate_max", "utc_max"]),
];
/// Those of all other numbers.
const OTHERS: (f64, f64) = (0.0, 100_000.0);

fn invalid(field: &str, reason: &str) -> String {
    format!("{}: {reason}", field.trim_start_matches('.'))
}

fn within(field: &str, value: f64, (least, most): (f64, f64)) -> Result<(), String> {
    let refusal = || invalid(field, &format!("must be from {least} to {most}, got {value}"));
    (least..=most).contains(&value).then_some(()).ok_or_else(refusal)
}

fn is_list(field: &str) -> bool {
    [".hosts", ".partitions", ".faults", ".synchronous.strides"].contains(&field)
        || field.starts_with(".network.delay.matrix.")
        || field.ends_with(".members.list")
}

/// Checks all numbers in a value of this field.
fn check_numbers(field: &str, value: &Value) -> Result<(), String> {
    match value {
        Value::Object(fields) => {
            fields.iter().try_for_each(|(name, value)| check_numbers(&format!("{field}.{name}"), value))
        }
        // serde takes a list for the fields of an object, in their order. These numbers would have no names, and so no limits.
        Value::Array(_) if !is_list(field) => Err(invalid(field, "must be an object with named fields, got a list")),
        Value::Array(items) => {
            within(&format!("{field} (length)"), items.len() as f64, (0.0, MAX_LIST))?;
            (0..).zip(items).try_for_each(|(i, item): (u32, _)| check_numbers(&format!("{field}[{i}]"), item))
        }
        Value::Number(number) => {
            let name = field.rsplit('.').next().unwrap_or_default();
            let limits = LIMITS.iter().find(|(_, _, names)| names.contains(&name));
            let others = if field.starts_with(".gossip.tuning.") { (0.0, f64::MAX) } else { OTHERS };
            within(field, number.as_f64().unwrap_or(f64::NAN), limits.map_or(others, |&(least, most, _)| (least, most)))
        }
        Value::Null | Value::Bool(_) | Value::String(_) => Ok(()),
    }
}

impl Scenario {
    /// Reads and checks a scenario in JSON.
    ///
    /// # Errors
    ///
    /// The field that is invalid, or the line and column.
    pub fn from_json(text: &str) -> Result<Self, String> {
        let not_a_scenario = |error: serde_json::Error| format!("not a scenario: {error}");
        let scenario: Self = serde_json::from_str(text).map_err(not_a_scenario)?;
        check_numbers("", &serde_json::from_str(text).map_err(not_a_scenario)?)?;
        scenario.check_relations()?;
        Ok(scenario)
    }

    /// Checks what depends on more than one field.
    fn check_relations(&self) -> Result<(), String> {
        within("sample_every_s", self.sample_every_s, (self.seconds / MAX_SAMPLES, self.seconds))?;
        within("hosts (sum)", self.hosts.iter().copied().map(f64::from).sum(), (0.0, self.nodes.into()))?;
        if !self.hosts.is_empty() && self.clocks.on_one_host > 0 {
            return Err(invalid("hosts", "cannot be combined with clocks.on_one_host"));
        }
        if let Delay::Matrix(matrix) = &self.network.delay {
            let places = matrix.regions.len();
            if places == 0 || matrix.links.len() != places || matrix.links.iter().any(|row| row.len() != places) {
                return Err(invalid("network.delay.matrix", "must have a region, and a link from each to each"));
            }
        }
        for (i, partition) in self.partitions.iter().enumerate() {
            self.check_selection(&format!("partitions[{i}]"), &partition.members, partition.from_s, partition.to_s)?;
        }
        for (i, fault) in self.faults.iter().enumerate() {
            let field = format!("faults[{i}]");
            self.check_selection(&field, &fault.members, fault.from_s, fault.to_s.unwrap_or(f64::INFINITY))?;
            if fault.to_s.is_none() && matches!(fault.kind, Kind::Pause | Kind::Restart) {
                return Err(invalid(&field, "a pause or a restart needs to_s"));
            }
        }
        self.synchronous.as_ref().map_or(Ok(()), |peers| self.check_synchronous(peers))
    }

    fn check_selection(&self, field: &str, members: &Selection, from_s: f64, to_s: f64) -> Result<(), String> {
        within(&format!("{field}.to_s"), to_s, (from_s, f64::INFINITY))?;
        let (field, nodes) = (format!("{field}.members"), f64::from(self.nodes));
        match members {
            Selection::First(count) | Selection::Last(count) => within(&field, (*count).into(), (1.0, nodes)),
            Selection::Share(_) => Ok(()),
            Selection::List(list) => {
                list.iter().try_for_each(|&member| within(&field, member.into(), (0.0, nodes - 1.0)))
            }
        }
    }

    fn check_synchronous(&self, peers: &Synchronous) -> Result<(), String> {
        if self.churn.is_some() || !self.partitions.is_empty() || !self.faults.is_empty() {
            return Err(invalid("synchronous", "cannot be combined with churn, partitions or faults"));
        }
        within("seconds (synchronous rounds)", self.seconds, (1.0, MAX_ROUNDS))?;
        let others = f64::from(self.nodes - 1);
        match peers {
            Synchronous::RandomPeers(count) => within("synchronous.random_peers", (*count).into(), (1.0, others)),
            Synchronous::Strides(strides) => strides.iter().enumerate().try_for_each(|(place, &stride)| {
                if strides[..place].contains(&stride) {
                    return Err(invalid("synchronous.strides", &format!("{stride} is given twice")));
                }
                // Half-way round the ring, the peers ahead and behind are the same.
                within("synchronous.strides", stride.into(), (1.0, (others / 2.0).floor()))
            }),
        }
    }
}
