//! What a lattice value adds to an earlier one: see `bloomish/lattices/increase.py`.

use crate::values::interner::Interner;
use crate::values::lattice::value_at;
use crate::values::layered_sets::difference;
use crate::values::types::Lattice;
use crate::values::word::{NONE, Word};
use std::cmp::Ordering;

/// Return a part of `new` whose merge with `old` equals the merge of `new` with `old`.
pub fn increase(interner: &mut Interner, old: Word, new: Word, lattice: &Lattice) -> Word {
    match lattice {
        Lattice::Set(_) | Lattice::Antichain(..) => {
            let more = difference(interner, new, old);
            interner.sorted_set(&more)
        }
        Lattice::Map(_, inner) => {
            let key = |pair| interner.tuple_items(pair)[0];
            let (known, pairs) = (interner.tuple_items(old), interner.tuple_items(new));
            let mut changed = missing(known, pairs, |a, b| interner.cmp(key(a), key(b)));
            for pair in &mut changed {
                let (key, value) = halves(interner, *pair);
                if let Some(before) = value_at(interner, old, key) {
                    let more = increase(interner, before, value, inner);
                    *pair = interner.tuple(&[key, more]);
                }
            }
            interner.tuple(&changed)
        }
        Lattice::Pair(first, second) => {
            let (old, new) = (halves(interner, old), halves(interner, new));
            let one = increase(interner, old.0, new.0, first);
            let two = increase(interner, old.1, new.1, second);
            interner.tuple(&[one, two])
        }
        Lattice::Lex(_, inner) if old != NONE && new != NONE => {
            let ((before, known), (version, value)) =
                (halves(interner, old), halves(interner, new));
            if before != version {
                return new;
            }
            let more = increase(interner, known, value, inner);
            interner.tuple(&[version, more])
        }
        Lattice::Max(_)
        | Lattice::Min(_)
        | Lattice::Bool
        | Lattice::Lex(..)
        | Lattice::User(..) => new,
    }
}

pub fn halves(interner: &Interner, pair: Word) -> (Word, Word) {
    let items = interner.tuple_items(pair);
    (items[0], items[1])
}

/// Return the `items` that `known` lacks. Both lists ascend in this `order`.
fn missing(
    mut known: &[Word],
    items: &[Word],
    order: impl Fn(Word, Word) -> Ordering,
) -> Vec<Word> {
    let mut found = Vec::new();
    for &item in items {
        while known.first().is_some_and(|&next| next != item && order(next, item).is_lt()) {
            known = &known[1..];
        }
        match known.first() == Some(&item) {
            true => known = &known[1..],
            false => found.push(item),
        }
    }
    found
}
