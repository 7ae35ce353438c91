//! Builds the indexes that a plan is about to read, and brings the sorted ones up to date.
//!
//! A sorted index makes each write slower. So most are built only once a bucket is large. Until
//! then, a step reads the whole bucket.

use crate::maintenance::strata::Fixpoint;
use crate::plan::steps::{Access, Branch, Step, Steps, UsedIndex};
use crate::relations::sorted_index::{self, Ranking};
use std::time::{Duration, Instant};

/// A call with a time limit spends at most this long on an index. Later calls go on with it.
const SLICE: Duration = Duration::from_secs(1);

impl Fixpoint<'_, '_> {
    /// Build the indexes that a plan reads. If `lone` is set, skip relations with at most one row.
    pub fn prepare(&mut self, steps: &Steps, lone: bool) {
        self.prepare_branch(steps, &steps.main, lone, false);
    }

    /// Build the indexes of a branch, and of its own branches if a match could take them.
    #[inline(always)]
    pub fn prepare_branch(&mut self, steps: &Steps, branch: &Branch, lone: bool, is_bulk: bool) {
        if !(branch.indexes.is_empty() && branch.forks.is_empty()) {
            self.build_indexes(steps, branch, lone, is_bulk);
        }
    }

    fn build_indexes(&mut self, steps: &Steps, branch: &Branch, lone: bool, is_bulk: bool) {
        for index in &branch.indexes {
            let relation = &mut self.relations[index.relation];
            if lone && (relation.is_empty() || relation.only_row().is_some()) {
                continue;
            }
            match index.order {
                None => relation.ensure_index(index.slot, &index.columns),
                Some(column) => self.sort(steps, index, column),
            }
        }
        for &at in &branch.forks {
            let may_divert = steps.atom(at + 1).max_rows_per_match(self.relations)
                > self.env.small_bucket_size(is_bulk);
            if let (Step::Fork(branches), true) = (&steps[at], may_divert) {
                branches
                    .iter()
                    .for_each(|branch| self.prepare_branch(steps, branch, false, is_bulk));
            }
        }
    }

    /// Return a limit on the number of matches that reach a step, if the relations show one.
    fn max_matches_before(&self, steps: &Steps, at: usize) -> Option<usize> {
        steps[..at].iter().try_fold(1, |matches: usize, step| match step {
            Step::Rows(atom) if atom.access != Access::Delta => {
                matches.checked_mul(atom.max_rows_per_match(self.relations).max(1))
            }
            Step::Rows(_) | Step::Each(_) | Step::End => None,
            _ => Some(matches),
        })
    }

    /// Build an index, and its order by a column if that pays.
    #[inline(never)]
    pub fn sort(&mut self, steps: &Steps, index: &UsedIndex, column: u16) {
        // The index of an event serves only one tick, so it pays only if many matches read it.
        let is_seldom_read = self.plan.relations[index.relation].ephemeral
            && self
                .max_matches_before(steps, index.step)
                .is_some_and(|matches| matches <= self.env.few / 2);
        let (relation, env) = (&mut self.relations[index.relation], &mut self.env);
        let few = if is_seldom_read { usize::MAX } else { env.few };
        let order = steps.atom(index.step).order.as_ref();
        let is_small = |rows| order.is_some_and(|order| order.ignores_bucket(rows, few));
        if index.columns.is_empty() && is_small(relation.span().len()) {
            return;
        }
        relation.ensure_index(index.slot, &index.columns);
        if is_small(relation.max_bucket_size(index.slot)) {
            return;
        }
        let Some(number) = usize::from(column).checked_sub(relation.arity) else {
            return relation.sort(index.slot, column, |row| {
                Ranking::At(sorted_index::rank_in_index(env.interner, row[usize::from(column)]))
            });
        };
        let computed = &self.plan.relations[index.relation].computed[number];
        let end = env.in_advance_until.or(computed.is_timed.then(|| Instant::now() + SLICE));
        // No limit of a tick may depend on an index, and no index on such a limit.
        let created = env.interner.created_bytes;
        let ceiling = std::mem::replace(&mut env.byte_ceiling, usize::MAX);
        relation.sort(index.slot, column, |row| {
            if env.has_fault || end.is_some_and(|end| end < Instant::now()) {
                env.has_postponed |= !env.has_fault;
                return Ranking::Later;
            }
            let rank = computed.rank(row, &mut self.work.columns, env);
            match rank {
                // A call that needs the row may have more time.
                _ if env.has_fault && env.in_advance_until.is_some() => Ranking::Later,
                // The function may hang for further rows too, which no call asks for.
                _ if env.has_fault => Ranking::GiveUp,
                Some(rank) => Ranking::At(rank),
                None => Ranking::Never,
            }
        });
        env.byte_ceiling = ceiling.saturating_add(env.interner.created_bytes - created);
    }
}
