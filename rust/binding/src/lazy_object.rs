//! [`LazyObject`]: caches a Python object in a static variable.

use std::sync::OnceLock;

use pyo3::prelude::*;

/// A Python object that is created on first use.
///
/// This replaces `PyOnceLock` and `intern!` of `PyO3`, which release the GIL while they initialise the object. If another thread
/// forks at that moment, the child waits forever for the initialising thread, which does not exist in the child.
///
/// Here, a thread stays attached to the interpreter and runs no Python code while it sets the `OnceLock`, so no other thread can
/// fork. This also holds without the GIL, because a fork first stops all threads, and an attached thread cannot be stopped
/// while it runs only Rust code.
pub(crate) struct LazyObject<T = PyAny>(OnceLock<Py<T>>);

impl<T> LazyObject<T> {
    pub(crate) const fn new() -> Self {
        Self(OnceLock::new())
    }

    /// Returns the object, and creates it if necessary. If several threads call `create` at once, the first stored object wins.
    #[inline]
    pub(crate) fn get<'py>(
        &self,
        py: Python<'py>,
        create: impl FnOnce() -> PyResult<Bound<'py, T>>,
    ) -> PyResult<&Bound<'py, T>> {
        if let Some(object) = self.0.get() {
            return Ok(object.bind(py));
        }
        let object = create()?.unbind(); // `create` may release the GIL, so it must run outside `get_or_init`.
        Ok(self.0.get_or_init(|| object).bind(py))
    }
}

/// `imported!(py, module, name)` returns the attribute `name` of a Python module. It is imported on first use, and then cached.
macro_rules! imported {
    ($py:expr, $module:expr, $name:expr) => {{
        static ATTRIBUTE: $crate::lazy_object::LazyObject = $crate::lazy_object::LazyObject::new();
        let py = $py;
        ATTRIBUTE.get(py, || pyo3::types::PyAnyMethods::getattr(&*py.import($module)?, $name))
    }};
}
pub(crate) use imported;

/// `interned!(py, text)` returns a cached Python string for an attribute name. If each call created a new string, the
/// interpreter's method cache would keep those strings alive.
macro_rules! interned {
    ($py:expr, $text:literal) => {{
        static TEXT: $crate::lazy_object::LazyObject<pyo3::types::PyString> = $crate::lazy_object::LazyObject::new();
        let py = $py;
        TEXT.get(py, || Ok(pyo3::types::PyString::intern(py, $text)))
    }};
}
pub(crate) use interned;
