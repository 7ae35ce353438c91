//! Keeps the plain requests of a client until they have answers: see `runtime/client/fast_path.py`.

use crate::node::reply_encoding::{answers_message, replies};
use crate::node::request_decoding::REQUEST;
use crate::python::fast_path::{
    Any, Details, FALSE, FastPathResult, FastPathSettings, NeedsPython, Object, fall_back_to_python,
};
use crate::python::fast_path_calls::{Call, Service};
use crate::python::fast_path_questions::Program;
use crate::values::wire::{put_array, put_int, put_str, require};
use crate::values::word::Mixer;
use hashbrown::HashMap;
use pyo3::intern;
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyList, PyTuple};

/// A context, a callback and its future: see `runtime/client/future_wakeup.py`.
type Waiter<'py> = (Any<'py>, Any<'py>, Any<'py>);
/// The result of reading a message: the waiters of the completed requests, and a new message with
/// the answers that Python must handle.
type CompletedRequests<'py> = (Vec<Waiter<'py>>, Bound<'py, PyBytes>);

enum PendingRequest {
    Service(Service),
    Program(Program),
}

enum Request {
    Call(Call),
    Question(Details),
}

#[pyclass(subclass)]
pub struct Batches {
    terms: FastPathSettings,
    asked: PendingRequest,
    /// The requests that have no numbers yet, each with its future, and their packed questions.
    batch: Vec<(Object, Request)>,
    questions: Vec<u8>,
    /// By number: the requests that were sent, and their deadlines.
    sent: HashMap<i64, ((Object, Request), f64), Mixer>,
    /// Whether the last request was the first one of the batch, or has filled the batch.
    #[pyo3(get)]
    is_due: bool,
}

#[pymethods]
impl Batches {
    #[new]
    fn new(terms: FastPathSettings, given: &Any) -> PyResult<Batches> {
        let asked = match given.extract() {
            Ok(service) => PendingRequest::Service(Service::new(service)),
            Err(_) => PendingRequest::Program(given.extract()?),
        };
        let (batch, questions, sent, is_due) = Default::default();
        Ok(Batches { terms, asked, batch, questions, sent, is_due })
    }

    fn learn(&mut self, name: String, description: &Any) -> PyResult<()> {
        match &mut self.asked {
            PendingRequest::Service(service) => service.learn(name, description),
            PendingRequest::Program(program) => program.learn(name, description),
        }
    }

    fn forget(&mut self) {
        match &mut self.asked {
            PendingRequest::Service(service) => service.forget(),
            PendingRequest::Program(program) => program.forget(),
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
        fall_back_to_python(name.py(), added)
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

    /// Complete the future of each request whose answer in this message is a success.
    fn take_successes<'py>(
        &mut self,
        message: Bound<'py, PyBytes>,
    ) -> PyResult<CompletedRequests<'py>> {
        let (py, mut waiters) = (message.py(), Vec::new());
        let Ok((output, replies)) = replies(message.as_bytes()) else {
            return Ok((waiters, message));
        };
        let (mut left, mut last_token) = (Vec::new(), None);
        for &(number, row) in &replies {
            let request = self.sent.get(&number).map(|((_, request), _)| request);
            let success = match (request, &self.asked) {
                (Some(Request::Call(call)), PendingRequest::Service(service)) => {
                    service.success(py, call, row, &mut last_token)
                }
                (Some(_), PendingRequest::Program(program)) => program.answer(py, output, row),
                _ => Err(NeedsPython(None)),
            };
            match fall_back_to_python(py, success)? {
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

    /// Hand the sent requests with these numbers over to Python, or all of them for `None`. Return
    /// what Python needs to continue each request.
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
    ) -> FastPathResult<Object> {
        let (py, text) = (name.py(), name.extract::<&str>()?);
        let (start, terms, out) = (self.questions.len(), &self.terms, &mut self.questions);
        put_array(out, 3);
        put_str(out, text.as_bytes());
        let (reads, request) = match &mut self.asked {
            PendingRequest::Service(service) => {
                let call = service.put_row(out, text, values, terms, self.batch.len())?;
                (call.is_query(), Request::Call(call))
            }
            PendingRequest::Program(program) => {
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

/// Set the result of a future that is not done, and move its callbacks to `waiters`, as
/// `set_results` does in Python.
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
