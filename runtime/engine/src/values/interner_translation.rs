//! Copies values from one interner into another.

use crate::values::interner::Interner;
use crate::values::word::{Value, Word, handle_of};

/// No interned value has this word.
const UNKNOWN: Word = 0;
/// Clearing this many entries of `known` takes about as long as copying one value.
const ENTRIES_PER_COPY: usize = 256;

pub struct Translation<'a> {
    from: &'a Interner,
    /// The new word of each value that was copied already, by its old handle. Empty if only a few
    /// words are translated.
    known: Vec<Word>,
}

impl<'a> Translation<'a> {
    /// Prepare to translate about this many `words`.
    pub fn new(from: &'a Interner, words: usize) -> Self {
        let is_worth_it = words >= from.handle_limit() / ENTRIES_PER_COPY;
        Translation {
            from,
            known: vec![UNKNOWN; if is_worth_it { from.handle_limit() } else { 0 }],
        }
    }

    /// Return the word that a value has in `into`. Each call must pass the same `into`.
    #[inline(always)]
    pub fn word(&mut self, word: Word, into: &mut Interner) -> Word {
        let Some(handle) = handle_of(word).map(|handle| handle as usize) else {
            return word;
        };
        match self.known.get(handle) {
            None => self.copy(word, into),
            Some(&UNKNOWN) => {
                self.known[handle] = self.copy(word, into);
                self.known[handle]
            }
            Some(&known) => known,
        }
    }

    fn copy(&mut self, word: Word, into: &mut Interner) -> Word {
        let from = self.from;
        let mut each = |items: &[Word]| -> Vec<Word> {
            items.iter().map(|&item| self.word(item, into)).collect()
        };
        match from.value(word) {
            Value::None | Value::Bool(_) => word,
            Value::Tuple(items) => {
                let items = each(items);
                into.tuple(&items)
            }
            Value::Set(items) => {
                let items = each(items);
                into.sorted_set(&items)
            }
            Value::Int(value) => into.int(value),
            Value::Float(value) => into.float(value),
            Value::Str(text) => into.str(text.read(&mut [0; 9])),
            Value::Bytes(bytes) => into.bytes(bytes),
            Value::Scalar(_) => into.scalar_word(from.scalar(word)),
        }
    }
}
