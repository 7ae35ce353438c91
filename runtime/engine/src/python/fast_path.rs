//! Code shared by plain calls and plain questions: see `runtime/client/fast_path.py`.

use crate::store::sqlite_values::Cell;
use crate::values::wire::{Reader, Undecodable, put_array, put_int, put_str, require};
use pyo3::exceptions::PyException;
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyDict, PyInt, PyString, PyTuple};

pub const FALSE: u8 = 0xC2;
/// The engine packs values up to this depth of nesting. Python packs deeper values.
const DEEPEST: usize = 8;

pub type Object = Py<PyAny>;
pub type Any<'py> = Bound<'py, PyAny>;
/// What Python needs to go on with a request: see `_released`.
pub type Details = [Object; 4];

/// The engine cannot do this work, so Python must. If there was an error, Python will raise it
/// again then.
pub struct NeedsPython(pub Option<PyErr>);

pub type FastPathResult<T> = Result<T, NeedsPython>;

impl From<Undecodable> for NeedsPython {
    fn from(_: Undecodable) -> NeedsPython {
        NeedsPython(None)
    }
}

impl From<PyErr> for NeedsPython {
    fn from(error: PyErr) -> NeedsPython {
        NeedsPython(Some(error))
    }
}

/// Turn `NeedsPython` into `None`. Raise only errors that would not occur again, such as
/// KeyboardInterrupt.
pub fn fall_back_to_python<T>(py: Python, tried: FastPathResult<T>) -> PyResult<Option<T>> {
    match tried {
        Err(NeedsPython(Some(error))) if !error.is_instance_of::<PyException>(py) => Err(error),
        _ => Ok(tried.ok()),
    }
}

/// See `Terms` in Python.
#[derive(FromPyObject)]
pub struct FastPathSettings {
    pub longest: usize,
    pub most_writes: usize,
    pub most_reads: usize,
    pub future: Object,
    pub future_options: Py<PyDict>,
    pub pack: Object,
}

/// Refuse a long value at once. Python will take over the request, so any work on it here would be
/// done twice.
pub fn require_short(value: &Any, terms: &FastPathSettings) -> Result<(), Undecodable> {
    let is_text = value.is_instance_of::<PyString>() || value.is_instance_of::<PyBytes>();
    require(!is_text || value.len().is_ok_and(|length| length <= terms.longest))
}

/// Append the items of a tuple. Python packs them unless all are texts, ints or tuples of these.
pub fn put_items(
    out: &mut Vec<u8>,
    items: &Bound<PyTuple>,
    terms: &FastPathSettings,
) -> FastPathResult<()> {
    let start = out.len();
    if !put_simple_items(out, items, terms, DEEPEST)? {
        out.truncate(start);
        let packed = terms.pack.bind(items.py()).call1((items,))?;
        let mut reader = Reader::new(packed.extract().map_err(PyErr::from)?);
        reader.array()?;
        out.extend_from_slice(reader.rest());
    }
    Ok(())
}

/// Append the items of a tuple. Return false if some item is not a string, an int or a tuple of
/// these.
fn put_simple_items(
    out: &mut Vec<u8>,
    items: &Bound<PyTuple>,
    terms: &FastPathSettings,
    depth: usize,
) -> FastPathResult<bool> {
    require(items.len() <= terms.longest)?;
    for item in items.iter_borrowed() {
        require_short(&item, terms)?;
        if let Ok(text) = item.cast_exact::<PyString>() {
            put_str(out, text.to_str()?.as_bytes());
        } else if item.is_exact_instance_of::<PyInt>() {
            put_int(out, item.extract()?);
        } else if let (Ok(inner), true) = (item.cast_exact::<PyTuple>(), depth > 0) {
            put_array(out, inner.len());
            if !put_simple_items(out, &inner, terms, depth - 1)? {
                return Ok(false);
            }
        } else {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Read `count` values. Fail if a value is nested, or needs Python to decode it.
pub fn flat_values<'py>(
    py: Python<'py>,
    reader: &mut Reader,
    count: usize,
) -> FastPathResult<Any<'py>> {
    require(count <= reader.rest().len())?;
    let mut is_flat = true;
    let values = (0..count).map(|_| {
        let cell = Cell::read(reader);
        is_flat &= cell.is_some();
        cell.unwrap_or(Cell::Null).value(py)
    });
    let values = PyTuple::new(py, values)?;
    require(is_flat)?;
    Ok(values.into_any())
}
