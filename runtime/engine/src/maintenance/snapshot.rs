//! Takes and restores snapshots, and computes fingerprints.
//!
//! Snapshots share relations until they change. So a snapshot costs only what has changed since the
//! last one.

use crate::maintenance::engine::Engine;
use crate::maintenance::state::{Change, Snapshot};
use crate::relations::relation::Relation;
use crate::values::interner::Interner;
use crate::values::interner_translation::Translation;
use crate::values::word::{Word, mix};
use std::sync::Arc;

impl Engine {
    pub fn snapshot(&mut self) -> Arc<Snapshot> {
        let relations = self
            .relations
            .iter_mut()
            .zip(&mut self.frozen)
            .map(|(relation, frozen)| match frozen {
                Some(shared) if shared.version == relation.version => Arc::clone(shared),
                _ => {
                    relation.assign_new_version();
                    let shared = Arc::new(relation.clone());
                    *frozen = Some(Arc::clone(&shared));
                    shared
                }
            })
            .collect();
        let snapshot = Arc::new(Snapshot {
            relations,
            queue: self.queue.clone(),
            arrivals: self.arrivals.clone(),
            pending: self.pending.clone(),
            contested: self.contested.clone(),
            staged: self.staged.clone(),
            number: self.number,
            round: self.round,
            loaded: self.loaded,
        });
        if self.snapshots.len() == self.snapshots.capacity() {
            self.snapshots.retain(|known| known.strong_count() > 0);
        }
        self.snapshots.push(Arc::downgrade(&snapshot));
        snapshot
    }

    pub fn restore(&mut self, snapshot: &Snapshot) {
        for (place, shared) in snapshot.relations.iter().enumerate() {
            if self.relations[place].version != shared.version {
                self.relations[place] = Relation::clone(shared);
            }
            self.frozen[place] = Some(Arc::clone(shared));
        }
        self.queue.clone_from(&snapshot.queue);
        self.arrivals.clone_from(&snapshot.arrivals);
        self.pending.clone_from(&snapshot.pending);
        self.contested.clone_from(&snapshot.contested);
        self.staged.clone_from(&snapshot.staged);
        self.number = snapshot.number;
        self.round = snapshot.round;
        self.loaded = snapshot.loaded;
        self.forget_matches();
        self.recompute_agenda();
    }

    /// Adopt the state of another engine that runs the same plan. Its values are in `from`.
    pub fn adopt(&mut self, snapshot: &Snapshot, from: &Interner) {
        let (interner, mut translation) = (&mut self.interner, Translation::new(from, usize::MAX));
        let mut words = |words: &[Word]| -> Vec<Word> {
            words.iter().map(|&word| translation.word(word, interner)).collect()
        };
        let mut relation = |relation: &Relation| relation.translated(&mut words);
        self.relations = snapshot.relations.iter().map(|shared| relation(shared)).collect();
        self.queue = snapshot.queue.iter().map(|rows| words(rows)).collect();
        let mut change =
            |change: &Change| Change { out: words(&change.out), new: words(&change.new) };
        self.pending = snapshot.pending.iter().map(&mut change).collect();
        let changes: Vec<Change> = snapshot.staged.iter().map(|(_, view)| change(view)).collect();
        self.staged = snapshot
            .staged
            .iter()
            .zip(changes)
            .map(|((events, _), view)| (words(events), view))
            .collect();
        self.arrivals = snapshot.arrivals.iter().map(|rows| words(rows)).collect();
        self.contested = snapshot.contested.iter().map(|keys| words(keys)).collect();
        self.frozen.fill(None);
        self.number = snapshot.number;
        self.round = snapshot.round;
        self.loaded = snapshot.loaded;
        self.forget_matches();
        self.recompute_agenda();
    }

    pub fn mark_snapshots(&mut self) {
        self.snapshots.retain(|known| known.strong_count() > 0);
        for known in &self.snapshots {
            if let Some(snapshot) = known.upgrade() {
                for words in snapshot.lists() {
                    self.interner.mark(words);
                }
            }
        }
    }

    /// Return a hash of all state that can affect later ticks.
    pub fn fingerprint(&self) -> [u8; 16] {
        let plan = Arc::clone(&self.plan);
        let mut digest = Digest::default();
        for (place, (table, change)) in plan.tables.iter().zip(&self.pending).enumerate() {
            let relation = &self.relations[table.relation];
            let mut set = self.rows_hash(relation.rows());
            let arity = relation.arity.max(1);
            set.remove(self.rows_hash(change.out.chunks_exact(arity)));
            set.add(self.rows_hash(change.new.chunks_exact(arity)));
            digest.take(1, place, set);
        }
        for (place, (spec, (events, change))) in plan.staged.iter().zip(&self.staged).enumerate() {
            let arity = plan.relations[spec.relation].arity.max(1);
            digest.take(2, place, self.rows_hash(events.chunks_exact(arity)));
            if let Some((source, base)) = spec.view {
                debug_assert!(change.new.len() % arity == 0);
                // At the next tick, the relation `base` will hold the current rows of `source`.
                digest.take(3, place, self.rows_hash(self.relations[source].rows()));
                debug_assert!(self.relations[base].arity == arity);
            }
        }
        for (place, send) in plan.sends.iter().enumerate() {
            if let Some(standing) = send.standing {
                digest.take(4, place, self.rows_hash(self.relations[standing].rows()));
            }
            digest.take(5, place, self.distinct_hash(send.channel, &self.queue[place]));
        }
        for (place, output) in plan.outputs.iter().enumerate() {
            if let Some(view) = output.view {
                digest.take(6, place, self.rows_hash(self.relations[view].rows()));
            }
        }
        for (place, (spec, rows)) in plan.arrivals.iter().zip(&self.arrivals).enumerate() {
            digest.take(7, place, self.distinct_hash(spec.relation, rows));
        }
        let number = self.number.min(plan.last_time.max(1)) as u64;
        digest.take(8, usize::from(self.loaded), Sum(number, number));
        digest.bytes()
    }

    /// Return the hash of some rows of a relation. A repeated row counts once.
    fn distinct_hash(&self, relation: usize, words: &[Word]) -> Sum {
        let mut rows: Vec<&[Word]> =
            words.chunks(self.plan.relations[relation].arity.max(1)).collect();
        rows.sort_unstable();
        rows.dedup();
        self.rows_hash(rows.into_iter())
    }

    fn rows_hash<'r>(&self, rows: impl Iterator<Item = &'r [Word]>) -> Sum {
        let mut sum = Sum::default();
        for row in rows {
            let hash = row
                .iter()
                .fold(row.len() as u64, |hash, &word| mix(hash ^ self.interner.content_hash(word)));
            sum.add(Sum(hash, mix(hash ^ 0x5851_F42D_4C95_7F2D)));
        }
        sum
    }
}

/// The hash of a set: the sum of the hashes of its elements, under two different hash functions.
#[derive(Clone, Copy, Default)]
struct Sum(u64, u64);

impl Sum {
    fn add(&mut self, other: Sum) {
        self.0 = self.0.wrapping_add(other.0);
        self.1 = self.1.wrapping_add(other.1);
    }

    fn remove(&mut self, other: Sum) {
        self.0 = self.0.wrapping_sub(other.0);
        self.1 = self.1.wrapping_sub(other.1);
    }
}

#[derive(Default)]
struct Digest(u64, u64);

impl Digest {
    fn take(&mut self, kind: u64, place: usize, set: Sum) {
        let salt = kind << 32 | place as u64;
        self.0 = mix(self.0 ^ mix(set.0 ^ salt));
        self.1 = mix(self.1 ^ mix(set.1 ^ salt) ^ self.0);
    }

    fn bytes(&self) -> [u8; 16] {
        let mut bytes = [0; 16];
        bytes[..8].copy_from_slice(&self.0.to_le_bytes());
        bytes[8..].copy_from_slice(&self.1.to_le_bytes());
        bytes
    }
}
