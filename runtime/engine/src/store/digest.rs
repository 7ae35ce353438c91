//! Computes the digests of stored rows, and the checksums of commits.
//!
//! `sql_tables.py` and `journal.py` in `runtime/store` define them, and do the same.

use blake2b_simd::Params;
use blake2b_simd::many::{HashManyJob, hash_many};
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyInt, PyList, PyString, PyTuple};
use std::io::Write;

/// The text of rows is collected until it has this many bytes. Then several rows are hashed at a
/// time.
const TOGETHER: usize = 1 << 14;

/// The sum of the digests of rows, modulo 2^64.
#[derive(Default)]
pub struct Sum {
    text: Vec<u8>,
    /// Where each row ends in `text`.
    ends: Vec<usize>,
    sum: u64,
}

impl Sum {
    /// Add a row. `put` writes the value of a column as Python's `ascii` does.
    pub fn add(
        &mut self,
        salt: &[u8],
        columns: usize,
        mut put: impl FnMut(&mut Vec<u8>, usize) -> PyResult<()>,
    ) -> PyResult<()> {
        self.text.extend_from_slice(salt);
        self.text.push(b'(');
        for place in 0..columns {
            if place > 0 {
                self.text.extend(b", ");
            }
            put(&mut self.text, place)?;
        }
        self.text.extend(if columns == 1 { b",)".as_slice() } else { b")" });
        self.ends.push(self.text.len());
        if self.text.len() >= TOGETHER {
            self.total();
        }
        Ok(())
    }

    pub fn total(&mut self) -> u64 {
        let (mut params, mut start) = (Params::new(), 0);
        params.hash_length(8);
        let rows = self.ends.drain(..).map(|end| std::mem::replace(&mut start, end)..end);
        let mut jobs: Vec<_> = rows.map(|row| HashManyJob::new(&params, &self.text[row])).collect();
        hash_many(&mut jobs);
        for job in jobs {
            let digest = job.to_hash().as_bytes().try_into().expect("a digest has 8 bytes");
            self.sum = self.sum.wrapping_add(u64::from_le_bytes(digest));
        }
        self.text.clear();
        self.sum
    }
}

/// Return the sum of the digests of rows, modulo 2^64.
#[pyfunction]
pub fn digest(salt: &[u8], rows: &Bound<'_, PyList>) -> PyResult<u64> {
    let mut sum = Sum::default();
    for row in rows {
        let row = row.cast::<PyTuple>()?;
        sum.add(salt, row.len(), |text, place| put_value(text, &row.get_item(place)?))?;
    }
    Ok(sum.total())
}

/// Return the checksum of a commit. It covers `last`, the checksum of the previous commit, and has
/// the same length.
#[pyfunction]
pub fn checksum<'py>(py: Python<'py>, last: &[u8], content: &[u8]) -> Bound<'py, PyBytes> {
    PyBytes::new(py, &chained(last, content))
}

pub fn chained(last: &[u8], content: &[u8]) -> Vec<u8> {
    let mut state = Params::new().hash_length(last.len()).to_state();
    state.update(last).update(content).finalize().as_bytes().to_vec()
}

pub fn put_value(text: &mut Vec<u8>, value: &Bound<'_, PyAny>) -> PyResult<()> {
    if let Ok(string) = value.cast_exact::<PyString>() {
        put_str(text, string.to_str()?)?;
    } else if let Ok(bytes) = value.cast_exact::<PyBytes>() {
        put_bytes(text, bytes.as_bytes());
    } else if let Some(Ok(int)) =
        value.is_exact_instance_of::<PyInt>().then(|| value.extract::<i64>())
    {
        put_digits(text, int);
    } else {
        text.extend(value.repr()?.to_str()?.as_bytes());
    }
    Ok(())
}

/// Return how many bytes at the start are not `special`. It looks at many bytes at a time.
#[inline(always)]
pub fn ordinary_prefix_length(bytes: &[u8], special: impl Fn(u8) -> bool) -> usize {
    let is_usual = |chunk: &&[u8; 16]| !chunk.iter().fold(false, |any, &byte| any | special(byte));
    let start = 16 * bytes.as_chunks::<16>().0.iter().take_while(is_usual).count();
    start + bytes[start..].iter().take_while(|&&byte| !special(byte)).count()
}

pub fn put_digits(text: &mut Vec<u8>, int: i64) {
    text.extend_from_slice(itoa::Buffer::new().format(int).as_bytes());
}

pub fn hex(byte: u8) -> [u8; 2] {
    [byte >> 4, byte & 15].map(|half| b"0123456789abcdef"[usize::from(half)])
}

fn quote_for(bytes: &[u8]) -> u8 {
    match bytes.contains(&b'\'') && !bytes.contains(&b'"') {
        true => b'"',
        false => b'\'',
    }
}

fn is_special(byte: u8, quote: u8) -> bool {
    !(b' '..=b'~').contains(&byte) | (byte == b'\\') | (byte == quote)
}

fn put_special(text: &mut Vec<u8>, byte: u8) {
    match byte {
        b'\t' => text.extend(b"\\t"),
        b'\n' => text.extend(b"\\n"),
        b'\r' => text.extend(b"\\r"),
        b' '..=b'~' => text.extend([b'\\', byte]),
        _ => text.extend([b'\\', b'x', hex(byte)[0], hex(byte)[1]]),
    }
}

pub fn put_bytes(text: &mut Vec<u8>, bytes: &[u8]) {
    let quote = quote_for(bytes);
    text.extend([b'b', quote]);
    for &byte in bytes {
        match is_special(byte, quote) {
            true => put_special(text, byte),
            false => text.push(byte),
        }
    }
    text.push(quote);
}

pub fn put_str(text: &mut Vec<u8>, mut rest: &str) -> PyResult<()> {
    if ordinary_prefix_length(rest.as_bytes(), |byte| is_special(byte, b'\'')) == rest.len() {
        text.push(b'\'');
        text.extend_from_slice(rest.as_bytes());
        text.push(b'\'');
        return Ok(());
    }
    let quote = quote_for(rest.as_bytes());
    text.push(quote);
    loop {
        let (plain, after) =
            rest.split_at(ordinary_prefix_length(rest.as_bytes(), |byte| is_special(byte, quote)));
        text.extend_from_slice(plain.as_bytes());
        let mut chars = after.chars();
        match chars.next().map(u32::from) {
            None => break,
            Some(code @ 0..=0xFF) => put_special(text, code as u8),
            Some(code @ 0x100..=0xFFFF) => write!(text, "\\u{code:04x}")?,
            Some(code) => write!(text, "\\U{code:08x}")?,
        }
        rest = chars.as_str();
    }
    text.push(quote);
    Ok(())
}
