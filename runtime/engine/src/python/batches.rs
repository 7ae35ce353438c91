//! Keeps the plain requests of a client until they have answers: see `runtime/client/plain.py`.

use crate::node::replies::{answers_message, replies};
use crate::node::requests::REQUEST;
use crate::python::plain_calls::{Call, Service};
use crate::python::plain_questions::Program;
use crate::store::cells::Cell;
use crate::values::wire::{put_array, put_int, put_str, require, Odd, Reader};
use crate::values::word::Mixer;
use hashbrown::HashMap;
use pyo3::exceptions::PyException;
use pyo3::intern;
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyDict, PyInt, PyList, PyString, PyTuple};

pub const FALSE: u8 = 0xC2;
/// Python packs values that nest deeper.
const DEEPEST: usize = 8;

pub type Object = Py<PyAny>;
pub type Any<'py> = Bound<'py, PyAny>;
/// What Python needs to go on with a request: see `_released`.
pub type Details = [Object; 4];
/// A context, a callback and its future: see `runtime/client/waking.py`.
type Waiter<'py> = (Any<'py>, Any<'py>, Any<'py>);
/// The waiters of the requests that a message has completed, and a message with its other answers.
type Taken<'py> = (Vec<Waiter<'py>>, Bound<'py, PyBytes>);

/// Python must do this work. It will meet the same error again, if there was one.
pub struct Unusual(Option<PyErr>);

pub type Tried<T> = Result<T, Unusual>;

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
pub fn unless_unusual<T>(py: Python, tried: Tried<T>) -> PyResult<Option<T>> {
    match tried {
        Err(Unusual(Some(error))) if !error.is_instance_of::<PyException>(py) => Err(error),
        _ => Ok(tried.ok()),
    }
}

/// See `Terms` in Python.
#[derive(FromPyObject)]
pub struct Terms {
    pub longest: usize,
    most_writes: usize,
    most_reads: usize,
    future: Object,
    future_options: Py<PyDict>,
    pub pack: Object,
}

enum Asked {
    Service(Service),
    Program(Program),
}

enum Request {
    Call(Call),
    Question(Details),
}

#[pyclass(subclass)]
pub struct Batches {
    terms: Terms,
    asked: Asked,
    /// The requests that have no numbers yet, each with its future, and their packed questions.
    batch: Vec<(Object, Request)>,
    questions: Vec<u8>,
    /// By number: the requests that were sent, and their deadlines.
    sent: HashMap<i64, ((Object, Request), f64), Mixer>,
    /// Whether the last request has begun the batch, or has filled it.
    #[pyo3(get)]
    is_due: bool,
}

#[pymethods]
impl Batches {
    #[new]
    fn new(terms: Terms, given: &Any) -> PyResult<Batches> {
        let asked = match given.extract() {
            Ok(service) => Asked::Service(Service::new(service)),
            Err(_) => Asked::Program(given.extract()?),
        };
        let (batch, questions, sent, is_due) = Default::default();
        Ok(Batches { terms, asked, batch, questions, sent, is_due })
    }

    fn learn(&mut self, name: String, description: &Any) -> PyResult<()> {
        match &mut self.asked {
            Asked::Service(service) => service.learn(name, description),
            Asked::Program(program) => program.learn(name, description),
        }
    }

    fn forget(&mut self) {
        match &mut self.asked {
            Asked::Service(service) => service.forget(),
            Asked::Program(program) => program.forget(),
        }
    }

    /// Add a request to the batch, and return its future; `None` if Python must make it.
    fn ask<'py>(
        &mut self,
        name: &Any<'py>,
        values: Bound<'py, PyTuple>,
        repeatable: &Any<'py>,
        read_only: &Any<'py>,
    ) -> PyResult<Option<Object>> {
        let start = self.questions.len();
        let added = self.add(name, values, (repeatable, read_only));
        if added.is_err() {
            self.questions.truncate(start);
        }
        unless_unusual(name.py(), added)
    }

    #[getter]
    fn unsent(&self) -> usize {
        self.batch.len()
    }

    #[getter]
    fn unanswered(&self) -> usize {
        self.sent.len()
    }

    /// Number the requests of the batch from `first` on, and return their message.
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
        self.sent.extend((first..).zip(self.batch.drain(..).map(|one| (one, deadline))));
        PyBytes::new(py, &body).into_any()
    }

    /// Complete the futures of the successes in a message.
    fn take_successes<'py>(&mut self, message: Bound<'py, PyBytes>) -> PyResult<Taken<'py>> {
        let (py, mut waiters) = (message.py(), Vec::new());
        let Ok((output, replies)) = replies(message.as_bytes()) else {
            return Ok((waiters, message));
        };
        let (mut left, mut last_token) = (Vec::new(), None);
        for &(number, row) in &replies {
            let request = self.sent.get(&number).map(|((_, request), _)| request);
            let success = match (request, &self.asked) {
                (Some(Request::Call(call)), Asked::Service(service)) => {
                    service.success(py, call, row, &mut last_token)
                }
                (Some(_), Asked::Program(program)) => program.answer(py, output, row),
                _ => Err(Unusual(None)),
            };
            match unless_unusual(py, success)? {
                Some(value) => {
                    let ((answer, _), _) = self.sent.remove(&number).expect("it was found");
                    set_result(answer.bind(py), value, &mut waiters)?;
                }
                None => left.push((number, row)),
            }
        }
        let rest = match left.len() {
            0 => PyBytes::new(py, b""),
            count if count == replies.len() => message.clone(),
            _ => PyBytes::new(py, &answers_message(output, &left)),
        };
        Ok((waiters, rest))
    }

    /// Give up the sent requests with these numbers, or all. Return what Python needs to go on.
    fn release(
        &mut self,
        py: Python,
        numbers: Option<Vec<i64>>,
    ) -> Vec<(i64, f64, Object, Details)> {
        let numbers = numbers.unwrap_or_else(|| self.sent.keys().copied().collect());
        let released = numbers.iter().filter_map(|number| self.sent.remove_entry(number));
        let described = released.map(|(number, ((answer, request), deadline))| match request {
            Request::Call(call) => (number, deadline, answer, call.details(py)),
            Request::Question(details) => (number, deadline, answer, details),
        });
        described.collect()
    }
}

impl Batches {
    /// Append `[name, row, false]` to the questions.
    fn add<'py>(
        &mut self,
        name: &Any<'py>,
        values: Bound<'py, PyTuple>,
        (repeatable, read_only): (&Any<'py>, &Any<'py>),
    ) -> Tried<Object> {
        let (py, text) = (name.py(), name.extract::<&str>()?);
        let (start, terms, out) = (self.questions.len(), &self.terms, &mut self.questions);
        put_array(out, 3);
        put_str(out, text.as_bytes());
        let (reads, request) = match &mut self.asked {
            Asked::Service(service) => {
                let call = service.put_row(out, text, values, terms, self.batch.len())?;
                (call.is_query(), Request::Call(call))
            }
            Asked::Program(program) => {
                program.put_row(out, text, &values, terms)?;
                let details =
                    [name, &values, repeatable, read_only].map(|one| one.clone().unbind());
                (read_only.is_truthy()?, Request::Question(details))
            }
        };
        out.push(FALSE); // it was not sent before
        require(out.len() - start <= terms.longest)?;
        let answer = terms.future.call(py, (), Some(terms.future_options.bind(py)))?;
        self.batch.push((answer.clone_ref(py), request));
        let most = if reads { terms.most_reads } else { terms.most_writes };
        self.is_due = self.batch.len() == 1 || self.batch.len() >= most;
        Ok(answer)
    }
}

/// Refuse a long value before any work on it, or Python would do the same work again.
pub fn require_short(value: &Any, terms: &Terms) -> Result<(), Odd> {
    let is_text = value.is_instance_of::<PyString>() || value.is_instance_of::<PyBytes>();
    require(!is_text || value.len().is_ok_and(|length| length <= terms.longest))
}

/// Append the items of a tuple. Python packs them unless all are texts, ints or tuples of these.
pub fn put_items(out: &mut Vec<u8>, items: &Bound<PyTuple>, terms: &Terms) -> Tried<()> {
    let start = out.len();
    if !put_usual(out, items, terms, DEEPEST)? {
        out.truncate(start);
        let packed = terms.pack.bind(items.py()).call1((items,))?;
        let mut reader = Reader::new(packed.extract().map_err(PyErr::from)?);
        reader.array()?;
        out.extend_from_slice(reader.rest());
    }
    Ok(())
}

/// Append the items of a tuple, and return whether all were usual.
fn put_usual(
    out: &mut Vec<u8>,
    items: &Bound<PyTuple>,
    terms: &Terms,
    depth: usize,
) -> Tried<bool> {
    require(items.len() <= terms.longest)?;
    for item in items.iter_borrowed() {
        require_short(&item, terms)?;
        if let Ok(text) = item.cast_exact::<PyString>() {
            put_str(out, text.to_str()?.as_bytes());
        } else if item.is_exact_instance_of::<PyInt>() {
            put_int(out, item.extract()?);
        } else if let (Ok(inner), true) = (item.cast_exact::<PyTuple>(), depth > 0) {
            put_array(out, inner.len());
            if !put_usual(out, &inner, terms, depth - 1)? {
                return Ok(false);
            }
        } else {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Read so many values, unless one has parts or needs Python.
pub fn flat_values<'py>(py: Python<'py>, reader: &mut Reader, count: usize) -> Tried<Any<'py>> {
    require(count <= reader.rest().len())?;
    let mut is_flat = true;
    let values = (0..count).map(|_| {
        let cell = Cell::read(reader);
        is_flat &= cell.is_some();
        cell.unwrap_or(Cell::Null).value(py)
    });
    let values = PyTuple::new(py, values)?;
    require(is_flat)?;
    Ok(values.into_any())
}

/// Give a future its result, unless it is done, and take its waiters: as `set_results` does.
fn set_result<'py>(
    future: &Any<'py>,
    value: Any<'py>,
    waiters: &mut Vec<Waiter<'py>>,
) -> PyResult<()> {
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
    future.call_method1(intern!(py, "set_result"), (value,)).map(drop)
}
