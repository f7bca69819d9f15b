//! Converts errors to Python exceptions. `flocktime._common.errors` writes most messages, for both backends.

use std::path::Path;

use flocktime_core::{ClockError, EpochRefusal, InvalidTimestamp, SourceFailed, Unleased, lowest};
use pyo3::call::PyCallArgs;
use pyo3::exceptions::{PyRuntimeError, PyTypeError, PyValueError};
use pyo3::prelude::*;

use crate::convert::delta;
use crate::lazy_object::imported;
use crate::stamp_object::stamp;

/// Calls a Python function that creates an exception, and returns the exception. If the import or the call fails, this returns
/// that failure instead.
pub(crate) fn build<'py>(function: PyResult<&Bound<'py, PyAny>>, arguments: impl PyCallArgs<'py>) -> PyErr {
    match function.and_then(|function| function.call1(arguments)) {
        Ok(error) => PyErr::from_value(error),
        Err(failure) => failure,
    }
}

/// `error!(py, name, arguments)` creates an exception by calling `name` in `flocktime._common.errors`.
macro_rules! error {
    ($py:expr, $name:literal, $arguments:expr) => {
        $crate::errors::build($crate::lazy_object::imported!($py, "flocktime._common.errors", $name), $arguments)
    };
}
pub(crate) use error;

/// Returns a short `repr` of `value` for an error message. It calls the Python function `short_repr`.
pub(crate) fn shown(value: &Bound<'_, PyAny>) -> PyResult<String> {
    imported!(value.py(), "flocktime._common.errors", "short_repr")?.call1((value,))?.extract()
}

/// Creates an `InvalidTimestamp` exception for `value`.
pub(crate) fn invalid<'py>(py: Python<'py>, form: &str, reason: &str, value: impl IntoPyObject<'py>) -> PyErr {
    error!(py, "invalid_error", (form, reason, py.None(), value))
}

/// Creates an `InvalidTimestamp` exception for a value that the core has refused.
pub(crate) fn not_a_timestamp<'py>(py: Python<'py>, error: &InvalidTimestamp, value: impl IntoPyObject<'py>) -> PyErr {
    error!(py, "invalid_error", (error.form, &*error.reason, error.position, value))
}

/// Creates a `TypeError` with the message `<complaint>, not <type>`. If `value` looks like a timestamp in a common encoding, the
/// message also suggests the conversion method.
#[cold]
pub(crate) fn no_timestamp(complaint: &str, value: &Bound<'_, PyAny>) -> PyErr {
    error!(value.py(), "no_timestamp_error", (complaint, value))
}

/// Creates a `TypeError` with the message `<name> must be <wanted>, not <type>`.
pub(crate) fn wrong_type(name: &str, wanted: &str, value: &Bound<'_, PyAny>) -> PyErr {
    match value.get_type().name() {
        Ok(found) => PyTypeError::new_err(format!("{name} must be {wanted}, not {found}")),
        Err(failure) => failure,
    }
}

/// Creates a `ValueError` with the message `<complaint>, got <value>`.
pub(crate) fn wrong_value(complaint: &str, value: &Bound<'_, PyAny>) -> PyErr {
    match shown(value) {
        Ok(found) => PyValueError::new_err(format!("{complaint}, got {found}")),
        Err(failure) => failure,
    }
}

/// Creates a `SourceError` for an invalid answer from a Python time source. The message is `<complaint>, got <answer>`.
pub(crate) fn source_error(complaint: &str, answer: &Bound<'_, PyAny>) -> PyErr {
    match shown(answer) {
        Ok(found) => error!(answer.py(), "SourceError", (format!("{complaint}, got {found}"),)),
        Err(failure) => failure,
    }
}

/// Converts a clock's error to a Python exception.
///
/// `page` is the path of the clock's host page, if any. The last argument is the result of `Clock::signs_of_lag`, which a drift
/// error reports as evidence that the local clock is behind.
#[cold]
pub(crate) fn refusal(
    py: Python<'_>,
    error: ClockError,
    page: Option<&Path>,
    (refused_nodes, set_back_us): (usize, i64),
) -> PyResult<PyErr> {
    const PAGE_ERRORS: &str = "flocktime._common.page_errors";
    // If a Python time source or signal handler has raised an exception, that exception is still pending in the interpreter.
    let raised = |otherwise| PyErr::take(py).unwrap_or_else(|| PyRuntimeError::new_err(otherwise));
    // Pass the path as a string, because PyO3 would import `pathlib` to convert a `Path`. That import can fail if the process has
    // too many open files.
    let page = page.map(Path::as_os_str);
    Ok(match error {
        ClockError::Drift { remote, offset_us, limit_us } => {
            let (offset, limit, set_back) = (delta(py, offset_us)?, delta(py, limit_us)?, delta(py, set_back_us)?);
            error!(py, "drift_error", (stamp(py, remote), offset, limit, refused_nodes, set_back))
        }
        ClockError::Epoch { remote, epoch, proposed, why } => {
            let (why, wait_us) = match why {
                EpochRefusal::Jump => ("jump", 0),
                EpochRefusal::TooSoon { wait_us } => ("too soon", wait_us),
                EpochRefusal::NeedsForce => ("force", 0),
                EpochRefusal::Top => ("top", 0),
            };
            error!(
                py,
                "epoch_error",
                (why, epoch, proposed, remote.map(|remote| stamp(py, remote)), wait_us as f64 / 1e6)
            )
        }
        ClockError::Collision { remote, last } => error!(py, "collision_error", (stamp(py, remote), stamp(py, last))),
        ClockError::Forked { node } => error!(py, "forked_error", (node,)),
        ClockError::Exhausted { epoch } => error!(py, "exhausted_error", (epoch,)),
        ClockError::Source(SourceFailed::NotReady) => error!(py, "not_ready_error", ()),
        ClockError::Unleased { why: Unleased::Interrupted, .. } => raised("the wait for a lease was interrupted"),
        ClockError::Unleased { stamp: refused, leased, why } => {
            let errno = if let Unleased::Failed(errno) = why { Some(errno) } else { None };
            let bound = stamp(py, lowest(leased, refused.node()));
            build(imported!(py, PAGE_ERRORS, "lease_expired_error"), (page, stamp(py, refused), bound, errno))
        }
        ClockError::Shared { node } => build(imported!(py, PAGE_ERRORS, "shared_error"), (page, node)),
        ClockError::Source(SourceFailed::Raised) => raised("the time source failed without an error"),
    })
}

/// Runs pending signal handlers, and returns whether a handler has raised an exception. The exception stays pending in the
/// interpreter, so that the interrupted call can fetch it with `PyErr::take`.
pub(crate) fn interrupted() -> bool {
    Python::attach(|py| py.check_signals().map_err(|raised| raised.restore(py)).is_err())
}
