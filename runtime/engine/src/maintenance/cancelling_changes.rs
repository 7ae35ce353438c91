//! Leaves out the changes of a literal that cancel each other.
//!
//! A row that goes and a row that comes are *twins* if a rule cannot tell them apart. They agree in
//! the columns that the rest of the rule needs, and both pass the tests that concern only them. In
//! `total(t, n) & (n > 100) & tickets(id, t)`, the totals 101 and 102 of a tenant are twins. They
//! have the same matches, so the rule need not read that tenant's tickets.

use crate::execution::exec::{Delta, Job};
use crate::maintenance::strata::Fixpoint;
use crate::plan::program::{DeltaPlan, TwinPlan};
use crate::plan::steps::Step;
use std::cmp::Ordering;

/// The ids of the rows that a relation has gained and lost in this tick.
#[derive(Default)]
pub struct ChangedRowIds {
    pub came: Vec<u32>,
    pub left: Vec<u32>,
}

impl Fixpoint<'_, '_> {
    /// Return the changed rows of a literal that have no twin. Return `None` if no row has a twin,
    /// or if the rule reads so few rows that the search for twins would not pay.
    #[inline(always)]
    pub fn uncancelled_changes(&mut self, rule: usize, delta: &DeltaPlan) -> Option<ChangedRowIds> {
        self.unpaired(rule, delta, delta.twins.as_deref()?)
    }

    /// Has any changed row of a rule a twin?
    pub fn has_cancelling_changes(&mut self, rule: usize) -> bool {
        let plan = self.plan;
        plan.rules[rule].deltas.iter().any(|delta| self.uncancelled_changes(rule, delta).is_some())
    }

    #[inline(never)]
    fn unpaired(
        &mut self,
        rule: usize,
        delta: &DeltaPlan,
        twins: &TwinPlan,
    ) -> Option<ChangedRowIds> {
        let relation = &self.relations[delta.relation];
        let is_large = |step: &Step| match step {
            Step::Rows(atom) => atom.max_rows_per_match(self.relations) > self.plan.few,
            _ => false,
        };
        if !(relation.has_removed() && relation.has_added() && delta.steps.iter().any(is_large)) {
            return None;
        }
        let order = |this: &Self, a: u32, b: u32| {
            let relation = &this.relations[delta.relation];
            let needed = |id| twins.columns.iter().map(move |&column| relation.row(id)[column]);
            needed(a).cmp(needed(b))
        };
        let mut all =
            ChangedRowIds { came: relation.added().collect(), left: relation.removed().collect() };
        all.came.sort_unstable_by(|&a, &b| order(self, a, b));
        all.left.sort_unstable_by(|&a, &b| order(self, a, b));
        let (mut single, count) = (ChangedRowIds::default(), all.came.len());
        while let (Some(&new), Some(&old)) = (all.came.last(), all.left.last()) {
            match order(self, new, old) {
                Ordering::Greater => single.came.extend(all.came.pop()),
                Ordering::Less => single.left.extend(all.left.pop()),
                _ if !self.passes_own_tests(rule, twins, new) => single.came.extend(all.came.pop()),
                _ if !self.passes_own_tests(rule, twins, old) => single.left.extend(all.left.pop()),
                _ => drop((all.came.pop(), all.left.pop())),
            }
        }
        all.came.append(&mut single.came);
        all.left.append(&mut single.left);
        (all.came.len() < count).then_some(all)
    }

    /// Does a row pass its own tests? A row whose test fails does not, so the rule reports it.
    fn passes_own_tests(&mut self, rule: usize, twins: &TwinPlan, id: u32) -> bool {
        let (plan, delta) = (self.plan, Delta::Ids(&[id]));
        let job = Job { delta, exists: true, ..Job::new(rule, &plan.rules[rule], &twins.tests) };
        self.exec(&job, &mut Vec::new()).unwrap_or(false)
    }
}
