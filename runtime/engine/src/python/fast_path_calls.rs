//! Packs the plain calls of a service, and reads their answers: see
//! `runtime/client/service/fast_path_calls.py`.

use crate::python::arguments::Forms;
use crate::python::fast_path::{
    Any, Details, FALSE, FastPathResult, FastPathSettings, Object, fall_back_to_python,
    flat_values, put_items, require_short,
};
use crate::store::net_changes::next_value;
use crate::values::wire::{Reader, Undecodable, put_array, put_str, require};
use crate::values::word::Mixer;
use hashbrown::HashMap;
use pyo3::intern;
use pyo3::prelude::*;
use pyo3::types::{PyList, PyString, PyTuple};
use std::sync::Arc;

/// A reply is `[request, result, token]`. The result of a success is `["ok", "", rows]`.
const SUCCESS: &[u8] = b"\x93\xa2ok\xa0";

/// A cache for the last success: the token of its call, the packed token of its reply, and the
/// merge of both.
type LastToken<'b, 'py> = Option<(Object, &'b [u8], Any<'py>)>;

/// See `FastPathOperation` in `runtime/client/service/call_encoding.py`.
#[derive(FromPyObject)]
struct Operation {
    signature: Object,
    forms: Py<Forms>,
    is_query: bool,
    record: Option<(Object, usize)>,
}

pub struct Call {
    operation: Arc<Operation>,
    arguments: Py<PyTuple>,
    token: Object,
    id: Py<PyString>,
}

impl Call {
    pub fn is_query(&self) -> bool {
        self.operation.is_query
    }

    pub fn details(self, py: Python) -> Details {
        let signature = self.operation.signature.clone_ref(py);
        [signature, self.arguments.into_any(), self.token, self.id.into_any()]
    }
}

/// See `Service` in Python.
#[derive(FromPyObject)]
pub struct ServiceSettings {
    caller: Object,
    merged: Object,
    new_ids: Object,
    new_ok: Object,
    unpack_rows: Object,
}

pub struct Service {
    given: ServiceSettings,
    operations: HashMap<String, Arc<Operation>, Mixer>,
    /// The token of the last call, and its packed parts.
    token: Option<(Object, Vec<u8>)>,
    /// Ids for further calls of the batch. They ascend, so that the leader need not sort the calls.
    ids: std::vec::IntoIter<Py<PyString>>,
    /// How many ids the current batch has taken. The next batch will probably need as many.
    taken: usize,
}

impl Service {
    pub fn new(given: ServiceSettings) -> Service {
        Service {
            given,
            operations: HashMap::default(),
            token: None,
            ids: Default::default(),
            taken: 0,
        }
    }

    pub fn learn(&mut self, name: String, operation: &Any) -> PyResult<()> {
        self.operations.insert(name, Arc::new(operation.extract()?));
        Ok(())
    }

    pub fn forget(&mut self) {
        self.operations.clear();
    }

    /// Append `["", token, attempt, *arguments]` for the call that has this `place` in its batch.
    pub fn put_row(
        &mut self,
        out: &mut Vec<u8>,
        name: &str,
        values: Bound<PyTuple>,
        terms: &FastPathSettings,
        place: usize,
    ) -> FastPathResult<Call> {
        let py = values.py();
        let operation = Arc::clone(self.operations.get(name).ok_or(Undecodable)?);
        values.iter_borrowed().try_for_each(|value| require_short(&value, terms))?;
        let arguments = operation.forms.get().formed(values).ok_or(Undecodable)?;
        let token = self.given.caller.bind(py).getattr(intern!(py, "token"))?;
        let (_, parts) = match &mut self.token {
            Some(known) if known.0.is(&token) => known,
            other => {
                let parts = terms.pack.call1(py, (token.getattr(intern!(py, "parts"))?,))?;
                other.insert((token.clone().unbind(), parts.extract(py)?))
            }
        };
        put_array(out, 3 + arguments.len());
        put_str(out, b"");
        out.extend_from_slice(parts);
        let wanted = self.taken;
        if place == 0 {
            // Drop old ids, because an id holds its time of creation.
            (self.ids, self.taken) = Default::default();
        }
        let id = if operation.is_query {
            out.push(FALSE); // the flag `latest`
            intern!(py, "").clone()
        } else {
            if self.ids.len() == 0 {
                let ids: Vec<_> = self.given.new_ids.call1(py, (wanted.max(1),))?.extract(py)?;
                self.ids = ids.into_iter();
            }
            self.taken += 1;
            let id = self.ids.next().ok_or(Undecodable)?.into_bound(py);
            put_array(out, 3);
            put_str(out, id.to_str()?.as_bytes());
            out.extend([FALSE, FALSE]); // the flags `given` and `retry`
            id
        };
        put_items(out, &arguments, terms)?;
        Ok(Call {
            operation,
            arguments: arguments.unbind(),
            token: token.unbind(),
            id: id.unbind(),
        })
    }

    /// Return the `Ok` that a reply stands for.
    pub fn success<'b, 'py>(
        &self,
        py: Python<'py>,
        Call { operation, token, id, arguments }: &Call,
        reply: &'b [u8],
        last: &mut LastToken<'b, 'py>,
    ) -> FastPathResult<Any<'py>> {
        let mut reader = Reader::new(reply);
        require(reader.array()? == 3)?;
        reader.str()?;
        reader.expect(SUCCESS)?;
        let mut parts = reader.rest();
        let ranked = next_value(&mut parts)?;
        let rows = match fall_back_to_python(py, flat_rows(py, ranked, operation))? {
            Some(rows) => rows.into_any(),
            None => {
                self.given.unpack_rows.bind(py).call1((&operation.signature, ranked, arguments))?
            }
        };
        let token = match last {
            Some((sent, known, both)) if sent.is(token) && *known == parts => both,
            _ => {
                let both = self.given.merged.bind(py).call1((token, parts))?;
                &last.insert((token.clone_ref(py), parts, both)).2
            }
        };
        Ok(self.given.new_ok.bind(py).call1(((id, rows, token),))?)
    }
}

/// Unpack a list of `[rank, row]` pairs, and return the rows. Fail if a value is nested, or needs
/// Python to decode it.
fn flat_rows<'py>(
    py: Python<'py>,
    ranked: &[u8],
    of: &Operation,
) -> FastPathResult<Bound<'py, PyList>> {
    let (mut reader, rows) = (Reader::new(ranked), PyList::empty(py));
    for _ in 0..reader.array()? {
        let (new_row, width) = of.record.as_ref().ok_or(Undecodable)?;
        require(reader.array()? == 2)?;
        reader.int()?;
        require(reader.array()? == *width)?;
        rows.append(new_row.call1(py, (flat_values(py, &mut reader, *width)?,))?)?;
    }
    Ok(rows)
}
