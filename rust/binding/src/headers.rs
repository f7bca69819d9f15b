//! Fast paths for the headers of ordinary messages. `Found::search` defines which headers are *ordinary*.
//!
//! Each fast path mirrors a function of `flocktime.integrations._shared.carriers`, which is the reference implementation. If a
//! fast path cannot handle its input, it changes nothing and returns `None`, and the caller falls back to the Python function.
//! `tests/package/test_parity_headers.py` compares the two implementations on random headers.
//!
//! The rest of `extract` stays in Python. Moving it here would duplicate its rules, and save a negligible share of a request's time.

use flocktime_core::Timestamp;
use pyo3::prelude::*;
use pyo3::sync::critical_section::with_critical_section;
use pyo3::types::{PyBytes, PyDict, PyList, PyString, PyTuple};

use crate::stamp_object::stamp;
use crate::timestamp::PyTimestamp;

/// The maximum number of headers on the fast path. It is below `MAX_HEADERS`, so only the Python code has to enforce that limit.
const MAX_ORDINARY: usize = 200;

/// A message's timestamp and its `flocktime-flock` header. Each is `None` if it is absent.
type Read<'py> = (Option<Bound<'py, PyTimestamp>>, Option<Bound<'py, PyString>>);
/// The tuple `(is_mapping, has_byte_names, has_byte_values)`. It mirrors `flocktime.integrations._shared.carriers.Form`.
type Form = (bool, bool, bool);

/// The fast path of ``read_headers``. Returns ``None`` if the headers are not ordinary. Also returns ``None`` if a flocktime
/// header has an unexpected value, such as an invalid timestamp or non-ASCII text.
#[pyfunction]
#[pyo3(signature = (headers, /))]
pub(crate) fn read_ordinary<'py>(headers: &Bound<'py, PyAny>) -> Option<Read<'py>> {
    let py = headers.py();
    let found = with_critical_section(headers, || Found::search(headers))?;
    let sent = match &found.plain {
        Some(header) => Some(stamp(py, Timestamp::from_hex_digits(content(&header.value)?)?)),
        None => None,
    };
    let signed = match &found.signed {
        Some(header) => Some(ascii_text(&header.value)?),
        None => None,
    };
    Some((sent, signed))
}

/// The fast path of ``remove_headers``. Returns ``None`` unless ``headers`` is a ``dict`` or ``list`` of ordinary headers.
#[pyfunction]
#[pyo3(signature = (headers, /))]
pub(crate) fn remove_ordinary(headers: &Bound<'_, PyAny>) -> PyResult<Option<Form>> {
    if headers.is_exact_instance_of::<PyTuple>() {
        return Ok(None);
    }
    let is_mapping = headers.is_exact_instance_of::<PyDict>();
    with_critical_section(headers, || {
        let Some(found) = Found::search(headers) else { return Ok(None) };
        let mut own = [&found.plain, &found.signed].map(Option::as_ref);
        if own[0].map(|header| header.index) < own[1].map(|header| header.index) {
            own.reverse(); // Delete the later header first, so that the earlier header's index stays valid.
        }
        for header in own.into_iter().flatten() {
            if is_mapping {
                headers.del_item(&header.name)?;
            } else {
                headers.del_item(header.index)?;
            }
        }
        Ok(Some((is_mapping, found.has_byte_names, found.has_byte_values)))
    })
}

struct Header<'py> {
    index: usize,
    name: Bound<'py, PyAny>,
    value: Bound<'py, PyAny>,
}

/// The result of searching a message for the headers `flocktime` and `flocktime-flock`. It also records whether names and values
/// are `bytes`, judging by the message's first header. A value of `None` counts as `bytes`.
#[derive(Default)]
struct Found<'py> {
    plain: Option<Header<'py>>,
    signed: Option<Header<'py>>,
    has_byte_names: bool,
    has_byte_values: bool,
}

impl<'py> Found<'py> {
    /// Finds our two headers, or returns `None` if the headers are not ordinary.
    ///
    /// Ordinary headers are a `dict`, or a `list` or `tuple` of `(name, value)` tuples. They have at most `MAX_ORDINARY` entries,
    /// and contain each of our headers at most once. An unusual header name also disqualifies them: see `add`.
    ///
    /// Subclasses of these containers may override anything, and iterators would be consumed, so both are left to Python.
    fn search(headers: &Bound<'py, PyAny>) -> Option<Self> {
        let mut found = Self::default();
        if headers.is_exact_instance_of::<PyDict>() {
            for (index, (name, value)) in headers.cast::<PyDict>().ok()?.iter().enumerate() {
                found.add(index, &name, &value)?;
            }
        } else if headers.is_exact_instance_of::<PyList>() {
            for (index, pair) in headers.cast::<PyList>().ok()?.iter().enumerate() {
                found.add_pair(index, &pair)?;
            }
        } else {
            for (index, pair) in headers.cast_exact::<PyTuple>().ok()?.as_slice().iter().enumerate() {
                found.add_pair(index, pair)?;
            }
        }
        Some(found)
    }

    /// Unpacks a `(name, value)` tuple and calls `add`. Subclasses of `tuple` are accepted, because gRPC uses named tuples.
    fn add_pair(&mut self, index: usize, pair: &Bound<'py, PyAny>) -> Option<()> {
        let [name, value] = pair.cast::<PyTuple>().ok()?.as_slice() else { return None };
        self.add(index, name, value)
    }

    #[inline]
    fn add(&mut self, index: usize, name: &Bound<'py, PyAny>, value: &Bound<'py, PyAny>) -> Option<()> {
        if index == MAX_ORDINARY {
            return None;
        }
        if index == 0 {
            self.has_byte_names = name.is_instance_of::<PyBytes>();
            self.has_byte_values = value.is_none() || value.is_instance_of::<PyBytes>();
        }
        let place = match content(name)? {
            text if text.eq_ignore_ascii_case(b"flocktime") => &mut self.plain,
            text if text.eq_ignore_ascii_case(b"flocktime-flock") => &mut self.signed,
            // Fall back to the Python code, where a non-ASCII name may match our header: `str.lower` turns the Kelvin sign
            // (U+212A) into the "k" of "flocktime".
            text @ [b'f' | b'F', ..] if !text.is_ascii() => return None,
            _ => return Some(()),
        };
        let earlier = place.replace(Header { index, name: name.clone(), value: value.clone() });
        earlier.is_none().then_some(())
    }
}

/// Borrows the content of a `bytes` or `str` object. Returns `None` for any other type, including their subclasses, and for a
/// `str` that cannot be encoded as UTF-8.
#[inline]
fn content<'a>(text: &'a Bound<'_, PyAny>) -> Option<&'a [u8]> {
    if text.is_exact_instance_of::<PyBytes>() {
        return Some(text.cast_exact::<PyBytes>().ok()?.as_bytes());
    }
    Some(text.cast_exact::<PyString>().ok()?.to_str().ok()?.as_bytes())
}

fn ascii_text<'py>(value: &Bound<'py, PyAny>) -> Option<Bound<'py, PyString>> {
    let text = content(value).filter(|text| text.is_ascii())?;
    match value.cast_exact::<PyString>() {
        Ok(same) => Some(same.clone()),
        Err(_) => PyString::from_bytes(value.py(), text).ok(),
    }
}
