//! Creates instances of the frozen Python classes `uuid.UUID` and `Received` without running their `__init__`.
//!
//! Their `__init__` calls `object.__setattr__` for each field, which would slow down `to_uuid` and `extract`.
//! This module uses the C API, because `PyO3` has no safe function for `object.__new__` and `object.__setattr__`.
//! With safe code that calls each slot's `__set__` through Python, `now().to_uuid()` and creating a `Received` each take 1.7
//! times as long.
#![allow(unsafe_code, reason = "see above")]

use pyo3::exceptions::PyTypeError;
use pyo3::ffi;
use pyo3::prelude::*;
use pyo3::types::{PyTuple, PyType};

use crate::lazy_object::interned;

/// A faster ``kind(*values)`` for a frozen dataclass. Pass a value for every field. The class must list all its fields in
/// ``__match_args__``, and must not define ``__post_init__``.
#[pyfunction]
#[pyo3(signature = (kind, values, /))]
pub(crate) fn new_frozen<'py>(kind: &Bound<'py, PyType>, values: &Bound<'py, PyTuple>) -> PyResult<Bound<'py, PyAny>> {
    let fields = kind.getattr(interned!(kind.py(), "__match_args__")?)?.cast_into::<PyTuple>()?;
    if fields.len() != values.len() {
        return Err(PyTypeError::new_err("each field needs a value"));
    }
    let object = new_empty(kind)?;
    for (name, value) in fields.as_slice().iter().zip(values.as_slice()) {
        set_field(&object, name, value)?;
    }
    Ok(object)
}

/// Creates an instance of `kind` without running `__init__`, as `kind.__new__(kind)` does.
pub(crate) fn new_empty<'py>(kind: &Bound<'py, PyType>) -> PyResult<Bound<'py, PyAny>> {
    let (py, class) = (kind.py(), kind.as_type_ptr());
    // SAFETY: the type is alive, and `py` proves that this thread is attached to the interpreter. `tp_new` takes a tuple and
    // optional keywords, and returns a new reference, or null with an exception.
    unsafe {
        let new = (*class).tp_new.ok_or_else(|| PyTypeError::new_err("this class has no instances"))?;
        Bound::from_owned_ptr_or_err(py, new(class, PyTuple::empty(py).as_ptr(), std::ptr::null_mut()))
    }
}

/// Sets an attribute as Python's `object.__setattr__` does, which bypasses the `__setattr__` of a frozen class.
pub(crate) fn set_field(object: &Bound<'_, PyAny>, name: &Bound<'_, PyAny>, value: &Bound<'_, PyAny>) -> PyResult<()> {
    // SAFETY: all three objects are alive, and the function checks their types.
    let result = unsafe { ffi::PyObject_GenericSetAttr(object.as_ptr(), name.as_ptr(), value.as_ptr()) };
    if result == 0 { Ok(()) } else { Err(PyErr::fetch(object.py())) }
}
