//! Reads and writes the frames of durable channels: see `MessageKind` in `runtime/network/framing.py`.

use crate::store::net_changes::skip;
use crate::values::wire::{Reader, Undecodable, start_of_frame};
use crate::values::wire::{put_array, put_blob, put_int, put_map, put_str};

pub const KEPT: &[u8] = b"\x95\x0a";
const COMMITTED: &[u8] = b"\x94\x0b";

/// The messages that a receiver has taken. For example, `(5, [7])` means all numbers up to 5, and
/// 7.
pub type ReceivedNumbers = (i64, Vec<i64>);
/// The name of a channel on the wire, and its packed rows.
pub type Channel<'b> = (&'b str, &'b [u8]);

pub enum Message<'b> {
    Kept { stream: &'b str, first: i64, number: i64, rows: &'b [u8] },
    Committed { stream: &'b str, taken: ReceivedNumbers },
}

impl<'b> Message<'b> {
    pub fn read(frame: &'b [u8]) -> Result<Message<'b>, Undecodable> {
        let mut reader = Reader::new(frame);
        let (kind, stream, first) = (reader.take(2)?, reader.str()?, reader.int()?);
        let message = match kind {
            KEPT => Message::Kept { stream, first, number: reader.int()?, rows: reader.blob()? },
            COMMITTED => {
                let beyond =
                    (0..reader.array()?).map(|_| reader.int()).collect::<Result<_, _>>()?;
                Message::Committed { stream, taken: (first, beyond) }
            }
            _ => return Err(Undecodable),
        };
        reader.at_end().then_some(message).ok_or(Undecodable)
    }

    pub fn packed(&self) -> Vec<u8> {
        let mut out = Vec::new();
        match self {
            Message::Kept { stream, first, number, rows } => {
                out.extend(KEPT);
                put_str(&mut out, stream.as_bytes());
                put_int(&mut out, *first);
                put_int(&mut out, *number);
                put_blob(&mut out, rows);
            }
            Message::Committed { stream, taken } => {
                out.extend(COMMITTED);
                put_str(&mut out, stream.as_bytes());
                put_received_numbers(&mut out, taken);
            }
        }
        out
    }
}

/// Write a `ReceivedNumbers`: its first number, and then the array of the other numbers.
pub fn put_received_numbers(out: &mut Vec<u8>, (below, beyond): &ReceivedNumbers) {
    put_int(out, *below);
    put_array(out, beyond.len());
    beyond.iter().for_each(|&number| put_int(out, number));
}

/// Return the channels in a frame of rows.
pub fn channels_in(frame: &[u8]) -> Option<Vec<Channel<'_>>> {
    let mut reader = Reader::new(frame);
    reader.sender().ok()?;
    let mut found = Vec::new();
    for _ in 0..reader.map().ok()? {
        let (wire, mut after) = (reader.str().ok()?, reader.rest());
        skip(&mut after)?;
        found.push((wire, reader.take(reader.rest().len() - after.len()).ok()?));
    }
    Some(found)
}

/// Return the rows of some channels as one map.
pub fn packed_channels(channels: &[Channel]) -> Vec<u8> {
    let mut out = Vec::new();
    put_map(&mut out, channels.len());
    for (wire, rows) in channels {
        put_str(&mut out, wire.as_bytes());
        out.extend_from_slice(rows);
    }
    out
}

/// Return a frame of rows, given the map that `packed_channels` returns.
pub fn frame_of_rows(sender: &str, channels: &[u8]) -> Vec<u8> {
    [&start_of_frame(sender), channels].concat()
}
