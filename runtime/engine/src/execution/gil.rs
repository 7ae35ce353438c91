//! Lets the other threads of the process run Python during a long tick.
//!
//! A short tick keeps the interpreter lock, because getting it back can take milliseconds. A tick
//! releases the lock when it has worked for a while without Python, and takes it again when it
//! needs Python. The native loop releases it from the start.

use pyo3::ffi::{PyEval_RestoreThread, PyEval_SaveThread, PyThreadState};
use pyo3::prelude::*;
use std::cell::Cell;

/// After this many matches or scanned rows without Python, a tick releases the lock.
const WORK: usize = 1 << 16;

/// The interpreter lock during a series of ticks. While a `Gil` exists, the ticks may use Python
/// only through `py` and `with`.
pub struct Gil<'py> {
    py: Python<'py>,
    work: Cell<usize>,
    /// The state of this thread, while the lock is released.
    released: Cell<Option<*mut PyThreadState>>,
    was_used: Cell<bool>,
}

impl<'py> Gil<'py> {
    pub fn new(py: Python<'py>) -> Gil<'py> {
        Gil { py, work: Cell::new(0), released: Cell::new(None), was_used: Cell::new(false) }
    }

    /// Count work, and release the lock once `WORK` units have passed without Python.
    ///
    /// # Safety
    ///
    /// No token from `py` may be in use, and no Python object may be dropped before the next `py`.
    #[inline(always)]
    pub unsafe fn count_work(&self, work: usize) {
        self.work.set(self.work.get() + work);
        if self.work.get() >= WORK {
            // SAFETY: the caller promises what `release` needs.
            unsafe { self.release() };
        }
    }

    /// Release the lock.
    ///
    /// # Safety
    ///
    /// As for `count_work`.
    #[inline(always)]
    pub unsafe fn release(&self) {
        if self.released.get().is_none() {
            // SAFETY: this thread has the lock, and the caller uses no Python until the next `py`.
            self.released.set(Some(unsafe { PyEval_SaveThread() }));
        }
    }

    /// Do something in Python, and leave the lock as it was. The result must hold no Python object.
    pub fn with<T>(&self, work: impl FnOnce(Python<'_>) -> T) -> T {
        let (was_released, was_used) = (self.released.get().is_some(), self.was_used.get());
        let result = work(self.py());
        self.was_used.set(was_used);
        if was_released {
            // SAFETY: the `Python` token ended with `work`, and the caller held no token before.
            unsafe { self.release() };
        }
        result
    }

    /// Return whether `py` has been called since the last call of `was_used`.
    pub fn was_used(&self) -> bool {
        self.was_used.take()
    }

    /// Take the lock, if it was released.
    pub fn py(&self) -> Python<'py> {
        self.work.set(0);
        self.was_used.set(true);
        if let Some(state) = self.released.take() {
            // SAFETY: this thread has saved the state, because a `Gil` cannot leave its thread.
            unsafe { PyEval_RestoreThread(state) };
        }
        self.py
    }
}

impl Drop for Gil<'_> {
    fn drop(&mut self) {
        self.py();
    }
}
