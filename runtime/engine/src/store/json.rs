//! Writes and reads the JSON text of stored values, as `runtime/store/sql_tables.py` does.
//!
//! Both functions call back into that Python file for unusual values.

use crate::store::digest::{hex, ordinary_prefix_length};
use crate::store::sqlite_values::Cell;
use crate::values::interner::Interner;
use crate::values::python_conversion::{scalar_to_python, set_to_python};
use crate::values::scalar::Scalar;
use crate::values::word::{NONE, Word, bool_word};
use pyo3::prelude::*;
use pyo3::types::{PyBool, PyBytes, PyFloat, PyFrozenSet, PyInt, PyString, PyTuple};
use std::borrow::Cow;
use std::io::Write;

/// Python handles values that nest deeper.
const DEEPEST: usize = 16;
const BYTES: &str = "{\"bytes\":\"";
pub const SET: &str = "{\"set\":";
/// The JSON of a scalar begins with this prefix. Its class and its text follow:
/// `{"$date":"2030-01-31"}`.
pub const TAG: &str = "{\"$";
/// The characters that have a short escape, and the letter of each.
const ESCAPES: [(u8, u8); 7] = [
    (b'"', b'"'),
    (b'\\', b'\\'),
    (b'\n', b'n'),
    (b'\r', b'r'),
    (b'\t', b't'),
    (8, b'b'),
    (12, b'f'),
];

type Any<'py> = Bound<'py, PyAny>;

/// Return the text of a value. `in_order` returns the elements of a set as a sorted tuple.
#[pyfunction]
pub fn to_json<'py>(
    otherwise: &Any<'py>,
    in_order: &Any<'py>,
    value: &Any<'py>,
) -> PyResult<Any<'py>> {
    let mut text = Vec::new();
    match put(&mut text, value, in_order, DEEPEST) {
        Some(()) => Ok(PyString::from_bytes(value.py(), &text)?.into_any()),
        None => otherwise.call1((value,)),
    }
}

fn put<'py>(text: &mut Vec<u8>, value: &Any<'py>, in_order: &Any<'py>, depth: usize) -> Option<()> {
    if let Ok(string) = value.cast_exact::<PyString>() {
        put_string(text, string.to_str().ok()?.as_bytes());
    } else if let Ok(items) = value.cast_exact::<PyTuple>() {
        text.push(b'[');
        for (place, item) in items.iter_borrowed().enumerate() {
            text.extend((place > 0).then_some(b','));
            put(text, &item, in_order, depth.checked_sub(1)?)?;
        }
        text.push(b']');
    } else if value.is_exact_instance_of::<PyInt>() {
        write!(text, "{}", value.extract::<i64>().ok()?).ok()?;
    } else if let Ok(truth) = value.cast_exact::<PyBool>() {
        write!(text, "{}", truth.is_true()).ok()?;
    } else if value.is_exact_instance_of::<PyFrozenSet>() {
        text.extend(SET.bytes());
        put(text, &in_order.call1((value,)).ok()?, in_order, depth)?;
        text.push(b'}');
    } else if value.is_none() {
        text.extend(b"null");
    } else if let Ok(bytes) = value.cast_exact::<PyBytes>() {
        put_bytes(text, bytes.as_bytes());
    } else {
        put_float(value.py(), text, value.cast_exact::<PyFloat>().ok()?.value())?;
    }
    Some(())
}

pub fn put_bytes(text: &mut Vec<u8>, bytes: &[u8]) {
    text.extend(BYTES.bytes());
    text.extend(bytes.iter().flat_map(|&byte| hex(byte)));
    text.extend(b"\"}");
}

/// Write a float, unless it is infinite.
pub fn put_float(py: Python, text: &mut Vec<u8>, float: f64) -> Option<()> {
    let shown = PyFloat::new(py, float).repr().ok().filter(|_| float.is_finite())?;
    text.extend(shown.to_str().ok()?.bytes());
    Some(())
}

fn is_special(byte: u8) -> bool {
    (byte < b' ') | (byte == b'"') | (byte == b'\\')
}

pub fn put_string(text: &mut Vec<u8>, mut rest: &[u8]) {
    text.reserve(rest.len() + 64);
    text.push(b'"');
    loop {
        let (plain, after) = rest.split_at(ordinary_prefix_length(rest, is_special));
        text.extend_from_slice(plain);
        let Some((&byte, after)) = after.split_first() else {
            return text.push(b'"');
        };
        match ESCAPES.iter().find(|escape| escape.0 == byte) {
            Some(escape) => text.extend([b'\\', escape.1]),
            None => text.extend(b"\\u00".iter().chain(&hex(byte))),
        }
        rest = after;
    }
}

/// Decode a JSON text. Call `otherwise` if the text is unusual, or its value lacks this shape.
#[pyfunction]
pub fn from_json<'py>(
    shape: &Any<'py>,
    otherwise: &Any<'py>,
    text: &Any<'py>,
) -> PyResult<Any<'py>> {
    match text.extract().ok().and_then(|text| parse_with_shape(text, shape)) {
        Some(value) => Ok(value),
        None => otherwise.call1((text,)),
    }
}

/// Return the value of a text, if it has this shape: a class, a tuple of shapes, or None for any.
pub fn parse_with_shape<'py>(mut text: &str, shape: &Any<'py>) -> Option<Any<'py>> {
    let value = read(&mut shape.py(), &mut text, DEEPEST)?;
    (text.is_empty() && (shape.is_none() || has_shape(&value, shape))).then_some(value)
}

/// Return the word of a JSON text, without making any Python object.
pub fn word_of(interner: &mut Interner, mut text: &str) -> Option<Word> {
    read(interner, &mut text, DEEPEST).filter(|_| text.is_empty())
}

/// If a JSON text is a string without escapes, return that string.
pub fn plain_string(text: &str) -> Option<&str> {
    let inside = text.strip_prefix('"')?.strip_suffix('"')?;
    (ordinary_prefix_length(inside.as_bytes(), is_special) == inside.len()).then_some(inside)
}

fn has_shape(value: &Any, shape: &Any) -> bool {
    match (value.cast_exact::<PyTuple>(), shape.cast_exact::<PyTuple>()) {
        (Ok(items), Ok(shapes)) => {
            items.len() == shapes.len()
                && items.iter().zip(shapes).all(|(item, shape)| has_shape(&item, &shape))
        }
        _ => shape.is_none() || value.get_type_ptr().cast() == shape.as_ptr(),
    }
}

/// Skip this text if it comes next.
fn skip_text(rest: &mut &str, text: &str) -> bool {
    rest.strip_prefix(text).map(|after| *rest = after).is_some()
}

/// Makes the values that `read` finds: Python objects, or words.
trait ValueBuilder {
    type Value;
    fn plain(&mut self, cell: Cell) -> Self::Value;
    fn tagged(&mut self, scalar: Scalar) -> Option<Self::Value>;
    fn many(&mut self, items: Vec<Self::Value>, is_set: bool) -> Option<Self::Value>;
}

impl<'py> ValueBuilder for Python<'py> {
    type Value = Any<'py>;

    fn plain(&mut self, cell: Cell) -> Any<'py> {
        cell.value(*self)
    }

    fn tagged(&mut self, scalar: Scalar) -> Option<Any<'py>> {
        scalar_to_python(*self, scalar).ok()
    }

    fn many(&mut self, items: Vec<Any<'py>>, is_set: bool) -> Option<Any<'py>> {
        match is_set {
            true => set_to_python(*self, &items).ok(),
            false => Some(PyTuple::new(*self, items).ok()?.into_any()),
        }
    }
}

impl ValueBuilder for Interner {
    type Value = Word;

    fn plain(&mut self, cell: Cell) -> Word {
        match cell {
            Cell::Null => NONE,
            Cell::Bool(truth) => bool_word(truth),
            Cell::Int(int) => self.int(int),
            Cell::Float(float) => self.float(float),
            Cell::Text(text) => self.str(text),
            Cell::Blob(bytes) => self.bytes(bytes),
        }
    }

    fn tagged(&mut self, scalar: Scalar) -> Option<Word> {
        Some(self.scalar_word(scalar))
    }

    fn many(&mut self, items: Vec<Word>, is_set: bool) -> Option<Word> {
        Some(if is_set { self.set(items) } else { self.tuple(&items) })
    }
}

fn read<M: ValueBuilder>(maker: &mut M, rest: &mut &str, depth: usize) -> Option<M::Value> {
    if skip_text(rest, "\"") {
        return Some(maker.plain(Cell::Text(&read_string(rest)?)));
    }
    let is_set = skip_text(rest, SET);
    if skip_text(rest, "[") {
        let mut items = Vec::new();
        while !skip_text(rest, "]") {
            (items.is_empty() || skip_text(rest, ",")).then_some(())?;
            items.push(read(maker, rest, depth.checked_sub(1)?)?);
        }
        (!is_set || skip_text(rest, "}")).then_some(())?;
        return maker.many(items, is_set);
    }
    (!is_set).then_some(())?;
    if skip_text(rest, BYTES) {
        let digits = until(rest, "\"}")?;
        let bytes: Option<Vec<u8>> = digits.as_bytes().chunks(2).map(byte_of).collect();
        return Some(maker.plain(Cell::Blob(&bytes?)));
    }
    if skip_text(rest, TAG) {
        let class = until(rest, "\":\"")?;
        return maker.tagged(Scalar::of_class(class, until(rest, "\"}")?)?);
    }
    let (word, after) = rest.split_at(rest.find([',', ']']).unwrap_or(rest.len()));
    *rest = after;
    Some(maker.plain(match word {
        "null" => Cell::Null,
        "true" | "false" => Cell::Bool(word == "true"),
        _ if word.contains(['.', 'e']) => Cell::Float(word.parse().ok()?),
        _ => Cell::Int(word.parse().ok()?),
    }))
}

/// Return the text before the next quote, where `end` must begin. Skip both.
fn until<'t>(rest: &mut &'t str, end: &str) -> Option<&'t str> {
    let (before, after) = rest.split_at(rest.find('"')?);
    *rest = after.strip_prefix(end)?;
    Some(before)
}

fn byte_of(digits: &[u8]) -> Option<u8> {
    let half = |place: usize| char::from(*digits.get(place)?).to_digit(16);
    Some((half(0)? << 4 | half(1)?) as u8)
}

/// Read a string, after its opening quote.
fn read_string<'t>(rest: &mut &'t str) -> Option<Cow<'t, str>> {
    let mut string = String::new();
    loop {
        let (plain, after) = rest.split_at(ordinary_prefix_length(rest.as_bytes(), is_special));
        *rest = after;
        if skip_text(rest, "\"") {
            return Some(if string.is_empty() { plain.into() } else { (string + plain).into() });
        }
        string.push_str(plain);
        let (byte, length) = match after.as_bytes() {
            [b'\\', b'u', b'0', b'0', digits @ ..] => (byte_of(digits)?, 6),
            [b'\\', letter, ..] => (ESCAPES.iter().find(|escape| escape.1 == *letter)?.0, 2),
            _ => return None,
        };
        string.push(byte.into());
        *rest = &after[length..];
    }
}
