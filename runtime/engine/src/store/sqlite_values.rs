//! The values that SQLite stores.

use crate::store::digest::{put_bytes, put_digits, put_str, put_value};
use crate::values::wire::Reader;
use pyo3::prelude::*;
use pyo3::types::{PyBool, PyBytes, PyFloat, PyInt, PyString};

#[derive(Clone, Copy)]
pub enum Cell<'b> {
    Null,
    Bool(bool),
    Int(i64),
    Float(f64),
    Text(&'b str),
    Blob(&'b [u8]),
}

impl<'b> Cell<'b> {
    /// Read a packed value that is neither an array nor a MessagePack extension.
    pub fn read(reader: &mut Reader<'b>) -> Option<Cell<'b>> {
        let cell = match reader.peek()? {
            0xC0 => reader.expect(&[0xC0]).map(|()| Cell::Null),
            code @ (0xC2 | 0xC3) => reader.expect(&[code]).map(|()| Cell::Bool(code == 0xC3)),
            0xCB => reader.float().map(Cell::Float),
            0xA0..=0xBF | 0xD9..=0xDB => reader.str().map(Cell::Text),
            0xC4..=0xC6 => reader.blob().map(Cell::Blob),
            _ => reader.int().map(Cell::Int),
        };
        cell.ok()
    }

    pub fn value<'py>(self, py: Python<'py>) -> Bound<'py, PyAny> {
        match self {
            Cell::Null => py.None().into_bound(py),
            Cell::Bool(truth) => PyBool::new(py, truth).to_owned().into_any(),
            Cell::Int(int) => PyInt::new(py, int).into_any(),
            Cell::Float(float) => PyFloat::new(py, float).into_any(),
            Cell::Text(text) => PyString::new(py, text).into_any(),
            Cell::Blob(bytes) => PyBytes::new(py, bytes).into_any(),
        }
    }

    /// Write the text from which the digest of the value is computed.
    pub fn put(self, py: Python<'_>, text: &mut Vec<u8>) -> PyResult<()> {
        match self {
            Cell::Null => text.extend(b"None"),
            Cell::Bool(truth) => text.extend(if truth { &b"True"[..] } else { b"False" }),
            Cell::Int(int) => put_digits(text, int),
            Cell::Float(_) => put_value(text, &self.value(py))?,
            Cell::Text(string) => put_str(text, string)?,
            Cell::Blob(bytes) => put_bytes(text, bytes),
        }
        Ok(())
    }
}
