//! A long sorted list that stays quick to change.
//!
//! The items lie in short chunks, and two binary searches find an item. Unlike in the standard
//! trees, the owner compares the items, and may change them in any way that keeps their order.

/// A chunk with more items than this is split.
const CHUNK: usize = 128;

/// The number of a chunk, and a place in it. The end of the list is the end of its last chunk.
pub type Position = (usize, usize);

#[derive(Clone)]
pub struct SortedChunks<T> {
    /// No chunk is empty.
    chunks: Vec<Vec<T>>,
}

impl<T> Default for SortedChunks<T> {
    fn default() -> Self {
        SortedChunks { chunks: Vec::new() }
    }
}

impl<T> SortedChunks<T> {
    pub fn from_sorted(items: Vec<T>) -> Self {
        let (count, mut items) = (items.len().div_ceil(CHUNK), items.into_iter());
        SortedChunks { chunks: (0..count).map(|_| items.by_ref().take(CHUNK).collect()).collect() }
    }

    pub fn is_empty(&self) -> bool {
        self.chunks.is_empty()
    }

    /// Return the position of the first item that is not below what the caller looks for.
    pub fn search(&self, is_below: impl Fn(&T) -> bool) -> Position {
        // In a queue, most items come after all others, and the first one leaves.
        let Some((first, last)) = self.chunks.first().zip(self.chunks.last()) else {
            return (0, 0);
        };
        if !is_below(&first[0]) {
            return (0, 0);
        }
        if is_below(&last[last.len() - 1]) {
            return (self.chunks.len() - 1, last.len());
        }
        let chunk = self.chunks.partition_point(|items| is_below(&items[items.len() - 1]));
        (chunk, self.chunks[chunk].partition_point(is_below))
    }

    pub fn get(&self, (chunk, at): Position) -> Option<&T> {
        self.chunks.get(chunk)?.get(at)
    }

    pub fn get_mut(&mut self, (chunk, at): Position) -> Option<&mut T> {
        self.chunks.get_mut(chunk)?.get_mut(at)
    }

    /// Return the item before a position.
    pub fn before(&self, (chunk, at): Position) -> Option<&T> {
        match at {
            0 => self.chunks[..chunk].last()?.last(),
            _ => self.get((chunk, at - 1)),
        }
    }

    pub fn insert(&mut self, (chunk, at): Position, item: T) {
        if self.chunks.is_empty() {
            self.chunks.push(Vec::new());
        }
        let items = &mut self.chunks[chunk];
        if items.len() == items.capacity() {
            items.reserve_exact(items.len() / 4 + 4); // doubling would leave much room unused
        }
        items.insert(at, item);
        if items.len() > CHUNK {
            let upper = items.split_off(CHUNK / 2);
            items.shrink_to(CHUNK / 2);
            self.chunks.insert(chunk + 1, upper);
        }
    }

    pub fn remove(&mut self, (chunk, at): Position) {
        let items = &mut self.chunks[chunk];
        items.remove(at);
        if items.is_empty() {
            self.chunks.remove(chunk);
        } else if items.capacity() > 4 * items.len() + CHUNK / 4 {
            items.shrink_to(2 * items.len());
        }
    }

    /// Remove the items from a position on. Return how many items are left.
    pub fn truncate(&mut self, (chunk, at): Position) -> usize {
        self.chunks.truncate(chunk + usize::from(at > 0));
        if let Some(last) = self.chunks.get_mut(chunk) {
            last.truncate(at);
            last.shrink_to_fit();
        }
        self.chunks.iter().map(Vec::len).sum()
    }

    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &T> {
        self.chunks.iter().flatten()
    }

    /// Return the items from one position up to another one, which is not before it.
    pub fn between(&self, from: Position, to: Position) -> impl DoubleEndedIterator<Item = &T> {
        (from.0..self.chunks.len().min(to.0 + 1)).flat_map(move |chunk| {
            let items = &self.chunks[chunk];
            let end = if chunk == to.0 { to.1 } else { items.len() };
            &items[if chunk == from.0 { from.1 } else { 0 }..end]
        })
    }

    /// Return the items from a position on.
    pub fn iter_mut(&mut self, (chunk, at): Position) -> impl Iterator<Item = &mut T> {
        self.chunks[chunk..].iter_mut().flatten().skip(at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::values::word::mix;

    #[test]
    fn ranges_equal_those_of_a_plain_list() {
        let mut plain: Vec<u64> = (0..300).map(|number| 3 * number).collect();
        let (mut sorted, mut state) = (SortedChunks::from_sorted(plain.clone()), 7);
        for step in 0..4000 {
            state = mix(state);
            let (least, most) = (state % 1000, state % 1000 + (state >> 32) % 400);
            let [from, to] = [least, most].map(|bound| sorted.search(|&item| item < bound));
            let [start, end] = [least, most].map(|bound| plain.partition_point(|&one| one < bound));
            assert!(sorted.between(from, to).eq(&plain[start..end]));
            assert!(sorted.between(from, to).rev().eq(plain[start..end].iter().rev()));
            assert_eq!(sorted.before(from), plain[..start].last());
            if step % 1900 == 1899 {
                plain.truncate(start);
                assert_eq!(sorted.truncate(from), start);
            } else if step / 1000 % 2 == 0 {
                sorted.insert(from, least);
                plain.insert(start, least);
            } else if start < plain.len() {
                sorted.remove(from);
                plain.remove(start);
            }
        }
        assert!(sorted.iter().eq(&plain));
    }
}
