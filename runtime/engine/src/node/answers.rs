//! Keeps the questions of clients during one run of the native loop, and sends their answers: see
//! `runtime/node/clients/pending_questions.py`.

use crate::maintenance::engine::Engine;
use crate::maintenance::state::{OutputRows, Rows};
use crate::node::clocks_and_polling::monotonic;
use crate::node::connections::Connections;
use crate::node::frames::USUAL;
use crate::node::reply_encoding::messages;
use crate::node::traffic_counters::Calls;
use crate::values::wire::{Reader, Writer};
use crate::values::word::Mixer;
use pyo3::prelude::*;
use std::collections::HashMap;
use std::os::fd::RawFd;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The most bytes of answers that are packed at once. Python sends the remaining answers, as fast
/// as the clients read them.
const AT_ONCE: usize = 4 << 20;

/// The socket of the client, the number of the request, and when it came.
pub type Question = (RawFd, i64, f64);

/// The questions that the current run has read but not yet answered, by name.
///
/// Python reads them during a tick, too, when it needs the time-out of a call.
#[pyclass(frozen)]
#[derive(Default)]
pub struct Asked(Mutex<HashMap<String, Question, Mixer>>);

#[pymethods]
impl Asked {
    #[new]
    fn new() -> Asked {
        Asked::default()
    }

    fn copy(&self) -> HashMap<String, Question, Mixer> {
        self.lock().clone()
    }

    fn take(&self) -> HashMap<String, Question, Mixer> {
        std::mem::take(&mut self.lock())
    }
}

impl Asked {
    pub fn lock(&self) -> MutexGuard<'_, HashMap<String, Question, Mixer>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub struct Answers<'a> {
    pub asked: &'a Asked,
    /// How many open questions Python holds from before this run.
    pub older: usize,
    /// Pairs of a waiting time in seconds, and the number of questions that waited that long.
    pub waits: Vec<(f64, usize)>,
    /// Rows that Python must send to their clients.
    pub untold: OutputRows,
    /// The counts of calls for the console; `None` unless a console is watching.
    pub calls: Option<Calls>,
}

impl Answers<'_> {
    pub fn are_awaited(&self) -> bool {
        self.older > 0 || !self.asked.lock().is_empty()
    }

    /// Send those rows of an output that answer questions.
    pub fn send(&mut self, engine: &Engine, links: &mut Connections, output: usize, rows: &Rows) {
        let mut writer = Writer::new(&engine.interner);
        let packed = writer.first_rows(rows, AT_ONCE);
        let (later, packed) = (&rows[packed.len()..], rows.iter().zip(packed));
        let (usual, long): (Vec<_>, Vec<_>) = packed.partition(|one| one.1.len() <= USUAL);
        let mut untold: Rows = long.into_iter().map(|one| one.0).chain(later).cloned().collect();
        let questions =
            self.take(links, &usual.iter().map(|one| question_name(one.1)).collect::<Vec<_>>());
        let (mut by_client, now) = (Vec::<(RawFd, Vec<_>)>::new(), monotonic());
        for ((row, bytes), question) in usual.into_iter().zip(questions) {
            let Some((socket, number, since)) = question else { continue };
            if socket < 0 {
                untold.push(row.clone());
                continue;
            }
            if let Some(calls) = &mut self.calls {
                _ = calls.count_answer(bytes, now - since); // a failure to count must not fail the call
            }
            match self.waits.last_mut() {
                Some((seconds, count)) if *seconds == now - since => *count += 1,
                _ => self.waits.push((now - since, 1)),
            }
            match by_client.iter_mut().rfind(|one| one.0 == socket) {
                Some((_, answers)) => answers.push((number, bytes)),
                None => by_client.push((socket, vec![(number, bytes)])),
            }
        }
        for (socket, answers) in by_client {
            let Some(in_one) = links.get(socket).map(|link| link.reads_batches) else { continue };
            for body in messages(&engine.plan.outputs[output].name, &answers, in_one) {
                links.queue_retained_frame(socket, body);
            }
        }
        if !untold.is_empty() {
            self.untold.push((output, untold));
            links.need_python = true;
        }
    }

    /// Remove and return the open questions with these names. A negative socket means that Python
    /// keeps the question, and must send its answer.
    fn take(&mut self, links: &mut Connections, names: &[&str]) -> Vec<Option<Question>> {
        let mut asked = self.asked.lock();
        let mut found: Vec<_> = names.iter().map(|&name| asked.remove(name)).collect();
        drop(asked);
        if self.older > 0 && found.contains(&None) {
            let older =
                links.call_python(|lender| lender.call_method1("take_older", (names,))?.extract());
            for (one, other) in
                found.iter_mut().zip::<Vec<Option<Question>>>(older.unwrap_or_default())
            {
                self.older -= usize::from(other.is_some_and(|(socket, ..)| socket >= 0));
                *one = one.or(other);
            }
        }
        found
    }
}

/// Return the name of the question that a packed row answers.
fn question_name(row: &[u8]) -> &str {
    let mut reader = Reader::new(row);
    reader.array().and_then(|_| reader.str()).unwrap_or_default()
}
