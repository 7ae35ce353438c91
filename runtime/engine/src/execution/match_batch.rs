//! A batch: up to 64 partial matches of a rule, which pass through each step together.
//!
//! Each match has a *lane*, and each register has a column with a value for every lane. So a step
//! decides once what to do, and then does it in a short loop over the lanes. A lookup in a large
//! relation first prefetches for all lanes, so that their cache misses overlap. If a computation
//! fails, that match runs through the remaining steps alone, because the failure counts only if all
//! other literals match.

use crate::plan::steps::{Atom, Operand};
use crate::relations::batch_lanes::{LANES, Lanes};
use crate::values::word::Word;
use std::ops::{Index, Range};

/// The values of one register.
pub type Column = [Word; LANES];

/// The registers of one match.
#[derive(Clone, Copy)]
pub struct Registers<'r> {
    pub columns: &'r [Column],
    pub lane: usize,
}

impl Registers<'_> {
    #[inline(always)]
    pub fn operand(self, operand: Operand) -> Word {
        match operand {
            Operand::Reg(reg) => self[reg],
            Operand::Const(word) => word,
        }
    }
}

impl Index<u16> for Registers<'_> {
    type Output = Word;

    #[inline(always)]
    fn index(&self, reg: u16) -> &Word {
        &self.columns[usize::from(reg)][self.lane % LANES]
    }
}

pub struct Batch<'b> {
    /// A column for each register. Further columns are spare room for later batches.
    pub columns: &'b mut [Column],
    /// The lanes whose matches have passed all steps so far.
    pub lanes: Lanes,
    pub trail: Option<&'b RowLineage<'b>>,
}

impl Batch<'_> {
    #[inline(always)]
    pub fn lane(&self, lane: usize) -> Registers<'_> {
        Registers { columns: self.columns, lane }
    }

    #[inline(always)]
    pub fn set(&mut self, reg: u16, lane: usize, word: Word) {
        self.columns[usize::from(reg)][lane % LANES] = word;
    }

    /// Copy the values of a register, one for each match.
    pub fn read(&self, reg: u16, values: &mut [Word]) {
        let column = &self.columns[usize::from(reg)];
        match self.lanes.has_no_gaps() {
            true => values.copy_from_slice(&column[..values.len()]),
            false => values.iter_mut().zip(self.lanes).for_each(|(to, lane)| *to = column[lane]),
        }
    }

    /// Store one value for each match in a register.
    pub fn write(&mut self, reg: u16, values: &[Word]) {
        let column = &mut self.columns[usize::from(reg)];
        match self.lanes.has_no_gaps() {
            true => column[..values.len()].copy_from_slice(values),
            false => self.lanes.zip(values).for_each(|(lane, &word)| column[lane] = word),
        }
    }

    /// Return the part of this batch that has these lanes.
    pub fn select_lanes(&mut self, lanes: Lanes) -> Batch<'_> {
        Batch { columns: self.columns, lanes, trail: self.trail }
    }

    /// Return a new batch with a lane for each result of a step. Each lane gets a copy of the
    /// `carried` registers of the match that led to its result. `width` is the number of registers.
    pub fn expand_results<'n>(
        &'n mut self,
        width: usize,
        carried: &[u16],
        trail: &'n RowLineage,
    ) -> Batch<'n> {
        let (old, new) = self.columns.split_at_mut(width);
        for &reg in carried {
            let (from, to) = (&old[usize::from(reg)], &mut new[usize::from(reg)]);
            for (word, &lane) in to.iter_mut().zip(trail.found.lanes()) {
                *word = from[usize::from(lane) % LANES];
            }
        }
        Batch { columns: new, lanes: Lanes::first(trail.found.count), trail: Some(trail) }
    }
}

/// The results of a step: for each one, the lane that it belongs to, and the id of its row.
pub struct StepResults {
    lanes: [u8; LANES],
    ids: [u32; LANES],
    pub count: usize,
}

impl StepResults {
    pub fn new() -> StepResults {
        StepResults { lanes: [0; LANES], ids: [0; LANES], count: 0 }
    }

    /// Add a result if `fits` is true, without a branch. The caller ensures that there is room.
    #[inline(always)]
    pub fn push_if(&mut self, fits: bool, lane: usize, id: u32) {
        self.lanes[self.count % LANES] = lane as u8;
        self.ids[self.count % LANES] = id;
        self.count += usize::from(fits);
    }

    /// Add the ids for which `fits` holds, until there are `full` results. There must be room.
    #[inline(always)]
    pub fn fill(
        &mut self,
        full: usize,
        lane: usize,
        ids: impl Iterator<Item = u32>,
        fits: impl Fn(u32) -> bool,
    ) {
        let mut count = self.count; // stays in a register
        for id in ids {
            (self.lanes[count % LANES], self.ids[count % LANES]) = (lane as u8, id);
            count += usize::from(fits(id));
            if count == full {
                break;
            }
        }
        self.count = count;
    }

    /// Add results with consecutive ids. There must be room.
    pub fn extend(&mut self, lane: usize, ids: Range<u32>) {
        let added = self.count..self.count + ids.len();
        self.lanes[added.clone()].fill(lane as u8);
        self.ids[added.clone()].iter_mut().zip(ids).for_each(|(place, id)| *place = id);
        self.count = added.end;
    }

    pub fn lanes(&self) -> &[u8] {
        &self.lanes[..self.count]
    }

    pub fn ids(&self) -> &[u32] {
        &self.ids[..self.count]
    }

    /// Return the lanes that have a result.
    pub fn lanes_with_results(&self) -> Lanes {
        Lanes(self.lanes().iter().fold(0, |all, &lane| all | 1 << (lane % LANES as u8)))
    }
}

/// The rows from which the matches of a batch were made: a linked list from the last step back to
/// the first.
pub struct RowLineage<'t> {
    pub before: Option<&'t RowLineage<'t>>,
    /// The atom whose rows were found, or `None` if the step went through the elements of a set.
    pub atom: Option<&'t Atom>,
    pub found: &'t StepResults,
    /// Set if each result got a new lane.
    pub spread: bool,
}

impl RowLineage<'_> {
    /// Add the atoms that led to a match, each with the id of its row.
    pub fn collect_lineage<'t>(&'t self, lane: usize, rows: &mut Vec<(&'t Atom, u32)>) {
        let lanes = self.found.lanes();
        let nth = if self.spread { lane } else { lanes.partition_point(|&at| at < lane as u8) };
        rows.extend(self.atom.map(|atom| (atom, self.found.ids[nth])));
        if let Some(before) = self.before {
            before.collect_lineage(lanes[nth].into(), rows);
        }
    }
}
