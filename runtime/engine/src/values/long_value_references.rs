//! Writes rows for a journal, with a reference in the place of each long value.
//!
//! `runtime/evaluate/changes.py` defines the format. A log stores each batch as a vote and as an
//! entry, and later removes both, so the same value is written four times. With references, a long
//! value is packed or copied only once.
//!
//! The layers of a large set in a lattice are long values, too. Two versions of the set share most
//! of them (`layered_sets.rs`), so one more element does not write the set again.

use crate::values::interner::{Interner, next_serial};
use crate::values::wire::{put_array, put_length, put_word};
use crate::values::word::{Mixer, Text, Value, Word, handle_of};
use hashbrown::HashMap;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// The marks of sets, and of references to long values.
pub const SET: u8 = 1;
pub const REFERENCE: u8 = 0;
/// The first bytes of a reference. A serial number of 8 bytes and a length of 4 bytes follow.
pub const REFERENCE_HEADER: [u8; 3] = [0xC7, 12, REFERENCE];

/// A tuple is long if it has at least `LONG_ITEMS` items, takes at least `LONG_BYTES` bytes, and
/// holds no other long value.
const LONG_ITEMS: usize = 8;
const LONG_BYTES: usize = 1 << 10;
/// How many bytes of long values are cached. A tuple that has left the cache gets a new serial
/// number.
const REMEMBERED: usize = 1 << 22;
/// A layer of this many bytes stays beside the cache for as long as it is in use.
const KEPT: usize = 1 << 16;
/// A set with this many elements is written as its layers. Only its value decides that, because a
/// checkpoint expects a row to have a reference either always or never.
const LAYERED_ITEMS: usize = 1 << 10;
/// A smaller layer is written in place.
const LAYER_ITEMS: usize = 16;
/// The forms of long values.
pub const BYTES: u8 = 0;
pub const TEXT: u8 = 1;
pub const TUPLE: u8 = 2;
pub const LAYER: u8 = 3;

/// What a reference stands for: the serial number, the form and the bytes of a value.
pub type Long = (u64, u8, Arc<[u8]>);

/// A cache of the long values that were written most recently.
#[derive(Default)]
pub struct LongValues {
    known: HashMap<Word, Long, Mixer>,
    /// Their words, the oldest first, without the `KEPT` layers.
    order: VecDeque<Word>,
    bytes: usize,
}

impl LongValues {
    fn add(&mut self, word: Word, long: Long) -> Long {
        while self.bytes > REMEMBERED {
            let oldest = self.order.pop_front().and_then(|word| self.known.remove(&word));
            self.bytes -= oldest.expect("some value has these bytes").2.len();
        }
        if long.1 != LAYER || long.2.len() < KEPT {
            self.bytes += long.2.len();
            self.order.push_back(word);
        }
        self.known.insert(word, long.clone());
        long
    }

    /// Forget the values that a sweep frees, because their words will stand for other values.
    pub fn forget_unmarked(&mut self, interner: &Interner) {
        self.known.retain(|&word, _| interner.is_marked(word));
        self.order.retain(|&word| interner.is_marked(word));
        self.bytes = self.order.iter().map(|word| self.known[word].2.len()).sum();
    }
}

/// Writes rows so that the reader can tell sets from tuples.
pub struct Packer<'i> {
    interner: &'i Interner,
    long: &'i mut LongValues,
    /// The values that were written as references, by their serial numbers.
    pub referred: BTreeMap<u64, Long>,
    /// How many references were written.
    references: usize,
    /// Whether the rows have lattices, whose sets grow.
    pub has_lattices: bool,
}

impl<'i> Packer<'i> {
    pub fn new(interner: &'i Interner, long: &'i mut LongValues) -> Packer<'i> {
        Packer { interner, long, referred: BTreeMap::new(), references: 0, has_lattices: false }
    }

    /// Write a row. Its first `key` values have no references, so that equal keys have equal bytes.
    pub fn row(&mut self, out: &mut Vec<u8>, row: &[Word], key: usize) {
        put_array(out, row.len());
        for (place, &word) in row.iter().enumerate() {
            match handle_of(word) {
                None => put_word(out, self.interner, word),
                Some(_) => self.value(out, word, place >= key),
            }
        }
    }

    fn value(&mut self, out: &mut Vec<u8>, word: Word, refers: bool) {
        let interner = self.interner;
        let key = if refers { 0 } else { usize::MAX };
        if refers && self.has_lattices && interner.set_len(word) >= LAYERED_ITEMS {
            return self.layered_set(out, word);
        }
        let (form, bytes) = match interner.value(word) {
            Value::Tuple(items) if refers && items.len() >= LONG_ITEMS => {
                return self.wide_tuple(out, word, items);
            }
            Value::Tuple(items) => return self.row(out, items, key),
            Value::Set(items) => {
                let mut content = Vec::new();
                self.row(&mut content, items, key);
                return put_set(out, &content);
            }
            Value::Str(Text::Long(text)) if refers => (TEXT, text.as_bytes()),
            Value::Bytes(bytes) if refers => (BYTES, bytes),
            _ => return put_word(out, interner, word),
        };
        let Some(serial) = interner.serial(word, bytes.len()) else {
            return put_word(out, interner, word);
        };
        let known = self.long.known.get(&word).cloned();
        let long = known.unwrap_or_else(|| self.long.add(word, (serial, form, bytes.into())));
        self.refer(out, long);
    }

    /// Write the elements of the small layers, and then a reference to each other layer.
    fn layered_set(&mut self, out: &mut Vec<u8>, set: Word) {
        let interner = self.interner;
        let (small, large): (Vec<Word>, Vec<Word>) =
            interner.layers(&set).iter().partition(|&&layer| interner.set_len(layer) < LAYER_ITEMS);
        let items = small.into_iter().flat_map(|layer| interner.set_items(layer));
        let mut content = Vec::new();
        self.row(&mut content, &items.copied().collect::<Vec<_>>(), 0);
        for layer in large {
            let long = self.long.known.get(&layer).cloned().unwrap_or_else(|| {
                let mut packed = Vec::new();
                self.row(&mut packed, interner.set_items(layer), usize::MAX);
                self.long.add(layer, (next_serial(), LAYER, packed.into()))
            });
            self.refer(&mut content, long);
        }
        put_set(out, &content);
    }

    /// Write a tuple that may be long.
    fn wide_tuple(&mut self, out: &mut Vec<u8>, word: Word, items: &[Word]) {
        let mut packed = self.long.known.get(&word).cloned();
        if packed.is_none() {
            let (start, before) = (out.len(), self.references);
            self.row(out, items, 0);
            if self.references == before && out.len() - start >= LONG_BYTES {
                packed = Some(self.long.add(word, (next_serial(), TUPLE, out[start..].into())));
                out.truncate(start);
            }
        }
        if let Some(long) = packed {
            self.refer(out, long);
        }
    }

    fn refer(&mut self, out: &mut Vec<u8>, long: Long) {
        out.extend_from_slice(&REFERENCE_HEADER);
        out.extend_from_slice(&long.0.to_le_bytes());
        out.extend_from_slice(&(long.2.len() as u32).to_le_bytes());
        self.referred.insert(long.0, long);
        self.references += 1;
    }
}

fn put_set(out: &mut Vec<u8>, content: &[u8]) {
    put_length(out, content.len(), (0, 0), [Some(0xC7), Some(0xC8), Some(0xC9)]);
    out.push(SET);
    out.extend_from_slice(content);
}
