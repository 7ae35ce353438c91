//! Lets a selection read the rows of a table over many ticks, without a copy.
//!
//! Ticks only append rows, and a removed row keeps its words. So the words stay in place until the
//! relation is compacted or dropped. Only then do its readers get words of their own.

use crate::values::word::Word;
use std::sync::{Arc, OnceLock, Weak};

/// The own words of a selection. While there are none, it reads those of its relation.
pub type OwnWords = OnceLock<Vec<Word>>;

#[derive(Default)]
pub struct Readers(Weak<OwnWords>);

/// The copy of a relation has no readers.
impl Clone for Readers {
    fn clone(&self) -> Readers {
        Readers::default()
    }
}

impl Readers {
    pub fn add(&mut self) -> Arc<OwnWords> {
        let shared = self.0.upgrade().unwrap_or_default();
        self.0 = Arc::downgrade(&shared);
        shared
    }

    /// Give the words of the relation to the readers, if there are any.
    #[inline(always)]
    pub fn hand_over(&mut self, words: impl FnOnce() -> Vec<Word>) {
        if let Some(shared) = std::mem::take(&mut self.0).upgrade() {
            shared.get_or_init(words);
        }
    }
}
