//! Reads the questions of clients, and finds their answers, many at a time.
//!
//! `runtime/node/questions.py` says what these are. It handles any request that is not regular.

use crate::maintenance::engine::Engine;
use crate::values::lattice::{conform, NoCallbacks};
use crate::values::wire::{Odd, Reader};
use crate::values::word::Word;
use pyo3::prelude::*;
use pyo3::types::{PyDict, PyFloat, PyInt, PyList, PyString, PyTuple};
use std::fmt::Write;
use std::ops::Range;

/// A request is `[7, number, "ask", question]`, or has several questions: `"ask_all", [..]`.
/// A question is `[input, row, false]`.
const REQUEST: &[u8] = b"\x94\x07";
const QUESTION: &[u8] = b"\x93";
const FIRST_TIME: &[u8] = b"\xc2";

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
    /// Put questions into the next tick, up to the first frame that has anything irregular.
    ///
    /// Return how many bytes they had, and the number of the last one.
    pub fn take(self, engine: &mut Engine, frames: &[u8]) -> PyResult<(usize, i64)> {
        let Taker(inputs, asked, session, prefix, time) = self;
        let mut read = Questions::default();
        let (mut rest, mut last) = (frames, 0);
        while let Some((body, after)) = first_frame(rest) {
            let Ok(numbers) = read.request(engine, &inputs, &prefix, body) else {
                break;
            };
            let (mut start, mut words) = (0, &read.words[..]);
            for (number, &(place, width, end)) in numbers.zip(&read.found) {
                asked.set_item(&read.names[start..end], (&session, number, &time))?;
                engine.arrivals[place].extend_from_slice(&words[..width]);
                (start, words, last) = (end, &words[width..], number);
            }
            rest = after;
        }
        Ok((frames.len() - rest.len(), last))
    }
}

/// Reads requests, and keeps the questions of the last one.
#[derive(Default)]
struct Questions<'b> {
    /// For each: its arrival, its number of `words`, and where its name ends in `names`.
    found: Vec<(usize, usize, usize)>,
    words: Vec<Word>,
    names: String,
    /// The input of the last question, and its arrival.
    input: Option<(&'b str, usize)>,
    /// The last value in each of its columns. The token of a session seldom changes.
    last: Vec<Option<(&'b [u8], Word)>>,
}

impl<'b> Questions<'b> {
    /// Read a request, and return the numbers of its questions.
    fn request(
        &mut self,
        engine: &mut Engine,
        inputs: &Bound<'_, PyAny>,
        prefix: &str,
        body: &'b [u8],
    ) -> Result<Range<i64>, Odd> {
        self.found.clear();
        self.words.clear();
        self.names.clear();
        let mut reader = Reader::new(body);
        reader.expect(REQUEST)?;
        let first = reader.int()?;
        let count = match reader.str()? {
            "ask" => 1,
            "ask_all" => reader.array()?,
            _ => return Err(Odd),
        };
        let numbers = first..first.checked_add(count as i64).ok_or(Odd)?;
        for number in numbers.clone() {
            reader.expect(QUESTION)?;
            let place = self.arrival(engine, inputs, reader.str()?).ok_or(Odd)?;
            let start = self.names.len();
            let _ = write!(self.names, "{prefix}.{number}");
            let name = engine.interner.str(&self.names[start..]);
            let width = self.row(&mut reader, engine, place, name)?;
            reader.expect(FIRST_TIME)?;
            self.found.push((place, width, self.names.len()));
        }
        (count > 0 && reader.at_end()).then_some(numbers).ok_or(Odd)
    }

    /// Return the arrival of an input, if that takes questions.
    fn arrival(&mut self, engine: &Engine, inputs: &Bound<PyAny>, input: &'b str) -> Option<usize> {
        if self.input.is_none_or(|(known, _)| known != input) {
            inputs.contains(input).ok()?.then_some(())?;
            let place = engine.plan.arrivals.iter().position(|spec| spec.name == input)?;
            self.input = Some((input, place));
            self.last.clear();
        }
        self.input.map(|(_, place)| place)
    }

    /// Read a row, which gets `name` in its first column. Return its number of columns.
    fn row(
        &mut self,
        reader: &mut Reader<'b>,
        engine: &mut Engine,
        place: usize,
        name: Word,
    ) -> Result<usize, Odd> {
        let Engine { plan, interner, externals, .. } = engine;
        let types = &plan.relations[plan.arrivals[place].relation].types;
        let (first, others) = types.split_first().ok_or(Odd)?;
        if reader.array()? != types.len() {
            return Err(Odd);
        }
        reader.str()?;
        self.words.push(conform(interner, &mut NoCallbacks, name, first).map_err(|_| Odd)?);
        self.last.resize(others.len(), None);
        for (type_, last) in others.iter().zip(&mut self.last) {
            self.words.push(reader.unless_repeated(last, |reader| {
                let word = reader.value(interner, type_)?;
                if interner.depth(word) >= externals.limits.depth {
                    return Err(Odd);
                }
                conform(interner, &mut NoCallbacks, word, type_).map_err(|_| Odd)
            })?);
        }
        Ok(types.len())
    }
}

/// Return the body of the first frame and what follows it, if that frame is complete.
fn first_frame(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = bytes.split_first_chunk()?;
    rest.split_at_checked(u32::from_be_bytes(*length) as usize)
}

/// Return whether each argument of a call has exactly its class, and is a value as it stands.
///
/// Otherwise the client converts the arguments in Python, or says what is wrong with them.
#[pyfunction]
pub fn are_formed(values: &Bound<'_, PyAny>, classes: &Bound<'_, PyTuple>) -> bool {
    let is_value = |value: &Bound<'_, PyAny>| {
        if let Ok(text) = value.cast_exact::<PyString>() {
            text.to_str().is_ok()
        } else if let Ok(float) = value.cast_exact::<PyFloat>() {
            !float.value().is_nan() && float.value().to_bits() != (-0.0f64).to_bits()
        } else {
            !value.is_exact_instance_of::<PyInt>() || value.extract::<i64>().is_ok()
        }
    };
    values.cast_exact::<PyTuple>().is_ok_and(|values| {
        let mut pairs = values.iter_borrowed().zip(classes.iter_borrowed());
        values.len() == classes.len()
            && pairs.all(|(value, class)| value.get_type().is(class) && is_value(&value))
    })
}

/// Do what `answered_in_python` does.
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
