//! Performs the calls of a recording on real machines. `tests/vectors/README.md` describes the lines.

use std::cell::RefCell;
use std::collections::HashMap;
use std::fmt::Debug;
use std::net::SocketAddr;
use std::str::FromStr;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use flocktime_core::{Discipline, Timestamp};
use flocktime_flock::correction::State;
use flocktime_flock::keyring::Keyring;
use flocktime_flock::packet::Refusal;
use flocktime_flock::{AnchorPolicy, HeaderRefusal, Host, Machine, OsTime, PeerReport, Settings};

use crate::cluster::Random;

/// A report shows the first peers only: a full table has thousands.
const PEERS: usize = 32;

/// What one machine can ask for, all of it from the recording.
struct Readings {
    raw_ns: u64,
    os_lead_ns: i64,
    os_error_ns: Option<u64>,
    timestamp: Option<Timestamp>,
    node: Option<u64>,
    random: Random,
    merged: RefCell<Vec<String>>,
}

impl Host for Readings {
    fn raw_ns(&self) -> u64 {
        self.raw_ns
    }

    fn os(&self) -> OsTime {
        OsTime {
            wall_ns: self.raw_ns.wrapping_add_signed(self.os_lead_ns) as i64,
            error_ns: self.os_error_ns,
            slept_ns: 0,
        }
    }

    fn random(&self) -> u64 {
        self.random.next()
    }

    fn timestamp(&self) -> Option<Timestamp> {
        self.timestamp
    }

    fn node(&self) -> Option<u64> {
        self.node
    }

    fn merge(&self, remote: Timestamp, trusted: bool) {
        self.merged.borrow_mut().push(format!("merge {:032x} {trusted}", remote.to_u128()));
    }
}

/// The machines of the current scenario, by name.
#[derive(Default)]
pub struct Player {
    members: HashMap<String, (Machine, Readings)>,
}

impl Player {
    /// Performs one call and returns a line for each of its results.
    pub fn play(&mut self, call: &str) -> Vec<String> {
        let mut words = call.splitn(3, ' ');
        let (verb, name, rest) = (words.next().unwrap(), words.next().unwrap_or(""), words.next().unwrap_or(""));
        match verb {
            "scenario" => self.members.clear(),
            "fault" => {}
            "new" => {
                let member = new_member(rest);
                self.members.insert(name.to_owned(), member);
            }
            _ => {
                let (machine, readings) = self.members.get_mut(name).expect("a member of this scenario");
                return call_machine(machine, readings, verb, rest);
            }
        }
        Vec::new()
    }
}

fn new_member(options: &str) -> (Machine, Readings) {
    let mut readings = Readings {
        raw_ns: 0,
        os_lead_ns: 0,
        os_error_ns: None,
        timestamp: None,
        node: None,
        random: Random::new(0),
        merged: RefCell::default(),
    };
    let mut settings = Settings::new(0, 0, 0);
    for option in options.split(' ') {
        let (name, value) = option.split_once('=').expect("name=value");
        match name {
            "raw" => readings.raw_ns = hex(value),
            "os_lead" => readings.os_lead_ns = number(value),
            "random" => readings.random = Random::new(hex(value)),
            "node" => settings.node = hex(value),
            "incarnation" => settings.incarnation = hex(value),
            "origin" => settings.origin = hex(value),
            "keys" => settings.keyring = keyring(value),
            "fanout" => settings.fanout = number(value),
            "view" => settings.view = number(value),
            "steer" => settings.steer = number(value),
            "refuse" => settings.refuse_until_ready = number(value),
            "max_drift_ns" => settings.tuning.max_drift_ns = number(value),
            "anchor" if value == "never" => settings.anchor = AnchorPolicy::Never,
            "anchor" => settings.anchor = AnchorPolicy::Always { error_ns: number(value) },
            _ => panic!("no such option: {option}"),
        }
    }
    (Machine::new(settings, &readings), readings)
}

fn call_machine(machine: &mut Machine, readings: &mut Readings, verb: &str, rest: &str) -> Vec<String> {
    match verb {
        "peers" => {
            machine
                .set_peers(&rest.split(' ').filter(|text| !text.is_empty()).map(number).collect::<Vec<SocketAddr>>());
            return Vec::new();
        }
        "keys" => {
            machine.set_keyring(keyring(rest));
            return Vec::new();
        }
        "os" => {
            let (lead, error) = rest.split_once(' ').expect("lead and error");
            (readings.os_lead_ns, readings.os_error_ns) = (number(lead), optional(error, number));
            return Vec::new();
        }
        "clock" => {
            let (timestamp, node) = rest.split_once(' ').expect("timestamp and node");
            readings.timestamp = optional(timestamp, |text| Timestamp::from_hex(text).expect("a timestamp"));
            readings.node = optional(node, hex);
            return Vec::new();
        }
        _ => {}
    }
    let (raw, rest) = rest.split_once(' ').unwrap_or((rest, ""));
    readings.raw_ns = hex(raw);
    let mut results = Vec::new();
    let mut send = |to: SocketAddr, bytes: &[u8]| results.push(format!("send {to} {}", to_hex(bytes)));
    let answer = match verb {
        "tick" => {
            machine.tick(readings, &mut send);
            Some(format!("due {:x}", machine.due_ns()))
        }
        "receive" => {
            let (from, rest) = rest.split_once(' ').expect("a sender");
            let (received, bytes) = rest.split_once(' ').expect("the time of arrival");
            machine.receive(number(from), &from_hex(bytes), hex(received), readings, &mut send);
            None
        }
        "header" => Some(format!("header {}", machine.header(rest, readings))),
        // Enough receivers to fill the table; only the last header is compared.
        "headers" => {
            (0..number(rest)).map(|label| format!("header {}", machine.header(&format!("{label}"), readings))).last()
        }
        "accept" => Some(match machine.accept_header(rest, readings.raw_ns) {
            Ok(accepted) => format!("accepted {:032x} {}", accepted.packet.timestamp.to_u128(), accepted.trusted),
            Err(refusal) => refused(refusal),
        }),
        "reply" => Some(match machine.reply_header(rest, readings) {
            Ok(text) => format!("header {text}"),
            Err(refusal) => refused(refusal),
        }),
        "report" => {
            results = report(machine, readings);
            None
        }
        _ => panic!("no such call: {verb}"),
    };
    results.append(&mut readings.merged.borrow_mut());
    results.extend(answer);
    results
}

fn refused(refusal: HeaderRefusal) -> String {
    match refusal {
        HeaderRefusal::Refused(Refusal::Malformed { field }) => format!("refused malformed {field}"),
        HeaderRefusal::Refused(Refusal::Length) => "refused length".to_owned(),
        HeaderRefusal::Refused(Refusal::Magic) => "refused magic".to_owned(),
        HeaderRefusal::Refused(refusal) => format!("refused {}", refusal.counter()),
        HeaderRefusal::Replayed => "refused replayed".to_owned(),
        HeaderRefusal::Own => "refused own".to_owned(),
        HeaderRefusal::NotReceived => "refused not_received".to_owned(),
    }
}

/// Everything that an observer can see of a machine, by the names that Python users know.
fn report(machine: &Machine, readings: &Readings) -> Vec<String> {
    let (report, guidance) = (machine.report(readings), machine.guidance());
    let line = |line: Discipline| {
        format!("{},{},{:?},{:?},{:?},{}", line.h0_ns, line.l0_ns, line.y, line.s, line.u, line.slew_ns)
    };
    let own = [
        ("state", report.state.name().to_owned()),
        ("joined", shown(report.joined)),
        ("node", shown(report.node)),
        ("round", shown(report.round)),
        ("due_ns", shown(machine.due_ns())),
        ("time_ns", shown(report.time_ns)),
        ("offset_ns", shown(report.offset_ns)),
        ("error_ns", shown(report.error_ns)),
        ("rate", shown(report.rate)),
        ("rate_settled", shown(report.rate_settled)),
        ("slew", shown(report.slew)),
        ("utc_slew", shown(report.utc_slew)),
        ("os_lead_ns", shown(report.os_offset_ns)),
        ("utc_lead_ns", shown_if_any(report.utc.map(|utc| utc.ns))),
        ("utc_error_ns", shown_if_any(report.utc.map(|utc| utc.error_ns))),
        ("voters", shown(report.voters)),
        ("quorum", shown(report.quorum)),
        ("gate_ns", shown(report.gate_ns)),
        ("suspects_itself", shown(report.suspects_itself)),
        ("shared_origins", shown(report.shared_origins)),
        ("discipline", line(machine.discipline())),
    ];
    let guidance = [
        ("discipline", line(guidance.discipline)),
        ("in_force", shown(guidance.in_force)),
        ("limit_us", shown_if_any(guidance.limit_us)),
        ("refuse", shown(guidance.refuse)),
        ("error_ns", shown_if_any(guidance.error_ns)),
        ("holdover", shown(guidance.holdover)),
    ];
    let counters = report.counters.named().filter(|&(_, count)| count > 0).map(|(name, count)| (name, shown(count)));
    let mut lines = vec![joined("own", own), joined("guidance", guidance), joined("counters", counters)];
    lines.extend(report.peers.iter().take(PEERS).map(peer));
    lines
}

fn peer(peer: &PeerReport) -> String {
    let values = [
        ("node", shown_if_any(peer.node)),
        ("origin", shown_if_any(peer.origin)),
        ("state", peer.state.map_or("-", State::name).to_owned()),
        ("offset_ns", shown_if_any(peer.offset_ns)),
        ("os_offset_ns", shown_if_any(peer.os_offset_ns)),
        ("error_ns", shown_if_any(peer.error_ns)),
        ("delay_ns", shown_if_any(peer.delay_ns)),
        ("rate", shown_if_any(peer.rate)),
        ("voted", shown(peer.voted)),
        ("verdict", peer.verdict.name().to_owned()),
        ("silent_rounds", shown(peer.silent_rounds)),
        ("oscillator_jumps", shown(peer.oscillator_jumps)),
    ];
    joined(&format!("peer {}", peer.route), values)
}

fn joined<'a>(title: &str, values: impl IntoIterator<Item = (&'a str, String)>) -> String {
    values.into_iter().fold(title.to_owned(), |line, (name, value)| line + " " + name + "=" + &value)
}

fn shown<T: Debug>(value: T) -> String {
    format!("{value:?}")
}

fn shown_if_any<T: Debug>(value: Option<T>) -> String {
    value.map_or("-".to_owned(), shown)
}

fn keyring(texts: &str) -> Keyring {
    let parsed = |(id, secret)| (number(id), URL_SAFE_NO_PAD.decode::<&str>(secret).expect("base64"));
    let keys: Vec<_> = texts.split(',').filter_map(|text| text.split_once(':')).map(parsed).collect();
    Keyring::new(&keys).expect("good keys")
}

fn number<T: FromStr<Err: Debug>>(text: &str) -> T {
    text.parse().unwrap_or_else(|error| panic!("{text}: {error:?}"))
}

fn optional<T>(text: &str, parse: impl FnOnce(&str) -> T) -> Option<T> {
    (text != "-").then(|| parse(text))
}

fn hex(text: &str) -> u64 {
    u64::from_str_radix(text, 16).expect("hexadecimal digits")
}

pub fn to_hex(bytes: &[u8]) -> String {
    bytes
        .iter()
        .flat_map(|&byte| [byte >> 4, byte & 15])
        .map(|digit| char::from(b"0123456789abcdef"[usize::from(digit)]))
        .collect()
}

pub fn from_hex(text: &str) -> Vec<u8> {
    (0..text.len()).step_by(2).map(|at| hex(&text[at..at + 2]) as u8).collect()
}
