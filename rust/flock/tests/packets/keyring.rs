//! Keys and signatures.

use super::samples::{KINDS, any_packet, ring, sample};
use flocktime_flock::keyring::{Keyring, MAX_KEYS, MAX_SECRET, MIN_SECRET};
use flocktime_flock::packet::{Kind, MAX_SIZE, MINOR, Refusal, SIZE, decode, encode};
use proptest::prelude::*;

/// An ordinary packet, signed.
fn signed(keyring: &Keyring, kind: Kind) -> Vec<u8> {
    let mut bytes = encode(&sample(kind)).unwrap();
    keyring.seal(&mut bytes);
    bytes
}

/// The same of a higher minor version, with additional fields.
fn appended<const N: usize>(keyring: &Keyring, minor: u8) -> [u8; N] {
    let mut bytes = [0xa5; N];
    bytes[..SIZE].copy_from_slice(&encode(&sample(Kind::Note)).unwrap());
    bytes[SIZE - 16..].fill(0xa5);
    bytes[3] = minor;
    keyring.seal(&mut bytes);
    bytes
}

fn refusal(keyring: &Keyring, bytes: &[u8]) -> Option<Refusal> {
    keyring.open(bytes).err()
}

/// Changes each bit of a packet. Each time, the packet is refused for the right reason.
fn change_every_bit(keyring: &Keyring, ids: &[u16], good: &[u8]) -> usize {
    assert_eq!(refusal(keyring, good), None);
    for bit in 0..good.len() * 8 {
        let mut bytes = good.to_vec();
        bytes[bit / 8] ^= 1 << (bit % 8);
        let id = u16::from_be_bytes([bytes[6], bytes[7]]);
        let expected = match bit / 8 {
            0 | 1 => Refusal::Magic,
            2 => Refusal::Version { major: bytes[2], minor: bytes[3] },
            3 if bytes[3] < MINOR => Refusal::Version { major: 1, minor: bytes[3] },
            6 | 7 if id == 0 => Refusal::Unauthenticated,
            6 | 7 if !ids.contains(&id) => Refusal::UnknownKey { id },
            _ => Refusal::Forged,
        };
        assert_eq!(refusal(keyring, &bytes), Some(expected), "bit {bit}");
    }
    good.len() * 8
}

/// No changed bit is accepted, not even one that turns the key id into that of another key.
#[test]
fn no_changed_bit_is_accepted() {
    let ids = [0x40, 0x41, 0x60, 0x140];
    let keyring = ring(&ids);
    let changes: usize = KINDS.map(|kind| change_every_bit(&keyring, &ids, &signed(&keyring, kind))).iter().sum();
    assert_eq!(changes, 3 * 168 * 8);
    change_every_bit(&keyring, &ids, &appended::<200>(&keyring, MINOR + 1));
    change_every_bit(&keyring, &ids, &appended::<MAX_SIZE>(&keyring, 0xfe));
}

/// A truncated or extended packet is refused, even if a packet may have that length.
#[test]
fn other_lengths_are_refused() {
    let keyring = ring(&[1]);
    for kind in KINDS {
        let good = signed(&keyring, kind);
        for length in (0..=400).filter(|&length| length != SIZE) {
            let mut bytes = good.clone();
            bytes.resize(length, 0);
            let expected = if (SIZE..=MAX_SIZE).contains(&length) { Refusal::Forged } else { Refusal::Length };
            assert_eq!(refusal(&keyring, &bytes), Some(expected), "{length} bytes");
        }
    }
}

/// A packet of a higher minor version is accepted. Its tag covers the additional fields.
#[test]
fn higher_minor_versions_are_accepted() {
    let keyring = ring(&[5]);
    let check = |bytes: &[u8]| assert_eq!(keyring.open(bytes), Ok((sample(Kind::Note), 5)));
    check(&appended::<SIZE>(&keyring, MINOR + 1));
    check(&appended::<169>(&keyring, MINOR + 1));
    check(&appended::<216>(&keyring, MINOR + 2));
    check(&appended::<MAX_SIZE>(&keyring, 255));
    let open = Keyring::default();
    assert_eq!(open.open(&appended::<200>(&open, MINOR + 1)).map(|(packet, _)| packet), Ok(sample(Kind::Note)));
}

proptest! {
    /// A packet with changed bytes is refused, and so is one that was signed with another secret.
    #[test]
    fn changed_bytes_are_refused(
        packet in any_packet(),
        changes in prop::collection::vec((0..SIZE, 1..=255_u8), 1..20),
        other in prop::array::uniform32(any::<u8>()),
    ) {
        let keyring = ring(&[9, 10]);
        let mut good = encode(&packet).unwrap();
        keyring.seal(&mut good);
        let mut bytes = good.clone();
        for (at, change) in changes {
            bytes[at] ^= change;
        }
        prop_assert_eq!(keyring.open(&bytes).is_ok(), bytes == good);
        prop_assume!(other != [9; 32]);
        let other = Keyring::new(&[(9, other)]).unwrap();
        prop_assert_eq!(refusal(&other, &good), Some(Refusal::Forged));
    }
}

/// With keys, only signed packets are accepted, and without keys only unsigned ones.
#[test]
fn signed_or_unsigned() {
    let (keyed, open) = (ring(&[3]), Keyring::default());
    let key_id = |keyring: &Keyring| keyring.open(&signed(keyring, Kind::Request)).map(|(_, key_id)| key_id);
    assert_eq!((key_id(&keyed), key_id(&open)), (Ok(3), Ok(0)));
    let plain = signed(&open, Kind::Request);
    assert_eq!(plain, encode(&sample(Kind::Request)).unwrap());
    assert_eq!(refusal(&open, &plain), None);
    assert_eq!(refusal(&keyed, &plain), Some(Refusal::Unauthenticated));
    let mut sealed = signed(&keyed, Kind::Request);
    assert_eq!(refusal(&open, &sealed), Some(Refusal::UnknownKey { id: 3 }));
    sealed[6..8].fill(0);
    assert_eq!(refusal(&open, &sealed), Some(Refusal::Malformed { field: "tag" }));
    assert_eq!(refusal(&keyed, &sealed), Some(Refusal::Unauthenticated));
    open.seal(&mut sealed);
    assert_eq!(sealed, plain, "sealing replaces an earlier signature");
}

/// No field is used before the signature was checked.
#[test]
fn the_signature_is_checked_first() {
    let keyring = ring(&[1]);
    let mut bytes = signed(&keyring, Kind::Request);
    bytes[4] = 99;
    bytes[8..16].fill(0xff);
    assert_eq!(refusal(&keyring, &bytes), Some(Refusal::Forged));
    // With a valid signature, it is malformed.
    keyring.seal(&mut bytes);
    assert_eq!(keyring.open(&bytes).map(|(packet, _)| packet), Err(Refusal::Malformed { field: "kind" }));
    assert_eq!(decode(&bytes), Err(Refusal::Malformed { field: "kind" }));
}

/// A signature is invalid under another key id, even if both keys have the same secret.
#[test]
fn a_signature_belongs_to_its_key() {
    for secrets in [(1, 2), (3, 3)] {
        let keyring = Keyring::new(&[(1, [secrets.0; 32]), (2, [secrets.1; 32])]).unwrap();
        let mut bytes = signed(&keyring, Kind::Note);
        bytes[7] = 2;
        assert_eq!(refusal(&keyring, &bytes), Some(Refusal::Forged));
    }
}

/// When keys are replaced in three steps, members that are one step apart accept each other's packets.
#[test]
fn keys_can_be_replaced_step_by_step() {
    let steps = [ring(&[1]), ring(&[1, 2]), ring(&[2, 1]), ring(&[2])];
    for (i, sender) in steps.iter().enumerate() {
        let bytes = signed(sender, Kind::Reply);
        for (j, reader) in steps.iter().enumerate() {
            let accepted = refusal(reader, &bytes).is_none();
            assert!(accepted || i.abs_diff(j) > 1, "step {j} refuses step {i}");
        }
    }
    assert_eq!(refusal(&steps[3], &signed(&steps[1], Kind::Reply)), Some(Refusal::UnknownKey { id: 1 }));
    let opened = signed(&steps[2], Kind::Reply);
    assert_eq!(steps[1].open(&opened).map(|(_, key_id)| key_id), Ok(2), "the key that signed is known");
}

/// A keyring has at most 16 keys with different ids.
#[test]
fn invalid_keyrings() {
    let keys: Vec<_> = (1..=17).map(|id| (id, [1; 32])).collect();
    let full = Keyring::new(&keys[..MAX_KEYS]).unwrap();
    assert_eq!(refusal(&full, &signed(&Keyring::new(&keys[6..7]).unwrap(), Kind::Note)), None);
    assert!(Keyring::new(&keys).is_none());
    assert!(Keyring::new(&[(1, [1; 32]), (2, [2; 32]), (1, [3; 32])]).is_none());
    let empty = Keyring::new(&keys[..0]).unwrap();
    assert_eq!(signed(&empty, Kind::Note), signed(&Keyring::default(), Kind::Note));
}

/// A secret has 16 to 64 bytes, and an id is not 0.
#[test]
fn invalid_keys() {
    for length in 0..=200 {
        let is_valid = (MIN_SECRET..=MAX_SECRET).contains(&length);
        assert_eq!(
            (Keyring::new(&[(3, vec![1; length])]).is_some(), Keyring::new(&[(0, vec![1; length])]).is_some()),
            (is_valid, false)
        );
    }
}

/// `Debug` shows no secret.
#[test]
fn secrets_are_hidden() {
    let shown = |secret: &[u8]| format!("{:?}", Keyring::new(&[(12, secret)]).unwrap());
    assert!(shown(&[0; 16]).contains("12"));
    assert_eq!(shown(b"correct horse battery staple"), shown(&[0; 16]));
}
