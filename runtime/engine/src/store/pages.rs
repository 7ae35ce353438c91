//! Reads a table `WITHOUT ROWID` from the pages of an SQLite file, in the order of its key.
//!
//! Python's `sqlite3` takes several times as long. This reader need not be trusted: the store
//! compares the digest of what it finds. The format is at <https://sqlite.org/fileformat2.html>.

use crate::store::digest::{put_bytes, put_str, put_value, Sum};
use crate::store::json::{plain_string, shaped};
use crate::values::convert::{from_python, quick};
use crate::values::interner::Interner;
use crate::values::lattice::{conform, NoCallbacks, Type};
use crate::values::word::Word;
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
/// So many rows are read together, or about so many bytes.
const MANY: usize = 50;
const LONG: usize = 1 << 20;
/// After so many rows, a reader says how far it is.
const NEWS: usize = 10_000;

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

    /// Return the string in a cell, if that is the value of a column of this type.
    fn string<'b>(&self, cell: Cell<'b>, type_: &Type) -> Option<&'b str> {
        match (cell, type_) {
            (Cell::Text(text), Type::Str) if self.2.is_none() => Some(text),
            (Cell::Text(text), Type::Any) if self.3.is_some() => plain_string(text),
            _ => None,
        }
    }

    /// Return the word of a cell, unless its value must be converted. Most need no Python.
    fn word(&self, py: Python, interner: &mut Interner, cell: Cell, type_: &Type) -> Option<Word> {
        match (self.string(cell, type_), cell, type_) {
            (Some(text), ..) => Some(interner.str(text)),
            (_, Cell::Int(int), Type::Int) => Some(interner.int(int)),
            (_, Cell::Text(text), _) if self.3.is_some() => of_json(py, interner, text, type_)
                .or_else(|| quick(interner, &self.value(py, cell).ok()?, type_)),
            _ => quick(interner, &self.value(py, cell).ok()?, type_),
        }
    }
}

/// Return the word of a JSON text, such as the batch in a vote, unless that needs Python's help.
fn of_json(py: Python, interner: &mut Interner, text: &str, type_: &Type) -> Option<Word> {
    let word = from_python(interner, &shaped(text, py.None().bind(py))?).ok()?;
    conform(interner, &mut NoCallbacks, word, type_).ok()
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

/// An iterator of rows. The engine takes them without making Python objects.
#[pyclass]
pub struct Pages {
    file: PyBackedBytes,
    salt: PyBackedBytes,
    columns: Vec<Column>,
    /// The way from the root to the next row: pages, each with its next step.
    path: Vec<(usize, usize)>,
    /// How many rows were read. `progress` is told that now and then.
    count: usize,
    progress: Py<PyAny>,
    root: usize,
    /// How many rows `digest` has found.
    pub rows: usize,
}

#[pymethods]
impl Pages {
    #[new]
    fn new(
        file: PyBackedBytes,
        root: usize,
        salt: PyBackedBytes,
        columns: Vec<Column>,
        progress: Py<PyAny>,
    ) -> Pages {
        Pages { file, salt, columns, path: vec![(root, 0)], count: 0, progress, root, rows: 0 }
    }

    /// Pass over all rows, and return the sum of their digests. Then begin again, and tell `progress`.
    fn digest(&mut self, py: Python<'_>, progress: Py<PyAny>) -> PyResult<u64> {
        let (mut sum, salt) = (Sum::default(), self.salt.to_vec());
        while !self.path.is_empty() {
            self.read(py, MANY, |cells, columns| {
                cells.chunks(columns.len()).try_for_each(|row| {
                    sum.add(&salt, row.len(), |text, place| row[place].put(py, text))
                })
            })?;
        }
        self.rows = std::mem::take(&mut self.count);
        (self.path, self.progress) = (vec![(self.root, 0)], progress);
        Ok(sum.total())
    }

    fn __iter__(slf: PyRef<'_, Self>) -> PyRef<'_, Self> {
        slf
    }

    fn __next__<'py>(&mut self, py: Python<'py>) -> PyResult<Option<Bound<'py, PyTuple>>> {
        self.read(py, 1, |row, columns| {
            (!row.is_empty()).then(|| tuple(py, row, columns)).transpose()
        })
    }
}

impl Pages {
    /// Append the words of the next few rows. `convert` takes a row that lacks the form of `types`.
    pub fn words<'py>(
        &mut self,
        py: Python<'py>,
        interner: &mut Interner,
        types: &[Type],
        words: &mut Vec<Word>,
        mut convert: impl FnMut(&mut Interner, Bound<'py, PyAny>) -> PyResult<Vec<Word>>,
    ) -> PyResult<()> {
        self.read(py, MANY, |cells, columns| {
            let described = || columns.iter().zip(types);
            let all = cells.iter().zip(described().cycle());
            interner.expect(all.filter_map(|(&cell, (column, type_))| column.string(cell, type_)));
            for row in cells.chunks(columns.len()) {
                let (start, each) = (words.len(), row.iter().zip(described()));
                words.extend(each.map_while(|(&cell, (c, t))| c.word(py, interner, cell, t)));
                if words.len() - start != types.len() || row.len() != types.len() {
                    words.truncate(start);
                    words.extend(convert(interner, tuple(py, row, columns)?.into_any())?);
                }
            }
            Ok(())
        })
    }

    /// Hand over the cells of the next rows: `most` rows, unless the table ends or they are long.
    fn read<T>(
        &mut self,
        py: Python<'_>,
        most: usize,
        take: impl FnOnce(&[Cell], &[Column]) -> PyResult<T>,
    ) -> PyResult<T> {
        let odd = || PyValueError::new_err("a page is not as expected");
        let file = File::new(&self.file).ok_or_else(odd)?;
        let (mut records, mut size) = (Vec::with_capacity(most), 0);
        while records.len() < most && size < LONG && !self.path.is_empty() {
            let record = file.step(&mut self.path).ok_or_else(odd)?;
            records.extend(record.inspect(|record| size += record.len()));
        }
        let mut found = Vec::with_capacity(records.len() * self.columns.len());
        for record in &records {
            cells(record, &self.columns, &mut found).ok_or_else(odd)?;
        }
        self.count += records.len();
        if self.count % NEWS < records.len() {
            self.progress.call1(py, (self.count,))?;
        }
        take(&found, &self.columns)
    }
}

fn tuple<'py>(py: Python<'py>, row: &[Cell], columns: &[Column]) -> PyResult<Bound<'py, PyTuple>> {
    let values = row.iter().zip(columns).map(|(&cell, column)| column.value(py, cell));
    PyTuple::new(py, values.collect::<PyResult<Vec<_>>>()?)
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

/// Append the values of a record, as they were written. Its header has the kind of each.
fn cells<'b>(record: &'b [u8], columns: &[Column], found: &mut Vec<Cell<'b>>) -> Option<()> {
    let (mut header, mut body) = record.split_at_checked(varint(&mut { record })?)?;
    varint(&mut header)?;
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
    (header.is_empty() && body.is_empty()).then_some(())
}
