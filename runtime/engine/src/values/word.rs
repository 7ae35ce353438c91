//! Values as 64-bit words. The last three bits say what kind of value it is.
//!
//! Small ints, most floats, `None`, bools, short strings and most scalars fit into the word. For
//! everything else, the word is a handle of the interner. Each value has exactly one word, so two
//! values are equal if their words are.

use std::borrow::Borrow;
use std::cmp::Ordering;

pub type Word = u64;

pub const TAG: u64 = 7;
pub const INT: u64 = 0;
pub const OBJ: u64 = 1;
pub const FLOAT: u64 = 2;
const CONST: u64 = 3;
pub const SHORT: u64 = 4;
pub const SCALAR: u64 = 5;

/// The word of a scalar holds, from the lowest bits up: the tag, three bits for the type code, and
/// the number.
pub const SHIFT: u32 = 6;
pub const HEAD: u64 = (1 << SHIFT) - 1;

pub const NONE: Word = CONST;
pub const FALSE: Word = CONST | 8;
pub const TRUE: Word = CONST | 16;
const INT_LIMIT: i64 = 1 << 60;

pub fn bool_word(value: bool) -> Word {
    if value { TRUE } else { FALSE }
}

/// Return a small int as a word. Larger ones are interned.
pub fn small_int(value: i64) -> Option<Word> {
    (-INT_LIMIT..INT_LIMIT).contains(&value).then_some((value << 3) as u64)
}

/// Return a float as a word if its last three bits are zero. Others are interned.
pub fn small_float(value: f64) -> Option<Word> {
    let bits = value.to_bits();
    (bits & TAG == 0).then_some(bits | FLOAT)
}

/// The 64 characters that occur in names such as `replica-0`. Each one is encoded in six bits.
const NAMES: &[u8; 64] = b"-0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ_abcdefghijklmnopqrstuvwxyz";

/// For each byte: its place in `NAMES`, or 64 if it is not there.
const PLACES: [u8; 256] = {
    let mut places = [64; 256];
    let mut at = 0;
    while at < NAMES.len() {
        places[NAMES[at] as usize] = at as u8;
        at += 1;
    }
    places
};

/// Return a short string as a word. A word holds any seven bytes, or eight ASCII characters, or
/// nine characters of `NAMES`.
///
/// The first character is in the highest bits, so that most words are in the order of their strings.
#[inline(always)]
pub fn short_str(bytes: &[u8]) -> Option<Word> {
    let packed = match bytes.len() {
        0 => 0,
        // The parts overlap, so that no length needs a loop.
        length @ 1..=3 => {
            let part = |at: usize| u64::from(bytes[at]) << (48 - 8 * at);
            part(0) | part(length / 2) | part(length - 1)
        }
        length @ 4..=7 => {
            let part = |four: &[u8; 4]| u64::from(u32::from_be_bytes(*four));
            part(bytes.first_chunk()?) << 24 | part(bytes.last_chunk()?) << (8 * (7 - length))
        }
        8 => pack_ascii(u64::from_be_bytes(*bytes.first_chunk()?))?,
        9 => {
            let places = || bytes.iter().map(|&byte| u64::from(PLACES[usize::from(byte)]));
            if places().fold(0, |all, place| all | place) >= 64 {
                return None;
            }
            places().fold(0, |word, place| word << 6 | place)
        }
        _ => return None,
    };
    Some(packed << 8 | (bytes.len() as u64) << 3 | SHORT)
}

/// For each step of `pack_ascii`: the fields that move, and by how many bits.
const GAPS: [(u64, u32); 3] =
    [(0x7F00_7F00_7F00_7F00, 1), (0x3FFF_0000_3FFF_0000, 2), (0x0FFF_FFFF_0000_0000, 4)];

/// Pack eight ASCII bytes into 56 bits. Return `None` if some byte is not ASCII.
#[inline(always)]
fn pack_ascii(bytes: u64) -> Option<u64> {
    let close = |word: u64, &(moved, by): &(u64, u32)| word & !moved | (word & moved) >> by;
    (bytes & 0x8080_8080_8080_8080 == 0).then(|| GAPS.iter().fold(bytes, close))
}

/// Undo `pack_ascii`.
#[inline(always)]
fn unpack_ascii(packed: u64) -> u64 {
    let open = |word: u64, &(moved, by): &(u64, u32)| word & !(moved >> by) | word << by & moved;
    GAPS.iter().rfold(packed, open)
}

pub fn handle_word(handle: u32) -> Word {
    u64::from(handle) << 3 | OBJ
}

pub fn is_small_int(word: Word) -> bool {
    word & TAG == INT
}

pub fn handle_of(word: Word) -> Option<u32> {
    (word & TAG == OBJ).then_some((word >> 3) as u32)
}

/// The value of a word.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Value<'a> {
    None,
    Bool(bool),
    Int(i64),
    Float(f64),
    Str(Text<'a>),
    Bytes(&'a [u8]),
    Tuple(&'a [Word]),
    Set(&'a [Word]),
    /// A scalar, which `Interner::scalar` reads. Holding its 128-bit number here would make every
    /// `Value` larger.
    Scalar(Word),
}

/// A string, inside the word or in the interner.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Text<'a> {
    Short(Word),
    Long(&'a str),
}

impl Text<'_> {
    /// Return the string. A short one is written into `room`.
    pub fn read<'t>(&'t self, room: &'t mut [u8; 9]) -> &'t str {
        std::str::from_utf8(self.bytes(room)).unwrap_or("")
    }

    /// Return the number of bytes.
    #[inline(always)]
    pub fn len(&self) -> usize {
        match self {
            Text::Short(word) => (word >> 3 & 31) as usize,
            Text::Long(text) => text.len(),
        }
    }

    /// Return the bytes of the string. Those of a short one are written into `room`.
    #[inline(always)]
    pub fn bytes<'t>(&'t self, room: &'t mut [u8; 9]) -> &'t [u8] {
        let word = match self {
            Text::Short(word) => word,
            Text::Long(text) => return text.as_bytes(),
        };
        let letter = |at: usize| NAMES[(word >> (56 - 6 * at)) as usize & 63];
        let first = match self.len() {
            0..=7 => *word,
            8 => unpack_ascii(word >> 8),
            _ => (0..8).fold(0, |first, at| first << 8 | u64::from(letter(at))),
        };
        room[..8].copy_from_slice(&first.to_be_bytes());
        room[8] = letter(8);
        &room[..self.len()]
    }
}

/// Are both words scalars of one type? They are then in the order of their values.
#[inline(always)]
pub fn are_same_scalar_type(a: Word, b: Word) -> bool {
    a & TAG == SCALAR && (a ^ b) & HEAD == 0
}

/// Compare two small ints, short strings or scalars by their words alone. Return `None` if the
/// words do not determine the order.
#[inline(always)]
pub fn cmp_at_sight(a: Word, b: Word) -> Option<Ordering> {
    if is_small_int(a | b) {
        return Some((a as i64).cmp(&(b as i64)));
    }
    let length = |word: Word| (word >> 3 & 31).max(7);
    if ((a ^ SHORT) | (b ^ SHORT)) & TAG == 0 {
        return (length(a) == length(b)).then(|| a.cmp(&b));
    }
    are_same_scalar_type(a, b).then(|| (a as i64).cmp(&(b as i64)))
}

/// Compare short rows. Calling memcmp would take longer than the comparison.
#[inline(always)]
pub fn same_words(a: &[Word], b: &[Word]) -> bool {
    for (x, y) in a.iter().zip(b) {
        if x != y {
            return false;
        }
    }
    a.len() == b.len()
}

/// Mix the bits of a word well enough for tables whose size is a power of two.
#[inline(always)]
pub fn mix(word: u64) -> u64 {
    let wide = u128::from(word ^ 0x9E37_79B9_7F4A_7C15) * 0xD6E8_FEB8_6659_FD93_u128;
    (wide as u64) ^ ((wide >> 64) as u64)
}

/// Hash a row or a key. The multiplications are independent, so the processor runs them in
/// parallel.
#[inline(always)]
pub fn hash_words(words: impl IntoIterator<Item = impl Borrow<Word>>) -> u64 {
    let add = |hash: u64, word: Word| hash.rotate_left(23).wrapping_add(mix(word));
    words.into_iter().map(|word| *word.borrow()).fold(0, add)
}

/// Hashes rows of words in the same way as relations do.
#[derive(Clone, Default)]
pub struct Mixer;

pub struct MixerState(u64);

impl std::hash::BuildHasher for Mixer {
    type Hasher = MixerState;

    fn build_hasher(&self) -> MixerState {
        MixerState(0)
    }
}

impl std::hash::Hasher for MixerState {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        // Rust hands over a whole row at once, as bytes.
        for part in bytes.chunks(8) {
            let mut word = [0; 8];
            word[..part.len()].copy_from_slice(part);
            self.0 = mix(self.0 ^ u64::from_le_bytes(word));
        }
    }
}

/// Evaluate an expression with the row width as a compile-time constant, if the width is small. The
/// compiler then unrolls the loops over the words of a row.
macro_rules! unrolled {
    ($width:ident = $value:expr, $body:expr) => {
        match $value {
            1 => {
                let $width = 1;
                $body
            }
            2 => {
                let $width = 2;
                $body
            }
            3 => {
                let $width = 3;
                $body
            }
            $width => $body,
        }
    };
}
pub(crate) use unrolled;

/// Return bytes as text, if they are UTF-8. The test for ASCII is much faster than the full test.
#[inline(always)]
pub fn as_utf8(bytes: &[u8]) -> Option<&str> {
    match bytes.is_ascii() {
        // SAFETY: ASCII is valid UTF-8.
        true => Some(unsafe { std::str::from_utf8_unchecked(bytes) }),
        false => std::str::from_utf8(bytes).ok(),
    }
}

/// Append a row. A short row needs no call of `memcpy`.
#[inline(always)]
pub fn push_row(words: &mut Vec<Word>, row: &[Word]) {
    unrolled!(width = row.len(), words.extend_from_slice(&row[..width]))
}

/// Compare exactly: the int is never rounded to a float.
pub fn cmp_int_float(int: i64, float: f64) -> Ordering {
    if float >= 9_223_372_036_854_775_808.0 {
        return Ordering::Less;
    }
    if float < -9_223_372_036_854_775_808.0 {
        return Ordering::Greater;
    }
    let floor = float.floor();
    int.cmp(&(floor as i64)).then(if float > floor { Ordering::Less } else { Ordering::Equal })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::HashMap;

    #[test]
    fn short_strings_come_back_and_have_words_of_their_own() {
        let mut known: HashMap<Word, String> = HashMap::new();
        for part in ["a", "Z", "-", "_", "0", " ", "\0", "\x7f", "é", "€", "🦀"] {
            for length in 0..12 {
                for start in ["", "xy", "~}|{z", "replica-", "12345678"] {
                    let text = start.to_string() + &part.repeat(length);
                    let Some(word) = short_str(text.as_bytes()) else {
                        assert!(text.len() > 7, "{text:?}");
                        continue;
                    };
                    assert_eq!(Text::Short(word).read(&mut [0; 9]), text);
                    assert_eq!(known.entry(word).or_insert_with(|| text.clone()), &text);
                }
            }
        }
        for (&a, left) in &known {
            for (&b, right) in &known {
                assert_eq!(cmp_at_sight(a, b).unwrap_or(left.cmp(right)), left.cmp(right));
            }
        }
        assert!(short_str(b"client-0").is_some() && short_str(b"replica-0").is_some());
    }
}
