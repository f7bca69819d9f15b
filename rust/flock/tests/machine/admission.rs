//! Which datagrams are accepted: only new ones that are signed, from senders that have proven to be there.

use std::net::SocketAddr;

use flocktime_flock::correction::State;
use flocktime_flock::keyring::Keyring;
use flocktime_flock::packet::{Kind, to_text};
use flocktime_flock::{Counters, MAX_PEERS, Report};

use crate::cluster::{Attacker, Datagram, Random, TestCluster, address, keyring, scattered};

/// The number of unknown senders that get a reply in a round.
const REPLIES: usize = 256;

fn far_away(id: u64) -> SocketAddr {
    SocketAddr::from(([172, (id >> 16) as u8, (id >> 8) as u8, id as u8], 4000))
}

/// A flock of six after some time, and all datagrams that have arrived.
fn recorded(seed: u64, seconds: f64) -> (TestCluster, Vec<Datagram>) {
    let mut cluster = TestCluster::new(&scattered(6), seed, |_, _| {});
    cluster.run(seconds);
    let delivered = cluster.delivered.clone();
    (cluster, delivered)
}

/// All that the members know. Of their counters it contains only those of accepted packets.
fn knowledge(cluster: &TestCluster) -> Vec<(Report, String, usize)> {
    let knowledge = cluster.members.iter().map(|member| {
        let Counters { accepted, samples, .. } = member.counters();
        let counters = Counters { accepted, samples, ..Counters::default() };
        let report = Report { counters, refused: Vec::new(), ..member.report() };
        let clocks = format!("{:?} {:?}", member.machine.guidance(), member.machine.discipline());
        (report, clocks, member.host.merged.borrow().len())
    });
    knowledge.collect()
}

fn invalid(counters: &Counters) -> u64 {
    counters.malformed + counters.version + counters.unauthenticated + counters.unknown_key + counters.forged
}

/// A packet with one changed bit is refused and gets no reply, as a datagram and as a header. Unchanged, it is accepted.
#[test]
fn no_changed_bit_is_accepted() {
    let (mut cluster, delivered) = recorded(101, 20.0);
    let (from, to) = (address(1), address(0));
    let (.., latest) = delivered.iter().rev().find(|(sender, receiver, _)| (*sender, *receiver) == (to, from)).unwrap();
    let nonce = keyring().open(latest).unwrap().0.nonce;
    let mut sender = Attacker::posing_as(&cluster.members[1]);
    for kind in [Kind::Note, Kind::Request, Kind::Reply] {
        let bytes = sender.next_packet(kind, Some(nonce));
        let (before, counters) = (knowledge(&cluster), cluster.members[0].counters());
        for bit in 0..bytes.len() * 8 {
            let mut changed = bytes.clone();
            changed[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(cluster.deliver(from, to, &changed), 0, "bit {bit}");
            assert!(cluster.members[0].machine.accept_header(&to_text(&changed), 0).is_err(), "bit {bit}");
        }
        assert_eq!(knowledge(&cluster), before);
        let now = cluster.members[0].counters();
        assert_eq!((invalid(&now) - invalid(&counters), now.sent), (2 * 168 * 8, counters.sent), "{now:?}");
        assert_eq!(cluster.deliver(from, to, &bytes), usize::from(kind == Kind::Request));
        assert_eq!(cluster.members[0].counters().accepted, counters.accepted + 1);
    }
}

/// Of 10,000 datagrams that are sent again, none is accepted, and few get a reply.
#[test]
fn replayed_datagrams_are_refused() {
    let (mut cluster, delivered) = recorded(102, 60.0);
    let before = knowledge(&cluster);
    let refused = |cluster: &TestCluster| {
        cluster.members.iter().map(|member| member.counters().replayed + member.counters().unproven).sum::<u64>()
    };
    let (refused_before, mut replies) = (refused(&cluster), 0);
    for (from, to, bytes) in delivered.iter().cycle().take(10_000) {
        replies += cluster.receive(*from, *to, bytes).len();
    }
    assert_eq!(knowledge(&cluster), before);
    assert_eq!(refused(&cluster) - refused_before, 10_000);
    assert!(replies <= 6 * REPLIES, "{replies} replies");
}

/// Nor are they after the receiver has restarted.
#[test]
fn replays_are_refused_after_a_restart() {
    let (mut cluster, delivered) = recorded(103, 60.0);
    cluster.restart(0, |_| {});
    let mut replies = 0;
    for (from, to, bytes) in delivered.iter().filter(|(_, to, _)| *to == address(0)).cycle().take(10_000) {
        replies += cluster.receive(*from, *to, bytes).len();
    }
    let counters = cluster.members[0].counters();
    assert_eq!((counters.accepted, counters.unproven), (0, 10_000), "{counters:?}");
    assert_eq!(cluster.members[0].report().peers, []);
    assert!(replies <= REPLIES && counters.unanswered > 0, "{replies} replies, {counters:?}");
}

/// Nor are they by other members, from any address.
#[test]
fn replays_are_refused_by_other_members() {
    let (mut cluster, delivered) = recorded(104, 60.0);
    let before = knowledge(&cluster);
    for (from, to, bytes) in delivered.iter().rev().take(2_000) {
        for other in (0..6).map(address).filter(|other| other != to && other != from) {
            cluster.receive(*from, other, bytes);
            cluster.receive(*to, other, bytes);
        }
    }
    assert_eq!(knowledge(&cluster), before);
}

/// After a restart of the sender, no packet of its former process is accepted, not even the one with which it had proven to be there.
#[test]
fn replays_are_refused_after_the_sender_restarts() {
    let (mut cluster, delivered) = recorded(105, 4.0);
    cluster.restart(1, |_| {});
    cluster.run(6.0);
    let before = knowledge(&cluster);
    for (from, to, bytes) in delivered.iter().filter(|(from, ..)| *from == address(1)) {
        cluster.receive(*from, *to, bytes);
    }
    assert_eq!(knowledge(&cluster), before);
}

/// A member refuses its own packets when they come back, and packets of other major versions or lower minor versions.
#[test]
fn own_packets_and_other_versions_are_refused() {
    let (mut cluster, delivered) = recorded(106, 20.0);
    let before = knowledge(&cluster);
    let sent = delivered.iter().filter(|(from, ..)| *from == address(0));
    for (from, to, bytes) in sent.clone() {
        assert_eq!(cluster.deliver(*to, *from, bytes), 0);
    }
    assert_eq!(cluster.members[0].counters().own, sent.count() as u64);
    let (from, to, mut bytes) = delivered.iter().find(|(_, to, _)| *to == address(0)).cloned().unwrap();
    for major in (0..=255).filter(|&major| major != 1) {
        bytes[2] = major;
        assert_eq!(cluster.deliver(from, to, &bytes), 0);
    }
    for minor in 0..3 {
        bytes[2..4].copy_from_slice(&[1, minor]);
        keyring().seal(&mut bytes);
        assert_eq!(cluster.deliver(from, to, &bytes), 0);
    }
    assert_eq!(cluster.members[0].counters().version, 255 + 3);
    assert_eq!(knowledge(&cluster), before);
}

/// A flock without keys synchronises too, but its timestamps are not trusted. With keys, all are.
#[test]
fn only_signed_timestamps_are_trusted() {
    for keyed in [false, true] {
        let ring = if keyed { keyring() } else { Keyring::default() };
        let mut cluster = TestCluster::new(&scattered(4), 108, |_, settings| settings.keyring = ring.clone());
        cluster.run(60.0);
        cluster.expect(0..4, State::Synchronised);
        for member in &cluster.members {
            let merged = member.host.merged.borrow();
            assert!(merged.len() > 100 && merged.iter().all(|&(_, trusted)| trusted == keyed));
        }
    }
}

/// Keys are replaced in three steps, member by member, and no packet is refused. Then the old key is invalid.
#[test]
fn keys_are_replaced_without_interruption() {
    let ring = |ids: &[u16]| Keyring::new(&ids.iter().map(|&id| (id, [id as u8; 32])).collect::<Vec<_>>()).unwrap();
    let mut cluster = TestCluster::new(&scattered(5), 109, |_, settings| settings.keyring = ring(&[1]));
    cluster.run(30.0);
    for keyring in [ring(&[1, 2]), ring(&[2, 1]), ring(&[2])] {
        for place in 0..5 {
            cluster.members[place].machine.set_keyring(keyring.clone());
            cluster.run(1.3);
            cluster.expect(0..5, State::Synchronised);
        }
    }
    for place in 0..5 {
        assert_eq!(invalid(&cluster.members[place].counters()), 0);
        let mut with_old_key = Attacker::new(address(4000), &ring(&[1]), 77);
        assert!(with_old_key.request(&mut cluster, place, None).is_none());
        assert_eq!(cluster.members[place].counters().unknown_key, 1);
    }
}

/// A report names the senders of refused packets, until one of their packets is accepted or a minute has passed. Few are
/// remembered, and a flood of strangers does not displace a member with a wrong key.
#[test]
fn senders_of_refused_packets_are_named() {
    let other = Keyring::new(&[(7, [7; 32])]).unwrap();
    let mut cluster = TestCluster::new(&scattered(4), 113, |_, _| {});
    cluster.run(20.0);
    let senders = |cluster: &TestCluster| {
        let refused = cluster.members[0].report().refused;
        refused.iter().map(|sender| (sender.address, sender.refusal.counter(), sender.count)).collect::<Vec<_>>()
    };
    assert_eq!(senders(&cluster), []);
    cluster.members[1].machine.set_keyring(other);
    cluster.run(20.0);
    let [(from, "unknown_key", count)] = senders(&cluster)[..] else { panic!("{:?}", senders(&cluster)) };
    assert_eq!(from, address(1));
    for id in 0..20_000 {
        let mut stranger = Attacker::new(far_away(id), &Keyring::default(), 1000 + id);
        assert!(stranger.request(&mut cluster, 0, None).is_none());
    }
    assert_eq!(senders(&cluster)[0], (address(1), "unknown_key", count));
    assert_eq!(senders(&cluster).len(), 16);
    assert_eq!(senders(&cluster)[15], (far_away(19_999), "unauthenticated", 1));
    cluster.members[1].machine.set_keyring(keyring());
    cluster.run(20.0);
    assert!(senders(&cluster).iter().all(|&(from, ..)| from != address(1)));
    cluster.run(60.0);
    assert_eq!(senders(&cluster), []);
}

/// 20,000 unknown senders, with or without the key, are counted but not remembered, and get no more replies than a round
/// allows.
#[test]
fn a_flood_takes_no_memory() {
    for (signed, seed) in [(true, 111), (false, 112)] {
        let ring = if signed { keyring() } else { Keyring::default() };
        let mut cluster = TestCluster::new(&scattered(4), seed, |_, settings| settings.keyring = ring.clone());
        cluster.run(20.0);
        let (before, peers) = (cluster.members[0].counters(), cluster.members[0].report().peers);
        let mut replies = 0;
        for id in 0..20_000 {
            let mut sender = Attacker::new(far_away(id), &ring, 1000 + id);
            replies += usize::from(sender.request(&mut cluster, 0, (id % 2 == 0).then_some(id + 1)).is_some());
        }
        let after = cluster.members[0].counters();
        assert_eq!(cluster.members[0].report().peers, peers);
        assert_eq!((after.unproven - before.unproven, after.accepted), (20_000, before.accepted));
        assert_eq!((replies, after.unanswered), (REPLIES, 20_000 - REPLIES as u64));
        cluster.run(20.0);
        cluster.expect(0..4, State::Synchronised);
    }
}

/// Random bytes of any length are counted and get no reply.
#[test]
fn random_bytes_are_refused() {
    let mut cluster = TestCluster::new(&scattered(3), 113, |_, _| {});
    cluster.run(15.0);
    let (random, before) = (Random::new(113), cluster.members[0].counters());
    for id in 0..20_000 {
        let length = random.next() as usize % 400;
        let mut bytes: Vec<u8> = (0..length).map(|_| random.next() as u8).collect();
        if length > 8 && id % 2 == 0 {
            bytes[..8].copy_from_slice(&[b'f', b't', 1, 0, 1, 3, 0, 1]);
        }
        assert_eq!(cluster.deliver(far_away(id), address(0), &bytes), 0);
    }
    let after = cluster.members[0].counters();
    assert_eq!(invalid(&after) - invalid(&before), 20_000, "{after:?}");
    assert_eq!((after.received - before.received, after.sent), (20_000, before.sent));
}

/// An unknown sender proves to be there only by the echo of the nonce that it was sent: from its own address, with its own ids,
/// within half a minute.
#[test]
fn only_the_right_echo_is_a_proof() {
    let mut cluster = TestCluster::new(&scattered(2), 114, |_, _| {});
    cluster.run(3.0);
    let mut sender = Attacker::new(far_away(1), &keyring(), 1000);
    let cookie = sender.request(&mut cluster, 0, None).unwrap();
    assert_eq!(cookie.echo.unwrap().nonce, sender.packet.nonce, "the reply echoes the request");
    let accepted = |cluster: &TestCluster| cluster.members[0].counters().accepted;
    let before = accepted(&cluster);
    let wrong: [fn(&mut Attacker); 4] = [
        |other| other.address = far_away(2),
        |other| other.address.set_port(4001),
        |other| other.packet.node += 1,
        |other| other.packet.incarnation += 1,
    ];
    for change in wrong {
        let mut other = Attacker::new(far_away(1), &keyring(), 1000);
        change(&mut other);
        other.request(&mut cluster, 0, Some(cookie.nonce));
        assert_eq!(accepted(&cluster), before);
    }
    for guess in [1, u64::MAX, cookie.nonce ^ 1, cookie.echo.unwrap().nonce] {
        sender.request(&mut cluster, 0, Some(guess));
        assert_eq!(accepted(&cluster), before);
    }
    assert!(!cluster.members[0].remembers(far_away(1)));
    sender.request(&mut cluster, 0, Some(cookie.nonce));
    assert_eq!(accepted(&cluster), before + 1);
    assert!(cluster.members[0].remembers(far_away(1)));
    let mut late = Attacker::new(far_away(3), &keyring(), 3000);
    let cookie = late.request(&mut cluster, 0, None).unwrap();
    cluster.run(33.0);
    let before = accepted(&cluster);
    late.request(&mut cluster, 0, Some(cookie.nonce));
    assert_eq!(accepted(&cluster), before);
}

/// A member remembers 4,096 peers at most, and always its partners with all measurements.
#[test]
fn strangers_do_not_displace_partners() {
    let mut cluster = TestCluster::new(&scattered(5), 115, |_, _| {});
    cluster.run(40.0);
    let rates = |cluster: &TestCluster| {
        (1..5).map(|other| cluster.sees(0, other).and_then(|peer| peer.rate).is_some()).collect::<Vec<_>>()
    };
    assert_eq!(rates(&cluster), [true; 4]);
    let mut proven: Vec<(Attacker, u64)> = Vec::new();
    for _ in 0..22 {
        for (sender, nonce) in &mut proven {
            if let Some(reply) = sender.request(&mut cluster, 0, Some(*nonce)) {
                *nonce = reply.nonce;
            }
        }
        for _ in 0..200 {
            let id = proven.len() as u64 + 1;
            let mut sender = Attacker::new(far_away(id), &keyring(), 1000 + id);
            sender.packet.state = State::Joining;
            let Some(cookie) = sender.request(&mut cluster, 0, None) else { continue };
            let reply = sender.request(&mut cluster, 0, Some(cookie.nonce)).unwrap();
            proven.push((sender, reply.nonce));
        }
        cluster.run(1.0);
        for other in 1..5 {
            assert!(cluster.members[0].remembers(address(other)), "partner {other}");
        }
        assert!(cluster.members[0].report().peers.len() <= MAX_PEERS);
    }
    let counted = cluster.members[0].counters();
    assert!(counted.evicted > 0, "{counted:?}");
    assert_eq!(rates(&cluster), [true; 4]);
    assert_eq!(cluster.state(0), State::Synchronised);
}

/// A holder of the key that does not see the datagrams between two members can neither speak for one of them nor silence it.
#[test]
fn the_key_alone_does_not_allow_to_impersonate() {
    let mut cluster = TestCluster::new(&scattered(4), 116, |_, _| {});
    cluster.run(30.0);
    let before = cluster.members[0].counters();
    let mut attacker = Attacker::posing_as(&cluster.members[1]);
    for sequence in [1_000_000, u64::MAX - 1] {
        attacker.packet.sequence = sequence;
        let bytes = attacker.next_packet(Kind::Request, Some(12345));
        cluster.deliver(address(1), address(0), &bytes);
    }
    assert_eq!(cluster.members[0].counters().accepted, before.accepted);
    cluster.run(10.0);
    let seen = cluster.sees(0, 1).unwrap();
    assert!(seen.silent_rounds < 5, "{seen:?}");
}

/// A new member can join while a recorded request is replayed from ever new addresses.
#[test]
fn a_flood_of_replays_does_not_exclude_new_members() {
    let mut cluster = TestCluster::new(&scattered(5), 117, |_, _| {});
    cluster.members[4].running = false;
    for (place, member) in cluster.members[..4].iter_mut().enumerate() {
        let others: Vec<_> = (0..4).filter(|&other| other != place).map(address).collect();
        member.machine.set_peers(&others);
    }
    cluster.run(30.0);
    let request = cluster.delivered.iter().find(|(_, _, bytes)| bytes[4] == 1).unwrap().2.clone();
    cluster.restart(4, |_| {});
    let mut id = 0;
    for _ in 0..800 {
        for place in 0..5 {
            loop {
                id += 1;
                if cluster.receive(far_away(id), address(place), &request).is_empty() {
                    break; // no more replies in this round
                }
            }
        }
        cluster.run(0.05);
    }
    cluster.expect(0..5, State::Synchronised);
}

/// A proof cannot be used again after another process was verified at the same address.
#[test]
fn a_proof_is_valid_once() {
    let mut cluster = TestCluster::new(&scattered(2), 122, |_, _| {});
    cluster.run(3.0);
    let mut first = Attacker::new(far_away(1), &keyring(), 1000);
    let cookie = first.request(&mut cluster, 0, None).unwrap();
    let proof = first.next_packet(Kind::Request, Some(cookie.nonce));
    cluster.deliver(far_away(1), address(0), &proof);
    let mut second = Attacker::new(far_away(1), &keyring(), 1000);
    (second.packet.incarnation, second.packet.nonce) = (1002, 50_000);
    let cookie = second.request(&mut cluster, 0, None).unwrap();
    let reply = second.request(&mut cluster, 0, Some(cookie.nonce)).unwrap();
    let before = cluster.members[0].counters();
    cluster.deliver(far_away(1), address(0), &proof);
    let after = cluster.members[0].counters();
    assert_eq!(after.accepted, before.accepted);
    second.request(&mut cluster, 0, Some(reply.nonce));
    assert_eq!(cluster.members[0].counters().accepted, before.accepted + 1);
}

/// Nor after its sender was forgotten to make room for others.
#[test]
fn a_proof_is_valid_once_after_an_eviction() {
    let mut cluster = TestCluster::new(&scattered(2), 123, |_, _| {});
    cluster.run(17.5);
    let mut first = Attacker::new(far_away(0), &keyring(), 1000);
    let cookie = first.request(&mut cluster, 0, None).unwrap();
    let proof = first.next_packet(Kind::Request, Some(cookie.nonce));
    cluster.deliver(far_away(0), address(0), &proof);
    assert!(cluster.members[0].remembers(far_away(0)));
    for round in 0..20 {
        for id in 1..=240 {
            let id = round * 240 + id;
            let mut sender = Attacker::new(far_away(id), &keyring(), 1000 + id);
            let cookie = sender.request(&mut cluster, 0, None).unwrap();
            sender.request(&mut cluster, 0, Some(cookie.nonce)).unwrap();
        }
        cluster.run(1.0);
    }
    assert!(!cluster.members[0].remembers(far_away(0)));
    let before = cluster.members[0].counters().accepted;
    cluster.deliver(far_away(0), address(0), &proof);
    assert_eq!(cluster.members[0].counters().accepted, before);
}

/// Tells all members of all addresses, their own included.
fn tell_of_all(cluster: &mut TestCluster) {
    let all: Vec<_> = (0..cluster.members.len()).map(address).collect();
    for member in &mut cluster.members {
        member.machine.set_peers(&all);
    }
}

/// A member that is told its own address asks there once, and again only after an hour.
#[test]
fn its_own_address_is_asked_once() {
    for count in [1, 2, 5] {
        let mut cluster = TestCluster::new(&scattered(count), 281, |_, _| {});
        tell_of_all(&mut cluster);
        for _ in 0..4 {
            cluster.run(15.0);
            tell_of_all(&mut cluster);
        }
        for (place, member) in cluster.members[..count].iter().enumerate() {
            let counters = member.counters();
            assert_eq!((counters.own_addresses, counters.own), (1, 1), "{counters:?}");
            assert!(!member.remembers(address(place)));
            assert_eq!(member.report().peers.len(), count - 1);
        }
        let state = if count == 1 { State::Alone } else { State::Synchronised };
        cluster.expect(0..count, state);
    }
    let mut cluster = TestCluster::new(&[0], 282, |_, _| {});
    tell_of_all(&mut cluster);
    cluster.run(3590.0);
    assert_eq!(cluster.members[0].counters().own, 1);
    cluster.run(20.0);
    assert_eq!(cluster.members[0].counters().own, 2);
}

/// A member that receives its own packets from the addresses of peers does not take those for its own.
#[test]
fn returned_packets_remove_no_peer() {
    let mut cluster = TestCluster::new(&scattered(3), 283, |_, _| {});
    cluster.run(20.0);
    let own: Vec<_> = cluster.delivered.iter().filter(|(from, ..)| *from == address(0)).cloned().collect();
    let [one, other] = [1, 2].map(address);
    for (_, to, bytes) in &own {
        let wrong = if *to == one { other } else { one };
        cluster.deliver(wrong, address(0), bytes);
    }
    let counters = cluster.members[0].counters();
    assert_eq!((counters.own_addresses, counters.own), (0, own.len() as u64));
    assert!(cluster.members[0].remembers(one) && cluster.members[0].remembers(other));
}
