//! Converts values from and to Python.

use crate::values::interner::Interner;
use crate::values::lattice::{NoCallbacks, conform};
use crate::values::scalar::{DATE, DECIMAL, FIRST_DAY, Scalar, UUID};
use crate::values::types::Type;
use crate::values::word::{Mixer, NONE, Value, Word, bool_word, handle_of};
use hashbrown::hash_map::{Entry, HashMap};
use pyo3::intern;
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::{
    PyBool, PyBytes, PyDict, PyFloat, PyFrozenSet, PyInt, PyList, PySet, PyString, PyTuple,
};
use std::cell::RefCell;

/// How deep `regular` looks. Python handles values that nest deeper.
const DEEPEST: usize = 8;
/// A value with this many items is long.
const LONG: usize = 64;
/// A string or bytes value with this many bytes is long.
const LONG_TEXT: usize = 512;

/// A row of the table in `bloomish.ir.scalars`.
struct ScalarType {
    code: u8,
    class: Py<PyAny>,
    to_number: Py<PyAny>,
    of_number: Py<PyAny>,
}

fn scalar_types(py: Python<'_>) -> PyResult<&'static [ScalarType]> {
    static TYPES: PyOnceLock<Vec<ScalarType>> = PyOnceLock::new();
    let read = |row: PyResult<Bound<'_, PyAny>>| {
        let row = row?;
        Ok(ScalarType {
            code: row.getattr("code")?.extract()?,
            class: row.getattr("cls")?.unbind(),
            to_number: row.getattr("to_number")?.unbind(),
            of_number: row.getattr("of_number")?.unbind(),
        })
    };
    let all =
        || py.import("bloomish.ir.scalars")?.getattr("TABLE")?.try_iter()?.map(read).collect();
    TYPES.get_or_try_init(py, all).map(Vec::as_slice)
}

/// Return the scalar type for the exact class of a value. An instance of a subclass has none.
fn scalar_type_of(value: &Bound<'_, PyAny>) -> Option<&'static ScalarType> {
    let class = value.get_type_ptr().cast();
    scalar_types(value.py()).ok()?.iter().find(|row| row.class.as_ptr() == class)
}

#[inline(never)]
pub fn scalar_to_python(py: Python<'_>, value: Scalar) -> PyResult<Bound<'_, PyAny>> {
    let row = scalar_types(py)?.iter().find(|row| row.code == value.code);
    let row = row.expect("each scalar has come from the table");
    match value.code {
        DECIMAL => row.class.bind(py).call1((value.text(),)),
        _ => row.of_number.bind(py).call1((value.number,)),
    }
}

fn scalar_from_python(value: &Bound<'_, PyAny>) -> Option<Scalar> {
    let row = scalar_type_of(value)?;
    if row.code == DECIMAL {
        return Scalar::parse(value.str().ok()?.to_str().ok()?);
    }
    if row.code == DATE {
        let day: i64 = value.call_method0(intern!(value.py(), "toordinal")).ok()?.extract().ok()?;
        return Some(Scalar::new(DATE, FIRST_DAY + i128::from(day - 1)));
    }
    let number = row.to_number.bind(value.py()).call1((value,)).ok()?;
    let number = number.extract::<i64>().map(i128::from).or_else(|_| number.extract());
    let scalar = Scalar::new(row.code, number.ok()?);
    // The engine can check only the types up to `UUID`. It accepts values of later types unchecked.
    scalar.checked().or((row.code > UUID).then_some(scalar))
}

/// Return a Python set that keeps all items. A plain `frozenset` would treat `1`, `1.0` and `True`
/// as one element.
pub fn set_to_python<'py>(
    py: Python<'py>,
    items: &[Bound<'py, PyAny>],
) -> PyResult<Bound<'py, PyAny>> {
    let set = PyFrozenSet::new(py, items)?;
    if set.len() == items.len() {
        return Ok(set.into_any());
    }
    py.import("bloomish.ir.sets")?.call_method1("set_of", (items,))
}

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
            set_to_python(py, &items)?
        }
        Value::Scalar(_) => scalar_to_python(py, interner.scalar(word))?,
    })
}

pub fn row_to_python<'py>(
    py: Python<'py>,
    interner: &Interner,
    row: &[Word],
) -> PyResult<Bound<'py, PyTuple>> {
    PyTuple::new(py, row.iter().map(|&word| InPython(interner, word)))
}

/// A value that is converted only when it is put into a Python tuple. So building the tuple needs
/// no temporary vector.
struct InPython<'i>(&'i Interner, Word);

impl<'py> IntoPyObject<'py> for InPython<'_> {
    type Target = PyAny;
    type Output = Bound<'py, PyAny>;
    type Error = PyErr;

    fn into_pyobject(self, py: Python<'py>) -> PyResult<Self::Output> {
        to_python(py, self.0, self.1)
    }
}

/// Converts values that may have long parts in common, such as many answers with one large row.
///
/// Each long part is converted once, and the results share that Python object.
pub struct Shared<'i, 'py> {
    py: Python<'py>,
    interner: &'i Interner,
    known: RefCell<HashMap<Word, Bound<'py, PyAny>, Mixer>>,
}

impl<'i, 'py> Shared<'i, 'py> {
    pub fn new(py: Python<'py>, interner: &'i Interner) -> Self {
        Shared { py, interner, known: RefCell::default() }
    }

    pub fn convert(&self, word: Word) -> PyResult<Bound<'py, PyAny>> {
        let value = self.interner.value(word);
        let is_long = match &value {
            Value::Str(text) => text.read(&mut [0; 9]).len() >= LONG_TEXT,
            Value::Bytes(bytes) => bytes.len() >= LONG_TEXT,
            Value::Tuple(items) | Value::Set(items) => items.len() >= LONG,
            _ => false,
        };
        if let Some(known) = is_long.then(|| self.known.borrow().get(&word).cloned()).flatten() {
            return Ok(known);
        }
        let converted = match value {
            Value::Tuple(items) => {
                PyTuple::new(self.py, items.iter().map(|&item| SharedItem(self, item)))?.into_any()
            }
            _ => to_python(self.py, self.interner, word)?,
        };
        if is_long {
            self.known.borrow_mut().insert(word, converted.clone());
        }
        Ok(converted)
    }
}

/// Like `InPython`, but converts with a `Shared`.
struct SharedItem<'s, 'i, 'py>(&'s Shared<'i, 'py>, Word);

impl<'py> IntoPyObject<'py> for SharedItem<'_, '_, 'py> {
    type Target = PyAny;
    type Output = Bound<'py, PyAny>;
    type Error = PyErr;

    fn into_pyobject(self, _: Python<'py>) -> PyResult<Self::Output> {
        self.0.convert(self.1)
    }
}

/// A cache of Python objects for the items of long values that were passed to functions.
///
/// A large map or set usually changes in only a few items. So the next call converts only the new
/// items.
#[derive(Default)]
pub struct ConversionCache(HashMap<Word, Py<PyAny>, Mixer>);

impl ConversionCache {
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
            Value::Set(items) if items.len() >= LONG => set_to_python(py, &all(items)?),
            _ => to_python(py, interner, word),
        }
    }

    /// Forget the values that the current sweep frees, because other values will reuse their words.
    pub fn forget_unmarked(&mut self, interner: &Interner) {
        self.0.retain(|&word, _| interner.is_marked(word));
    }
}

/// Convert a value that a column of this type takes unchanged. Otherwise return `None`, and
/// `bloomish.lattices.values` decides.
#[inline]
pub fn convert_unchanged(
    interner: &mut Interner,
    value: &Bound<'_, PyAny>,
    type_: &Type,
) -> Option<Word> {
    // The first cases are only shortcuts for the general case below.
    match type_ {
        Type::Int if value.is_exact_instance_of::<PyInt>() => {
            value.extract::<i64>().ok().map(|int| interner.int(int))
        }
        Type::Str => {
            let text = value.cast_exact::<PyString>().ok()?;
            text.to_str().ok().map(|text| interner.str(text))
        }
        Type::Any if value.is_exact_instance_of::<PyString>() => {
            convert_unchanged_nested(interner, value, &Type::Str)
        }
        Type::Scalar(code) if !value.is_exact_instance_of::<PyInt>() => {
            let scalar = scalar_from_python(value).filter(|scalar| scalar.code == *code)?;
            Some(interner.scalar_word(scalar))
        }
        Type::Optional(inner) if !value.is_none() => {
            convert_unchanged_nested(interner, value, inner)
        }
        Type::Choices(_) if !has_only_builtin_types(value, 0) => {
            let plain = value.getattr(intern!(value.py(), "_value_")).ok()?; // a member of an Enum
            has_only_builtin_types(&plain, 0)
                .then(|| convert_unchanged_nested(interner, &plain, type_))?
        }
        _ if has_only_builtin_types(value, DEEPEST) => {
            let word = from_python(interner, value).ok()?;
            conform(interner, &mut NoCallbacks, word, type_).ok()
        }
        _ => None,
    }
}

/// The same as `convert_unchanged`, which could not be inlined if it called itself.
#[inline(never)]
fn convert_unchanged_nested(
    interner: &mut Interner,
    value: &Bound<'_, PyAny>,
    type_: &Type,
) -> Option<Word> {
    convert_unchanged(interner, value, type_)
}

/// Does the value consist of the types of the language alone, without subclasses of them?
fn has_only_builtin_types(value: &Bound<'_, PyAny>, depth: usize) -> bool {
    if let Ok(items) = value.cast_exact::<PyTuple>() {
        return depth > 0
            && items.iter_borrowed().all(|item| has_only_builtin_types(&item, depth - 1));
    }
    if let Ok(items) = value.cast_exact::<PyFrozenSet>() {
        return depth > 0 && items.iter().all(|item| has_only_builtin_types(&item, depth - 1));
    }
    value.is_none()
        || value.is_exact_instance_of::<PyString>()
        || value.is_exact_instance_of::<PyInt>()
        || value.is_exact_instance_of::<PyBool>()
        || value.is_exact_instance_of::<PyFloat>()
        || value.is_exact_instance_of::<PyBytes>()
        || scalar_type_of(value).is_some()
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
    let scalar = scalar_from_python(value).map(|scalar| interner.scalar_word(scalar));
    scalar.ok_or_else(|| format!("{value} is not a value of the language"))
}

fn items_of(interner: &mut Interner, value: &Bound<'_, PyAny>) -> Result<Vec<Word>, String> {
    let mut items = Vec::new();
    for item in value.try_iter().map_err(|error| error.to_string())? {
        let item = item.map_err(|error| error.to_string())?;
        items.push(from_python(interner, &item)?);
    }
    Ok(items)
}
