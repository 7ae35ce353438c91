//! Writes rows for a journal, with a reference in the place of each long value.
//!
//! `runtime/store/changes.py` defines the form. A log has each batch as a vote and as an entry, and
//! removes both again. So a long tuple is packed once, and then only referred to.

use crate::values::interner::{next_serial, Interner};
use crate::values::wire::{put_array, put_length, put_word};
use crate::values::word::{Mixer, Text, Value, Word};
use hashbrown::HashMap;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The marks of sets, and of references to long values.
pub const SET: u8 = 1;
pub const REFERENCE: u8 = 0;

/// A tuple is long if it has so many items, takes so many bytes, and holds no other long value.
const LONG_ITEMS: usize = 8;
const LONG_BYTES: usize = 1 << 10;
/// So many bytes of packed tuples are remembered. A forgotten tuple gets a new serial number.
const REMEMBERED: usize = 1 << 22;

/// The long tuples that were packed last: the serial number and the bytes of each.
#[derive(Default)]
pub struct PackedTuples {
    known: HashMap<Word, (u64, Arc<[u8]>), Mixer>,
    bytes: usize,
}

impl PackedTuples {
    fn add(&mut self, word: Word, bytes: &[u8]) -> (u64, Arc<[u8]>) {
        if self.bytes > REMEMBERED {
            *self = PackedTuples::default();
        }
        let found = (next_serial(), Arc::from(bytes));
        self.bytes += bytes.len();
        self.known.insert(word, found.clone());
        found
    }

    /// Forget the tuples that a sweep frees, because their words will stand for other values.
    pub fn forget_unmarked(&mut self, interner: &Interner) {
        self.known.retain(|&word, _| interner.is_marked(word));
        self.bytes = self.known.values().map(|(_, bytes)| bytes.len()).sum();
    }
}

/// What a reference stands for.
pub enum Long<'i> {
    Bytes(&'i [u8]),
    Text(&'i str),
    Tuple(Arc<[u8]>),
}

impl Long<'_> {
    /// Return the number of its form, and its bytes.
    pub fn content(&self) -> (u8, &[u8]) {
        match self {
            Long::Bytes(bytes) => (0, bytes),
            Long::Text(text) => (1, text.as_bytes()),
            Long::Tuple(packed) => (2, packed),
        }
    }

    /// Return its bytes, so that they outlive the interner's.
    pub fn shared(&self) -> Arc<[u8]> {
        match self {
            Long::Tuple(packed) => Arc::clone(packed),
            _ => Arc::from(self.content().1),
        }
    }
}

/// Writes rows so that the reader can tell sets from tuples.
pub struct Packer<'i> {
    interner: &'i Interner,
    tuples: &'i mut PackedTuples,
    /// The values that were written as references, by their serial numbers.
    pub referred: BTreeMap<u64, Long<'i>>,
    /// How many references were written.
    references: usize,
}

impl<'i> Packer<'i> {
    pub fn new(interner: &'i Interner, tuples: &'i mut PackedTuples) -> Packer<'i> {
        Packer { interner, tuples, referred: BTreeMap::new(), references: 0 }
    }

    /// Write a row. Its first `key` values have no references, so that equal keys have equal bytes.
    pub fn row(&mut self, out: &mut Vec<u8>, row: &[Word], key: usize) {
        put_array(out, row.len());
        for (place, &word) in row.iter().enumerate() {
            self.value(out, word, place >= key);
        }
    }

    fn value(&mut self, out: &mut Vec<u8>, word: Word, refers: bool) {
        let interner = self.interner;
        let key = if refers { 0 } else { usize::MAX };
        let long = match interner.value(word) {
            Value::Tuple(items) if refers && items.len() >= LONG_ITEMS => {
                return self.wide_tuple(out, word, items);
            }
            Value::Tuple(items) => return self.row(out, items, key),
            Value::Set(items) => {
                let mut content = Vec::new();
                self.row(&mut content, items, key);
                put_length(out, content.len(), (0, 0), [Some(0xC7), Some(0xC8), Some(0xC9)]);
                out.push(SET);
                return out.extend_from_slice(&content);
            }
            Value::Str(Text::Long(text)) if refers => Long::Text(text),
            Value::Bytes(bytes) if refers => Long::Bytes(bytes),
            _ => return put_word(out, interner, word),
        };
        match interner.serial(word, long.content().1.len()) {
            Some(serial) => self.refer(out, serial, long),
            None => put_word(out, interner, word),
        }
    }

    /// Write a tuple that may be long.
    fn wide_tuple(&mut self, out: &mut Vec<u8>, word: Word, items: &[Word]) {
        let mut packed = self.tuples.known.get(&word).cloned();
        if packed.is_none() {
            let (start, before) = (out.len(), self.references);
            self.row(out, items, 0);
            if self.references == before && out.len() - start >= LONG_BYTES {
                packed = Some(self.tuples.add(word, &out[start..]));
                out.truncate(start);
            }
        }
        if let Some((serial, bytes)) = packed {
            self.refer(out, serial, Long::Tuple(bytes));
        }
    }

    fn refer(&mut self, out: &mut Vec<u8>, serial: u64, long: Long<'i>) {
        out.extend_from_slice(&[0xC7, 12, REFERENCE]);
        out.extend_from_slice(&serial.to_le_bytes());
        out.extend_from_slice(&(long.content().1.len() as u32).to_le_bytes());
        self.referred.insert(serial, long);
        self.references += 1;
    }
}
