//! A multiset of pairs of values, in the order of the values.
//!
//! Only the interner can compare two values, so the standard trees do not fit.

use crate::relations::sorted_chunks::{Position, SortedChunks};
use crate::values::interner::Interner;
use crate::values::word::Word;

pub type Pair = [Word; 2];

#[derive(Clone, Copy)]
pub struct Entry {
    pub pair: Pair,
    /// How often the multiset has the pair.
    pub count: u32,
    /// A number that the owner has given to the entry, or `UNRANKED`.
    pub rank: u32,
}

pub const UNRANKED: u32 = u32::MAX;

#[derive(Default)]
pub struct SortedMultiset {
    entries: SortedChunks<Entry>,
    distinct: usize,
}

impl SortedMultiset {
    /// Return how many different pairs there are.
    pub fn distinct(&self) -> usize {
        self.distinct
    }

    pub fn entries(&self) -> impl DoubleEndedIterator<Item = &Entry> {
        self.entries.iter()
    }

    /// Return the position of the first entry that does not begin below `values`.
    fn position(&self, interner: &Interner, values: &[Word]) -> Position {
        self.entries.search(|entry| interner.cmp_rows(&entry.pair[..values.len()], values).is_lt())
    }

    /// Return the first entry whose first value is `value`.
    pub fn first_with(&self, interner: &Interner, value: Word) -> Option<&Entry> {
        self.entries.get(self.position(interner, &[value])).filter(|entry| entry.pair[0] == value)
    }

    /// Add a pair once, and return its entry after that. A new entry gets this `rank`.
    pub fn add(&mut self, interner: &Interner, pair: Pair, rank: u32) -> Entry {
        let at = self.position(interner, &pair);
        if let Some(entry) = self.entries.get_mut(at).filter(|entry| entry.pair == pair) {
            entry.count += 1;
            return *entry;
        }
        let entry = Entry { pair, count: 1, rank };
        self.entries.insert(at, entry);
        self.distinct += 1;
        entry
    }

    /// Remove a pair once. Return its entry after that, or `None` if there is no such pair.
    pub fn remove(&mut self, interner: &Interner, pair: Pair) -> Option<Entry> {
        let at = self.position(interner, &pair);
        let entry = self.entries.get_mut(at).filter(|entry| entry.pair == pair)?;
        entry.count -= 1;
        let entry = *entry;
        if entry.count == 0 {
            self.entries.remove(at);
            self.distinct -= 1;
        }
        Some(entry)
    }

    /// Remove the entries whose first value is above `value`.
    pub fn drop_above(&mut self, interner: &Interner, value: Word) {
        let end = self.entries.search(|entry| interner.cmp(entry.pair[0], value).is_le());
        self.distinct = self.entries.truncate(end);
    }

    /// Return the last entry whose first value is below `value`, and all entries after it.
    pub fn split_at(
        &mut self,
        interner: &Interner,
        value: Word,
    ) -> (Option<Entry>, impl Iterator<Item = &mut Entry>) {
        let at = self.position(interner, &[value]);
        (self.entries.before(at).copied(), self.entries.iter_mut(at))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::values::word::{NONE, mix};

    #[test]
    fn pairs_stay_in_order_while_they_come_and_go() {
        let (mut interner, mut ordered) = (Interner::default(), SortedMultiset::default());
        let (mut plain, mut state) = (Vec::new(), 7);
        for _ in 0..3000 {
            state = mix(state);
            let number = (state % 1000) as i64;
            let pair = [interner.int(number), NONE];
            ordered.add(&interner, pair, UNRANKED);
            plain.push(number);
            if state % 3 == 0 {
                let gone = plain.swap_remove((state >> 32) as usize % plain.len());
                let pair = [interner.int(gone), NONE];
                assert!(ordered.remove(&interner, pair).is_some());
            }
        }
        plain.sort_unstable();
        plain.dedup();
        let wanted: Vec<Word> = plain.iter().map(|&number| interner.int(number)).collect();
        assert!(ordered.entries().map(|entry| entry.pair[0]).eq(wanted.iter().copied()));
        assert_eq!(ordered.distinct(), wanted.len());
        for (at, &value) in wanted.iter().enumerate().skip(1) {
            let (before, rest) = ordered.split_at(&interner, value);
            assert_eq!(before.map(|entry| entry.pair[0]), Some(wanted[at - 1]));
            assert_eq!(rest.count(), wanted.len() - at);
        }
    }
}
