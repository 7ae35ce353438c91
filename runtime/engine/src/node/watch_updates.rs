//! Sends the rows of outputs to the clients that watch them: see `runtime/node/clients/request_handlers.py`.

use crate::maintenance::engine::{Engine, TickSeries};
use crate::maintenance::state::{Outcome, OutputRows};
use crate::node::connections::Connections;
use crate::node::frames::USUAL;
use crate::values::wire::{put_array, put_int, put_row};
use pyo3::prelude::*;
use std::os::fd::RawFd;

/// How `[9, watch, tick, added, removed, false]` begins and ends.
const UPDATE: &[u8] = b"\x96\x09";
const NOT_FIRST: u8 = 0xC2;
/// The most rows in an update that the engine sends. Python splits and sends larger updates.
const ROWS: usize = 20_000;

/// For each watching client: its socket and the number of its request. `None` if Python must send
/// the updates.
type Watchers = Option<Vec<(RawFd, i64)>>;

/// The watched outputs. The watchers of an output are fetched when a tick first changes it.
pub struct Updates(Vec<(usize, Option<Watchers>)>);

/// An update: the index of its output in `Updates`, and the bytes of the message from the tick
/// number on.
pub struct Update(usize, Vec<u8>);

impl Updates {
    pub fn new(watched: impl Iterator<Item = usize>) -> Updates {
        Updates(watched.map(|output| (output, None)).collect())
    }

    pub fn has_watchers(&self) -> bool {
        !self.0.is_empty()
    }

    pub fn is_watched(&self, output: usize) -> bool {
        self.0.iter().any(|one| one.0 == output)
    }

    /// Return the updates of a series, or `None` if Python must send them.
    pub fn of(
        &mut self,
        engine: &Engine,
        links: &mut Connections,
        done: &TickSeries,
    ) -> Option<Vec<Update>> {
        let mut found = Vec::new();
        for tick in &done.shown {
            for (place, (output, watchers)) in self.0.iter_mut().enumerate() {
                let Some(rest) = packed(engine, tick, *output)? else { continue };
                let name = &engine.plan.outputs[*output].name;
                watchers.get_or_insert_with(|| watchers_of(links, name)).as_ref()?;
                found.push(Update(place, rest));
            }
        }
        Some(found)
    }

    pub fn send(&self, links: &mut Connections, updates: &[Update]) {
        for Update(place, rest) in updates {
            for &(socket, watch) in self.0[*place].1.iter().flatten().flatten() {
                let mut body = UPDATE.to_vec();
                put_int(&mut body, watch);
                body.extend_from_slice(rest);
                links.queue_frame(socket, &body);
            }
        }
    }
}

fn watchers_of(links: &mut Connections, output: &str) -> Watchers {
    let found: Watchers =
        links.call_python(|lender| lender.call_method1("watchers", (output,))?.extract())?;
    found.filter(|all| all.iter().all(|&(socket, _)| links.get(socket).is_some()))
}

/// Pack the part of an update that all watchers share: the tick number and the rows.
///
/// Return `Some(None)` if the tick has not changed the output, and `None` if the update is so long
/// that Python must send it.
fn packed(engine: &Engine, tick: &Outcome, output: usize) -> Option<Option<Vec<u8>>> {
    fn rows<'s>(all: &[&'s OutputRows], output: usize) -> Vec<&'s Vec<u64>> {
        let own = all.iter().copied().flatten().filter(|one| one.0 == output);
        own.flat_map(|one| &one.1).collect()
    }
    let (added, removed) =
        (rows(&[&tick.events, &tick.added], output), rows(&[&tick.removed], output));
    if added.is_empty() && removed.is_empty() {
        return Some(None);
    }
    let mut rest = Vec::new();
    put_int(&mut rest, tick.number);
    for some in [added, removed] {
        put_array(&mut rest, some.len());
        for row in &some {
            put_row(&mut rest, &engine.interner, row);
            (some.len() <= ROWS && rest.len() <= USUAL).then_some(())?;
        }
    }
    rest.push(NOT_FIRST);
    Some(Some(rest))
}
