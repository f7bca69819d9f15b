//! The flock's packets, as datagrams and as headers.
//!
//! - No packet makes a member panic, even if its sender has the key and has completed the handshake.
//! - A packet without a valid signature is not accepted, and gets no reply.
//! - A packet that can be decoded survives a round trip.
//! - Whatever a member has received, it sends only valid packets.
//!
//! The first byte of an input selects the flock. Events follow, each with an action, an argument, a length and that many bytes.

mod flock;

use flocktime_flock::packet::{self, MAX_SIZE, SIZE};

use flock::{Edit, Flock, MEMBERS};

/// This limit and [`MAX_SECONDS`] keep an input fast.
const MAX_EVENTS: usize = 16;
/// The longest simulated time of one event.
const MAX_SECONDS: u8 = 15;

thread_local! {
    /// Flocks with and without a key, before and after their synchronisation. Each input gets a copy.
    static FLOCKS: [Flock; 4] = [
        Flock::new(true).synchronised(),
        Flock::new(true),
        Flock::new(false).synchronised(),
        Flock::new(false),
    ];
}

pub(crate) fn check(input: &[u8]) {
    let Some((&choice, mut events)) = input.split_first() else { return };
    let mut flock = FLOCKS.with(|flocks| flocks[usize::from(choice) % flocks.len()].clone());
    for _ in 0..MAX_EVENTS {
        let &[action, argument, length, ref rest @ ..] = events else { break };
        let bytes;
        (bytes, events) = rest.split_at(rest.len().min(length.into()));
        apply(&mut flock, action, argument, bytes);
    }
    // A member uses what it has received at the end of its round.
    flock.run(2);
    flock.report();
}

/// `tests/fuzz/rust_seeds.py` uses the numbers of the actions.
fn apply(flock: &mut Flock, action: u8, argument: u8, bytes: &[u8]) {
    let member = usize::from(argument) % MEMBERS;
    match action % 10 {
        0 => {
            check_round_trip(bytes);
            check_refusal(flock, member, bytes);
            flock.deliver(member, 0, bytes);
        }
        1 if (SIZE..=MAX_SIZE).contains(&bytes.len()) => {
            let mut signed = bytes.to_vec();
            flock.keyring.seal(&mut signed);
            flock.deliver(member, 0, &signed);
        }
        2 => {
            flock.answer_header(0, &String::from_utf8_lossy(bytes));
        }
        3 => flock.edits.push(Edit::Overwrite { at: argument.into(), bytes: bytes.to_vec() }),
        4 => flock.edits.push(Edit::Flip { at: argument.into(), bits: bytes.to_vec() }),
        5 => flock.faulty = argument,
        6 => flock.exchange_headers(member, (member + 1) % MEMBERS),
        7 => flock.move_os_clocks(argument.cast_signed().into()),
        8 => flock.order_step(member),
        _ => flock.run(argument.min(MAX_SECONDS).into()),
    }
}

fn check_round_trip(bytes: &[u8]) {
    assert_eq!(packet::from_text(&packet::to_text(bytes), &mut [0; MAX_SIZE]), Ok(bytes));
    let Ok(decoded) = packet::decode(bytes) else { return };
    let encoded = packet::encode(&decoded).expect("a decoded packet is valid");
    assert_eq!(packet::decode(&encoded), Ok(decoded));
}

fn check_refusal(flock: &Flock, sender: usize, bytes: &[u8]) {
    if flock.keyring.open(bytes).is_ok() {
        return;
    }
    let mut copy = flock.clone();
    let before = copy.machine(0).counters();
    copy.deliver(sender, 0, bytes);
    let after = copy.machine(0).counters();
    assert_eq!(after.received, before.received + 1);
    assert_eq!((after.accepted, after.unproven, after.sent), (before.accepted, before.unproven, before.sent));
}
