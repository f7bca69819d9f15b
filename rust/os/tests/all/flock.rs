//! Members of a flock on real sockets.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::mpsc::{Sender, channel};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use crate::flocks::*;
use flocktime_core::{OsSource, SourceFailed, SteeredSource, TimeSource, Timestamp};
use flocktime_flock::MAX_PEERS;
use flocktime_flock::correction::State;
use flocktime_flock::keyring::Keyring;
use flocktime_flock::packet::{Kind, SIZE};
use flocktime_os::flock::{FlockClock, MemberConfig, MemberError, Status};

/// Four members with wrong clocks agree to well within a millisecond, and their steered sources show the common time. The kernel
/// reports when datagrams arrived.
#[test]
fn four_members_agree() {
    let members = flock(4, loopback());
    for (member, _) in &members {
        reach(member, State::Synchronised);
    }
    let spread = spread_ns(&members);
    assert!(spread < 1_000_000, "the skew is {spread} ns");
    let sources: Vec<_> =
        members.iter().map(|(member, base)| SteeredSource::new(base.clone(), member.steering().clone())).collect();
    let skew = skew_ns(&sources, |source| source.wall_ns().expect("a time"));
    assert!(skew < 20_000_000, "the skew of the sources is {skew} ns, that of their bases 120 ms");
    for (member, _) in &members {
        let report = until(member, "counting all", |report| report.flock.as_ref().is_some_and(|f| f.voters == 3));
        let flock = report.flock.expect("it runs");
        assert_eq!(report.status, Status::Running);
        assert_eq!(flock.peers.len(), 3, "{flock:#?}");
        assert_eq!(flock.counters.received, report.io.datagrams_received);
        assert_eq!(flock.counters.sent, report.io.datagrams_sent);
        assert_eq!(report.io.bytes_sent, report.io.datagrams_sent * SIZE as u64);
        assert_eq!((report.io.send_errors, report.io.receive_errors, report.io.last_error), (0, 0, None));
        // A member that was paused for a second does not use the kernel's times of the datagrams that have waited.
        #[cfg(target_os = "linux")]
        until(member, "stamped by the kernel", |report| report.io.kernel_stamped > 10 * (1 + report.io.unstamped));
    }
}

/// Serial numbers of transitions count from one without a gap.
#[test]
fn transitions_are_numbered() {
    let members = flock(4, loopback());
    for (member, _) in &members {
        let last = reach(member, State::Synchronised);
        let all = member.wait_state(0, Duration::ZERO);
        let serials: Vec<u64> = all.iter().map(|transition| transition.serial).collect();
        assert_eq!(serials, (1..=all.len() as u64).collect::<Vec<_>>());
        assert_eq!(all[0].state, State::Alone);
        assert!(all.last().is_some_and(|latest| latest.serial >= last.serial));
        assert_eq!(member.wait_state(last.serial + 100, Duration::from_millis(1)), []);
    }
}

/// The OS clock. Each reading of the oscillator pauses the thread of a member, as a busy machine may.
struct Pausing;

impl TimeSource for Pausing {
    fn wall_ns(&self) -> Result<i64, SourceFailed> {
        OsSource.wall_ns()
    }

    fn monotonic_ns(&self) -> u64 {
        let ns = OsSource.monotonic_ns();
        if thread::current().name() == Some("flocktime-flock") {
            thread::sleep(Duration::from_millis(1));
        }
        ns
    }
}

/// A state that a report has shown is among the transitions. So a callback that is added then gets no earlier state first.
#[test]
fn transitions_are_not_behind_reports() {
    let others: Vec<_> = (1..=3).map(|node| start(config(node, &skewed(0, 0.0)))).collect();
    let member = start(MemberConfig { base: Some(Arc::new(Pausing)), ..config(4, &skewed(0, 0.0)) });
    set_peers(&member, &others.iter().map(address).collect::<Vec<_>>());
    let began = Instant::now();
    while member.report().flock.expect("it runs").state == State::Alone {
        assert!(began.elapsed() < TIMEOUT, "it stays alone");
        thread::sleep(Duration::from_micros(50)); // `until` would miss the moment
    }
    assert!(member.wait_state(0, Duration::ZERO).iter().any(|transition| transition.state != State::Alone));
}

/// Members synchronise over IPv6. A member that listens on both families reports IPv4 peers by their IPv4 address.
#[test]
fn members_use_both_families() {
    let ipv6 = flock(4, "[::1]:0".parse().expect("an address"));
    for (member, _) in &ipv6 {
        reach(member, State::Synchronised);
        assert!(address(member).is_ipv6());
    }
    drop(ipv6);
    let (one, other) = (skewed(3, 0.0), skewed(-3, 0.0));
    let both = start(MemberConfig { listen: "[::]:0".parse().ok(), ..config(1, &one) });
    let ipv4 = start(config(2, &other));
    set_peers(&ipv4, &[([127, 0, 0, 1], address(&both).port()).into()]);
    both.set_peers(&[format!("[::ffff:127.0.0.1]:{}", address(&ipv4).port())]).expect("peers");
    for (member, peer) in [(&both, address(&ipv4)), (&ipv4, ([127, 0, 0, 1], address(&both).port()).into())] {
        let report = until(member, "in touch", |report| {
            report.flock.as_ref().is_some_and(|flock| flock.peers.iter().any(|peer| peer.delay_ns.is_some()))
        });
        let routes: Vec<String> =
            report.flock.iter().flat_map(|f| &f.peers).map(|peer| peer.route.to_string()).collect();
        assert_eq!((routes, report.io.send_errors), (vec![peer.to_string()], 0));
    }
}

/// A member that listens on all addresses replies from the one at which it was asked, because peers ignore replies from others.
#[cfg(target_os = "linux")]
#[test]
fn replies_come_from_the_address_that_was_asked() {
    let (base, hosts) = (skewed(1, 0.0), ["127.0.0.1", "127.0.0.2", "127.1.2.3"]);
    for (listen, hosts) in [("0.0.0.0:0", &hosts[..]), ("[::]:0", &[&hosts[..], &["[::1]"]].concat())] {
        let member = start(MemberConfig { listen: listen.parse().ok(), ..config(1, &base) });
        for (node, host) in (2..).zip(hosts) {
            let wanted: SocketAddr = format!("{host}:{}", address(&member).port()).parse().expect("an address");
            let nearby = if host.starts_with('[') { "[::1]:0".parse().ok() } else { Some(loopback()) };
            let asker = start(MemberConfig { listen: nearby, ..config(node, &base) });
            set_peers(&asker, &[wanted]);
            let report = until(&asker, "answered", |report| {
                report.flock.as_ref().is_some_and(|flock| flock.peers.iter().any(|peer| peer.delay_ns.is_some()))
            });
            let routes: Vec<String> = report.flock.iter().flat_map(|f| &f.peers).map(|p| p.route.to_string()).collect();
            assert_eq!(routes, [wanted.to_string()]);
        }
        assert_eq!(member.report().io.send_errors, 0);
    }
}

/// Peers whose family the socket does not support are counted, and nothing is sent to them.
#[test]
fn unreachable_families_are_reported() {
    let base = skewed(0, 0.0);
    for (listen, wrong) in [("127.0.0.1:0", "[::1]:9"), ("[::1]:0", "127.0.0.1:9")] {
        let member = start(MemberConfig { listen: listen.parse().ok(), ..config(1, &base) });
        set_peers(&member, &[wrong.parse().expect("an address")]);
        let report = until(&member, "updated", |report| report.io.unsupported_peers > 0);
        assert_eq!(report.io.unsupported_peers, 1);
        let later = until(&member, "past some rounds", |report| report.flock.as_ref().is_some_and(|f| f.round > 5));
        assert_eq!((later.io.datagrams_sent, later.io.send_errors), (0, 0));
    }
    let silent = start(MemberConfig { listen: None, ..config(1, &base) });
    set_peers(&silent, &["127.0.0.1:9".parse().expect("an address")]);
    until(&silent, "updated", |report| report.io.unsupported_peers > 0);
    assert_eq!(silent.local_address(), None);
}

/// Host names among the peers are resolved. A name that cannot be resolved is reported and does not affect the others.
#[test]
fn names_are_resolved() {
    let (one, other) = (skewed(1, 0.0), skewed(2, 0.0));
    let listener = start(config(1, &one));
    let port = address(&listener).port();
    let (name, missing) = (format!("localhost:{port}"), "a..b:7".to_owned()); // refused without asking a name server
    let caller = start(MemberConfig { resolve_every: Duration::from_millis(20), ..config(2, &other) });
    caller.set_peers(&[missing.clone(), name.clone()]).expect("peers");
    let report = until(&caller, "in touch", |report| {
        report.flock.as_ref().is_some_and(|flock| flock.peers.iter().any(|peer| peer.node == Some(1)))
    });
    assert_eq!(report.names[0].name, missing);
    assert!(report.names[0].resolved && report.names[0].error.is_some() && report.names[0].addresses.is_empty());
    assert!(report.names[1].error.is_none() && report.names[1].name == name);
    assert!(report.names[1].addresses.contains(&address(&listener)));
    // A new list replaces the names.
    set_peers(&caller, &[address(&listener)]);
    assert_eq!(until(&caller, "updated", |report| report.names.is_empty()).status, Status::Running);
    caller.set_peers(&[name]).expect("peers");
    until(&caller, "updated", |report| report.names.iter().any(|name| name.resolved));
}

/// An address that names its interface is resolved, because only the operating system knows the number of the interface.
#[cfg(target_os = "linux")]
#[test]
fn interfaces_are_resolved() {
    let member = start(MemberConfig { listen: None, ..config(1, &skewed(0, 0.0)) });
    member.set_peers(&["[fe80::1%lo]:7".to_owned()]).expect("peers");
    let report = until(&member, "resolved", |report| report.names[0].resolved);
    assert_eq!(report.names[0].addresses, ["[fe80::1%1]:7".parse().expect("an address")]);
}

/// Two members without sockets measure each other with headers, and may replace their keys.
#[test]
fn headers_need_no_socket() {
    let (one, other) = (skewed(5, 0.0), skewed(-5, 0.0));
    let client = start(MemberConfig { listen: None, ..config(1, &one) });
    let server = start(MemberConfig { listen: None, ..config(2, &other) });
    let both = Keyring::new(&[(2, [2; 32]), (1, [1; 32])]).expect("a keyring");
    server.rotate(both.clone()).expect("it runs");
    client.rotate(both).expect("it runs");
    let mut trusted = BTreeSet::new();
    for _ in 0..4 {
        let request = client.header("server").expect("a header");
        trusted.insert(server.accept_header(&request).expect("authentic").trusted);
        let answer = server.reply_header(&request).expect("an answer");
        let accepted = client.accept_header(&answer).expect("authentic");
        assert_eq!((accepted.packet.kind, accepted.packet.node), (Kind::Reply, 2));
    }
    assert!(trusted.contains(&true));
    for (member, node) in [(&client, 2), (&server, 1)] {
        let report = until(member, "measured", |report| {
            report.flock.as_ref().is_some_and(|f| f.peers.iter().any(|peer| peer.delay_ns.is_some()))
        });
        let flock = report.flock.expect("it runs");
        assert_eq!(flock.peers.iter().map(|peer| peer.node).collect::<Vec<_>>(), [Some(node)]);
        assert_eq!((report.io.datagrams_sent, report.io.datagrams_received), (0, 0));
    }
    assert!(client.header("").is_err() && client.header(&"x".repeat(256)).is_err());
    assert!(client.accept_header("junk").is_err());
}

/// The source of a member without peers shows the OS clock.
#[test]
fn a_lone_member_shows_the_os_clock() {
    let member = start(MemberConfig { listen: Some(loopback()), ..plain_config(settings(1)) });
    until(&member, "running", |report| report.flock.as_ref().is_some_and(|flock| flock.round > 5));
    let source = SteeredSource::new(OsSource, member.steering().clone());
    let [before, shown, after] = [&OsSource as &dyn TimeSource, &source, &OsSource].map(TimeSource::wall_ns);
    let [before, shown, after] = [before, shown, after].map(|reading| reading.expect("a time"));
    assert!(before <= shown && shown <= after, "{before} {shown} {after}");
    assert_eq!(member.wait_state(0, TIMEOUT).last().map(|latest| latest.state), Some(State::Alone));
}

/// A clock that always issues the same timestamp, and records what it merges.
struct Recorder {
    node: u64,
    merged: Mutex<Sender<(Timestamp, bool)>>,
}

impl FlockClock for Recorder {
    fn node(&self) -> u64 {
        self.node
    }

    fn timestamp(&self) -> Option<Timestamp> {
        Timestamp::new(1_000, 1, self.node, 0).ok()
    }

    fn merge(&self, remote: Timestamp, trusted: bool) {
        let _the_test_may_have_ended = self.merged.lock().map(|merged| merged.send((remote, trusted)));
    }
}

/// Packets carry timestamps of the attached clock, and the clocks of other members merge them as trusted.
#[test]
fn packets_carry_timestamps() {
    let (sent, merged) = channel();
    let members = flock(2, loopback());
    for (node, (member, _)) in (1..).zip(&members) {
        let clock = Recorder { node, merged: Mutex::new(sent.clone()) };
        member.attach(Arc::new(clock)).expect("it runs");
    }
    let mut nodes = BTreeSet::new();
    while nodes.len() < 2 {
        let (ts, trusted) = merged.recv_timeout(TIMEOUT).expect("a timestamp");
        assert_eq!((ts.physical_us(), ts.logical(), trusted), (1_000, 1, true));
        nodes.insert(ts.node());
    }
    assert_eq!(nodes, BTreeSet::from([1, 2]));
}

/// Invalid peers are refused, with a reason.
#[test]
fn invalid_peers_are_refused() {
    let member = start(MemberConfig { listen: None, ..config(1, &skewed(0, 0.0)) });
    let long = format!("{}:7", "x".repeat(254));
    for text in [
        "",
        "host",
        ":7",
        "host:",
        "host:0",
        "host:65536",
        "host:-1",
        "::1:7",
        "[::g]:7",
        "[host]:7",
        "a b:7",
        "a\0b:7",
        "http://a:7",
        "10.0.0.1:0",
        "224.0.0.1:7",
        long.as_str(),
    ] {
        let named = format!("peer {text:?}: ");
        let refused = member.set_peers(&[text.to_owned()]);
        assert!(matches!(refused, Err(MemberError::Setting(why)) if why.starts_with(&named)), "{text:?}");
    }
}

/// The numbers of peers and of names among them are limited.
#[test]
fn too_many_peers_are_refused() {
    let member = start(MemberConfig { listen: None, ..config(1, &skewed(0, 0.0)) });
    let many: Vec<String> = (0..=MAX_PEERS).map(|_| "10.0.0.1:7".to_owned()).collect();
    let refused = |text: &str| Err(MemberError::Setting(text.to_owned()));
    assert_eq!(member.set_peers(&many), refused("4097 peers, and at most 4096 are allowed"));
    let names: Vec<String> = (0..=256).map(|at| format!("host{at}:7")).collect();
    assert_eq!(member.set_peers(&names), refused("257 names among the peers, and at most 256 are allowed"));
}
