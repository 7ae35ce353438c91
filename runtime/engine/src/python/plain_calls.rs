//! Packs the plain calls of a client, and reads their answers: see `runtime/service/plain_calls.py`.

use crate::node::replies::{answers_message, next_value, replies};
use crate::node::requests::REQUEST;
use crate::python::arguments::Forms;
use crate::store::cells::Cell;
use crate::values::wire::{put_array, put_int, put_str, require, Odd, Reader};
use crate::values::word::Mixer;
use hashbrown::HashMap;
use pyo3::exceptions::PyException;
use pyo3::intern;
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyDict, PyInt, PyList, PyString, PyTuple};
use std::sync::Arc;

/// A reply is `[request, result, token]`. The result of a success is `["ok", "", rows]`.
const SUCCESS: &[u8] = b"\x93\xa2ok\xa0";
const FALSE: u8 = 0xC2;

type Object = Py<PyAny>;
type Any<'py> = Bound<'py, PyAny>;
/// A context, a callback and its future: see `runtime/client/waking.py`.
type Waiter<'py> = (Any<'py>, Any<'py>, Any<'py>);

/// Python must do this work. It will meet the same error again, if there was one.
struct Unusual(Option<PyErr>);

type Tried<T> = Result<T, Unusual>;

impl From<Odd> for Unusual {
    fn from(_: Odd) -> Unusual {
        Unusual(None)
    }
}

impl From<PyErr> for Unusual {
    fn from(error: PyErr) -> Unusual {
        Unusual(Some(error))
    }
}

/// Return `None` for unusual work. Raise only what would be lost, such as KeyboardInterrupt.
fn unless_unusual<T>(py: Python, tried: Tried<T>) -> PyResult<Option<T>> {
    match tried {
        Err(Unusual(Some(error))) if !error.is_instance_of::<PyException>(py) => Err(error),
        _ => Ok(tried.ok()),
    }
}

/// See `Terms` in Python.
#[derive(FromPyObject)]
struct Terms {
    longest: usize,
    most_operations: usize,
    most_queries: usize,
    future: Object,
    future_options: Py<PyDict>,
    new_ids: Object,
    new_ok: Object,
    pack: Object,
    unpack_rows: Object,
}

struct Operation {
    signature: Object,
    forms: Py<Forms>,
    is_query: bool,
    /// What makes a row of so many values, if that is all that its answer needs.
    record: Option<(Object, usize)>,
}

struct Call {
    answer: Object,
    operation: Arc<Operation>,
    arguments: Py<PyTuple>,
    token: Object,
    id: Py<PyString>,
}

#[pyclass(subclass)]
pub struct PlainCalls {
    terms: Terms,
    operations: HashMap<String, Arc<Operation>, Mixer>,
    /// The token of the last call, and its packed parts.
    token: (Object, Vec<u8>),
    /// The calls that have no numbers yet, their packed questions, and ids for more of them.
    batch: Vec<Call>,
    questions: Vec<u8>,
    ids: Vec<Py<PyString>>,
    /// By number: the calls that were sent, and their deadlines.
    sent: HashMap<i64, (Call, f64), Mixer>,
    /// Whether the last call has begun the batch, or has filled it.
    #[pyo3(get)]
    is_due: bool,
}

#[pymethods]
impl PlainCalls {
    #[new]
    fn new(py: Python, terms: Terms) -> PlainCalls {
        let token = (py.None(), Vec::new());
        let (operations, batch, questions, ids, sent, is_due) = Default::default();
        PlainCalls { terms, operations, token, batch, questions, ids, sent, is_due }
    }

    fn learn(
        &mut self,
        name: String,
        signature: Object,
        forms: Py<Forms>,
        is_query: bool,
        record: Option<(Object, usize)>,
    ) {
        self.operations.insert(name, Arc::new(Operation { signature, forms, is_query, record }));
    }

    fn forget(&mut self) {
        self.operations.clear();
    }

    /// Add a call to the batch, and return its future; `None` if Python must make this call.
    fn call(
        &mut self,
        name: &Any,
        values: Bound<PyTuple>,
        token: &Any,
    ) -> PyResult<Option<Object>> {
        let start = self.questions.len();
        let call = match self.packed(name, values, token) {
            Ok(call) => call,
            Err(unusual) => {
                self.questions.truncate(start);
                return unless_unusual(name.py(), Err(unusual));
            }
        };
        let Terms { most_queries, most_operations, .. } = self.terms;
        let most = if call.operation.is_query { most_queries } else { most_operations };
        let answer = call.answer.clone_ref(name.py());
        self.batch.push(call);
        self.is_due = self.batch.len() == 1 || self.batch.len() >= most;
        Ok(Some(answer))
    }

    #[getter]
    fn unsent(&self) -> usize {
        self.batch.len()
    }

    #[getter]
    fn unanswered(&self) -> usize {
        self.sent.len()
    }

    /// Number the calls of the batch from `first` on, and return their message.
    fn take_batch<'py>(&mut self, py: Python<'py>, first: i64, deadline: f64) -> Any<'py> {
        let mut body = REQUEST.to_vec();
        put_int(&mut body, first);
        if self.batch.len() == 1 {
            put_str(&mut body, b"ask");
        } else {
            put_str(&mut body, b"ask_all");
            put_array(&mut body, self.batch.len());
        }
        body.append(&mut self.questions);
        self.sent.extend((first..).zip(self.batch.drain(..).map(|call| (call, deadline))));
        self.ids.clear(); // a copy of this process must not have them
        PyBytes::new(py, &body).into_any()
    }

    /// Complete the futures of the successes in a message. Return their waiters, and a message
    /// with the other answers, if there are any.
    ///
    /// `merged` takes the token of a call and the packed one of its reply, and returns both as one.
    fn take_successes<'py>(
        &mut self,
        message: Bound<'py, PyBytes>,
        merged: &Any<'py>,
    ) -> PyResult<(Vec<Waiter<'py>>, Bound<'py, PyBytes>)> {
        let (py, mut waiters) = (message.py(), Vec::new());
        let Ok((output, replies)) = replies(message.as_bytes()) else {
            return Ok((waiters, message));
        };
        let (mut left, mut last) = (Vec::new(), None);
        for &(number, reply) in &replies {
            let call = self.sent.get(&number).map(|(call, _)| call).ok_or(Unusual(None));
            let success = call.and_then(|call| self.success(call, reply, merged, &mut last));
            match unless_unusual(py, success)? {
                Some(ok) => {
                    let (call, _) = self.sent.remove(&number).expect("it was found");
                    complete(call.answer.bind(py), ok, &mut waiters)?;
                }
                None => left.push((number, reply)),
            }
        }
        let rest = match left.len() {
            0 => PyBytes::new(py, b""),
            count if count == replies.len() => message.clone(),
            _ => PyBytes::new(py, &answers_message(output, &left)),
        };
        Ok((waiters, rest))
    }

    /// Give up the sent calls with these numbers, or all. Return what Python needs to go on.
    fn release<'py>(
        &mut self,
        py: Python<'py>,
        numbers: Option<Vec<i64>>,
    ) -> PyResult<Vec<Bound<'py, PyTuple>>> {
        let numbers = numbers.unwrap_or_else(|| self.sent.keys().copied().collect());
        let calls = numbers.iter().filter_map(|number| self.sent.remove_entry(number));
        let described = calls.map(|(number, (call, deadline))| {
            let Call { answer, operation, arguments, token, id } = call;
            (number, deadline, answer, &operation.signature, arguments, token, id).into_pyobject(py)
        });
        described.collect()
    }
}

/// The token of the last success: that of its call, the packed one of its reply, and both as one.
type LastToken<'b, 'py> = Option<(Object, &'b [u8], Any<'py>)>;

impl PlainCalls {
    /// Append `[name, ["", token, attempt, *arguments], false]` to the questions.
    fn packed(&mut self, name: &Any, values: Bound<PyTuple>, token: &Any) -> Tried<Call> {
        let (py, name) = (name.py(), name.extract::<&str>()?);
        let (start, longest) = (self.questions.len(), self.terms.longest);
        let operation = Arc::clone(self.operations.get(name).ok_or(Odd)?);
        // A long value is only measured, or Python would do the same work again.
        require(values.iter_borrowed().all(|value| !is_longer(&value, longest)))?;
        let arguments = operation.forms.get().formed(values).ok_or(Odd)?;
        if !self.token.0.is(token) {
            let parts = self.terms.pack.call1(py, (token.getattr(intern!(py, "parts"))?,))?;
            self.token = (token.clone().unbind(), parts.extract(py)?);
        }
        let id = if operation.is_query { intern!(py, "").clone() } else { self.new_id(py)? };
        let out = &mut self.questions;
        put_array(out, 3);
        put_str(out, name.as_bytes());
        put_array(out, 3 + arguments.len());
        put_str(out, b"");
        out.extend_from_slice(&self.token.1);
        if operation.is_query {
            out.push(FALSE); // latest
        } else {
            put_array(out, 3);
            put_str(out, id.to_str()?.as_bytes());
            out.extend([FALSE, FALSE]); // given, retry
        }
        put_items(out, &arguments, &self.terms.pack)?;
        out.push(FALSE); // it was not sent before
        require(out.len() - start <= longest)?;
        let answer = self.terms.future.call(py, (), Some(self.terms.future_options.bind(py)))?;
        let (arguments, token) = (arguments.unbind(), token.clone().unbind());
        Ok(Call { answer, operation, arguments, token, id: id.unbind() })
    }

    fn new_id<'py>(&mut self, py: Python<'py>) -> Tried<Bound<'py, PyString>> {
        if self.ids.is_empty() {
            self.ids = self.terms.new_ids.call1(py, (self.batch.len() + 1,))?.extract(py)?;
        }
        Ok(self.ids.pop().ok_or(Odd)?.into_bound(py))
    }

    /// Return the `Ok` that a reply stands for.
    fn success<'b, 'py>(
        &self,
        call: &Call,
        reply: &'b [u8],
        merged: &Any<'py>,
        last: &mut LastToken<'b, 'py>,
    ) -> Tried<Any<'py>> {
        let (py, mut reader) = (merged.py(), Reader::new(reply));
        require(reader.array()? == 3)?;
        reader.str()?;
        reader.expect(SUCCESS)?;
        let mut parts = reader.rest();
        let ranked = next_value(&mut parts)?;
        let rows = match unless_unusual(py, flat_rows(py, ranked, &call.operation))? {
            Some(rows) => rows.into_any(),
            None => self.terms.unpack_rows.bind(py).call1((&call.operation.signature, ranked))?,
        };
        let token = match last {
            Some((sent, known, both)) if sent.is(&call.token) && *known == parts => both,
            _ => {
                let both = merged.call1((&call.token, parts))?;
                &last.insert((call.token.clone_ref(py), parts, both)).2
            }
        };
        Ok(self.terms.new_ok.bind(py).call1(((&call.id, rows, token),))?)
    }
}

fn is_longer(value: &Any, longest: usize) -> bool {
    let has_length = value.is_instance_of::<PyString>() || value.is_instance_of::<PyBytes>();
    has_length && value.len().is_ok_and(|length| length > longest)
}

/// Append the items of a tuple. Python packs them unless all are texts or ints.
fn put_items(out: &mut Vec<u8>, items: &Bound<PyTuple>, pack: &Object) -> Tried<()> {
    let start = out.len();
    for item in items.iter_borrowed() {
        if let Ok(text) = item.cast_exact::<PyString>() {
            put_str(out, text.to_str()?.as_bytes());
        } else if item.is_exact_instance_of::<PyInt>() {
            put_int(out, item.extract()?);
        } else {
            out.truncate(start);
            let packed = pack.bind(items.py()).call1((items,))?;
            let mut reader = Reader::new(packed.extract().map_err(PyErr::from)?);
            reader.array()?;
            out.extend_from_slice(reader.rest());
            break;
        }
    }
    Ok(())
}

/// Return the rows in some pairs of a rank and a row, unless a value has parts or needs Python.
fn flat_rows<'py>(py: Python<'py>, ranked: &[u8], of: &Operation) -> Tried<Bound<'py, PyList>> {
    let (mut reader, rows, mut cells) = (Reader::new(ranked), PyList::empty(py), Vec::new());
    for _ in 0..reader.array()? {
        let (record, width) = of.record.as_ref().ok_or(Odd)?;
        require(reader.array()? == 2)?;
        reader.int()?;
        require(reader.array()? == *width)?;
        for _ in 0..*width {
            cells.push(Cell::read(&mut reader).ok_or(Odd)?.value(py));
        }
        rows.append(record.call1(py, (PyTuple::new(py, cells.drain(..))?,))?)?;
    }
    Ok(rows)
}

/// Give a future its result, unless it is done, and take its waiters: as `set_results` does.
fn complete<'py>(future: &Any<'py>, ok: Any<'py>, waiters: &mut Vec<Waiter<'py>>) -> PyResult<()> {
    let py = future.py();
    if future.call_method0(intern!(py, "done"))?.is_truthy()? {
        return Ok(());
    }
    let callbacks = future.getattr_opt(intern!(py, "_callbacks"))?;
    for pair in callbacks.iter().filter_map(|found| found.cast::<PyList>().ok()).flatten() {
        let (callback, context): (Any, Any) = pair.extract()?;
        future.call_method1(intern!(py, "remove_done_callback"), (&callback,))?;
        waiters.push((context, callback, future.clone()));
    }
    future.call_method1(intern!(py, "set_result"), (ok,)).map(drop)
}
