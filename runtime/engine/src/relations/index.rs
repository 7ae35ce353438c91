//! An index finds the rows of a relation by the values of some columns.
//!
//! The ids of rows with equal values lie together in a bucket. A reader knows all of these ids
//! before it reads a row, so the cache misses overlap. A full bucket moves to a bucket of twice the
//! size. When an id is removed, the last id of the bucket takes its place. So adding and removing
//! take constant time, however many rows share a key.

use crate::relations::lanes::LANES;
use crate::relations::sorted::{Ranking, Sorted};
use crate::relations::table::Table;
use crate::values::word::{hash_words, Word};
use std::hint::black_box;

/// In an index with fewer buckets than this, prefetching takes more time than it saves.
const LARGE: usize = 1 << 13;

#[derive(Clone, Copy, Default)]
struct Bucket {
    start: u32,
    len: u32,
    /// The bucket has room for 2^size ids.
    size: u32,
}

#[derive(Clone)]
pub struct Index {
    pub columns: Box<[u16]>,
    heads: Table,
    buckets: Vec<Bucket>,
    free_buckets: Vec<u32>,
    ids: Vec<u32>,
    /// For each size: the free places in `ids`.
    free: Vec<Vec<u32>>,
    /// For each row: its position in its bucket.
    places: Vec<u32>,
    /// The same rows in the order of a column, for each column that plans ask for.
    orders: Vec<Sorted>,
    /// No bucket has more rows than this.
    pub longest: u32,
}

impl Index {
    pub fn new(columns: Box<[u16]>) -> Index {
        Index {
            columns,
            heads: Table::default(),
            buckets: Vec::new(),
            free_buckets: Vec::new(),
            ids: Vec::new(),
            free: Vec::new(),
            places: Vec::new(),
            orders: Vec::new(),
            longest: 1,
        }
    }

    pub fn is_large(&self) -> bool {
        self.buckets.len() >= LARGE
    }

    pub fn clear(&mut self) {
        self.heads.clear();
        self.buckets.clear();
        self.free_buckets.clear();
        self.ids.clear();
        self.free.iter_mut().for_each(Vec::clear);
        self.places.clear();
        self.longest = 1;
        self.orders.iter_mut().for_each(|order| *order = Sorted::new(order.column));
    }

    #[inline(always)]
    fn hash_row(&self, row: &[Word]) -> u64 {
        hash_words(self.columns.iter().map(|&column| row[usize::from(column)]))
    }

    /// Return the first row of a bucket. All rows of the bucket have the same key.
    #[inline(always)]
    fn sample<'d>(&self, data: &'d [Word], arity: usize, bucket: u32) -> &'d [Word] {
        let id = self.ids[self.buckets[bucket as usize].start as usize];
        &data[id as usize * arity..][..arity]
    }

    #[inline(always)]
    fn same(&self, data: &[Word], arity: usize, bucket: u32, row: &[Word]) -> bool {
        let other = self.sample(data, arity, bucket);
        self.columns.iter().all(|&column| other[usize::from(column)] == row[usize::from(column)])
    }

    /// Reserve room for 2^size ids.
    fn room(&mut self, size: u32) -> u32 {
        if let Some(start) = self.free.get_mut(size as usize).and_then(Vec::pop) {
            return start;
        }
        let start = self.ids.len();
        self.ids.resize(start + (1 << size), 0);
        start as u32
    }

    fn give_back(&mut self, start: u32, size: u32) {
        if self.free.len() <= size as usize {
            self.free.resize(size as usize + 1, Vec::new());
        }
        self.free[size as usize].push(start);
    }

    /// Add rows whose words are in `data` already.
    pub fn link_all(
        &mut self,
        data: &[Word],
        arity: usize,
        mut ids: impl Iterator<Item = u32> + Clone,
    ) {
        while ids.clone().next().is_some() {
            if self.is_large() {
                // Read ahead, so that the cache misses overlap.
                let mut room = [0; LANES];
                let hashes =
                    ids.clone().map(|id| self.hash_row(&data[id as usize * arity..][..arity]));
                let count = room.iter_mut().zip(hashes).map(|(place, hash)| *place = hash).count();
                let found = &mut room[..count];
                self.guess(found);
                let word = |id: u64| data.get(id as usize * arity).unwrap_or(&0);
                black_box(found.iter().fold(0, |seen, &id| seen ^ word(id)));
            }
            ids.by_ref().take(LANES).for_each(|id| self.link(data, arity, id));
        }
    }

    /// Add the row `id`, whose words are in `data` already.
    pub fn link(&mut self, data: &[Word], arity: usize, id: u32) {
        let at = id as usize;
        if self.places.len() <= at {
            self.places.resize(at + 1, 0);
        }
        let row = &data[at * arity..][..arity];
        let hash = self.hash_row(row);
        let Some(number) = self.heads.find(hash, |known| self.same(data, arity, known, row)) else {
            let bucket = Bucket { start: self.room(0), len: 1, size: 0 };
            self.ids[bucket.start as usize] = id;
            self.places[at] = 0;
            let number = match self.free_buckets.pop() {
                Some(number) => {
                    self.buckets[number as usize] = bucket;
                    number
                }
                None => {
                    self.buckets.push(bucket);
                    (self.buckets.len() - 1) as u32
                }
            };
            self.heads.insert(hash, number);
            self.orders.iter_mut().for_each(|order| order.link(number, id));
            return;
        };
        self.orders.iter_mut().for_each(|order| order.link(number, id));
        let mut bucket = self.buckets[number as usize];
        if bucket.len == 1 << bucket.size {
            let start = self.room(bucket.size + 1);
            let from = bucket.start as usize;
            self.ids.copy_within(from..from + bucket.len as usize, start as usize);
            self.give_back(bucket.start, bucket.size);
            (bucket.start, bucket.size) = (start, bucket.size + 1);
        }
        self.ids[(bucket.start + bucket.len) as usize] = id;
        self.places[at] = bucket.len;
        bucket.len += 1;
        self.longest = self.longest.max(bucket.len);
        self.buckets[number as usize] = bucket;
    }

    pub fn unlink(&mut self, data: &[Word], arity: usize, id: u32) {
        let at = id as usize;
        let row = &data[at * arity..][..arity];
        let hash = self.hash_row(row);
        let Some(number) = self.heads.find(hash, |known| self.same(data, arity, known, row)) else {
            return;
        };
        self.orders.iter_mut().for_each(|order| order.unlink(id));
        let bucket = &mut self.buckets[number as usize];
        bucket.len -= 1;
        let Bucket { start, len, size } = *bucket;
        if len == 0 {
            self.heads.remove(hash, number);
            self.free_buckets.push(number);
            self.give_back(start, size);
            return;
        }
        let last = self.ids[(start + len) as usize];
        let place = self.places[at];
        self.ids[(start + place) as usize] = last;
        self.places[last as usize] = place;
    }

    /// Replace each hash in `found` by the id of a row whose key probably has that hash.
    pub fn guess(&self, found: &mut [u64]) {
        self.heads.guess(found);
        found.iter_mut().for_each(|one| *one = self.buckets[*one as usize].start.into());
        found.iter_mut().for_each(|one| *one = self.ids[*one as usize].into());
    }

    /// Update the ordered index on `column`. The first call builds it.
    pub fn sort(
        &mut self,
        data: &[Word],
        arity: usize,
        column: u16,
        rank: impl FnMut(&[Word]) -> Ranking,
    ) {
        let at = self.orders.iter().position(|order| order.column == column).unwrap_or_else(|| {
            let mut order = Sorted::new(column);
            for (bucket, number) in self.buckets.iter().zip(0..) {
                let ids = &self.ids[bucket.start as usize..][..bucket.len as usize];
                ids.iter().for_each(|&id| order.link(number, id));
            }
            self.orders.push(order);
            self.orders.len() - 1
        });
        self.orders[at].catch_up(data, arity, rank);
    }

    /// Return the ordered index on `column`.
    pub fn order(&self, column: u16) -> Option<&Sorted> {
        self.orders.iter().find(|order| order.column == column)
    }

    /// Return the bucket of the rows whose indexed columns have these values.
    #[inline(always)]
    pub fn bucket(&self, data: &[Word], arity: usize, key: &[Word]) -> Option<u32> {
        self.heads.find(hash_words(key), |number| {
            let row = self.sample(data, arity, number);
            self.columns.iter().zip(key).all(|(&column, &word)| row[usize::from(column)] == word)
        })
    }

    /// Return the rows whose indexed columns have these values.
    #[inline(always)]
    pub fn rows(&self, data: &[Word], arity: usize, key: &[Word]) -> &[u32] {
        match self.bucket(data, arity, key) {
            Some(number) => {
                let bucket = self.buckets[number as usize];
                &self.ids[bucket.start as usize..][..bucket.len as usize]
            }
            None => &[],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_come_and_go() {
        let mut index = Index::new(vec![0].into());
        let (mut data, mut alive) = (Vec::new(), Vec::new());
        let mut state = 7u64;
        for id in 0..2000u32 {
            state = crate::values::word::mix(state);
            data.extend_from_slice(&[state % 13, u64::from(id)]);
            index.link(&data, 2, id);
            alive.push(id);
            if state % 3 == 0 {
                let gone = alive.swap_remove((state >> 32) as usize % alive.len());
                index.unlink(&data, 2, gone);
            }
        }
        for key in 0..13 {
            let mut found = index.rows(&data, 2, &[key]).to_vec();
            let mut wanted: Vec<u32> =
                alive.iter().copied().filter(|&id| data[id as usize * 2] == key).collect();
            found.sort_unstable();
            wanted.sort_unstable();
            assert_eq!(found, wanted);
        }
    }
}
