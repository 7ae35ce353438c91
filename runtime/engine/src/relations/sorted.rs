//! An ordered index: the rows of each bucket of an index, in the order of one more column.
//!
//! Ranking a float or a string mostly needs the interner, to which a relation has no access. So a
//! new row waits in a list, and enters the tree only when a plan is about to read the index.

use crate::values::interner::Interner;
use crate::values::word::{Value, Word};
use std::collections::BTreeSet;
use std::ops::RangeInclusive;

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
pub struct Sorted {
    pub column: u16,
    /// Bucket, rank and id of each row.
    tree: BTreeSet<(u32, u64, u32)>,
    places: Vec<Place>,
    waiting: Vec<u32>,
}

impl Sorted {
    pub fn new(column: u16) -> Sorted {
        Sorted { column, ..Sorted::default() }
    }

    pub fn link(&mut self, bucket: u32, id: u32) {
        if self.places.len() <= id as usize {
            self.places.resize(id as usize + 1, Place::Absent);
        }
        self.places[id as usize] = Place::Waiting(bucket);
        self.waiting.push(id);
    }

    pub fn unlink(&mut self, id: u32) {
        if let Place::At(bucket, rank) = std::mem::take(&mut self.places[id as usize]) {
            self.tree.remove(&(bucket, rank, id));
        }
    }

    /// Insert the waiting rows into the tree.
    pub fn catch_up(&mut self, data: &[Word], arity: usize, rank: impl Fn(Word) -> u64) {
        for id in std::mem::take(&mut self.waiting) {
            if let Place::Waiting(bucket) = self.places[id as usize] {
                let rank = rank(data[id as usize * arity + usize::from(self.column)]);
                self.places[id as usize] = Place::At(bucket, rank);
                self.tree.insert((bucket, rank, id));
            }
        }
    }

    /// Return (rank, id) for each row of a bucket whose rank is in the given range, lowest first.
    pub fn rows(
        &self,
        bucket: u32,
        ranks: RangeInclusive<u64>,
    ) -> impl DoubleEndedIterator<Item = (u64, u32)> + '_ {
        debug_assert!(self.waiting.is_empty());
        let range = (bucket, *ranks.start(), 0)..=(bucket, *ranks.end(), u32::MAX);
        let rows = (!ranks.is_empty()).then(|| self.tree.range(range));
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
        let (mut sorted, data) = (Sorted::new(0), [30, 10, 20, 5]);
        (0..4).for_each(|id| sorted.link(u32::from(id == 3), id));
        sorted.unlink(2);
        sorted.catch_up(&data, 1, |word| word);
        assert_eq!(sorted.rows(0, 0..=u64::MAX).collect::<Vec<_>>(), [(10, 1), (30, 0)]);
        sorted.unlink(1);
        assert_eq!(sorted.rows(0, 0..=29).count(), 0);
    }
}
