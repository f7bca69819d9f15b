//! Packets that members of earlier versions have sent, in `tests/compatibility`.

use std::fs;

use super::vectors::{file, parsed_key, unhex};
use flocktime_flock::keyring::Keyring;
use flocktime_flock::packet::encode;

/// All fields are read, because they give the same bytes again, but for the version and bytes 88 to 95. In minor version 0 these are the
/// error of the clock or the offset of the OS clock, and all of these members had a right one.
#[test]
fn packets_of_earlier_versions() {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/compatibility");
    let mut count = 0;
    for entry in fs::read_dir(folder).unwrap().map(Result::unwrap) {
        if !entry.path().join("packets.txt").exists() {
            continue;
        }
        let version = entry.file_name().into_string().unwrap();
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
    assert!(count >= 28, "{count} packets");
}
