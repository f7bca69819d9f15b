//! [`Source`]: the time source of a Python `Clock`.

use std::sync::{Arc, OnceLock};

use flocktime_core::{
    CountedSource, GuidanceSource, ManualSource, OsCounter, OsSource, Reading, SkewedSource, SourceFailed,
    SteeredSource, TimeSource,
};
use flocktime_os::sys::Tsc;
use pyo3::gc::{PyTraverseError, PyVisit};
use pyo3::prelude::*;
use pyo3::types::PyInt;

use crate::errors::{source_error, wrong_type};
use crate::source_classes::{PyFlockSource, PyManualSource, PySkewedSource};

/// A plain reading of the OS clock costs little more than an extrapolation, so only a loop gains from a renewal.
const MISSES_OF_OS_CLOCK: u8 = 8;
/// An extrapolation with the raw clock saves less than one with the CPU counter. A typical request, with one `update` and three
/// `now`, would not earn back a renewal.
const MISSES_WITHOUT_COUNTER: u8 = 4;

/// The time source of a Python `Clock`. A cache is always the outermost layer.
#[derive(Clone)]
pub(crate) enum Source {
    /// Caches a reading of another source for up to a millisecond, and extrapolates from it with the CPU counter.
    Counted(Arc<CountedSource<Source, Tsc>>),
    /// Like `Counted`, but extrapolates with the OS's raw clock.
    OsCounted(Arc<CountedSource<Source, OsCounter>>),
    Os(OsSource),
    /// The time of a flock. [`SteeredSource`] describes what happens while no flock steers the clock.
    Steered(Arc<SteeredSource<Source, dyn GuidanceSource>>),
    Manual(ManualSource),
    Skewed(Arc<SkewedSource<Source>>),
    Python(PythonSource),
}

impl Source {
    /// Converts the argument `source`. `None` selects the OS clock.
    pub(crate) fn from_python(source: Option<&Bound<'_, PyAny>>) -> PyResult<Self> {
        // The default source is created once, so that the clocks that use it share one calibration of the CPU counter. The
        // initialisation runs no Python code, so `os.fork()` cannot interrupt it.
        static OS_CLOCK: OnceLock<Source> = OnceLock::new();
        let Some(source) = source else { return Ok(OS_CLOCK.get_or_init(Self::os_clock).clone()) };
        if let Ok(manual) = source.cast::<PyManualSource>() {
            Ok(Self::Manual(manual.get().0.clone()))
        } else if let Ok(skewed) = source.cast::<PySkewedSource>() {
            Ok(Self::Skewed(Arc::clone(&skewed.get().0)))
        } else if let Ok(flock) = source.cast::<PyFlockSource>() {
            Ok(flock.get().0.clone())
        } else if source.is_callable() {
            Ok(Self::Python(PythonSource(source.clone().unbind())))
        } else {
            Err(wrong_type("source", "callable", source))
        }
    }

    /// Creates a source that reads the OS clock, with a cache if the CPU counter can be trusted.
    fn os_clock() -> Self {
        let source = Self::Os(OsSource);
        match Tsc::trusted() {
            Some(tsc) => Self::Counted(Arc::new(CountedSource::new(source, tsc).tolerating(MISSES_OF_OS_CLOCK))),
            None => source,
        }
    }

    /// Creates a source that applies a flock's `steering` to `base`. A cache then saves several clock readings per timestamp.
    pub(crate) fn steered(base: Self, steering: Arc<dyn GuidanceSource>) -> Self {
        let source = Self::Steered(Arc::new(SteeredSource::new(base, steering)));
        if source.is_moved_by_hand() {
            return source; // A cache would add real time to a test's simulated time.
        }
        if let Some(tsc) = Tsc::trusted() {
            return Self::Counted(Arc::new(CountedSource::new(source, tsc)));
        }
        // On such a machine, a test can rely on seeing each step of its `SkewedSource` at once.
        if source.is_on_os_clock()
            && let Some(counter) = OsCounter::if_fast()
        {
            return Self::OsCounted(Arc::new(CountedSource::new(source, counter).tolerating(MISSES_WITHOUT_COUNTER)));
        }
        source
    }

    /// Returns this source without its cache, if it has one.
    pub(crate) fn uncached(&self) -> &Self {
        match self {
            Self::Counted(source) => source.base(),
            Self::OsCounted(source) => source.base(),
            other => other,
        }
    }

    /// Whether this is the OS clock, or a flock's time that is based on the OS clock.
    pub(crate) fn is_on_os_clock(&self) -> bool {
        match self.uncached() {
            Self::Steered(source) => source.base().is_on_os_clock(),
            other => matches!(other, Self::Os(_)),
        }
    }

    /// Whether the time comes from a `ManualSource`, which only a test advances. Code that waits for this source must poll it.
    pub(crate) fn is_moved_by_hand(&self) -> bool {
        match self.uncached() {
            Self::Steered(source) => source.base().is_moved_by_hand(),
            Self::Skewed(source) => source.base().is_moved_by_hand(),
            other => matches!(other, Self::Manual(_)),
        }
    }

    /// Reports the Python callable, if any, to the garbage collector.
    pub(crate) fn visit(&self, visit: &PyVisit<'_>) -> Result<(), PyTraverseError> {
        if let Self::Python(source) = self { visit.call(&source.0) } else { Ok(()) }
    }

    fn inner(&self) -> &dyn TimeSource {
        match self {
            Self::Counted(source) => &**source,
            Self::OsCounted(source) => &**source,
            Self::Os(source) => source,
            Self::Steered(source) => &**source,
            Self::Manual(source) => source,
            Self::Skewed(source) => &**source,
            Self::Python(source) => source,
        }
    }

    /// Reads the less common sources. This is a separate, cold function, so that the inlined path for the OS clock stays short.
    #[cold]
    fn uncommon_wall_us(&self) -> Result<i64, SourceFailed> {
        self.inner().wall_us()
    }
}

/// This is a separate function, so that the inlined path for the CPU counter stays short.
#[cold]
#[inline(never)]
fn os_counted_wall_us(source: &CountedSource<Source, OsCounter>) -> Result<i64, SourceFailed> {
    source.wall_us()
}

impl TimeSource for Source {
    fn wall_ns(&self) -> Result<i64, SourceFailed> {
        self.inner().wall_ns()
    }

    #[inline]
    fn wall_us(&self) -> Result<i64, SourceFailed> {
        match self {
            Self::Counted(source) => source.wall_us(),
            Self::OsCounted(source) => os_counted_wall_us(source),
            Self::Os(source) => source.wall_us(),
            other => other.uncommon_wall_us(),
        }
    }

    fn is_cached(&self) -> bool {
        self.inner().is_cached()
    }

    fn fresh_wall_us(&self) -> Result<i64, SourceFailed> {
        self.inner().fresh_wall_us()
    }

    fn monotonic_ns(&self) -> u64 {
        self.inner().monotonic_ns()
    }

    fn raw_ns(&self) -> u64 {
        self.inner().raw_ns()
    }

    fn reading(&self) -> Result<Reading, SourceFailed> {
        self.inner().reading()
    }

    fn steady_ns(&self) -> u64 {
        self.inner().steady_ns()
    }

    #[inline]
    fn max_drift_us(&self, configured: Option<u64>) -> Option<u64> {
        match self {
            Self::Counted(source) => source.max_drift_us(configured),
            Self::OsCounted(source) => source.max_drift_us(configured),
            Self::Steered(source) => source.max_drift_us(configured),
            Self::Os(_) | Self::Manual(_) | Self::Skewed(_) | Self::Python(_) => configured,
        }
    }

    fn rereadable(&self) -> bool {
        self.inner().rereadable()
    }

    fn entered_child(&self) {
        self.uncached().inner().entered_child();
    }
}

/// A callable that returns nanoseconds since 1970. It may have a method `error_ns`, which returns its error bound.
///
/// If the callable raises an exception, the reading fails with `SourceFailed::Raised`. The exception is left pending in the
/// interpreter, so that the clock's Python method can raise it.
pub(crate) struct PythonSource(pub(crate) Py<PyAny>);

impl Clone for PythonSource {
    fn clone(&self) -> Self {
        Python::attach(|py| Self(self.0.clone_ref(py)))
    }
}

impl PythonSource {
    pub(crate) fn call<T>(&self, read: impl FnOnce(&Bound<'_, PyAny>) -> PyResult<T>) -> Result<T, SourceFailed> {
        Python::attach(|py| {
            read(self.0.bind(py)).map_err(|raised| {
                raised.restore(py);
                SourceFailed::Raised
            })
        })
    }
}

impl TimeSource for PythonSource {
    fn wall_ns(&self) -> Result<i64, SourceFailed> {
        self.call(wall_ns)
    }

    fn monotonic_ns(&self) -> u64 {
        OsSource.monotonic_ns()
    }

    fn raw_ns(&self) -> u64 {
        OsSource.raw_ns()
    }

    /// Extra readings are not allowed, because the callable may return a scripted sequence of times.
    fn rereadable(&self) -> bool {
        false
    }
}

/// Calls a Python time source once. An `int` that does not fit an `i64` becomes `i64::MIN` or `i64::MAX`. The clock treats both
/// values as out of range.
pub(crate) fn wall_ns(callable: &Bound<'_, PyAny>) -> PyResult<i64> {
    let reading = callable.call0()?;
    if !reading.is_exact_instance_of::<PyInt>() {
        return Err(source_error("a time source must return int nanoseconds", &reading));
    }
    reading.extract().or_else(|_| Ok(if reading.lt(0)? { i64::MIN } else { i64::MAX }))
}
