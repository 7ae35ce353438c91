//! What passes from one tick to the next, and the results of a tick. This file holds data only.

use crate::plan::program::Plan;
use crate::relations::relation::Relation;
use crate::values::word::Word;
use std::sync::Arc;

pub type Rows = Vec<Vec<Word>>;

/// Rows, by the output plan of their collection.
pub type OutputRows = Vec<(usize, Rows)>;

#[derive(Default)]
pub struct Outcome {
    pub number: i64,
    pub again: bool,
    pub events: OutputRows,
    pub added: OutputRows,
    pub removed: OutputRows,
    pub rows_in: usize,
    pub rows_out: usize,
}

impl Outcome {
    /// Does the tick change anything that a client may watch?
    pub fn is_shown(&self) -> bool {
        !(self.events.is_empty() && self.added.is_empty() && self.removed.is_empty())
    }
}

/// Rows that the next tick removes from a relation and adds to it.
#[derive(Clone, Default, Debug, PartialEq)]
pub struct Change {
    pub out: Vec<Word>,
    pub new: Vec<Word>,
}

impl Change {
    pub fn is_empty(&self) -> bool {
        self.out.is_empty() && self.new.is_empty()
    }

    pub fn clear(&mut self) {
        recycle(&mut self.out);
        recycle(&mut self.new);
    }
}

/// Empty a list. It keeps its memory for the next tick, unless it is large.
pub fn recycle(words: &mut Vec<Word>) {
    match words.capacity() <= 1 << 16 {
        true => words.clear(),
        false => *words = Vec::new(),
    }
}

/// What the current tick decides: the rows that it sends, and the state with which the next tick
/// starts. [`Engine`](crate::maintenance::engine::Engine) explains the fields of that state.
#[derive(Default)]
pub struct NextTick {
    pub pending: Vec<Change>,
    pub contested: Vec<Vec<Word>>,
    pub staged: Vec<(Vec<Word>, Change)>,
    pub leaving: Vec<Vec<Word>>,
    /// The tables and the send plans that may have entries above, in order.
    pub tables: Vec<usize>,
    pub sends: Vec<usize>,
}

impl NextTick {
    pub fn new(plan: &Plan) -> NextTick {
        NextTick {
            pending: vec![Change::default(); plan.tables.len()],
            contested: vec![Vec::new(); plan.tables.len()],
            staged: vec![Default::default(); plan.staged.len()],
            leaving: vec![Vec::new(); plan.sends.len()],
            ..NextTick::default()
        }
    }

    pub fn clear(&mut self) {
        for table in self.tables.drain(..) {
            self.pending[table].clear();
            self.contested[table].clear();
        }
        for (events, view) in &mut self.staged {
            events.clear();
            view.clear();
        }
        self.sends.drain(..).for_each(|send| self.leaving[send].clear());
    }
}

/// The state of an engine, without its interned values.
pub struct Snapshot {
    pub relations: Vec<Arc<Relation>>,
    pub queue: Vec<Vec<Word>>,
    pub arrivals: Vec<Vec<Word>>,
    pub pending: Vec<Change>,
    pub contested: Vec<Vec<Word>>,
    pub staged: Vec<(Vec<Word>, Change)>,
    pub number: i64,
    pub round: u64,
    pub loaded: bool,
}

impl Snapshot {
    pub fn lists(&self) -> impl Iterator<Item = &[Word]> {
        let changes = self.staged.iter().map(|(_, change)| change);
        self.relations
            .iter()
            .map(|relation| relation.words())
            .chain(self.queue.iter().map(Vec::as_slice))
            .chain(self.arrivals.iter().map(Vec::as_slice))
            .chain(self.contested.iter().map(Vec::as_slice))
            .chain(self.staged.iter().map(|(events, _)| events.as_slice()))
            .chain(
                self.pending
                    .iter()
                    .chain(changes)
                    .flat_map(|change| [change.out.as_slice(), change.new.as_slice()]),
            )
    }
}
