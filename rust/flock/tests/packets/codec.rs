//! Packets as bytes and as text.

use super::samples::{KINDS, STATES, any_packet, ring, sample};
use flocktime_flock::keyring::Keyring;
use flocktime_flock::packet::{
    Anchor, Echo, Kind, MAX_S, MAX_SIZE, MAX_TEXT, MAX_U, MAX_Y, MINOR, Packet, Refusal, SIZE, decode, encode,
    from_text, to_text,
};
use proptest::prelude::*;

fn malformed(field: &'static str) -> Refusal {
    Refusal::Malformed { field }
}

/// The bytes of an ordinary packet with some changed.
fn with(at: usize, bytes: &[u8]) -> Vec<u8> {
    let mut packet = encode(&sample(Kind::Request)).unwrap();
    packet[at..at + bytes.len()].copy_from_slice(bytes);
    packet
}

/// `SplitMix64` (Steele, Lea, Flood 2014).
struct Seeded(u64);

impl Seeded {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ self.0 >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ mixed >> 31
    }

    /// Up to 319 bytes. Half of the strings begin like a packet, and half of those have its length.
    fn bytes(&mut self) -> Vec<u8> {
        let (shape, length) = (self.next(), self.next() % 320);
        let length = if shape & 3 == 3 { 168 } else { length };
        let mut bytes: Vec<u8> = (0..length).map(|_| self.next() as u8).collect();
        if shape & 1 == 1 {
            let start =
                [b'f', b't', 1, MINOR + ((shape >> 8) as u8 & 1), (shape >> 16) as u8 & 3, (shape >> 24) as u8 & 7, 0];
            let end = start.len().min(bytes.len());
            bytes[..end].copy_from_slice(&start[..end]);
        }
        bytes
    }
}

proptest! {
    /// Each valid packet survives the way to bytes and to text and back, signed or not.
    #[test]
    fn packets_survive_encoding(packet in any_packet(), keyed in any::<bool>()) {
        let keyring = if keyed { ring(&[7, 8]) } else { Keyring::default() };
        let mut bytes = encode(&packet).unwrap();
        prop_assert_eq!(decode(&bytes), Ok(packet));
        prop_assert_eq!(bytes[135] & 0b1100_0110, 0, "the unused flags are written as 0");
        keyring.seal(&mut bytes);
        let text = to_text(&bytes);
        let has_step = packet.tether.announcement.is_some();
        prop_assert_eq!(text.len(), if has_step { 246 } else { 224 });
        let mut buffer = [0; MAX_SIZE];
        let bytes = from_text(&text, &mut buffer).unwrap();
        prop_assert_eq!(keyring.open(bytes), Ok((packet, if keyed { 7 } else { 0 })));
    }

    /// No bytes lead to a panic. If they are a packet, encoding it gives the same bytes, except for unused flags.
    #[test]
    fn any_bytes_can_be_decoded(mut bytes in prop::collection::vec(any::<u8>(), 0..400), framed in any::<bool>()) {
        if framed && bytes.len() >= 4 {
            bytes[..4].copy_from_slice(b"ft\x01\x03");
        }
        if let Ok(packet) = decode(&bytes) {
            let again = encode(&packet).unwrap();
            prop_assert_eq!(&again[8..128], &bytes[8..128]);
            prop_assert_eq!(&again[136..152], &bytes[136..152]);
        }
        let _ = to_text(&bytes);
        let mut buffer = [0; MAX_SIZE];
        let _ = from_text(&String::from_utf8_lossy(&bytes), &mut buffer);
    }
}

/// Of 100,000 random byte strings, half of which begin like a packet, none is accepted.
#[test]
fn random_bytes_are_no_packets() {
    let (seed, keyed, open) = (20_261_123, ring(&[1, 2, 3]), Keyring::default());
    let mut random = Seeded(seed);
    let mut framed = 0;
    for i in 0..100_000 {
        let bytes = random.bytes();
        assert!(keyed.open(&bytes).is_err(), "seed {seed}, number {i}: {bytes:?}");
        assert!(open.open(&bytes).is_err(), "seed {seed}, number {i}: {bytes:?}");
        framed += usize::from(matches!(decode(&bytes), Err(Refusal::Malformed { .. })));
    }
    assert!(framed > 10_000, "only {framed} had a valid frame");
}

/// A packet has 168 to 256 bytes.
#[test]
fn valid_lengths() {
    let packet = sample(Kind::Note);
    for minor in MINOR..=255 {
        for length in 0..=400 {
            let mut bytes = encode(&packet).unwrap();
            bytes[3] = minor;
            bytes.resize(length, 0xa5);
            let expected = if (SIZE..=MAX_SIZE).contains(&length) { Ok(packet) } else { Err(Refusal::Length) };
            assert_eq!(decode(&bytes), expected, "minor {minor}, {length} bytes");
        }
    }
}

/// Another major version or a lower minor version is reported as such, whatever the packet's length.
#[test]
fn unsupported_versions() {
    let other_majors = (0..=255).filter(|&major| major != 1).map(|major| (major, MINOR));
    for (major, minor) in other_majors.chain([(1, 0), (1, 1), (1, 2)]) {
        for length in [4, 5, 100, SIZE, MAX_SIZE, 1000] {
            let mut bytes = vec![0; length];
            bytes[..4].copy_from_slice(&[b'f', b't', major, minor]);
            assert_eq!(decode(&bytes), Err(Refusal::Version { major, minor }));
        }
    }
    for magic in [*b"tf", *b"fT", *b"fu", [0, 0]] {
        assert_eq!(decode(&with(0, &magic)), Err(Refusal::Magic));
    }
}

/// Each kind and each state has its number, and other numbers are invalid.
#[test]
fn kinds_and_states() {
    for byte in 0..=255_u8 {
        let kind = KINDS.into_iter().find(|&kind| kind as u8 == byte).ok_or(malformed("kind"));
        assert_eq!(decode(&with(4, &[byte])).map(|packet| packet.kind), kind);
        let state = STATES.into_iter().find(|&state| state as u8 == byte).ok_or(malformed("state"));
        assert_eq!(decode(&with(5, &[byte])).map(|packet| packet.state), state);
    }
    assert_eq!(KINDS.map(|kind| kind as u8), [1, 2, 3]);
    assert_eq!(STATES.map(|state| state as u8), [0, 1, 2, 3, 4, 5]);
}

/// A packet with an invalid value is not encoded.
#[test]
fn invalid_packets_are_not_encoded() {
    let anchor = Some(Anchor { offset_ns: 0, error_ns: u64::MAX, hops: 0 });
    let echo = Some(Echo { nonce: 0, received_ns: 1 });
    let valid = sample(Kind::Reply);
    for (packet, field) in [
        (Packet { node: 1 << 48, ..valid }, "node"),
        (Packet { node: u64::MAX, ..valid }, "node"),
        (Packet { sequence: 0, ..valid }, "sequence"),
        (Packet { nonce: 0, ..valid }, "nonce"),
        (Packet { y: f64::NAN, ..valid }, "y"),
        (Packet { s: f64::INFINITY, ..valid }, "s"),
        (Packet { u: f64::NEG_INFINITY, ..valid }, "u"),
        (Packet { anchor, ..valid }, "anchor"),
        (Packet { echo, ..valid }, "echo"),
    ] {
        assert_eq!(encode(&packet), Err(malformed(field)), "{packet:?}");
    }
}

/// The limits of rates are inclusive, for encoding and for decoding. Infinities and NaN are invalid.
#[test]
fn rates_are_limited() {
    type Set = fn(&mut Packet, f64);
    let fields: [(_, _, _, Set); 3] = [
        ("y", 64, MAX_Y, |packet, value| packet.y = value),
        ("s", 72, MAX_S, |packet, value| packet.s = value),
        ("u", 80, MAX_U, |packet, value| packet.u = value),
    ];
    for (field, at, bound, set) in fields {
        let check = |value: f64| {
            let mut packet = sample(Kind::Request);
            set(&mut packet, value);
            (encode(&packet), with(at, &value.to_be_bytes()), packet)
        };
        for valid in [bound, -bound, 0.0, -0.0, f64::MIN_POSITIVE, f64::from_bits(1)] {
            let (encoded, bytes, packet) = check(valid);
            assert_eq!((encoded, decode(&bytes)), (Ok(bytes.clone()), Ok(packet)), "{field} = {valid}");
        }
        let signalling = f64::from_bits(0x7ff0_0000_0000_0001);
        for invalid in
            [bound.next_up(), -bound.next_up(), 1.0, f64::MAX, f64::INFINITY, f64::NEG_INFINITY, f64::NAN, signalling]
        {
            let (encoded, bytes, _) = check(invalid);
            assert_eq!(
                (encoded, decode(&bytes)),
                (Err(malformed(field)), Err(malformed(field))),
                "{field} = {invalid}"
            );
        }
    }
}

/// Values at the limits of their fields. An absent anchor or echo has one form only.
#[test]
fn values_at_their_limits() {
    for bit in 48..64 {
        assert_eq!(decode(&with(8, &(1_u64 << bit).to_be_bytes())), Err(malformed("node")));
    }
    assert_eq!(decode(&with(32, &[0; 8])), Err(malformed("sequence")));
    assert_eq!(decode(&with(40, &[0; 8])), Err(malformed("nonce")));
    assert_eq!(decode(&with(104, &[0xff; 8])), Err(malformed("anchor")));
    assert_eq!(decode(&with(112, &[0; 8])), Err(malformed("echo")));
    let bare = Packet { anchor: None, echo: None, ..sample(Kind::Request) };
    let bytes = encode(&bare).unwrap();
    assert_eq!(bytes[96..112], [[0; 8], [0xff; 8]].concat());
    assert_eq!(bytes[112..128], [0; 16]);
    assert_eq!(decode(&bytes), Ok(bare));
}

/// Unused flags are ignored by the decoder and never written. Bits 4 and 5 are unused in a packet without a step.
#[test]
fn unused_flags_are_ignored() {
    for bit in [1, 2, 4, 5, 6, 7] {
        assert_eq!(decode(&with(128, &(1_u64 << bit | 1).to_be_bytes())), Ok(sample(Kind::Request)));
        let not_yet = Packet { synchronised_once: false, ..sample(Kind::Request) };
        assert_eq!(decode(&with(128, &(1_u64 << bit).to_be_bytes())), Ok(not_yet));
    }
    assert_eq!(encode(&sample(Kind::Request)).unwrap()[128..136], [0, 0, 0, 0, 0, 0, 0, 1]);
}

/// A packet has one text: no padding, white space, other alphabet or unused bits are accepted.
#[test]
fn a_packet_has_one_text() {
    let bytes = encode(&sample(Kind::Reply)).unwrap();
    let text = to_text(&bytes);
    let mut buffer = [0; MAX_SIZE];
    assert_eq!(from_text(&text, &mut buffer), Ok(bytes.as_slice()));
    for at in 0..text.len() {
        for wrong in [" ", "\n", "\t", "=", "+", "/", ".", "%", "\0", "\u{e9}", "\u{ff21}"] {
            let changed = format!("{}{wrong}{}", &text[..at], &text[at + 1..]);
            assert_eq!(from_text(&changed, &mut buffer), Err(malformed("text")), "{wrong:?} at {at}");
        }
    }
    for longer in [format!("{text}="), format!(" {text}"), format!("{text} "), format!("{text}A"), format!("{text}\n")]
    {
        assert_eq!(from_text(&longer, &mut buffer), Err(malformed("text")), "{longer:?}");
    }
}

/// Up to 256 bytes can be decoded, each from one text. A longer text is refused before it is decoded.
#[test]
fn text_is_limited() {
    let mut buffer = [0; MAX_SIZE];
    for length in 0..=MAX_SIZE {
        let bytes = vec![0xff; length];
        let text = to_text(&bytes);
        assert_eq!(from_text(&text, &mut buffer), Ok(bytes.as_slice()), "{length} bytes");
        if length % 3 != 0 {
            // The unused bits of the last character must be zero.
            let next = if length % 3 == 1 { "x" } else { "9" };
            assert_eq!(from_text(&format!("{}{next}", &text[..text.len() - 1]), &mut buffer), Err(malformed("text")));
        }
    }
    assert_eq!(to_text(&[0; MAX_SIZE]).len(), MAX_TEXT);
    for long in [MAX_TEXT + 1, MAX_TEXT + 2, 10_000_000] {
        assert_eq!(from_text(&"A".repeat(long), &mut buffer), Err(Refusal::Length));
        assert_eq!(from_text(&" ".repeat(long), &mut buffer), Err(Refusal::Length));
    }
}
