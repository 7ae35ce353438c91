//! Native versions of `edited_rows` and of the functions in `programs/log/packing.py`. The Python
//! versions define the results.

use crate::execution::log_rounds::{LARGEST, size_of};
use crate::values::interner::Interner;
use crate::values::types::Type;
use crate::values::wire::Reader;
use crate::values::word::{TRUE, Value, Word, bool_word, handle_of};

const MARK: &[u8] = b"\0set";
const PAGE: usize = 4 * LARGEST;

pub fn as_log_receives(interner: &mut Interner, word: Word) -> Word {
    match map_items(interner, word, |_, _| false, as_log_receives) {
        Some(items) => interner.tuple(&items),
        None => word,
    }
}

pub fn with_set_marks(interner: &mut Interner, word: Word) -> Word {
    let Some(items) = map_items(interner, word, is_marked, with_set_marks) else {
        return word;
    };
    let is_set = matches!(interner.value(word), Value::Set(_));
    if !is_set && !is_marked(interner, &items) {
        return interner.tuple(&items);
    }
    let mark = [interner.bytes(MARK), bool_word(is_set)];
    interner.tuple(&[&mark[..], &items].concat())
}

pub fn without_set_marks(interner: &mut Interner, word: Word) -> Word {
    let Value::Tuple(items) = interner.value(word) else {
        return word;
    };
    let (has_mark, is_set) = (is_marked(interner, items), items.get(1) == Some(&TRUE));
    match map_items(interner, word, is_marked, without_set_marks) {
        Some(items) if !has_mark => interner.tuple(&items),
        Some(mut items) if is_set => interner.set(items.split_off(2)),
        Some(items) => interner.tuple(items.get(2..).unwrap_or_default()),
        None => word,
    }
}

pub fn end_of_vote_page(interner: &mut Interner, votes: Word) -> Word {
    let mut size = 0;
    let late = interner.tuple_items(votes).iter().enumerate().find(|&(place, &pair)| {
        size += size_of(interner, pair);
        place > 1 && size > PAGE
    });
    let slot = late.and_then(|(_, &pair)| interner.tuple_items(pair).first().copied());
    slot.unwrap_or_else(|| interner.int(0))
}

/// Decode bytes as MessagePack. Return `None` if they hold anything that only Python can decode.
pub fn decode_msgpack(interner: &mut Interner, packed: Word) -> Option<Word> {
    let Value::Bytes(bytes) = interner.value(packed) else {
        return None;
    };
    let bytes = bytes.to_vec();
    let mut reader = Reader::new(&bytes);
    reader.value(interner, &Type::Any).ok().filter(|_| reader.at_end())
}

type SpecialValue = fn(&Interner, &[Word]) -> bool;

fn is_marked(interner: &Interner, items: &[Word]) -> bool {
    items.first().is_some_and(|&first| matches!(interner.value(first), Value::Bytes(MARK)))
}

/// Apply `change` to each item of a tuple or a set, and return the results.
///
/// `None` means that the caller can keep the value: it has no items, or no item has changed.  A set
/// and a `special` tuple always return their items, because the caller builds these anew.
fn map_items(
    interner: &mut Interner,
    word: Word,
    special: SpecialValue,
    change: impl Fn(&mut Interner, Word) -> Word,
) -> Option<Vec<Word>> {
    if interner.is_flat_tuple(word) {
        return None;
    }
    let (mut changed, count) = match interner.value(word) {
        Value::Tuple(items) if !special(interner, items) => (None, items.len()),
        Value::Tuple(items) | Value::Set(items) => (Some(items.to_vec()), items.len()),
        _ => return None,
    };
    for place in 0..count {
        let old = changed.as_deref().unwrap_or(interner.tuple_items(word))[place];
        let new = if handle_of(old).is_some() { change(interner, old) } else { old };
        if new != old {
            changed.get_or_insert_with(|| interner.tuple_items(word).to_vec())[place] = new;
        }
    }
    changed
}
