//! The parts of rows, and their hashes. `runtime/evaluate/row_parts.py` defines them.

use crate::values::interner::Interner;
use crate::values::types::{Lattice, Type};
use crate::values::wire::{put_array, put_int, put_word};
use crate::values::word::{NONE, Word};
use blake2b_simd::Params;

fn splits(lattice: &Lattice) -> bool {
    match lattice {
        Lattice::Set(_) | Lattice::Map(..) | Lattice::Antichain(..) => true,
        Lattice::Pair(first, second) => splits(first) || splits(second),
        Lattice::Lex(_, inner) => splits(inner),
        Lattice::Max(_) | Lattice::Min(_) | Lattice::Bool | Lattice::User(..) => false,
    }
}

/// One step over the parts of some rows.
pub struct PartWalk<'w> {
    interner: &'w Interner,
    params: Params,
    /// Sorted hashes. With these, the walk packs the parts that have other hashes.
    known: Option<&'w [[u8; 8]]>,
    pub hashes: Vec<u64>,
    /// How many more parts the step may hash, and how many more bytes it may pack.
    parts: usize,
    bytes: usize,
    /// The bytes that say where a part is.
    path: Vec<u8>,
    /// How many parts of the row earlier steps have taken, and how many the walk has passed.
    skipped: usize,
    passed: usize,
    is_cut: bool,
}

impl<'w> PartWalk<'w> {
    pub fn new(
        interner: &'w Interner,
        known: Option<&'w [u8]>,
        parts: usize,
        bytes: usize,
    ) -> PartWalk<'w> {
        let mut params = Params::new();
        params.hash_length(8);
        let (known, hashes, path) = (known.map(|all| all.as_chunks().0), Vec::new(), Vec::new());
        let (skipped, passed, is_cut) = (0, 0, false);
        PartWalk { interner, params, known, hashes, parts, bytes, path, skipped, passed, is_cut }
    }

    pub fn is_full(&self) -> bool {
        self.parts == 0 || self.bytes == 0
    }

    /// Walk a row, after its first `taken` parts. Return its packed cells, if it has unknown parts.
    /// Afterwards `taken` is 0, unless some parts are left for the next step.
    pub fn row(&mut self, row: &[Word], types: &[Type], taken: &mut usize) -> Option<Vec<u8>> {
        (self.skipped, self.passed, self.is_cut) = (*taken, 0, false);
        let has_parts = types.iter().any(|one| matches!(one, Type::Lattice(it) if splits(it)));
        self.path.clear();
        for (&word, type_) in row.iter().zip(types) {
            if !(has_parts && matches!(type_, Type::Lattice(_))) {
                put_word(&mut self.path, self.interner, word);
            }
        }
        if !has_parts {
            return self.is_unknown(None).then(|| self.path.clone());
        }
        let (mut cells, mut is_unknown) = (Vec::new(), false);
        for (place, (&word, type_)) in row.iter().zip(types).enumerate() {
            match type_ {
                Type::Lattice(lattice) => is_unknown |= self.side(place, word, lattice, &mut cells),
                _ => self.put(&mut cells, word),
            }
        }
        *taken = if self.is_cut { self.passed } else { 0 };
        is_unknown.then_some(cells)
    }

    fn put(&self, out: &mut Vec<u8>, word: Word) {
        if self.known.is_some() {
            put_word(out, self.interner, word);
        }
    }

    /// Hash the part at the end of the path, unless it belongs to another step.
    fn is_unknown(&mut self, part: Option<Word>) -> bool {
        if self.passed < self.skipped {
            self.passed += 1;
            return false;
        }
        if self.is_full() {
            self.is_cut = true;
            return false;
        }
        (self.passed, self.parts) = (self.passed + 1, self.parts - 1);
        let start = self.path.len();
        part.into_iter().for_each(|word| put_word(&mut self.path, self.interner, word));
        let hash = self.params.hash(&self.path);
        let hash = u64::from_le_bytes(hash.as_bytes().try_into().expect("a hash has 8 bytes"));
        let size = self.path.len();
        self.path.truncate(start);
        let Some(known) = self.known else {
            self.hashes.push(hash);
            return false;
        };
        let is_unknown = known.binary_search_by_key(&hash, |one| u64::from_le_bytes(*one)).is_err();
        self.bytes = self.bytes.saturating_sub(if is_unknown { size } else { 0 });
        is_unknown
    }

    /// Walk a column, or one side of a pair.
    fn side(&mut self, place: usize, word: Word, lattice: &Lattice, out: &mut Vec<u8>) -> bool {
        let start = self.path.len();
        put_int(&mut self.path, place as i64);
        let is_unknown = self.value(word, lattice, out);
        self.path.truncate(start);
        is_unknown
    }

    /// Walk an entry of a map, or a version with its value.
    fn entry(&mut self, pair: Word, lattice: &Lattice, out: &mut Vec<u8>) -> bool {
        let (items, start) = (self.interner.tuple_items(pair), self.path.len());
        put_word(&mut self.path, self.interner, items[0]);
        put_array(out, 2);
        self.put(out, items[0]);
        let is_unknown = self.value(items[1], lattice, out);
        self.path.truncate(start);
        is_unknown
    }

    /// Pack a value without the known items of its sets and maps. Return whether a part is unknown.
    fn value(&mut self, word: Word, lattice: &Lattice, out: &mut Vec<u8>) -> bool {
        let interner = self.interner;
        let (items, inner) = match lattice {
            Lattice::Set(_) | Lattice::Antichain(..) => (interner.set_items(word), None),
            Lattice::Map(_, inner) => (interner.tuple_items(word), Some(&**inner)),
            Lattice::Lex(_, inner) if splits(inner) && word != NONE => {
                return self.entry(word, inner, out);
            }
            Lattice::Pair(first, second) if splits(lattice) => {
                let sides = interner.tuple_items(word);
                put_array(out, 2);
                return self.side(0, sides[0], first, out) | self.side(1, sides[1], second, out);
            }
            _ => {
                self.put(out, word);
                return self.is_unknown(Some(word));
            }
        };
        if items.is_empty() {
            put_array(out, 0);
            return self.is_unknown(None);
        }
        let are_parts = inner.is_none_or(|inner| !splits(inner));
        let skipped = self.skipped.saturating_sub(self.passed).min(items.len());
        let skipped = if are_parts { skipped } else { 0 };
        self.passed += skipped;
        let (mut packed, mut count) = (Vec::new(), 0);
        for &item in &items[skipped..] {
            if self.is_cut {
                break;
            }
            let start = packed.len();
            let is_unknown = match inner {
                Some(inner) => self.entry(item, inner, &mut packed),
                None => {
                    self.put(&mut packed, item);
                    self.is_unknown(Some(item))
                }
            };
            match is_unknown {
                true => count += 1,
                false => packed.truncate(start),
            }
        }
        put_array(out, count);
        out.append(&mut packed);
        count > 0
    }
}
