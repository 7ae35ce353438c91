//! A relation: its rows in the order in which they came, a hash table that finds a row by its key,
//! and indexes on the columns that plans ask for.
//!
//! Removing a row only marks it (`GONE`) until the tick is over, so that joins can still find what
//! depended on it. [`Relation::commit`] then drops the marked rows. [`Relation::undo`] restores
//! them instead, and drops the rows that came. Ids grow with time, which gives the rows of
//! recursive views their age (see `strata`).

use crate::relations::batch_lanes::{LANES, Lanes};
use crate::relations::hash_table::Table;
use crate::relations::index::Index;
use crate::relations::prefetch::prefetch_item;
use crate::relations::readers::Readers;
use crate::relations::renumbering::Renumbering;
use crate::relations::sorted_index::{Ranking, SortedIndex};
use crate::values::word::{Word, hash_words, push_row, same_words, unrolled};
use std::borrow::Cow;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};

/// Version numbers are unique in a process.
static VERSIONS: AtomicU64 = AtomicU64::new(1);

/// The version of a relation that has changed since it was last copied.
const UNNAMED: u64 = 0;

/// The row is not in the relation now.
const GONE: u8 = 1;
/// The row is also out of the hash table and the indexes, and only takes room.
const DEAD: u8 = 2;
/// The row was removed and inserted again within the tick, so readers see no change.
const BACK: u8 = 4;

/// How many rows are read ahead, before the first of them is used.
const AHEAD: usize = LANES;
/// A relation with fewer rows than this is probably in the processor's cache. The limit is low,
/// because other processes share that cache.
const CACHED: usize = 1 << 9;
/// From this many rows on, a relation gives back the unused room of its indexes.
const TIDY: usize = 1 << 16;
/// A hash table with more slots than this for each row is far too large.
const SPARSE: usize = 16;
/// A list of about this size keeps its memory for the next tick.
const KEPT_ROOM: usize = 1024;

/// The rows of one relation. The fields that readers need come first, so that they share few cache
/// lines.
#[derive(Clone)]
#[repr(C, align(64))]
pub struct Relation {
    pub arity: usize,
    live: usize,
    data: Vec<Word>,
    state: Vec<u8>,
    /// All rows below this id are dropped, as at the front of a queue.
    first: u32,
    /// Rows from this id on came in this tick.
    start: u32,
    /// How many columns identify a row. Without a key, all of them do.
    pub key: usize,
    /// How many of the live rows came in this tick.
    came: usize,
    table: Table,
    removed: Vec<u32>,
    backs: Vec<u32>,
    indexes: Box<[Option<Box<Index>>]>,
    /// Two relations with the same version, other than `UNNAMED`, have the same content. So
    /// snapshots can share copies.
    pub version: u64,
    ranked: bool,
    sourced: bool,
    /// Set if this tick may have inserted a row that it had removed. An insertion notices that,
    /// because the removed row is still in the hash table.
    may_have_reinserted: bool,
    /// Set if some key of the last inserted batch was not new. Only then does `there_at_sight` pay.
    meets_known_keys: bool,
    rank: Vec<u64>,
    /// The rule or source that inserted each of the last rows, for the message about a key conflict.
    /// See `forget_origins` for the rows before these.
    origin: Vec<u32>,
    /// Cleared indexes, kept for their memory. An event builds its indexes on demand, because most
    /// ticks need few of them.
    #[allow(clippy::vec_box)]
    idle: Vec<Box<Index>>,
    /// The selections that read `data`. A relation that is ever cleared has none.
    pub readers: Readers,
}

impl Drop for Relation {
    fn drop(&mut self) {
        self.readers.hand_over(|| std::mem::take(&mut self.data));
    }
}

impl Relation {
    pub fn new(arity: usize, key: usize, ranked: bool, sourced: bool, indexes: usize) -> Relation {
        Relation {
            arity,
            key,
            data: Vec::new(),
            state: Vec::new(),
            rank: Vec::new(),
            ranked,
            origin: Vec::new(),
            sourced,
            may_have_reinserted: false,
            meets_known_keys: false,
            table: Table::default(),
            indexes: vec![None; indexes].into(),
            idle: Vec::new(),
            readers: Readers::default(),
            live: 0,
            came: 0,
            first: 0,
            start: 0,
            removed: Vec::new(),
            backs: Vec::new(),
            version: UNNAMED,
        }
    }

    /// Give the current content a new, unique version.
    pub fn assign_new_version(&mut self) {
        self.version = VERSIONS.fetch_add(1, Ordering::Relaxed);
    }

    /// Return the version, and assign one first if the relation has changed.
    pub fn named_version(&mut self) -> u64 {
        if self.version == UNNAMED {
            self.assign_new_version();
        }
        self.version
    }

    /// Return an empty relation of the same kind.
    pub fn without_rows(&self) -> Relation {
        Relation::new(self.arity, self.key, self.ranked, self.sourced, self.indexes.len())
    }

    /// Return a copy of the live rows, with the words of another interner.
    pub fn translated(&self, words: &mut dyn FnMut(&[Word]) -> Vec<Word>) -> Relation {
        let mut other = self.without_rows();
        for id in self.ids() {
            let row = words(self.row(id));
            if let (Ok(new), true) = (other.insert(&row, self.rank(id)), self.sourced) {
                other.set_origin(new, self.origin(id));
            }
        }
        other.commit();
        other
    }

    #[inline(always)]
    pub fn row(&self, id: u32) -> &[Word] {
        &self.data[id as usize * self.arity..][..self.arity]
    }

    #[inline(always)]
    pub fn len(&self) -> u32 {
        self.state.len() as u32
    }

    pub fn live(&self) -> usize {
        self.live
    }

    pub fn is_empty(&self) -> bool {
        self.live == 0
    }

    /// Return the id of the only row, if there is just one and it is quick to find. Many relations
    /// of a protocol have one row.
    #[inline(always)]
    pub fn only_row(&self) -> Option<u32> {
        match (self.live, self.len() - self.first) {
            (1, 1) => Some(self.first),
            (1, 2..=4) => self.ids().next(),
            _ => None,
        }
    }

    /// Was it empty at the start of the tick?
    pub fn was_empty(&self) -> bool {
        self.live == self.came && self.removed.is_empty()
    }

    /// Is it in the state that `clear` leaves?
    pub fn is_clear(&self) -> bool {
        self.state.is_empty()
    }

    pub fn start(&self) -> u32 {
        self.start
    }

    #[inline(always)]
    pub fn alive(&self, id: u32) -> bool {
        self.state[id as usize] & GONE == 0
    }

    /// Are all rows in the indexes alive? They are unless this tick has removed an older row.
    #[inline(always)]
    pub fn has_no_dead_rows(&self) -> bool {
        self.removed.is_empty()
    }

    /// Is the row alive, or was it there at the start of the tick?
    #[inline(always)]
    pub fn is_alive_or_was(&self, id: u32) -> bool {
        self.state[id as usize] & DEAD == 0
    }

    /// Is the row there now, and was it there at the start of the tick?
    pub fn is_unchanged(&self, id: u32) -> bool {
        let state = self.state[id as usize];
        state & GONE == 0 && (id < self.start || state & BACK != 0)
    }

    #[inline(always)]
    pub fn rank(&self, id: u32) -> u64 {
        if self.ranked { self.rank[id as usize] } else { u64::from(id) }
    }

    /// Return the rule or source that inserted the row, or 0 if that is not known.
    pub fn origin(&self, id: u32) -> u32 {
        self.place_of_origin(id).map_or(0, |place| self.origin[place])
    }

    pub fn set_origin(&mut self, id: u32, origin: u32) {
        if let Some(place) = self.place_of_origin(id) {
            self.origin[place] = origin;
        }
    }

    fn place_of_origin(&self, id: u32) -> Option<usize> {
        (self.origin.len() + id as usize).checked_sub(self.state.len())
    }

    /// Free the origins of all present rows. No message names the origin of a table's older rows.
    pub fn forget_origins(&mut self) {
        self.origin.clear();
        self.origin.shrink_to(KEPT_ROOM);
    }

    /// Return a range that has the ids of all rows.
    pub fn span(&self) -> Range<u32> {
        self.first..self.len()
    }

    /// Are all rows of `span` alive?
    pub fn has_no_gaps(&self) -> bool {
        self.span().len() == self.live
    }

    pub fn ids(&self) -> impl Iterator<Item = u32> + '_ {
        self.span().filter(|&id| self.alive(id))
    }

    pub fn rows(&self) -> impl Iterator<Item = &[Word]> + '_ {
        self.ids().map(|id| self.row(id))
    }

    /// Has this tick changed anything so far?
    pub fn has_changes(&self) -> bool {
        self.len() > self.start || !self.removed.is_empty()
    }

    /// Did all live rows come in this tick?
    pub fn is_new(&self) -> bool {
        self.live == self.came && self.backs.is_empty()
    }

    /// Return the ids of rows that this tick added. Rows that left and came back do not count.
    pub fn added(&self) -> impl Iterator<Item = u32> + '_ {
        (self.start..self.len()).filter(|&id| self.state[id as usize] == 0)
    }

    /// Return the ids of rows that this tick removed. Rows that came back do not count.
    pub fn removed(&self) -> impl Iterator<Item = u32> + '_ {
        self.removed.iter().copied().filter(|&id| self.state[id as usize] & BACK == 0)
    }

    pub fn has_added(&self) -> bool {
        self.len() > self.start && self.added().next().is_some()
    }

    pub fn has_removed(&self) -> bool {
        self.removed().next().is_some()
    }

    /// Return the ids of all rows that were removed, including those that came back.
    pub fn removed_so_far(&self) -> &[u32] {
        &self.removed
    }

    fn hash_of(&self, row: &[Word]) -> u64 {
        hash_words(&row[..self.key])
    }

    /// Return the live row with this key. `key` may have further columns.
    #[inline(always)]
    pub fn find(&self, key: &[Word]) -> Option<u32> {
        if self.is_empty() {
            return None;
        }
        self.find_any_width(key)
    }

    fn find_any_width(&self, key: &[Word]) -> Option<u32> {
        unrolled!(width = self.key, self.look_up(&key[..width]))
    }

    /// Return the live row with exactly this key.
    #[inline(always)]
    pub fn look_up(&self, key: &[Word]) -> Option<u32> {
        self.table.find(hash_words(key), |id| {
            same_words(&self.data[id as usize * self.arity..][..key.len()], key)
                && (self.has_no_dead_rows() || self.alive(id))
        })
    }

    #[inline(always)]
    pub fn find_exact(&self, row: &[Word]) -> Option<u32> {
        self.find(row).filter(|&id| self.key == self.arity || same_words(self.row(id), row))
    }

    /// Return the rows with this key: the live one, and the one from the start of the tick.
    pub fn find_current_and_previous(&self, key: &[Word]) -> [Option<u32>; 2] {
        let mut ids = [None; 2];
        self.table.find(hash_words(key), |id| {
            if same_words(&self.row(id)[..self.key], key) {
                ids[usize::from(self.alive(id))] = Some(id);
            }
            false
        });
        ids
    }

    #[inline(always)]
    pub fn contains(&self, row: &[Word]) -> bool {
        self.find_exact(row).is_some()
    }

    pub fn reserve(&mut self, rows: usize) {
        self.table.reserve(rows);
    }

    /// Make room for the words of more rows too, so that loading them moves nothing.
    pub fn reserve_with_words(&mut self, rows: usize) {
        self.reserve(rows);
        self.data.reserve(rows * self.arity);
    }

    /// Insert a row. If a row with the same key exists, return its id as the error.
    pub fn insert(&mut self, row: &[Word], rank: u64) -> Result<u32, u32> {
        debug_assert_eq!(row.len(), self.arity);
        unrolled!(width = self.key, self.insert_by(&row[..width], row, rank))
    }

    /// Insert the rows whose keys are new. Return the rows that differ from the stored row with the
    /// same key.
    pub fn insert_all(&mut self, rows: &[Word], rank: u64, origin: u32) -> Vec<Word> {
        let mut others = Vec::new();
        let len = match (self.key, self.arity) {
            (1, 2) => self.append(rows, 1, 2, &mut others),
            (key, arity) if key == arity => {
                unrolled!(width = key, self.append(rows, width, width, &mut others))
            }
            (key, arity) => unrolled!(width = key, self.append(rows, width, arity, &mut others)),
        };
        self.register(len, rank, origin);
        others
    }

    /// Take all rows of another relation, without hashing them again. Do nothing and return false
    /// unless this relation is clear, and the other one has the same form and no gaps.
    pub fn copy_all(&mut self, other: &Relation, rank: u64, origin: u32) -> bool {
        let is_alike = (self.arity, self.key) == (other.arity, other.key);
        let may = is_alike && self.is_clear() && other.state.len() == other.live;
        if may {
            self.data.extend_from_slice(&other.data);
            self.table.copy(&other.table);
            self.register(other.len(), rank, origin);
        }
        may
    }

    /// Add rows to `data` and to the hash table, and return the next free id. The compiler unrolls
    /// this for constant widths.
    #[inline(always)]
    fn append(&mut self, rows: &[Word], key: usize, arity: usize, others: &mut Vec<Word>) -> u32 {
        let (mut next, mut hashes) = (self.len(), [0; AHEAD]);
        for rows in rows.chunks(AHEAD * arity) {
            let (mut count, mut rest) = (0, rows);
            while let Some((row, later)) = rest.split_at_checked(arity) {
                hashes[count % AHEAD] = hash_words(&row[..key]) as u32;
                self.table.prefetch(hashes[count % AHEAD].into());
                (count, rest) = (count + 1, later);
            }
            let mut open = Lanes::first(count);
            if self.meets_known_keys && self.is_large() {
                open = open.without(self.there_at_sight(rows, &hashes[..count], arity));
                count = open.size();
            }
            self.table.reserve(count);
            let Relation { data, state, table, removed, may_have_reinserted, .. } = self;
            let first = next as usize;
            // Copy the rows at once. That is faster than a copy for each row, and usually all rows
            // are new.
            data.extend_from_slice(&rows[..count * arity]);
            for nth in open {
                let row = &rows[nth * arity..][..arity];
                let known = |id: u32| &data[id as usize * arity..][..arity];
                let is_gone = |id| state.get(id as usize).is_some_and(|state| state & GONE != 0);
                let found = table.find_or_insert(
                    hashes[nth].into(),
                    next,
                    #[inline(always)]
                    |id| {
                        if !removed.is_empty() && is_gone(id) {
                            *may_have_reinserted |= same_words(known(id), row);
                            return false;
                        }
                        same_words(&known(id)[..key], &row[..key])
                    },
                );
                match found {
                    None => {
                        if next as usize != first + nth {
                            data[next as usize * arity..][..arity].copy_from_slice(row);
                        }
                        next += 1;
                    }
                    Some(id) if same_words(&known(id)[key..], &row[key..]) => {}
                    Some(_) => others.extend_from_slice(row),
                }
            }
            data.truncate(next as usize * arity);
            self.meets_known_keys = (next as usize - first) * arity < rows.len();
        }
        next
    }

    /// Return the lanes of rows that the relation already has; a few may be missed. This also
    /// prefetches for the other rows.
    #[inline(always)]
    fn there_at_sight(&self, rows: &[Word], hashes: &[u32], arity: usize) -> Lanes {
        let mut ids = [0; AHEAD];
        for (id, &hash) in ids.iter_mut().zip(hashes) {
            *id = self.table.probe_first_slots(hash.into()).id;
            prefetch_item(&self.data, *id as usize * arity);
        }
        let mut there = Lanes::default();
        for (nth, &id) in ids[..hashes.len()].iter().enumerate() {
            let known = &self.data[id as usize * arity..][..arity];
            let row = &rows[nth * arity..][..arity];
            let difference = (0..arity).fold(0, |all, place| all | known[place] ^ row[place]);
            // Ignore the id 0, which `guess` also returns if it finds nothing.
            there.add_if((id != 0) & (difference == 0), nth);
        }
        // A row that was removed in this tick is still in the table.
        match self.has_no_dead_rows() {
            true => there,
            false => Lanes::default(),
        }
    }

    /// Finish the insertion of the rows below the id `to`, whose words are in `data` already.
    fn register(&mut self, to: u32, rank: u64, origin: u32) {
        let new = self.len()..to;
        self.state.resize(to as usize, 0);
        if self.ranked {
            self.rank.resize(to as usize, rank);
        }
        if self.sourced {
            self.origin.resize(self.origin.len() + new.len(), origin);
        }
        self.live += new.len();
        self.came += new.len();
        for index in self.indexes.iter_mut().flatten() {
            index.link_all(&self.data, self.arity, new.clone());
        }
    }

    /// Is it worthwhile to read rows ahead of their use, so that their cache misses overlap?
    pub fn is_large(&self) -> bool {
        self.live >= CACHED
    }

    /// Prefetch the stored rows that have the same keys as `rows`.
    pub fn prefetch_keys(&self, rows: &[Word]) {
        if !self.is_large() {
            return;
        }
        let mut hashes = [0; AHEAD];
        for rows in rows.chunks(AHEAD * self.arity) {
            unrolled!(width = self.key, {
                for (hash, row) in hashes.iter_mut().zip(rows.chunks_exact(self.arity)) {
                    *hash = hash_words(&row[..width]);
                }
            });
            self.read_hashes_ahead(&hashes[..rows.len() / self.arity]);
        }
    }

    /// Prefetch the rows whose keys have these hashes. The relation is not empty.
    pub fn read_hashes_ahead(&self, hashes: &[u64]) {
        hashes.iter().for_each(|&hash| self.table.prefetch(hash));
        for &hash in hashes {
            prefetch_item(&self.data, self.table.probe_first_slots(hash).id as usize * self.arity);
        }
    }

    #[inline(always)]
    fn insert_by(&mut self, key: &[Word], row: &[Word], rank: u64) -> Result<u32, u32> {
        self.table.reserve(1);
        let id = self.len();
        let (data, state, arity, whole) =
            (&self.data, &self.state, self.arity, self.has_no_dead_rows());
        let known = self.table.find_or_insert(
            hash_words(key),
            id,
            #[inline(always)]
            |other| {
                let known = &data[other as usize * arity..];
                if !whole && state[other as usize] & GONE != 0 {
                    self.may_have_reinserted |= same_words(&known[..arity], row);
                    return false;
                }
                same_words(&known[..key.len()], key)
            },
        );
        if let Some(known) = known {
            return Err(known);
        }
        push_row(&mut self.data, row);
        self.state.push(0);
        if self.ranked {
            self.rank.push(rank);
        }
        if self.sourced {
            self.origin.push(0);
        }
        self.live += 1;
        self.came += 1;
        for index in self.indexes.iter_mut().flatten() {
            index.link(&self.data, self.arity, id);
        }
        Ok(id)
    }

    /// Remove a live row.
    pub fn remove(&mut self, id: u32) {
        debug_assert!(self.alive(id), "a row is removed twice");
        self.live -= 1;
        if id < self.start {
            self.state[id as usize] |= GONE;
            self.removed.push(id);
        } else {
            self.came -= 1;
            self.drop_row(id);
        }
    }

    /// Remove these rows, and call `missing` with each one that is not there.
    #[inline(always)]
    pub fn remove_rows(&mut self, rows: &[Word], mut missing: impl FnMut(&[Word])) {
        let arity = self.arity.max(1);
        for rows in rows.chunks(AHEAD * arity) {
            if rows.len() > arity {
                self.prefetch_keys(rows);
            }
            for row in rows.chunks_exact(arity) {
                match self.find_exact(row) {
                    Some(id) => self.remove(id),
                    None => missing(row),
                }
            }
        }
    }

    /// Overwrite a row with one of the same key. Do nothing and return false if an index covers a
    /// column outside the key.
    pub fn overwrite(&mut self, id: u32, row: &[Word]) -> bool {
        let mut indexes = self.indexes.iter().flatten();
        if indexes.any(|index| index.columns.iter().any(|&column| usize::from(column) >= self.key))
        {
            return false;
        }
        self.data[id as usize * self.arity..][..self.arity].copy_from_slice(row);
        self.may_have_reinserted = true;
        true
    }

    /// Replace a row by one of the same key. This is fast if the old row came in this tick, as with
    /// a lattice value that grows again and again.
    pub fn supersede(&mut self, old: u32, row: &[Word], rank: u64) -> u32 {
        if old < self.start {
            self.remove(old);
            return self.insert(row, rank).unwrap_or_else(|known| known);
        }
        let id = self.len();
        self.data.extend_from_slice(row);
        self.state.push(0);
        if self.ranked {
            self.rank.push(rank);
        }
        if self.sourced {
            self.origin.push(0);
        }
        self.may_have_reinserted = true;
        self.table.replace(self.hash_of(row), old, id);
        for index in self.indexes.iter_mut().flatten() {
            index.unlink(&self.data, self.arity, old);
            index.link(&self.data, self.arity, id);
        }
        self.state[old as usize] = GONE | DEAD;
        id
    }

    fn drop_row(&mut self, id: u32) {
        let hash = unrolled!(width = self.key, hash_words(&self.row(id)[..width]));
        self.table.remove(hash, id);
        for index in self.indexes.iter_mut().flatten() {
            index.unlink(&self.data, self.arity, id);
        }
        self.state[id as usize] = GONE | DEAD;
    }

    /// Find the rows that this tick has removed and inserted again, so that they do not count as
    /// changes.
    pub fn cancel_reinserted(&mut self) {
        if !self.may_have_reinserted || self.len() == self.start {
            debug_assert!(self.removed().all(|id| !self.contains(self.row(id))));
            return;
        }
        for at in 0..self.removed.len() {
            let id = self.removed[at];
            if self.state[id as usize] & BACK != 0 {
                continue;
            }
            if let Some(other) = self.find_exact(self.row(id)) {
                self.state[id as usize] |= BACK;
                self.state[other as usize] |= BACK;
                self.backs.push(other);
            }
        }
    }

    /// End the tick: drop the rows that left.
    pub fn commit(&mut self) {
        if !self.has_changes() {
            return;
        }
        self.version = UNNAMED;
        self.may_have_reinserted = false;
        for id in self.backs.drain(..) {
            self.state[id as usize] &= !BACK;
        }
        if self.len() as usize >= 2 * self.live {
            self.compact();
        } else {
            for at in 0..self.removed.len() {
                self.drop_row(self.removed[at]);
            }
            while !self.alive(self.first) {
                self.first += 1;
            }
            if self.live >= TIDY {
                self.indexes.iter_mut().flatten().for_each(|index| index.close_gaps());
            }
        }
        if self.removed.len() <= KEPT_ROOM {
            self.removed.clear();
        } else {
            self.removed = Vec::new();
        }
        self.start = self.len();
        self.came = 0;
        debug_assert!(self.is_consistent());
    }

    /// Do the counts, the hash table and the indexes agree with the rows? For a large relation,
    /// only the length of `data` is checked.
    fn is_consistent(&self) -> bool {
        let is_found = |id: u32| {
            let row = self.row(id);
            let is_linked = |index: &Index| {
                let key: Vec<Word> = index.columns.iter().map(|&at| row[usize::from(at)]).collect();
                index.rows(&self.data, self.arity, &key).contains(&id)
            };
            self.find(row) == Some(id)
                && self.indexes.iter().flatten().all(|index| is_linked(index))
        };
        self.data.len() == self.state.len() * self.arity
            && (self.state.len() > CACHED
                || self.state.iter().all(|&state| state == 0 || state & DEAD != 0)
                    && self.ids().count() == self.live
                    && self.ids().all(is_found))
    }

    /// Undo the tick: restore everything as it was at its start.
    pub fn undo(&mut self) {
        if !self.has_changes() {
            return;
        }
        for id in (self.start..self.len()).rev() {
            if self.state[id as usize] & DEAD == 0 {
                self.drop_row(id);
                self.live -= 1;
            }
        }
        let kept = self.start as usize;
        self.origin.truncate(self.place_of_origin(self.start).unwrap_or(0));
        self.data.truncate(kept * self.arity);
        self.state.truncate(kept);
        self.rank.truncate(kept);
        for id in std::mem::take(&mut self.removed) {
            self.state[id as usize] = 0;
            self.live += 1;
        }
        self.backs.clear();
        self.came = 0;
        debug_assert!(self.is_consistent());
    }

    /// Remove all live rows.
    pub fn remove_all(&mut self) {
        for id in 0..self.len() {
            if self.alive(id) {
                self.remove(id);
            }
        }
    }

    /// Empty an ephemeral relation before a tick.
    pub fn clear(&mut self) {
        if self.state.is_empty() {
            return;
        }
        self.version = UNNAMED;
        let rows = self.state.len();
        self.data.clear();
        self.state.clear();
        self.rank.clear();
        self.origin.clear();
        if self.data.capacity() > 1 << 16 && self.data.capacity() / 16 > rows * self.arity {
            self.data = Vec::new();
            self.state = Vec::new();
        }
        self.table.clear();
        for mut index in self.indexes.iter_mut().filter_map(Option::take) {
            index.clear();
            self.idle.push(index);
        }
        self.removed.clear();
        self.backs.clear();
        (self.live, self.came, self.first, self.start) = (0, 0, 0, 0);
    }

    /// Append the live rows to `words`, and clear the relation. Return how many words they have.
    pub fn move_into(&mut self, words: &mut Vec<Word>) -> usize {
        let size = self.live * self.arity;
        match size == self.data.len() {
            true => words.extend_from_slice(&self.data),
            false => self.rows().for_each(|row| push_row(words, row)),
        }
        self.clear();
        size
    }

    /// Turn this relation into an empty set of rows of another width. Its memory is reused.
    pub fn reuse_with_width(&mut self, arity: usize) {
        self.clear();
        (self.arity, self.key) = (arity, arity);
    }

    /// Between ticks, compact the relation if it has more than one dropped row for every `rows`
    /// live rows.
    ///
    /// A dropped row keeps its words until then, so a sweep cannot free their values.
    pub fn close_gaps(&mut self, rows: usize) {
        if !self.has_changes() && self.len() as usize - self.live > self.live / rows {
            self.version = UNNAMED;
            self.compact();
            self.start = self.len();
            debug_assert!(self.is_consistent());
        }
    }

    /// Close the gaps between the live rows.
    ///
    /// A large relation keeps its hash table and its indexes, and only exchanges their ids. They
    /// are built anew if this tick has removed most rows, or if they have become far too large.
    fn compact(&mut self) {
        if self.live < CACHED.max(self.removed.len()).max(self.table.size() / SPARSE) {
            self.move_rows_together();
            return self.rebuild_indexes();
        }
        for at in 0..self.removed.len() {
            self.drop_row(self.removed[at]);
        }
        let ids = Renumbering::new(&self.state, |state| state & GONE == 0);
        self.move_rows_together();
        self.table.renumber(&ids);
        self.indexes.iter_mut().flatten().for_each(|index| index.renumber(&ids));
    }

    fn move_rows_together(&mut self) {
        self.readers.hand_over(|| self.data.clone());
        let (mut from, mut rows) = (0, 0);
        if self.origin.len() < self.state.len() {
            self.origin.clear(); // those of the older rows are forgotten already
        }
        for run in self.state.chunk_by(|a, b| a & GONE == b & GONE) {
            let to = from + run.len();
            if run[0] & GONE == 0 {
                self.data.copy_within(from * self.arity..to * self.arity, rows * self.arity);
                if self.ranked {
                    self.rank.copy_within(from..to, rows);
                }
                if !self.origin.is_empty() {
                    self.origin.copy_within(from..to, rows);
                }
                rows += run.len();
            }
            from = to;
        }
        self.data.truncate(rows * self.arity);
        self.state.truncate(rows);
        self.state.fill(0);
        self.first = 0;
        self.rank.truncate(rows);
        self.origin.truncate(rows);
        if self.data.capacity() > 4 * self.data.len().max(KEPT_ROOM) {
            self.data.shrink_to(2 * self.data.len());
        }
    }

    /// Fill the hash table and the indexes anew, for rows without gaps.
    fn rebuild_indexes(&mut self) {
        // Give a small relation a hash table of twice the size. It will soon collect as many gaps
        // again, and the table should not have to grow for them.
        self.table.restart(if self.live < CACHED { 2 * self.live } else { self.live });
        let rows = self.len();
        unrolled!(width = self.key, {
            (0..rows).for_each(|id| self.table.insert(hash_words(&self.row(id)[..width]), id))
        });
        for index in self.indexes.iter_mut().flatten() {
            index.clear();
            index.link_all(&self.data, self.arity, 0..rows);
        }
    }

    /// Return whether the index in `slot` exists, with the order by this column if one is given.
    pub fn has_index(&self, slot: usize, order: Option<u16>) -> bool {
        let index = self.indexes[slot].as_ref();
        index.is_some_and(|index| order.is_none_or(|column| index.order(column).is_some()))
    }

    /// Return a number of rows that no bucket of the index in `slot` exceeds.
    pub fn max_bucket_size(&self, slot: usize) -> usize {
        self.indexes[slot].as_ref().map_or(0, |index| index.longest as usize)
    }

    /// Return an index of the rows, which `set_index` can take while these stay the same.
    pub fn new_index(&self, columns: &[u16]) -> Box<Index> {
        self.filled(Box::new(Index::new(columns.into())))
    }

    pub fn set_index(&mut self, slot: usize, index: Box<Index>) {
        self.indexes[slot] = Some(index);
    }

    fn filled(&self, mut index: Box<Index>) -> Box<Index> {
        index.link_all(&self.data, self.arity, self.span().filter(|&id| self.is_alive_or_was(id)));
        index
    }

    /// Return how many different keys the index in `slot` has.
    pub fn bucket_count(&self, slot: usize) -> usize {
        self.indexes[slot].as_ref().map_or(0, |index| index.bucket_count())
    }

    pub fn drop_indexes(&mut self) {
        self.indexes.fill(None);
    }

    /// Build the index in `slot`, if it does not exist yet.
    pub fn ensure_index(&mut self, slot: usize, columns: &[u16]) {
        if self.indexes[slot].is_some() {
            return;
        }
        let index = match self.idle.iter().position(|index| *index.columns == *columns) {
            Some(place) => self.idle.swap_remove(place),
            None => Box::new(Index::new(columns.into())),
        };
        self.indexes[slot] = Some(self.filled(index));
    }

    /// Return the rows whose indexed columns have these values. They are alive, or were there at
    /// the start of the tick.
    #[inline(always)]
    pub fn rows_of(&self, slot: usize, key: &[Word]) -> &[u32] {
        match &self.indexes[slot] {
            Some(index) => index.rows(&self.data, self.arity, key),
            None => &[],
        }
    }

    /// Return the index in `slot`, if it is built.
    #[inline(always)]
    pub fn index(&self, slot: usize) -> Option<&Index> {
        self.indexes[slot].as_deref()
    }

    /// Use the key or an index to return a short list of ids that includes all rows with the
    /// `given` values. Return `None` if neither helps.
    pub fn candidate_ids(&self, given: impl Fn(usize) -> Option<Word>) -> Option<Cow<'_, [u32]>> {
        if let Some(key) = (0..self.key).map(&given).collect::<Option<Vec<Word>>>() {
            return Some(self.find(&key).into_iter().collect());
        }
        let buckets = self.indexes.iter().flatten().filter_map(|index| {
            let key = index.columns.iter().map(|&column| given(column.into()));
            Some(index.rows(&self.data, self.arity, &key.collect::<Option<Vec<Word>>>()?))
        });
        buckets.min_by_key(|ids| ids.len()).map(Cow::from)
    }

    /// Update the sorted index on `column` of the index in `slot`.
    pub fn sort(&mut self, slot: usize, column: u16, rank: impl FnMut(&[Word]) -> Ranking) {
        if let Some(index) = &mut self.indexes[slot] {
            index.sort(&self.data, self.arity, column, rank);
        }
    }

    /// Return the sorted index on `column` of the index in `slot`, and the bucket for `key`.
    pub fn sorted(&self, slot: usize, key: &[Word], column: u16) -> Option<(&SortedIndex, u32)> {
        let index = self.indexes[slot].as_ref()?;
        index.order(column).zip(index.bucket(&self.data, self.arity, key))
    }

    /// Return every word of the rows that are not dropped yet.
    pub fn words(&self) -> &[Word] {
        &self.data
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::relations::sorted_index::{BOTTOM, FAILED, Rank};
    use crate::values::word::mix;
    use std::collections::BTreeMap;

    fn rows(relation: &Relation) -> Vec<Vec<Word>> {
        let mut rows: Vec<Vec<Word>> = relation.rows().map(<[Word]>::to_vec).collect();
        rows.sort_unstable();
        rows
    }

    #[test]
    fn undo_brings_back_what_left_and_forgets_what_came() {
        let mut relation = Relation::new(2, 2, false, false, 1);
        relation.ensure_index(0, &[0]);
        for at in 0..50 {
            let _ = relation.insert(&[at % 5, at], 0);
        }
        relation.commit();
        let before = rows(&relation);
        let gone: Vec<u32> = relation.ids().filter(|id| id % 3 == 0).collect();
        for id in gone {
            relation.remove(id);
        }
        let _ = relation.insert(&[1, 100], 0);
        let _ = relation.insert(&[0, 0], 0);
        relation.cancel_reinserted();
        assert_eq!(relation.added().count(), 1);
        assert_eq!(relation.removed().count(), 16);
        relation.undo();
        assert_eq!(rows(&relation), before);
        assert_eq!(relation.rows_of(0, &[1]).len(), 10);
        assert!(relation.contains(&[0, 0]) && !relation.contains(&[1, 100]));
    }

    #[test]
    fn new_rows_have_origins_after_the_older_ones_are_forgotten() {
        let mut relation = Relation::new(2, 1, false, true, 0);
        relation.insert_all(&[1, 1, 2, 2, 3, 3], 0, 7);
        relation.commit();
        relation.forget_origins();
        relation.insert_all(&[4, 4], 0, 8);
        relation.undo();
        relation.insert_all(&[5, 5], 0, 9);
        assert_eq!([0, 2, 3].map(|id| relation.origin(id)), [0, 0, 9]);
        (0..3).for_each(|id| relation.remove(id));
        relation.commit();
        let id = relation.insert(&[6, 6], 0).unwrap();
        relation.set_origin(id, 10);
        assert_eq!((id, relation.origin(id)), (1, 10));
    }

    #[test]
    fn a_copy_finds_its_rows_and_needs_a_source_without_gaps() {
        let mut source = Relation::new(2, 1, false, false, 1);
        source.insert_all(&[1, 5, 2, 5, 3, 6], 0, 0);
        let mut copy = source.without_rows();
        copy.ensure_index(0, &[1]);
        assert!(copy.copy_all(&source, 0, 0) && !copy.copy_all(&source, 0, 0));
        assert_eq!((copy.find(&[3]), copy.rows_of(0, &[5])), (Some(2), &[0, 1][..]));
        assert_eq!(copy.insert_all(&[2, 9, 4, 4], 0, 0), [2, 9]);
        assert!(!Relation::new(2, 2, false, false, 0).copy_all(&source, 0, 0));
        source.remove(1);
        assert!(!source.without_rows().copy_all(&source, 0, 0));
    }

    #[test]
    fn a_large_relation_keeps_its_sorted_index_through_compactions() {
        let (mut relation, mut state) = (Relation::new(3, 1, false, false, 2), 7);
        relation.ensure_index(0, &[1]);
        relation.ensure_index(1, &[2]);
        let (mut plain, mut written, mut ranked) = (BTreeMap::new(), 0, 0);
        for tick in 0..120 {
            let mut changed = plain.clone();
            for _ in 0..if tick == 0 { 3000 } else { 100 } {
                state = mix(state);
                let row = [state % 2000, (state >> 16) % 3, (state >> 32) % 5000];
                relation.find(&row).into_iter().for_each(|old| relation.remove(old));
                assert!(relation.insert(&row, 0).is_ok());
                changed.insert(row[0], row);
                written += 1;
            }
            relation.cancel_reinserted();
            if tick % 7 == 6 {
                relation.undo();
            } else {
                relation.commit();
                plain = changed;
            }
            if tick % 3 > 0 {
                continue; // so some rows are waiting at a compaction
            }
            relation.sort(0, 2, |row| {
                ranked += 1;
                Ranking::At(Rank::new(row[2]))
            });
            let (order, bucket) = relation.sorted(0, &[1], 2).unwrap();
            let found = order.rows(bucket, BOTTOM..=FAILED).map(|(_, id)| relation.row(id));
            let mut found: Vec<&[Word]> = found.collect();
            assert!(found.is_sorted_by_key(|row| row[2]));
            found.sort_unstable();
            assert!(found.into_iter().eq(plain.values().filter(|row| row[1] == 1)));
            for row in plain.values() {
                let id = relation.find_exact(row).unwrap();
                assert!(relation.rows_of(1, &row[2..]).contains(&id));
            }
        }
        assert!(relation.len() < 4000 && ranked <= written);
    }

    #[test]
    fn overwriting_one_key_for_long_takes_no_room() {
        let mut relation = Relation::new(2, 1, false, false, 1);
        relation.ensure_index(0, &[1]);
        for at in 0..20_000 {
            if let Err(old) = relation.insert(&[7, at], 0) {
                relation.supersede(old, &[7, at], 0);
            }
            relation.commit();
        }
        assert_eq!(rows(&relation), [[7, 19_999]]);
        assert!(relation.len() < 2000);
        assert_eq!(relation.rows_of(0, &[19_999]).len(), 1);
    }
}
