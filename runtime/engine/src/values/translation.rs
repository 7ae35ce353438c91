//! Copies values from one interner into another.

use crate::values::interner::Interner;
use crate::values::word::{handle_of, Value, Word};

/// No interned value has this word.
const UNKNOWN: Word = 0;

pub struct Translation<'a> {
    from: &'a Interner,
    /// The new word of each value that was copied already, by its old handle.
    known: Vec<Word>,
}

impl<'a> Translation<'a> {
    pub fn new(from: &'a Interner) -> Self {
        Translation { from, known: vec![UNKNOWN; from.handles()] }
    }

    /// Return the word that a value has in `into`. Each call must pass the same `into`.
    #[inline(always)]
    pub fn word(&mut self, word: Word, into: &mut Interner) -> Word {
        let Some(handle) = handle_of(word).map(|handle| handle as usize) else {
            return word;
        };
        if self.known[handle] == UNKNOWN {
            self.known[handle] = self.copy(word, into);
        }
        self.known[handle]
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
