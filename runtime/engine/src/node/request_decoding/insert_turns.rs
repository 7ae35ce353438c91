//! Decides whether an insert may share the next tick with the earlier ones of its connection.
//!
//! `runtime/node/clients/insert_turns.py` does the same, and takes each insert that may not.

use crate::values::word::{Mixer, Word, mix};
use hashbrown::{HashMap, HashSet};
use std::os::fd::RawFd;

/// Two inputs, and the `Sharing` of `insert_conflicts.py` for them.
pub type Sharing = (String, String, Option<Vec<usize>>);

pub struct InsertTurns {
    /// The pairs of inputs that Python has analysed so far. Any other pair counts as a conflict.
    known: Vec<Sharing>,
    /// The inputs into which each connection has inserted for the next tick.
    inputs: HashMap<RawFd, Vec<String>, Mixer>,
    /// The hashes of the keys of these inserts, with their connections. A collision only makes
    /// Python decide.
    keys: HashSet<u64, Mixer>,
}

impl InsertTurns {
    pub fn new(known: Vec<Sharing>) -> InsertTurns {
        InsertTurns { known, inputs: HashMap::default(), keys: HashSet::default() }
    }

    /// Note an insert and return true, unless it must wait for a later tick.
    pub fn join(&mut self, socket: RawFd, input: &str, rows: &[Word], width: usize) -> bool {
        let sharing = |earlier: &str| {
            let pair = self.known.iter().find(|pair| pair.0 == earlier && pair.1 == input);
            pair.map(|pair| pair.2.as_deref())
        };
        let inputs = self.inputs.entry(socket).or_default();
        let may_share = |earlier: &String| {
            sharing(earlier).is_some_and(|key| key.is_none_or(|columns| !columns.is_empty()))
        };
        if !inputs.iter().all(may_share) {
            return false;
        }
        if let Some(Some(columns @ [_, ..])) = sharing(input) {
            let hash = |row: &[Word]| {
                columns.iter().fold(mix(socket as u64), |hash, &column| mix(hash ^ row[column]))
            };
            if rows.chunks_exact(width).any(|row| self.keys.contains(&hash(row))) {
                return false;
            }
            self.keys.extend(rows.chunks_exact(width).map(hash));
        }
        if !inputs.iter().any(|earlier| earlier == input) {
            inputs.push(input.to_string());
        }
        true
    }

    /// Forget the inserts, because a tick takes them.
    pub fn clear(&mut self) {
        self.inputs.clear();
        self.keys.clear();
    }
}
