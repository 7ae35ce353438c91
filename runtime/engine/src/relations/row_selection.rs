//! The rows of a relation that pass some tests, for a client. `runtime/evaluate/row_selection.py`
//! defines them.
//!
//! A selection first copies the words of all rows that may pass. That is quick, and later ticks do
//! not change the copy. The slower work then happens in short steps, and the node keeps running
//! between them.
//!
//! Copying a whole large table would not be quick. Such a selection only notes which rows are alive:
//! see `readers.rs`.

use crate::relations::readers::OwnWords;
use crate::relations::relation::Relation;
use crate::values::interner::Interner;
use crate::values::word::{NONE, Word, cmp_at_sight};
use std::cmp::Ordering;
use std::sync::Arc;

/// A selection with a limit prunes its candidates when it has more than `2 * limit + SPARE` of
/// them.
const SPARE: usize = 256;
/// The cost of copying a word. Reading a word costs 1.
const COPY: isize = 4;

/// A comparison of a column with a value.
pub struct Test {
    pub column: usize,
    /// Whether the test holds if the column is less than, equal to, or greater than `value`.
    pub holds: [bool; 3],
    pub value: Word,
}

impl Test {
    fn is_equality(&self) -> bool {
        self.holds == [false, true, false]
    }

    /// Return whether a row passes, or `None` if `compare` cannot tell.
    #[inline(always)]
    fn test_row(
        &self,
        row: &[Word],
        compare: impl Fn(Word, Word) -> Option<Ordering>,
    ) -> Option<bool> {
        let (word, [less, equal, greater]) = (row[self.column], self.holds);
        if less == greater {
            return Some((word == self.value) == equal);
        }
        if word == NONE || self.value == NONE {
            return Some(false);
        }
        compare(word, self.value).map(|order| self.holds[(order as i8 + 1) as usize])
    }
}

#[derive(Default)]
pub struct Selection {
    /// The rows, and then the values of the tests. A sweep must keep these words.
    pub words: Arc<OwnWords>,
    /// For a whole table: whether the row with each id belongs to the selection.
    alive: Option<Vec<bool>>,
    arity: usize,
    rows: usize,
    tests: Vec<Test>,
    limit: Option<usize>,
    /// How many rows have been tested.
    seen: usize,
    /// With a limit: the candidates. They include the `limit` smallest rows so far.
    least: Vec<usize>,
    /// With a limit: a row that is known not to be among the `limit` smallest rows. Only smaller
    /// rows become candidates.
    beyond: Option<usize>,
}

/// Return the cost of looking at a row, and that of copying it.
fn costs(relation: &Relation, tests: usize) -> (isize, isize) {
    ((relation.arity.min(8) + tests) as isize, COPY * relation.arity as isize)
}

impl Selection {
    /// Select all rows of a relation that is never cleared. That costs as much `work` as a copy.
    pub fn whole(relation: &mut Relation, work: &mut isize) -> Option<Selection> {
        let (looking, copying) = costs(relation, 0);
        *work -= (looking + copying) * relation.live() as isize;
        (*work >= 0 || relation.is_empty()).then(|| Selection {
            words: relation.readers.add(),
            alive: Some((0..relation.len()).map(|id| relation.alive(id)).collect()),
            arity: relation.arity,
            rows: if relation.is_empty() { 0 } else { relation.len() as usize },
            ..Selection::default()
        })
    }

    /// Copy the rows that may pass, and subtract the cost from `work`. Return `None` if `work` runs
    /// out.
    pub fn new(
        relation: &Relation,
        tests: Vec<Test>,
        limit: Option<usize>,
        work: &mut isize,
    ) -> Option<Selection> {
        let given = |column: usize| {
            let test = tests.iter().find(|test| test.column == column && test.is_equality());
            test.map(|test| test.value)
        };
        let (looking, copying) = costs(relation, tests.len());
        // Reserve room for the worst case: untouched memory costs nothing, but a growing list is
        // copied.
        let room = relation.words().len().min((*work / COPY).max(0) as usize) + tests.len();
        let (mut words, mut passed, mut left) = (Vec::new(), 0, *work);
        let mut look = |id: u32| {
            let (row, mut certain) = (relation.row(id), true);
            left -= looking;
            for test in &tests {
                match test.test_row(row, cmp_at_sight) {
                    Some(false) => return left >= 0,
                    Some(true) => {}
                    None => certain = false,
                }
            }
            left -= copying;
            if left >= 0 {
                if words.len() > 1 << 12 {
                    words.reserve(room - words.len());
                }
                row.iter().for_each(|&word| words.push(word));
                passed += usize::from(certain);
            }
            left >= 0
        };
        let whole = match relation.candidate_ids(given) {
            Some(ids) => ids.iter().copied().filter(|&id| relation.alive(id)).all(&mut look),
            None => relation.ids().all(&mut look),
        };
        *work = left;
        if !whole && limit.is_none_or(|limit| passed < limit) {
            return None;
        }
        let (arity, rows) = (relation.arity, words.len() / relation.arity);
        words.extend(tests.iter().map(|test| test.value));
        let words = Arc::new(words.into());
        Some(Selection { words, arity, rows, tests, limit, ..Selection::default() })
    }

    /// Return a row of the own words.
    fn row(&self, nth: usize) -> &[Word] {
        self.row_in(&[], nth)
    }

    /// Return a row of the own words, or else of those of the relation.
    fn row_in<'s>(&'s self, of_relation: &'s [Word], nth: usize) -> &'s [Word] {
        &self.words.get().map_or(of_relation, Vec::as_slice)[nth * self.arity..][..self.arity]
    }

    pub fn is_done(&self) -> bool {
        self.seen == self.rows && self.least.is_empty()
    }

    /// Let the next step find the last row again. The selection must have no limit.
    pub fn repeat_row(&mut self) {
        self.seen -= 1;
    }

    /// Do one small step of the work. Return a row of the result, if the step has found one.
    pub fn advance<'s>(
        &'s mut self,
        interner: &Interner,
        relation: &'s Relation,
    ) -> Option<&'s [Word]> {
        if self.seen == self.rows {
            return self.least.pop().map(|nth| self.row(nth));
        }
        let nth = self.seen;
        self.seen += 1;
        if let Some(alive) = &self.alive {
            return alive[nth].then(|| self.row_in(relation.words(), nth));
        }
        let (row, compare) = (self.row(nth), |a, b| Some(interner.cmp(a, b)));
        let passes = self.tests.iter().all(|test| test.test_row(row, compare) == Some(true));
        let Some(limit) = self.limit else {
            return passes.then(|| self.row(nth));
        };
        if passes && self.beyond.is_none_or(|far| interner.cmp_rows(row, self.row(far)).is_lt()) {
            self.least.push(nth);
        }
        let room = if self.seen == self.rows { limit } else { 2 * limit + SPARE };
        if self.least.len() > room {
            let mut least = std::mem::take(&mut self.least);
            least.select_nth_unstable_by(limit, |&a, &b| {
                interner.cmp_rows(self.row(a), self.row(b))
            });
            self.beyond = Some(least[limit]);
            least.truncate(limit);
            self.least = least;
        }
        None
    }
}
