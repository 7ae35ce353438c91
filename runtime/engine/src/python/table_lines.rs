//! Reads the lines of a CSV or TSV file for `load`, and packs their rows for an edit.
//!
//! `runtime/input/row_reader.py` defines what a line means. This reader takes only *plain* lines,
//! which leave no room for doubt and need no warning. If any line is not plain, it takes none.

use crate::python::source_lines::{LONGEST, PADDING, float, int};
use crate::store::digest::ordinary_prefix_length;
use crate::values::scalar::{DATE, Scalar, UUID};
use crate::values::wire::{put_array, put_int, put_scalar, put_str};
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyList, PyString};
use std::borrow::Cow;

/// Packs a cell, or returns `None` if the cell is not plain.
type PutCell = fn(&mut Vec<u8>, &str) -> Option<()>;
/// The packed rows, the size of each, the packed array of their excerpts, the short words, and the
/// cells of the first column unless they are ints. A NUL follows each word and each of these cells.
type Packed<'py> = (Bound<'py, PyBytes>, Vec<usize>, Bound<'py, PyBytes>, String, String);

/// See `_Column` in `runtime/input/plain_lines.py`.
#[derive(FromPyObject)]
struct Column {
    kind: String,
    place: Option<usize>,
    known: Vec<(String, Vec<u8>)>,
    is_wanted: bool,
}

#[pyclass(frozen)]
pub struct TableLines {
    columns: Vec<(Column, PutCell)>,
    /// How many cells a line has.
    width: usize,
    separator: u8,
    quoting: bool,
}

#[pymethods]
impl TableLines {
    #[new]
    fn new(columns: Vec<Column>, width: usize, separator: u8, quoting: bool) -> TableLines {
        let packers: Vec<_> = columns.iter().map(|column| packer(&column.kind)).collect();
        TableLines {
            columns: columns.into_iter().zip(packers).collect(),
            width,
            separator,
            quoting,
        }
    }

    /// Read pairs of a number and a line. The *excerpt* of a row has None in each column that is not
    /// wanted. A *short word* is a cell of at most `short` bytes that begins with a letter.
    fn read<'py>(&self, lines: &Bound<'py, PyList>, short: usize) -> Option<Packed<'py>> {
        let text = |pair: Bound<'py, PyAny>| pair.get_item(1).ok()?.cast_into::<PyString>().ok();
        let texts: Vec<_> = lines.iter().map(text).collect::<Option<_>>()?;
        let mut rows = Vec::with_capacity(texts.iter().flat_map(|line| line.len()).sum());
        let (mut sizes, mut excerpts) = (Vec::new(), Vec::new());
        let (mut cells, mut words, mut firsts) = (Vec::new(), String::new(), String::new());
        let (first, _) = self.columns.first()?;
        put_array(&mut excerpts, texts.len());
        for line in &texts {
            self.split(line.to_str().ok().filter(|line| line.len() <= LONGEST)?, &mut cells)?;
            let start = rows.len();
            self.put_row(&cells, &mut rows, &mut excerpts)?;
            sizes.push(rows.len() - start);
            if first.kind != "int" || first.place.is_none() {
                firsts.extend([cells.get(first.place.unwrap_or(self.width - 1))?.as_ref(), "\0"]);
            }
            for cell in &cells {
                if cell.len() <= short && cell.starts_with(char::is_alphabetic) {
                    words.extend([cell.as_ref(), "\0"]);
                }
            }
        }
        let py = lines.py();
        Some((PyBytes::new(py, &rows), sizes, PyBytes::new(py, &excerpts), words, firsts))
    }
}

impl TableLines {
    fn put_row(
        &self,
        cells: &[Cow<str>],
        rows: &mut Vec<u8>,
        excerpts: &mut Vec<u8>,
    ) -> Option<()> {
        put_array(rows, self.columns.len());
        put_array(excerpts, self.columns.len());
        for (column, put) in &self.columns {
            let cell: &str = match column.place {
                Some(place) => cells.get(place)?,
                None => "",
            };
            let start = rows.len();
            match column.known.iter().find(|(text, _)| text == cell) {
                Some((_, packed)) => rows.extend_from_slice(packed),
                None => put(rows, cell)?,
            }
            match column.is_wanted {
                true => excerpts.extend_from_slice(&rows[start..]),
                false => excerpts.push(0xC0),
            }
        }
        Some(())
    }

    /// Find the cells of a line. No cell may have spaces around it, and some cell must have text.
    fn split<'l>(&self, line: &'l str, cells: &mut Vec<Cow<'l, str>>) -> Option<()> {
        let separator = self.separator;
        let line = line.strip_suffix('\n').unwrap_or(line);
        (separator != b'\t' || !line.contains('\\')).then_some(())?;
        let mut rest = line;
        cells.clear();
        loop {
            if let Some(inside) = rest.strip_prefix('"').filter(|_| self.quoting) {
                let (cell, after) = quoted(inside)?;
                cells.push(cell);
                rest = after;
            } else {
                let ends = |byte| (byte == separator) | (byte == b'"') | (byte == b'\n');
                let (cell, after) = rest.split_at(ordinary_prefix_length(rest.as_bytes(), ends));
                (!cell.starts_with(PADDING) && !cell.ends_with(PADDING)).then_some(())?;
                cells.push(cell.into());
                rest = after;
            }
            if rest.is_empty() {
                let has_text = cells.iter().any(|cell| !cell.is_empty());
                return (has_text && cells.len() == self.width).then_some(());
            }
            rest = rest.strip_prefix(char::from(separator))?;
        }
    }
}

/// Return the cell that follows an opening quote, and the text after its closing quote.
fn quoted(inside: &str) -> Option<(Cow<'_, str>, &str)> {
    let first = inside.find('"')?;
    let mut end = first;
    while inside[end + 1..].starts_with('"') {
        end += 2 + inside[end + 2..].find('"')?;
    }
    // Whether these two are None depends on the program that has written the file.
    let cell = Some(&inside[..end]).filter(|cell| !["", "\\N"].contains(cell))?;
    let cell = if end == first { cell.into() } else { cell.replace("\"\"", "\"").into() };
    Some((cell, &inside[end + 1..]))
}

fn packer(kind: &str) -> PutCell {
    match kind {
        "int" => |out, cell| int(cell).map(|value| put_int(out, value)),
        "float" => |out, cell| {
            out.push(0xCB);
            float(cell).map(|value| out.extend_from_slice(&value.to_be_bytes()))
        },
        "str" => |out, cell| {
            put_str(out, cell.as_bytes());
            Some(())
        },
        "Decimal" => |out, cell| {
            let value = float(cell).and_then(|_| Scalar::parse(cell)?.checked());
            value.map(|value| put_scalar(out, value.to_canonical()))
        },
        "date" => |out, cell| Scalar::of_text(DATE, cell).map(|value| put_scalar(out, value)),
        "datetime" => |out, cell| Scalar::of_zoned_time(cell).map(|value| put_scalar(out, value)),
        "UUID" => |out, cell| Scalar::of_text(UUID, cell).map(|value| put_scalar(out, value)),
        _ => |_, _| None,
    }
}
