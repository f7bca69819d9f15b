//! The flock's time on a host page: clocks follow the publisher, and survive its end, its replacement and damaged memory.

use std::fs;
use std::mem;
use std::path::Path;
use std::process;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use crate::flocks::{Skewed, TIMEOUT, address, config, flock, loopback, plain_config, reach, set_peers, skewed};
use crate::host_page_world::{Directory, memories, overwrite_memory};
use flocktime_core::{
    BoundSource, Clock, Config, Discipline, Guidance, ManualSource, OsSource, SourceFailed, SteeredSource, TimeSource,
    Timestamp,
};
use flocktime_flock::Settings;
use flocktime_flock::correction::State;
use flocktime_os::flock::{Member, MemberConfig};
use flocktime_os::host_page::{
    Fault, Following, HostPage, OnExpiry, PageConfig, PageState, PageSteering, PublisherRole, Replaced,
};
use flocktime_os::random::fresh_node;

/// The base of the clocks, which they show while they follow no flock. It stands still.
const BASE_NS: i64 = 1_795_399_074_000_000_000;
const SECOND_NS: i64 = 1_000_000_000;
/// For tests in which five rounds have to pass.
const ROUND_NS: u64 = 10_000_000;
/// For tests in which no round may pass, however slow the machine is.
const LONG_ROUND_NS: u64 = 3_600 * SECOND_NS as u64;
/// Where the steering records lie in the shared memory.
const STEERING: std::ops::Range<usize> = 256..512;

fn open(path: &Path) -> Arc<HostPage> {
    let os_clock = || Some((BASE_NS / 1000) as u64);
    let config = PageConfig { os_clock: Some(Box::new(os_clock)), ..PageConfig::default() };
    HostPage::open(path, config).expect("it is opened")
}

fn take(page: &Arc<HostPage>, round_ns: u64) -> PublisherRole {
    PublisherRole::take(page, round_ns, || false).expect("no other member publishes")
}

/// Tries to take the role while a member publishes.
fn refused(page: &Arc<HostPage>) -> Fault {
    let begun = Instant::now();
    PublisherRole::take(page, LONG_ROUND_NS, || begun.elapsed() > TIMEOUT).err().expect("the role is taken")
}

fn source(page: &HostPage) -> SteeredSource<ManualSource, PageSteering> {
    SteeredSource::new(ManualSource::new(BASE_NS / 1000).expect("a time"), Arc::clone(page.steering()))
}

/// Guidance of a flock whose time is ahead of the base.
fn ahead(by_ns: i64) -> Guidance {
    let discipline = Discipline { h0_ns: OsSource.raw_ns(), l0_ns: BASE_NS + by_ns, ..Discipline::default() };
    let base = Guidance { discipline, in_force: true, limit_us: Some(7_000), ..Guidance::default() };
    Guidance { error_ns: Some(42_000), ..base }
}

/// Whether a source follows this line.
fn shows(source: &impl TimeSource, line: &Discipline) -> bool {
    let (before, wall_ns, after) = (OsSource.raw_ns(), source.wall_ns().expect("a time"), OsSource.raw_ns());
    (line.at(before)..=line.at(after)).contains(&wall_ns)
}

/// Whether a source shows the time of this line by another monotonic clock, which a time service may slew.
fn is_near(source: &impl TimeSource, line: &Discipline) -> bool {
    const SLEWED_NS: i64 = SECOND_NS / 10;
    let (before, wall_ns, after) = (OsSource.raw_ns(), source.wall_ns().expect("a time"), OsSource.raw_ns());
    (line.at(before) - SLEWED_NS..=line.at(after) + SLEWED_NS).contains(&wall_ns)
}

/// All clocks of the page follow the published line and its drift limit. After the publisher has left, they continue along
/// the line, without its error bound and drift limit.
#[test]
fn clocks_follow_the_member() {
    let directory = Directory::new();
    let (page, other) = (open(&directory.path().join("page")), open(&directory.path().join("page")));
    let source = source(&other);
    assert_eq!((other.status().following, source.wall_ns()), (Following::NoMember, Ok(BASE_NS)));
    let mut role = take(&page, LONG_ROUND_NS);
    assert_eq!((other.status().following, source.wall_ns()), (Following::Waiting, Ok(BASE_NS)));
    let begun = Instant::now();
    let guidance = ahead(SECOND_NS);
    role.publish(&guidance, State::Synchronised).expect("it has the role");
    assert!(shows(&source, &guidance.discipline));
    assert_eq!(
        [source.max_drift_us(Some(500_000)), source.max_drift_us(Some(5)), source.max_drift_us(None)],
        [Some(7_000), Some(5), None]
    );
    let status = other.status();
    assert_eq!((status.following, status.publisher), (Following::Synchronised, Some(process::id())));
    let most_ns = begun.elapsed().as_nanos() as u64 * 11 / 10 + 1_000_000; // by another counter
    let grown = 42_000..=42_000 + most_ns / 5_000;
    assert!(status.error_ns.is_some_and(|ns| grown.contains(&ns)), "the bound grows by 200 ppm: {status:?}, {grown:?}");
    assert!(status.guidance_age_ns.is_some_and(|ns| ns <= most_ns));
    let reading = source.bounded_reading().expect("a reading");
    assert!(reading.bound.is_some_and(|bound| bound.source == BoundSource::Flock && bound.error_ns >= 42_000));
    drop(role);
    assert_eq!(other.status().following, Following::Detached);
    assert!(shows(&source, &guidance.discipline));
    assert_eq!((source.bounded_reading().map(|reading| reading.bound), other.status().error_ns), (Ok(None), None));
    assert_eq!(source.max_drift_us(Some(500_000)), Some(500_000));
}

/// Clocks read a time before 1970 as zero. That reading is not ahead of the flock, so the page extends the lease.
#[test]
fn a_line_before_1970_blocks_no_clock() {
    let directory = Directory::new();
    let page = open(&directory.path().join("page"));
    let mut role = take(&page, LONG_ROUND_NS);
    role.publish(&ahead(-2 * BASE_NS), State::Synchronised).expect("it has the role");
    let state = Arc::new(PageState::new(Arc::clone(&page), OnExpiry::Extend, || false));
    let clock = Clock::sharing(state, source(&page), Config::new(fresh_node));
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || sender.send(clock.advance_epoch("a new epoch is beyond every lease", true)));
    let issued = receiver.recv_timeout(TIMEOUT).expect("the call returns").expect("a timestamp");
    assert_eq!((issued.epoch(), issued.physical_us()), (1, 0));
}

/// Without a line, clocks refuse for as long as a member says so.
#[test]
fn clocks_refuse_until_the_member_leaves() {
    let directory = Directory::new();
    let page = open(&directory.path().join("page"));
    let source = source(&page);
    let refusing = Guidance { refuse: true, ..Guidance::default() };
    let mut role = take(&page, LONG_ROUND_NS);
    role.publish(&refusing, State::Joining).expect("it has the role");
    assert_eq!(source.wall_ns(), Err(SourceFailed::NotReady), "the member was told to refuse");
    drop(role);
    assert_eq!(source.wall_ns(), Ok(BASE_NS));
}

/// While a member publishes, a second one is refused. The error names the process of the first.
#[test]
fn a_second_member_is_refused() {
    let directory = Directory::new();
    let page = open(&directory.path().join("page"));
    let mut role = take(&page, LONG_ROUND_NS);
    let done = AtomicBool::new(false);
    thread::scope(|scope| {
        scope.spawn(|| {
            let begun = Instant::now();
            while !done.load(Ordering::Relaxed) && begun.elapsed() < TIMEOUT {
                role.publish(&ahead(0), State::Synchronised).expect("it has the role");
                thread::yield_now();
            }
        });
        let error = refused(&page);
        done.store(true, Ordering::Relaxed);
        assert!(matches!(error, Fault::Taken { holder } if holder == process::id()), "{error:?}");
    });
}

/// The wait for the role can be interrupted.
#[test]
fn waiting_for_the_role_can_be_interrupted() {
    let directory = Directory::new();
    let page = open(&directory.path().join("page"));
    let _role = take(&page, LONG_ROUND_NS);
    let error = PublisherRole::take(&page, ROUND_NS, || true).err().expect("interrupted");
    assert!(matches!(error, Fault::Os { .. }), "{error:?}");
}

/// After a publisher was killed, clocks continue along its line. Another member takes the role after five rounds, and the line
/// stays valid until that member's flock has synchronised.
#[test]
fn a_killed_member_is_replaced() {
    let directory = Directory::new();
    let page = open(&directory.path().join("page"));
    let source = source(&page);
    let mut killed = take(&page, ROUND_NS);
    let line = ahead(SECOND_NS);
    let begun = Instant::now();
    killed.publish(&line, State::Synchronised).expect("it has the role");
    mem::forget(killed); // it does not announce that it leaves
    let mut heir = take(&page, ROUND_NS);
    assert!(begun.elapsed() >= Duration::from_nanos(4 * ROUND_NS), "it is given time to publish");
    assert_eq!(page.status().following, Following::Stale);
    assert!(shows(&source, &line.discipline));
    heir.publish(&Guidance::default(), State::Joining).expect("it has the role");
    assert!(shows(&source, &line.discipline), "its own flock has not synchronised yet");
    assert_eq!(source.max_drift_us(Some(500_000)), Some(7_000));
    let own = ahead(2 * SECOND_NS);
    let begun = Instant::now();
    loop {
        heir.publish(&own, State::Synchronised).expect("it has the role");
        if page.status().following == Following::Synchronised {
            break;
        }
        assert!(begun.elapsed() < TIMEOUT, "{:?}", page.status()); // five rounds had passed since, each time
    }
    assert!(shows(&source, &own.discipline));
    heir.publish(&Guidance::default(), State::Joining).expect("it has the role");
    assert_eq!(page.status().following, Following::PageTime, "the inherited line has ended");
    assert!(is_near(&source, &own.discipline));
}

/// A publisher that continues after a long stop finds that it was replaced. It never publishes again, and clocks do not notice
/// it.
#[test]
fn a_stopped_member_notices_that_it_was_replaced() {
    let directory = Directory::new();
    let page = open(&directory.path().join("page"));
    let source = source(&page);
    let mut stopped = take(&page, ROUND_NS);
    stopped.publish(&ahead(SECOND_NS), State::Synchronised).expect("it has the role");
    let mut heir = take(&page, ROUND_NS);
    let line = ahead(3 * SECOND_NS);
    heir.publish(&line, State::Synchronised).expect("it has the role");
    for _ in 0..2 {
        let refused = stopped.publish(&ahead(-SECOND_NS), State::Synchronised);
        assert_eq!(refused, Err(Replaced { by: process::id() }));
        assert!(shows(&source, &line.discipline));
    }
    drop(stopped);
    assert!(shows(&source, &line.discipline), "it does not announce the end of another member");
    heir.publish(&line, State::Synchronised).expect("it still has the role");
}

/// If a bit of the steering records has changed, clocks show one of the published lines or their base, and the damage is counted.
/// The next round repairs it.
#[test]
fn flipped_bits_do_not_move_clocks() {
    let directory = Directory::new();
    let path = directory.path().join("page");
    let page = open(&path);
    let source = source(&page);
    let mut role = take(&page, LONG_ROUND_NS);
    let memory = memories(&path).remove(0);
    let (mut shown, mut fell_back) = (0, 0);
    for at in STEERING {
        for bit in 0..8 {
            let lines = [ahead(SECOND_NS), ahead(2 * SECOND_NS)];
            for line in &lines {
                role.publish(line, State::Synchronised).expect("it has the role");
            }
            assert!(shows(&source, &lines[1].discipline), "the publications have repaired the records");
            let byte = fs::read(&memory).expect("the memory")[at];
            overwrite_memory(&path, at, &[byte ^ 1 << bit]);
            let before = page.status().damaged_steering;
            if source.wall_ns() == Ok(BASE_NS) {
                fell_back += 1;
                assert!(page.status().damaged_steering > before, "{at}");
            } else {
                shown += 1;
                assert!(lines.iter().any(|line| shows(&source, &line.discipline)), "byte {at}, bit {bit}");
            }
            overwrite_memory(&path, at, &[byte]);
        }
    }
    let bits = 8 * STEERING.len();
    assert!(shown > bits / 2 && shown + fell_back == bits, "{shown} of {bits}");
    assert!(page.status().damaged_steering >= 8 * 15 * 8, "each word of the current record");
}

/// If both steering records are damaged, clocks continue with the page's time, which came from the flock.
#[test]
fn without_a_valid_record_clocks_keep_the_time() {
    let directory = Directory::new();
    let path = directory.path().join("page");
    let page = open(&path);
    let mut role = take(&page, LONG_ROUND_NS);
    let line = ahead(SECOND_NS);
    role.publish(&line, State::Synchronised).expect("it has the role");
    overwrite_memory(&path, STEERING.start + 8, &[0x5a; 240]);
    assert_eq!(page.status().following, Following::PageTime);
    assert!(is_near(&source(&page), &line.discipline));
    assert!(page.status().damaged_steering > 0);
}

/// Timestamps never go back, whatever happens to the publisher: lines ahead and behind, ends, takeovers and damage.
#[test]
fn no_timestamp_goes_back() {
    let directory = Directory::new();
    let path = directory.path().join("page");
    let page = open(&path);
    let done = AtomicBool::new(false);
    let issue = || {
        let page = open(&path);
        let place = Arc::new(PageState::new(Arc::clone(&page), OnExpiry::Block, || false));
        let clock = Clock::sharing(place, source(&page), Config::new(fresh_node));
        let (mut last, mut count) = (Timestamp::MIN, 0_u64);
        let begun = Instant::now();
        while (!done.load(Ordering::Relaxed) || count < 1000) && begun.elapsed() < TIMEOUT {
            let ts = clock.now().expect("a timestamp");
            assert!(ts > last, "{ts} after {last}");
            (last, count) = (ts, count + 1);
        }
        // On a busy machine, this thread may have missed all lines. The last one is still followed.
        let ts = clock.now().expect("a timestamp");
        assert!(ts > last, "{ts} after {last}");
        ts
    };
    let latest = thread::scope(|scope| {
        let threads = [scope.spawn(issue), scope.spawn(issue)];
        for round in 0..30 {
            let mut role = take(&page, 1_000_000);
            for by_ns in [SECOND_NS, -SECOND_NS, 10 * SECOND_NS] {
                role.publish(&ahead(by_ns), State::Synchronised).expect("it has the role");
                thread::yield_now();
            }
            if round % 3 == 0 {
                overwrite_memory(&path, STEERING.start, &[round as u8; 300]);
            }
            if round % 2 == 0 { drop(role) } else { mem::forget(role) }
        }
        done.store(true, Ordering::Relaxed);
        threads.map(|thread| thread.join().expect("it ran")).into_iter().max().expect("two")
    });
    let lead_us = latest.physical_us() as i64 - BASE_NS / 1000;
    assert!((9_900_000..20_000_000).contains(&lead_us), "the flock's time was followed: {lead_us}");
}

/// A member with a skewed oscillator publishes its line for the operating system's counter. Clocks of the page show it to within
/// microseconds until the member stops.
#[test]
fn a_member_publishes_its_line() {
    let directory = Directory::new();
    let page = open(&directory.path().join("page"));
    let source = source(&page);
    let mut all: Vec<(Member, Skewed)> = Vec::new();
    for at in 0..4_u64 {
        let base = skewed(at as i64 * 40 - 60, at as f64 * 40.0 - 60.0);
        let own = MemberConfig { listen: Some(loopback()), ..config(at + 1, &base) };
        let role = (at == 0).then(|| take(&page, LONG_ROUND_NS));
        all.push((Member::start(own, role).expect("it starts"), base));
    }
    let addresses: Vec<_> = all.iter().map(|(member, _)| address(member)).collect();
    for (member, _) in &all {
        set_peers(member, &addresses);
    }
    reach(&all[0].0, State::Synchronised);
    let (member, base) = &all[0];
    let error_ns_at = |_| {
        let line = member.steering().guidance().discipline;
        let (h_ns, wall_ns, again_ns) = (base.raw_ns(), source.wall_ns().expect("a time"), base.raw_ns());
        if wall_ns < line.at(h_ns) { wall_ns - line.at(h_ns) } else { (wall_ns - line.at(again_ns)).max(0) }
    };
    let mut apart: Vec<i64> = (0..1000).map(error_ns_at).map(i64::abs).collect();
    apart.sort_unstable();
    assert!(apart[500] < 2_000, "half of them: {} ns, most {} ns", apart[500], apart[999]);
    assert_eq!(page.status().following, Following::Synchronised);
    let error = refused(&page);
    assert!(matches!(error, Fault::Taken { .. }), "{error:?}");
    member.stop();
    assert_eq!(page.status().following, Following::Detached);
}

/// A member that leaves hands its line to its successor at once, whatever the OS clock shows. If the successor refuses timestamps until
/// it is synchronised, that does not apply to this line.
#[test]
fn a_restart_keeps_the_line() {
    for by_ns in [2 * SECOND_NS, 600 * SECOND_NS, 800_000_000 * SECOND_NS].into_iter().flat_map(|ns| [ns, -ns]) {
        let directory = Directory::new();
        let page = open(&directory.path().join("page"));
        let (source, line) = (source(&page), ahead(by_ns));
        take(&page, LONG_ROUND_NS).publish(&line, State::Synchronised).expect("it has the role");
        assert!(shows(&source, &line.discipline));
        for refuse in [false, true] {
            let mut heir = take(&page, LONG_ROUND_NS);
            heir.publish(&Guidance { refuse, ..Guidance::default() }, State::Joining).expect("it has the role");
            assert!(shows(&source, &line.discipline));
        }
    }
}

/// The page's time follows a step of the flock in both directions, although no clock is read meanwhile. A process that starts after the
/// line has ended continues there.
#[test]
fn the_page_remembers_a_step_of_the_flock() {
    for step_ns in [3 * 3_600 * SECOND_NS, -3 * 3_600 * SECOND_NS] {
        let directory = Directory::new();
        let path = directory.path().join("page");
        let mut role = take(&open(&path), LONG_ROUND_NS);
        let stepped = ahead(600 * SECOND_NS + step_ns);
        for guidance in [ahead(600 * SECOND_NS), stepped, Guidance::default()] {
            role.publish(&guidance, State::Synchronised).expect("it has the role");
        }
        drop(role);
        let page = open(&path);
        assert_eq!(page.status().following, Following::PageTime);
        assert!(is_near(&source(&page), &stepped.discipline));
    }
}

/// Timestamps follow a step of the flock at once: forward, and backward with a new epoch.
#[test]
fn timestamps_follow_a_step_of_the_flock() {
    let directory = Directory::new();
    let page = open(&directory.path().join("page"));
    let place = Arc::new(PageState::new(Arc::clone(&page), OnExpiry::Extend, || false));
    let clock = Clock::sharing(place, source(&page), Config::new(fresh_node));
    let mut role = take(&page, LONG_ROUND_NS);
    for (minutes, is_back) in [(0, false), (30, false), (210, false), (-180, true)] {
        let line = ahead(minutes * 60 * SECOND_NS);
        role.publish(&line, State::Synchronised).expect("it has the role");
        let ts = if is_back { clock.advance_epoch("step", true) } else { clock.now() }.expect("a timestamp");
        let shown_ns = ts.physical_us() as i64 * 1000;
        assert!((line.discipline.l0_ns..=line.discipline.at(OsSource.raw_ns())).contains(&shown_ns), "{minutes}");
    }
}

/// The OS clock with slow readings of its oscillator, so that other threads see more of what a member does.
struct SlowSource;

impl TimeSource for SlowSource {
    fn wall_ns(&self) -> Result<i64, SourceFailed> {
        OsSource.wall_ns()
    }

    fn monotonic_ns(&self) -> u64 {
        (0..2_000).for_each(|_| std::hint::spin_loop());
        OsSource.monotonic_ns()
    }
}

/// Once a report says that a member is synchronised, its clocks follow the flock. `Flock.ready` relies on that.
#[test]
fn clocks_follow_before_the_report_says_so() {
    let directory = Directory::new();
    let page = open(&directory.path().join("page"));
    let others = flock(3, loopback());
    let own = MemberConfig { base: Some(Arc::new(SlowSource)), ..config(4, &skewed(0, 0.0)) };
    let member = Member::start(own, Some(take(&page, LONG_ROUND_NS))).expect("it starts");
    set_peers(&member, &others.iter().map(|(other, _)| address(other)).collect::<Vec<_>>());
    let deadline = Instant::now() + TIMEOUT;
    while member.report().flock.is_none_or(|flock| flock.state != State::Synchronised) {
        assert!(Instant::now() < deadline, "it does not synchronise");
    }
    assert_eq!(page.status().following, Following::Synchronised, "the report came first");
    assert!(member.steering().guidance().in_force);
}

/// A member that cannot start gives the role back. One that has started without a flock leaves the clocks waiting.
#[test]
fn a_member_that_cannot_start_gives_the_role_back() {
    let directory = Directory::new();
    let page = open(&directory.path().join("page"));
    let role = take(&page, LONG_ROUND_NS);
    let taken = std::net::UdpSocket::bind(loopback()).expect("a port");
    let wrong = MemberConfig { listen: taken.local_addr().ok(), ..plain_config(Settings::new(1, 2, 3)) };
    assert!(Member::start(wrong, Some(role)).is_err());
    assert_eq!(page.status().following, Following::Detached);
    let role = take(&page, LONG_ROUND_NS);
    let member = Member::start(plain_config(Settings::new(1, 2, 3)), Some(role)).expect("it starts");
    assert_eq!(page.status().following, Following::Waiting);
    assert_eq!(member.report().io.replaced_by, None);
}

/// A drift limit that was raised for a step stays while the member restarts, and ends when its successor has synchronised.
#[test]
fn a_raised_limit_outlasts_a_restart() {
    let directory = Directory::new();
    let page = open(&directory.path().join("page"));
    let source = source(&page);
    let limit_us = || source.wall_ns().map(|_| source.max_drift_us(Some(500_000))).unwrap();
    let raised = Guidance { limit_us: Some(8_500_000), raises_limit: true, ..ahead(0) };
    take(&page, LONG_ROUND_NS).publish(&raised, State::Synchronised).unwrap();
    assert_eq!(limit_us(), Some(8_500_000));
    let mut successor = take(&page, LONG_ROUND_NS);
    assert_eq!(limit_us(), Some(8_500_000));
    successor.publish(&ahead(0), State::Synchronised).unwrap();
    assert_eq!(limit_us(), Some(7_000));
}
