//! Frames on the network: MessagePack `[1, sender, {channel: [row, ...], ...}]`.
//!
//! The encoding is the same, byte for byte, as that of
//! `bloomish.runtime.evaluate.reference.frame_codec`. This decoder takes only *regular* frames: frames
//! that are well-formed, and whose values all fit their columns. At any other frame it stops
//! without an effect, and the reference decoder decides what to reject, and why.

use crate::values::interner::Interner;
use crate::values::lattice::{NoCallbacks, conform};
use crate::values::scalar::Scalar;
use crate::values::types::Type;
use crate::values::word::{NONE, Text, Value, Word, as_utf8, bool_word, handle_of};
use std::ops::Range;

pub const VERSION: u8 = 1;
/// How deep arrays from the network may nest.
const DEEPEST: usize = 64;
/// With at least this many tuples, interning them together is faster than one by one.
const MANY: usize = 16;
/// Larger frames are rejected unread, as in the `Evaluator` interface.
pub const LARGEST: usize = 16 << 20;

#[inline(always)]
pub fn put_int(out: &mut Vec<u8>, value: i64) {
    match value {
        0..=0x7F => out.push(value as u8),
        0x80..=0xFF => out.extend_from_slice(&[0xCC, value as u8]),
        0x100..=0xFFFF => out.extend_from_slice(&[0xCD, (value >> 8) as u8, value as u8]),
        0x1_0000..=0xFFFF_FFFF => {
            let [a, b, c, d] = (value as u32).to_be_bytes();
            out.extend_from_slice(&[0xCE, a, b, c, d]);
        }
        0x1_0000_0000.. => {
            out.push(0xCF);
            out.extend_from_slice(&(value as u64).to_be_bytes());
        }
        -0x20..=-1 => out.push(value as u8),
        -0x80..=-0x21 => out.extend_from_slice(&[0xD0, value as u8]),
        -0x8000..=-0x81 => {
            out.push(0xD1);
            out.extend_from_slice(&(value as i16).to_be_bytes());
        }
        -0x8000_0000..=-0x8001 => {
            out.push(0xD2);
            out.extend_from_slice(&(value as i32).to_be_bytes());
        }
        _ => {
            out.push(0xD3);
            out.extend_from_slice(&value.to_be_bytes());
        }
    }
}

/// Write a length with the smallest MessagePack header that can hold it. A length below `fix.1`
/// fits into the byte `fix.0`. `codes` has the header bytes for lengths of 8, 16 and 32 bits.
#[inline(always)]
pub fn put_length(out: &mut Vec<u8>, length: usize, fix: (u8, usize), codes: [Option<u8>; 3]) {
    if length < fix.1 {
        out.push(fix.0 | length as u8);
    } else if let (Some(code), true) = (codes[0], length <= 0xFF) {
        out.extend_from_slice(&[code, length as u8]);
    } else if let (Some(code), true) = (codes[1], length <= 0xFFFF) {
        out.push(code);
        out.extend_from_slice(&(length as u16).to_be_bytes());
    } else if let Some(code) = codes[2] {
        out.push(code);
        out.extend_from_slice(&(length as u32).to_be_bytes());
    }
}

pub fn put_array(out: &mut Vec<u8>, length: usize) {
    put_length(out, length, (0x90, 16), [None, Some(0xDC), Some(0xDD)]);
}

pub fn put_map(out: &mut Vec<u8>, length: usize) {
    put_length(out, length, (0x80, 16), [None, Some(0xDE), Some(0xDF)]);
}

pub fn put_str(out: &mut Vec<u8>, text: &[u8]) {
    let codes = [Some(0xD9), Some(0xDA), Some(0xDB)];
    put_length(out, text.len(), (0xA0, 32), codes);
    out.extend_from_slice(text);
}

pub fn put_blob(out: &mut Vec<u8>, bytes: &[u8]) {
    put_length(out, bytes.len(), (0, 0), [Some(0xC4), Some(0xC5), Some(0xC6)]);
    out.extend_from_slice(bytes);
}

#[inline(always)]
pub fn put_word(out: &mut Vec<u8>, interner: &Interner, word: Word) {
    match interner.value(word) {
        Value::None => out.push(0xC0),
        Value::Bool(value) => out.push(0xC2 | u8::from(value)),
        Value::Int(value) => put_int(out, value),
        Value::Float(value) => {
            out.push(0xCB);
            out.extend_from_slice(&value.to_be_bytes());
        }
        Value::Str(Text::Long(text)) => put_str(out, text.as_bytes()),
        Value::Str(short) => {
            // Copying all nine bytes is quicker than copying some of them.
            let mut room = [0; 9];
            let length = short.bytes(&mut room).len();
            out.push(0xA0 | length as u8);
            out.extend_from_slice(&room);
            out.truncate(out.len() - room.len() + length);
        }
        Value::Bytes(bytes) => put_blob(out, bytes),
        Value::Tuple(items) | Value::Set(items) => put_row(out, interner, items),
        Value::Scalar(_) => put_scalar(out, interner.scalar(word).to_canonical()),
    }
}

/// Write a scalar as a MessagePack extension: the exponent in one byte, then the number in 8 or 16
/// bytes.
#[inline(never)]
pub fn put_scalar(out: &mut Vec<u8>, value: Scalar) {
    let width = if i64::try_from(value.number).is_ok() { 8 } else { 16 };
    out.extend_from_slice(&[0xC7, width + 1, value.code, value.exponent as u8]);
    out.extend_from_slice(&value.number.to_be_bytes()[usize::from(16 - width)..]);
}

pub fn put_row(out: &mut Vec<u8>, interner: &Interner, row: &[Word]) {
    put_array(out, row.len());
    for &word in row {
        put_word(out, interner, word);
    }
}

/// Writes rows. Long values repeat from row to row, and from peer to peer. So if a column has the
/// same interned value as in the previous row, the writer copies its bytes instead of packing it
/// again.
pub struct Writer<'w> {
    interner: &'w Interner,
    /// For each column: its last value, and where that is in `bytes`.
    last: Vec<(Word, Range<usize>)>,
    bytes: Vec<u8>,
}

impl<'w> Writer<'w> {
    pub fn new(interner: &'w Interner) -> Writer<'w> {
        Writer { interner, last: Vec::new(), bytes: Vec::with_capacity(1 << 13) }
    }

    /// Write a row. Return where its bytes are.
    fn row(&mut self, row: &[Word]) -> Range<usize> {
        let Writer { interner, last, bytes } = self;
        let start = bytes.len();
        last.resize(last.len().max(row.len()), (0, 0..0));
        put_array(bytes, row.len());
        for (&word, (known, place)) in row.iter().zip(last) {
            if handle_of(word).is_some() && word == *known {
                bytes.extend_from_within(place.clone());
            } else {
                let from = bytes.len();
                put_word(bytes, interner, word);
                (*known, *place) = (word, from..bytes.len());
            }
        }
        start..bytes.len()
    }

    /// Write rows until `bytes` bytes are written, and return the bytes of each written row.
    pub fn first_rows(&mut self, rows: &[Vec<Word>], bytes: usize) -> Vec<&[u8]> {
        let mut spans = Vec::with_capacity(rows.len());
        spans
            .extend(rows.iter().map_while(|row| (self.bytes.len() < bytes).then(|| self.row(row))));
        spans.into_iter().map(|span| &self.bytes[span]).collect()
    }
}

/// Return the first bytes of a frame of rows, up to its map of channels.
pub fn start_of_frame(sender: &str) -> Vec<u8> {
    let mut start = Vec::new();
    put_array(&mut start, 3);
    put_int(&mut start, i64::from(VERSION));
    put_str(&mut start, sender.as_bytes());
    start
}

/// Writes frames, each at most `limit` bytes long.
pub struct Frames<'f> {
    writer: Writer<'f>,
    limit: usize,
    start: Vec<u8>,
    /// The channels of the open frame: the name, the number of rows, and where the writer has them.
    channels: Vec<(Vec<u8>, usize, Range<usize>)>,
    size: usize,
    done: Vec<Vec<u8>>,
}

impl<'f> Frames<'f> {
    pub fn new(interner: &'f Interner, sender: &str, limit: usize) -> Frames<'f> {
        let (writer, start) = (Writer::new(interner), start_of_frame(sender));
        Frames { writer, limit, start, channels: Vec::new(), size: 0, done: Vec::new() }
    }

    /// Add the rows of a channel.
    pub fn add(&mut self, wire: &str, rows: &[&[Word]]) {
        for (nth, row) in rows.iter().enumerate() {
            let span = self.writer.row(row);
            if nth == 0 || self.size + span.len() > self.limit {
                self.open(wire, span.clone());
            }
            let (_, count, rows) = self.channels.last_mut().expect("a channel is open");
            (*count, rows.end) = (*count + 1, span.end);
            self.size += span.len();
        }
    }

    /// Begin a channel, in a frame that has room for its first row.
    fn open(&mut self, wire: &str, first: Range<usize>) {
        let mut name = Vec::new();
        put_str(&mut name, wire.as_bytes());
        // The headers of the map and of each array take at most 5 bytes.
        if self.size + name.len() + 5 + first.len() > self.limit {
            self.close();
        }
        if self.channels.is_empty() {
            self.size = self.start.len() + 5;
        }
        self.size += name.len() + 5;
        self.channels.push((name, 0, first));
    }

    fn close(&mut self) {
        if self.channels.is_empty() {
            return;
        }
        let mut frame = Vec::with_capacity(self.size);
        frame.extend_from_slice(&self.start);
        put_map(&mut frame, self.channels.len());
        for (name, count, rows) in self.channels.drain(..) {
            frame.extend(name);
            put_array(&mut frame, count);
            frame.extend_from_slice(&self.writer.bytes[rows]);
        }
        self.done.push(frame);
    }

    /// Return the frames with all rows since the last call.
    pub fn take(&mut self) -> impl Iterator<Item = Vec<u8>> + '_ {
        self.close();
        self.done.drain(..)
    }
}

/// The error for bytes that this decoder does not take. Python then decodes them.
pub struct Undecodable;

type Decoded<T> = Result<T, Undecodable>;

pub fn require(holds: bool) -> Decoded<()> {
    holds.then_some(()).ok_or(Undecodable)
}

pub struct Reader<'b> {
    bytes: &'b [u8],
    /// The items of the tuples that are being read, the innermost at the end.
    items: Vec<Word>,
}

impl<'b> Reader<'b> {
    pub fn new(bytes: &'b [u8]) -> Reader<'b> {
        Reader { bytes, items: Vec::new() }
    }

    /// Skip these bytes, which must come next.
    pub fn expect(&mut self, bytes: &[u8]) -> Decoded<()> {
        self.bytes = self.bytes.strip_prefix(bytes).ok_or(Undecodable)?;
        Ok(())
    }

    /// Read what `start_of_frame` has written.
    pub fn sender(&mut self) -> Decoded<&'b str> {
        if self.array()? != 3 || self.int()? != i64::from(VERSION) {
            return Err(Undecodable);
        }
        self.str()
    }

    /// Return the next byte, and leave it there.
    pub fn peek(&self) -> Option<u8> {
        self.bytes.first().copied()
    }

    /// Return the bytes that have not been read.
    pub fn rest(&self) -> &'b [u8] {
        self.bytes
    }

    pub fn at_end(&self) -> bool {
        self.bytes.is_empty()
    }

    #[inline(always)]
    pub fn take(&mut self, count: usize) -> Decoded<&'b [u8]> {
        let (head, tail) = self.bytes.split_at_checked(count).ok_or(Undecodable)?;
        self.bytes = tail;
        Ok(head)
    }

    #[inline(always)]
    fn byte(&mut self) -> Decoded<u8> {
        self.take(1).map(|bytes| bytes[0])
    }

    #[inline(always)]
    fn number(&mut self, width: usize) -> Decoded<u64> {
        Ok(self.take(width)?.iter().fold(0, |number, &byte| number << 8 | u64::from(byte)))
    }

    fn length(&mut self, width: usize) -> Decoded<usize> {
        self.number(width).map(|number| number as usize)
    }

    pub fn array(&mut self) -> Decoded<usize> {
        match self.byte()? {
            code @ 0x90..=0x9F => Ok(usize::from(code & 15)),
            0xDC => self.length(2),
            0xDD => self.length(4),
            _ => Err(Undecodable),
        }
    }

    pub fn map(&mut self) -> Decoded<usize> {
        match self.byte()? {
            code @ 0x80..=0x8F => Ok(usize::from(code & 15)),
            0xDE => self.length(2),
            0xDF => self.length(4),
            _ => Err(Undecodable),
        }
    }

    pub fn str(&mut self) -> Decoded<&'b str> {
        as_utf8(self.text()?).ok_or(Undecodable)
    }

    /// Read a string, which may not be valid UTF-8.
    #[inline(always)]
    fn text(&mut self) -> Decoded<&'b [u8]> {
        let length = match self.byte()? {
            code @ 0xA0..=0xBF => usize::from(code & 31),
            0xD9 => self.length(1)?,
            0xDA => self.length(2)?,
            0xDB => self.length(4)?,
            _ => return Err(Undecodable),
        };
        self.take(length)
    }

    pub fn blob(&mut self) -> Decoded<&'b [u8]> {
        let code @ 0xC4..=0xC6 = self.byte()? else { return Err(Undecodable) };
        let length = self.length(1 << (code - 0xC4))?;
        self.take(length)
    }

    pub fn float(&mut self) -> Decoded<f64> {
        self.expect(&[0xCB])?;
        Some(f64::from_bits(self.number(8)?)).filter(|float| !float.is_nan()).ok_or(Undecodable)
    }

    #[inline(always)]
    pub fn int(&mut self) -> Decoded<i64> {
        match self.byte()? {
            code @ 0..=0x7F => Ok(i64::from(code)),
            code @ 0xE0..=0xFF => Ok(i64::from(code as i8)),
            0xCD => self.number(2).map(|n| n as i64),
            0xCE => self.number(4).map(|n| n as i64),
            code => self.wide_int(code),
        }
    }

    fn wide_int(&mut self, code: u8) -> Decoded<i64> {
        match code {
            0xCC => self.number(1).map(|n| n as i64),
            0xCD => self.number(2).map(|n| n as i64),
            0xCE => self.number(4).map(|n| n as i64),
            0xCF => i64::try_from(self.number(8)?).map_err(|_| Undecodable),
            0xD0 => self.number(1).map(|n| i64::from(n as i8)),
            0xD1 => self.number(2).map(|n| i64::from(n as i16)),
            0xD2 => self.number(4).map(|n| i64::from(n as i32)),
            0xD3 => self.number(8).map(|n| n as i64),
            _ => Err(Undecodable),
        }
    }

    /// Read a value with `read`. If the next bytes repeat the interned value in `last`, return that
    /// word without decoding them.
    #[inline(always)]
    pub fn read_unless_repeated(
        &mut self,
        last: &mut Option<(&'b [u8], Word)>,
        read: impl FnOnce(&mut Self) -> Decoded<Word>,
    ) -> Decoded<Word> {
        let before = self.bytes;
        if let Some((bytes, word)) = *last {
            // Compare the last byte first, because different values usually differ there.
            if before.get(bytes.len() - 1) == bytes.last() && before.starts_with(bytes) {
                self.bytes = &before[bytes.len()..];
                return Ok(word);
            }
        }
        let word = read(self)?;
        *last = handle_of(word).map(|_| (&before[..before.len() - self.bytes.len()], word));
        Ok(word)
    }

    /// Read a value of a column. A lattice value that is not in normal form is left to the
    /// reference decoder.
    #[inline(always)]
    pub fn value(&mut self, interner: &mut Interner, type_: &Type) -> Decoded<Word> {
        match type_ {
            Type::Int => {
                let int = self.int()?;
                Ok(interner.int(int))
            }
            Type::Str => {
                let text = self.text()?;
                interner.text(text).ok_or(Undecodable)
            }
            Type::Float => self.float().map(|float| interner.float(float)),
            Type::Bool => match self.byte()? {
                code @ 0xC2..=0xC3 => Ok(bool_word(code == 0xC3)),
                _ => Err(Undecodable),
            },
            Type::Bytes => self.blob().map(|bytes| interner.bytes(bytes)),
            Type::Tuple(types) => self.record(interner, types),
            Type::Any | Type::Lattice(_) => self.any(interner, 0),
            Type::Scalar(_) | Type::Choices(_) | Type::Optional(_) | Type::List(_) => {
                let word = self.any(interner, 0)?;
                conform(interner, &mut NoCallbacks, word, type_).map_err(|_| Undecodable)
            }
        }
    }

    #[inline(never)]
    fn record(&mut self, interner: &mut Interner, types: &[Type]) -> Decoded<Word> {
        require(self.array()? == types.len())?;
        let start = self.items.len();
        for type_ in types {
            let item = self.value(interner, type_)?;
            self.items.push(item);
        }
        let word = interner.tuple(&self.items[start..]);
        self.items.truncate(start);
        Ok(word)
    }

    #[inline(always)]
    fn any(&mut self, interner: &mut Interner, depth: usize) -> Decoded<Word> {
        let code = self.byte()?;
        match code {
            0xC0 => Ok(NONE),
            0xC2 | 0xC3 => Ok(bool_word(code == 0xC3)),
            0x00..=0x7F => Ok(interner.int(i64::from(code))),
            0xE0..=0xFF => Ok(interner.int(i64::from(code as i8))),
            0xCC..=0xD3 => {
                let int = self.wide_int(code)?;
                Ok(interner.int(int))
            }
            0xCB => {
                let float = f64::from_bits(self.number(8)?);
                if float.is_nan() {
                    return Err(Undecodable);
                }
                Ok(interner.float(float))
            }
            0xA0..=0xBF => interner.text(self.take(usize::from(code & 31))?).ok_or(Undecodable),
            0xD9..=0xDB => {
                let length = self.length(1 << (code - 0xD9))?;
                interner.text(self.take(length)?).ok_or(Undecodable)
            }
            0xC4..=0xC6 => {
                let length = self.length(1 << (code - 0xC4))?;
                let bytes = self.take(length)?;
                Ok(interner.bytes(bytes))
            }
            0x90..=0x9F => self.items(interner, usize::from(code & 15), depth),
            0xDC | 0xDD => {
                let length = self.length(2 << (code - 0xDC))?;
                self.items(interner, length, depth)
            }
            0xC7 => self.scalar(interner),
            _ => Err(Undecodable),
        }
    }

    #[inline(never)]
    fn scalar(&mut self, interner: &mut Interner) -> Decoded<Word> {
        Ok(interner.scalar_word(self.extension()?))
    }

    /// Return whether these bytes come next.
    pub fn is_at(&self, start: &[u8]) -> bool {
        self.bytes.starts_with(start)
    }

    /// If an extension with this mark comes next, read it and return its content.
    pub fn read_extension_with_mark(&mut self, mark: u8) -> Option<&'b [u8]> {
        let mut ahead = Reader::new(self.bytes);
        let length = match ahead.byte().ok()? {
            code @ 0xC7..=0xC9 => ahead.length(1 << (code - 0xC7)).ok()?,
            code @ 0xD4..=0xD8 => 1 << (code - 0xD4),
            _ => return None,
        };
        ahead.expect(&[mark]).ok()?;
        let content = ahead.take(length).ok()?;
        self.bytes = ahead.bytes;
        Some(content)
    }

    /// Read a scalar, after its first byte.
    pub fn extension(&mut self) -> Decoded<Scalar> {
        let (length, code, exponent) = (self.byte()?, self.byte()?, i32::from(self.byte()? as i8));
        let high = i128::from(self.number(8)? as i64);
        let number = match length {
            9 => high,
            17 => high << 64 | i128::from(self.number(8)?),
            _ => return Err(Undecodable),
        };
        Scalar { code, exponent, number }.checked().ok_or(Undecodable)
    }

    #[inline(never)]
    fn items(&mut self, interner: &mut Interner, length: usize, depth: usize) -> Decoded<Word> {
        // Each item takes at least one byte, so a length beyond the end of the frame is invalid.
        if depth >= DEEPEST || length > self.bytes.len() {
            return Err(Undecodable);
        }
        let start = self.items.len();
        while self.items.len() - start < length {
            let left = length - (self.items.len() - start);
            if left >= MANY && depth + 1 < DEEPEST && self.has_short_array() {
                self.short_arrays(interner, left, depth + 1)?;
            } else {
                let item = self.any(interner, depth + 1)?;
                self.items.push(item);
            }
        }
        let word = interner.tuple(&self.items[start..]);
        self.items.truncate(start);
        Ok(word)
    }

    fn has_short_array(&self) -> bool {
        matches!(self.peek(), Some(0x90..=0x9F))
    }

    /// Read up to `most` consecutive short arrays, such as the commands of a batch, and push their
    /// tuples onto `items`.
    fn short_arrays(&mut self, interner: &mut Interner, most: usize, depth: usize) -> Decoded<()> {
        let mut starts = vec![self.items.len()];
        while starts.len() <= most.min(4 * MANY) && self.has_short_array() {
            for _ in 0..self.array()? {
                let item = self.any(interner, depth + 1)?;
                self.items.push(item);
            }
            starts.push(self.items.len());
        }
        let tuples = interner.tuples(starts.windows(2).map(|pair| &self.items[pair[0]..pair[1]]));
        self.items.splice(starts[0].., tuples);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ints_come_back() {
        for value in [0, 1, 127, 128, 255, 256, 65535, 65536, 1 << 32, i64::MAX, -1, -32, -33]
            .into_iter()
            .chain([-128, -129, -32768, -32769, -(1 << 31), -(1 << 31) - 1, i64::MIN])
        {
            let mut bytes = Vec::new();
            put_int(&mut bytes, value);
            let mut reader = Reader::new(&bytes);
            assert_eq!(reader.int().ok(), Some(value));
            assert!(reader.at_end());
        }
    }

    #[test]
    fn garbage_is_odd_and_never_more() {
        let mut interner = Interner::default();
        let mut state = 1u64;
        for _ in 0..20_000 {
            let mut bytes = Vec::new();
            for _ in 0..(state % 40) {
                state = crate::values::word::mix(state);
                bytes.push(state as u8);
            }
            state = crate::values::word::mix(state);
            let mut reader = Reader::new(&bytes);
            while reader.value(&mut interner, &Type::Any).is_ok() && !reader.at_end() {}
        }
    }
}
