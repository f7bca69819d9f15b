//! Reads a clock's time source together with the error bound of that reading.

use flocktime_core::{BoundSource, BoundedReading, ErrorBound, OsSource, SourceFailed, TimeSource};
use flocktime_os::kernel_clock;
use pyo3::prelude::*;
use pyo3::types::PyInt;

use crate::errors::source_error;
use crate::lazy_object::imported;
use crate::source::{PythonSource, Source, wall_ns};

/// Creates a `flocktime._common.clockbound.ClockBound`, which reads the daemon's file at `path`.
pub(crate) fn clockbound(path: &Bound<'_, PyAny>, source: &Source) -> PyResult<PythonSource> {
    let class = imported!(path.py(), "flocktime._common.clockbound", "ClockBound")?;
    Ok(PythonSource(class.call1((path, source.is_on_os_clock()))?.unbind()))
}

/// Reads `source` together with its error bound. For the OS clock, the bound comes from `clockbound` if that is given, and
/// otherwise from the kernel.
pub(crate) fn bounded_reading(
    source: &Source,
    clockbound: Option<&PythonSource>,
) -> Result<BoundedReading, SourceFailed> {
    match source {
        // Bypass `Counted`, which extrapolates from a cached reading. That reading can be up to a millisecond old, so it may not
        // include the flock's latest correction.
        Source::Counted(_) | Source::OsCounted(_) => bounded_reading(source.uncached(), clockbound),
        Source::Steered(source) => match source.bounded_reading() {
            Ok(reading) if reading.bound.is_some() => Ok(reading),
            _ => bounded_reading(source.base(), clockbound),
        },
        Source::Os(_) => clockbound.map_or_else(of_kernel, |daemon| daemon.call(of_daemon)),
        Source::Manual(source) => Ok(source.bounded_reading()),
        Source::Skewed(source) => source.bounded_reading(),
        Source::Python(source) => source.call(of_callable),
    }
}

fn of_kernel() -> Result<BoundedReading, SourceFailed> {
    match kernel_clock::read() {
        Some(clock) => Ok(clock.reading),
        None => Ok(BoundedReading { wall_ns: OsSource.wall_ns()?, bound: None }),
    }
}

fn of_daemon(daemon: &Bound<'_, PyAny>) -> PyResult<BoundedReading> {
    let (wall_ns, bound): (_, Option<(_, _, String)>) = daemon.call_method0("bounded_reading")?.extract()?;
    let bound = bound.map(|(error_ns, holdover, _)| ErrorBound { error_ns, holdover, source: BoundSource::ClockBound });
    Ok(BoundedReading { wall_ns, bound })
}

fn of_callable(callable: &Bound<'_, PyAny>) -> PyResult<BoundedReading> {
    let wall_ns = wall_ns(callable)?;
    let answer = callable.getattr_opt("error_ns")?.map(|error_ns| error_ns.call0()).transpose()?;
    let Some(answer) = answer.filter(|answer| !answer.is_none()) else {
        return Ok(BoundedReading { wall_ns, bound: None });
    };
    if !answer.is_exact_instance_of::<PyInt>() || answer.lt(0)? {
        return Err(source_error("error_ns of a time source must return int nanoseconds or None", &answer));
    }
    Ok(BoundedReading::of_source(wall_ns, Some(answer.extract().unwrap_or(u64::MAX))))
}
