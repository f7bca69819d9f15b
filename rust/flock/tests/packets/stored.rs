//! Packets that members of the previous release have sent, in `tests/compatibility/previous`.

use std::fs;

use super::vectors::{file, parsed_key, unhex};
use flocktime_flock::keyring::Keyring;
use flocktime_flock::packet::{Announcement, TAG_SIZE, decode, encode};

/// The versions that have stored a file of this name.
fn versions_with(name: &str) -> Vec<String> {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/compatibility");
    let entries = fs::read_dir(folder).unwrap().map(Result::unwrap);
    entries
        .filter(|entry| entry.path().join(name).exists())
        .map(|entry| entry.file_name().into_string().unwrap())
        .collect()
}

/// All fields are read, because they give the same bytes again, but for the version and bytes 88 to 95. In minor version 0 these are the
/// error of the clock or the offset of the OS clock, and all of these members had a right one.
#[test]
fn packets_of_earlier_versions() {
    let mut count = 0;
    for version in versions_with("packets.txt") {
        let stored = |name| file(&format!("tests/compatibility/{version}/{name}"));
        let key = parsed_key(stored("flock.key").trim());
        let (open, keyed) = (Keyring::default(), Keyring::new(&[key]).expect("a good key"));
        for line in stored("packets.txt").lines() {
            let bytes = unhex(line);
            let ring = if bytes[6..8] == [0, 0] { &open } else { &keyed };
            let (packet, _) = ring.open(&bytes).unwrap_or_else(|error| panic!("{error:?}: {line}"));
            assert!(
                !packet.is_os_offset || packet.os_offset_ns.abs() < 1_000_000,
                "{version}: the OS clock seems wrong: {packet:?}"
            );
            let mut again = encode(&packet).unwrap();
            again[3] = bytes[3];
            again[88..96].copy_from_slice(&bytes[88..96]);
            assert_eq!((&again[..6], &again[8..152]), (&bytes[..6], &bytes[8..152]), "{version}: {packet:?}");
            count += 1;
        }
    }
    assert!(count >= 14, "{count} packets");
}

/// A step is read as its sender reported it, and is written to the same bytes. The positions of the flags are repeated here,
/// because a round trip would not notice two fields that have changed places.
#[test]
fn steps_of_earlier_versions() {
    let mut agreed = Vec::new();
    for version in versions_with("step.txt") {
        let stored = |name| file(&format!("tests/compatibility/{version}/{name}"));
        let ring = Keyring::new(&[parsed_key(stored("flock.key").trim())]).expect("a good key");
        let text = stored("step.txt");
        let mut words = text.split_whitespace();
        let [at_us, by_us]: [i64; 2] = std::array::from_fn(|_| words.next().unwrap().parse().unwrap());
        for bytes in words.map(unhex) {
            let (mut packet, _) = ring.open(&bytes).unwrap();
            let end = bytes.len() - TAG_SIZE;
            assert_eq!(encode(&packet).unwrap()[8..end], bytes[8..end], "{version}: {packet:?}");

            let fields = packet.tether.as_mut().expect("the fields of version 1.2");
            assert_eq!(fields.steps, bytes[131]);
            assert_eq!(fields.confirmed_rounds.to_be_bytes(), bytes[132..134]);
            if let Some(Announcement { step, is_agreed }) = fields.announcement {
                assert!((step.at_ns - at_us * 1000).abs() < 1000, "{version}: {step:?}");
                assert!((step.by_ns - by_us * 1000).abs() < 1000, "{version}: {step:?}");
                assert!(step.is_ordered);
                assert_eq!(is_agreed, bytes[135] & 0b10_0000 != 0);
                agreed.push(is_agreed);
            }

            // The recorded flock had no older member, so these bits are clear in all its packets.
            fields.older_near = 3;
            assert_eq!(encode(&packet).unwrap()[135], bytes[135] | 0b110);
        }
    }
    assert!(agreed.contains(&false) && agreed.contains(&true), "both phases of a step are stored");
}

/// The fields that version 1.3 adds are read as their sender meant them, and are written to the same bytes.
#[test]
fn setbacks_of_earlier_versions() {
    let versions = versions_with("setback.txt");
    assert!(!versions.is_empty());
    for version in versions {
        let stored = |name| file(&format!("tests/compatibility/{version}/{name}"));
        let ring = Keyring::new(&[parsed_key(stored("flock.key").trim())]).expect("a good key");
        let text = stored("setback.txt");
        let mut words = text.split_whitespace();
        let by_ms = words.next().unwrap().parse::<i64>().unwrap() / 1000;
        let (mut was_announced, mut was_made) = (false, false);
        for bytes in words.map(unhex) {
            let (mut packet, _) = ring.open(&bytes).unwrap();
            let (again, end) = (encode(&packet).unwrap(), bytes.len() - TAG_SIZE);
            assert_eq!((&again[..6], &again[8..end]), (&bytes[..6], &bytes[8..end]), "{version}: {packet:?}");

            let fields = packet.tether.as_mut().expect("the fields of version 1.2");
            assert_eq!(fields.steps, 0, "a setback is not counted among the other steps");
            if let Some(Announcement { step, .. }) = fields.announcement {
                assert!(step.is_setback());
                assert!((step.by_ns / 1_000_000 - by_ms).abs() < 100, "{version}: {step:?}");
                was_announced = true;
            }
            let setback = fields.setback.as_mut().expect("the fields of version 1.3");
            assert_eq!(setback.count, bytes[128]);
            assert_eq!(setback.lead_ms.to_be_bytes(), bytes[129..131]);
            if setback.count == 1 {
                assert!((i64::from(setback.lead_ms) + by_ms).abs() < 100, "{version}: {setback:?}");
                was_made = true;
            }

            // The recorded flock had no older member, so these bits are clear in all its packets.
            setback.older_near = 3;
            let with_older = encode(&packet).unwrap();
            assert_eq!(with_older[135], bytes[135] | 0b1100_0000);
            assert_eq!(decode(&with_older).unwrap(), packet);
        }
        assert!(was_announced && was_made, "{version}: packets from during and after the setback are stored");
    }
}
