//! Counts calls and rows while a console is watching: see `runtime/node/status/traffic_counters.py`.

use crate::node::durable_frames::KEPT;
use crate::store::net_changes::next_value;
use crate::values::wire::{Reader, Undecodable};
use crate::values::word::Mixer;
use hashbrown::HashMap;

/// The outcomes that are counted without their reasons.
const USUAL: [&str; 3] = ["ok", "refused", "declined"];
/// A new reply is compared with this many of the newest entries. If an entry is equal, only its
/// count goes up.
const RECENT: usize = 16;

/// A count of equal replies: (input, name, outcome, reason, seconds taken, count).
///
/// If the input of the question is unknown, `name` is the name of that question. Otherwise `name`
/// is empty.
pub type Replies = (Option<usize>, String, String, String, f64, usize);

/// The calls of a service.
#[derive(Default)]
pub struct Calls {
    /// The arrival plan of each question that this run has read, and not answered.
    pub open: HashMap<String, usize, Mixer>,
    pub replies: Vec<Replies>,
}

impl Calls {
    /// Count a packed row `[name, [outcome, reason, rows], token]`.
    pub fn count_answer(&mut self, row: &[u8], seconds: f64) -> Result<(), Undecodable> {
        let mut reader = Reader::new(row);
        let name = reader.array().and_then(|_| reader.str())?;
        let input = self.open.remove(name);
        let outcome = reader.array().and_then(|_| reader.str())?;
        let reason = if USUAL.contains(&outcome) { "" } else { reader.str()? };
        let name = if input.is_some() { "" } else { name };
        let is_alike = |one: &&mut Replies| {
            (one.0, &*one.1, &*one.2, &*one.3, one.4) == (input, name, outcome, reason, seconds)
        };
        match self.replies.iter_mut().rev().take(RECENT).find(is_alike) {
            Some(alike) => alike.5 += 1,
            None => {
                self.replies.push((input, name.into(), outcome.into(), reason.into(), seconds, 1))
            }
        }
        Ok(())
    }
}

/// How many rows have left on each channel, by its name on the wire.
#[derive(Default)]
pub struct Sent(pub HashMap<String, usize, Mixer>);

impl Sent {
    /// Count the rows in a frame between nodes. An acknowledgement has none.
    pub fn count_frame(&mut self, body: &[u8]) -> Result<(), Undecodable> {
        let mut reader = Reader::new(body);
        if reader.expect(KEPT).is_ok() {
            let (_stream, _first, _number) = (reader.str()?, reader.int()?, reader.int()?);
            reader = Reader::new(reader.blob()?);
        } else {
            reader.sender()?;
        }
        for _ in 0..reader.map()? {
            let (wire, mut rest) = (reader.str()?, reader.rest());
            *self.0.entry_ref(wire).or_default() += Reader::new(next_value(&mut rest)?).array()?;
            reader = Reader::new(rest);
        }
        Ok(())
    }
}
