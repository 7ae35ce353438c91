//! Packs the plain questions to a program, and reads their answers: see `runtime/client/fast_path.py`.

use crate::python::fast_path::{
    Any, FastPathResult, FastPathSettings, Object, fall_back_to_python, flat_values, put_items,
};
use crate::values::wire::{Reader, Undecodable, put_array, put_str, require};
use crate::values::word::Mixer;
use pyo3::intern;
use pyo3::prelude::*;
use pyo3::types::PyTuple;
use std::collections::HashMap;

/// A collection whose values need no conversion.
#[derive(FromPyObject)]
enum Collection {
    /// How many values a question has.
    Input(usize),
    /// The name of the output, and the names of the columns of an answer.
    Output(Object, Object),
}

/// See `Program` in Python.
#[derive(FromPyObject)]
pub struct Program {
    new_answer: Object,
    unpack_answer: Object,
    #[pyo3(default)]
    collections: HashMap<String, Collection, Mixer>,
}

impl Program {
    pub fn learn(&mut self, name: String, collection: &Any) -> PyResult<()> {
        self.collections.insert(name, collection.extract()?);
        Ok(())
    }

    pub fn forget(&mut self) {
        self.collections.clear();
    }

    /// Append `["", *values]`.
    pub fn put_row(
        &self,
        out: &mut Vec<u8>,
        name: &str,
        values: &Bound<PyTuple>,
        terms: &FastPathSettings,
    ) -> FastPathResult<()> {
        let input = self.collections.get(name);
        require(matches!(input, Some(&Collection::Input(count)) if count == values.len()))?;
        put_array(out, 1 + values.len());
        put_str(out, b"");
        put_items(out, values, terms)
    }

    /// Return the `Answer` that a packed row of an output stands for.
    pub fn answer<'py>(
        &self,
        py: Python<'py>,
        output: &str,
        row: &[u8],
    ) -> FastPathResult<Any<'py>> {
        match fall_back_to_python(py, self.flat_answer(py, output, row))? {
            Some(answer) => Ok(answer),
            None => Ok(self.unpack_answer.bind(py).call1((output, row))?),
        }
    }

    fn flat_answer<'py>(
        &self,
        py: Python<'py>,
        output: &str,
        row: &[u8],
    ) -> FastPathResult<Any<'py>> {
        let Some(Collection::Output(name, columns)) = self.collections.get(output) else {
            return Err(Undecodable.into());
        };
        let mut reader = Reader::new(row);
        let count = reader.array()?.checked_sub(1).ok_or(Undecodable)?;
        reader.str()?;
        let answer = self.new_answer.bind(py).call1((flat_values(py, &mut reader, count)?,))?;
        answer.setattr(intern!(py, "collection"), name)?;
        answer.setattr(intern!(py, "columns"), columns)?;
        Ok(answer)
    }
}
