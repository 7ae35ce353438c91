//! A table of the runtime that no rule reads: `StoredRows` of `runtime/node/step/durable_delivery.py`.

use crate::values::wire::put_array;
use std::collections::BTreeMap;

/// Rows by key. They remember what has changed since the last commit.
#[derive(Default)]
pub struct StoredRows<K, V> {
    pub rows: BTreeMap<K, V>,
    /// For each key whose row may have changed: the row at the last commit.
    before: BTreeMap<K, Option<V>>,
    /// For each key whose changes no commit needs to store: the row on the disk.
    in_memory: BTreeMap<K, Option<V>>,
}

impl<K: Ord + Clone, V: PartialEq> StoredRows<K, V> {
    pub fn set(&mut self, key: K, row: V) {
        let old = self.rows.insert(key.clone(), row);
        let stored = self.in_memory.remove(&key).unwrap_or(old);
        self.before.entry(key).or_insert(stored);
    }

    /// Change a row without asking for a commit.
    pub fn set_in_memory(&mut self, key: K, row: V) {
        let old = self.rows.insert(key.clone(), row);
        if !self.before.contains_key(&key) {
            self.in_memory.entry(key).or_insert(old);
        }
    }

    /// Let the next commit store a row that is only in memory. Return whether it is such a row.
    pub fn store(&mut self, key: K) -> bool {
        let Some(stored) = self.in_memory.remove(&key) else { return false };
        self.before.insert(key, stored);
        true
    }

    /// Let the next commit store all rows that are only in memory.
    pub fn store_all(&mut self) {
        self.before.append(&mut self.in_memory);
    }

    pub fn remove(&mut self, key: K) {
        let Some(old) = self.rows.remove(&key) else { return };
        if let Some(stored) = self.in_memory.remove(&key).unwrap_or(Some(old)) {
            self.before.entry(key).or_insert(Some(stored));
        }
    }

    pub fn has_changed(&self) -> bool {
        !self.before.is_empty()
    }

    /// Return whether some change since the last commit is not a removal.
    pub fn has_new_rows(&self) -> bool {
        self.before.keys().any(|key| self.rows.contains_key(key))
    }

    /// Return whether the row of a key is unchanged since the last commit.
    pub fn is_committed(&self, key: &K) -> bool {
        !self.before.contains_key(key)
    }

    /// Return the packed changes since the last call, if there may be any. `put` packs a row.
    pub fn changes(&mut self, put: fn(&mut Vec<u8>, &K, &V)) -> Option<Vec<u8>> {
        if !self.has_changed() {
            return None;
        }
        let before = std::mem::take(&mut self.before);
        let (mut removed, mut added) = (Vec::new(), Vec::new());
        for (key, old) in &before {
            let new = self.rows.get(key);
            if old.as_ref() != new {
                removed.extend(old.as_ref().map(|row| (key, row)));
                added.extend(new.map(|row| (key, row)));
            }
        }
        let mut out = Vec::new();
        put_array(&mut out, 2);
        for rows in [removed, added] {
            put_array(&mut out, rows.len());
            rows.into_iter().for_each(|(key, row)| put(&mut out, key, row));
        }
        Some(out)
    }
}
