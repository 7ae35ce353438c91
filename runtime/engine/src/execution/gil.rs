//! Lets the other threads of the process run Python during a long tick.
//!
//! A short tick keeps the interpreter lock, because getting it back can take milliseconds. A tick
//! releases the lock when it has worked for a while without Python, and takes it again for Python.

use pyo3::ffi::{PyEval_RestoreThread, PyEval_SaveThread, PyThreadState};
use pyo3::prelude::*;
use std::cell::Cell;

/// After this many matches or scanned rows without Python, a tick releases the lock.
const WORK: usize = 1 << 16;

/// The lock of one tick. While this exists, the tick may reach Python only through `py`.
pub struct Gil<'py> {
    py: Python<'py>,
    work: Cell<usize>,
    /// The state of this thread, while the lock is released.
    released: Cell<Option<*mut PyThreadState>>,
}

impl<'py> Gil<'py> {
    pub fn new(py: Python<'py>) -> Gil<'py> {
        Gil { py, work: Cell::new(0), released: Cell::new(None) }
    }

    /// Count work, and release the lock if that is enough.
    ///
    /// # Safety
    ///
    /// No token from `py` may be in use, and no Python object may be dropped before the next `py`.
    #[inline(always)]
    pub unsafe fn worked(&self, work: usize) {
        self.work.set(self.work.get() + work);
        if self.work.get() >= WORK && self.released.get().is_none() {
            self.released.set(Some(PyEval_SaveThread()));
        }
    }

    /// Take the lock, if it was released.
    pub fn py(&self) -> Python<'py> {
        self.work.set(0);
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
