//! Takes the questions of clients and finds their answers for `runtime/node/clients/pending_questions.py`.

use crate::maintenance::engine::Engine;
use crate::node::request_decoding::take_questions;
use pyo3::prelude::*;
use pyo3::types::{PyDict, PyList, PyTuple};

/// Takes the questions of one session.
#[derive(FromPyObject)]
pub struct QuestionReader<'py>(
    /// The inputs that take questions.
    Bound<'py, PyAny>,
    /// A dictionary that receives `(session, number, time)` under the name of each question.
    Bound<'py, PyDict>,
    /// The session, its name, and the time.
    Bound<'py, PyAny>,
    String,
    Bound<'py, PyAny>,
    /// The session's quota of questions.
    usize,
);

impl QuestionReader<'_> {
    /// Put questions into the next tick, up to the first frame that has anything irregular.
    ///
    /// Return the number of bytes read, the number of questions, and the request number of the last
    /// question.
    pub fn take(self, engine: &mut Engine, frames: &[u8]) -> PyResult<(usize, usize, i64)> {
        let QuestionReader(inputs, asked, session, prefix, time, quota) = self;
        let (mut last, mut noted) = (0, Ok(()));
        let is_input = |name: &str| inputs.contains(name).unwrap_or(false);
        let (size, count) =
            take_questions(engine, frames, &prefix, quota, is_input, |name, number, _| {
                last = number;
                if noted.is_ok() {
                    noted = asked.set_item(name, (&session, number, &time));
                }
            });
        noted.map(|()| (size, count, last))
    }
}

/// The fast version of `match_answers_in_python` in `runtime/node/clients/pending_questions.py`.
#[pyfunction]
pub fn answered<'py>(
    rows: &Bound<'py, PyAny>,
    asked: &Bound<'py, PyDict>,
) -> PyResult<Bound<'py, PyDict>> {
    type Any<'py> = Bound<'py, PyAny>;
    type Lists<'py> = (Bound<'py, PyList>, Bound<'py, PyList>);
    let (py, found) = (rows.py(), PyDict::new(rows.py()));
    let mut last: Option<(Any, Any, Lists)> = None;
    for row in rows.try_iter()? {
        let row = row?.cast_into::<PyTuple>()?;
        let name = row.get_item(0)?;
        let Some(question) = asked.get_item(&name)? else {
            continue;
        };
        asked.del_item(&name)?;
        let (session, number, time): (Any, Any, Any) = question.extract()?;
        let lists: Lists = match last.take() {
            Some((same, then, lists)) if same.is(&session) && then.is(&time) => lists,
            _ => {
                let empty = (PyList::empty(py), PyList::empty(py));
                found.call_method1("setdefault", ((&session, &time), empty))?.extract()?
            }
        };
        lists.0.append(number)?;
        lists.1.append(row)?;
        last = Some((session, time, lists));
    }
    Ok(found)
}
