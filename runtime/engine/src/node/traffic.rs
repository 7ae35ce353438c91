//! Counts calls and rows while a console looks: see `runtime/node/status/traffic.py`.

use crate::node::messages::KEPT;
use crate::store::changes::next_value;
use crate::values::wire::{Odd, Reader};
use crate::values::word::Mixer;
use hashbrown::HashMap;

/// The outcomes whose reasons nobody reads.
const USUAL: [&str; 3] = ["ok", "refused", "declined"];
/// How many of the newest counts may take one more reply.
const RECENT: usize = 16;

/// Replies that are alike: the input of their questions, or else the name of the one question;
/// the outcome and the reason; the seconds that they have taken; and their number.
pub type Replies = (Option<usize>, String, String, String, f64, usize);

/// The calls of a service.
#[derive(Default)]
pub struct Calls {
    /// The arrival of each question that this run has read, and not answered.
    pub open: HashMap<String, usize, Mixer>,
    pub replies: Vec<Replies>,
}

impl Calls {
    /// Count a packed row `[name, [outcome, reason, rows], token]`.
    pub fn answered(&mut self, row: &[u8], seconds: f64) -> Result<(), Odd> {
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
    pub fn frame(&mut self, body: &[u8]) -> Result<(), Odd> {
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
