//! Computes the net effect of the changes of many commits, without unpacking their rows.
//!
//! `PythonNetChanges` in `runtime/store/net_changes.py` defines the result, and `runtime/evaluate/changes.py`
//! defines the format of the changes.

use crate::values::interner::hash_bytes;
use crate::values::long_value_references::{REFERENCE, SET};
use crate::values::wire::{Undecodable, put_array, put_str};
use hashbrown::hash_table::{Entry, HashTable};
use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedBytes;
use pyo3::types::PyBytes;
use std::ops::Range;
use std::vec::IntoIter;

/// The result of `part` ends after about this many bytes, even if it has few rows.
const LONG: usize = 1 << 16;

/// Where a row is: the number of its commit, and its bytes there.
type RowLocation = (u32, Range<u32>);

#[derive(Default)]
struct Table {
    name: String,
    key: Vec<usize>,
    /// The bytes of all keys, and for each key its hash and its place in `rows`.
    keys: Vec<u8>,
    known: HashTable<(u32, u32)>,
    rows: Vec<Keyed>,
    /// The places in `rows` that can be reused, because their row was added and then removed again.
    /// That happens to most rows of a log or a window.
    free: Vec<u32>,
}

struct Keyed {
    key: Range<usize>,
    /// The row that was there at first, and the row that is there now.
    rows: [Option<RowLocation>; 2],
}

impl Keyed {
    fn has_rows(&self) -> bool {
        self.rows.iter().any(Option::is_some)
    }
}

impl Table {
    /// Return the places of the keys that have rows, nearly in the order of SQLite's tree.
    ///
    /// SQLite then visits each page once. Keys in a random order take three times as long.
    fn in_order(&self) -> Vec<usize> {
        let with_rows = self.rows.iter().zip(0..).filter(|(one, _)| one.has_rows());
        let keyed = with_rows.map(|(one, place)| {
            let key = &self.keys[one.key.clone()];
            (key.first_chunk().map(|start| u64::from_be_bytes(*start)), key, place)
        });
        let mut keys: Vec<_> = keyed.collect();
        keys.sort_unstable();
        keys.into_iter().map(|(.., place)| place).collect()
    }

    /// Record an added or a removed row. The caller has appended its key to `keys`, from `start`
    /// on.
    fn take(&mut self, start: usize, row: RowLocation, is_added: bool) {
        let Table { keys, known, rows, free, .. } = self;
        let hash = hash_bytes(0, &keys[start..]) as u32;
        let wide = |&(hash, _): &(u32, u32)| u64::from(hash) << 32 | u64::from(hash);
        let is_same = |&(other, place): &(u32, u32)| {
            other == hash && keys[rows[place as usize].key.clone()] == keys[start..]
        };
        match known.entry(wide(&(hash, 0)), is_same, wide) {
            Entry::Occupied(entry) => {
                let keyed = &mut rows[entry.get().1 as usize];
                keyed.rows[1] = is_added.then_some(row);
                if !keyed.has_rows() {
                    free.push(entry.remove().0.1);
                }
                keys.truncate(start);
            }
            Entry::Vacant(entry) => {
                let both = if is_added { [None, Some(row)] } else { [Some(row), None] };
                let keyed = Keyed { key: start..keys.len(), rows: both };
                let place = free.pop().unwrap_or(rows.len() as u32);
                entry.insert((hash, place));
                match rows.get_mut(place as usize) {
                    Some(unused) => *unused = keyed,
                    None => rows.push(keyed),
                }
            }
        }
    }
}

#[pyclass]
pub struct Net {
    commits: Vec<PyBackedBytes>,
    tables: Vec<Table>,
    only_long: bool,
    /// Where the next `part` continues: the table, and the places of its remaining rows.
    next: (usize, Option<IntoIter<usize>>),
}

#[pymethods]
impl Net {
    /// `keys` has the name of each table, and the places of its key columns. With `only_long`,
    /// rows count only if they refer to a long value.
    #[new]
    fn new(keys: Vec<(String, Vec<usize>)>, only_long: bool) -> Net {
        let tables = keys.into_iter().map(|(name, key)| Table { name, key, ..Table::default() });
        Net { commits: Vec::new(), tables: tables.collect(), only_long, next: (0, None) }
    }

    /// Take the changes of the next commit.
    fn add(&mut self, joined: PyBackedBytes) -> PyResult<()> {
        self.commits.push(joined);
        self.read_last().ok_or_else(|| PyValueError::new_err("these are no changes of the tables"))
    }

    /// Return how many keys have rows to remove or to add.
    fn __len__(&self) -> usize {
        self.tables.iter().map(|table| table.known.len()).sum()
    }

    /// Return the changes of the next few keys of one table, or nothing at the end.
    fn part<'py>(&mut self, py: Python<'py>, few: usize) -> Bound<'py, PyBytes> {
        let mut out = Vec::new();
        while let (Some(table), true) = (self.tables.get(self.next.0), out.is_empty()) {
            let (mut found, mut keys, mut size) = ([Vec::new(), Vec::new()], 0, 0);
            let left = self.next.1.get_or_insert_with(|| table.in_order().into_iter());
            while keys < few && size < LONG {
                let Some(place) = left.next() else { break };
                let bytes = |(commit, span): RowLocation| {
                    &self.commits[commit as usize][span.start as usize..span.end as usize]
                };
                let [before, after] = table.rows[place].rows.clone().map(|row| row.map(bytes));
                if before != after {
                    found[0].extend(before);
                    found[1].extend(after);
                    size += before.map_or(0, weight) + after.map_or(0, weight);
                    keys += 1;
                }
            }
            if keys == 0 {
                self.next = (self.next.0 + 1, None);
                continue;
            }
            put_str(&mut out, table.name.as_bytes());
            put_array(&mut out, 2);
            for rows in found {
                put_array(&mut out, rows.len());
                rows.into_iter().for_each(|row| out.extend_from_slice(row));
            }
        }
        PyBytes::new(py, &out)
    }
}

impl Net {
    fn read_last(&mut self) -> Option<()> {
        let (commit, all) = (self.commits.len() as u32 - 1, &self.commits.last()?[..]);
        let (mut rest, size) = (all, u32::try_from(all.len()).ok()?);
        while !rest.is_empty() {
            let Item::Text(name) = item(&mut rest)? else {
                return None;
            };
            let table = self.tables.iter_mut().find(|table| table.name.as_bytes() == name)?;
            (array(&mut rest)? == 2).then_some(())?;
            for is_added in [false, true] {
                for _ in 0..array(&mut rest)? {
                    if self.only_long {
                        let mut after = rest;
                        let row = next_value(&mut after).ok()?;
                        if weight(row) == row.len() {
                            rest = after;
                            continue;
                        }
                    }
                    let (start, key) = (size - rest.len() as u32, table.keys.len());
                    let columns = array(&mut rest)?;
                    if table.key.len() == columns {
                        put_key(&mut rest, columns, &mut table.keys)?;
                    } else {
                        for column in 0..columns {
                            match table.key.contains(&column) {
                                true => put_key(&mut rest, 1, &mut table.keys)?,
                                false => skip(&mut rest)?,
                            }
                        }
                    }
                    table.take(key, (commit, start..size - rest.len() as u32), is_added);
                }
            }
        }
        Some(())
    }
}

/// The beginning of a value in MessagePack.
enum Item<'b> {
    /// An array. This many values follow.
    Array(usize),
    Text(&'b [u8]),
    /// A set, with the packed array of its elements.
    Set(&'b [u8]),
    /// A reference to a long value of this many bytes.
    Reference(usize),
    Other,
}

fn take<'b>(rest: &mut &'b [u8], count: usize) -> Option<&'b [u8]> {
    let (head, tail) = rest.split_at_checked(count)?;
    *rest = tail;
    Some(head)
}

fn length(rest: &mut &[u8], width: usize) -> Option<usize> {
    Some(take(rest, width)?.iter().fold(0, |number, &byte| number << 8 | usize::from(byte)))
}

#[inline(always)]
fn item<'b>(rest: &mut &'b [u8]) -> Option<Item<'b>> {
    let code = take(rest, 1)?[0];
    let size = match code {
        0x00..=0x7F | 0xE0..=0xFF | 0xC0 | 0xC2 | 0xC3 => 0,
        0x90..=0x9F => return Some(Item::Array(usize::from(code & 15))),
        0xDC | 0xDD => return length(rest, 2 << (code - 0xDC)).map(Item::Array),
        0xA0..=0xBF => return take(rest, usize::from(code & 31)).map(Item::Text),
        0xD9..=0xDB => {
            let size = length(rest, 1 << (code - 0xD9))?;
            return take(rest, size).map(Item::Text);
        }
        0xC7..=0xC9 | 0xD4..=0xD8 => {
            let size = match code {
                0xC7..=0xC9 => length(rest, 1 << (code - 0xC7))?,
                _ => 1 << (code - 0xD4),
            };
            let (&mark, content) = take(rest, size + 1)?.split_first()?;
            return Some(match mark {
                SET => Item::Set(content),
                REFERENCE => Item::Reference(u32::from_le_bytes(*content.last_chunk()?) as usize),
                _ => Item::Other,
            });
        }
        0xC4..=0xC6 => length(rest, 1 << (code - 0xC4))?,
        0xCB => 8,
        0xCC..=0xD3 => 1 << (code & 3),
        _ => return None,
    };
    take(rest, size).map(|_| Item::Other)
}

fn array(rest: &mut &[u8]) -> Option<usize> {
    match item(rest)? {
        Item::Array(count) => Some(count),
        _ => None,
    }
}

/// Go past one value, and return its bytes.
pub fn next_value<'b>(rest: &mut &'b [u8]) -> Result<&'b [u8], Undecodable> {
    let before = *rest;
    skip(rest).ok_or(Undecodable)?;
    Ok(&before[..before.len() - rest.len()])
}

/// Go past one value.
#[inline]
pub fn skip(rest: &mut &[u8]) -> Option<()> {
    let mut left = 1;
    while left > 0 {
        left -= 1;
        if let Item::Array(count) = item(rest)? {
            left += count;
        }
    }
    Some(())
}

/// Return about how many bytes a row has, with the values that it refers to.
fn weight(mut row: &[u8]) -> usize {
    let mut size = row.len();
    while let Some(found) = item(&mut row) {
        match found {
            Item::Reference(length) => size += length,
            Item::Set(content) => size += weight(content),
            _ => {}
        }
    }
    size
}

/// Append the canonical forms of the next `count` values. Without a set or a float among them,
/// these are their own bytes.
#[inline(always)]
fn put_key(rest: &mut &[u8], count: usize, key: &mut Vec<u8>) -> Option<()> {
    let (mut after, mut left) = (*rest, count);
    while left > 0 {
        left -= 1;
        match (*after.first()?, item(&mut after)?) {
            (0xCB, _) | (_, Item::Set(_)) => {
                return (0..count).try_for_each(|_| canonical(rest, key));
            }
            (_, Item::Array(items)) => left += items,
            _ => {}
        }
    }
    key.extend_from_slice(&rest[..rest.len() - after.len()]);
    *rest = after;
    Some(())
}

/// Append a canonical form of the next value, so that equal values give equal bytes. Python writes
/// the elements of a set in any order.
fn canonical(rest: &mut &[u8], key: &mut Vec<u8>) -> Option<()> {
    let before = *rest;
    let found = item(rest)?;
    let head = &before[..before.len() - rest.len()];
    match found {
        Item::Set(mut content) => {
            let mut elements = Vec::new();
            for _ in 0..array(&mut content)? {
                elements.push(Vec::new());
                canonical(&mut content, elements.last_mut()?)?;
            }
            elements.sort_unstable();
            key.push(0xC1); // no value begins with this byte
            put_array(key, elements.len());
            key.extend(elements.concat());
        }
        Item::Array(count) => {
            key.extend_from_slice(head);
            (0..count).try_for_each(|_| canonical(rest, key))?;
        }
        _ if head == b"\xcb\x80\0\0\0\0\0\0\0" => key.extend(b"\xcb\0\0\0\0\0\0\0\0"), // -0.0
        _ => key.extend_from_slice(head),
    }
    Some(())
}
