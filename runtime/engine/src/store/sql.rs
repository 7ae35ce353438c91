//! Translates packed changes for SQLite, and sums their digests.
//!
//! `runtime/store/sql_tables.py` defines both. That Python code also handles a long value that is only
//! in a journal, and a set whose elements have no `Rank`.

use crate::store::digest::{Sum, put_digits};
use crate::store::json::{self, put_bytes, put_float, put_string};
use crate::store::net_changes::skip;
use crate::store::sqlite_values::Cell;
use crate::values::long_value_references::{BYTES, REFERENCE_HEADER, SET, TEXT, TUPLE};
use crate::values::scalar::{DECIMAL, Scalar};
use crate::values::wire::Reader;
use crate::values::word::as_utf8;
use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyDict, PyTuple};
use std::collections::HashMap;
use std::io::Write;

/// Python handles values that nest deeper.
const DEEPEST: usize = 16;

type Rows<'py> = Vec<Bound<'py, PyTuple>>;
/// The form and the bytes of long values, by their serial numbers.
type Long<'py> = HashMap<u64, (u8, Bound<'py, PyBytes>)>;

/// Reads packed values, and follows their references.
struct Source<'b, 'py> {
    py: Python<'py>,
    reader: Reader<'b>,
    long: &'b Long<'py>,
    /// Has the layers of sets. It may read them only when they are asked for.
    layers: &'b Bound<'py, PyAny>,
}

/// Sorts the elements of a set as `bloomish/ir/value_order.py` does. A float, a decimal and an inner set
/// have no rank.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Rank<'b> {
    Null,
    Bool(bool),
    Int(i64),
    Text(&'b str),
    Blob(&'b [u8]),
    Tuple(Vec<Rank<'b>>),
    Scalar(u8, i128),
}

/// The name of a table, the salt of its digests, and for each column whether it has JSON.
#[derive(FromPyObject)]
struct Table(String, Vec<u8>, Vec<bool>);

/// The removed or the added rows of one table.
#[derive(Default)]
struct Side<'py> {
    rows: Rows<'py>,
    sum: Sum,
}

#[pyclass(frozen)]
pub struct Translator {
    tables: Vec<Table>,
}

#[pymethods]
impl Translator {
    #[new]
    fn new(tables: Vec<Table>) -> Translator {
        Translator { tables }
    }

    /// Return for each table in some joined changes: its name, the removed rows, the added rows,
    /// and the change of its digest. Return the rows only if `wanted` is set.
    fn translate<'py>(
        &self,
        py: Python<'py>,
        joined: &[u8],
        long: Bound<'py, PyDict>,
        wanted: bool,
    ) -> Option<Vec<(&str, Rows<'py>, Rows<'py>, u64)>> {
        let mut found: Vec<(&Table, [Side; 2])> = Vec::new();
        let others = long
            .iter()
            .flat_map(|(serial, value)| Some((serial.extract().ok()?, value.extract().ok()?)));
        let (layers, long) = (long.as_any(), &others.collect());
        let mut source = Source { py, reader: Reader::new(joined), long, layers };
        let mut text = Vec::new();
        while !source.reader.at_end() {
            let name = source.reader.str().ok()?;
            if found.iter().all(|(table, _)| table.0 != name) {
                found.push((self.tables.iter().find(|table| table.0 == name)?, Default::default()));
            }
            let (table, sides) = found.iter_mut().find(|(table, _)| table.0 == name)?;
            (source.reader.array().ok()? == sides.len()).then_some(())?;
            for side in sides {
                for _ in 0..source.reader.array().ok()? {
                    side.take_row(&mut source, table, wanted, &mut text)?;
                }
            }
        }
        let totals = found.into_iter().map(|(table, [mut old, mut new])| {
            (&table.0[..], old.rows, new.rows, new.sum.total().wrapping_sub(old.sum.total()))
        });
        Some(totals.collect())
    }
}

impl<'py> Side<'py> {
    /// Read a row. `text` is room for its JSON.
    fn take_row(
        &mut self,
        source: &mut Source<'_, 'py>,
        Table(_, salt, has_json): &Table,
        wanted: bool,
        text: &mut Vec<u8>,
    ) -> Option<()> {
        let py = source.py;
        (source.reader.array().ok()? == has_json.len()).then_some(())?;
        let mut values = Vec::with_capacity(if wanted { has_json.len() } else { 0 });
        let put = |hashed: &mut Vec<u8>, place: usize| {
            let cell = if has_json[place] { source.json(text) } else { source.plain(text) };
            let cell = cell.ok_or_else(|| PyValueError::new_err("an unusual value"))?;
            values.extend(wanted.then(|| match cell {
                // `sqlite3` binds an int much faster.
                Cell::Bool(truth) => Cell::Int(truth.into()).value(py),
                _ => cell.value(py),
            }));
            cell.put(py, hashed)
        };
        self.sum.add(salt, has_json.len(), put).ok()?;
        if wanted {
            self.rows.push(PyTuple::new(py, values).ok()?);
        }
        Some(())
    }
}

impl<'b, 'py> Source<'b, 'py> {
    /// Read a value for a column that does not hold JSON.
    fn plain<'t>(&mut self, text: &'t mut Vec<u8>) -> Option<Cell<'t>>
    where
        'b: 't,
    {
        if self.has_scalar() {
            text.clear();
            self.scalar()?.put_text(text)?;
            return as_utf8(text).map(Cell::Text);
        }
        self.cell().map(|cell| if let Cell::Float(f) = cell { Cell::Float(f + 0.0) } else { cell })
    }

    /// Read a value as JSON.
    fn json<'t>(&mut self, text: &'t mut Vec<u8>) -> Option<Cell<'t>> {
        text.clear();
        self.put_json(text, DEEPEST)?;
        std::str::from_utf8(text).ok().map(Cell::Text)
    }

    fn put_json(&mut self, text: &mut Vec<u8>, depth: usize) -> Option<()> {
        if let Some(elements) = self.reader.read_extension_with_mark(SET) {
            return self.put_set(text, elements, depth.checked_sub(1)?);
        }
        let cell = match self.reader.peek()? {
            0x90..=0x9F | 0xDC | 0xDD => return self.put_array(text, depth),
            0xC7 if self.has_scalar() => return self.put_tagged(text),
            0xC7 => match self.read_reference()? {
                (TUPLE, packed) => {
                    return Source { reader: Reader::new(packed), ..*self }.put_array(text, depth);
                }
                long => long_cell(long)?,
            },
            _ => self.cell()?,
        };
        match cell {
            Cell::Null => text.extend(b"null"),
            Cell::Bool(truth) => write!(text, "{truth}").ok()?,
            Cell::Int(int) => put_digits(text, int),
            Cell::Float(float) => put_float(self.py, text, float)?,
            Cell::Text(string) => put_string(text, string.as_bytes()),
            Cell::Blob(bytes) => put_bytes(text, bytes),
        }
        Some(())
    }

    fn put_array(&mut self, text: &mut Vec<u8>, depth: usize) -> Option<()> {
        text.push(b'[');
        for place in 0..self.reader.array().ok()? {
            text.extend((place > 0).then_some(b','));
            self.put_json(text, depth.checked_sub(1)?)?;
        }
        text.push(b']');
        Some(())
    }

    /// Write the packed elements of a set in their order. Python packs them in any order.
    fn put_set(&self, text: &mut Vec<u8>, packed: &'b [u8], depth: usize) -> Option<()> {
        let layers = self.read_layers(packed)?;
        let (mut texts, mut elements) = (Vec::new(), Vec::new());
        for packed in layers.iter().map(|layer| layer.as_bytes()).chain([packed]) {
            let [mut ranks, mut values] =
                [packed; 2].map(|it| Source { reader: Reader::new(it), ..*self });
            ranks.reader.array().ok()?;
            for _ in 0..values.reader.array().ok()? {
                let start = texts.len();
                values.put_json(&mut texts, depth)?;
                elements.push((ranks.rank()?, start, texts.len()));
            }
        }
        elements.sort_unstable();
        text.extend(json::SET.bytes().chain(*b"["));
        for (place, (_, start, end)) in elements.into_iter().enumerate() {
            text.extend((place > 0).then_some(b','));
            text.extend_from_slice(&texts[start..end]);
        }
        text.extend(b"]}");
        Some(())
    }

    /// Return the layers that a packed set refers to after its own elements.
    fn read_layers(&self, mut packed: &[u8]) -> Option<Vec<Bound<'py, PyBytes>>> {
        skip(&mut packed)?;
        let (mut reader, mut layers) = (Reader::new(packed), Vec::new());
        while !reader.at_end() {
            let layer = self.layers.get_item(read_serial(&mut reader)?).ok()?.get_item(1).ok()?;
            layers.push(self.py.get_type::<PyBytes>().call1((layer,)).ok()?.cast_into().ok()?);
        }
        Some(layers)
    }

    /// Read a value that `put_json` has accepted, and that is therefore not too deep.
    fn rank(&mut self) -> Option<Rank<'b>> {
        if let 0x90..=0x9F | 0xDC | 0xDD = self.reader.peek()? {
            let items = (0..self.reader.array().ok()?).map(|_| self.rank());
            return items.collect::<Option<_>>().map(Rank::Tuple);
        }
        if self.has_scalar() {
            let scalar = self.scalar().filter(|scalar| scalar.code != DECIMAL)?;
            return Some(Rank::Scalar(scalar.code, scalar.number));
        }
        Some(match self.cell()? {
            Cell::Null => Rank::Null,
            Cell::Bool(truth) => Rank::Bool(truth),
            Cell::Int(int) => Rank::Int(int),
            Cell::Float(_) => return None,
            Cell::Text(text) => Rank::Text(text),
            Cell::Blob(bytes) => Rank::Blob(bytes),
        })
    }

    /// Write a scalar as JSON that tells its type.
    fn put_tagged(&mut self, text: &mut Vec<u8>) -> Option<()> {
        let scalar = self.scalar()?;
        for part in [json::TAG, scalar.class()?, "\":\""] {
            text.extend_from_slice(part.as_bytes());
        }
        scalar.put_text(text)?;
        text.extend_from_slice(b"\"}");
        Some(())
    }

    /// Return whether the next value is a scalar: a MessagePack extension that is not a reference.
    fn has_scalar(&self) -> bool {
        self.reader.is_at(&[0xC7]) && !self.reader.is_at(&REFERENCE_HEADER)
    }

    fn scalar(&mut self) -> Option<Scalar> {
        self.reader.expect(&[0xC7]).and_then(|()| self.reader.extension()).ok()
    }

    fn cell(&mut self) -> Option<Cell<'b>> {
        match self.reader.peek()? {
            0xC7 => long_cell(self.read_reference()?),
            _ => Cell::read(&mut self.reader),
        }
    }

    /// Read a reference. Return the form and the bytes of its value.
    fn read_reference(&mut self) -> Option<(u8, &'b [u8])> {
        let serial = read_serial(&mut self.reader)?;
        self.long.get(&serial).map(|(form, bytes)| (*form, bytes.as_bytes()))
    }
}

fn read_serial(reader: &mut Reader<'_>) -> Option<u64> {
    reader.expect(&REFERENCE_HEADER).ok()?;
    Some(u64::from_le_bytes(*reader.take(12).ok()?.first_chunk()?))
}

fn long_cell((form, bytes): (u8, &[u8])) -> Option<Cell<'_>> {
    match form {
        BYTES => Some(Cell::Blob(bytes)),
        TEXT => std::str::from_utf8(bytes).ok().map(Cell::Text),
        _ => None,
    }
}
