//! Reads the questions, the inserts and the confirmations of clients.
//!
//! `request_handlers.py` and `pending_questions.py` in `runtime/node/clients` handle any request that is not
//! regular.

pub mod insert_turns;

use crate::maintenance::engine::Engine;
use crate::node::frames::first_frame;
use crate::values::interner::Interner;
use crate::values::lattice::{NoCallbacks, conform};
use crate::values::types::Type;
use crate::values::wire::{Reader, Undecodable, require};
use crate::values::word::Word;
use std::ops::Range;

/// A request is `[7, number, "ask", question]`, or has several questions: `"ask_all", [..]`.
/// A question is `[input, row, false]`.
pub const REQUEST: &[u8] = b"\x94\x07";
const QUESTION: &[u8] = b"\x93";
const FIRST_TIME: &[u8] = b"\xc2";
const INSERT: &[u8] = b"\xa6insert\x92";
const CONFIRM: &[u8] = b"\xa7confirm\x91";

/// Put questions into the next tick, up to the first frame that has anything irregular.
///
/// `is_input` says whether an input takes questions. `taken` is called with the name, the number
/// and the arrival plan of each question.
///
/// A frame with more than `quota` questions is not read, and reading stops once `quota` questions
/// are taken: see `runtime/node/clients/backpressure.py`. Return the number of bytes and the number of
/// questions that were read.
pub fn take_questions(
    engine: &mut Engine,
    frames: &[u8],
    session: &str,
    quota: usize,
    is_input: impl Fn(&str) -> bool,
    mut taken: impl FnMut(&str, i64, usize),
) -> (usize, usize) {
    let (mut read, mut rest, mut count) = (Questions { quota, ..Questions::default() }, frames, 0);
    while let Some((body, after)) = first_frame(rest).filter(|_| count < quota) {
        let Ok(numbers) = read.request(engine, &is_input, session, body) else {
            break;
        };
        count += read.found.len();
        let (mut start, mut words) = (0, &read.words[..]);
        for (number, &(place, width, end)) in numbers.zip(&read.found) {
            taken(&read.names[start..end], number, place);
            engine.arrivals[place].extend_from_slice(&words[..width]);
            (start, words) = (end, &words[width..]);
        }
        rest = after;
    }
    (frames.len() - rest.len(), count)
}

/// Put the rows of `[7, number, "insert", [input, rows]]` into the next tick. Return the number.
///
/// `may_join` is asked with the input, the words of the rows, and the words in a row.
pub fn take_insert(
    engine: &mut Engine,
    body: &[u8],
    inputs: &[String],
    may_join: impl FnOnce(&str, &[Word], usize) -> bool,
) -> Result<i64, Undecodable> {
    let Engine { plan, interner, externals, arrivals, .. } = engine;
    let mut reader = Reader::new(body);
    reader.expect(REQUEST)?;
    let number = reader.int()?;
    reader.expect(INSERT)?;
    let input = reader.str()?;
    inputs.iter().find(|&one| one == input).ok_or(Undecodable)?;
    let place = plan.arrivals.iter().position(|spec| spec.name == input).ok_or(Undecodable)?;
    let (types, mut words) = (&plan.relations[plan.arrivals[place].relation].types, Vec::new());
    for _ in 0..reader.array()? {
        if reader.array()? != types.len() {
            return Err(Undecodable);
        }
        for type_ in types {
            words.push(value(&mut reader, interner, type_, externals.limits.depth)?);
        }
    }
    reader.at_end().then_some(()).ok_or(Undecodable)?;
    require(may_join(input, &words, types.len()))?;
    arrivals[place].append(&mut words);
    Ok(number)
}

/// Read `[7, number, "confirm", [answers]]`. Return both numbers.
pub fn read_confirmation(body: &[u8]) -> Result<(i64, i64), Undecodable> {
    let mut reader = Reader::new(body);
    reader.expect(REQUEST)?;
    let number = reader.int()?;
    reader.expect(CONFIRM)?;
    let answers = reader.int()?;
    reader.at_end().then_some((number, answers)).ok_or(Undecodable)
}

/// Read a value. It must fit its column, and nest fewer than `limit` levels deep.
fn value(
    reader: &mut Reader,
    interner: &mut Interner,
    type_: &Type,
    limit: u8,
) -> Result<Word, Undecodable> {
    let word = reader.value(interner, type_)?;
    if interner.depth(word) >= limit {
        return Err(Undecodable);
    }
    conform(interner, &mut NoCallbacks, word, type_).map_err(|_| Undecodable)
}

/// Reads requests, and keeps the questions of the last one.
#[derive(Default)]
struct Questions<'b> {
    /// How many questions one request may have.
    quota: usize,
    /// For each question: its arrival plan, its length in `words`, and where its name ends in
    /// `names`.
    found: Vec<(usize, usize, usize)>,
    words: Vec<Word>,
    names: String,
    /// The input of the last question, and its arrival plan.
    input: Option<(&'b str, usize)>,
    /// The last value in each column of that input, as a cache. The token of a session seldom
    /// changes.
    last: Vec<Option<(&'b [u8], Word)>>,
}

impl<'b> Questions<'b> {
    /// Read a request, and return the numbers of its questions.
    fn request(
        &mut self,
        engine: &mut Engine,
        is_input: &impl Fn(&str) -> bool,
        prefix: &str,
        body: &'b [u8],
    ) -> Result<Range<i64>, Undecodable> {
        self.found.clear();
        self.words.clear();
        self.names.clear();
        let mut reader = Reader::new(body);
        reader.expect(REQUEST)?;
        let first = reader.int()?;
        let count = match reader.str()? {
            "ask" => 1,
            "ask_all" => reader.array()?,
            _ => return Err(Undecodable),
        };
        require(count <= self.quota)?;
        let numbers = first..first.checked_add(count as i64).ok_or(Undecodable)?;
        for number in numbers.clone() {
            reader.expect(QUESTION)?;
            let place = self.arrival(engine, is_input, reader.str()?).ok_or(Undecodable)?;
            let start = self.names.len();
            self.names.extend([prefix, ".", itoa::Buffer::new().format(number)]);
            let name = engine.interner.str(&self.names[start..]);
            let width = self.row(&mut reader, engine, place, name)?;
            reader.expect(FIRST_TIME)?;
            self.found.push((place, width, self.names.len()));
        }
        (count > 0 && reader.at_end()).then_some(numbers).ok_or(Undecodable)
    }

    /// Return the arrival plan of an input, if the input takes questions.
    fn arrival(
        &mut self,
        engine: &Engine,
        is_input: &impl Fn(&str) -> bool,
        input: &'b str,
    ) -> Option<usize> {
        if self.input.is_none_or(|(known, _)| known != input) {
            is_input(input).then_some(())?;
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
    ) -> Result<usize, Undecodable> {
        let Engine { plan, interner, externals, .. } = engine;
        let types = &plan.relations[plan.arrivals[place].relation].types;
        let (first, others) = types.split_first().ok_or(Undecodable)?;
        if reader.array()? != types.len() {
            return Err(Undecodable);
        }
        reader.str()?;
        self.words.push(conform(interner, &mut NoCallbacks, name, first).map_err(|_| Undecodable)?);
        self.last.resize(others.len(), None);
        for (type_, last) in others.iter().zip(&mut self.last) {
            let read = |reader: &mut Reader| value(reader, interner, type_, externals.limits.depth);
            self.words.push(reader.read_unless_repeated(last, read)?);
        }
        Ok(types.len())
    }
}
