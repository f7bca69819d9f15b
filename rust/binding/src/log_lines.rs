//! The functions of `flocktime_logs` for Python. `flocktime._pure.log_lines` describes them.

use flocktime_logs::Place;
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyList};

/// Look for the sort key (timestamp) of each line in a block.
///
/// Return ``(column, undecided)``. ``column`` contains 32 bytes for each line: the line's key, or spaces if no key was found.
/// ``undecided`` contains ``(index, line)`` for each line that the Python code must still parse.
#[pyfunction]
#[pyo3(signature = (block, kind, name, number, /))]
pub(crate) fn keys_in_place<'py>(
    py: Python<'py>,
    block: &[u8],
    kind: &str,
    name: &str,
    number: usize,
) -> PyResult<(Bound<'py, PyBytes>, Bound<'py, PyList>)> {
    let place = match kind {
        "start" => Place::Start,
        "json" => Place::Json(name.as_bytes(), number),
        "logfmt" => Place::Logfmt(name.as_bytes()),
        "first" => Place::First(name, number as u8),
        "end" => Place::End(number as u8),
        _ => Place::Unknown,
    };
    let (column, undecided) = flocktime_logs::keys_in_place(block, place);
    let lines = PyList::empty(py);
    for (index, line) in undecided {
        lines.append((index, PyBytes::new(py, line)))?;
    }
    Ok((PyBytes::new(py, &column), lines))
}

/// Prepend a sort key and ``prefix`` to each line of a block. A line without a key inherits the previous key. If there is no
/// previous key, the line gets the key ``first``.
#[pyfunction]
#[pyo3(signature = (block, column, first, prefix, /))]
pub(crate) fn keyed_lines<'py>(
    py: Python<'py>,
    block: &[u8],
    column: &[u8],
    first: &[u8],
    prefix: &[u8],
) -> Bound<'py, PyBytes> {
    PyBytes::new(py, &flocktime_logs::keyed_lines(block, column, first, prefix))
}

/// Sort the output of ``keyed_lines`` by key. Lines with equal keys keep their order.
#[pyfunction]
#[pyo3(signature = (keyed, /))]
pub(crate) fn sort_keyed<'py>(py: Python<'py>, keyed: &[u8]) -> Bound<'py, PyBytes> {
    PyBytes::new(py, &flocktime_logs::sort_keyed(keyed))
}

/// Remove the sort key that ``keyed_lines`` has prepended to each line.
#[pyfunction]
#[pyo3(signature = (keyed, /))]
pub(crate) fn without_keys<'py>(py: Python<'py>, keyed: &[u8]) -> Bound<'py, PyBytes> {
    PyBytes::new(py, &flocktime_logs::without_keys(keyed))
}
