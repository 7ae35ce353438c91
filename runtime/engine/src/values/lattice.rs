//! Lattices. [`conform`] brings a value to the form that its column holds. [`merge`] joins
//! two lattice values, and [`merge_all`] joins many.
//!
//! The eight structural lattices of `bloomish.lattices.builtin_lattice_types` are built in. A user's lattice is
//! merged by a call into Python ([`Callbacks`]).

use crate::values::interner::Interner;
use crate::values::layered_sets::{self, LARGE, difference};
use crate::values::scalar::{self, DECIMAL, Scalar};
use crate::values::types::{Lattice, Type};
use crate::values::word::{FALSE, INT, NONE, SHORT, TAG, TRUE, Value, Word};
use std::cmp::Ordering;
use std::collections::HashMap;

/// Calls into the user's Python code. An error text fails the tick.
pub trait Callbacks {
    fn merge(
        &mut self,
        interner: &mut Interner,
        lattice: usize,
        a: Word,
        b: Word,
    ) -> Result<Word, String>;
}

/// For callers that must not call into Python.
pub struct NoCallbacks;

impl Callbacks for NoCallbacks {
    fn merge(&mut self, _: &mut Interner, _: usize, _: Word, _: Word) -> Result<Word, String> {
        Err("a user's lattice".to_string())
    }
}

/// The value does not belong to the type.
#[derive(Debug)]
pub struct Misfit;

/// Does a value have the form of this type? This quick test never reads the items of the value, so
/// it may return false for a value that fits.
#[inline(always)]
pub fn fits_at_sight(interner: &Interner, word: Word, type_: &Type) -> bool {
    match type_ {
        Type::Any => true,
        Type::Int => word & TAG == INT,
        Type::Str => word & TAG == SHORT || matches!(interner.value(word), Value::Str(_)),
        Type::Bool => word == TRUE || word == FALSE,
        Type::Float => matches!(interner.value(word), Value::Float(_)),
        Type::Scalar(code) => scalar::is_small(word, *code),
        Type::Lattice(lattice) => {
            word & TAG == INT
                && matches!(**lattice, Lattice::Max(Type::Int) | Lattice::Min(Type::Int))
        }
        _ => false,
    }
}

/// Like `fits_at_sight`, but also checks the items of tuples and sets. This case is worth a
/// shortcut, because rules read the fields of the same records again and again.
fn fits_as_it_is(interner: &Interner, word: Word, type_: &Type) -> bool {
    let fits =
        |item, type_| fits_at_sight(interner, item, type_) || fits_as_it_is(interner, item, type_);
    if interner.set_len(word) >= LARGE {
        return false; // `conform` remembers the answer for each layer
    }
    match (type_, interner.value(word)) {
        (Type::Tuple(types), Value::Tuple(items)) => {
            types.len() == items.len()
                && items.iter().zip(types).all(|(&item, type_)| fits(item, type_))
        }
        (Type::List(inner), Value::Tuple(items)) => items.iter().all(|&item| fits(item, inner)),
        (Type::Lattice(lattice), value) => match (&**lattice, value) {
            (Lattice::Max(inner) | Lattice::Min(inner), _) => fits(word, inner),
            (Lattice::Set(inner), Value::Set(items)) => items.iter().all(|&item| fits(item, inner)),
            _ => false,
        },
        _ => false,
    }
}

/// Return the value in the form that a column of this type holds.
pub fn conform(
    interner: &mut Interner,
    calls: &mut dyn Callbacks,
    word: Word,
    type_: &Type,
) -> Result<Word, Misfit> {
    if fits_at_sight(interner, word, type_) || fits_as_it_is(interner, word, type_) {
        return Ok(word);
    }
    if let Type::Lattice(lattice) = type_ {
        return conform_lattice(interner, calls, word, lattice);
    }
    let fits = match (type_, interner.value(word)) {
        (Type::Int, Value::Int(_)) | (Type::Bytes, Value::Bytes(_)) => true,
        (Type::Float, Value::Int(int)) => return Ok(interner.float(int as f64)),
        (Type::Tuple(types), Value::Tuple(items)) if types.len() == items.len() => {
            let items = items.to_vec();
            let mut row = Vec::with_capacity(items.len());
            for (item, type_) in items.into_iter().zip(types) {
                row.push(conform(interner, calls, item, type_)?);
            }
            return Ok(interner.tuple(&row));
        }
        (Type::Scalar(code), Value::Scalar(_)) => interner.scalar(word).code == *code,
        (Type::Scalar(DECIMAL), Value::Int(int)) => {
            return Ok(interner.scalar_word(Scalar::new(DECIMAL, int.into())));
        }
        (Type::Choices(choices), _) => choices.contains(&word),
        (Type::Optional(_), Value::None) => true,
        (Type::Optional(inner), _) => return conform(interner, calls, word, inner),
        (Type::List(inner), Value::Tuple(items)) => {
            let mut items = items.to_vec();
            for item in &mut items {
                *item = conform(interner, calls, *item, inner)?;
            }
            return Ok(interner.tuple(&items));
        }
        (Type::List(_), Value::Set(items)) => {
            let items = items.to_vec();
            let sorted = interner.tuple(&items);
            return conform(interner, calls, sorted, type_);
        }
        _ => false,
    };
    if fits { Ok(word) } else { Err(Misfit) }
}

fn elements(interner: &Interner, word: Word) -> Result<Vec<Word>, Misfit> {
    match interner.value(word) {
        Value::Tuple(items) | Value::Set(items) => Ok(items.to_vec()),
        _ => Err(Misfit),
    }
}

fn two(interner: &Interner, word: Word) -> Result<Two, Misfit> {
    match interner.value(word) {
        Value::Tuple([first, second]) => Ok((*first, *second)),
        _ => Err(Misfit),
    }
}

fn conform_lattice(
    interner: &mut Interner,
    calls: &mut dyn Callbacks,
    word: Word,
    lattice: &Lattice,
) -> Result<Word, Misfit> {
    match lattice {
        Lattice::Max(inner) | Lattice::Min(inner) => match word {
            NONE => Ok(NONE),
            _ => conform(interner, calls, word, inner),
        },
        Lattice::Bool => match word {
            TRUE | FALSE => Ok(word),
            _ => Err(Misfit),
        },
        Lattice::Set(inner) => conform_set(interner, calls, word, inner),
        Lattice::Map(key, value) => {
            let mut pairs = Vec::new();
            for pair in elements(interner, word)? {
                let (k, v) = two(interner, pair)?;
                pairs.push((
                    conform(interner, calls, k, key)?,
                    conform_lattice(interner, calls, v, value)?,
                ));
            }
            normal_map(interner, calls, pairs, value).map_err(|_| Misfit)
        }
        Lattice::Pair(first, second) => {
            let (a, b) = two(interner, word)?;
            let a = conform_lattice(interner, calls, a, first)?;
            let b = conform_lattice(interner, calls, b, second)?;
            Ok(interner.tuple(&[a, b]))
        }
        Lattice::Lex(chain, inner) => {
            if word == NONE {
                return Ok(NONE);
            }
            let (a, b) = two(interner, word)?;
            let a = conform_lattice(interner, calls, a, chain)?;
            let b = conform_lattice(interner, calls, b, inner)?;
            if a == NONE && b == bottom(interner, inner) {
                return Ok(NONE);
            }
            Ok(interner.tuple(&[a, b]))
        }
        Lattice::Antichain(version, inner) => {
            let mut pairs = Vec::new();
            for pair in elements(interner, word)? {
                let (v, value) = two(interner, pair)?;
                let v = conform_lattice(interner, calls, v, version)?;
                pairs.push((v, conform(interner, calls, value, inner)?));
            }
            normal_antichain(interner, calls, pairs, version).map_err(|_| Misfit)
        }
        Lattice::User(_, _, carrier) => conform(interner, calls, word, carrier),
    }
}

fn conform_set(
    interner: &mut Interner,
    calls: &mut dyn Callbacks,
    word: Word,
    element: &Type,
) -> Result<Word, Misfit> {
    let is_large = interner.set_len(word) >= LARGE;
    if is_large && interner.facts(word).element_types.contains(element) {
        return Ok(word);
    }
    let fits = |&item: &Word| fits_at_sight(interner, item, element);
    let conformed = if let layers @ [_, _, ..] = interner.layers(&word) {
        let layers = layers.to_vec();
        let each = layers.iter().map(|&layer| conform_set(interner, calls, layer, element));
        let each = each.collect::<Result<Vec<_>, _>>()?;
        return Ok(if each == layers { word } else { union_of_all(interner, &each) });
    } else if matches!(interner.value(word), Value::Set(items) if items.iter().all(fits)) {
        word
    } else {
        let mut items = elements(interner, word)?;
        for item in &mut items {
            *item = conform(interner, calls, *item, element)?;
        }
        if items.is_empty() || items != interner.set_items(word) {
            interner.set(items)
        } else {
            word
        }
    };
    if is_large && conformed == word {
        interner.facts(word).element_types.push(element.clone());
    }
    Ok(conformed)
}

pub fn bottom(interner: &mut Interner, lattice: &Lattice) -> Word {
    match lattice {
        Lattice::Max(_) | Lattice::Min(_) | Lattice::Lex(..) => NONE,
        Lattice::Bool => FALSE,
        Lattice::Set(_) | Lattice::Antichain(..) => interner.sorted_set(&[]),
        Lattice::Map(..) => interner.tuple(&[]),
        Lattice::Pair(first, second) => {
            let pair = [bottom(interner, first), bottom(interner, second)];
            interner.tuple(&pair)
        }
        Lattice::User(_, bottom, _) => *bottom,
    }
}

/// Return the least upper bound of two values.
pub fn merge(
    interner: &mut Interner,
    calls: &mut dyn Callbacks,
    a: Word,
    b: Word,
    lattice: &Lattice,
) -> Result<Word, String> {
    if a == b && !matches!(lattice, Lattice::User(..)) {
        return Ok(a);
    }
    match lattice {
        Lattice::Max(_) => Ok(if interner.cmp(b, a) == Ordering::Greater { b } else { a }),
        Lattice::Min(_) if a == NONE => Ok(b),
        Lattice::Min(_) if b == NONE => Ok(a),
        Lattice::Min(_) => Ok(if interner.cmp(b, a) == Ordering::Less { b } else { a }),
        Lattice::Bool => Ok(if a == TRUE { a } else { b }),
        Lattice::Set(_) => Ok(union(interner, a, b)),
        Lattice::Map(_, value) => {
            if interner.tuple_items(a).is_empty() {
                return Ok(b);
            }
            if interner.tuple_items(b).is_empty() {
                return Ok(a);
            }
            merge_maps(interner, calls, a, b, value)
        }
        Lattice::Pair(first, second) => {
            let ((a1, a2), (b1, b2)) = both(interner, a, b)?;
            let one = merge(interner, calls, a1, b1, first)?;
            let two = merge(interner, calls, a2, b2, second)?;
            Ok(interner.tuple(&[one, two]))
        }
        Lattice::Lex(chain, inner) => {
            if a == NONE {
                return Ok(b);
            }
            if b == NONE {
                return Ok(a);
            }
            let ((a1, a2), (b1, b2)) = both(interner, a, b)?;
            if a1 == b1 {
                let value = merge(interner, calls, a2, b2, inner)?;
                return Ok(interner.tuple(&[a1, value]));
            }
            let greater = merge(interner, calls, a1, b1, chain)?;
            Ok(if greater == b1 { b } else { a })
        }
        Lattice::Antichain(version, _) => {
            let joined = union(interner, a, b);
            let pairs = split_pairs(interner, interner.set_items(joined))?;
            normal_antichain(interner, calls, pairs, version)
        }
        Lattice::User(number, _, _) => calls.merge(interner, *number, a, b),
    }
}

/// Return the least upper bound of one or more values.
///
/// To merge them one by one would copy the growing result for each value. This builds it once.
pub fn merge_all(
    interner: &mut Interner,
    calls: &mut dyn Callbacks,
    values: &[Word],
    lattice: &Lattice,
) -> Result<Word, String> {
    match (values, lattice) {
        (&[only], _) => Ok(only),
        (&[a, b], _) => merge(interner, calls, a, b, lattice),
        (_, Lattice::Set(_)) => Ok(union_of_all(interner, values)),
        (_, Lattice::Map(_, value)) => {
            let pairs = split_pairs(interner, &items_of_all(interner, values))?;
            normal_map(interner, calls, pairs, value)
        }
        (_, Lattice::Antichain(version, _)) => {
            let pairs = split_pairs(interner, &items_of_all(interner, values))?;
            normal_antichain(interner, calls, pairs, version)
        }
        (_, Lattice::Pair(first, second)) => {
            let (ones, twos): (Vec<_>, Vec<_>) = split_pairs(interner, values)?.into_iter().unzip();
            let one = merge_all(interner, calls, &ones, first)?;
            let two = merge_all(interner, calls, &twos, second)?;
            Ok(interner.tuple(&[one, two]))
        }
        (_, Lattice::Lex(chain, inner)) => {
            let present: Vec<Word> = values.iter().copied().filter(|&one| one != NONE).collect();
            if present.is_empty() {
                return Ok(NONE);
            }
            let pairs = split_pairs(interner, &present)?;
            let versions: Vec<Word> = pairs.iter().map(|pair| pair.0).collect();
            let top = merge_all(interner, calls, &versions, chain)?;
            let newest: Vec<Word> = pairs.iter().filter(|p| p.0 == top).map(|p| p.1).collect();
            let value = merge_all(interner, calls, &newest, inner)?;
            Ok(interner.tuple(&[top, value]))
        }
        // A user's lattice merges only two values. In halves, each takes part in log n merges.
        (_, Lattice::Max(_) | Lattice::Min(_) | Lattice::Bool | Lattice::User(..)) => {
            let (low, high) = values.split_at(values.len() / 2);
            let a = merge_all(interner, calls, low, lattice)?;
            let b = merge_all(interner, calls, high, lattice)?;
            merge(interner, calls, a, b, lattice)
        }
    }
}

/// Return the items of sets or maps. A value that is given several times is read once.
fn items_of_all(interner: &Interner, values: &[Word]) -> Vec<Word> {
    let mut distinct = values.to_vec();
    distinct.sort_unstable();
    distinct.dedup();
    distinct.iter().flat_map(|&value| elements(interner, value).unwrap_or_default()).collect()
}

type Two = (Word, Word);

fn split_pairs(interner: &Interner, pairs: &[Word]) -> Result<Vec<Two>, String> {
    pairs.iter().map(|&pair| two(interner, pair).map_err(|_| "not a pair".to_string())).collect()
}

fn both(interner: &Interner, a: Word, b: Word) -> Result<(Two, Two), String> {
    let pair = |word| two(interner, word).map_err(|_| "not a pair".to_string());
    Ok((pair(a)?, pair(b)?))
}

/// Return the union of two sets. The elements of the smaller set are looked up in the larger one.
pub fn union(interner: &mut Interner, a: Word, b: Word) -> Word {
    let (large, small) = if interner.set_len(a) < interner.set_len(b) { (b, a) } else { (a, b) };
    interner.grown_set(large, difference(interner, small, large))
}

/// Return the union of one or more sets.
fn union_of_all(interner: &mut Interner, sets: &[Word]) -> Word {
    let largest = *sets.iter().max_by_key(|&&set| interner.set_len(set)).expect("there is a set");
    if interner.set_len(largest) < LARGE {
        return interner.set(items_of_all(interner, sets));
    }
    let mut distinct = sets.to_vec();
    distinct.sort_unstable();
    distinct.dedup();
    let mut more: Vec<Word> =
        distinct.iter().flat_map(|&set| difference(interner, set, largest)).collect();
    more.sort_unstable_by(|&a, &b| interner.cmp(a, b));
    more.dedup();
    interner.grown_set(largest, more)
}

/// Merge two maps that are sorted by key, in one pass.
fn merge_maps(
    interner: &mut Interner,
    calls: &mut dyn Callbacks,
    a: Word,
    b: Word,
    value: &Lattice,
) -> Result<Word, String> {
    let left = interner.tuple_items(a).to_vec();
    let right = interner.tuple_items(b).to_vec();
    if let [pair] = right[..] {
        return put_pair(interner, calls, left, pair, value);
    }
    let mut joined = Vec::with_capacity(left.len() + right.len());
    let (mut i, mut j) = (0, 0);
    while i < left.len() && j < right.len() {
        let ((k1, v1), (k2, v2)) = both(interner, left[i], right[j])?;
        match interner.cmp(k1, k2) {
            Ordering::Less => {
                joined.push(left[i]);
                i += 1;
            }
            Ordering::Greater => {
                joined.push(right[j]);
                j += 1;
            }
            Ordering::Equal => {
                let merged = merge(interner, calls, v1, v2, value)?;
                joined.push(interner.tuple(&[k1, merged]));
                (i, j) = (i + 1, j + 1);
            }
        }
    }
    joined.extend_from_slice(&left[i..]);
    joined.extend_from_slice(&right[j..]);
    Ok(interner.tuple(&joined))
}

/// Return where a map has a key, or else where the key belongs.
fn place_of(interner: &Interner, pairs: &[Word], key: Word) -> Result<usize, usize> {
    pairs.binary_search_by(|&pair| interner.cmp(interner.tuple_items(pair)[0], key))
}

/// Return the value that a map has for a key.
pub fn value_at(interner: &Interner, map: Word, key: Word) -> Option<Word> {
    let pairs = interner.tuple_items(map);
    place_of(interner, pairs, key).ok().map(|place| interner.tuple_items(pairs[place])[1])
}

/// Does a set have this element, or a map this key?
pub fn contains(interner: &Interner, whole: Word, part: Word) -> bool {
    match interner.set_len(whole) {
        0 => value_at(interner, whole, part).is_some(),
        _ => layered_sets::has(interner, whole, part),
    }
}

/// Add one pair to a map.
fn put_pair(
    interner: &mut Interner,
    calls: &mut dyn Callbacks,
    mut pairs: Vec<Word>,
    pair: Word,
    value: &Lattice,
) -> Result<Word, String> {
    let key = interner.tuple_items(pair)[0];
    match place_of(interner, &pairs, key) {
        Ok(place) => {
            let ((_, old), (_, new)) = both(interner, pairs[place], pair)?;
            let merged = merge(interner, calls, old, new, value)?;
            pairs[place] = interner.tuple(&[key, merged]);
        }
        Err(place) => pairs.insert(place, pair),
    }
    Ok(interner.tuple(&pairs))
}

/// Return a map in normal form: sorted by key, equal keys merged, and without bottoms.
fn normal_map(
    interner: &mut Interner,
    calls: &mut dyn Callbacks,
    mut pairs: Vec<(Word, Word)>,
    value: &Lattice,
) -> Result<Word, String> {
    pairs.sort_by(|a, b| interner.cmp(a.0, b.0));
    let none = bottom(interner, value);
    let (mut items, mut values) = (Vec::with_capacity(pairs.len()), Vec::new());
    for same_key in pairs.chunk_by(|a, b| a.0 == b.0) {
        values.clear();
        values.extend(same_key.iter().map(|pair| pair.1));
        let merged = merge_all(interner, calls, &values, value)?;
        if merged != none {
            items.push(interner.tuple(&[same_key[0].0, merged]));
        }
    }
    Ok(interner.tuple(&items))
}

/// Return an antichain in normal form: without pairs whose version is below another one.
fn normal_antichain(
    interner: &mut Interner,
    calls: &mut dyn Callbacks,
    mut pairs: Vec<Two>,
    lattice: &Lattice,
) -> Result<Word, String> {
    pairs.sort_by(|a, b| interner.cmp(a.0, b.0));
    // Neighbours are compared first. That leaves only one version of a chain.
    let mut rivals: Vec<&[Two]> = Vec::new();
    'next: for same_version in pairs.chunk_by(|a, b| a.0 == b.0) {
        while let Some(last) = rivals.last() {
            if is_at_most(interner, calls, same_version[0].0, last[0].0, lattice)? {
                continue 'next;
            }
            if !is_at_most(interner, calls, last[0].0, same_version[0].0, lattice)? {
                break;
            }
            rivals.pop();
        }
        rivals.push(same_version);
    }
    // A greater version has all keys of a smaller one. So only those with its rarest key can win.
    let versions: Vec<Word> = rivals.iter().map(|pairs| pairs[0].0).collect();
    let mut holders: HashMap<Word, Vec<Word>> = HashMap::new();
    for &version in &versions {
        for key in keys_of(interner, version, lattice) {
            holders.entry(key).or_default().push(version);
        }
    }
    let mut kept = Vec::new();
    'rivals: for (&version, pairs) in versions.iter().zip(rivals) {
        let keys = keys_of(interner, version, lattice);
        let rarest = keys.iter().map(|key| &holders[key]).min_by_key(|others| others.len());
        for &other in rarest.unwrap_or(&versions) {
            if other != version && is_at_most(interner, calls, version, other, lattice)? {
                continue 'rivals;
            }
        }
        kept.extend(pairs.iter().map(|pair| interner.tuple(&[version, pair.1])));
    }
    Ok(interner.set(kept))
}

/// Return the elements of the sets and the keys of the maps that a value consists of.
fn keys_of(interner: &Interner, word: Word, lattice: &Lattice) -> Vec<Word> {
    match (lattice, interner.value(word)) {
        (Lattice::Set(_), Value::Set(items)) => items.to_vec(),
        (Lattice::Map(..), Value::Tuple(pairs)) => {
            pairs.iter().map(|&pair| interner.tuple_items(pair)[0]).collect()
        }
        (Lattice::Pair(first, second), Value::Tuple(&[a, b])) => {
            [keys_of(interner, a, first), keys_of(interner, b, second)].concat()
        }
        _ => Vec::new(),
    }
}

/// Is `a <= b` in the order of the lattice? For sets, maps and pairs, this creates no value.
fn is_at_most(
    interner: &mut Interner,
    calls: &mut dyn Callbacks,
    a: Word,
    b: Word,
    lattice: &Lattice,
) -> Result<bool, String> {
    match lattice {
        Lattice::Set(_) => {
            Ok(interner.set_items(a).iter().all(|&item| contains(interner, b, item)))
        }
        Lattice::Map(_, inner) => {
            for place in 0..interner.tuple_items(a).len() {
                let pair = interner.tuple_items(interner.tuple_items(a)[place]);
                let (value, other) = (pair[1], value_at(interner, b, pair[0]));
                match other {
                    Some(other) if is_at_most(interner, calls, value, other, inner)? => {}
                    _ => return Ok(false),
                }
            }
            Ok(true)
        }
        Lattice::Pair(first, second) => {
            let ((a1, a2), (b1, b2)) = both(interner, a, b)?;
            Ok(is_at_most(interner, calls, a1, b1, first)?
                && is_at_most(interner, calls, a2, b2, second)?)
        }
        _ => Ok(merge(interner, calls, a, b, lattice)? == b),
    }
}

/// Return what `size()` gives: the number of elements, pairs or items.
pub fn length(interner: &Interner, word: Word) -> Option<usize> {
    if let elements @ 1.. = interner.set_len(word) {
        return Some(elements);
    }
    match interner.value(word) {
        Value::Tuple(items) | Value::Set(items) => Some(items.len()),
        Value::Str(text) => Some(text.read(&mut [0; 9]).chars().count()),
        Value::Bytes(bytes) => Some(bytes.len()),
        _ => None,
    }
}
