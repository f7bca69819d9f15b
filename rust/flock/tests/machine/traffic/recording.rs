//! The recording in `tests/vectors/traffic.txt.xz`, replayed byte for byte.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{Read, Write};

use super::player::{Player, from_hex};
use super::scenarios;
use flocktime_flock::Counters;
use flocktime_flock::packet::{self, MAX_SIZE};
use lzma_rust2::{XzOptions, XzReader, XzWriter};

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/vectors/traffic.txt.xz");

fn recording() -> String {
    let mut text = String::new();
    XzReader::new(File::open(FILE).unwrap(), false).read_to_string(&mut text).unwrap();
    text
}

/// Every call has the results that were recorded, byte for byte.
#[test]
fn every_call_has_the_recorded_results() {
    let text = recording();
    let (mut player, mut scenario) = (Player::default(), "");
    let mut lines = text.lines().enumerate().peekable();
    while let Some((number, call)) = lines.next() {
        scenario = call.strip_prefix("scenario ").unwrap_or(scenario);
        let mut results = player.play(call).into_iter();
        loop {
            let expected = lines.next_if(|(_, line)| line.starts_with(' ')).map(|(_, line)| &line[1..]);
            let result = results.next();
            assert!(
                expected == result.as_deref(),
                "first difference: line {} of the recording, scenario '{scenario}', after\n{call}\nrecorded: {}\n     now: {}\n\
                 CONTRIBUTING.md says how to record anew after an intended change.",
                number + 1,
                readable(expected),
                readable(result.as_deref()),
            );
            if expected.is_none() {
                break;
            }
        }
    }
}

/// A result with the fields of its packet.
fn readable(result: Option<&str>) -> String {
    let Some(result) = result else { return "nothing more".to_owned() };
    let packet = result.rsplit(' ').next().and_then(|last| match result.split(' ').next() {
        Some("send") => packet::decode(&from_hex(last)).ok(),
        Some("header") => packet::decode(packet::from_text(last, &mut [0; MAX_SIZE]).ok()?).ok(),
        _ => None,
    });
    packet.map_or(result.to_owned(), |packet| format!("{result}\n          {packet:?}"))
}

/// The recording holds at least 10,000 packets, and every kind of packet, member state, verdict, counter, refusal and fault.
#[test]
fn the_recording_covers_everything() {
    let text = recording();
    let mut seen = BTreeSet::new();
    let mut packets = 0;
    for line in text.lines() {
        let (title, rest) = line.trim_start().split_once(' ').unwrap_or((line, ""));
        match title {
            "fault" | "refused" => drop(seen.insert(line.trim().to_owned())),
            "own" | "peer" | "counters" => seen.extend(rest.split(' ').map(|value| {
                let counter = title == "counters";
                value.split_once('=').filter(|_| counter).map_or(value, |(name, _)| name).to_owned()
            })),
            "send" | "header" if line.starts_with(' ') => {
                packets += 1;
                let kind =
                    readable(Some(line.trim())).split_once("kind: ").unwrap().1.split(',').next().unwrap().to_owned();
                seen.insert(kind);
            }
            _ => {}
        }
    }
    let counters = Counters::default();
    let counters = counters.named().map(|(name, _)| name);
    let missing: Vec<_> = EXPECTED.into_iter().chain(counters).filter(|&expected| !seen.contains(expected)).collect();
    assert!(missing.is_empty(), "not in the recording: {missing:?}");
    assert!(packets >= 10_000, "{packets} packets");
}

#[rustfmt::skip]
const EXPECTED: [&str; 66] = [
    "Request", "Reply", "Note",
    "state=alone", "state=joining", "state=undecided", "state=synchronised", "state=degraded", "state=monitoring",
    "verdict=silent", "verdict=listening", "verdict=good", "verdict=wrong",
    "refused length", "refused magic", "refused version", "refused unauthenticated", "refused unknown_key", "refused forged",
    "refused replayed", "refused own", "refused not_received", "refused malformed text", "refused malformed tag",
    "refused malformed kind", "refused malformed state", "refused malformed node", "refused malformed sequence",
    "refused malformed nonce", "refused malformed y", "refused malformed s", "refused malformed u", "refused malformed anchor",
    "refused malformed echo",
    "fault OS clock steps ahead", "fault OS clock steps back", "fault oscillator jumps ahead", "fault oscillator goes back",
    "fault oscillator stands still", "fault oscillator is unsteady", "fault network is cut", "fault member stops or starts",
    "fault published time is wrong", "fault arrival times are impossible", "fault oscillator readings are wrong",
    "fault peers send extreme numbers", "fault own address among the peers", "fault origin is shared", "fault reference members are lost",
    "fault datagrams are changed, replayed or misdirected", "fault headers are changed, replayed or returned",
    "fault signed packets have impossible values", "fault another process shows a member's ids", "fault strangers flood a member",
    "fault table of peers is full", "fault keys change", "fault key is lost", "fault members have different keys",
    "fault epoch advances", "fault clock is reset",
    "joined=true", "suspects_itself=true", "rate_settled=true", "quorum=true", "quorum=false", "shared_origins=1",
];

/// Records anew: see CONTRIBUTING.md.
#[test]
#[ignore = "overwrites the recording"]
fn record() {
    let text = scenarios::record();
    let mut options = XzOptions::with_preset(6);
    (options.lzma_options.lc, options.lzma_options.pb) = (0, 0); // best for hexadecimal digits
    let mut file = XzWriter::new(File::create(FILE).unwrap(), options).unwrap();
    file.write_all(text.as_bytes()).unwrap();
    file.finish().unwrap();
}
