//! Packets that members of the previous release have sent, in `tests/compatibility/previous`.

use super::vectors::{file, parsed_key, unhex};
use flocktime_flock::keyring::Keyring;
use flocktime_flock::packet::{Announcement, Packet, encode};

fn recorded(name: &str) -> String {
    file(&format!("tests/compatibility/previous/{name}"))
}

/// Reads a recorded packet, and checks that this version writes the same bytes for it. The previous release then reads them too.
fn read(bytes: &[u8]) -> Packet {
    let keys = if bytes[6..8] == [0, 0] { vec![] } else { vec![parsed_key(recorded("flock.key").trim())] };
    let ring = Keyring::new(&keys).expect("a good key");
    let (packet, _) = ring.open(bytes).unwrap_or_else(|error| panic!("{error:?}: {bytes:?}"));
    let mut again = encode(&packet).unwrap();
    ring.seal(&mut again);
    assert_eq!(again, bytes, "{packet:?}");
    packet
}

/// All fields are read, because they give the same bytes again. All of these members had a right OS clock.
#[test]
fn packets_of_the_previous_release() {
    let text = recorded("packets.txt");
    for line in text.lines() {
        let packet = read(&unhex(line));
        assert!(packet.os_offset_ns.abs() < 1_000_000, "the OS clock seems wrong: {packet:?}");
    }
    assert!(text.lines().count() >= 14);
}

/// A step is read as its sender reported it, and is written to the same bytes. The positions of the flags are repeated here,
/// because a round trip would not notice two fields that have changed places.
#[test]
fn steps_of_the_previous_release() {
    let text = recorded("step.txt");
    let mut words = text.split_whitespace();
    let [at_us, by_us]: [i64; 2] = std::array::from_fn(|_| words.next().unwrap().parse().unwrap());
    let mut agreed = Vec::new();
    for bytes in words.map(unhex) {
        let fields = read(&bytes).tether;
        assert_eq!(fields.steps, bytes[131]);
        assert_eq!(fields.confirmed_rounds.to_be_bytes(), bytes[132..134]);
        if let Some(Announcement { step, is_agreed }) = fields.announcement {
            assert!((step.at_ns - at_us * 1000).abs() < 1000, "{step:?}");
            assert!((step.by_ns - by_us * 1000).abs() < 1000, "{step:?}");
            assert!(step.is_ordered);
            assert_eq!(is_agreed, bytes[135] & 0b10_0000 != 0);
            agreed.push(is_agreed);
        }
    }
    assert!(agreed.contains(&false) && agreed.contains(&true), "both phases of a step are stored");
}

/// The fields of a setback are read as their sender meant them, and are written to the same bytes.
#[test]
fn setbacks_of_the_previous_release() {
    let text = recorded("setback.txt");
    let mut words = text.split_whitespace();
    let by_ms = words.next().unwrap().parse::<i64>().unwrap() / 1000;
    let (mut was_announced, mut was_made) = (false, false);
    for bytes in words.map(unhex) {
        let fields = read(&bytes).tether;
        assert_eq!(fields.steps, 0, "a setback is not counted among the other steps");
        if let Some(Announcement { step, .. }) = fields.announcement {
            assert!(step.is_setback());
            assert!((step.by_ns / 1_000_000 - by_ms).abs() < 100, "{step:?}");
            was_announced = true;
        }
        assert_eq!(fields.setbacks, bytes[128]);
        assert_eq!(fields.lead_ms.to_be_bytes(), bytes[129..131]);
        if fields.setbacks == 1 {
            assert!((i64::from(fields.lead_ms) + by_ms).abs() < 100, "{fields:?}");
            was_made = true;
        }
    }
    assert!(was_announced && was_made, "packets from during and after the setback are stored");
}
