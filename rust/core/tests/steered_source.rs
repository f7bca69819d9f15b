//! A source that follows the guidance of a flock member, and clocks on it.

use std::sync::{Arc, Barrier, Mutex, MutexGuard, PoisonError};
use std::thread;

use flocktime_core::merge::Policies;
use flocktime_core::{
    BeforeSleep, BoundedReading, Clock, ClockError, Config, Discipline, Guidance, ManualSource, OsSource, SourceFailed,
    SteeredSource, Steering, TimeSource, Timestamp, fork,
};

const BASE_US: i64 = 1_800_000_000_000_000;
const FLOCK_NS: i64 = 1_900_000_000_000_000_000;

/// The fork generation belongs to the whole process, so tests that raise it or depend on it run one at a time.
fn one_at_a_time() -> MutexGuard<'static, ()> {
    static LOCK: Mutex<()> = Mutex::new(());
    LOCK.lock().unwrap_or_else(PoisonError::into_inner)
}

fn steered() -> (ManualSource, Arc<Steering>, SteeredSource<ManualSource>) {
    let base = ManualSource::new(BASE_US).unwrap();
    let steering = Arc::new(Steering::default());
    (base.clone(), Arc::clone(&steering), SteeredSource::new(base, steering))
}

fn flock(s: f64) -> Guidance {
    let discipline = Discipline { h0_ns: 0, l0_ns: FLOCK_NS, s, slew_ns: 2_000_000_000, ..Discipline::default() };
    Guidance { discipline, in_force: true, ..Guidance::default() }
}

/// Published guidance is read back unchanged.
#[test]
fn guidance_is_read_as_published() {
    let steering = Steering::default();
    assert_eq!(steering.guidance(), Guidance::default());
    for limit_us in [None, Some(0), Some(5_000)] {
        for (in_force, refuse) in [(false, false), (false, true), (true, false), (true, true)] {
            let discipline = Discipline { h0_ns: 1, l0_ns: -2, y: 3e-4, s: -0.05, u: 6e-6, slew_ns: 7 };
            let (error_ns, holdover) = (limit_us.map(|limit_us| 3 * limit_us), refuse);
            let raises_limit = in_force && limit_us.is_some();
            let before_sleep = limit_us.map(|us| BeforeSleep::new(us << 40, if refuse { i64::MAX } else { 0 }));
            let guidance =
                Guidance { discipline, in_force, limit_us, raises_limit, refuse, error_ns, holdover, before_sleep };
            assert!(steering.publish(&guidance));
            assert_eq!(steering.guidance(), guidance);
        }
    }
}

/// The source follows the flock while guidance is in force, and its base before and after that.
#[test]
fn it_follows_guidance_in_force() {
    let _lock = one_at_a_time();
    let (base, steering, source) = steered();
    assert_eq!(source.wall_ns(), base.wall_ns());
    assert!(steering.publish(&Guidance { in_force: false, ..flock(0.05) }));
    assert_eq!(source.wall_ns(), base.wall_ns());
    assert!(steering.publish(&flock(0.05)));
    assert_eq!(source.wall_ns(), Ok(FLOCK_NS));
    base.advance(3_000_000).unwrap();
    assert_eq!(source.wall_ns(), Ok(FLOCK_NS + 3_100_000_000), "two seconds of 5 %, one without");
    base.set(0).unwrap();
    assert_eq!(source.wall_ns(), Ok(FLOCK_NS + 3_100_000_000), "the wall time of the base has no influence");
    assert!(steering.publish(&Guidance::default()));
    assert_eq!(source.wall_ns(), base.wall_ns());
}

/// If the guidance says so, each call that needs the time fails with `NotReady` until the flock is in force.
#[test]
fn clocks_can_refuse_until_the_flock_is_ready() {
    let _lock = one_at_a_time();
    let (_, steering, source) = steered();
    assert!(steering.publish(&Guidance { refuse: true, ..Guidance::default() }));
    assert_eq!(source.wall_ns(), Err(SourceFailed::NotReady));
    let clock = Clock::new(source, Config::new(|| 1));
    let remote = Timestamp::new(1, 0, 2, 0).unwrap();
    assert_eq!(clock.now(), Err(ClockError::Source(SourceFailed::NotReady)));
    assert_eq!(clock.now_many(3).map(|_| ()), Err(ClockError::Source(SourceFailed::NotReady)));
    assert_eq!(clock.update(remote, None, false), Err(ClockError::Source(SourceFailed::NotReady)));
    assert_eq!(clock.reset("test"), Err(ClockError::Source(SourceFailed::NotReady)));
    assert_eq!(clock.offset_of(remote), Err(ClockError::Source(SourceFailed::NotReady)));
    assert_eq!((clock.last(), clock.stats().resets), (None, 0), "nothing has changed");
    assert!(steering.publish(&Guidance { refuse: true, ..flock(0.0) }));
    assert_eq!(clock.now().map(Timestamp::physical_us), Ok(FLOCK_NS as u64 / 1000));
}

/// The smaller of the drift limits of clock and flock applies to all merges and is reported. A clock without a limit stays without
/// one.
#[test]
fn the_flock_lowers_the_drift_limit() {
    let _lock = one_at_a_time();
    let (base, steering, source) = steered();
    let clock = Clock::new(SteeredSource::new(base, Arc::clone(&steering)), Config::new(|| 1));
    let policies = Policies { max_drift_us: None, ..Policies::default() };
    let boundless = Clock::new(source, Config { policies, ..Config::new(|| 2) });
    for (limit_us, in_force) in [(None, 500_000), (Some(5_000), 5_000), (Some(0), 0), (Some(900_000), 500_000)] {
        assert!(steering.publish(&Guidance { limit_us, ..flock(0.0) }));
        let ahead = |us: u64| Timestamp::new(FLOCK_NS as u64 / 1000 + us, 0, 9, 0).unwrap();
        let refused = |result| match result {
            Err(ClockError::Drift { offset_us, limit_us, .. }) => (offset_us, limit_us),
            other => panic!("{other:?}"),
        };
        let beyond = ahead(in_force + 1);
        let expected = (in_force as i64 + 1, in_force as i64);
        assert_eq!(refused(clock.update(beyond, None, false)), expected);
        assert_eq!(refused(clock.update_many(&[ahead(0), beyond], None, false)), expected);
        assert!(clock.update(ahead(in_force), None, false).is_ok(), "the limit is inclusive");
        assert!(boundless.update(ahead(10_000_000), None, false).is_ok());
    }
}

/// A synchronised source in a forked child. Its OS clock is `ahead_us` ahead of the flock, whose time is `BASE_US`.
fn forked(ahead_us: i64, limit_us: Option<u64>) -> (ManualSource, SteeredSource<ManualSource>) {
    let base = ManualSource::new(BASE_US + ahead_us).unwrap();
    let steering = Arc::new(Steering::new(500_000));
    let discipline = Discipline { h0_ns: base.raw_ns(), l0_ns: BASE_US * 1000, ..Discipline::default() };
    assert!(steering.publish(&Guidance { discipline, limit_us, refuse: true, ..flock(0.0) }));
    fork::entered_child();
    (base.clone(), SteeredSource::new(base, steering))
}

/// A forked child follows an OS clock within the drift limit that was in force, and otherwise keeps the flock's time.
#[test]
fn a_forked_child_follows_only_a_right_os_clock() {
    let _lock = one_at_a_time();
    for (limit_us, in_force) in [(None, 500_000), (Some(100_000), 100_000), (Some(9_000_000), 500_000)] {
        for sign in [1, -1] {
            let (base, source) = forked(sign * in_force, limit_us);
            assert_eq!(source.wall_ns(), base.wall_ns());
            let (_, source) = forked(sign * (in_force + 1), limit_us);
            assert_eq!(source.wall_us(), Ok(BASE_US));
            assert_eq!(source.max_drift_us(Some(500_000)), Some(500_000));
        }
    }
}

/// Once the OS clock has been corrected, a forked child follows it for good.
#[test]
fn a_forked_child_returns_to_a_corrected_os_clock() {
    let _lock = one_at_a_time();
    let (base, source) = forked(3_600_000_000, None);
    base.advance(10).unwrap();
    assert_eq!(source.wall_us(), Ok(BASE_US + 10));
    for os_us in [BASE_US + 700, BASE_US + 5_000_000] {
        base.set(os_us).unwrap();
        assert_eq!(source.wall_us(), Ok(os_us));
    }
}

/// After a week, a difference of two seconds may be the drift of the guidance, but a difference of an hour cannot.
#[test]
fn old_guidance_contradicts_only_a_distant_os_clock() {
    const WEEK_US: i64 = 7 * 86_400_000_000;
    let _lock = one_at_a_time();
    for (ahead_us, shown_us) in [(2_000_000, 2_000_000), (3_600_000_000, 0)] {
        let (base, source) = forked(ahead_us, None);
        base.advance(WEEK_US as u64).unwrap();
        assert_eq!(source.wall_us(), Ok(BASE_US + WEEK_US + shown_us));
    }
}

/// A child that was forked before the synchronisation does not refuse for ever, and can follow its own member.
#[test]
fn a_child_of_an_unsynchronised_member_follows_the_os_clock() {
    let _lock = one_at_a_time();
    let (base, steering, source) = steered();
    assert!(steering.publish(&Guidance { refuse: true, ..Guidance::default() }));
    fork::entered_child();
    assert!(steering.is_copied());
    assert_eq!(source.wall_ns(), base.wall_ns());
    let steering = Arc::new(Steering::default());
    assert!(steering.publish(&flock(0.0)));
    assert_eq!(SteeredSource::new(base, steering).wall_ns(), Ok(FLOCK_NS));
}

/// While another thread publishes, each reading follows one guidance. A mixture of two would be off by more than the 5 % by which each is
/// too fast or too slow.
#[test]
fn readings_never_mix_two_guidances() {
    let _lock = one_at_a_time();
    let steering = Arc::new(Steering::default());
    let source = SteeredSource::new(OsSource, Arc::clone(&steering));
    let begun = OsSource.raw_ns();
    let mut line = Discipline { h0_ns: begun, l0_ns: FLOCK_NS, ..Discipline::default() };
    assert!(steering.publish(&Guidance { discipline: line, in_force: true, ..Guidance::default() }));
    let start = Barrier::new(2);
    thread::scope(|scope| {
        let publisher = scope.spawn(|| {
            start.wait();
            for round in 0..50_000 {
                let s = if round % 2 == 0 { 0.05 } else { -0.05 };
                line = line.rebased(OsSource.raw_ns(), 0.0, s, 0.0, 2_000_000_000);
                assert!(steering.publish(&Guidance { discipline: line, in_force: true, ..Guidance::default() }));
            }
        });
        start.wait();
        while !publisher.is_finished() {
            let before = OsSource.raw_ns();
            let shown = source.wall_ns().unwrap() - FLOCK_NS;
            let elapsed = |raw: u64| (raw - begun) as f64;
            let (least, most) = (elapsed(before) * 0.94, elapsed(OsSource.raw_ns()) * 1.06);
            assert!((least..=most).contains(&(shown as f64)), "{shown} is outside {least}..={most}");
        }
    });
}

/// An error bound grows by the slews and by the possible drift. The source has it while guidance with an error bound is in force, and
/// otherwise none.
#[test]
fn bounds_grow_with_age() {
    let _lock = one_at_a_time();
    let (base, steering, source) = steered();
    let bounded = Guidance { error_ns: Some(1_000), ..flock(0.05) };
    let error_ns = |h_ns| bounded.bound_at(h_ns).map(|bound| (bound.error_ns, bound.holdover));
    assert_eq!(error_ns(0), Some((1_000, false)));
    assert_eq!(error_ns(1_000_000_000), Some((50_000_000 + 200_000 + 1_000, false)));
    assert_eq!(error_ns(3_000_000_000), Some((100_000_000 + 600_000 + 1_000, true)), "slews end after two seconds");
    let begun = Guidance { discipline: Discipline { h0_ns: 5, ..bounded.discipline }, ..bounded };
    assert_eq!(begun.bound_at(4), None, "H went back");
    assert_eq!(source.bounded_reading(), Ok(BoundedReading { wall_ns: base.wall_ns().unwrap(), bound: None }));
    assert!(steering.publish(&bounded));
    assert_eq!(source.bounded_reading(), Ok(BoundedReading { wall_ns: FLOCK_NS, bound: bounded.bound_at(0) }));
    for without in [Guidance { error_ns: None, ..bounded }, Guidance { in_force: false, ..bounded }] {
        assert!(steering.publish(&without));
        assert_eq!(source.bounded_reading(), Ok(base.bounded_reading()), "the time of the base, without a bound");
    }
}

/// An error bound also grows by the shared slew, in either direction: 500 ppm add 0.5 ms in a second, beside 0.2 ms of drift.
#[test]
fn bounds_grow_by_the_shared_slew() {
    for u in [500e-6, -500e-6] {
        let mut guidance = Guidance { error_ns: Some(1_000), ..flock(0.0) };
        guidance.discipline.u = u;
        assert_eq!(guidance.bound_at(1_000_000_000).unwrap().error_ns, 500_000 + 200_000 + 1_000);
    }
}

/// With `raises_limit`, the larger of the drift limits of clock and flock applies.
#[test]
fn the_flock_raises_the_drift_limit() {
    let _lock = one_at_a_time();
    let (_, steering, source) = steered();
    for (limit_us, in_force) in [(2_000_000, 2_000_000), (5_000, 500_000)] {
        assert!(steering.publish(&Guidance { limit_us: Some(limit_us), raises_limit: true, ..flock(0.0) }));
        assert_eq!(source.max_drift_us(Some(500_000)), Some(in_force));
    }
}
