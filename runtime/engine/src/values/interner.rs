//! The interner stores the values that do not fit into a word. It keeps one copy of each value.
//!
//! Entries have no reference counts. A sweep frees them: the engine marks the values that its rows
//! hold ([`Interner::mark`]), and frees the rest. It sweeps when as many values have been added as
//! the last sweep kept. A long value counts as several. So the cost per new value is constant, and
//! rows cost nothing. A dead entry is freed only when a new value needs an entry, so that its
//! memory is in the cache when it is reused. If more entries are dead than new values will need,
//! each tick frees some of them.
//!
//! The hash table of all values is large, so a search in it is a cache miss. Most new tuples wrap a
//! tuple that is just as new, as an entry of a log wraps a command. A tuple *wraps* the deepest
//! tuple among its items. Each tuple has a link to its first wrapper, and that wrapper is not in
//! the hash table. If a tuple has no link yet, then any tuple that wraps it is new, and needs no
//! search.
//!
//! A large set that has grown is stored in *layers*, which it shares with its earlier versions:
//! see `layered_sets.rs`.

use crate::values::layered_sets::{self, LARGE, SetFacts, Sets};
use crate::values::scalar::Scalar;
use crate::values::word::{
    FALSE, FLOAT, INT, Mixer, OBJ, SCALAR, SHORT, TAG, TRUE, Text, Value, Word, as_utf8,
    cmp_at_sight, cmp_int_float, handle_of, handle_word, mix, same_words, short_str, small_float,
    small_int,
};
use hashbrown::{HashMap, HashTable};
use std::cmp::Ordering;
use std::hint::black_box;
use std::sync::OnceLock;
use std::sync::atomic::{self, AtomicU64, AtomicUsize};

#[derive(Clone, Debug, PartialEq)]
enum Obj {
    Free,
    Int(i64),
    Float(f64),
    Str(Box<str>),
    Bytes(Box<[u8]>),
    /// The items, their nesting, and the handle of the tuple's first wrapper. A sweep may have
    /// freed that wrapper since.
    Tuple(Box<[Word]>, Nesting, u32),
    /// A tuple with two items. Most tuples are pairs, and a pair needs no allocation of its own.
    Pair([Word; 2], Nesting, u32),
    /// The elements in value order, each once, and the depth.
    Set(Box<[Word]>, u8),
    Layered(Box<Layered>),
    Scalar(Box<Scalar>),
}

/// A set that is the union of disjoint sets.
#[derive(Clone, Debug, PartialEq)]
struct Layered {
    /// These sets, the largest first.
    layers: Box<[Word]>,
    len: usize,
    depth: u8,
    /// The elements in value order, once somebody has asked for all of them.
    flat: OnceLock<Box<[Word]>>,
}

/// A weight that readers of the interner add to.
#[derive(Default)]
struct SharedWeight(AtomicUsize);

impl Clone for SharedWeight {
    fn clone(&self) -> Self {
        SharedWeight(self.0.load(atomic::Ordering::Relaxed).into())
    }
}

/// Facts about the items of a tuple or a set, so that a sweep need not read them.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Nesting {
    /// How deeply tuples and sets are nested in it, counting itself.
    depth: u8,
    /// Whether some item may be interned. For a set, this is always true.
    has_handles: bool,
}

impl Obj {
    /// Return the items of a tuple or a set, or the layers of a set.
    #[inline(always)]
    fn items(&self) -> &[Word] {
        match self {
            Obj::Tuple(items, ..) | Obj::Set(items, _) => items,
            Obj::Pair(items, ..) => items,
            Obj::Layered(set) => &set.layers,
            _ => &[],
        }
    }

    #[inline(always)]
    fn nesting(&self) -> Nesting {
        match *self {
            Obj::Tuple(_, nesting, _) | Obj::Pair(_, nesting, _) => nesting,
            Obj::Set(_, depth) => Nesting { depth, has_handles: true },
            Obj::Layered(ref set) => Nesting { depth: set.depth, has_handles: true },
            _ => Nesting::default(),
        }
    }

    #[inline(always)]
    fn is_tuple(&self, items: &[Word]) -> bool {
        matches!(self, Obj::Tuple(..) | Obj::Pair(..)) && same_words(self.items(), items)
    }

    /// Return the bytes that count towards the limit of a tick. `value_meter.py` counts alike.
    fn bytes(&self) -> usize {
        size_of::<Entry>()
            + match self {
                Obj::Tuple(items, ..) | Obj::Set(items, _) => size_of_val(&**items),
                Obj::Layered(set) => set.len * size_of::<Word>(),
                Obj::Str(text) => text.len(),
                Obj::Bytes(bytes) => bytes.len(),
                _ => 0,
            }
    }

    /// Return how many small values take about as much memory as this one.
    fn weight(&self) -> usize {
        1 + match self {
            Obj::Tuple(items, ..) | Obj::Set(items, _) => items.len() / WORDS_PER_VALUE,
            Obj::Layered(set) => 1 + set.flat.get().map_or(0, |flat| flat.len() / WORDS_PER_VALUE),
            Obj::Str(text) => text.len() / (8 * WORDS_PER_VALUE),
            Obj::Bytes(bytes) => bytes.len() / (8 * WORDS_PER_VALUE),
            _ => 0,
        }
    }
}

/// `hash` depends on the content only, and is the same in every run.
#[derive(Clone)]
struct Entry {
    obj: Obj,
    hash: u64,
}

/// About how many words a small value takes.
const WORDS_PER_VALUE: usize = 16;
/// No sweep begins until at least this many new values have been added.
const SWEEP_FLOOR: usize = 1 << 14;
/// A tick that frees values visits at least this many entries. It does not visit all of them,
/// because ten million entries would take a second.
const SWEEP_STEP: usize = 1 << 12;
/// If a new value finds no free entry, the sweep advances by this many entries.
const SWEEP_AHEAD: usize = 1 << 6;
/// A string or bytes of this length is long. A journal holds such a value only once.
const LONG: usize = 1 << 11;
/// The link of a tuple that no other tuple has wrapped yet: see the top of this file.
const UNWRAPPED: u32 = u32::MAX;

#[derive(Clone, Default)]
pub struct Interner {
    /// The greatest magnitude of any int so far that was too large for a word.
    largest_int: u64,
    entries: Vec<Entry>,
    free: Vec<u32>,
    /// The handles of the values, by hash. Most lookups are for new values, and this kind of table
    /// detects a missing value with the fewest cache misses.
    table: HashTable<u32>,
    /// A bit for each value that a sweep must keep. There are no marks between sweeps.
    marks: Vec<u64>,
    /// How many values the current sweep has looked at.
    swept: usize,
    pinned: Vec<Word>,
    /// The weight of the values that were added since the last sweep began.
    fresh: usize,
    /// The weight of all values that were ever added.
    created: usize,
    /// The weight of all flat copies of layered sets, and what it was when the last sweep began.
    flattened: SharedWeight,
    flattened_before: usize,
    /// The bytes of all values that were ever added.
    pub created_bytes: usize,
    /// A sweep begins when `fresh` reaches `kept >> thrift`. So a greater `thrift` saves memory.
    pub thrift: u32,
    /// The weight of the values and rows that the last sweep kept.
    kept: usize,
    /// The weight of all values and rows when the last sweep began, minus the weight that it has
    /// freed.
    unswept: usize,
    /// A serial number for each long value. Words are reused after a sweep, but a serial number is
    /// never reused in this process.
    serials: HashMap<Word, u64, Mixer>,
    /// What was computed of large sets.
    facts: HashMap<Word, SetFacts, Mixer>,
}

/// Return a serial number that no other long value of this process has had.
pub fn next_serial() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    NEXT.fetch_add(1, atomic::Ordering::Relaxed)
}

fn has_bit(bits: &[u64], place: usize) -> bool {
    bits[place / 64] & (1 << (place % 64)) != 0
}

pub fn hash_bytes(seed: u64, bytes: &[u8]) -> u64 {
    let mut hash = mix(seed ^ bytes.len() as u64);
    if bytes.len() >= LONG {
        return hash_long(hash, bytes);
    }
    let (words, rest) = bytes.as_chunks::<8>();
    for &word in words {
        hash = mix(hash ^ u64::from_le_bytes(word));
    }
    let mut word = [0u8; 8];
    word[..rest.len()].copy_from_slice(rest);
    mix(hash ^ u64::from_le_bytes(word))
}

/// Hash a long value in eight independent lanes, which the processor computes in parallel.
#[inline(never)]
fn hash_long(seed: u64, bytes: &[u8]) -> u64 {
    let (blocks, rest) = bytes.as_chunks::<64>();
    let mut lanes = [seed; 8];
    for block in blocks {
        for (lane, &word) in lanes.iter_mut().zip(block.as_chunks::<8>().0) {
            *lane = mix(*lane ^ u64::from_le_bytes(word));
        }
    }
    hash_bytes(lanes.iter().fold(seed, |hash, lane| mix(hash ^ lane)), rest)
}

impl Interner {
    fn object(&self, handle: u32) -> &Obj {
        let obj = &self.entries[handle as usize].obj;
        debug_assert!(!matches!(obj, Obj::Free), "a sweep has freed a value that is in use");
        obj
    }

    pub fn len(&self) -> usize {
        self.entries.len() - self.free.len()
    }

    /// Return a number that is greater than every handle.
    pub fn handle_limit(&self) -> usize {
        self.entries.len()
    }

    /// Return a hash of the value itself. It is the same in every run and engine.
    pub fn content_hash(&self, word: Word) -> u64 {
        match handle_of(word) {
            Some(handle) => self.entries[handle as usize].hash,
            None => mix(word),
        }
    }

    /// Return how deeply tuples and sets are nested in a value.
    pub fn depth(&self, word: Word) -> u8 {
        handle_of(word).map_or(0, |handle| self.object(handle).nesting().depth)
    }

    /// Is the value a tuple without interned items?
    pub fn is_flat_tuple(&self, word: Word) -> bool {
        match handle_of(word).map(|handle| self.object(handle)) {
            Some(Obj::Tuple(_, nesting, _) | Obj::Pair(_, nesting, _)) => !nesting.has_handles,
            _ => false,
        }
    }

    /// Return the nesting of a value with these items. If some items are tuples, also return the
    /// handle of the deepest one, and the handle of that tuple's first wrapper.
    #[inline(always)]
    fn nesting_of(&self, items: &[Word]) -> (Nesting, Option<(u32, u32)>) {
        let (mut depth, mut has_handles) = (0, false);
        let (mut wrapped, mut deepest) = (None, 0);
        for handle in items.iter().filter_map(|&item| handle_of(item)) {
            let obj = self.object(handle);
            (depth, has_handles) = (obj.nesting().depth.max(depth), true);
            if let Obj::Tuple(_, inner, wrapper) | Obj::Pair(_, inner, wrapper) = *obj
                && inner.depth > deepest
            {
                (wrapped, deepest) = (Some((handle, wrapper)), inner.depth);
            }
        }
        (Nesting { depth: depth.saturating_add(1), has_handles }, wrapped)
    }

    fn hash_tuple(&self, items: &[Word]) -> u64 {
        let add = |hash, &item: &Word| mix(hash ^ self.content_hash(item));
        items.iter().fold(mix(5 ^ items.len() as u64), add)
    }

    #[inline(never)]
    fn intern(&mut self, hash: u64, same: impl Fn(&Obj) -> bool, make: impl Fn() -> Obj) -> Word {
        let entries = &self.entries;
        if let Some(&handle) = self.table.find(hash, |&handle| {
            let entry = &entries[handle as usize];
            entry.hash == hash && same(&entry.obj)
        }) {
            return handle_word(handle);
        }
        if self.table.len() == self.table.capacity() {
            self.grow(self.table.len() + 16);
        }
        let handle = self.add(hash, make);
        self.table.insert_unique(hash, handle, |&other| self.entries[other as usize].hash);
        handle_word(handle)
    }

    /// Give a new value an entry.
    #[inline(always)]
    fn add(&mut self, hash: u64, make: impl Fn() -> Obj) -> u32 {
        if self.free.is_empty() && !self.marks.is_empty() {
            self.free_unmarked(SWEEP_AHEAD);
        }
        let handle = self.free.pop().unwrap_or_else(|| {
            self.entries.push(Entry { obj: Obj::Free, hash });
            (self.entries.len() - 1) as u32
        });
        let entry = &mut self.entries[handle as usize];
        entry.hash = hash;
        // A free entry owns nothing, so skip its drop. That saves a copy of the new value.
        std::mem::forget(std::mem::replace(&mut entry.obj, make()));
        let weight = entry.obj.weight();
        self.fresh += weight;
        self.created += weight;
        self.created_bytes += entry.obj.bytes();
        // If a sweep is under way, mark the new value so that the sweep keeps it.
        if let Some(marks) = self.marks.get_mut(handle as usize / 64) {
            *marks |= 1 << (handle % 64);
        }
        handle
    }

    /// Make room for `more` values.
    pub fn reserve(&mut self, more: usize) {
        if self.table.len() + more > self.table.capacity() {
            self.grow(more.max(self.table.len()));
        }
    }

    /// Grow the hash table. If the table grew by itself, it would visit `entries` in random order,
    /// with a cache miss for each entry.
    #[cold]
    fn grow(&mut self, more: usize) {
        let Interner { entries, table, .. } = self;
        let mut known = vec![0_u64; entries.len().div_ceil(64)];
        table.iter().for_each(|&handle| known[handle as usize / 64] |= 1 << (handle % 64));
        *table = HashTable::with_capacity(table.len() + more);
        for (handle, entry) in entries.iter().enumerate().filter(|one| has_bit(&known, one.0)) {
            table.insert_unique(entry.hash, handle as u32, |&other| entries[other as usize].hash);
        }
    }

    #[inline(always)]
    pub fn int(&mut self, value: i64) -> Word {
        small_int(value).unwrap_or_else(|| {
            self.largest_int = self.largest_int.max(value.unsigned_abs());
            let hash = mix(mix(value as u64) ^ 1);
            self.intern(hash, |obj| *obj == Obj::Int(value), || Obj::Int(value))
        })
    }

    /// Return whether no int so far can overflow in a sum or a difference with this amount.
    pub fn can_add(&self, amount: i64) -> bool {
        const SMALL: u64 = 1 << 60;
        self.largest_int.max(SMALL).saturating_add(amount.unsigned_abs()) <= i64::MAX as u64
    }

    /// Intern a float. The caller rejects NaN. Negative zero becomes zero.
    pub fn float(&mut self, value: f64) -> Word {
        let value = value + 0.0;
        small_float(value).unwrap_or_else(|| {
            let hash = mix(mix(value.to_bits()) ^ 2);
            self.intern(hash, |obj| *obj == Obj::Float(value), || Obj::Float(value))
        })
    }

    pub fn str(&mut self, value: &str) -> Word {
        short_str(value.as_bytes()).unwrap_or_else(|| {
            let hash = hash_bytes(3, value.as_bytes());
            let word = self.intern(
                hash,
                |obj| matches!(obj, Obj::Str(text) if **text == *value),
                || Obj::Str(value.into()),
            );
            self.assign_serial(word, value.len())
        })
    }

    /// Prefetch the buckets of strings that will be interned, so that the cache misses overlap.
    pub fn prefetch_strings<'t>(&self, texts: impl Iterator<Item = &'t str>) {
        let wanted = texts.map(str::as_bytes).filter(|t| t.len() < LONG && short_str(t).is_none());
        self.prefetch_hashes(&wanted.map(|text| hash_bytes(3, text)).collect::<Vec<_>>());
    }

    /// Prefetch the buckets of some hashes. No branch depends on the loaded values.
    fn prefetch_hashes(&self, hashes: &[u64]) {
        let mask = self.table.num_buckets() - 1;
        let buckets = || hashes.iter().map(|&hash| self.table.get_bucket(hash as usize & mask));
        // The table has the tags of its buckets in one list, and their contents in another.
        black_box(buckets().filter(Option::is_some).count());
        black_box(buckets().fold(0, |seen, handle| seen ^ handle.unwrap_or(&0)));
    }

    /// Give a value a serial number if it is long and has none.
    #[inline(always)]
    fn assign_serial(&mut self, word: Word, length: usize) -> Word {
        if length >= LONG {
            self.serials.entry(word).or_insert_with(next_serial);
        }
        word
    }

    /// Return the serial number of a string or bytes value, or `None` if `length` is less than
    /// `LONG`.
    #[inline(always)]
    pub fn serial(&self, word: Word, length: usize) -> Option<u64> {
        (length >= LONG).then(|| self.serials[&word])
    }

    /// Return the word of a string that may not be valid UTF-8.
    #[inline(always)]
    pub fn text(&mut self, value: &[u8]) -> Option<Word> {
        match short_str(value) {
            // Short strings of eight or nine bytes are always ASCII.
            Some(word) if value.len() > 7 || word & 0x8080_8080_8080_8000 == 0 => Some(word),
            _ => as_utf8(value).map(|text| self.str(text)),
        }
    }

    pub fn bytes(&mut self, value: &[u8]) -> Word {
        let hash = hash_bytes(4, value);
        let word = self.intern(
            hash,
            |obj| matches!(obj, Obj::Bytes(bytes) if **bytes == *value),
            || Obj::Bytes(value.into()),
        );
        self.assign_serial(word, value.len())
    }

    /// Return the word of a scalar. The value must be in the range of its type.
    #[inline(always)]
    pub fn scalar_word(&mut self, value: Scalar) -> Word {
        value.word().unwrap_or_else(|| {
            let value = value.to_canonical();
            let seed = 7 ^ u64::from(value.code) << 8 ^ (value.exponent as u64) << 16;
            self.intern(
                hash_bytes(seed, &value.number.to_le_bytes()),
                |obj| matches!(obj, Obj::Scalar(known) if **known == value),
                || Obj::Scalar(Box::new(value)),
            )
        })
    }

    pub fn tuple(&mut self, items: &[Word]) -> Word {
        self.intern_tuple(self.hash_tuple(items), items)
    }

    /// Intern many tuples. This first prefetches their buckets, so that the cache misses overlap.
    pub fn tuples<'i>(&mut self, all: impl Iterator<Item = &'i [Word]> + Clone) -> Vec<Word> {
        let mut words: Vec<u64> = all.clone().map(|items| self.hash_tuple(items)).collect();
        // Tuples that are made together are alike. So the first tuple tells whether they need a
        // search.
        let wrapped = all.clone().next().and_then(|items| self.nesting_of(items).1);
        if !matches!(wrapped, Some((_, UNWRAPPED))) {
            self.prefetch_hashes(&words);
        }
        for (word, items) in words.iter_mut().zip(all) {
            *word = self.intern_tuple(*word, items);
        }
        words
    }

    fn intern_tuple(&mut self, hash: u64, items: &[Word]) -> Word {
        let (nesting, wrapped) = self.nesting_of(items);
        let same = |obj: &Obj| obj.is_tuple(items);
        let make = || match *items {
            [first, second] => Obj::Pair([first, second], nesting, UNWRAPPED),
            _ => Obj::Tuple(items.into(), nesting, UNWRAPPED),
        };
        match wrapped {
            Some((inner, UNWRAPPED)) => {
                let handle = self.add(hash, make);
                let inner = &mut self.entries[inner as usize].obj;
                if let Obj::Tuple(.., wrapper) | Obj::Pair(.., wrapper) = inner {
                    *wrapper = handle;
                }
                handle_word(handle)
            }
            Some((_, first))
                if self.survives_sweep(first) && same(&self.entries[first as usize].obj) =>
            {
                handle_word(first)
            }
            _ => self.intern(hash, same, make),
        }
    }

    /// Will this entry survive the current sweep? True if no sweep is under way.
    fn survives_sweep(&self, handle: u32) -> bool {
        self.marks.get(handle as usize / 64).is_none_or(|marks| marks & (1 << (handle % 64)) != 0)
    }

    /// Intern a set. The elements may be in any order, and may repeat.
    pub fn set(&mut self, mut items: Vec<Word>) -> Word {
        items.sort_unstable_by(|&a, &b| self.cmp(a, b));
        items.dedup();
        self.sorted_set(&items)
    }

    /// The hash of a set is the sum over its elements, so that adding one element costs one
    /// addition.
    fn hash_element(&self, item: Word) -> u64 {
        mix(self.content_hash(item) ^ 6)
    }

    pub fn sorted_set(&mut self, items: &[Word]) -> Word {
        debug_assert!(items.is_sorted_by(|&a, &b| self.cmp(a, b).is_lt()));
        let hash =
            items.iter().fold(mix(6), |hash, &item| hash.wrapping_add(self.hash_element(item)));
        self.intern_set(hash, items, self.nesting_of(items).0.depth)
    }

    /// Intern the union of `set` and `more`, which ascends and has only new elements.
    pub fn grown_set(&mut self, set: Word, more: Vec<Word>) -> Word {
        if more.is_empty() {
            return set;
        }
        let len = self.set_len(set) + more.len();
        let added = more.iter().fold(0_u64, |sum, &item| sum.wrapping_add(self.hash_element(item)));
        let hash = self.content_hash(set).wrapping_add(added);
        let depth = self.depth(set).max(self.nesting_of(&more).0.depth);
        let (kept, top) = layered_sets::stacked(self, self.layers(&set), more, len);
        if kept.is_empty() {
            return self.intern_set(hash, &top, depth);
        }
        let mut layers = kept.to_vec();
        layers.push(self.sorted_set(&top));
        let known = self.find(hash, |other| {
            self.set_len(other) == len
                && layered_sets::lacking(self, self.layers(&other), &layers).is_empty()
        });
        known.unwrap_or_else(|| {
            let make = || Layered { layers: layers[..].into(), len, depth, flat: OnceLock::new() };
            self.intern(hash, |_| false, || Obj::Layered(Box::new(make())))
        })
    }

    fn intern_set(&mut self, hash: u64, items: &[Word], depth: u8) -> Word {
        if items.len() >= LARGE
            && let Some(known) = self.find(hash, |other| self.set_items(other) == items)
        {
            return known;
        }
        self.intern(
            hash,
            |obj| matches!(obj, Obj::Set(known, _) if **known == *items),
            || Obj::Set(items.into(), depth),
        )
    }

    /// Search for a value whose comparison needs the interner.
    fn find(&self, hash: u64, same: impl Fn(Word) -> bool) -> Option<Word> {
        let is_it =
            |&handle: &u32| self.entries[handle as usize].hash == hash && same(handle_word(handle));
        self.table.find(hash, is_it).copied().map(handle_word)
    }

    /// Return the number of elements of a set, and 0 for any other value.
    #[inline(always)]
    pub fn set_len(&self, word: Word) -> usize {
        match handle_of(word).map(|handle| self.object(handle)) {
            Some(Obj::Set(items, _)) => items.len(),
            Some(Obj::Layered(set)) => set.len,
            _ => 0,
        }
    }

    /// Return the layers of a set. A flat set is its own layer.
    pub fn layers<'a>(&'a self, set: &'a Word) -> &'a [Word] {
        match handle_of(*set).map(|handle| self.object(handle)) {
            Some(Obj::Layered(set)) => &set.layers,
            _ => std::slice::from_ref(set),
        }
    }

    #[cold]
    fn flat<'a>(&'a self, set: &'a Layered) -> &'a [Word] {
        set.flat.get_or_init(|| {
            self.flattened.0.fetch_add(set.len / WORDS_PER_VALUE, atomic::Ordering::Relaxed);
            layered_sets::lacking(self, &set.layers, &[]).into()
        })
    }

    /// Return what is known of a large set. It is forgotten with the set.
    pub fn facts(&mut self, set: Word) -> &mut SetFacts {
        self.facts.entry(set).or_default()
    }

    /// Return the weight of all values that were ever added or flattened.
    pub fn created(&self) -> usize {
        self.created + self.flattened.0.load(atomic::Ordering::Relaxed)
    }

    /// Return the weight that was added or flattened since the last sweep began.
    fn fresh(&self) -> usize {
        self.fresh + self.flattened.0.load(atomic::Ordering::Relaxed) - self.flattened_before
    }

    /// Keep a value forever, such as a constant of the plan.
    pub fn pin(&mut self, word: Word) {
        if handle_of(word).is_some() {
            self.pinned.push(word);
        }
    }

    /// Count the values that were added since the last sweep as kept, with `words` words of rows.
    ///
    /// Values that were just loaded are all in use, so a sweep would read all rows and free nothing.
    pub fn keep_fresh(&mut self, words: usize) {
        self.kept += std::mem::take(&mut self.fresh) + words / WORDS_PER_VALUE;
    }

    /// Return at least the bytes of the values that are in use.
    pub fn held_bytes(&self) -> usize {
        (self.kept + self.fresh) * WORDS_PER_VALUE * size_of::<Word>()
    }

    pub fn wants_sweep(&self) -> bool {
        self.marks.is_empty() && self.room() == 0
    }

    /// Return the weight of the values that may still be added before the next sweep begins.
    fn room(&self) -> usize {
        (self.kept >> self.thrift).max(SWEEP_FLOOR).saturating_sub(self.fresh())
    }

    /// Begin a sweep. Then call [`Interner::mark`] for everything that is in use.
    pub fn begin_sweep(&mut self) {
        self.marks.resize(self.entries.len().div_ceil(64), 0);
        self.unswept = self.kept + self.fresh();
        self.flattened_before = *self.flattened.0.get_mut();
        (self.swept, self.fresh, self.kept) = (0, 0, 0);
        let pinned = std::mem::take(&mut self.pinned);
        self.mark(&pinned);
        self.pinned = pinned;
    }

    pub fn mark(&mut self, words: &[Word]) {
        self.kept += words.len() / WORDS_PER_VALUE;
        let mut open = Vec::new();
        for &word in words {
            open.extend(handle_of(word));
            while let Some(handle) = open.pop() {
                let bit = 1u64 << (handle % 64);
                match self.marks.get_mut(handle as usize / 64) {
                    Some(marks) if *marks & bit == 0 => *marks |= bit,
                    _ => continue, // it is marked, or newer than the sweep
                }
                let obj = &self.entries[handle as usize].obj;
                self.kept += obj.weight();
                if obj.nesting().has_handles {
                    open.extend(obj.items().iter().filter_map(|&item| handle_of(item)));
                }
            }
        }
    }

    /// Will the current sweep keep this value?
    pub fn is_marked(&self, word: Word) -> bool {
        handle_of(word).is_none_or(|handle| has_bit(&self.marks, handle as usize))
    }

    /// End the marking. Values without a mark can no longer be found, and `sweep` frees them.
    pub fn forget_unmarked(&mut self) {
        let marks = &self.marks;
        self.table.retain(|&mut handle| has_bit(marks, handle as usize));
        let is_kept = |word| handle_of(word).is_some_and(|h| has_bit(marks, h as usize));
        self.serials.retain(|&word, _| is_kept(word));
        self.facts.retain(|&word, facts| {
            facts.present.take_if(|&mut (or_set, _)| !is_kept(or_set));
            is_kept(word)
        });
    }

    /// Free some dead values, unless new values will reuse their entries before the next sweep.
    pub fn sweep(&mut self) {
        if self.unswept.saturating_sub(self.kept) >= self.room() {
            self.free_unmarked(SWEEP_STEP + self.fresh / 8);
        }
    }

    /// Free all dead values of the current sweep, if a sweep is under way.
    pub fn finish_sweep(&mut self) {
        if !self.marks.is_empty() {
            self.free_unmarked(self.entries.len());
        }
    }

    /// Advance the sweep by `count` entries.
    #[inline(never)]
    fn free_unmarked(&mut self, count: usize) {
        let end = self.entries.len().min(self.marks.len() * 64);
        let next = end.min(self.swept + count);
        for handle in self.swept..next {
            if has_bit(&self.marks, handle) {
                continue;
            }
            let entry = &mut self.entries[handle];
            if matches!(entry.obj, Obj::Free) {
                continue;
            }
            self.unswept = self.unswept.saturating_sub(entry.obj.weight());
            entry.obj = Obj::Free;
            self.free.push(handle as u32);
        }
        self.swept = next;
        if next == end {
            self.marks = Vec::new();
        }
    }
}

impl Interner {
    /// Return a copy of a string; `None` for any other value.
    pub fn string(&self, word: Word) -> Option<String> {
        match self.value(word) {
            Value::Str(Text::Long(text)) => Some(text.to_string()),
            Value::Str(text) => Some(String::from_utf8_lossy(text.bytes(&mut [0; 9])).into_owned()),
            _ => None,
        }
    }

    #[inline(always)]
    pub fn value(&self, word: Word) -> Value<'_> {
        match word & TAG {
            INT => Value::Int((word as i64) >> 3),
            FLOAT => Value::Float(f64::from_bits(word & !TAG)),
            SHORT => Value::Str(Text::Short(word)),
            SCALAR => Value::Scalar(word),
            OBJ => match self.object((word >> 3) as u32) {
                Obj::Int(value) => Value::Int(*value),
                Obj::Float(value) => Value::Float(*value),
                Obj::Str(text) => Value::Str(Text::Long(text)),
                Obj::Bytes(bytes) => Value::Bytes(bytes),
                Obj::Tuple(items, ..) => Value::Tuple(items),
                Obj::Pair(items, ..) => Value::Tuple(items),
                Obj::Set(items, _) => Value::Set(items),
                Obj::Layered(set) => Value::Set(self.flat(set)),
                Obj::Scalar(_) => Value::Scalar(word),
                Obj::Free => Value::None,
            },
            _ => match word {
                FALSE => Value::Bool(false),
                TRUE => Value::Bool(true),
                _ => Value::None,
            },
        }
    }

    /// Return the content of a `Value::Scalar`.
    #[inline(always)]
    pub fn scalar(&self, word: Word) -> Scalar {
        match handle_of(word).map(|handle| self.object(handle)) {
            Some(Obj::Scalar(value)) => **value,
            _ => Scalar::of_word(word),
        }
    }

    #[inline(always)]
    pub fn tuple_items(&self, word: Word) -> &[Word] {
        match handle_of(word).map(|handle| self.object(handle)) {
            Some(Obj::Tuple(items, ..)) => items,
            Some(Obj::Pair(items, ..)) => items,
            _ => &[],
        }
    }

    pub fn set_items(&self, word: Word) -> &[Word] {
        match self.value(word) {
            Value::Set(items) => items,
            _ => &[],
        }
    }

    /// Compare two values in the order of `bloomish.ir.value_order`: None, bools, numbers, str, bytes,
    /// tuples, sets, scalars.
    #[inline(always)]
    pub fn cmp(&self, a: Word, b: Word) -> Ordering {
        if a == b {
            return Ordering::Equal;
        }
        cmp_at_sight(a, b).unwrap_or_else(|| self.cmp_values(a, b))
    }

    fn cmp_values(&self, a: Word, b: Word) -> Ordering {
        // The first items of two tuples mostly decide.
        if let ([x, ..], [y, ..]) = (self.tuple_items(a), self.tuple_items(b))
            && let Some(order) = cmp_at_sight(*x, *y).filter(|order| order.is_ne())
        {
            return order;
        }
        self.cmp_any(a, b)
    }

    #[inline(never)]
    fn cmp_any(&self, a: Word, b: Word) -> Ordering {
        let (left, right) = (self.value(a), self.value(b));
        match (&left, &right) {
            (Value::Bool(x), Value::Bool(y)) => x.cmp(y),
            (Value::Int(x), Value::Int(y)) => x.cmp(y),
            (Value::Float(x), Value::Float(y)) => x.total_cmp(y),
            (Value::Int(x), Value::Float(y)) => cmp_int_float(*x, *y).then(Ordering::Less),
            (Value::Float(x), Value::Int(y)) => {
                cmp_int_float(*y, *x).reverse().then(Ordering::Greater)
            }
            (Value::Str(x), Value::Str(y)) => x.bytes(&mut [0; 9]).cmp(y.bytes(&mut [0; 9])),
            (Value::Bytes(x), Value::Bytes(y)) => x.cmp(y),
            (Value::Tuple(x), Value::Tuple(y)) | (Value::Set(x), Value::Set(y)) => {
                self.cmp_rows(x, y)
            }
            (Value::Scalar(_), Value::Scalar(_)) => self.scalar(a).order(self.scalar(b)),
            _ => rank(&left).cmp(&rank(&right)),
        }
    }

    pub fn cmp_rows(&self, a: &[Word], b: &[Word]) -> Ordering {
        for (&x, &y) in a.iter().zip(b) {
            match self.cmp(x, y) {
                Ordering::Equal => {}
                different => return different,
            }
        }
        a.len().cmp(&b.len())
    }
}

impl Sets for Interner {
    #[inline(always)]
    fn cmp(&self, a: Word, b: Word) -> Ordering {
        Interner::cmp(self, a, b)
    }

    fn set_len(&self, set: Word) -> usize {
        Interner::set_len(self, set)
    }

    fn set_items(&self, set: Word) -> &[Word] {
        Interner::set_items(self, set)
    }

    fn layers<'a>(&'a self, set: &'a Word) -> &'a [Word] {
        Interner::layers(self, set)
    }
}

fn rank(value: &Value<'_>) -> u8 {
    match value {
        Value::None => 0,
        Value::Bool(_) => 1,
        Value::Int(_) | Value::Float(_) => 2,
        Value::Str(_) => 3,
        Value::Bytes(_) => 4,
        Value::Tuple(_) => 5,
        Value::Set(_) => 6,
        Value::Scalar(_) => 7,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_has_32_bytes() {
        assert_eq!(size_of::<Entry>(), 32);
    }

    /// Equal texts must have equal words. The test makes tuples, drops them and makes them again,
    /// also during sweeps.
    #[test]
    fn a_value_has_one_word() {
        let mut interner = Interner::default();
        let mut kept: Vec<(Word, String)> = vec![(interner.tuple(&[]), "()".into()); 3000];
        let (mut seed, mut met_again) = (1, 0);
        let mut below = |limit: usize| {
            seed = mix(seed + 1) >> 1;
            seed as usize % limit
        };
        for step in 0..200_000 {
            let number = below(3);
            let (mut items, mut text) = (vec![interner.int(number as i64)], format!("({number}"));
            for _ in 0..below(3) {
                let (word, inner) = &kept[below(if step % 2 == 0 { 40 } else { 3000 })];
                if inner.len() < 30 {
                    items.push(*word);
                    text += inner;
                }
            }
            let (word, text) = (interner.tuple(&items), text + ")");
            assert_eq!(interner.tuple_items(word), items);
            for (other, other_text) in &kept[..40] {
                assert_eq!(word == *other, text == *other_text);
                met_again += usize::from(word == *other);
            }
            kept[below(if step % 50 == 0 { 40 } else { 3000 })] = (word, text);
            if step % 500 == 0 && interner.marks.is_empty() {
                interner.begin_sweep();
                interner.mark(&kept.iter().map(|one| one.0).collect::<Vec<_>>());
                interner.forget_unmarked();
            } else if step % 100 == 0 {
                interner.free_unmarked(SWEEP_STEP);
                let mut words = HashMap::<&str, Word, Mixer>::default();
                for (word, text) in &kept {
                    let items = interner.tuple_items(*word).to_vec();
                    assert_eq!(*words.entry(text).or_insert(*word), interner.tuple(&items));
                }
            }
        }
        assert!(met_again > 1000);
    }
}
