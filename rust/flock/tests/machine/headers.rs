//! The protocol in headers of messages.

use std::collections::VecDeque;

use flocktime_flock::correction::State;
use flocktime_flock::keyring::Keyring;
use flocktime_flock::packet::{Kind, MAX_SIZE, Refusal, from_text, to_text};
use flocktime_flock::{HeaderRefusal, Host, MAX_PEERS, Route, Verdict};

use crate::cluster::{Attacker, MILLISECOND, SECOND, START_NS, TestCluster, address, keyring, scattered};

/// Two members that exchange headers only.
fn services(seed: u64) -> TestCluster {
    without_datagrams(TestCluster::new(&[0, 150 * MILLISECOND], seed, |_, _| {}))
}

fn without_datagrams(mut cluster: TestCluster) -> TestCluster {
    for member in &mut cluster.members {
        member.machine.set_peers(&[]);
    }
    cluster
}

fn header(cluster: &mut TestCluster, from: usize, receiver: &str) -> String {
    let client = &mut cluster.members[from];
    client.machine.header(receiver, &client.host)
}

/// Whether a member trusts this header.
fn accept(cluster: &mut TestCluster, at: usize, text: &str) -> Result<bool, HeaderRefusal> {
    let member = &mut cluster.members[at];
    member.machine.accept_header(text, member.host.raw_ns()).map(|accepted| accepted.trusted)
}

fn reply(cluster: &mut TestCluster, at: usize, text: &str) -> Result<String, HeaderRefusal> {
    let member = &mut cluster.members[at];
    member.machine.reply_header(text, &member.host)
}

/// A request and its response, each about 300 µs on the way. Returns whether each side trusts the other's header.
fn call(cluster: &mut TestCluster, from: usize, to: usize, receiver: &str) -> (bool, bool) {
    let pause = |cluster: &mut TestCluster, ns: f64| {
        let ns = ns + cluster.random.exponential(ns / 3.0);
        cluster.run(ns / 1e9);
    };
    let request = header(cluster, from, receiver);
    pause(cluster, 300e3);
    let request_trusted = accept(cluster, to, &request).unwrap();
    pause(cluster, 5e6);
    let response = reply(cluster, to, &request).unwrap();
    pause(cluster, 300e3);
    (request_trusted, accept(cluster, from, &response).unwrap())
}

/// Two services that call each other ten times a second synchronise to within half a millisecond. The machine does not merge their
/// timestamps.
#[test]
fn headers_alone_synchronise() {
    let mut cluster = services(131);
    for _ in 0..500 {
        call(&mut cluster, 0, 1, "server");
        cluster.run(0.1);
    }
    cluster.expect(0..2, State::Synchronised);
    cluster.expect_skew_below(500_000, 0..2);
    for member in &cluster.members {
        let counters = member.counters();
        assert!(counters.samples > 400, "{counters:?}");
        assert_eq!(counters.received, counters.accepted + counters.unproven, "{counters:?}");
        assert_eq!(member.host.merged.borrow().len(), 0);
    }
}

/// The first header of a sender proves nothing. Its response and the next header do.
#[test]
fn the_first_header_is_not_trusted() {
    let mut cluster = services(132);
    cluster.run(0.1);
    assert_eq!(call(&mut cluster, 0, 1, "server"), (false, true));
    assert_eq!(cluster.members[1].report().peers, []);
    assert_eq!(call(&mut cluster, 0, 1, "server"), (true, true));
    assert_eq!(cluster.members[1].report().peers.len(), 1);
}

/// A header that is received again is refused, and other members do not trust it.
#[test]
fn repeated_headers_are_refused() {
    let mut cluster = without_datagrams(TestCluster::new(&[0, 0, 0], 133, |_, _| {}));
    cluster.run(0.1);
    for _ in 0..3 {
        call(&mut cluster, 0, 1, "server");
        call(&mut cluster, 0, 2, "other");
    }
    let text = header(&mut cluster, 0, "server");
    assert_eq!(accept(&mut cluster, 0, &text), Err(HeaderRefusal::Own));
    assert_eq!(accept(&mut cluster, 1, &text), Ok(true));
    let [before, other] = [1, 2].map(|place| cluster.members[place].counters());
    for _ in 0..10_000 {
        assert_eq!(accept(&mut cluster, 1, &text), Err(HeaderRefusal::Replayed));
    }
    let after = cluster.members[1].counters();
    assert_eq!((after.accepted, after.replayed - before.replayed), (before.accepted, 10_000));
    assert_ne!(accept(&mut cluster, 2, &text), Ok(true));
    assert_eq!(cluster.members[2].counters().accepted, other.accepted);
}

/// Concurrent requests arrive in the reverse order. Each is accepted and answered once, and no header is ever measured twice.
#[test]
fn overtaken_headers_are_no_replays() {
    let mut cluster = services(135);
    cluster.run(0.1);
    for _ in 0..3 {
        call(&mut cluster, 0, 1, "server");
    }
    let texts: Vec<_> = (0..600).map(|_| header(&mut cluster, 0, "server")).collect();
    for text in texts.iter().rev() {
        accept(&mut cluster, 1, text).unwrap();
        let response = reply(&mut cluster, 1, text).unwrap();
        accept(&mut cluster, 0, &response).unwrap();
    }
    assert_eq!(cluster.members[1].counters().replayed, 0);
    assert_eq!(accept(&mut cluster, 1, &texts[599]), Err(HeaderRefusal::Replayed));
    for _ in 0..1100 {
        call(&mut cluster, 0, 1, "server");
    }
    assert_eq!(cluster.members[1].report().peers.len(), 1);
    let before = cluster.members[1].counters();
    for text in &texts {
        assert_ne!(accept(&mut cluster, 1, text), Ok(true));
    }
    let after = cluster.members[1].counters();
    assert_eq!((after.accepted, after.samples), (before.accepted, before.samples));
}

/// A holder of the key that does not see a member's messages cannot speak for it.
#[test]
fn the_key_alone_does_not_allow_to_impersonate() {
    let mut cluster = services(134);
    for _ in 0..50 {
        call(&mut cluster, 0, 1, "server");
        cluster.run(0.1);
    }
    let mut attacker = Attacker::posing_as(&cluster.members[0]);
    let before = cluster.members[1].counters().accepted;
    let text = to_text(&attacker.next_packet(Kind::Note, Some(4711)));
    assert_ne!(accept(&mut cluster, 1, &text), Ok(true));
    assert_eq!(cluster.members[1].counters().accepted, before);
    assert_eq!(call(&mut cluster, 0, 1, "server"), (true, true));
}

/// A member that is heard by datagrams and by headers has one vote.
#[test]
fn datagrams_and_headers_are_one_vote() {
    for headers_first in [false, true] {
        let mut cluster = TestCluster::new(&[0, 100 * MILLISECOND, 50 * MILLISECOND], 135, |_, _| {});
        if headers_first {
            cluster = without_datagrams(cluster);
        }
        for round in 0..300 {
            call(&mut cluster, 0, 1, "server");
            call(&mut cluster, 1, 0, "client");
            cluster.run(0.1);
            if round == 100 {
                cluster.introduce();
            }
            for member in &cluster.members {
                let mut origins: Vec<_> = member.voters().iter().map(|peer| peer.origin).collect();
                let votes = origins.len();
                origins.sort_unstable();
                origins.dedup();
                assert!(origins.len() == votes && votes <= 2, "{votes} votes of {origins:?}");
            }
        }
        cluster.expect(0..3, State::Synchronised);
        cluster.expect_skew_below(100_000, 0..3);
    }
}

/// A member remembers a limited number of receivers.
#[test]
fn receivers_are_bounded() {
    let mut cluster = services(136);
    for number in 0..5_000 {
        header(&mut cluster, 0, &format!("receiver {number}"));
    }
    let report = cluster.members[0].report();
    assert_eq!((report.peers.len(), report.counters.evicted), (MAX_PEERS, 5_000 - MAX_PEERS as u64));
    assert!(report.peers.iter().any(|peer| peer.route == Route::Receiver("receiver 4999".into())));
}

/// Headers that are signed with another key, not signed, or too short are refused with the reason, and cannot be replied to.
#[test]
fn refusals_have_reasons() {
    let mut cluster = services(137);
    let other = Keyring::new(&[(9, [9; 32])]).unwrap();
    for (ring, length, refusal) in [
        (other, 224, Refusal::UnknownKey { id: 9 }),
        (Keyring::default(), 224, Refusal::Unauthenticated),
        (keyring(), 100, Refusal::Length),
    ] {
        cluster.members[0].machine.set_keyring(ring);
        let text = &header(&mut cluster, 0, "server")[..length];
        assert_eq!(reply(&mut cluster, 1, text), Err(HeaderRefusal::Refused(refusal)));
        assert_eq!(accept(&mut cluster, 1, text), Err(HeaderRefusal::Refused(refusal)));
    }
}

/// With fifty messages on their way at any time, both sides synchronise, and after the first 0.2 s all headers are trusted.
#[test]
fn fifty_messages_at_a_time() {
    const WAY_NS: u64 = 300_000;
    const SERVER_NS: u64 = 50_000_000;
    let mut cluster = services(241);
    cluster.run(0.1);
    // By time of arrival: requests at the server, requests that it has processed, and responses at the client.
    let [mut requests, mut processed, mut responses]: [VecDeque<(u64, String)>; 3] = Default::default();
    let due = |queue: &mut VecDeque<(u64, String)>, now_ns: u64| {
        queue.pop_front_if(|(at_ns, _)| *at_ns <= now_ns).map(|(_, text)| text)
    };
    let mut trusted = 0;
    for millisecond in 0..40_200 {
        cluster.run(1e-3);
        let now_ns = cluster.now_ns();
        requests.push_back((now_ns + WAY_NS, header(&mut cluster, 0, "server")));
        let mut expect_trust = |accepted: Result<bool, HeaderRefusal>| {
            assert!(accepted.unwrap() || millisecond < 200, "after {millisecond} ms");
            trusted += u32::from(millisecond >= 200);
        };
        while let Some(text) = due(&mut requests, now_ns) {
            expect_trust(accept(&mut cluster, 1, &text));
            processed.push_back((now_ns + SERVER_NS, text));
        }
        while let Some(text) = due(&mut processed, now_ns) {
            // A round allows only so many replies to unproven senders. The others get a response without a header.
            if let Ok(text) = reply(&mut cluster, 1, &text) {
                responses.push_back((now_ns + WAY_NS, text));
            }
        }
        while let Some(text) = due(&mut responses, now_ns) {
            expect_trust(accept(&mut cluster, 0, &text));
        }
    }
    assert!(trusted >= 2 * 39_000, "{trusted}");
    cluster.expect(0..2, State::Synchronised);
    cluster.expect_skew_below(500_000, 0..2);
    for member in &cluster.members {
        let counters = member.counters();
        assert!(counters.samples >= 40 * 5 && counters.impossible == 0, "{counters:?}");
    }
}

/// After 1,000 messages without a response, the next response still gives a measurement.
#[test]
fn messages_without_a_response() {
    let mut cluster = services(242);
    cluster.run(0.1);
    for _ in 0..1000 {
        header(&mut cluster, 0, "server");
    }
    cluster.run(2.1);
    assert_eq!(call(&mut cluster, 0, 1, "server"), (false, true));
    assert_eq!(cluster.members[0].counters().samples, 1);
}

/// Only an accepted header can be replied to: that of an unproven sender once, and none after a thousand others.
#[test]
fn replies_need_an_accepted_header() {
    let mut cluster = services(243);
    cluster.run(0.1);
    let first = header(&mut cluster, 0, "server");
    assert_eq!(reply(&mut cluster, 1, &first), Err(HeaderRefusal::NotReceived));
    accept(&mut cluster, 1, &first).unwrap();
    let response = reply(&mut cluster, 1, &first).unwrap();
    assert_eq!(reply(&mut cluster, 1, &first), Err(HeaderRefusal::NotReceived), "a second time");
    accept(&mut cluster, 0, &response).unwrap();
    let second = header(&mut cluster, 0, "server");
    assert_eq!(reply(&mut cluster, 1, &second), Err(HeaderRefusal::NotReceived));
    assert_eq!(accept(&mut cluster, 1, &second), Ok(true));
    assert!(reply(&mut cluster, 1, &second).is_ok());
    for _ in 0..1024 {
        let next = header(&mut cluster, 0, "server");
        assert_eq!(accept(&mut cluster, 1, &next), Ok(true));
    }
    assert_eq!(reply(&mut cluster, 1, &second), Err(HeaderRefusal::NotReceived));
}

/// Once the sender was measured, the delay of a message is known within the error, although both clocks are 150 ms apart.
#[test]
fn messages_are_timed() {
    let mut cluster = services(245);
    cluster.run(0.1);
    let transit = |cluster: &TestCluster, text: &str| cluster.members[1].machine.transit(text);
    let first = header(&mut cluster, 0, "server");
    assert_eq!(transit(&cluster, &first), Err(HeaderRefusal::NotReceived));
    accept(&mut cluster, 1, &first).unwrap();
    assert_eq!(transit(&cluster, &first), Ok(None));
    for _ in 0..20 {
        call(&mut cluster, 0, 1, "server");
        cluster.run(0.1);
    }
    for delay_ns in [100_000, 5_000_000, 2_000_000_000] {
        let text = header(&mut cluster, 0, "server");
        let sent_ns = cluster.now_ns();
        cluster.run(f64::from(delay_ns) / 1e9);
        accept(&mut cluster, 1, &text).unwrap();
        let measured = transit(&cluster, &text).unwrap().unwrap();
        let wrong_ns = (measured.ns - (cluster.now_ns() - sent_ns) as f64).abs();
        let most_ns = 1e6 + 200e-6 * f64::from(delay_ns); // and the drift of the sender's oscillator
        assert!(wrong_ns <= measured.error_ns && measured.error_ns < most_ns, "{delay_ns} ns: {measured:?}");
    }
}

/// A rate from only a few exchanges can be far off. The error covers that, even if the sender has long been silent since.
#[test]
fn a_message_after_a_silence_is_timed_within_the_error() {
    for seed in 0..200 {
        let mut cluster = services(seed);
        for _ in 0..8 {
            call(&mut cluster, 0, 1, "server");
            cluster.run(1.2);
        }
        cluster.run(60.0);
        let text = header(&mut cluster, 0, "server");
        accept(&mut cluster, 1, &text).unwrap();
        let measured = cluster.members[1].machine.transit(&text).unwrap().unwrap();
        assert!(measured.ns.abs() <= measured.error_ns, "seed {seed}: {measured:?}");
    }
}

/// The sender's oscillator counts the delay. The error covers its rate, however well the offset is known.
#[test]
fn a_long_delay_is_timed_by_a_fast_oscillator() {
    let mut cluster = services(245);
    cluster.members[0].host.ppm.set(100.0);
    let talk = |cluster: &mut TestCluster| {
        for _ in 0..200 {
            cluster.run(0.1);
            call(cluster, 0, 1, "server");
        }
    };
    talk(&mut cluster);
    let (text, sent_ns) = (header(&mut cluster, 0, "queue"), cluster.now_ns());
    talk(&mut cluster);
    accept(&mut cluster, 1, &text).unwrap();
    let measured = cluster.members[1].machine.transit(&text).unwrap().unwrap();
    let wrong_ns = measured.ns - (cluster.now_ns() - sent_ns) as f64;
    assert!(1e6 < wrong_ns && wrong_ns <= measured.error_ns, "{wrong_ns} ns: {measured:?}");
}

/// Sends a header of an attacker with a wrong time to member 1, and returns the nonce in the response.
fn attack(cluster: &mut TestCluster, attacker: &mut Attacker, echo: Option<u64>) -> u64 {
    attacker.packet.tx_h_ns = cluster.now_ns() + 7 * SECOND;
    attacker.packet.tx_l_ns = cluster.now_ns() as i64 + START_NS + 400 * MILLISECOND;
    let text = to_text(&attacker.next_packet(Kind::Note, echo));
    accept(cluster, 1, &text).unwrap();
    let response = reply(cluster, 1, &text).unwrap();
    let packet = keyring().open(from_text(&response, &mut [0; MAX_SIZE]).unwrap()).unwrap().0;
    packet.nonce
}

/// An attacker that claims a member's ids, and proves to be there, is another peer. The member's headers and its vote remain its own.
#[test]
fn a_proven_attacker_is_another_peer() {
    let mut cluster = services(231);
    for _ in 0..250 {
        call(&mut cluster, 0, 1, "server");
        cluster.run(0.1);
    }
    cluster.expect(0..2, State::Synchronised);
    let (mut attacker, mut echo) = (Attacker::posing_as(&cluster.members[0]), None);
    for round in 0..300 {
        echo = Some(attack(&mut cluster, &mut attacker, echo));
        assert_eq!(call(&mut cluster, 0, 1, "server"), (true, true));
        cluster.run(0.1);
        for voter in cluster.members[1].voters() {
            assert!(voter.offset_ns.unwrap().abs() < 5e6, "round {round}: {voter:?}");
        }
    }
    cluster.expect(0..2, State::Synchronised);
    cluster.expect_skew_below(500_000, 0..2);
}

/// Nor does it change what is known about a member that is heard by datagrams.
#[test]
fn headers_do_not_change_peers_with_addresses() {
    let mut cluster = TestCluster::new(&scattered(4), 232, |_, _| {});
    cluster.run(30.0);
    let (mut attacker, mut echo) = (Attacker::posing_as(&cluster.members[0]), None);
    for _ in 0..40 {
        echo = Some(attack(&mut cluster, &mut attacker, echo));
        cluster.run(0.5);
        let peers = cluster.members[1].report().peers;
        let peer = peers.iter().find(|peer| peer.route == Route::Address(address(0))).unwrap();
        let near = peer.offset_ns.unwrap().abs() < 1e6;
        assert!(near && peer.silent_rounds < 5 && peer.verdict != Verdict::Wrong, "{peer:?}");
    }
    assert_eq!(cluster.members[1].counters().replayed, 0);
    cluster.expect(0..4, State::Synchronised);
    cluster.expect_skew_below(100_000, 0..4);
}

/// An attacker that was there first in a member's name does not exclude it, also not after a restart.
#[test]
fn an_earlier_attacker_excludes_no_member() {
    let mut cluster = services(233);
    cluster.run(0.1);
    let (mut attacker, mut echo) = (Attacker::posing_as(&cluster.members[0]), None);
    for restarted in [false, true] {
        if restarted {
            cluster.restart(0, |_| {});
            cluster = without_datagrams(cluster);
            attacker.packet.incarnation = cluster.members[0].machine.settings().incarnation;
        }
        for _ in 0..5 {
            echo = Some(attack(&mut cluster, &mut attacker, echo));
        }
        assert_eq!(call(&mut cluster, 0, 1, "server"), (false, true));
        for _ in 0..50 {
            echo = Some(attack(&mut cluster, &mut attacker, echo));
            assert_eq!(call(&mut cluster, 0, 1, "server"), (true, true));
        }
    }
}

/// A nonce that was offered to one sender is invalid for senders with other ids, for a second use, and after 32 rounds.
#[test]
fn an_offer_is_valid_once() {
    let mut cluster = services(234);
    cluster.run(0.1);
    let accepted = |cluster: &TestCluster| cluster.members[1].counters().accepted;
    let [mut first, mut other] = [1000, 2000].map(|id| Attacker::new(address(9), &keyring(), id));
    let offered = attack(&mut cluster, &mut first, None);
    attack(&mut cluster, &mut other, Some(offered));
    assert_eq!(accepted(&cluster), 0);
    let proof = to_text(&first.next_packet(Kind::Note, Some(offered)));
    assert_eq!(accept(&mut cluster, 1, &proof), Ok(true));
    assert_eq!(accept(&mut cluster, 1, &proof), Err(HeaderRefusal::Replayed));
    let late = attack(&mut cluster, &mut other, None);
    cluster.run(33.0);
    attack(&mut cluster, &mut other, Some(late));
    assert_eq!(accepted(&cluster), 1);
}

/// A process that shows a member's origin later does not get its vote, and the report counts the shared origin.
#[test]
fn the_first_process_of_an_origin_votes() {
    let mut cluster = TestCluster::new(&scattered(6), 235, |_, _| {});
    cluster.members[5].running = false;
    cluster.run(40.0);
    let shared = |cluster: &TestCluster, place: usize| cluster.members[place].report().shared_origins;
    assert!((0..5).all(|place| shared(&cluster, place) == 0));
    cluster.restart(5, |settings| settings.origin = 101);
    for _ in 0..60 {
        cluster.run(1.0);
        for place in [0, 2, 3, 4] {
            let nodes: Vec<_> = cluster.members[place].voters().iter().filter_map(|peer| peer.node).collect();
            assert!(nodes.contains(&2) && !nodes.contains(&6), "{nodes:?}");
        }
    }
    assert_eq!((shared(&cluster, 0), shared(&cluster, 1)), (1, 1));
    cluster.members[5].running = false;
    cluster.run(20.0);
    assert_eq!(shared(&cluster, 0), 0);
}

/// A reply need not check a signature again, but it still refuses a changed text, and a header whose key was removed meanwhile.
#[test]
fn a_reply_needs_a_valid_signature() {
    let mut cluster = services(149);
    call(&mut cluster, 0, 1, "server");
    let request = header(&mut cluster, 0, "server");
    assert_eq!(accept(&mut cluster, 1, &request), Ok(true));
    let mut changed = from_text(&request, &mut [0; MAX_SIZE]).unwrap().to_vec();
    changed[50] ^= 1;
    assert_eq!(reply(&mut cluster, 1, &to_text(&changed)), Err(HeaderRefusal::Refused(Refusal::Forged)));
    assert!(reply(&mut cluster, 1, &request).is_ok());
    cluster.members[1].machine.set_keyring(Keyring::new(&[(77, [7; 32])]).unwrap());
    assert!(matches!(reply(&mut cluster, 1, &request), Err(HeaderRefusal::Refused(Refusal::UnknownKey { .. }))));
}
