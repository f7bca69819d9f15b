//! [`TimeSource`]: where a clock reads time. [`OsSource`] is the OS clock, and [`ManualSource`] is for tests.

#[cfg_attr(unix, path = "time_source/unix.rs")]
#[cfg_attr(windows, path = "time_source/windows.rs")]
mod platform;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::interval::BoundedReading;

/// Why a source could not be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SourceFailed {
    /// The source failed, and reports the details separately, for example as a pending Python exception.
    Raised,
    /// The source's flock has not synchronised yet, and the source refuses readings until then.
    NotReady,
}

/// A reading with a slope, from which later readings can be extrapolated.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Reading {
    /// Nanoseconds since 1970-01-01 UTC.
    pub wall_ns: i64,
    /// The rate of wall time relative to [`TimeSource::steady_ns`]. For example, 1.05 means that wall time runs 5 % faster.
    pub slope: f64,
    /// For how long the slope holds, in nanoseconds of [`TimeSource::steady_ns`].
    pub holds_ns: u64,
}

/// A source of physical time. Its readings may jump in either direction: the clock tolerates that.
pub trait TimeSource: Send + Sync {
    /// Nanoseconds since 1970-01-01 UTC.
    ///
    /// # Errors
    ///
    /// [`SourceFailed`] if there is no reading. A clock call that needs the reading then fails and changes nothing.
    fn wall_ns(&self) -> Result<i64, SourceFailed>;

    /// Microseconds since 1970-01-01 UTC, rounded down.
    ///
    /// # Errors
    ///
    /// As [`TimeSource::wall_ns`].
    #[inline]
    fn wall_us(&self) -> Result<i64, SourceFailed> {
        Ok(self.wall_ns()?.div_euclid(1000))
    }

    /// Returns whether [`TimeSource::wall_us`] may extrapolate from an earlier reading. It can then miss a step or a suspend.
    fn is_cached(&self) -> bool {
        false
    }

    /// Like [`TimeSource::wall_us`], but never extrapolates. It discards a cached reading that has missed a step.
    ///
    /// # Errors
    ///
    /// As [`TimeSource::wall_ns`].
    fn fresh_wall_us(&self) -> Result<i64, SourceFailed> {
        self.wall_us()
    }

    /// Nanoseconds since a fixed start. They never go back.
    fn monotonic_ns(&self) -> u64;

    /// Returns the oscillator's time, in nanoseconds since a fixed start.
    ///
    /// If the platform has a raw clock, no time daemon slews or sets this time. The result may go backwards in a source that
    /// simulates a broken oscillator. The default implementation returns [`TimeSource::monotonic_ns`].
    fn raw_ns(&self) -> u64 {
        self.monotonic_ns()
    }

    /// Returns how long the oscillator has stood still since boot because the machine was suspended, in nanoseconds. The result
    /// is too small if the thread is interrupted during the call. Only a simulated machine overrides this method.
    #[inline]
    fn slept_ns(&self) -> u64 {
        slept_ns()
    }

    /// Returns the wall time and the rate at which it advances.
    ///
    /// # Errors
    ///
    /// As [`TimeSource::wall_ns`].
    fn reading(&self) -> Result<Reading, SourceFailed> {
        Ok(Reading { wall_ns: self.wall_ns()?, slope: 1.0, holds_ns: u64::MAX })
    }

    /// Reads the clock against which [`Reading::slope`] is measured, and returns its time in nanoseconds. `CountedSource` also
    /// uses that clock to calibrate the CPU's counter.
    fn steady_ns(&self) -> u64 {
        self.monotonic_ns()
    }

    /// Returns the drift limit in effect for a clock whose own limit is `configured`. Both limits are inclusive and in
    /// microseconds, and `None` means no limit. The clock calls this when it checks received timestamps, so it must be fast.
    #[inline]
    fn max_drift_us(&self, configured: Option<u64>) -> Option<u64> {
        configured
    }

    /// Returns whether the clock may take extra readings, for example to measure a jump. A source that replays a fixed sequence
    /// of times should return false, because each extra reading would consume one of those times.
    fn rereadable(&self) -> bool {
        true
    }

    /// Notifies the source that a clock has adapted to running in a forked child. This normally happens when the child first uses
    /// the clock. Several threads may call this method. An implementation may use the clock during the call.
    fn entered_child(&self) {}
}

#[cfg(any(target_os = "linux", target_os = "android"))]
use platform::slept_ns;

/// Other systems do not report a suspend.
#[cfg(not(any(target_os = "linux", target_os = "android")))]
fn slept_ns() -> u64 {
    0
}

/// The wall clock and the monotonic clocks of the operating system.
#[derive(Clone, Copy, Debug, Default)]
pub struct OsSource;

/// A source for tests, which moves only when told to. Clones share one time.
#[derive(Clone, Debug, Default)]
pub struct ManualSource(Arc<Mutex<Manual>>);

#[derive(Debug, Default)]
#[allow(clippy::struct_field_names, reason = "the unit stands last in every name")]
struct Manual {
    wall_ns: i64,
    monotonic_ns: u64,
    /// The reading of a paused source.
    held_ns: Option<i64>,
    error_ns: Option<u64>,
}

impl ManualSource {
    /// Creates a source that starts at `start_us` microseconds since 1970. Returns `None` if converting `start_us` to nanoseconds
    /// overflows an `i64`.
    pub fn new(start_us: i64) -> Option<Self> {
        let wall_ns = start_us.checked_mul(1000)?;
        Some(Self(Arc::new(Mutex::new(Manual { wall_ns, ..Manual::default() }))))
    }

    fn state(&self) -> MutexGuard<'_, Manual> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sets the wall time, but not monotonic time. Returns `None`, and changes nothing, if 64-bit nanoseconds would overflow.
    pub fn set(&self, us: i64) -> Option<()> {
        self.state().wall_ns = us.checked_mul(1000)?;
        Some(())
    }

    /// Advances wall time and monotonic time. Returns `None`, and changes nothing, if 64-bit nanoseconds would overflow.
    pub fn advance(&self, us: u64) -> Option<()> {
        let step = i64::try_from(us).ok()?.checked_mul(1000)?;
        let mut state = self.state();
        let wall = state.wall_ns.checked_add(step)?;
        let monotonic = (state.monotonic_ns as i64).checked_add(step)?;
        state.wall_ns = wall;
        state.monotonic_ns = monotonic as u64;
        Some(())
    }

    /// Sets the wall time back, but not monotonic time. Returns `None`, and changes nothing, if 64-bit nanoseconds would
    /// overflow.
    pub fn step_back(&self, us: u64) -> Option<()> {
        let step = i64::try_from(us).ok()?.checked_mul(1000)?;
        let mut state = self.state();
        state.wall_ns = state.wall_ns.checked_sub(step)?;
        Some(())
    }

    /// Freezes the wall-time readings until [`ManualSource::resume`]. The underlying time can still advance, as it does for a
    /// stopped process.
    pub fn pause(&self) {
        let mut state = self.state();
        state.held_ns = state.held_ns.or(Some(state.wall_ns));
    }

    /// Ends a pause. Readings then include all changes that were made to the wall time during the pause.
    pub fn resume(&self) {
        self.state().held_ns = None;
    }

    /// Sets the error bound of all later readings. `None`, the initial value, means unknown.
    pub fn set_error_bound(&self, error_ns: Option<u64>) {
        self.state().error_ns = error_ns;
    }

    /// Returns the current reading, with the error bound from [`ManualSource::set_error_bound`].
    pub fn bounded_reading(&self) -> BoundedReading {
        let state = self.state();
        BoundedReading::of_source(state.held_ns.unwrap_or(state.wall_ns), state.error_ns)
    }

    /// Whether the readings stand still.
    pub fn is_paused(&self) -> bool {
        self.state().held_ns.is_some()
    }
}

impl TimeSource for ManualSource {
    fn wall_ns(&self) -> Result<i64, SourceFailed> {
        let state = self.state();
        Ok(state.held_ns.unwrap_or(state.wall_ns))
    }

    fn monotonic_ns(&self) -> u64 {
        self.state().monotonic_ns
    }
}
