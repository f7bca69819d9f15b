//! Members on real sockets of this machine, with rounds of 20 ms and skewed clocks.

#![allow(dead_code, reason = "each test file uses its part")]

use std::net::{SocketAddr, UdpSocket};
use std::sync::Arc;
use std::time::{Duration, Instant};

use flocktime_core::{OsSource, SkewedSource, TimeSource};
use flocktime_flock::correction::State;
use flocktime_flock::keyring::Keyring;
use flocktime_flock::{AnchorPolicy, Settings};
use flocktime_os::flock::{Member, MemberConfig, MemberReport, Transition};

pub(crate) type Skewed = SkewedSource<OsSource>;

/// Waits fail after this. They usually end much earlier.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) fn keyring(id: u16) -> Keyring {
    Keyring::new(&[(id, [id as u8; 32])]).expect("a keyring")
}

pub(crate) fn skewed(offset_ms: i64, ppm: f64) -> Skewed {
    SkewedSource::new(OsSource, offset_ms * 1_000_000, ppm).expect("the OS clock")
}

pub(crate) fn settings(node: u64) -> Settings {
    let mut settings = Settings::new(node, node + 1000, node);
    settings.tuning.round_ns = 20_000_000;
    settings.keyring = keyring(1);
    settings.anchor = AnchorPolicy::Never;
    settings
}

pub(crate) fn loopback() -> SocketAddr {
    "127.0.0.1:0".parse().expect("an address")
}

/// No socket, the OS clock, names resolved every 30 seconds.
pub(crate) fn plain_config(settings: Settings) -> MemberConfig {
    MemberConfig { listen: None, settings, base: None, resolve_every: Duration::from_secs(30) }
}

pub(crate) fn config(node: u64, base: &Skewed) -> MemberConfig {
    let base: Arc<dyn TimeSource> = Arc::new(base.clone());
    MemberConfig { listen: Some(loopback()), base: Some(base), ..plain_config(settings(node)) }
}

pub(crate) fn start(config: MemberConfig) -> Member {
    Member::start(config, None).expect("it starts")
}

pub(crate) fn address(member: &Member) -> SocketAddr {
    member.local_address().expect("it listens")
}

pub(crate) fn set_peers(member: &Member, addresses: &[SocketAddr]) {
    let peers: Vec<String> = addresses.iter().map(ToString::to_string).collect();
    member.set_peers(&peers).expect("valid peers");
}

/// Starts members that are peers of each other and have clocks with different errors.
pub(crate) fn flock(count: u64, listen: SocketAddr) -> Vec<(Member, Skewed)> {
    let members: Vec<(Member, Skewed)> = (0..count)
        .map(|at| {
            let base = skewed(at as i64 * 40 - 60, at as f64 * 20.0 - 30.0);
            (start(MemberConfig { listen: Some(listen), ..config(at + 1, &base) }), base)
        })
        .collect();
    let addresses: Vec<SocketAddr> = members.iter().map(|(member, _)| address(member)).collect();
    for (member, _) in &members {
        set_peers(member, &addresses);
    }
    members
}

/// Waits until a transition leads to this state.
pub(crate) fn reach(member: &Member, state: State) -> Transition {
    let (mut seen, deadline) = (0, Instant::now() + TIMEOUT);
    loop {
        let found = member.wait_state(seen, deadline.saturating_duration_since(Instant::now()));
        if let Some(last) = found.last().filter(|last| last.state == state) {
            return last.clone();
        }
        seen = found.last().map_or(seen, |last| last.serial);
        let report = member.report();
        assert!(Instant::now() < deadline, "no {state:?} in {TIMEOUT:?}: {report:#?}");
    }
}

/// Waits until a report has a property. It polls, because most properties have no transition.
pub(crate) fn until(member: &Member, what: &str, holds: impl Fn(&MemberReport) -> bool) -> MemberReport {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let report = member.report();
        if holds(&report) {
            return report;
        }
        assert!(Instant::now() < deadline, "not {what} in {TIMEOUT:?}: {report:#?}");
        // A pause, which a transition may shorten.
        let _ = member.wait_state(u64::MAX - 1, Duration::from_millis(5));
    }
}

/// The skew of the members' clocks, nanoseconds, measured against the machine's oscillator, which all of them share.
pub(crate) fn spread_ns(members: &[(Member, Skewed)]) -> i64 {
    skew_ns(members, |(member, base)| member.steering().guidance().discipline.at(base.raw_ns()))
}

/// The skew of any clocks, nanoseconds. A pause of this thread does not count.
pub(crate) fn skew_ns<T>(clocks: &[T], read: impl Fn(&T) -> i64) -> i64 {
    let shown: Vec<i64> = clocks.iter().map(|clock| lead_ns(|| read(clock), || OsSource.raw_ns() as i64)).collect();
    shown.iter().max().expect("clocks") - shown.iter().min().expect("clocks")
}

/// How far a clock is ahead of another one, nanoseconds. The fastest of some readings counts, because others may contain a pause.
pub(crate) fn lead_ns(clock: impl Fn() -> i64, other: impl Fn() -> i64) -> i64 {
    let read = |_| {
        let (before, shown, after) = (other(), clock(), other());
        (after - before, shown - before.midpoint(after))
    };
    (0..10).map(read).min().expect("readings").1
}

/// A socket of no member.
pub(crate) fn stranger() -> UdpSocket {
    let socket = UdpSocket::bind(loopback()).expect("a port");
    socket.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
    socket
}
