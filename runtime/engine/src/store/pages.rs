//! Reads a table `WITHOUT ROWID` from the pages of an SQLite file, in the order of its key.
//!
//! Python's `sqlite3` takes several times as long. This reader need not be trusted: the store
//! compares the digest of what it finds. The format is at <https://sqlite.org/fileformat2.html>.

use crate::store::digest::Sum;
use crate::store::json::{parse_with_shape, plain_string, word_of};
use crate::store::sqlite_values::Cell;
use crate::values::interner::{Interner, hash_bytes};
use crate::values::lattice::{NoCallbacks, conform};
use crate::values::python_conversion::convert_unchanged;
use crate::values::scalar::Scalar;
use crate::values::types::Type;
use crate::values::word::Word;
use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedBytes;
use pyo3::types::PyTuple;

/// The first byte of an inner page, and of a leaf page, in a `WITHOUT ROWID` table.
const INNER: u8 = 2;
const LEAF: u8 = 10;
/// No sound tree of SQLite is this deep. The limit stops the walk if a damaged tree has a cycle.
const DEEPEST: usize = 32;
/// The least size of a page of SQLite, and the greatest size of a row, in bytes.
const SMALLEST_PAGE: usize = 512;
const LONGEST_ROW: usize = 1 << 30;
/// How many bytes a value of each kind has, unless it is a text or a blob.
static SIZES: [usize; 12] = [0, 1, 2, 3, 4, 6, 8, 8, 0, 0, 0, 0];
/// One read takes `MANY` rows, or stops earlier at about `LONG` bytes.
const MANY: usize = 50;
const LONG: usize = 1 << 20;
/// A reader reports its progress each time that it has read this many rows.
const NEWS: usize = 10_000;

/// A stored column: whether it has floats, whether it has bools, the Python function that decodes
/// its values, and the shape of the values if they are JSON.
#[derive(FromPyObject)]
struct Column(bool, bool, Option<Py<PyAny>>, Option<(Py<PyAny>,)>);

impl Column {
    fn value<'py>(&self, py: Python<'py>, cell: Cell) -> PyResult<Bound<'py, PyAny>> {
        if let (Cell::Text(text), Some((shape,))) = (cell, &self.3)
            && let Some(value) = parse_with_shape(text, shape.bind(py))
        {
            return Ok(value);
        }
        match &self.2 {
            Some(translate) => translate.bind(py).call1((cell.value(py),)),
            None => Ok(cell.value(py)),
        }
    }

    /// Return the string in a cell, if a column of this type takes it without a call into Python.
    fn string<'b>(&self, cell: Cell<'b>, type_: &Type) -> Option<&'b str> {
        match (cell, type_) {
            (Cell::Text(text), Type::Str) if self.2.is_none() => Some(text),
            (Cell::Text(text), Type::Any) if self.3.is_some() => plain_string(text),
            _ => None,
        }
    }

    /// Return the word of a cell, or `None` if its value must be converted to the column's type.
    /// Most cells are read without a call into Python.
    fn word(&self, py: Python, interner: &mut Interner, cell: Cell, type_: &Type) -> Option<Word> {
        match (self.string(cell, type_), cell, type_) {
            (Some(text), ..) => Some(interner.str(text)),
            (_, Cell::Int(int), Type::Int) => Some(interner.int(int)),
            (_, Cell::Text(text), _) if self.3.is_some() => of_json(interner, text, type_)
                .or_else(|| convert_unchanged(interner, &self.value(py, cell).ok()?, type_)),
            (_, Cell::Null, Type::Optional(_)) if self.3.is_none() => {
                convert_unchanged(interner, &cell.value(py), type_)
            }
            _ => match scalar(cell, type_) {
                Some(value) => Some(interner.scalar_word(value)),
                None => convert_unchanged(interner, &self.value(py, cell).ok()?, type_),
            },
        }
    }
}

/// Parse the text in a cell as a scalar, such as a date. The column holds no JSON, and the text
/// must be exactly what `put_text` writes.
fn scalar(cell: Cell, type_: &Type) -> Option<Scalar> {
    match (cell, type_) {
        (Cell::Text(text), Type::Scalar(code)) => Scalar::of_text(*code, text),
        (_, Type::Optional(inner)) => scalar(cell, inner),
        _ => None,
    }
}

/// Return the word of a JSON text, such as the batch in a vote, unless that needs Python's help.
fn of_json(interner: &mut Interner, text: &str, type_: &Type) -> Option<Word> {
    let word = word_of(interner, text)?;
    conform(interner, &mut NoCallbacks, word, type_).ok()
}

/// An iterator of rows. The engine takes them without making Python objects.
///
/// The first pass is for `digest`. The second one gives the rows, and fails if they have changed.
#[pyclass]
pub struct Pages {
    tree: Tree,
    salt: PyBackedBytes,
    columns: Vec<Column>,
    /// How many rows have been read. `progress` is called with this number now and then.
    count: usize,
    progress: Py<PyAny>,
    /// A hash of the bytes of the rows that this pass has read.
    seen: u64,
    /// In the second pass: the hash of the first pass, and what to raise if the file has changed.
    checked: Option<(u64, Py<PyAny>)>,
    /// How many rows `digest` has found.
    pub rows: usize,
}

#[pymethods]
impl Pages {
    #[new]
    fn new(tree: Tree, salt: PyBackedBytes, columns: Vec<Column>, progress: Py<PyAny>) -> Pages {
        Pages { tree, salt, columns, count: 0, progress, seen: 0, checked: None, rows: 0 }
    }

    /// Pass over all rows, and return the sum of their digests.
    fn digest(&mut self, py: Python<'_>) -> PyResult<u64> {
        let (mut sum, salt) = (Sum::default(), self.salt.to_vec());
        while !self.tree.has_ended() {
            self.read(py, MANY, |cells, columns| {
                cells.chunks(columns.len()).try_for_each(|row| {
                    sum.add(&salt, row.len(), |text, place| row[place].put(py, text))
                })
            })?;
        }
        self.rows = std::mem::take(&mut self.count);
        Ok(sum.total())
    }

    /// Begin the second pass. The rows may have moved to other pages.
    fn again(&mut self, tree: Tree, progress: Py<PyAny>, changed: Py<PyAny>) {
        self.checked = Some((std::mem::take(&mut self.seen), changed));
        (self.tree, self.progress) = (tree, progress);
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
    /// Append the words of the next few rows. A row that does not fit `types` directly goes through
    /// `convert`.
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
            interner.prefetch_strings(
                all.filter_map(|(&cell, (column, type_))| column.string(cell, type_)),
            );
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

    /// Call `take` with the cells of the next `most` rows. There are fewer rows at the end of the
    /// table, and if the rows are long.
    fn read<T>(
        &mut self,
        py: Python<'_>,
        most: usize,
        take: impl FnOnce(&[Cell], &[Column]) -> PyResult<T>,
    ) -> PyResult<T> {
        let odd = || match &self.checked {
            Some((_, changed)) => PyErr::from_value(changed.bind(py).clone()),
            None => PyValueError::new_err("a page is not as expected"),
        };
        let (mut bytes, mut records) = (Vec::with_capacity(64 * most), Vec::with_capacity(most));
        while records.len() < most && bytes.len() < LONG && !self.tree.has_ended() {
            let start = bytes.len();
            self.tree.step(py, &mut bytes).ok_or_else(|| PyErr::take(py).unwrap_or_else(odd))?;
            records.extend((bytes.len() > start).then_some(start..bytes.len()));
        }
        let mut found = Vec::with_capacity(records.len() * self.columns.len());
        for record in records.iter().map(|span| &bytes[span.clone()]) {
            self.seen = hash_bytes(self.seen, record);
            cells(record, &self.columns, &mut found).ok_or_else(odd)?;
        }
        if self.tree.has_ended() && self.checked.as_ref().is_some_and(|it| it.0 != self.seen) {
            return Err(odd());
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

/// A walk through the pages of a table. Python passes it as a pair: a function that reads a page,
/// and the number of the root page.
struct Tree {
    reader: Py<PyAny>,
    /// The page to enter next, if the last step has led to one.
    child: Option<usize>,
    /// The way from the root to the next row: pages, each with its next step.
    path: Vec<(PyBackedBytes, usize)>,
}

impl<'py> FromPyObject<'_, 'py> for Tree {
    type Error = PyErr;

    fn extract(pair: Borrowed<'_, 'py, PyAny>) -> PyResult<Tree> {
        let (reader, root) = pair.extract()?;
        Ok(Tree { reader, child: Some(root), path: Vec::new() })
    }
}

impl Tree {
    fn has_ended(&self) -> bool {
        self.child.is_none() && self.path.is_empty()
    }

    /// Take one step, and append the record of the row that it comes to, if any.
    ///
    /// Inner pages hold rows, too. On an inner page, the steps alternate between a child and a row.
    fn step(&mut self, py: Python<'_>, out: &mut Vec<u8>) -> Option<()> {
        let fetch = |number| page(self.reader.bind(py), number);
        if let Some(child) = self.child.take() {
            self.path.push((fetch(child).filter(|_| self.path.len() < DEEPEST)?, 0));
        }
        let (page, next) = self.path.last_mut()?;
        let (step, count) = (std::mem::replace(next, *next + 1), number(page, 3, 2)?);
        let cell = |header: usize, nth: usize| page.get(number(page, header + 2 * nth, 2)?..);
        match page[0] {
            LEAF if step < count => record(cell(8, step)?, page.len(), fetch, out)?,
            INNER if step > 2 * count => drop(self.path.pop()),
            INNER if step % 2 == 1 => {
                record(cell(12, step / 2)?.get(4..)?, page.len(), fetch, out)?
            }
            INNER if step == 2 * count => self.child = Some(number(page, 8, 4)?),
            INNER => self.child = Some(number(cell(12, step / 2)?, 0, 4)?),
            LEAF => drop(self.path.pop()),
            _ => return None,
        }
        Some(())
    }
}

/// Read a page. If Python raises something, such as KeyboardInterrupt, that stays pending.
fn page(reader: &Bound<'_, PyAny>, number: usize) -> Option<PyBackedBytes> {
    let page = reader.call1((number,)).map_err(|error| error.restore(reader.py())).ok()?;
    page.extract::<PyBackedBytes>().ok().filter(|page| page.len() >= SMALLEST_PAGE)
}

/// Append the record of a cell. The rest of a long record is in a chain of further pages.
fn record(
    mut cell: &[u8],
    page_size: usize,
    fetch: impl Fn(usize) -> Option<PyBackedBytes>,
    out: &mut Vec<u8>,
) -> Option<()> {
    let size = varint(&mut cell).filter(|size| (1..=LONGEST_ROW).contains(size))?;
    let [least, most] = [32, 64].map(|share| (page_size - 12) * share / 255 - 23);
    if size <= most {
        return cell.get(..size).map(|whole| out.extend_from_slice(whole));
    }
    let here = least + (size - least) % (page_size - 4);
    let here = if here <= most { here } else { least };
    let (end, mut next) = (out.len() + size, number(cell, here, 4)?);
    out.extend_from_slice(&cell[..here]);
    while out.len() < end {
        let page = fetch(next)?;
        out.extend_from_slice(&page[4..page.len().min(4 + end - out.len())]);
        next = number(&page, 0, 4)?;
    }
    Some(())
}

fn number(bytes: &[u8], start: usize, width: usize) -> Option<usize> {
    let bytes = bytes.get(start..start + width)?;
    Some(bytes.iter().fold(0, |number, &byte| number << 8 | usize::from(byte)))
}

/// Read a size. It has seven bits in each of at most five bytes.
#[inline(always)]
fn varint(rest: &mut &[u8]) -> Option<usize> {
    if let [only @ 0..0x80, after @ ..] = *rest {
        *rest = after;
        return Some(usize::from(*only));
    }
    let (bytes, after) = rest.split_at(1 + rest.iter().take(5).position(|&byte| byte < 0x80)?);
    *rest = after;
    Some(bytes.iter().fold(0, |number, &byte| number << 7 | usize::from(byte & 0x7F)))
}

/// Append the values of a record, as they were written. The record's header gives the kind of each
/// value.
fn cells<'b>(record: &'b [u8], columns: &[Column], found: &mut Vec<Cell<'b>>) -> Option<()> {
    let (mut header, mut body) = record.split_at_checked(varint(&mut { record })?)?;
    varint(&mut header)?;
    for &Column(has_floats, has_bools, ..) in columns {
        let kind = varint(&mut header)?;
        let size = SIZES.get(kind).copied();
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
