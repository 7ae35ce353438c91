//! Converts the arguments of a call to their canonical form, as `runtime/client/service/call_encoding.py`
//! does.
//!
//! Python takes over at anything unusual, such as a subclass, and says what is wrong with a value.

use crate::plan::python_plan_reader::read_type;
use crate::values::interner::Interner;
use crate::values::lattice::{NoCallbacks, conform};
use crate::values::python_conversion::{convert_unchanged, to_python};
use crate::values::types::Type;
use crate::values::word::{Value, Word};
use pyo3::prelude::*;
use pyo3::types::{PyDict, PyFrozenSet, PyInt, PyList, PySet, PyString, PyTuple};

/// The types of the parameters of one operation.
#[pyclass(frozen)]
pub struct Forms {
    types: Vec<Type>,
    /// The constants in the types, such as the choices of an Enum.
    constants: Interner,
    /// How deep an argument may nest.
    levels: usize,
}

#[pymethods]
impl Forms {
    #[new]
    fn new(types: Vec<Bound<'_, PyAny>>, levels: usize) -> PyResult<Forms> {
        let mut constants = Interner::default();
        let types = types.iter().map(|one| read_type(one, &mut constants));
        Ok(Forms { types: types.collect::<PyResult<_>>()?, constants, levels })
    }

    /// Return the arguments, with tuples for all lists, sets and maps. Return `None` if Python must
    /// check them.
    pub fn formed<'py>(&self, values: Bound<'py, PyTuple>) -> Option<Bound<'py, PyTuple>> {
        if values.len() != self.types.len() {
            return None;
        }
        let pairs = || values.iter().zip(&self.types);
        if pairs().all(|(value, type_)| is_canonical(&value, type_)) {
            return Some(values);
        }
        let mut interner = self.constants.clone();
        let formed = pairs().map(|(value, type_)| {
            if is_canonical(&value, type_) {
                return Some(value);
            }
            let word = plain(&mut interner, &value, self.levels)?;
            let word = conform(&mut interner, &mut NoCallbacks, word, type_).ok()?;
            with_tuples(values.py(), &interner, word).ok()
        });
        PyTuple::new(values.py(), formed.collect::<Option<Vec<_>>>()?).ok()
    }
}

/// Does a quick test show that a value already has its canonical form?
fn is_canonical(value: &Bound<'_, PyAny>, type_: &Type) -> bool {
    match type_ {
        Type::Str => value.cast_exact::<PyString>().is_ok_and(|text| text.to_str().is_ok()),
        Type::Int => value.is_exact_instance_of::<PyInt>() && value.extract::<i64>().is_ok(),
        _ => false,
    }
}

/// Intern a value, with tuples for its lists, sets and maps. Sets and maps are sorted.
fn plain(interner: &mut Interner, value: &Bound<'_, PyAny>, levels: usize) -> Option<Word> {
    let is_sequence =
        value.is_exact_instance_of::<PyTuple>() || value.is_exact_instance_of::<PyList>();
    let parts = if let Ok(map) = value.cast_exact::<PyDict>() {
        map.items().try_iter()
    } else if is_sequence
        || value.is_exact_instance_of::<PySet>()
        || value.is_exact_instance_of::<PyFrozenSet>()
    {
        value.try_iter()
    } else {
        return convert_unchanged(interner, value, &Type::Any);
    };
    let below = levels.checked_sub(1)?;
    let items = parts.ok()?.map(|part| plain(interner, &part.ok()?, below));
    let mut items = items.collect::<Option<Vec<_>>>()?;
    if !is_sequence {
        items.sort_by(|&a, &b| interner.cmp(a, b));
    }
    Some(interner.tuple(&items))
}

fn with_tuples<'py>(
    py: Python<'py>,
    interner: &Interner,
    word: Word,
) -> PyResult<Bound<'py, PyAny>> {
    let (Value::Tuple(items) | Value::Set(items)) = interner.value(word) else {
        return to_python(py, interner, word);
    };
    let items = items.iter().map(|&item| with_tuples(py, interner, item));
    Ok(PyTuple::new(py, items.collect::<PyResult<Vec<_>>>()?)?.into_any())
}
