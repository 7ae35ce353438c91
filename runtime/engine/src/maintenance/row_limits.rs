//! Fails a tick in which an insert makes a row too large: see `RowLimit` in `evaluator.py`.

use crate::execution::exec::{TickFailure, TickResult};
use crate::maintenance::state::NextTick;
use crate::plan::program::{ARRIVAL, Plan};
use crate::relations::relation::Relation;
use crate::values::interner::Interner;
use crate::values::layered_sets::LARGE;
use crate::values::wire::{put_array, put_word};
use crate::values::word::Word;

enum Limited {
    /// The numbers of a table plan and of its relation.
    Table(usize, usize),
    /// The numbers of a send plan and of its channel's relation.
    Send(usize, usize),
}

pub struct RowLimit {
    of: Limited,
    /// The numbers of arrival plans.
    inputs: Vec<usize>,
    bytes: usize,
    message: String,
}

impl RowLimit {
    /// Return the limit for a table or a wire name, or `None` if the plan writes no such rows.
    pub fn new(
        plan: &Plan,
        (name, is_table, inputs, bytes, message): (String, bool, Vec<String>, usize, String),
    ) -> Option<RowLimit> {
        let of = if is_table {
            let place = plan.tables.iter().position(|table| table.name == name)?;
            Limited::Table(place, plan.tables[place].relation)
        } else {
            let place = plan.sends.iter().position(|send| send.wire == name)?;
            Limited::Send(place, plan.sends[place].channel)
        };
        let arrivals = 0..plan.arrivals.len();
        let inputs = arrivals.filter(|&at| inputs.contains(&plan.arrivals[at].name)).collect();
        Some(RowLimit { of, inputs, bytes, message })
    }
}

/// Check the rows that a tick has added, staged or sent. Call this before its commit.
pub fn check_row_sizes(
    limits: &[RowLimit],
    interner: &mut Interner,
    relations: &[Relation],
    next: &NextTick,
    arrivals: &[Vec<Word>],
) -> TickResult<()> {
    let mut scratch = Vec::new();
    let has_rows = |&input: &usize| arrivals.get(input).is_some_and(|rows| !rows.is_empty());
    for limit in limits.iter().filter(|limit| limit.inputs.iter().any(has_rows)) {
        let is_too_large = |row: &[Word]| {
            let each = row.iter().map(|&word| wire_bytes(interner, word, &mut scratch));
            each.sum::<usize>() > limit.bytes
        };
        let has_failed = match limit.of {
            Limited::Table(place, relation) => {
                let table = &relations[relation];
                let staged = next.pending[place].new.chunks_exact(table.arity);
                table.added().map(|id| table.row(id)).chain(staged).any(is_too_large)
            }
            Limited::Send(place, channel) => {
                next.leaving[place].chunks_exact(relations[channel].arity).any(is_too_large)
            }
        };
        if has_failed {
            return Err(TickFailure::new(vec![ARRIVAL], Vec::new(), limit.message.clone()));
        }
    }
    Ok(())
}

/// Return the bytes of a value in a message. `scratch` is any buffer.
fn wire_bytes(interner: &mut Interner, word: Word, scratch: &mut Vec<u8>) -> usize {
    let len = interner.set_len(word);
    scratch.clear();
    if len >= LARGE {
        put_array(scratch, len);
        let layers = interner.layers(&word).to_vec();
        let header = scratch.len();
        return header
            + layers.iter().map(|&one| layer_bytes(interner, one, scratch)).sum::<usize>();
    }
    match interner.tuple_items(word).len() {
        0 => {
            put_word(scratch, interner, word);
            scratch.len()
        }
        items => {
            put_array(scratch, items);
            (0..items).fold(scratch.len(), |sum, at| {
                sum + wire_bytes(interner, interner.tuple_items(word)[at], scratch)
            })
        }
    }
}

fn layer_bytes(interner: &mut Interner, layer: Word, scratch: &mut Vec<u8>) -> usize {
    let is_large = interner.set_len(layer) >= LARGE;
    if is_large && let Some(bytes) = interner.facts(layer).bytes {
        return bytes;
    }
    let mut bytes = 0;
    for &item in interner.set_items(layer) {
        scratch.clear();
        put_word(scratch, interner, item);
        bytes += scratch.len();
    }
    if is_large {
        interner.facts(layer).bytes = Some(bytes);
    }
    bytes
}
