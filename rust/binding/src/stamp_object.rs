//! Allocates `Timestamp` objects as CPython allocates its own small objects: one allocation, no constructor call, one free.
//!
//! `PyO3` calls the type's constructor and a general destructor. That takes about 10 ns of a call of 70 ns, more than all rules
//! of the clock together.
//!
//! The layout is measured on a `Timestamp` that `PyO3` made. If it is unusual (another interpreter, a garbage-collected or
//! debug layout), `PyO3` makes all objects.
#![allow(unsafe_code, reason = "see above")]

use std::cell::UnsafeCell;
use std::sync::OnceLock;

use flocktime_core::Timestamp;
use pyo3::exceptions::PyImportError;
use pyo3::ffi;
use pyo3::prelude::*;

use crate::timestamp::PyTimestamp;

/// A type whose objects are a header and 16 bytes.
struct Plain {
    /// The type, which the module keeps alive as long as the interpreter.
    class: *mut ffi::PyTypeObject,
    /// Bytes from the start of an object to its value.
    offset: usize,
    /// Bytes of an object.
    size: usize,
}

// SAFETY: the pointer is to a type object that is never freed, and only threads that hold the interpreter dereference it.
unsafe impl Send for Plain {}
// SAFETY: as above, and the fields never change after `install`.
unsafe impl Sync for Plain {}

static PLAIN: OnceLock<Plain> = OnceLock::new();

/// Freed blocks for the next timestamps, 2 KiB at most. CPython does the same for floats.
///
/// Without the global lock it is always empty: the allocator then has a heap for each thread, and is as fast as a pool for each.
struct Pool {
    blocks: UnsafeCell<[*mut ffi::PyObject; Self::MAX]>,
    /// The number of blocks, `0..=MAX`.
    count: UnsafeCell<usize>,
}

// SAFETY: `pop` and `push` are called only by threads that hold the interpreter's global lock, and do not release it. Without that
// lock `MAX` is zero, so both only read `count`.
unsafe impl Sync for Pool {}

static POOL: Pool = Pool { blocks: UnsafeCell::new([std::ptr::null_mut(); Pool::MAX]), count: UnsafeCell::new(0) };

impl Pool {
    const MAX: usize = if cfg!(Py_GIL_DISABLED) { 0 } else { 64 };

    /// Returns a block of `size` bytes, or null if there is no memory.
    ///
    /// # Safety
    ///
    /// The caller holds the interpreter, and the size is the same in every call.
    #[inline]
    unsafe fn pop(&self, size: usize) -> *mut ffi::PyObject {
        // SAFETY: the lock makes this the only access; entries below `count` were pushed, and `count <= MAX`.
        unsafe {
            let count = self.count.get();
            if *count == 0 {
                return ffi::PyObject_Malloc(size).cast();
            }
            *count -= 1;
            (*self.blocks.get())[*count]
        }
    }

    /// Keeps a block, or frees it.
    ///
    /// # Safety
    ///
    /// The caller holds the interpreter. `block` comes from `PyObject_Malloc`, has the size that `pop` uses, and is not used
    /// any more.
    #[inline]
    unsafe fn push(&self, block: *mut ffi::PyObject) {
        // SAFETY: the lock makes this the only access; `count < MAX` is an index of the array.
        unsafe {
            let count = self.count.get();
            if *count == Self::MAX {
                return ffi::PyObject_Free(block.cast());
            }
            (*self.blocks.get())[*count] = block;
            *count += 1;
        }
    }
}

/// Makes a `Timestamp` object.
#[inline]
pub(crate) fn stamp(py: Python<'_>, value: Timestamp) -> Bound<'_, PyTimestamp> {
    // A `u128` stays in registers, unlike a `Timestamp`. A copy from the stack would stall the processor.
    let value = value.to_u128();
    match PLAIN.get() {
        Some(plain) => allocate(py, plain, value),
        None => general(py, value),
    }
}

#[cold]
fn general(py: Python<'_>, value: u128) -> Bound<'_, PyTimestamp> {
    // `PyO3` panics too if a returned value has no memory: the exception would need more than 32 bytes.
    Bound::new(py, PyTimestamp(Timestamp::from_u128(value)))
        .unwrap_or_else(|error| panic!("no memory for a timestamp: {error}"))
}

#[inline]
#[allow(clippy::cast_ptr_alignment, reason = "checked once, in `measure`")]
fn allocate<'py>(py: Python<'py>, plain: &Plain, value: u128) -> Bound<'py, PyTimestamp> {
    // SAFETY: `py` proves that this thread holds the interpreter, and `plain` never changes.
    let object = unsafe { POOL.pop(plain.size) };
    if object.is_null() {
        return general(py, value);
    }
    // SAFETY: the block is fresh and `size` bytes long, as `tp_basicsize` says; `PyObject_Init` writes the header, and the
    // value lies behind it at the offset that `PyO3`'s own object has it at, inside the block and aligned (checked once in
    // `measure`). The reference that `PyObject_Init` creates is handed to `Bound`, and the object is of the very type.
    unsafe {
        ffi::PyObject_Init(object, plain.class);
        object.cast::<u8>().add(plain.offset).cast::<PyTimestamp>().write(PyTimestamp(Timestamp::from_u128(value)));
        Bound::from_owned_ptr(py, object).cast_into_unchecked()
    }
}

/// Frees an object that `allocate` or `PyO3` made. Both use `PyObject_Malloc` with the same size.
unsafe extern "C" fn free(object: *mut ffi::PyObject) {
    // SAFETY: CPython calls this once, with the last reference, holding the interpreter. The value has no destructor, and
    // an object of a heap type holds a reference to its type, which goes with it. Without the global lock it stays: the type is
    // never freed, and all threads would write to the same count.
    unsafe {
        let class = ffi::Py_TYPE(object);
        POOL.push(object);
        if !cfg!(Py_GIL_DISABLED) {
            ffi::Py_DECREF(class.cast());
        }
    }
}

/// `ImportError` in a subinterpreter. This module keeps types and objects of one interpreter in static variables, as `PyO3` does
/// for every class.
pub(crate) fn require_main_interpreter() -> PyResult<()> {
    // SAFETY: the caller's thread holds an interpreter, and both functions only return a pointer.
    if unsafe { ffi::PyInterpreterState_Get() == ffi::PyInterpreterState_Main() } {
        return Ok(());
    }
    Err(PyImportError::new_err("this is a subinterpreter")) // `_backend.py` adds what to do
}

/// Measures a sample object. If its layout is as expected, this module allocates and frees timestamps from now on.
pub(crate) fn install(py: Python<'_>) -> PyResult<()> {
    let sample = Bound::new(py, PyTimestamp(Timestamp::MAX))?;
    if let Some(plain) = measure(&sample) {
        drop(sample); // freed by the destructor that it was made for
        if PLAIN.get().is_none() {
            // SAFETY: the type is alive and this thread holds the interpreter; no object of the type is being freed now.
            unsafe { (*plain.class).tp_dealloc = Some(free) };
        }
        PLAIN.get_or_init(|| plain);
    }
    Ok(())
}

fn measure(sample: &Bound<'_, PyTimestamp>) -> Option<Plain> {
    let class = sample.get_type().as_type_ptr();
    // SAFETY: `class` is the type of a live object.
    let (size, collected, release) = unsafe {
        (
            (*class).tp_basicsize as usize,
            ffi::PyType_IS_GC(class) != 0,
            (*class).tp_free.map(|release| release as usize),
        )
    };
    let offset = std::ptr::from_ref(sample.get()) as usize - sample.as_ptr() as usize;
    let header = size_of::<ffi::PyObject>();
    let plain = offset == header.next_multiple_of(align_of::<PyTimestamp>())
        && size == offset + size_of::<PyTimestamp>()
        && align_of::<PyTimestamp>() <= 16
        && !collected
        && release == Some(ffi::PyObject_Free as *const () as usize)
        && !std::mem::needs_drop::<PyTimestamp>();
    plain.then_some(Plain { class, offset, size })
}
