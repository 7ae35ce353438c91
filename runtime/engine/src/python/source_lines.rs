//! Reads the lines of a source, and packs their rows for a node, without a Python object per value.
//!
//! `runtime/input/record_parsing.py` defines what a line means. This reader takes only *plain*
//! lines, which leave no room for doubt. If any line is not plain, it takes none.

use crate::values::wire::{put_array, put_int, put_str};
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyList, PyString};

/// A line of more bytes than this is not plain.
pub const LONGEST: usize = 1 << 16;
/// A number with more characters than this is no plain float, because it may lose digits.
const FLOAT_DIGITS: usize = 15;
pub const PADDING: [char; 4] = [' ', '\t', '\r', '\u{a0}'];

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Int,
    Float,
    Bool,
    Str,
    /// The column gets the number of its record, and has no cell.
    Id,
}

/// The least and the greatest time, and how far a time is at most behind and ahead of all earlier
/// ones.
type TimeSpread = (i64, i64, i128, i128);

#[pyclass(frozen)]
pub struct Lines {
    /// For each column: its kind, and the place of its cell.
    columns: Vec<(Kind, usize)>,
    /// For each cell: its key in a JSON object, and whether it holds a text.
    cells: Vec<(String, bool)>,
    /// The separator of CSV. Without one, the lines are JSON.
    separator: Option<u8>,
    time: Option<usize>,
}

#[pymethods]
impl Lines {
    /// `columns` has the kind of each column, and the place of its cell among `names`. `time` is an
    /// int column.
    #[new]
    fn new(
        columns: Vec<(String, usize)>,
        names: Vec<String>,
        separator: Option<u8>,
        time: Option<usize>,
    ) -> Lines {
        let kind = |name: &str| match name {
            "int" => Kind::Int,
            "float" => Kind::Float,
            "bool" => Kind::Bool,
            "id" => Kind::Id,
            _ => Kind::Str,
        };
        let columns: Vec<_> = columns.iter().map(|(name, place)| (kind(name), *place)).collect();
        let is_text = |place| columns.contains(&(Kind::Str, place));
        let cells = names.into_iter().zip(0..).map(|(name, at)| (name, is_text(at))).collect();
        Lines { columns, cells, separator, time }
    }

    /// Return the packed rows, one after the other, and the spread of their times after `newest`.
    /// `id` is the number of the first record.
    fn read<'py>(
        &self,
        records: &Bound<'py, PyList>,
        id: i64,
        newest: i64,
    ) -> Option<(Bound<'py, PyBytes>, TimeSpread)> {
        let py = records.py();
        let records: Vec<_> = records.iter().collect();
        let mut out = Vec::with_capacity(8 * records.len() * self.columns.len());
        let (mut cells, mut spread) = (Vec::new(), (i64::MAX, newest, i128::MIN, i128::MIN));
        for (record, id) in records.iter().zip(id..) {
            let line = text_of(record).filter(|line| line.len() <= LONGEST)?;
            cells.clear();
            match self.separator {
                Some(separator) => split(line, separator, &mut cells)?,
                None => self.values(line, &mut cells)?,
            }
            (cells.len() == self.cells.len()).then_some(())?;
            if let Some(time) = self.put_row(&mut out, &cells, id)? {
                let (least, newest, behind, ahead) = spread;
                let gap = i128::from(newest) - i128::from(time);
                spread = (least.min(time), newest.max(time), behind.max(gap), ahead.max(-gap));
            }
        }
        Some((PyBytes::new(py, &out), spread))
    }
}

impl Lines {
    /// Pack a row, and return its time if it has one.
    fn put_row(&self, out: &mut Vec<u8>, cells: &[&str], id: i64) -> Option<Option<i64>> {
        let mut time = None;
        put_array(out, self.columns.len());
        for (column, &(kind, place)) in self.columns.iter().enumerate() {
            match kind {
                Kind::Int | Kind::Id => {
                    let int = if kind == Kind::Id { id } else { int(cells.get(place)?)? };
                    time = if self.time == Some(column) { Some(int) } else { time };
                    put_int(out, int);
                }
                Kind::Float => {
                    out.push(0xCB);
                    out.extend_from_slice(&float(cells.get(place)?)?.to_be_bytes());
                }
                Kind::Bool => out.push(0xC2 | u8::from(cells.get(place)?.parse::<bool>().ok()?)),
                Kind::Str => put_str(out, cells.get(place)?.as_bytes()),
            }
        }
        Some(time)
    }

    /// Find the cells of a JSON array, or of an object that has each key once and no other key.
    fn values<'l>(&self, line: &'l str, cells: &mut Vec<&'l str>) -> Option<()> {
        let mut rest = Json(line);
        let is_object = rest.skip(b'{').is_some();
        if !is_object {
            rest.skip(b'[')?;
        }
        let mut seen = 0_u128;
        cells.resize(self.cells.len(), "");
        for nth in 0..self.cells.len() {
            if nth > 0 {
                rest.skip(b',')?;
            }
            let mut place = nth;
            if is_object {
                let key = rest.text()?;
                if self.cells[nth].0 != key {
                    place = self.cells.iter().position(|(name, _)| name == key)?;
                }
                rest.skip(b':')?;
                let bit = 1_u128.checked_shl(place as u32).filter(|bit| seen & bit == 0)?;
                seen |= bit;
            }
            cells[place] = if self.cells[place].1 { rest.text()? } else { rest.word() };
        }
        rest.skip(if is_object { b'}' } else { b']' })?;
        rest.skip_spaces();
        rest.0.is_empty().then_some(())
    }
}

/// What is left of a line of JSON.
struct Json<'l>(&'l str);

impl<'l> Json<'l> {
    fn take_while(&mut self, goes_on: impl Fn(u8) -> bool) -> &'l str {
        let end = self.0.bytes().position(|byte| !goes_on(byte)).unwrap_or(self.0.len());
        let (taken, rest) = self.0.split_at(end);
        self.0 = rest;
        taken
    }

    fn skip_spaces(&mut self) {
        self.take_while(|byte| matches!(byte, b' ' | b'\t' | b'\r' | b'\n'));
    }

    fn skip(&mut self, mark: u8) -> Option<()> {
        self.skip_spaces();
        self.0 = self.0.strip_prefix(char::from(mark))?;
        Some(())
    }

    /// Take a text without escapes.
    fn text(&mut self) -> Option<&'l str> {
        self.skip(b'"')?;
        let text = self.take_while(|byte| byte >= b' ' && byte != b'"' && byte != b'\\');
        self.0 = self.0.strip_prefix('"')?;
        Some(text)
    }

    /// Take what may be a number or a bool.
    fn word(&mut self) -> &'l str {
        self.skip_spaces();
        self.take_while(|byte| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'.')
    }
}

fn text_of<'r>(record: &'r Bound<'_, PyAny>) -> Option<&'r str> {
    match record.cast_exact::<PyString>() {
        Ok(text) => text.to_str().ok(),
        Err(_) => std::str::from_utf8(record.cast_exact::<PyBytes>().ok()?.as_bytes()).ok(),
    }
}

/// Find the cells of a line of CSV that has no quotes, and is not blank.
fn split<'l>(line: &'l str, separator: u8, cells: &mut Vec<&'l str>) -> Option<()> {
    let (mut start, mut may_be_padded) = (0, false);
    for (at, byte) in line.bytes().enumerate() {
        if byte == separator {
            cells.push(line.get(start..at)?);
            start = at + 1;
        } else if byte as i8 <= b'"' as i8 {
            (byte != b'"').then_some(())?;
            may_be_padded = true;
        }
    }
    cells.push(line.get(start..)?);
    if may_be_padded {
        cells.iter_mut().for_each(|cell| *cell = cell.trim_matches(PADDING));
    }
    line.bytes().any(|byte| byte.is_ascii_graphic() && byte != separator).then_some(())
}

/// Read an int as JSON writes it.
#[inline(always)]
pub fn int(cell: &str) -> Option<i64> {
    let digits = cell.strip_prefix('-').unwrap_or(cell).as_bytes();
    matches!(digits, [b'0'] | [b'1'..=b'9', ..]).then_some(())?;
    if digits.len() > i64::MAX.ilog10() as usize {
        return cell.parse().ok(); // it may overflow
    }
    let add =
        |sum: i64, &byte: &u8| byte.is_ascii_digit().then(|| 10 * sum + i64::from(byte - b'0'));
    let magnitude = digits.iter().try_fold(0, add)?;
    Some(if digits.len() < cell.len() { -magnitude } else { magnitude })
}

/// Read a short float without an exponent. A negative zero is left to Python.
pub fn float(cell: &str) -> Option<f64> {
    let (whole, fraction) = cell.split_once('.').unwrap_or((cell, "0"));
    let is_fraction = !fraction.is_empty() && fraction.bytes().all(|byte| byte.is_ascii_digit());
    int(whole).filter(|_| is_fraction && cell.len() <= FLOAT_DIGITS)?;
    cell.parse().ok().filter(|float: &f64| *float != 0.0 || float.is_sign_positive())
}
