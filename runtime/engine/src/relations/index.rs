//! An index finds the rows of a relation by the values of some columns.
//!
//! The ids of rows with equal values lie together in a bucket. A reader knows all of these ids
//! before it reads a row, so the cache misses overlap. A full bucket moves to a bucket of twice the
//! size. When an id is removed, the last id of the bucket takes its place. So adding and removing
//! take constant time, however many rows share a key.

use crate::relations::batch_lanes::{LANES, Lanes};
use crate::relations::hash_table::Table;
use crate::relations::prefetch::prefetch_item;
use crate::relations::renumbering::Renumbering;
use crate::relations::sorted_index::{Ranking, SortedIndex};
use crate::values::word::{Word, hash_words, unrolled};

/// In an index with fewer buckets than this, new rows are added one after the other.
const LARGE: usize = 1 << 10;
/// The search for an id that is to be removed reads at most so many ids of its bucket.
const SEARCHED: usize = 64;

#[derive(Clone, Copy, Default)]
struct Bucket {
    /// The value of the first indexed column. So an index on one column compares no rows.
    first: Word,
    /// The place of its ids in `Index::ids`. A bucket with one row has the id of that row here.
    start: u32,
    len: u32,
}

#[derive(Clone)]
pub struct Index {
    pub columns: Box<[u16]>,
    heads: Table,
    buckets: Vec<Bucket>,
    /// For each bucket with several rows: it has room for 2^size ids.
    sizes: Vec<u8>,
    free_buckets: Vec<u32>,
    ids: Vec<u32>,
    /// For each size: the free places in `ids`.
    free: Vec<Vec<u32>>,
    /// For each row: its position in its bucket. This is empty until a search for an id is too long.
    places: Vec<u32>,
    /// The same rows in the order of a column, for each column that plans ask for.
    orders: Vec<SortedIndex>,
    /// No bucket has more rows than this.
    pub longest: u32,
}

impl Index {
    pub fn new(columns: Box<[u16]>) -> Index {
        Index {
            columns,
            heads: Table::default(),
            buckets: Vec::new(),
            sizes: Vec::new(),
            free_buckets: Vec::new(),
            ids: Vec::new(),
            free: Vec::new(),
            places: Vec::new(),
            orders: Vec::new(),
            longest: 1,
        }
    }

    pub fn clear(&mut self) {
        self.heads.clear();
        self.buckets.clear();
        self.sizes.clear();
        self.free_buckets.clear();
        self.ids.clear();
        self.free.iter_mut().for_each(Vec::clear);
        self.places.clear();
        self.longest = 1;
        self.orders.iter_mut().for_each(|order| *order = SortedIndex::new(order.column));
    }

    pub fn bucket_count(&self) -> usize {
        self.buckets.len() - self.free_buckets.len()
    }

    /// Return the ids of the rows in a bucket.
    #[inline(always)]
    pub fn ids(&self, number: u32) -> &[u32] {
        let bucket = &self.buckets[number as usize];
        match bucket.len {
            0 => &[],
            1 => std::slice::from_ref(&bucket.start),
            len => &self.ids[bucket.start as usize..][..len as usize],
        }
    }

    /// Has a bucket this key? `key` returns the value for each of the `width` indexed columns.
    #[inline(always)]
    fn has_key(
        &self,
        (data, arity): (&[Word], usize),
        number: u32,
        width: usize,
        key: impl Fn(usize) -> Word,
    ) -> bool {
        let bucket = self.buckets[number as usize];
        let may = (bucket.len > 0) & (width == 0 || bucket.first == key(0));
        if width < 2 || !may {
            return may;
        }
        let row = &data[self.ids(number)[0] as usize * arity..];
        (1..width).all(|place| row[usize::from(self.columns[place])] == key(place))
    }

    /// Return the hash of a key, and its bucket if there is one.
    #[inline(always)]
    fn find(&self, rows: (&[Word], usize), key: impl Fn(usize) -> Word) -> (u64, Option<u32>) {
        let width = self.columns.len();
        if width == 1 {
            let first = key(0);
            let hash = hash_words([first]);
            return (
                hash,
                self.heads.find(hash, |number| self.has_key(rows, number, 1, |_| first)),
            );
        }
        let hash = hash_words((0..width).map(&key));
        (hash, self.heads.find(hash, |number| self.has_key(rows, number, width, &key)))
    }

    /// Like `find`, for the key of the row `id`.
    #[inline(always)]
    fn find_row(&self, data: &[Word], arity: usize, id: u32) -> (u64, Option<u32>) {
        let row = &data[id as usize * arity..][..arity];
        self.find((data, arity), |place| row[usize::from(self.columns[place])])
    }

    /// Find the buckets for the keys of many lanes, and return the lanes that have one. `key`
    /// returns the value for a lane and an indexed column.
    ///
    /// Each loop follows one pointer for all lanes. So the cache misses overlap, and few branches
    /// depend on the data.
    #[inline(always)]
    pub fn find_all(
        &self,
        rows: (&[Word], usize),
        lanes: Lanes,
        key: impl Fn(usize, usize) -> Word,
        numbers: &mut [u32; LANES],
    ) -> Lanes {
        let (mut open, mut found) = (Lanes::default(), Lanes::default());
        if self.buckets.is_empty() {
            return found;
        }
        unrolled!(width = self.columns.len(), {
            for lane in lanes {
                numbers[lane] = hash_words((0..width).map(|place| key(lane, place))) as u32;
                self.heads.prefetch(numbers[lane].into());
            }
            for lane in lanes {
                let guess = self.heads.probe_first_slots(numbers[lane].into());
                numbers[lane] = guess.id;
                open.add_if(!guess.is_absent, lane);
                prefetch_item(&self.buckets, guess.id as usize);
            }
            for lane in open {
                let Bucket { start, len, .. } = self.buckets[numbers[lane] as usize];
                prefetch_item(&self.ids, start as usize * usize::from(len > 1));
            }
            if width > 1 {
                for &id in open.filter_map(|lane| self.ids(numbers[lane]).first()) {
                    prefetch_item(rows.0, id as usize * rows.1);
                }
            }
            for lane in open {
                found.add_if(self.has_key(rows, numbers[lane], width, |at| key(lane, at)), lane);
            }
        });
        for lane in open.without(found) {
            if let (_, Some(number)) = self.find(rows, |place| key(lane, place)) {
                numbers[lane] = number;
                found.add_if(true, lane);
            }
        }
        found
    }

    /// Reserve room for 2^size ids.
    fn room(&mut self, size: u8) -> u32 {
        if let Some(start) = self.free.get_mut(usize::from(size)).and_then(Vec::pop) {
            return start;
        }
        let start = self.ids.len();
        self.ids.resize(start + (1 << size), 0);
        start as u32
    }

    fn give_back(&mut self, start: u32, size: u8) {
        if self.free.len() <= usize::from(size) {
            self.free.resize(usize::from(size) + 1, Vec::new());
        }
        self.free[usize::from(size)].push(start);
    }

    /// Move the buckets together, if they have left much room between them. Buckets that grow side
    /// by side leave as much room as they use, and no later bucket is small enough for it.
    pub fn close_gaps(&mut self) {
        let free: usize =
            self.free.iter().zip(0..).map(|(starts, size)| starts.len() << size).sum();
        if 3 * free > self.ids.len() + self.buckets.len() {
            self.move_buckets_together();
        }
    }

    fn move_buckets_together(&mut self) {
        let rooms = self.sizes.iter().filter(|&&size| size > 0).map(|size| 1 << size);
        let mut ids = Vec::with_capacity(rooms.sum());
        let buckets = self.buckets.iter_mut().zip(&self.sizes);
        for (bucket, size) in buckets.filter(|(bucket, _)| bucket.len > 1) {
            let start = std::mem::replace(&mut bucket.start, ids.len() as u32);
            ids.extend_from_slice(&self.ids[start as usize..][..1 << size]);
        }
        (self.ids, self.free) = (ids, Vec::new());
    }

    /// Give the rows their new ids. The rows that do not stay have been unlinked. Buckets that
    /// have shrunk give their room back.
    pub fn renumber(&mut self, ids: &Renumbering) {
        for (Bucket { start, len, .. }, size) in self.buckets.iter_mut().zip(&mut self.sizes) {
            *size = len.next_power_of_two().ilog2() as u8;
            let own = match *len {
                0 => &mut [],
                1 => std::slice::from_mut(start),
                len => &mut self.ids[*start as usize..][..len as usize],
            };
            own.iter_mut().for_each(|id| *id = ids.new_id(*id));
        }
        self.move_buckets_together();
        self.longest = self.buckets.iter().fold(1, |most, bucket| most.max(bucket.len));
        ids.close_gaps(&mut self.places);
        self.orders.iter_mut().for_each(|order| order.renumber(ids));
    }

    /// Add rows whose words are in `data` already.
    pub fn link_all(&mut self, data: &[Word], arity: usize, mut ids: impl Iterator<Item = u32>) {
        while self.buckets.len() < LARGE {
            let Some(id) = ids.next() else { return };
            self.link(data, arity, id);
        }
        let (mut some, mut numbers) = ([0; LANES], [0; LANES]);
        loop {
            let count = some.iter_mut().zip(&mut ids).map(|(place, id)| *place = id).count();
            if count == 0 {
                return;
            }
            let key = |lane: usize, place: usize| {
                data[some[lane] as usize * arity + usize::from(self.columns[place])]
            };
            let found = self.find_all((data, arity), Lanes::first(count), key, &mut numbers);
            for (lane, &id) in some[..count].iter().enumerate() {
                match found.has(lane) {
                    true => self.push(numbers[lane], id),
                    false => self.link(data, arity, id),
                }
            }
        }
    }

    /// Add the row `id`, whose words are in `data` already.
    pub fn link(&mut self, data: &[Word], arity: usize, id: u32) {
        let (hash, known) = self.find_row(data, arity, id);
        let number = known.unwrap_or_else(|| {
            let number = self.free_buckets.pop().unwrap_or_else(|| {
                self.buckets.push(Bucket::default());
                self.sizes.push(0);
                (self.buckets.len() - 1) as u32
            });
            if let Some(&column) = self.columns.first() {
                self.buckets[number as usize].first =
                    data[id as usize * arity + usize::from(column)];
            }
            self.heads.insert(hash, number);
            number
        });
        self.push(number, id);
    }

    /// Add a row to its bucket.
    #[inline(always)]
    fn push(&mut self, number: u32, id: u32) {
        let len = self.buckets[number as usize].len;
        if len.is_power_of_two() {
            self.make_room(number as usize);
        }
        let bucket = &mut self.buckets[number as usize];
        match len {
            0 => bucket.start = id,
            _ => self.ids[(bucket.start + len) as usize] = id,
        }
        bucket.len += 1;
        self.longest = self.longest.max(bucket.len);
        if !self.places.is_empty() {
            self.places.resize(self.places.len().max(id as usize + 1), 0);
            self.places[id as usize] = len;
        }
        self.orders.iter_mut().for_each(|order| order.link(number, id));
    }

    /// Move a bucket to twice its room, if it is full.
    fn make_room(&mut self, number: usize) {
        let (Bucket { start, len, .. }, size) = (self.buckets[number], self.sizes[number]);
        if len < 1 << size {
            return;
        }
        let moved = self.room(size + 1);
        if len == 1 {
            self.ids[moved as usize] = start;
        } else {
            self.ids.copy_within(start as usize..(start + len) as usize, moved as usize);
            self.give_back(start, size);
        }
        (self.buckets[number].start, self.sizes[number]) = (moved, size + 1);
    }

    pub fn unlink(&mut self, data: &[Word], arity: usize, id: u32) {
        let (hash, Some(number)) = self.find_row(data, arity, id) else {
            return;
        };
        self.orders.iter_mut().for_each(|order| order.unlink(id));
        let Bucket { start, len, .. } = self.buckets[number as usize];
        if len == 1 {
            self.heads.remove(hash, number);
            self.free_buckets.push(number);
        } else {
            let (place, last) = (self.place(number, id), self.ids[(start + len - 1) as usize]);
            self.ids[(start + place) as usize] = last;
            if let Some(known) = self.places.get_mut(last as usize) {
                *known = place;
            }
        }
        if len == 2 {
            self.buckets[number as usize].start = self.ids[start as usize];
            let size = std::mem::take(&mut self.sizes[number as usize]);
            self.give_back(start, size);
        }
        self.buckets[number as usize].len -= 1;
    }

    /// Return the position of a row in its bucket.
    fn place(&mut self, number: u32, id: u32) -> u32 {
        if self.places.is_empty() {
            let ids = self.ids(number);
            if let Some(back) = ids.iter().rev().take(SEARCHED).position(|&other| other == id) {
                return (ids.len() - 1 - back) as u32;
            }
            let all = || (0..self.buckets.len() as u32).map(|number| self.ids(number));
            let mut places = vec![0; all().flatten().max().map_or(0, |&id| id as usize + 1)];
            for (&id, place) in all().flat_map(|ids| ids.iter().zip(0..)) {
                places[id as usize] = place;
            }
            self.places = places;
        }
        self.places[id as usize]
    }

    /// Update the sorted index on `column`. The first call builds it.
    pub fn sort(
        &mut self,
        data: &[Word],
        arity: usize,
        column: u16,
        rank: impl FnMut(&[Word]) -> Ranking,
    ) {
        let at = self.orders.iter().position(|order| order.column == column).unwrap_or_else(|| {
            let rows = (0..self.buckets.len() as u32)
                .flat_map(|number| self.ids(number).iter().map(move |&id| (number, id)));
            let order = SortedIndex::of_rows(column, data.len() / arity.max(1), rows);
            self.orders.push(order);
            self.orders.len() - 1
        });
        self.orders[at].insert_waiting(data, arity, rank);
    }

    pub fn is_sorted(&self) -> bool {
        !self.orders.is_empty()
    }

    /// Return the sorted index on `column`.
    pub fn order(&self, column: u16) -> Option<&SortedIndex> {
        self.orders.iter().find(|order| order.column == column)
    }

    /// Return the bucket of the rows whose indexed columns have these values.
    #[inline(always)]
    pub fn bucket(&self, data: &[Word], arity: usize, key: &[Word]) -> Option<u32> {
        self.find((data, arity), |place| key[place]).1
    }

    /// Return the rows whose indexed columns have these values.
    #[inline(always)]
    pub fn rows(&self, data: &[Word], arity: usize, key: &[Word]) -> &[u32] {
        self.bucket(data, arity, key).map_or(&[], |number| self.ids(number))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::values::word::mix;
    use std::collections::HashMap;

    /// Add and remove random rows with so many values in each column. Compare all lookups with a map.
    fn come_and_go(columns: &[u16], values: u64) {
        let mut index = Index::new(columns.into());
        let (mut data, mut alive, mut state) = (Vec::new(), Vec::new(), 7);
        let mut random = |below: u64| {
            state = mix(state);
            state % below
        };
        for round in 0..9 {
            let new = round * 300..(round + 1) * 300;
            new.clone().for_each(|_| data.extend([random(values), random(values)]));
            index.link_all(&data, 2, new.clone());
            alive.extend(new);
            for _ in 0..if round == 6 { alive.len() / 2 } else { 10 } {
                index.unlink(&data, 2, alive.swap_remove(random(alive.len() as u64) as usize));
            }
            index.close_gaps();
            let key =
                |id: usize| columns.iter().map(|&at| data[2 * id + usize::from(at)]).collect();
            let mut wanted: HashMap<Vec<Word>, Vec<u32>> = HashMap::new();
            alive.sort_unstable();
            alive.iter().for_each(|&id| wanted.entry(key(id as usize)).or_default().push(id));
            // Some of these rows are removed, so some of their keys have no bucket.
            let keys: Vec<Vec<Word>> =
                (0..LANES).map(|_| key(random(data.len() as u64 / 2) as usize)).collect();
            let (lanes, mut numbers) = (Lanes::first(LANES), [0; LANES]);
            let found = index.find_all((&data, 2), lanes, |lane, at| keys[lane][at], &mut numbers);
            for (lane, key) in keys.iter().enumerate() {
                let mut ids = index.rows(&data, 2, key).to_vec();
                assert_eq!(ids, if found.has(lane) { index.ids(numbers[lane]) } else { &[] });
                ids.sort_unstable();
                assert_eq!(ids, wanted.get(key).cloned().unwrap_or_default());
            }
        }
    }

    #[test]
    fn rows_come_and_go() {
        for columns in [&[][..], &[1], &[1, 0]] {
            for values in [3, 60, 3000] {
                come_and_go(columns, values);
            }
        }
    }

    #[test]
    fn buckets_that_grow_side_by_side_give_their_old_room_back() {
        let (mut index, data): (_, Vec<Word>) =
            (Index::new([0].into()), (0..6400).map(|id| id % 100).collect());
        index.link_all(&data, 1, 0..6400);
        index.close_gaps();
        assert_eq!(index.ids.len(), 6400);
        assert_eq!(index.rows(&data, 1, &[7]), (7..6400).step_by(100).collect::<Vec<u32>>());
    }
}
