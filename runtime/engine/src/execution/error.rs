//! Why an expression or an aggregate could not be computed.

use pyo3::prelude::*;

/// The causes that `bloomish.ir.scalars` also names.
pub const OVERFLOW: &str = "an overflow";
pub const DIVISION_BY_ZERO: &str = "a division by zero";

/// Errors are sorted by their messages.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Error {
    pub message: String,
    /// Names a common kind of error without any value, or is empty.
    pub cause: String,
}

/// The error is in a box, so that the result of a computation fits into two registers.
pub type EvalResult<T> = Result<T, Box<Error>>;

impl Error {
    #[cold]
    pub fn new(message: String, cause: &str) -> Box<Error> {
        Box::new(Error { message, cause: cause.into() })
    }

    #[cold]
    pub fn too_large(int: i128) -> Box<Error> {
        Error::new(format!("int overflow: {int} does not fit 64 bits"), OVERFLOW)
    }

    /// Return the error for an exception, which may have the attribute `cause`.
    #[cold]
    pub fn from_python(py: Python<'_>, error: &PyErr) -> Box<Error> {
        let cause = error.value(py).getattr("cause").and_then(|one| one.extract());
        Box::new(Error { message: error.value(py).to_string(), cause: cause.unwrap_or_default() })
    }
}

impl From<String> for Box<Error> {
    #[cold]
    fn from(message: String) -> Box<Error> {
        Error::new(message, "")
    }
}
