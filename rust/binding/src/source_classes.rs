//! The time sources that are exposed as Python classes: `ManualSource`, `SkewedSource` and `FlockSource`.

use std::sync::Arc;

use flocktime_core::{ManualSource, SkewedSource, SourceFailed, TimeSource};
use pyo3::exceptions::{PyRuntimeError, PyTypeError, PyValueError};
use pyo3::prelude::*;
use pyo3::types::PyFloat;

use crate::convert::{Argument, checked, checked_int, seconds_us};
use crate::errors::{error, wrong_value};
use crate::lazy_object::imported;
use crate::source::Source;

#[doc = doc!(ManualSource)]
#[pyclass(frozen, module = "flocktime.testing", name = "ManualSource")]
pub(crate) struct PyManualSource(pub(crate) ManualSource);

#[pymethods]
impl PyManualSource {
    #[new]
    #[pyo3(signature = (start_us = Argument::Absent), text_signature = None)]
    fn new(start_us: Argument<'_>) -> PyResult<Self> {
        let start = start_us.or(0, |value| bounded("start_us", value))?;
        ManualSource::new(start).map(Self).ok_or_else(left_range)
    }

    fn __call__(&self) -> i64 {
        wall(&self.0)
    }

    #[doc = doc!(ManualSource.monotonic_ns)]
    fn monotonic_ns(&self) -> u64 {
        self.0.monotonic_ns()
    }

    #[doc = doc!(ManualSource.set)]
    fn set(&self, us: &Bound<'_, PyAny>) -> PyResult<()> {
        self.0.set(bounded("us", us)?).ok_or_else(left_range)
    }

    #[doc = doc!(ManualSource.advance)]
    fn advance(&self, us: &Bound<'_, PyAny>) -> PyResult<()> {
        self.0.advance(not_negative("us", us)?).ok_or_else(left_range)
    }

    #[doc = doc!(ManualSource.step_back)]
    fn step_back(&self, us: &Bound<'_, PyAny>) -> PyResult<()> {
        self.0.step_back(not_negative("us", us)?).ok_or_else(left_range)
    }

    #[doc = doc!(ManualSource.pause)]
    fn pause<'py>(slf: &Bound<'py, Self>) -> PyResult<Bound<'py, PyAny>> {
        slf.get().0.pause();
        imported!(slf.py(), "flocktime._common", "Paused")?.call1((slf,))
    }

    #[doc = doc!(ManualSource.resume)]
    fn resume(&self) {
        self.0.resume();
    }

    #[doc = doc!(ManualSource.set_error_bound)]
    fn set_error_bound(&self, error: Option<&Bound<'_, PyAny>>) -> PyResult<()> {
        self.0.set_error_bound(error_ns(error)?);
        Ok(())
    }

    fn __repr__(&self) -> String {
        let paused = if self.0.is_paused() { ", paused" } else { "" };
        format!("<flocktime.ManualSource at {} us{paused}>", wall(&self.0).div_euclid(1000))
    }
}

#[doc = doc!(SkewedSource)]
#[pyclass(frozen, module = "flocktime.testing", name = "SkewedSource")]
pub(crate) struct PySkewedSource(pub(crate) Arc<SkewedSource<Source>>);

#[pymethods]
impl PySkewedSource {
    #[new]
    #[pyo3(signature = (offset = Argument::Absent, ppm = Argument::Absent, *, source = None), text_signature = None)]
    fn new(offset: Argument<'_>, ppm: Argument<'_>, source: Option<&Bound<'_, PyAny>>) -> PyResult<Self> {
        let ppm = ppm.or(0.0, parts_per_million)?;
        let offset_us = offset.or(0, |value| seconds_us("offset", value, true))?;
        let base = Source::from_python(source)?.uncached().clone();
        if !base.rereadable() {
            return Err(PyTypeError::new_err("source must be None, a ManualSource or a SkewedSource"));
        }
        SkewedSource::new(base, offset_us * 1000, ppm).map(|skewed| Self(Arc::new(skewed))).map_err(unreadable)
    }

    fn __call__(&self) -> i64 {
        wall(&*self.0)
    }

    #[doc = doc!(SkewedSource.monotonic_ns)]
    fn monotonic_ns(&self) -> u64 {
        self.0.monotonic_ns()
    }

    #[doc = doc!(SkewedSource.raw_ns)]
    fn raw_ns(&self) -> u64 {
        self.0.raw_ns()
    }

    #[doc = doc!(SkewedSource.step)]
    fn step(&self, seconds: &Bound<'_, PyAny>) -> PyResult<()> {
        self.0.step(seconds_us("seconds", seconds, true)? * 1000);
        Ok(())
    }

    #[doc = doc!(SkewedSource.set_wall)]
    fn set_wall(&self, seconds: &Bound<'_, PyAny>) -> PyResult<()> {
        self.0.set_wall(seconds_us("seconds", seconds, true)? * 1000);
        Ok(())
    }

    #[doc = doc!(SkewedSource.freeze)]
    fn freeze(&self) -> PyResult<()> {
        self.0.freeze().map_err(unreadable)
    }

    #[doc = doc!(SkewedSource.thaw)]
    fn thaw(&self) -> PyResult<()> {
        self.0.thaw().map_err(unreadable)
    }

    #[doc = doc!(SkewedSource.set_error_bound)]
    fn set_error_bound(&self, error: Option<&Bound<'_, PyAny>>) -> PyResult<()> {
        self.0.set_error_bound(error_ns(error)?);
        Ok(())
    }

    #[doc = doc!(SkewedSource.frozen)]
    #[getter]
    fn frozen(&self) -> bool {
        self.0.is_frozen()
    }

    fn __repr__(&self, py: Python<'_>) -> PyResult<String> {
        let ppm = PyFloat::new(py, self.0.ppm()).repr()?;
        Ok(format!("<flocktime.SkewedSource offset={} us, ppm={ppm}>", self.0.offset_ns() / 1000))
    }
}

/// The time of a flock, as a source for clocks.
///
/// If the flock member has a host page, this is the same source that the page's clock reads. Without a host page, this source
/// falls back to its base source (normally the OS clock) before the flock has synchronised, and in a forked child if that
/// clock is right.
///
/// Calling the source returns nanoseconds since 1970. The call raises ``NotReady`` if the flock is still waiting to synchronise
/// and is configured to refuse timestamps until then.
#[pyclass(frozen, module = "flocktime._core", name = "FlockSource")]
pub(crate) struct PyFlockSource(pub(crate) Source);

#[pymethods]
impl PyFlockSource {
    fn __call__(&self, py: Python<'_>) -> PyResult<i64> {
        self.0.wall_ns().map_err(|failed| match failed {
            SourceFailed::NotReady => error!(py, "not_ready_error", ()),
            SourceFailed::Raised => PyRuntimeError::new_err("the base source cannot be read"),
        })
    }

    #[allow(clippy::unused_self, reason = "a method of Python's")]
    fn __repr__(&self) -> &'static str {
        "<flocktime.FlockSource>"
    }
}

/// Converts the argument of `set_error_bound` to nanoseconds.
fn error_ns(error: Option<&Bound<'_, PyAny>>) -> PyResult<Option<u64>> {
    error.map(|error| seconds_us("error", error, false).map(|us| us as u64 * 1000)).transpose()
}

/// Reads the wall time in nanoseconds. Returns 0 on an error, so use it only for sources that are not expected to fail.
fn wall(source: &impl TimeSource) -> i64 {
    source.wall_ns().unwrap_or_default()
}

fn unreadable(_: SourceFailed) -> PyErr {
    PyTypeError::new_err("the base source cannot be read")
}

fn left_range() -> PyErr {
    PyValueError::new_err("the source has left the range of 64 bits of nanoseconds")
}

fn bounded(name: &str, value: &Bound<'_, PyAny>) -> PyResult<i64> {
    let number = checked_int(name, value)?;
    let fitting = number.extract::<i64>().ok().filter(|us| us.unsigned_abs() <= (i64::MAX / 1000) as u64);
    fitting.ok_or_else(|| wrong_value(&format!("{name} must fit 64 bits in nanoseconds"), &number))
}

fn not_negative(name: &str, value: &Bound<'_, PyAny>) -> PyResult<u64> {
    let number = bounded(name, value)?;
    u64::try_from(number).map_err(|_| PyValueError::new_err(format!("{name} must not be negative, got {number}")))
}

fn parts_per_million(value: &Bound<'_, PyAny>) -> PyResult<f64> {
    let ppm: f64 = checked!(value, "number", ("ppm", value))?.extract()?;
    let ppm = Some(ppm).filter(|ppm| ppm.abs() <= 1_000_000.0);
    ppm.ok_or_else(|| wrong_value("ppm must be from -1000000 to 1000000", value))
}
