//! Converts values from and to Python.

use crate::aggregate::Mixer;
use crate::interner::Interner;
use crate::lattice::{conform, NoCallbacks, Type};
use crate::values::{bool_word, handle_of, Value, Word, NONE};
use hashbrown::hash_map::{Entry, HashMap};
use pyo3::prelude::*;
use pyo3::types::{
    PyBool, PyBytes, PyDict, PyFloat, PyFrozenSet, PyInt, PyList, PySet, PyString, PyTuple,
};

/// How deep `regular` looks. Python decides about values that nest deeper.
const DEEPEST: usize = 8;
/// A value with this many items is long.
const LONG: usize = 64;

pub fn to_python<'py>(
    py: Python<'py>,
    interner: &Interner,
    word: Word,
) -> PyResult<Bound<'py, PyAny>> {
    Ok(match interner.value(word) {
        Value::None => py.None().into_bound(py),
        Value::Bool(value) => PyBool::new(py, value).to_owned().into_any(),
        Value::Int(value) => value.into_pyobject(py)?.into_any(),
        Value::Float(value) => PyFloat::new(py, value).into_any(),
        Value::Str(text) => PyString::new(py, text.read(&mut [0; 9])).into_any(),
        Value::Bytes(bytes) => PyBytes::new(py, bytes).into_any(),
        Value::Tuple(items) => row_to_python(py, interner, items)?.into_any(),
        Value::Set(items) => {
            let items = items
                .iter()
                .map(|&item| to_python(py, interner, item))
                .collect::<PyResult<Vec<_>>>()?;
            PyFrozenSet::new(py, items)?.into_any()
        }
    })
}

pub fn row_to_python<'py>(
    py: Python<'py>,
    interner: &Interner,
    row: &[Word],
) -> PyResult<Bound<'py, PyTuple>> {
    let mut items = Vec::with_capacity(row.len());
    for &word in row {
        items.push(to_python(py, interner, word)?);
    }
    PyTuple::new(py, items)
}

/// The items of long values that functions got, as Python objects.
///
/// A large map or set mostly changes in few items. So the next call converts only those.
#[derive(Default)]
pub struct Converted(HashMap<Word, Py<PyAny>, Mixer>);

impl Converted {
    /// Convert the argument of a function.
    pub fn argument<'py>(
        &mut self,
        py: Python<'py>,
        interner: &Interner,
        word: Word,
    ) -> PyResult<Bound<'py, PyAny>> {
        let mut convert = |&item: &Word| match handle_of(item).map(|_| self.0.entry(item)) {
            None => to_python(py, interner, item),
            Some(Entry::Occupied(known)) => Ok(known.get().bind(py).clone()),
            Some(Entry::Vacant(place)) => {
                Ok(place.insert(to_python(py, interner, item)?.unbind()).bind(py).clone())
            }
        };
        let mut all = |items: &[Word]| items.iter().map(&mut convert).collect::<PyResult<Vec<_>>>();
        match interner.value(word) {
            Value::Tuple(items) if items.len() >= LONG => {
                Ok(PyTuple::new(py, all(items)?)?.into_any())
            }
            Value::Set(items) if items.len() >= LONG => {
                Ok(PyFrozenSet::new(py, all(items)?)?.into_any())
            }
            _ => to_python(py, interner, word),
        }
    }

    /// Forget the values that the current sweep frees, because others will get their words.
    pub fn forget_unmarked(&mut self, interner: &Interner) {
        self.0.retain(|&word, _| interner.is_marked(word));
    }
}

/// Convert a value that a column of this type takes unchanged. Otherwise return `None`, and
/// `bloomish.lattices.values` decides.
#[inline]
pub fn quick(interner: &mut Interner, value: &Bound<'_, PyAny>, type_: &Type) -> Option<Word> {
    // The first two cases only save time.
    match type_ {
        Type::Int if value.is_exact_instance_of::<PyInt>() => {
            value.extract::<i64>().ok().map(|int| interner.int(int))
        }
        Type::Str => {
            let text = value.cast_exact::<PyString>().ok()?;
            text.to_str().ok().map(|text| interner.str(text))
        }
        _ if regular(value, DEEPEST) => {
            let word = from_python(interner, value).ok()?;
            conform(interner, &mut NoCallbacks, word, type_).ok()
        }
        _ => None,
    }
}

/// Does the value consist of the types of the language alone, without subclasses of them?
fn regular(value: &Bound<'_, PyAny>, depth: usize) -> bool {
    if let Ok(items) = value.cast_exact::<PyTuple>() {
        return depth > 0 && items.iter_borrowed().all(|item| regular(&item, depth - 1));
    }
    if let Ok(items) = value.cast_exact::<PyFrozenSet>() {
        return depth > 0 && items.iter().all(|item| regular(&item, depth - 1));
    }
    value.is_none()
        || value.is_exact_instance_of::<PyString>()
        || value.is_exact_instance_of::<PyInt>()
        || value.is_exact_instance_of::<PyBool>()
        || value.is_exact_instance_of::<PyFloat>()
        || value.is_exact_instance_of::<PyBytes>()
}

/// Convert any value of the language, or say why it is not one.
pub fn from_python(interner: &mut Interner, value: &Bound<'_, PyAny>) -> Result<Word, String> {
    if value.is_none() {
        return Ok(NONE);
    }
    if let Ok(value) = value.cast::<PyBool>() {
        return Ok(bool_word(value.is_true()));
    }
    if let Ok(int) = value.cast::<PyInt>() {
        return int
            .extract::<i64>()
            .map(|int| interner.int(int))
            .map_err(|_| format!("int overflow: {int} does not fit 64 bits"));
    }
    if let Ok(float) = value.cast::<PyFloat>() {
        let float = float.value();
        if float.is_nan() {
            return Err("NaN is not a value".to_string());
        }
        return Ok(interner.float(float));
    }
    if let Ok(text) = value.cast::<PyString>() {
        let text = text.to_str().map_err(|error| error.to_string())?;
        return Ok(interner.str(text));
    }
    if let Ok(bytes) = value.cast::<PyBytes>() {
        return Ok(interner.bytes(bytes.as_bytes()));
    }
    if value.is_instance_of::<PyTuple>() || value.is_instance_of::<PyList>() {
        let items = items_of(interner, value)?;
        return Ok(interner.tuple(&items));
    }
    if value.is_instance_of::<PyFrozenSet>() || value.is_instance_of::<PySet>() {
        let items = items_of(interner, value)?;
        return Ok(interner.set(items));
    }
    if let Ok(dict) = value.cast::<PyDict>() {
        let mut pairs = Vec::new();
        for (key, item) in dict {
            let key = from_python(interner, &key)?;
            pairs.push((key, from_python(interner, &item)?));
        }
        pairs.sort_by(|a, b| interner.cmp(a.0, b.0));
        let pairs: Vec<Word> = pairs.iter().map(|&(k, v)| interner.tuple(&[k, v])).collect();
        return Ok(interner.tuple(&pairs));
    }
    Err(format!("{value} is not a value of the language"))
}

fn items_of(interner: &mut Interner, value: &Bound<'_, PyAny>) -> Result<Vec<Word>, String> {
    let mut items = Vec::new();
    for item in value.try_iter().map_err(|error| error.to_string())? {
        let item = item.map_err(|error| error.to_string())?;
        items.push(from_python(interner, &item)?);
    }
    Ok(items)
}
