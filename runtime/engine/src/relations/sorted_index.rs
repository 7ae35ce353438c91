//! A sorted index: the rows of each bucket of an index, in the order of one more column.
//!
//! Ranking a float or a string mostly needs the interner, to which a relation has no access. So a
//! new row waits in a list, and enters the tree only when a plan is about to read the index.
//!
//! The column may be computed from the row: see `ComputedColumn`. The tree holds only ranks, so a
//! computed value need not stay in the interner.

use crate::values::interner::Interner;
use crate::values::scalar::DECIMAL;
use crate::values::word::{Value, Word, NONE};
use std::collections::BTreeSet;
use std::ops::RangeInclusive;

pub type Ranks = RangeInclusive<u64>;

/// What becomes of a waiting row.
pub enum Ranking {
    At(u64),
    /// No reader needs the row.
    Never,
    /// This row and all further ones go on waiting.
    Later,
    /// The same, and no row is ranked any more until the index is cleared.
    GiveUp,
}

/// The rank of a bottom.
pub const BOTTOM: u64 = u64::MAX - 1;
/// The rank of a row whose value is unknown, or has no order. Each range includes such rows.
pub const FAILED: u64 = u64::MAX;

/// Map a value to a number, and keep the order: `a < b` implies `rank(a) <= rank(b)`.
pub fn rank(interner: &Interner, word: Word) -> Option<u64> {
    match interner.value(word) {
        Value::Str(text) => {
            let (mut first, mut room) = ([0; 8], [0; 9]);
            first.iter_mut().zip(text.bytes(&mut room)).for_each(|(to, &byte)| *to = byte);
            Some(u64::from_be_bytes(first))
        }
        _ => number(interner, word).map(of_float),
    }
}

/// Return the rank under which an index holds a value.
pub fn rank_in_index(interner: &Interner, word: Word) -> u64 {
    rank(interner, word).unwrap_or(if word == NONE { BOTTOM } else { FAILED })
}

/// Return whether each value that is greater or less than this one also has another rank.
pub fn has_own_rank(interner: &Interner, word: Word) -> bool {
    const EXACT: f64 = (1u64 << 53) as f64;
    !is_decimal(interner, word) && number(interner, word).is_some_and(|float| float.abs() < EXACT)
}

/// Return a number that is the same for values which are equal by `==`, such as 1 and 1.0.
pub fn hash(interner: &Interner, word: Word) -> u64 {
    let is_number = matches!(interner.value(word), Value::Int(_) | Value::Float(_));
    match is_number || is_decimal(interner, word) {
        true => rank_in_index(interner, word),
        false => interner.content_hash(word),
    }
}

fn is_decimal(interner: &Interner, word: Word) -> bool {
    matches!(interner.value(word), Value::Scalar(_)) && interner.scalar(word).code == DECIMAL
}

/// Return the float by which a number or a time is ranked. Dates count days, other times count
/// microseconds.
pub fn number(interner: &Interner, word: Word) -> Option<f64> {
    match interner.value(word) {
        Value::Int(int) => Some(int as f64),
        Value::Float(float) => Some(float),
        Value::Scalar(_) => Some(interner.scalar(word).float()),
        _ => None,
    }
}

pub fn of_float(float: f64) -> u64 {
    let bits = (float + 0.0).to_bits(); // -0.0 equals 0.0
    if bits >> 63 == 0 {
        bits | 1 << 63
    } else {
        !bits
    }
}

#[derive(Clone, Copy, Default)]
enum Place {
    #[default]
    Absent,
    Waiting(u32),
    At(u32, u64),
}

#[derive(Clone, Default)]
pub struct SortedIndex {
    pub column: u16,
    /// Bucket, rank and id of each row.
    tree: BTreeSet<(u32, u64, u32)>,
    places: Vec<Place>,
    waiting: Vec<u32>,
    /// The least id in `waiting`.
    first_waiting: Option<u32>,
    /// Set once a row has had the rank `FAILED`.
    has_failed: bool,
    has_given_up: bool,
}

impl SortedIndex {
    pub fn new(column: u16) -> SortedIndex {
        SortedIndex { column, ..SortedIndex::default() }
    }

    pub fn link(&mut self, bucket: u32, id: u32) {
        if self.places.len() <= id as usize {
            self.places.resize(id as usize + 1, Place::Absent);
        }
        self.places[id as usize] = Place::Waiting(bucket);
        self.waiting.push(id);
        self.first_waiting = Some(self.first_waiting.map_or(id, |first| first.min(id)));
    }

    pub fn unlink(&mut self, id: u32) {
        if let Place::At(bucket, rank) = std::mem::take(&mut self.places[id as usize]) {
            self.tree.remove(&(bucket, rank, id));
        }
    }

    /// Insert the waiting rows into the tree.
    pub fn insert_waiting(
        &mut self,
        data: &[Word],
        arity: usize,
        mut rank: impl FnMut(&[Word]) -> Ranking,
    ) {
        if self.has_given_up {
            return;
        }
        let (mut entries, mut waiting) = (Vec::new(), std::mem::take(&mut self.waiting));
        let mut done = 0;
        for &id in &waiting {
            if let Place::Waiting(bucket) = self.places[id as usize] {
                self.places[id as usize] = match rank(&data[id as usize * arity..][..arity]) {
                    Ranking::At(rank) => {
                        self.has_failed |= rank == FAILED;
                        entries.push((bucket, rank, id));
                        Place::At(bucket, rank)
                    }
                    Ranking::Never => Place::Absent,
                    stop => {
                        self.has_given_up = matches!(stop, Ranking::GiveUp);
                        break;
                    }
                };
            }
            done += 1;
        }
        self.waiting = waiting.split_off(done);
        self.first_waiting = self.waiting.iter().copied().min();
        match self.tree.is_empty() {
            true => self.tree = entries.into_iter().collect(), // this is quicker than insertions
            false => self.tree.extend(entries),
        }
    }

    /// Return whether no row with an id below `cap` is waiting.
    pub fn has_all_below(&self, cap: u32) -> bool {
        self.first_waiting.is_none_or(|first| first >= cap)
    }

    /// Return (rank, id) for each row of a bucket whose rank is in the given range, lowest first.
    pub fn rows(
        &self,
        bucket: u32,
        ranks: Ranks,
    ) -> impl DoubleEndedIterator<Item = (u64, u32)> + '_ {
        let range = (bucket, *ranks.start(), 0)..=(bucket, *ranks.end(), u32::MAX);
        let may_have = !ranks.is_empty() && (self.has_failed || *ranks.start() < FAILED);
        let rows = may_have.then(|| self.tree.range(range));
        rows.into_iter().flatten().map(|&(_, rank, id)| (rank, id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranks_follow_the_numbers() {
        let floats = [f64::NEG_INFINITY, -2.5, -0.0, 0.5, 1.0, f64::INFINITY];
        let mut interner = Interner::default();
        let ranks = floats.map(|float| interner.float(float)).map(|word| rank(&interner, word));
        assert!(ranks.windows(2).all(|pair| pair[0] < pair[1]));
        let zero = interner.int(0);
        assert_eq!(rank(&interner, zero), ranks[2]);
    }

    #[test]
    fn a_row_may_go_before_it_has_a_place() {
        let (mut sorted, data) = (SortedIndex::new(0), [30, 10, 20, 5]);
        (0..4).for_each(|id| sorted.link(u32::from(id == 3), id));
        sorted.unlink(2);
        sorted.insert_waiting(&data, 1, |row| Ranking::At(row[0]));
        assert_eq!(sorted.rows(0, 0..=u64::MAX).collect::<Vec<_>>(), [(10, 1), (30, 0)]);
        sorted.unlink(1);
        assert_eq!(sorted.rows(0, 0..=29).count(), 0);
    }

    #[test]
    fn rows_wait_while_their_ranking_is_interrupted() {
        let (mut sorted, data) = (SortedIndex::new(0), [30, 0, 20, 5]);
        (0..4).for_each(|id| sorted.link(0, id));
        let ranked = |row: &[Word]| if row == [0] { Ranking::Never } else { Ranking::At(row[0]) };
        sorted.insert_waiting(
            &data,
            1,
            |row| if row == [20] { Ranking::Later } else { ranked(row) },
        );
        assert!(sorted.has_all_below(2) && !sorted.has_all_below(3));
        sorted.insert_waiting(&data, 1, ranked);
        assert!(sorted.has_all_below(u32::MAX));
        assert_eq!(sorted.rows(0, 0..=FAILED).collect::<Vec<_>>(), [(5, 3), (20, 2), (30, 0)]);
    }
}
