//! A multiset of pairs of values, in the order of the values.
//!
//! Only the interner can compare two values, so the standard trees do not fit. The entries lie in
//! short sorted chunks instead, and two binary searches find an entry.

use crate::values::interner::Interner;
use crate::values::word::Word;

/// A chunk with more entries than this is split.
const CHUNK: usize = 128;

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
    /// No chunk is empty.
    chunks: Vec<Vec<Entry>>,
    distinct: usize,
}

impl SortedMultiset {
    /// Return how many different pairs there are.
    pub fn distinct(&self) -> usize {
        self.distinct
    }

    pub fn entries(&self) -> impl DoubleEndedIterator<Item = &Entry> {
        self.chunks.iter().flatten()
    }

    /// Return the chunk and the place of the first entry that does not begin below `values`.
    fn place(&self, interner: &Interner, values: &[Word]) -> (usize, usize) {
        let is_below =
            |entry: &Entry| interner.cmp_rows(&entry.pair[..values.len()], values).is_lt();
        let chunk = self.chunks.partition_point(|chunk| is_below(&chunk[0])).saturating_sub(1);
        let Some(entries) = self.chunks.get(chunk) else {
            return (0, 0);
        };
        match entries.partition_point(is_below) {
            at if at == entries.len() && chunk + 1 < self.chunks.len() => (chunk + 1, 0),
            at => (chunk, at),
        }
    }

    /// Return the first entry whose first value is `value`.
    pub fn first_with(&self, interner: &Interner, value: Word) -> Option<&Entry> {
        let (chunk, at) = self.place(interner, &[value]);
        self.chunks.get(chunk)?.get(at).filter(|entry| entry.pair[0] == value)
    }

    /// Add a pair once, and return its entry after that. A new entry gets this `rank`.
    pub fn add(&mut self, interner: &Interner, pair: Pair, rank: u32) -> Entry {
        // In a queue, most values come after all others, and the first one leaves.
        let (chunk, at) = match self.chunks.last() {
            Some(last) if interner.cmp_rows(&last[last.len() - 1].pair, &pair).is_lt() => {
                (self.chunks.len() - 1, last.len())
            }
            _ => self.place(interner, &pair),
        };
        if self.chunks.is_empty() {
            self.chunks.push(Vec::new());
        }
        let entries = &mut self.chunks[chunk];
        if let Some(entry) = entries.get_mut(at).filter(|entry| entry.pair == pair) {
            entry.count += 1;
            return *entry;
        }
        let entry = Entry { pair, count: 1, rank };
        if entries.len() == entries.capacity() {
            entries.reserve_exact(entries.len() / 4 + 4); // doubling would leave much room unused
        }
        entries.insert(at, entry);
        self.distinct += 1;
        if entries.len() > CHUNK {
            let upper = entries.split_off(CHUNK / 2);
            entries.shrink_to(CHUNK / 2);
            self.chunks.insert(chunk + 1, upper);
        }
        entry
    }

    /// Remove a pair once. Return its entry after that, or `None` if there is no such pair.
    pub fn remove(&mut self, interner: &Interner, pair: Pair) -> Option<Entry> {
        let is_first = self.chunks.first()?[0].pair == pair;
        let (chunk, at) = if is_first { (0, 0) } else { self.place(interner, &pair) };
        let entries = self.chunks.get_mut(chunk)?;
        let entry = entries.get_mut(at).filter(|entry| entry.pair == pair)?;
        entry.count -= 1;
        let entry = *entry;
        if entry.count == 0 {
            entries.remove(at);
            self.distinct -= 1;
            if entries.is_empty() {
                self.chunks.remove(chunk);
            }
        }
        Some(entry)
    }

    /// Remove the entries whose first value is above `value`.
    pub fn drop_above(&mut self, interner: &Interner, value: Word) {
        let stays = |entry: &Entry| interner.cmp(entry.pair[0], value).is_le();
        self.chunks.truncate(self.chunks.partition_point(|chunk| stays(&chunk[0])));
        if let Some(last) = self.chunks.last_mut() {
            last.truncate(last.partition_point(stays));
            last.shrink_to_fit();
        }
        self.distinct = self.chunks.iter().map(Vec::len).sum();
    }

    /// Return the last entry whose first value is below `value`, and all entries after it.
    pub fn split_at(
        &mut self,
        interner: &Interner,
        value: Word,
    ) -> (Option<Entry>, impl Iterator<Item = &mut Entry>) {
        let (chunk, at) = self.place(interner, &[value]);
        let before = match at {
            0 => self.chunks[..chunk].last().and_then(|entries| entries.last()).copied(),
            _ => Some(self.chunks[chunk][at - 1]),
        };
        (before, self.chunks[chunk..].iter_mut().flatten().skip(at))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::values::word::{mix, NONE};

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
