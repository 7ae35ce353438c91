//! The methods of an ORSet, which is a pair of sets of `(element, tag)`: additions and removals.
//! `bloomish/lattices/lattice_methods.py` defines them.

use crate::values::interner::Interner;
use crate::values::lattice_increase::halves;
use crate::values::layered_sets::{LARGE, difference, has};
use crate::values::word::{Word, bool_word};

#[derive(Clone, Copy, Debug)]
pub enum OrSetMethod {
    Contains,
    Tags,
    Elements,
    Size,
}

impl OrSetMethod {
    /// Return the result. Only `Contains` and `Tags` read `element`.
    pub fn apply(self, interner: &mut Interner, or_set: Word, element: Word) -> Word {
        match self {
            OrSetMethod::Contains => bool_word(contains(interner, or_set, element)),
            OrSetMethod::Tags => {
                let adds = halves(interner, or_set).0;
                interner.set(tagged(interner, &adds, element).collect())
            }
            OrSetMethod::Elements => interner.sorted_set(&elements(interner, or_set)),
            OrSetMethod::Size => {
                let size = size(interner, or_set);
                interner.int(size as i64)
            }
        }
    }
}

/// Return the pairs of a set that begin with this element.
fn tagged<'a>(interner: &'a Interner, set: &'a Word, element: Word) -> impl Iterator<Item = Word> {
    interner.layers(set).iter().flat_map(move |&layer| {
        let pairs = interner.set_items(layer);
        let start =
            pairs.partition_point(|&pair| interner.cmp(halves(interner, pair).0, element).is_lt());
        pairs[start..].iter().copied().take_while(move |&pair| halves(interner, pair).0 == element)
    })
}

fn contains(interner: &Interner, or_set: Word, element: Word) -> bool {
    let (adds, removes) = halves(interner, or_set);
    tagged(interner, &adds, element).any(|pair| !has(interner, removes, pair))
}

fn elements(interner: &Interner, or_set: Word) -> Vec<Word> {
    let (adds, removes) = halves(interner, or_set);
    let mut found = difference(interner, adds, removes);
    found.iter_mut().for_each(|pair| *pair = halves(interner, *pair).0);
    found.dedup();
    found
}

/// Count the elements. If another version of a large ORSet was counted, look only at what differs.
fn size(interner: &mut Interner, or_set: Word) -> usize {
    let (adds, removes) = halves(interner, or_set);
    if interner.set_len(adds) < LARGE {
        return elements(interner, or_set).len();
    }
    let lowest = interner.layers(&adds)[0];
    let size = match interner.facts(lowest).present {
        None => elements(interner, or_set).len(),
        Some((earlier, size)) => {
            let (added, removed) = halves(interner, earlier);
            let sides = [(adds, added), (added, adds), (removes, removed), (removed, removes)];
            let pairs = sides.into_iter().flat_map(|(a, b)| difference(interner, a, b));
            let mut changed: Vec<Word> = pairs.map(|pair| halves(interner, pair).0).collect();
            changed.sort_unstable();
            changed.dedup();
            let count = |of| changed.iter().filter(|&&one| contains(interner, of, one)).count();
            size + count(or_set) - count(earlier)
        }
    };
    interner.facts(lowest).present = Some((or_set, size));
    size
}
