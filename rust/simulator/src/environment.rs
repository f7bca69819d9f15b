//! The surroundings of a simulated process: its clocks, its random numbers, and a real [`Clock`] for its timestamps.

use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

use flocktime_core::merge::Policies;
use flocktime_core::{Clock, ClockError, Config, SourceFailed, SteeredSource, Steering, TimeSource, Timestamp};
use flocktime_flock::{Host, OsTime};

use crate::random::Stream;

/// The readings of a computer at the present instant. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Readings(Arc<SharedReadings>);

#[derive(Debug, Default)]
#[allow(clippy::struct_field_names, reason = "the unit stands last in every name")]
struct SharedReadings {
    raw_ns: AtomicU64,
    wall_ns: AtomicI64,
    slept_ns: AtomicU64,
}

impl TimeSource for Readings {
    fn wall_ns(&self) -> Result<i64, SourceFailed> {
        Ok(self.0.wall_ns.load(Ordering::Relaxed))
    }

    fn monotonic_ns(&self) -> u64 {
        self.0.raw_ns.load(Ordering::Relaxed)
    }

    fn slept_ns(&self) -> u64 {
        self.0.slept_ns.load(Ordering::Relaxed)
    }
}

/// The timestamps that were issued since the previous sample.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Tally {
    pub(crate) issued: u64,
    /// Those that were not above the previous one.
    pub(crate) backward: u64,
    /// Those ahead of their source by more than the drift limit.
    pub(crate) beyond_limit: u64,
    /// Errors other than those for drift.
    pub(crate) failed: u64,
    /// The largest distance from the flock's time, microseconds.
    pub(crate) error_us: Option<i64>,
    /// The largest lead over their source, microseconds.
    pub(crate) ahead_us: i64,
}

pub(crate) struct Environment {
    pub(crate) clock: Clock<SteeredSource<Readings>>,
    /// What the clock follows.
    pub(crate) steering: Arc<Steering>,
    /// Timestamps in packets that were refused for drift.
    pub(crate) refused: Cell<u64>,
    readings: Readings,
    os: Cell<OsTime>,
    random: RefCell<Stream>,
    max_drift_us: i64,
    last: Cell<Timestamp>,
    /// The flock's time now, nanoseconds since 1970. `None` if timestamps are not compared with it.
    expected_ns: Cell<Option<i64>>,
    pub(crate) tally: Cell<Tally>,
}

impl Environment {
    pub(crate) fn new(node: u64, max_drift_us: u64, random: Stream) -> Self {
        let (readings, steering) = (Readings::default(), Arc::<Steering>::default());
        let policies = Policies { max_drift_us: Some(max_drift_us), ..Policies::default() };
        let config = Config { node: Some(node), policies, ..Config::new(move || node) };
        Self {
            clock: Clock::new(SteeredSource::new(readings.clone(), Arc::clone(&steering)), config),
            steering,
            refused: Cell::default(),
            readings,
            os: Cell::new(OsTime::default()),
            random: RefCell::new(random),
            max_drift_us: max_drift_us as i64,
            last: Cell::new(Timestamp::MIN),
            expected_ns: Cell::new(None),
            tally: Cell::default(),
        }
    }

    /// Moves to another instant.
    pub(crate) fn set(&self, (raw_ns, os): (u64, OsTime), expected_ns: Option<i64>) {
        self.readings.0.raw_ns.store(raw_ns, Ordering::Relaxed);
        self.readings.0.wall_ns.store(os.wall_ns, Ordering::Relaxed);
        self.readings.0.slept_ns.store(os.slept_ns, Ordering::Relaxed);
        self.os.set(os);
        self.expected_ns.set(expected_ns);
    }

    /// The drift limit for received timestamps, microseconds.
    pub(crate) fn limit_us(&self) -> u64 {
        let configured = self.max_drift_us as u64;
        self.clock.source().max_drift_us(Some(configured)).unwrap_or(configured)
    }

    /// The physical time of the next timestamp, microseconds. It is not issued.
    pub(crate) fn next_us(&self) -> Option<i64> {
        let wall_us = self.clock.source().wall_us().ok()?;
        let last_us = self.clock.last().map_or(i64::MIN, |last| last.physical_us() as i64);
        Some(wall_us.max(last_us))
    }

    pub(crate) fn update(&self, remote: Timestamp, trusted: bool) -> Result<Timestamp, ClockError> {
        self.count(self.clock.update(remote, None, trusted))
    }

    fn count(&self, issued: Result<Timestamp, ClockError>) -> Result<Timestamp, ClockError> {
        let mut tally = self.tally.get();
        match issued {
            Ok(timestamp) => {
                let physical_us = timestamp.physical_us() as i64;
                let ahead_us = physical_us.saturating_sub(self.clock.source().wall_us().unwrap_or(i64::MAX));
                tally.issued += 1;
                tally.backward += u64::from(timestamp <= self.last.replace(timestamp));
                tally.beyond_limit += u64::from(ahead_us > self.max_drift_us.max(self.limit_us() as i64));
                if let Some(expected_ns) = self.expected_ns.get() {
                    let error_us = physical_us.saturating_sub(expected_ns.div_euclid(1000)).abs();
                    tally.error_us = tally.error_us.max(Some(error_us));
                    tally.ahead_us = tally.ahead_us.max(ahead_us);
                }
            }
            Err(ClockError::Drift { .. }) => {}
            Err(_) => tally.failed += 1,
        }
        self.tally.set(tally);
        issued
    }
}

impl Host for Environment {
    fn raw_ns(&self) -> u64 {
        self.readings.raw_ns()
    }

    fn os(&self) -> OsTime {
        self.os.get()
    }

    fn random(&self) -> u64 {
        self.random.borrow_mut().word()
    }

    fn timestamp(&self) -> Option<Timestamp> {
        self.count(self.clock.now()).ok()
    }

    fn merge(&self, remote: Timestamp, trusted: bool) {
        let is_refused = matches!(self.update(remote, trusted), Err(ClockError::Drift { .. }));
        self.refused.set(self.refused.get() + u64::from(is_refused));
    }
}
