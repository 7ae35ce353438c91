//! Takes the rows of a frame into the next tick, and makes frames of the rows that leave.

use crate::maintenance::engine::Engine;
use crate::maintenance::state::recycle;
use crate::values::wire::{self, Frames, Reader, Undecodable};
use crate::values::word::{Mixer, Word, same_words};
use hashbrown::HashMap;
use pyo3::pyfunction;
use std::sync::Arc;

/// The usual limit on the size of a frame. A frame is larger only if a single row needs more bytes.
pub const USUAL: usize = 1 << 20;

/// The name of a node, and the order in which its frames list their channels.
pub struct Destination {
    pub address: String,
    /// The send plans, sorted by the channel's name on the network.
    wires: Vec<usize>,
}

impl Destination {
    pub fn new(engine: &Engine, address: String) -> Destination {
        let sends = &engine.plan.sends;
        let mut wires: Vec<usize> = (0..sends.len()).collect();
        wires.sort_by(|&a, &b| sends[a].wire.cmp(&sends[b].wire));
        Destination { address, wires }
    }

    /// Return the queue grouped by destination: (destination, send plan, sorted rows).
    pub fn rows_by_destination<'e>(
        &self,
        engine: &'e Engine,
    ) -> Vec<(Word, usize, Vec<&'e [Word]>)> {
        let Engine { plan, interner, queue, .. } = engine;
        let mut runs = Vec::new();
        for &place in self.wires.iter().filter(|&&place| !queue[place].is_empty()) {
            let arity = plan.relations[plan.sends[place].channel].arity;
            let mut by_peer: HashMap<Word, Vec<&[Word]>, Mixer> = HashMap::default();
            let rows: Vec<&[Word]> = queue[place].chunks_exact(arity).collect();
            for some in rows.chunk_by(|a, b| a[0] == b[0]) {
                by_peer.entry(some[0][0]).or_default().extend_from_slice(some);
            }
            for (to, mut rows) in by_peer {
                let order = |a: &&[Word], b: &&[Word]| interner.cmp_rows(&a[1..], &b[1..]);
                if !rows.is_sorted_by(|a, b| order(a, b).is_lt()) {
                    rows.sort_unstable_by(order);
                    rows.dedup_by(|a, b| same_words(a, b));
                }
                runs.push((to, place, rows));
            }
        }
        runs.sort_by(|a, b| interner.cmp(a.0, b.0));
        runs
    }

    /// Empty the queue. Return its frames, each with its destination.
    pub fn frames(&self, engine: &mut Engine, limit: usize) -> Vec<(Word, Vec<u8>)> {
        let mut found = Vec::new();
        if engine.queue.iter().all(|queue| queue.is_empty()) {
            return found;
        }
        let mut frames = Frames::new(&engine.interner, &self.address, limit);
        for peer in self.rows_by_destination(engine).chunk_by(|a, b| a.0 == b.0) {
            for (_, place, rows) in peer {
                frames.add(&engine.plan.sends[*place].wire, rows);
            }
            found.extend(frames.take().map(|frame| (peer[0].0, frame)));
        }
        engine.queue.iter_mut().for_each(recycle);
        found
    }
}

/// How many words of each channel had arrived for the next tick at one moment.
pub struct ArrivalMark(Vec<usize>);

impl ArrivalMark {
    pub fn of(engine: &Engine) -> ArrivalMark {
        ArrivalMark(engine.arrivals.iter().map(Vec::len).collect())
    }

    /// Return the rows that have arrived since this mark, each with the place of its channel.
    pub fn rows_since<'a>(
        &'a self,
        engine: &'a Engine,
    ) -> impl Iterator<Item = (usize, &'a [Word])> {
        let later = engine.arrivals.iter().zip(&self.0).map(|(words, &mark)| &words[mark..]);
        later.enumerate().filter(|(_, words)| !words.is_empty()).flat_map(|(place, words)| {
            let arity = engine.plan.relations[engine.plan.arrivals[place].relation].arity;
            words.chunks_exact(arity).map(move |row| (place, row))
        })
    }

    /// Remove the rows that have arrived since this mark from the next tick.
    pub fn undo(self, engine: &mut Engine) {
        for (words, mark) in engine.arrivals.iter_mut().zip(self.0) {
            words.truncate(mark);
        }
    }
}

/// Put the rows of a frame into the next tick, and return their number and the sender.
///
/// If any part of the frame is irregular, change nothing and return `None`.
pub fn take_frame<'f>(engine: &mut Engine, frame: &'f [u8]) -> Option<(usize, &'f str)> {
    if frame.len() > wire::LARGEST {
        return None;
    }
    let mark = ArrivalMark::of(engine);
    let taken = read_frame(engine, frame).ok();
    if taken.is_none() {
        mark.undo(engine);
    }
    taken
}

/// Would `take_frame` take a frame?
pub fn can_take_frame(engine: &mut Engine, frame: &[u8]) -> bool {
    let mark = ArrivalMark::of(engine);
    let is_taken = take_frame(engine, frame).is_some();
    mark.undo(engine);
    is_taken
}

fn read_frame<'f>(engine: &mut Engine, frame: &'f [u8]) -> Result<(usize, &'f str), Undecodable> {
    let plan = Arc::clone(&engine.plan);
    let mut reader = Reader::new(frame);
    let sender = reader.sender()?;
    let mut count = 0;
    for _ in 0..reader.map()? {
        let name = Some(reader.str()?);
        let place = plan
            .arrivals
            .iter()
            .position(|spec| spec.wire.as_deref() == name)
            .ok_or(Undecodable)?;
        let types = &plan.relations[plan.arrivals[place].relation].types;
        let rows = reader.array()?;
        let mut last_row = vec![None; types.len()];
        for _ in 0..rows {
            if reader.array()? != types.len() {
                return Err(Undecodable);
            }
            let start = engine.arrivals[place].len();
            for (type_, last) in types.iter().zip(&mut last_row) {
                let word = reader.read_unless_repeated(last, |reader| {
                    let word = reader.value(&mut engine.interner, type_)?;
                    engine.normalize_lattice(word, type_).ok_or(Undecodable)
                })?;
                engine.arrivals[place].push(word);
            }
            if engine.arrivals[place][start] != engine.here {
                return Err(Undecodable);
            }
        }
        count += rows;
    }
    reader.at_end().then_some((count, sender)).ok_or(Undecodable)
}

/// Split off the first frame, if it is complete. Return its body and the bytes after it.
pub fn first_frame(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = bytes.split_first_chunk()?;
    rest.split_at_checked(u32::from_be_bytes(*length) as usize)
}

/// Like `first_frame`, for a frame that may end with a checksum. A wrong checksum gives `None`.
pub fn first_intact_frame(bytes: &[u8], has_checksum: bool) -> Option<(&[u8], &[u8])> {
    let (body, rest) = first_frame(bytes)?;
    if !has_checksum {
        return Some((body, rest));
    }
    let (body, checksum) = body.split_last_chunk()?;
    (crc32(body) == u32::from_be_bytes(*checksum)).then_some((body, rest))
}

/// Return what `zlib.crc32` returns, in less time.
#[pyfunction]
pub fn crc32(body: &[u8]) -> u32 {
    crc32fast::hash(body)
}
