//! The rules, with a monotonic clock that the tests move.

use super::*;

const SECOND: i64 = 1_000_000;
const MINUTE: i64 = 60 * SECOND;
const HOUR: i64 = 60 * MINUTE;
const YEAR: i64 = 365 * 24 * HOUR;
/// The lead of a right clock.
const RIGHT: i64 = 56 * YEAR;

#[derive(Default)]
struct Host {
    lead_us: AtomicI64,
    watch: Watch,
    now_us: u64,
}

impl Host {
    /// A host whose page has the right time.
    fn new() -> Self {
        let host = Self { now_us: HOUR as u64, ..Self::default() };
        host.time().adopt(host.clock(0));
        host
    }

    fn time(&self) -> PageTime<'_> {
        PageTime { lead_us: &self.lead_us, watch: &self.watch, namespace_s: 0 }
    }

    fn clock(&self, ahead_us: i64) -> Sample {
        Sample { at_us: self.now_us, lead_us: RIGHT + ahead_us }
    }

    /// After this time, a clock reads an OS clock that is so far ahead.
    fn read(&mut self, later_us: i64, ahead_us: i64, support: Support) -> Verdict {
        self.now_us += later_us as u64;
        self.time().compare(self.clock(ahead_us), Purpose::Reading, || support)
    }

    fn page_ahead_us(&self) -> i64 {
        self.time().lead_us().expect("it is known") - RIGHT
    }
}

/// A mistake of less than a minute leaves no trace, in either direction, and however often it is repeated.
#[test]
fn a_short_mistake_does_not_move_the_time() {
    for (ahead_us, verdict) in [
        (2 * SECOND, Verdict::Held),
        (10 * SECOND, Verdict::Held),
        (30 * MINUTE, Verdict::Held),
        (25 * YEAR, Verdict::Unconfirmed),
        (-30 * MINUTE, Verdict::SetBack),
        (-25 * YEAR, Verdict::SetBack),
    ] {
        let mut host = Host::new();
        for _ in 0..3 {
            for _ in 0..60 {
                assert_eq!(host.read(SECOND, ahead_us, Support::None), verdict);
            }
            assert_eq!((host.read(SECOND, 0, Support::None), host.page_ahead_us()), (Verdict::OsClock, 0));
        }
    }
}

/// A step of up to an hour is followed after a minute. Another step begins the minute again.
#[test]
fn a_step_that_lasts_is_followed() {
    let mut host = Host::new();
    assert_eq!(host.read(SECOND, 10 * SECOND, Support::None), Verdict::Held);
    assert_eq!(host.read(MINUTE - 1, HOUR, Support::None), Verdict::Held);
    assert_eq!(host.read(MINUTE - 1, HOUR, Support::None), Verdict::Held);
    assert_eq!((host.read(1, HOUR, Support::None), host.page_ahead_us()), (Verdict::OsClock, HOUR));
    assert_eq!(host.read(SECOND, 0, Support::None), Verdict::SetBack);
    assert_eq!((host.read(MINUTE, 0, Support::None), host.page_ahead_us()), (Verdict::OsClock, 0));
}

/// Small steps, steps of a time service and steps of a test are followed at once. Beyond an hour, only the time service counts.
#[test]
fn some_steps_are_followed_at_once() {
    for (ahead_us, support) in [(SECOND / 4, Support::None), (HOUR, Support::Simulated), (YEAR, Support::TimeService)] {
        let mut host = Host::new();
        assert_eq!((host.read(SECOND, ahead_us, support), host.page_ahead_us()), (Verdict::OsClock, ahead_us));
    }
    let mut host = Host::new();
    for support in [Support::None, Support::Simulated] {
        assert_eq!(host.read(YEAR, HOUR + 1, support), Verdict::Unconfirmed);
    }
}

/// A job that runs every night follows each step. One that runs every five minutes follows it in its second run.
#[test]
fn rare_jobs_follow_steps() {
    let mut host = Host::new();
    for night in 1..5 {
        assert_eq!(host.read(24 * HOUR, night * 2 * SECOND, Support::None), Verdict::OsClock);
    }
    assert_eq!(host.read(5 * MINUTE, MINUTE, Support::None), Verdict::Held);
    assert_eq!(host.read(5 * MINUTE, MINUTE, Support::None), Verdict::OsClock);
}

/// A process that reads no time counts the minute, but does not move the page's time forward.
#[test]
fn watching_does_not_move_the_time_forward() {
    let mut host = Host::new();
    for verdict in [Verdict::Held, Verdict::OsClock, Verdict::OsClock] {
        assert_eq!(host.time().compare(host.clock(HOUR), Purpose::Watching, || Support::None), verdict);
        assert_eq!(host.page_ahead_us(), 0);
        host.now_us += MINUTE as u64;
    }
    assert_eq!((host.read(0, HOUR, Support::None), host.page_ahead_us()), (Verdict::OsClock, HOUR));
}

/// The flock's time stays, however long the member is away and however wrong the OS clock is, until the OS clock agrees with it.
#[test]
fn the_time_of_the_flock_is_kept() {
    for wrong_us in [SECOND, 10 * MINUTE, 25 * YEAR].into_iter().flat_map(|us| [us, -us]) {
        let mut host = Host::new();
        host.time().adopt_flock(host.clock(0));
        for later_us in [SECOND, 2 * MINUTE, 2 * HOUR, YEAR] {
            assert_eq!((host.read(later_us, wrong_us, Support::None), host.page_ahead_us()), (Verdict::FlockKept, 0));
        }
        assert_eq!(host.read(SECOND, 0, Support::None), Verdict::OsClock);
        assert_eq!(host.read(SECOND, MINUTE, Support::None), Verdict::Held, "the flock is forgotten");
    }
}

/// A time service ends the flock's time once the member has been away for an hour.
#[test]
fn a_time_service_replaces_a_member_that_is_gone() {
    let mut host = Host::new();
    host.time().adopt_flock(host.clock(-2 * MINUTE));
    assert_eq!(host.read(HOUR - 1, 0, Support::TimeService), Verdict::FlockKept);
    assert_eq!((host.read(1, 0, Support::TimeService), host.page_ahead_us()), (Verdict::OsClock, 0));
}

/// Neither a flipped bit nor another time namespace lets clocks show a time that is ahead of both the flock and the OS clock.
#[test]
fn a_false_time_of_the_flock_is_not_followed() {
    let mut host = Host::new();
    for bit in (20..63).filter(|bit| RIGHT >> bit & 1 == 0) {
        host.time().adopt_flock(host.clock(0));
        host.lead_us.fetch_xor(1 << bit, Ordering::Relaxed);
        assert_eq!(host.read(SECOND, 0, Support::None), Verdict::SetBack);
    }
    host.time().adopt_flock(host.clock(0));
    let shifted = PageTime { namespace_s: 600, ..host.time() };
    assert_eq!(shifted.compare(host.clock(-10 * MINUTE), Purpose::Reading, || Support::None), Verdict::SetBack);
}
