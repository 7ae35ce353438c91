//! Types and lattices, with two operations: [`conform`] brings a value to the form that its column
//! holds, and [`merge`] joins two lattice values.
//!
//! The eight structural lattices of `bloomish.lattices.builtin_lattice_types` are built in. A user's lattice is
//! merged by a call into Python ([`Callbacks`]).

use crate::values::interner::Interner;
use crate::values::scalar::{self, Scalar, DECIMAL};
use crate::values::word::{Value, Word, FALSE, INT, NONE, SHORT, TAG, TRUE};
use std::cmp::Ordering;

#[derive(Clone, Debug, PartialEq)]
#[repr(u8)] // a plain tag is quicker to test
pub enum Type {
    Int,
    Float,
    Str,
    Bytes,
    Bool,
    Any,
    Tuple(Vec<Type>),
    Lattice(Box<Lattice>),
    /// The scalars with this code.
    Scalar(u8),
    /// Only these values: an Enum or a Literal.
    Choices(Vec<Word>),
    Optional(Box<Type>),
    /// A tuple of any length.
    List(Box<Type>),
}

#[derive(Clone, Debug, PartialEq)]
pub enum Lattice {
    Max(Type),
    Min(Type),
    Bool,
    Set(Type),
    Map(Type, Lattice2),
    Pair(Lattice2, Lattice2),
    Lex(Lattice2, Lattice2),
    Antichain(Lattice2, Type),
    /// The lattice's number in the program, its bottom, and its carrier.
    User(usize, Word, Type),
}

pub type Lattice2 = Box<Lattice>;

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
        (Type::Lattice(lattice), _) => return conform_lattice(interner, calls, word, lattice),
        _ => false,
    };
    if fits {
        Ok(word)
    } else {
        Err(Misfit)
    }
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
        Lattice::Set(inner) => {
            let fits = |&item: &Word| fits_at_sight(interner, item, inner);
            if matches!(interner.value(word), Value::Set(items) if items.iter().all(fits)) {
                return Ok(word);
            }
            let mut items = elements(interner, word)?;
            for item in &mut items {
                *item = conform(interner, calls, *item, inner)?;
            }
            Ok(interner.set(items))
        }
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
                let value = conform(interner, calls, value, inner)?;
                pairs.push((v, interner.tuple(&[v, value])));
            }
            normal_antichain(interner, calls, pairs, version).map_err(|_| Misfit)
        }
        Lattice::User(_, _, carrier) => conform(interner, calls, word, carrier),
    }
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
            let mut pairs = Vec::new();
            for pair in interner.set_items(joined).to_vec() {
                let (v, _) = two(interner, pair).map_err(|_| "not a version and a value")?;
                pairs.push((v, pair));
            }
            normal_antichain(interner, calls, pairs, version)
        }
        Lattice::User(number, _, _) => calls.merge(interner, *number, a, b),
    }
}

type Two = (Word, Word);

fn both(interner: &Interner, a: Word, b: Word) -> Result<(Two, Two), String> {
    let pair = |word| two(interner, word).map_err(|_| "not a pair".to_string());
    Ok((pair(a)?, pair(b)?))
}

/// Return the union of two sets. The elements of the smaller set are looked up in the larger one.
pub fn union(interner: &mut Interner, a: Word, b: Word) -> Word {
    let (large, small) = match interner.set_items(a).len() < interner.set_items(b).len() {
        true => (b, a),
        false => (a, b),
    };
    let (items, others) = (interner.set_items(large), interner.set_items(small));
    let (mut more, mut places) = (Vec::new(), Vec::new());
    let mut from = 0;
    for &other in others {
        match items[from..].binary_search_by(|&item| interner.cmp(item, other)) {
            Ok(place) => from += place,
            Err(place) => {
                from += place;
                more.push(other);
                places.push(from);
            }
        }
    }
    if more.is_empty() {
        return large;
    }
    interner.intern_union(large, &more, &places)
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
    match interner.value(whole) {
        Value::Set(items) => items.binary_search_by(|&item| interner.cmp(item, part)).is_ok(),
        _ => value_at(interner, whole, part).is_some(),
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
    let mut merged: Vec<(Word, Word)> = Vec::with_capacity(pairs.len());
    for (k, v) in pairs {
        match merged.last_mut() {
            Some(last) if last.0 == k => last.1 = merge(interner, calls, last.1, v, value)?,
            _ => merged.push((k, v)),
        }
    }
    let mut items = Vec::with_capacity(merged.len());
    for (k, v) in merged {
        if v != none {
            items.push(interner.tuple(&[k, v]));
        }
    }
    Ok(interner.tuple(&items))
}

/// Return an antichain in normal form: without pairs whose version is below another one.
fn normal_antichain(
    interner: &mut Interner,
    calls: &mut dyn Callbacks,
    pairs: Vec<(Word, Word)>,
    version: &Lattice,
) -> Result<Word, String> {
    let mut kept = Vec::new();
    for &(v, pair) in &pairs {
        let mut overtaken = false;
        for &(other, _) in &pairs {
            if other != v && merge(interner, calls, v, other, version)? == other {
                overtaken = true;
                break;
            }
        }
        if !overtaken {
            kept.push(pair);
        }
    }
    Ok(interner.set(kept))
}

/// Return what `size()` gives: the number of elements, pairs or items.
pub fn length(interner: &Interner, word: Word) -> Option<usize> {
    match interner.value(word) {
        Value::Tuple(items) | Value::Set(items) => Some(items.len()),
        Value::Str(text) => Some(text.read(&mut [0; 9]).chars().count()),
        Value::Bytes(bytes) => Some(bytes.len()),
        _ => None,
    }
}
