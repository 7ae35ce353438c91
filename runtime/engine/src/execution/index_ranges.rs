//! Which rows of a sorted index a match must read, and the ranks of computed columns.
//!
//! A range only spares rows for which a later step would be false. So it includes each row for
//! which that step could fail.

use crate::execution::match_batch::{Column, Registers};
use crate::execution::tick_environment::Env;
use crate::plan::program::ComputedColumn;
use crate::plan::steps::{Bound, Hint, Order, SafeRange};
use crate::relations::batch_lanes::LANES;
use crate::relations::relation::Relation;
use crate::relations::sorted_index::{self, BOTTOM, FAILED, GREATEST, LEAST, Rank, Ranks};
use crate::values::interner::Interner;
use crate::values::word::{FALSE, NONE, Value, Word, mix};

const NO_RANKS: Ranks = Ranks::new(LEAST, BOTTOM);
/// The ways in which a range widens at its lower end, and at its upper end.
const DOWN: i8 = -1;
const UP: i8 = 1;

impl Hint {
    /// Return whether the step that reads the value ignores it in any case.
    #[inline(always)]
    pub fn is_ignored(&self, relations: &[Relation], few: usize) -> bool {
        self.relation.is_some_and(|relation| relations[relation].span().len() <= few)
    }

    /// Return the value, or `None` if a lookup by it might miss a row.
    ///
    /// That is so if some int is near an overflow: its row fails the tick, whatever the value is.
    pub fn eval(&self, regs: Registers, env: &mut Env) -> Option<Word> {
        let word = self.value.eval(regs, env).ok()?;
        let Some(amount) = &self.amount else {
            return Some(word);
        };
        let amount = amount.eval(regs, env).ok()?;
        match (env.interner.value(word), env.interner.value(amount)) {
            (Value::Int(_), Value::Int(amount)) if env.interner.can_add(amount) => Some(word),
            _ => None,
        }
    }
}

impl Order {
    /// Return whether a bucket is read as a whole. A scan that stops early would read it all, too.
    pub fn ignores_bucket(&self, rows: usize, few: usize) -> bool {
        self.is_lazy && rows <= few && (self.first == 0 || rows <= self.first)
    }

    /// Return the rows of a bucket that a match must read, among those with an id below `cap`.
    /// Return `None` if the bucket is small, or its order is not known.
    pub fn rows<'r>(
        &self,
        relation: &'r Relation,
        (slot, key): (usize, &[Word]),
        cap: u32,
        regs: Registers,
        env: &Env,
    ) -> Option<impl Iterator<Item = u32> + use<'r>> {
        if self.is_lazy && self.ignores_bucket(relation.rows_of(slot, key).len(), env.few) {
            return None;
        }
        let (index, bucket) = relation.sorted(slot, key, self.column)?;
        let ranges = index.has_all_below(cap).then(|| self.ranks(env.interner, regs).0)?;
        Some(ranges.into_iter().flat_map(move |ranks| index.rows(bucket, ranks)).map(|row| row.1))
    }

    /// Return the ranges of ranks that a match must read, lowest first, and the rank of `start`.
    pub fn ranks(&self, interner: &Interner, regs: Registers) -> ([Ranks; 3], Option<Rank>) {
        if !self.equal.is_empty() {
            let values = self.equal.iter().map(|&one| regs.operand(one));
            let rank = values.fold(0, |rank, word| with_value(interner, rank, word));
            return ([NO_RANKS, Rank::new(rank)..=Rank::new(rank), FAILED..=FAILED], None);
        }
        let rank = |bound: &Bound, outward| match self.safe {
            Some(safe) => bound.shifted_rank(interner, regs, safe, outward),
            None => bound.rank(interner, regs, outward),
        };
        let least = self.least.iter().filter_map(|one| rank(one, DOWN)).max();
        let most = self.most.iter().filter_map(|one| rank(one, UP)).min();
        if let Some(safe) = self.safe {
            let [lowest, highest] = [safe.0, safe.1].map(sorted_index::of_float);
            let least = least.unwrap_or(BOTTOM).max(Rank::new(lowest + 1));
            let most = most.unwrap_or(FAILED).min(Rank::new(highest - 1));
            return ([BOTTOM..=Rank::new(lowest), least..=most, Rank::new(highest)..=FAILED], None);
        }
        // None passes no comparison with a value.
        let least = least.unwrap_or(if self.skips_none || most.is_some() { LEAST } else { BOTTOM });
        let most = most.unwrap_or(GREATEST);
        let start = self.start.and_then(|start| match regs.operand(start) {
            FALSE => Some(BOTTOM),
            word => sorted_index::rank(interner, word),
        });
        let ranks = match start.clone() {
            Some(start) if self.descending => least..=most.min(start),
            Some(start) => least.max(start)..=most,
            None => least..=most,
        };
        ([NO_RANKS, ranks, FAILED..=FAILED], start)
    }
}

impl Bound {
    /// Return the outermost rank of a value within this bound.
    fn rank(&self, interner: &Interner, regs: Registers, outward: i8) -> Option<Rank> {
        let word = regs.operand(self.value);
        if self.is_prefix {
            let (least, most) = sorted_index::ranks_with_prefix(interner, word)?.into_inner();
            return Some(if outward == UP { most } else { least });
        }
        let rank = sorted_index::rank(interner, word)?;
        match self.is_strict && sorted_index::has_own_rank(interner, word) {
            true => rank.head.checked_add_signed((-outward).into()).map(Rank::new),
            false => Some(rank),
        }
    }

    /// Return a rank so far beyond the shifted bound that no rounding matters.
    fn shifted_rank(
        &self,
        interner: &Interner,
        regs: Registers,
        safe: SafeRange,
        outward: i8,
    ) -> Option<Rank> {
        let bound = sorted_index::number(interner, regs.operand(self.value))?;
        let slack = (bound.abs() + self.shift.abs()) * 16.0 * f64::EPSILON;
        let moved = bound + self.shift + f64::from(outward) * slack;
        (safe.0 < bound && bound < safe.1).then(|| Rank::new(sorted_index::of_float(moved)))
    }
}

/// Add a value to the rank of a hashed column.
fn with_value(interner: &Interner, rank: u64, word: Word) -> u64 {
    mix(rank ^ sorted_index::hash(interner, word)) >> 1
}

impl ComputedColumn {
    /// Return the rank of a row, or `None` if it can be in no match. `columns` is scratch memory.
    pub fn rank(&self, row: &[Word], columns: &mut Vec<Column>, env: &mut Env) -> Option<Rank> {
        if columns.len() < row.len() {
            columns.resize(row.len(), [NONE; LANES]);
        }
        columns.iter_mut().zip(row).for_each(|(column, &word)| column[0] = word);
        let regs = Registers { columns, lane: 0 };
        let mut has_failed = false;
        for test in &self.tests {
            match test.eval_condition(regs, env) {
                Ok(false) => return None,
                passed => has_failed |= passed.is_err(),
            }
        }
        if has_failed {
            return Some(FAILED);
        }
        let mut rank = Rank::new(0);
        for (value, type_) in &self.values {
            let Ok(word) = value.eval(regs, env) else {
                return Some(FAILED);
            };
            let word = env.conform_to_column(word, type_);
            rank = match self.is_hashed {
                true => Rank::new(with_value(env.interner, rank.head, word)),
                false => sorted_index::rank_in_index(env.interner, word),
            };
        }
        Some(rank)
    }
}
