//! Reads the questions of clients, and writes their answers, many at a time.
//!
//! `runtime/node/questions.py` says what these are. It handles any request that is not regular.

use crate::maintenance::engine::Engine;
use crate::values::lattice::{conform, NoCallbacks};
use crate::values::wire::{Odd, Reader};
use crate::values::word::Word;
use pyo3::prelude::*;
use pyo3::types::{PyDict, PyList, PyString, PyTuple};
use std::fmt::Write;

/// A request is `[7, number, "ask", [input, row, false]]`, and its answer `[8, number, nil, ..]`.
const REQUEST: &[u8] = b"\x94\x07";
const ASK: &[u8] = b"\xa3ask\x93";
const FIRST_TIME: &[u8] = b"\xc2";
const REPLY: u8 = 8;

/// Takes the questions of one session.
#[derive(FromPyObject)]
pub struct Taker<'py>(
    /// The inputs that take questions.
    Bound<'py, PyAny>,
    /// Gets `(session, number, time)` for the name of each question.
    Bound<'py, PyDict>,
    /// The session, its name, and the time.
    Bound<'py, PyAny>,
    String,
    Bound<'py, PyAny>,
);

impl Taker<'_> {
    /// Put questions into the next tick, up to the first frame that is no regular question.
    ///
    /// Return how many bytes they had, and the number of the last one.
    pub fn take(self, engine: &mut Engine, frames: &[u8]) -> PyResult<(usize, i64)> {
        let Taker(inputs, asked, session, mut name, time) = self;
        let (mut rest, mut last, prefix) = (frames, 0, name.len());
        let (mut known, mut row) = (("", None), Vec::new());
        while let Some((body, after)) = first_frame(rest) {
            let mut reader = Reader::new(body);
            let Ok((number, input)) = head(&mut reader) else {
                break;
            };
            if input != known.0 && inputs.contains(input)? {
                known = (input, engine.plan.arrivals.iter().position(|spec| spec.name == input));
            }
            let Some(place) = known.1.filter(|_| input == known.0) else {
                break;
            };
            name.truncate(prefix);
            let _ = write!(name, ".{number}");
            if read_row(&mut reader, engine, place, &name, &mut row).is_err() {
                break;
            }
            asked.set_item(&name, (&session, number, &time))?;
            engine.arrivals[place].extend_from_slice(&row);
            (rest, last) = (after, number);
        }
        Ok((frames.len() - rest.len(), last))
    }
}

/// Return the body of the first frame and what follows it, if that frame is complete.
fn first_frame(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = bytes.split_first_chunk()?;
    rest.split_at_checked(u32::from_be_bytes(*length) as usize)
}

/// Read the number of a request, and its input.
fn head<'b>(reader: &mut Reader<'b>) -> Result<(i64, &'b str), Odd> {
    reader.expect(REQUEST)?;
    let number = reader.int()?;
    reader.expect(ASK)?;
    Ok((number, reader.str()?))
}

/// Read the rest of a request. The row gets `name` in its first column.
fn read_row(
    reader: &mut Reader,
    engine: &mut Engine,
    place: usize,
    name: &str,
    row: &mut Vec<Word>,
) -> Result<(), Odd> {
    let Engine { plan, interner, externals, .. } = engine;
    let types = &plan.relations[plan.arrivals[place].relation].types;
    if reader.array()? != types.len() {
        return Err(Odd);
    }
    row.clear();
    for type_ in types {
        let word = match row.is_empty() {
            true => reader.str().map(|_| interner.str(name))?,
            false => reader.value(interner, type_)?,
        };
        if interner.depth(word) >= externals.limits.depth {
            return Err(Odd);
        }
        row.push(conform(interner, &mut NoCallbacks, word, type_).map_err(|_| Odd)?);
    }
    reader.expect(FIRST_TIME)?;
    reader.at_end().then_some(()).ok_or(Odd)
}

/// Do what `replies_in_python` does.
#[pyfunction]
pub fn replies<'py>(
    output: &Bound<'py, PyString>,
    rows: &Bound<'py, PyAny>,
    asked: &Bound<'py, PyDict>,
    pack: &Bound<'py, PyAny>,
) -> PyResult<Bound<'py, PyDict>> {
    let py = rows.py();
    let found = PyDict::new(py);
    for row in rows.try_iter()? {
        let row = row?.cast_into::<PyTuple>()?;
        let name = row.get_item(0)?;
        let Some(question) = asked.get_item(&name)? else {
            continue;
        };
        asked.del_item(&name)?;
        let (session, number, time): (Bound<PyAny>, Bound<PyAny>, Bound<PyAny>) =
            question.extract()?;
        let body = pack.call1(((REPLY, number, py.None(), (output, row)),))?;
        let group = (session, time).into_pyobject(py)?;
        match found.get_item(&group)? {
            Some(bodies) => bodies.cast::<PyList>()?.append(body)?,
            None => found.set_item(group, [body])?,
        }
    }
    Ok(found)
}
