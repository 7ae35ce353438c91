//! Reads a table `WITHOUT ROWID` from the pages of an SQLite file, in the order of its key.
//!
//! Python's `sqlite3` takes several times as long. This reader need not be trusted: the store
//! compares the digest of what it finds. The format is at <https://sqlite.org/fileformat2.html>.

use crate::store::digest::{put_bytes, put_str, put_value, Sum};
use crate::store::json::shaped;
use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedBytes;
use pyo3::types::{PyBool, PyBytes, PyFloat, PyInt, PyString, PyTuple};
use std::borrow::Cow;
use std::io::Write;

/// The first byte of the pages of such a table.
const INNER: u8 = 2;
const LEAF: u8 = 10;
/// SQLite's trees are less deep. A damaged one may have a circle.
const DEEPEST: usize = 32;

/// Whether a column has floats, whether it has bools, what translates its values, and their shape
/// if they are JSON.
#[derive(FromPyObject)]
struct Column(bool, bool, Option<Py<PyAny>>, Option<(Py<PyAny>,)>);

impl Column {
    fn value<'py>(&self, py: Python<'py>, cell: Cell) -> PyResult<Bound<'py, PyAny>> {
        if let (Cell::Text(text), Some((shape,))) = (cell, &self.3) {
            if let Some(value) = shaped(text, shape.bind(py)) {
                return Ok(value);
            }
        }
        match &self.2 {
            Some(translate) => translate.bind(py).call1((cell.value(py),)),
            None => Ok(cell.value(py)),
        }
    }
}

#[derive(Clone, Copy)]
enum Cell<'b> {
    Null,
    Bool(bool),
    Int(i64),
    Float(f64),
    Text(&'b str),
    Blob(&'b [u8]),
}

#[pyclass]
pub struct Pages {
    file: PyBackedBytes,
    salt: PyBackedBytes,
    columns: Vec<Column>,
    /// The way from the root to the next row: pages, each with its next step.
    path: Vec<(usize, usize)>,
}

#[pymethods]
impl Pages {
    #[new]
    fn new(file: PyBackedBytes, root: usize, salt: PyBackedBytes, columns: Vec<Column>) -> Pages {
        Pages { file, salt, columns, path: vec![(root, 0)] }
    }

    /// Read up to `most` rows. Return their number, their digest and, if `wanted`, the rows.
    fn read<'py>(
        &mut self,
        py: Python<'py>,
        most: usize,
        wanted: bool,
    ) -> PyResult<(usize, u64, Vec<Bound<'py, PyTuple>>)> {
        let odd = || PyValueError::new_err("a page is not as expected");
        let file = File::new(&self.file).ok_or_else(odd)?;
        let (mut count, mut sum, mut rows) = (0, Sum::default(), Vec::new());
        while count < most && !self.path.is_empty() {
            let Some(record) = file.step(&mut self.path).ok_or_else(odd)? else {
                continue;
            };
            let cells = cells(&record, &self.columns).ok_or_else(odd)?;
            sum.add(&self.salt, cells.len(), |text, place| cells[place].put(py, text))?;
            count += 1;
            if wanted {
                let values =
                    cells.iter().zip(&self.columns).map(|(&cell, column)| column.value(py, cell));
                rows.push(PyTuple::new(py, values.collect::<PyResult<Vec<_>>>()?)?);
            }
        }
        Ok((count, sum.total(), rows))
    }
}

impl Cell<'_> {
    fn value<'py>(self, py: Python<'py>) -> Bound<'py, PyAny> {
        match self {
            Cell::Null => py.None().into_bound(py),
            Cell::Bool(truth) => PyBool::new(py, truth).to_owned().into_any(),
            Cell::Int(int) => PyInt::new(py, int).into_any(),
            Cell::Float(float) => PyFloat::new(py, float).into_any(),
            Cell::Text(text) => PyString::new(py, text).into_any(),
            Cell::Blob(bytes) => PyBytes::new(py, bytes).into_any(),
        }
    }

    fn put(self, py: Python<'_>, text: &mut Vec<u8>) -> PyResult<()> {
        match self {
            Cell::Null => text.extend(b"None"),
            Cell::Bool(truth) => text.extend(if truth { &b"True"[..] } else { b"False" }),
            Cell::Int(int) => write!(text, "{int}")?,
            Cell::Float(_) => put_value(text, &self.value(py))?,
            Cell::Text(string) => put_str(text, string)?,
            Cell::Blob(bytes) => put_bytes(text, bytes),
        }
        Ok(())
    }
}

struct File<'b> {
    bytes: &'b [u8],
    page_size: usize,
    /// The bytes of a page that are not reserved.
    usable: usize,
}

impl<'b> File<'b> {
    fn new(bytes: &'b [u8]) -> Option<File<'b>> {
        let page_size = number(bytes, 16, 2).filter(|&size| size >= 1024)?;
        Some(File { bytes, page_size, usable: page_size - number(bytes, 20, 1)? })
    }

    fn page(&self, number: usize) -> Option<&'b [u8]> {
        self.bytes.get(number.checked_sub(1)? * self.page_size..)?.get(..self.usable)
    }

    /// Take one step through the tree, and return the row that it comes to, if any.
    ///
    /// Inner pages have rows, too. Their steps lead to a child and to a row in turn.
    fn step(&self, path: &mut Vec<(usize, usize)>) -> Option<Option<Cow<'b, [u8]>>> {
        let (place, next) = path.last_mut()?;
        let (page, step) = (self.page(*place)?, *next);
        *next += 1;
        let count = number(page, 3, 2)?;
        let cell = |header: usize, nth: usize| page.get(number(page, header + 2 * nth, 2)?..);
        match page[0] {
            LEAF if step < count => return self.record(cell(8, step)?).map(Some),
            INNER if step > 2 * count => drop(path.pop()),
            INNER if step % 2 == 1 => return self.record(cell(12, step / 2)?.get(4..)?).map(Some),
            INNER if step == 2 * count => path.push((number(page, 8, 4)?, 0)),
            INNER => path.push((number(cell(12, step / 2)?, 0, 4)?, 0)),
            LEAF => drop(path.pop()),
            _ => return None,
        }
        (path.len() < DEEPEST).then_some(None)
    }

    /// Return the record of a cell. The rest of a long one is in a chain of further pages.
    fn record(&self, mut cell: &'b [u8]) -> Option<Cow<'b, [u8]>> {
        let size = varint(&mut cell).filter(|&size| size <= self.bytes.len())?;
        let [least, most] = [32, 64].map(|share| (self.usable - 12) * share / 255 - 23);
        if size <= most {
            return cell.get(..size).map(Cow::from);
        }
        let here = least + (size - least) % (self.usable - 4);
        let here = if here <= most { here } else { least };
        let (mut record, mut next) = (cell.get(..here)?.to_vec(), number(cell, here, 4)?);
        while record.len() < size {
            let page = self.page(next)?;
            record.extend_from_slice(&page[4..self.usable.min(4 + size - record.len())]);
            next = number(page, 0, 4)?;
        }
        Some(record.into())
    }
}

fn number(bytes: &[u8], start: usize, width: usize) -> Option<usize> {
    let bytes = bytes.get(start..start + width)?;
    Some(bytes.iter().fold(0, |number, &byte| number << 8 | usize::from(byte)))
}

/// Read a size. It has seven bits in each of at most five bytes.
fn varint(rest: &mut &[u8]) -> Option<usize> {
    let (bytes, after) = rest.split_at(1 + rest.iter().take(5).position(|&byte| byte < 0x80)?);
    *rest = after;
    Some(bytes.iter().fold(0, |number, &byte| number << 7 | usize::from(byte & 0x7F)))
}

/// Return the values of a record, as they were written. Its header has the kind of each.
fn cells<'b>(record: &'b [u8], columns: &[Column]) -> Option<Vec<Cell<'b>>> {
    let (mut header, mut body) = record.split_at_checked(varint(&mut { record })?)?;
    varint(&mut header)?;
    let mut found = Vec::with_capacity(columns.len());
    for &Column(has_floats, has_bools, ..) in columns {
        let kind = varint(&mut header)?;
        let size = [0, 1, 2, 3, 4, 6, 8, 8, 0, 0, 0, 0].get(kind).copied();
        let bytes;
        (bytes, body) = body.split_at_checked(size.unwrap_or_else(|| (kind - 12) / 2))?;
        let sign = || if bytes[0] < 0x80 { 0 } else { -1 };
        let bits = || bytes.iter().fold(sign(), |int: i64, &byte| int << 8 | i64::from(byte));
        let whole = |int: i64| match (has_floats, has_bools) {
            (true, _) => Cell::Float(int as f64),
            (_, true) => Cell::Bool(int != 0),
            _ => Cell::Int(int),
        };
        found.push(match kind {
            0 => Cell::Null,
            1..=6 => whole(bits()),
            7 => Cell::Float(f64::from_bits(bits() as u64)),
            8 | 9 => whole(kind as i64 - 8),
            10 | 11 => return None,
            _ if kind % 2 == 0 => Cell::Blob(bytes),
            _ => Cell::Text(std::str::from_utf8(bytes).ok()?),
        });
    }
    (header.is_empty() && body.is_empty()).then_some(found)
}
