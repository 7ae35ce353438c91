//! Large sets that grow by a few elements without being copied.
//!
//! Such a set is a stack of disjoint sorted sets, its *layers*, each several times smaller than the
//! one below. New elements form a new top, which absorbs the layers that are not much larger. So an
//! element is copied a logarithmic number of times, as in a log-structured merge tree. Two versions
//! of a set share their large layers, and their difference is found among the small ones.
//!
//! The layers are invisible: equal sets have one word, and `Interner::value` returns all elements
//! in order. That copies them once, so code that needs only a few elements uses this file.

use crate::values::types::Type;
use crate::values::word::Word;
use std::cmp::Ordering;

/// A smaller set has no layers, and no facts.
pub const LARGE: usize = 128;
/// A layer is more than this many times as large as the next one.
const RATIO: usize = 4;

/// What this file needs of the interner, whose methods have the same names.
pub trait Sets {
    fn cmp(&self, a: Word, b: Word) -> Ordering;
    fn set_len(&self, set: Word) -> usize;
    fn set_items(&self, set: Word) -> &[Word];
    fn layers<'a>(&'a self, set: &'a Word) -> &'a [Word];
}

/// What would take a pass over a large set to compute again.
#[derive(Clone, Default)]
pub struct SetFacts {
    /// The types that all its elements have.
    pub element_types: Vec<Type>,
    /// The bytes of its elements in a message.
    pub bytes: Option<usize>,
    /// An ORSet whose additions have this lowest layer, and its size.
    pub present: Option<(Word, usize)>,
}

/// Put new elements on some layers, which gives a set of `len`. Return the layers that stay as they
/// are, and the elements of the new top.
pub fn stacked<'l>(
    interner: &impl Sets,
    mut layers: &'l [Word],
    mut top: Vec<Word>,
    len: usize,
) -> (&'l [Word], Vec<Word>) {
    while let [below @ .., last] = layers
        && (len < LARGE || interner.set_len(*last) <= RATIO * top.len())
    {
        (layers, top) = (below, interleaved(interner, interner.set_items(*last), &top));
    }
    (layers, top)
}

/// Merge two disjoint ascending lists.
fn interleaved(interner: &impl Sets, a: &[Word], b: &[Word]) -> Vec<Word> {
    let (mut long, short) = if a.len() < b.len() { (b, a) } else { (a, b) };
    let mut all = Vec::with_capacity(a.len() + b.len());
    for &item in short {
        let (before, after) = long.split_at(place_of(interner, long, item));
        all.extend_from_slice(before);
        all.push(item);
        long = after;
    }
    all.extend_from_slice(long);
    all
}

/// Return how many of the ascending `items` are less than `item`. That is quick if they are few.
fn place_of(interner: &impl Sets, items: &[Word], item: Word) -> usize {
    let is_less = |&other: &Word| Sets::cmp(interner, other, item).is_lt();
    let mut end = 1;
    while items.get(end - 1).is_some_and(is_less) {
        end *= 2;
    }
    end / 2 + items[end / 2..items.len().min(end - 1)].partition_point(is_less)
}

/// Does a set have this element?
pub fn has(interner: &impl Sets, set: Word, element: Word) -> bool {
    interner.layers(&set).iter().any(|&layer| {
        interner
            .set_items(layer)
            .binary_search_by(|&item| Sets::cmp(interner, item, element))
            .is_ok()
    })
}

/// Return the elements of `set` that `other` lacks, in order.
pub fn difference(interner: &impl Sets, set: Word, other: Word) -> Vec<Word> {
    lacking(interner, interner.layers(&set), interner.layers(&other))
}

/// Like `difference`, for the layers of two sets.
pub fn lacking(interner: &impl Sets, layers: &[Word], others: &[Word]) -> Vec<Word> {
    let mut found = Vec::new();
    for &layer in layers.iter().rev().filter(|layer| !others.contains(layer)) {
        found = interleaved(interner, interner.set_items(layer), &found);
    }
    for &other in others.iter().filter(|other| !layers.contains(other)) {
        let mut known = interner.set_items(other);
        found.retain(|&item| {
            known = &known[place_of(interner, known, item)..];
            known
                .split_first()
                .filter(|first| *first.0 == item)
                .map(|first| known = first.1)
                .is_none()
        });
    }
    found
}
