//! A sorted index: the rows of each bucket of an index, in the order of one more column.
//!
//! Ranking a float or a string mostly needs the interner, to which a relation has no access. So a
//! new row waits in a list, and gets its place only when a plan is about to read the index.
//!
//! The column may be computed from the row: see `ComputedColumn`. The index holds only ranks, so a
//! computed value need not stay in the interner.

use crate::relations::renumbering::Renumbering;
use crate::relations::sorted_chunks::SortedChunks;
use crate::values::interner::Interner;
use crate::values::scalar::DECIMAL;
use crate::values::word::{NONE, Value, Word};
use std::ops::RangeInclusive;
use std::sync::Arc;

/// Texts that agree in this many bytes have the same rank, so that an index copies no long text.
const RANKED_BYTES: usize = 256;

/// The place of a value in the order of an index.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rank {
    /// Stands for a number, a hash, or the first eight bytes of a text.
    pub head: u64,
    /// The further bytes of a text. The box keeps the pointer, and so each rank, small.
    tail: Option<Arc<Box<[u8]>>>,
}

impl Rank {
    pub const fn new(head: u64) -> Rank {
        Rank { head, tail: None }
    }

    fn of_text(bytes: &[u8]) -> Rank {
        let bytes = &bytes[..bytes.len().min(RANKED_BYTES)];
        let mut first = [0; 8];
        first.iter_mut().zip(bytes).for_each(|(to, &byte)| *to = byte);
        let tail = (bytes.len() > first.len()).then(|| Arc::new(bytes[first.len()..].into()));
        Rank { head: u64::from_be_bytes(first) + LEAST.head, tail }
    }

    /// Return the first bytes of the tail, as a number in the same order.
    fn start_of_tail(&self) -> u128 {
        let mut first = [0; 16];
        let tail = self.tail.iter().flat_map(|bytes| bytes.iter());
        first.iter_mut().zip(tail).for_each(|(to, &byte)| *to = byte);
        u128::from_be_bytes(first)
    }
}

pub type Ranks = RangeInclusive<Rank>;

/// What becomes of a waiting row.
pub enum Ranking {
    At(Rank),
    /// No reader needs the row.
    Never,
    /// This row and all further ones go on waiting.
    Later,
    /// The same, and no row is ranked any more until the relation is compacted.
    GiveUp,
}

/// The rank of None, which sorts before all other values.
pub const BOTTOM: Rank = Rank::new(0);
/// The ranks of all other values are between these two.
pub const LEAST: Rank = Rank::new(1);
pub const GREATEST: Rank = Rank::new(u64::MAX - 1);
/// The rank of a row whose value is unknown, or has no order. Each range includes such rows.
pub const FAILED: Rank = Rank::new(u64::MAX);

/// Map a value to a rank, and keep the order: `a < b` implies `rank(a) <= rank(b)`.
pub fn rank(interner: &Interner, word: Word) -> Option<Rank> {
    match interner.value(word) {
        Value::Str(text) => Some(Rank::of_text(text.bytes(&mut [0; 9]))),
        _ => number(interner, word).map(of_float).map(Rank::new),
    }
}

/// Return the ranks of the texts that begin with a text.
pub fn ranks_with_prefix(interner: &Interner, prefix: Word) -> Option<Ranks> {
    let Value::Str(text) = interner.value(prefix) else {
        return None;
    };
    let mut room = [0; 9];
    let bytes = text.bytes(&mut room);
    // Each byte of UTF-8 is less than 0xFF.
    Some(Rank::of_text(bytes)..=Rank::of_text(&[bytes, &[0xFF]].concat()))
}

/// Return the rank under which an index holds a value.
pub fn rank_in_index(interner: &Interner, word: Word) -> Rank {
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
        true => rank_in_index(interner, word).head,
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
    if bits >> 63 == 0 { bits | 1 << 63 } else { !bits }
}

#[derive(Clone, Default)]
enum Place {
    #[default]
    Absent,
    Waiting(u32),
    At(u32, Rank),
}

/// The bucket, the rank and the id of a row.
type Entry = (u32, Rank, u32);

/// Sort entries. The tails of texts lie all over the memory, so few comparisons read them.
fn sort_entries(entries: &mut [Entry]) {
    let start = |(bucket, rank, _): &Entry| u128::from(*bucket) << 64 | u128::from(rank.head);
    entries.sort_unstable_by_key(|entry| start(entry) << 32 | u128::from(entry.2));
    for alike in entries.chunk_by_mut(|a, b| start(a) == start(b)) {
        if alike.iter().any(|entry| entry.1.tail.is_some()) {
            alike.sort_by_cached_key(|entry| entry.1.start_of_tail());
            let ties = alike.chunk_by_mut(|a, b| a.1.start_of_tail() == b.1.start_of_tail());
            ties.for_each(<[Entry]>::sort_unstable);
        }
    }
}

#[derive(Clone, Default)]
pub struct SortedIndex {
    pub column: u16,
    entries: SortedChunks<Entry>,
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

    /// Return an index in which these rows wait, each given as its bucket and its id. The ids are
    /// below `end`.
    pub fn of_rows(column: u16, end: usize, rows: impl Iterator<Item = (u32, u32)>) -> SortedIndex {
        let mut places = vec![Place::Absent; end];
        rows.for_each(|(bucket, id)| places[id as usize] = Place::Waiting(bucket));
        // In the order of their ids, the rows are read without cache misses.
        let is_waiting = |&id: &u32| matches!(places[id as usize], Place::Waiting(_));
        let waiting: Vec<u32> = (0..end as u32).filter(is_waiting).collect();
        let first_waiting = waiting.first().copied();
        SortedIndex { column, places, waiting, first_waiting, ..SortedIndex::default() }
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
            let entry = (bucket, rank, id);
            self.entries.remove(self.entries.search(|other| *other < entry));
        }
    }

    /// Give the rows their new ids. The rows that do not stay have been unlinked.
    pub fn renumber(&mut self, ids: &Renumbering) {
        self.entries.iter_mut((0, 0)).for_each(|entry| entry.2 = ids.new_id(entry.2));
        self.waiting.retain(|&id| matches!(self.places[id as usize], Place::Waiting(_)));
        self.waiting.iter_mut().for_each(|id| *id = ids.new_id(*id));
        self.first_waiting = self.waiting.iter().copied().min();
        ids.close_gaps(&mut self.places);
        self.has_given_up = false;
    }

    /// Give the waiting rows their places.
    pub fn insert_waiting(
        &mut self,
        data: &[Word],
        arity: usize,
        mut rank: impl FnMut(&[Word]) -> Ranking,
    ) {
        if self.has_given_up {
            return;
        }
        let mut waiting = std::mem::take(&mut self.waiting);
        let (mut entries, mut done) = (Vec::with_capacity(waiting.len()), 0);
        for &id in &waiting {
            if let Place::Waiting(bucket) = self.places[id as usize] {
                self.places[id as usize] = match rank(&data[id as usize * arity..][..arity]) {
                    Ranking::At(rank) => {
                        self.has_failed |= rank == FAILED;
                        entries.push((bucket, rank.clone(), id));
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
        sort_entries(&mut entries);
        if self.entries.is_empty() {
            self.entries = SortedChunks::from_sorted(entries);
            return;
        }
        for entry in entries {
            self.entries.insert(self.entries.search(|other| *other < entry), entry);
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
    ) -> impl DoubleEndedIterator<Item = (&Rank, u32)> + '_ {
        let (least, most) = ranks.into_inner();
        let may_have = least <= most && (self.has_failed || least < FAILED);
        let rows = may_have.then(|| {
            let from = self.entries.search(|entry| (entry.0, &entry.1) < (bucket, &least));
            let to = self.entries.search(|entry| (entry.0, &entry.1) <= (bucket, &most));
            self.entries.between(from, to)
        });
        rows.into_iter().flatten().map(|(_, rank, id)| (rank, *id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entries(sorted: &SortedIndex) -> Vec<(u64, u32)> {
        sorted.rows(0, BOTTOM..=FAILED).map(|(rank, id)| (rank.head, id)).collect()
    }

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
    fn texts_are_sorted_however_long_their_common_start_is() {
        let texts = [0, 7, 8, 9, 23, 24, 25, 300].into_iter().flat_map(|common| {
            ["b", "", "a\0", "a", "ab", "a"].map(|end| "x".repeat(common) + end)
        });
        let rank = |(text, id): (String, u32)| (id % 2, Rank::of_text(text.as_bytes()), 99 - id);
        let mut entries: Vec<Entry> = texts.zip(0..).map(rank).collect();
        let mut wanted = entries.clone();
        wanted.sort();
        sort_entries(&mut entries);
        assert_eq!(entries, wanted);
    }

    #[test]
    fn a_row_may_go_before_it_has_a_place() {
        let (mut sorted, data) = (SortedIndex::new(0), [30, 10, 20, 5]);
        (0..4).for_each(|id| sorted.link(u32::from(id == 3), id));
        sorted.unlink(2);
        sorted.insert_waiting(&data, 1, |row| Ranking::At(Rank::new(row[0])));
        assert_eq!(entries(&sorted), [(10, 1), (30, 0)]);
        sorted.unlink(1);
        assert_eq!(sorted.rows(0, BOTTOM..=Rank::new(29)).count(), 0);
    }

    #[test]
    fn rows_wait_while_their_ranking_is_interrupted() {
        let (mut sorted, data) = (SortedIndex::new(0), [30, 0, 20, 5]);
        (0..4).for_each(|id| sorted.link(0, id));
        let ranked =
            |row: &[Word]| if row == [0] { Ranking::Never } else { Ranking::At(Rank::new(row[0])) };
        sorted.insert_waiting(
            &data,
            1,
            |row| if row == [20] { Ranking::Later } else { ranked(row) },
        );
        assert!(sorted.has_all_below(2) && !sorted.has_all_below(3));
        sorted.insert_waiting(&data, 1, ranked);
        assert!(sorted.has_all_below(u32::MAX));
        assert_eq!(entries(&sorted), [(5, 3), (20, 2), (30, 0)]);
    }
}
