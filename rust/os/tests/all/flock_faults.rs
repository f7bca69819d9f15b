//! Members on real sockets, and faults of the network, the peers and the clocks.

use std::sync::Arc;
use std::time::Instant;

use crate::flocks::*;
use flocktime_core::{TimeSource, Timestamp};
use flocktime_flock::Verdict;
use flocktime_flock::correction::State;
use flocktime_flock::packet::{Kind, MAX_SIZE, SIZE, decode};
use flocktime_os::flock::{FlockClock, Member, MemberConfig, MemberError, MemberReport, Status};

/// Invalid and unsigned packets are counted by their reason and get no reply. A valid one gets a reply of the same length.
#[test]
fn invalid_packets_get_no_reply() {
    let member = start(config(1, &skewed(0, 0.0)));
    // A packet of another flock, and one that a member of this flock sent to another receiver.
    let listener = stranger();
    let record = |keys: u16| {
        let mut other = config(9, &skewed(0, 0.0));
        other.settings.keyring = keyring(keys);
        let other = start(other);
        set_peers(&other, &[listener.local_addr().expect("an address")]);
        let mut room = [0; 512];
        let mut receive = || listener.recv_from(&mut room).expect("a request");
        let (mut length, mut from) = receive();
        while from != address(&other) {
            (length, from) = receive(); // the one before has sent several
        }
        assert_eq!(length, SIZE);
        room[..length].to_vec()
    };
    let (good, foreign) = (record(1), record(2));
    let mut forged = good.clone();
    forged[40] ^= 1;
    let (mut unsigned, mut version, mut long) = (good.clone(), good.clone(), good.clone());
    unsigned[6..8].fill(0);
    unsigned[SIZE - 16..].fill(0);
    version[2] = 2;
    long.resize(MAX_SIZE + 44, 0);
    let junk = [vec![], vec![0; SIZE], good[..SIZE - 1].to_vec(), long, version, unsigned, foreign, forged];
    let sender = stranger();
    for _ in 0..10 {
        for datagram in &junk {
            sender.send_to(datagram, address(&member)).expect("it is sent");
        }
    }
    sender.send_to(&good, address(&member)).expect("it is sent");
    // The answer to the last one is the first that comes, hence the only one.
    let mut room = [0; 512];
    let (length, _) = sender.recv_from(&mut room).expect("an answer");
    let answer = decode(&room[..length]).expect("a packet");
    assert_eq!((length, answer.kind, answer.node), (SIZE, Kind::Reply, 1));
    let report = member.report();
    let counters = report.flock.expect("it runs").counters;
    let counted =
        [counters.malformed, counters.version, counters.unauthenticated, counters.unknown_key, counters.forged];
    assert_eq!((counted, counters.unproven), ([40, 10, 10, 10, 10], 1));
    assert_eq!((counters.received, counters.accepted, report.io.datagrams_sent), (81, 0, 1));
    assert_eq!(report.io.bytes_received, 10 * (SIZE * 6 - 1 + MAX_SIZE + 1) as u64 + SIZE as u64);
}

/// A member stops at once. Then its port is free, waiting threads are woken, and calls return that it was stopped.
#[test]
fn a_member_stops_at_once() {
    let mut slow = config(1, &skewed(0, 0.0));
    slow.settings.tuning.round_ns = 3_600_000_000_000;
    let member = start(slow.clone());
    let began = Instant::now();
    std::thread::scope(|scope| {
        let waiting = scope.spawn(|| member.wait_state(100, TIMEOUT));
        member.stop();
        assert_eq!(waiting.join().expect("it waited"), []);
    });
    member.stop();
    assert!(began.elapsed() < TIMEOUT / 3, "{:?}", began.elapsed());
    assert_eq!(
        (member.status(), member.rotate(keyring(2))),
        (Status::Stopped, Err(MemberError::Unavailable(Status::Stopped)))
    );
    assert!(member.header("peer").is_err());
    assert!(!member.report().io.listening);
    slow.listen = member.local_address();
    drop(start(slow));
}

/// A peer that restarts on the same address is recognised as present again.
#[test]
fn a_peer_that_returns_is_found_again() {
    let mut members = flock(4, loopback());
    for (member, _) in &members {
        reach(member, State::Synchronised);
    }
    let (gone, base) = members.pop().expect("four");
    let listen = gone.local_address();
    drop(gone);
    let is_silent = |report: &MemberReport| {
        let peers = report.flock.iter().flat_map(|flock| &flock.peers);
        peers.filter(|peer| peer.node == Some(4)).map(|peer| peer.verdict == Verdict::Silent).next()
    };
    until(&members[0].0, "missing it", |report| is_silent(report) == Some(true));
    let mut again = MemberConfig { listen, ..config(4, &base) };
    again.settings.incarnation += 1;
    let again = start(again);
    set_peers(&again, &members.iter().map(|(member, _)| address(member)).collect::<Vec<_>>());
    reach(&again, State::Synchronised);
    until(&members[0].0, "in touch again", |report| is_silent(report) == Some(false));
    members.push((again, base));
    let spread = spread_ns(&members);
    assert!(spread < 1_000_000, "the skew is {spread} ns");
}

/// Peers that cannot be reached do not affect the others. `tests/flock/processes/test_refused_datagrams.py` adds errors of `send`.
#[test]
fn a_closed_port_does_no_harm() {
    let closed = stranger().local_addr().expect("an address");
    let members = flock(4, loopback());
    let mut addresses: Vec<_> = members.iter().map(|(member, _)| address(member)).collect();
    addresses.push(closed);
    for (member, _) in &members {
        set_peers(member, &addresses);
    }
    for (member, _) in &members {
        reach(member, State::Synchronised);
    }
    assert_eq!(members[0].0.report().status, Status::Running);
}

/// The error of a member that does not start contains the reason.
#[test]
fn start_errors_give_the_reason() {
    let base = skewed(0, 0.0);
    let taken = start(config(1, &base));
    let refused = Member::start(MemberConfig { listen: taken.local_address(), ..config(2, &base) }, None).err();
    let expected = format!("cannot listen on {}: ", address(&taken));
    assert!(matches!(&refused, Some(MemberError::System(text)) if text.starts_with(&expected)), "{refused:?}");
}

/// A member continues while H stands still, and after H has gone back.
#[test]
fn a_broken_oscillator_is_survived() {
    let base = skewed(0, 0.0);
    let member = start(config(1, &base));
    until(&member, "running", |report| report.flock.as_ref().is_some_and(|flock| flock.round > 3));
    base.freeze().expect("the OS clock");
    stranger().send_to(b"junk", address(&member)).expect("it is sent");
    until(&member, "awake", |report| report.io.datagrams_received == 1);
    base.thaw().expect("the OS clock");
    let round = member.report().flock.expect("it runs").round;
    until(&member, "going on", |report| report.flock.as_ref().is_some_and(|flock| flock.round > round + 3));
    base.step(-(base.raw_ns() as i64 / 2)); // H counts from the start of the machine, and cannot fall below zero
    let round = member.report().flock.expect("it runs").round;
    let report =
        until(&member, "going on", |report| report.flock.as_ref().is_some_and(|flock| flock.round > round + 5));
    assert_eq!(report.flock.expect("it runs").counters.backward_raw, 1);
}

/// A dead socket is opened again on the same port.
#[cfg(target_os = "linux")]
#[test]
fn a_dead_socket_is_opened_again() {
    use nix::sys::socket::{Shutdown, SockaddrStorage, getsockname, shutdown};
    let (one, other) = (skewed(1, 0.0), skewed(2, 0.0));
    let (member, peer) = (start(config(1, &one)), start(config(2, &other)));
    let wanted = SockaddrStorage::from(address(&member));
    let found = (0..1024).find(|&fd| getsockname::<SockaddrStorage>(fd).is_ok_and(|at| at == wanted));
    // This returns an error, because the socket is not connected, but has an effect nevertheless.
    let _ = shutdown(found.expect("its socket is open"), Shutdown::Both);
    let report = until(&member, "listening again", |report| report.io.reopened > 0);
    assert!(report.io.listening);
    set_peers(&peer, &[address(&member)]);
    until(&peer, "in touch", |report| {
        report.flock.as_ref().is_some_and(|flock| flock.peers.iter().any(|peer| peer.node == Some(1)))
    });
}

/// Datagrams with a wrong checksum are dropped, and the socket stays open.
#[cfg(target_os = "linux")]
#[test]
fn wrong_checksums_do_not_close_the_socket() {
    use nix::sys::socket::{AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, SockaddrIn, sendto, socket};
    use std::os::fd::AsRawFd;
    let Ok(raw) = socket(AddressFamily::Inet, SockType::Raw, SockFlag::SOCK_CLOEXEC, SockProtocol::Udp) else {
        eprintln!("skipped: only root may send wrong checksums");
        return;
    };
    let member = start(config(1, &skewed(0, 0.0)));
    let mut wrong = [0_u8; 8 + SIZE];
    for (field, value) in wrong.chunks_mut(2).zip([9, address(&member).port(), 8 + SIZE as u16, 0xBAD]) {
        field.copy_from_slice(&value.to_be_bytes());
    }
    let round = || member.report().flock.map_or(0, |flock| flock.round);
    for _ in 0..20 {
        let to = SockaddrIn::new(127, 0, 0, 1, 0);
        sendto(raw.as_raw_fd(), &wrong, &to, MsgFlags::empty()).expect("it is sent");
        // One in each round, so that the member reads them separately.
        let before = round();
        until(&member, "a round later", |report| report.flock.as_ref().is_some_and(|flock| flock.round > before + 1));
    }
    stranger().send_to(b"junk", address(&member)).expect("it is sent");
    let report = until(&member, "awake", |report| report.io.datagrams_received > 0);
    assert_eq!((report.io.datagrams_received, report.io.reopened, report.io.receive_errors), (1, 0, 0));
    assert!(report.io.listening && report.io.last_error.is_none());
}

/// A clock that panics.
struct Failing;

impl FlockClock for Failing {
    fn node(&self) -> u64 {
        1
    }

    fn timestamp(&self) -> Option<Timestamp> {
        panic!("broken clock")
    }

    fn merge(&self, _: Timestamp, _: bool) {}
}

/// If the attached clock panics, the member's thread ends. The member reports the panic and can still be stopped.
#[test]
fn a_panic_is_reported() {
    let members = flock(2, loopback());
    let (member, _) = &members[0];
    // It may have failed before this returns.
    let _ = member.attach(Arc::new(Failing));
    let report = until(member, "failed", |report| report.status != Status::Running);
    assert_eq!(report.status, Status::Failed { reason: "broken clock".to_owned() });
    assert_eq!((report.flock, report.io.listening), (None, false));
    assert_eq!(member.rotate(keyring(1)), Err(MemberError::Unavailable(report.status)));
    assert_eq!(member.wait_state(1_000, TIMEOUT), []);
    member.stop();
}
