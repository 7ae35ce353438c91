//! A hash table with open addressing, from hashes to row ids. One hash may have many ids.
//!
//! The table holds no keys: the caller compares rows. Each slot keeps 32 bits of the hash beside
//! the id. So a failed lookup rarely touches a row, and a deletion can move its successors back
//! without reading their rows.

use crate::relations::prefetch::{filled, prefetch_item};
use crate::relations::renumbering::Renumbering;

const EMPTY: u64 = u64::MAX;
const SMALLEST: usize = 8;
/// Below this many slots, a table is at most a quarter full.
const SMALL: usize = 1 << 12;

#[derive(Clone, Default)]
pub struct Table {
    slots: Vec<u64>,
    len: usize,
    /// How many ids the table will probably get, while it has no slots.
    expected: usize,
}

/// What the first two slots for a hash tell.
pub struct ProbeResult {
    /// An id with this hash, or 0 if neither slot has one.
    pub id: u32,
    /// Set if it is certain that no id has this hash.
    pub is_absent: bool,
}

#[inline(always)]
fn slot(hash: u64, id: u32) -> u64 {
    (hash & 0xFFFF_FFFF) << 32 | u64::from(id)
}

/// Return how many slots a table with `ids` entries needs.
///
/// A third of the slots stays empty, because lookups in a fuller table pass ten slots or more. A
/// small table can afford to be much emptier.
#[inline(always)]
fn slots_for(ids: usize) -> usize {
    (ids * 3 / 2 + 1).max((ids * 4).min(SMALL))
}

impl Table {
    #[inline(always)]
    fn mask(&self) -> usize {
        self.slots.len() - 1
    }

    /// Empty the table. It will probably get as many ids again.
    pub fn clear(&mut self) {
        self.restart(self.len);
    }

    /// Empty the table, which will probably get `expected` ids. Its memory is reused, unless it is
    /// far too large.
    pub fn restart(&mut self, expected: usize) {
        self.slots.clear();
        if self.slots.capacity() > SMALL.max(64 * expected) {
            self.slots = Vec::new();
        }
        (self.len, self.expected) = (0, expected);
    }

    /// Make this a copy of another table. Its memory is reused.
    pub fn copy(&mut self, other: &Table) {
        self.slots.clone_from(&other.slots);
        (self.len, self.expected) = (other.len, 0);
    }

    /// Return how many slots the table has. Only `restart` takes some away.
    pub fn size(&self) -> usize {
        self.slots.len()
    }

    /// Replace each id by its new one.
    pub fn renumber(&mut self, ids: &Renumbering) {
        for entry in &mut self.slots {
            // No branch, which the processor could not predict.
            let keeps_empty = EMPTY * u64::from(*entry == EMPTY);
            *entry = slot(*entry >> 32, ids.new_id(*entry as u32)) | keeps_empty;
        }
    }

    /// Make room for `more` ids.
    #[inline(always)]
    pub fn reserve(&mut self, more: usize) {
        if slots_for(self.len + more) > self.slots.len() {
            self.grow(self.len + more);
        }
    }

    #[inline(never)]
    fn grow(&mut self, ids: usize) {
        let ids = ids.max(std::mem::take(&mut self.expected));
        let size = slots_for(ids).next_power_of_two().max(SMALLEST);
        if self.len == 0 && (size..=SMALL.max(16 * size)).contains(&self.slots.capacity()) {
            return self.slots.resize(size, EMPTY);
        }
        let mut old = std::mem::replace(&mut self.slots, filled(EMPTY, size));
        // Gather the entries without a branch, which the processor could not predict.
        let mut count = 0;
        for at in 0..old.len() {
            old[count] = old[at];
            count += usize::from(old[at] != EMPTY);
        }
        let mask = size - 1;
        for &entry in &old[..count] {
            let mut at = (entry >> 32) as usize & mask;
            while self.slots[at] != EMPTY {
                at = (at + 1) & mask;
            }
            self.slots[at] = entry;
        }
    }

    /// Return the first id with this hash that `same` accepts.
    #[inline(always)]
    pub fn find(&self, hash: u64, mut same: impl FnMut(u32) -> bool) -> Option<u32> {
        if self.slots.is_empty() {
            return None;
        }
        let (mask, tag) = (self.mask(), hash & 0xFFFF_FFFF);
        let mut at = tag as usize & mask;
        loop {
            let entry = self.slots[at];
            if entry == EMPTY {
                return None;
            }
            if entry >> 32 == tag && same(entry as u32) {
                return Some(entry as u32);
            }
            at = (at + 1) & mask;
        }
    }

    /// Return the first id that `same` accepts, or insert `id`. The caller has reserved room.
    ///
    /// An id that is found moves to the first slot for its hash. A row that is derived twice will
    /// often be derived again, and `probe_first_slots` then finds it.
    #[inline(always)]
    pub fn find_or_insert(
        &mut self,
        hash: u64,
        id: u32,
        mut same: impl FnMut(u32) -> bool,
    ) -> Option<u32> {
        let (mask, tag) = (self.mask(), hash & 0xFFFF_FFFF);
        let mut at = tag as usize & mask;
        loop {
            let entry = self.slots[at];
            if entry == EMPTY {
                self.slots[at] = slot(hash, id);
                self.len += 1;
                return None;
            }
            if entry >> 32 == tag && same(entry as u32) {
                self.slots.swap(at, tag as usize & mask);
                return Some(entry as u32);
            }
            at = (at + 1) & mask;
        }
    }

    #[inline(always)]
    pub fn insert(&mut self, hash: u64, id: u32) {
        self.reserve(1);
        self.find_or_insert(hash, id, |_| false);
    }

    fn place(&self, hash: u64, id: u32) -> Option<usize> {
        if self.slots.is_empty() {
            return None;
        }
        let (mask, wanted) = (self.mask(), slot(hash, id));
        let mut at = (hash & 0xFFFF_FFFF) as usize & mask;
        while self.slots[at] != EMPTY {
            if self.slots[at] == wanted {
                return Some(at);
            }
            at = (at + 1) & mask;
        }
        None
    }

    pub fn replace(&mut self, hash: u64, id: u32, by: u32) {
        if let Some(at) = self.place(hash, id) {
            self.slots[at] = slot(hash, by);
        }
    }

    pub fn remove(&mut self, hash: u64, id: u32) {
        let Some(mut hole) = self.place(hash, id) else {
            return;
        };
        let mask = self.mask();
        let mut at = hole;
        loop {
            at = (at + 1) & mask;
            let entry = self.slots[at];
            if entry == EMPTY {
                break;
            }
            let home = (entry >> 32) as usize & mask;
            // The entry may move back into the hole, unless its home slot lies after the hole.
            if at.wrapping_sub(home) & mask >= at.wrapping_sub(hole) & mask {
                self.slots[hole] = entry;
                hole = at;
            }
        }
        self.slots[hole] = EMPTY;
        self.len -= 1;
    }

    /// Begin to load the first slot for a hash.
    #[inline(always)]
    pub fn prefetch(&self, hash: u64) {
        prefetch_item(&self.slots, hash as u32 as usize & self.slots.len().saturating_sub(1));
    }

    /// Look at the first two slots for a hash, without a branch. The table is not empty.
    #[inline(always)]
    pub fn probe_first_slots(&self, hash: u64) -> ProbeResult {
        let slot = |hash: u64| self.slots[hash as u32 as usize & self.mask()];
        let (first, second) = (slot(hash), slot(hash.wrapping_add(1)));
        let id = (first ^ hash << 32).min(second ^ hash << 32);
        let is_found = id < u32::MAX.into();
        ProbeResult {
            id: id as u32 * u32::from(is_found),
            is_absent: !is_found & (first.max(second) == EMPTY),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_of_one_hash_come_and_go() {
        let mut table = Table::default();
        let hash = |id: u32| u64::from(id % 97) << 3;
        for id in 0..5000 {
            table.insert(hash(id), id);
        }
        for id in (0..5000).step_by(7) {
            assert_eq!(table.find_or_insert(hash(id), 0, |other| other == id), Some(id));
        }
        for id in (0..5000).filter(|id| id % 3 == 0) {
            table.remove(hash(id), id);
        }
        for id in 0..5000 {
            let found = table.find(hash(id), |other| other == id);
            assert_eq!(found, (id % 3 != 0).then_some(id));
        }
    }
}
