//! Answers an aggregate over an event from totals that are kept up to date, once that pays.
//!
//! `runtime/evaluate/plan/totals.py` makes the two rules for this. The relation of the totals stays
//! empty until calls have read many rows. If its rule fails, it becomes empty again: that failure
//! may concern rows which no call asks for. So the totals never decide whether a tick fails.

use crate::execution::exec::{Job, Run};
use crate::maintenance::maintain::Fixpoint;
use crate::plan::program::{Totals, RULES};
use crate::values::word::Value;

/// After totals have proved useless, calls must read their table this often before the next try.
const PATIENCE: i64 = 16;

impl Fixpoint<'_, '_> {
    /// Bring totals up to date, if they are in use.
    pub fn keep_totals(&mut self, rule: usize) {
        let is_used = !self.relations[self.plan.rules[rule].head].is_empty();
        if is_used && self.aggregate_view(rule).is_err() {
            self.drop_totals(rule);
        }
    }

    fn drop_totals(&mut self, rule: usize) {
        let head = self.plan.rules[rule].head;
        self.relations[head].remove_all();
        self.note(head);
        self.forget(rule);
    }

    /// Derive the rows of an aggregate over an event. Begin to keep its totals if that pays.
    pub fn count_or_look_up(&mut self, rule: usize, totals: Totals) -> Run<()> {
        let (plan, keeping) = (self.plan, totals.keeping as usize);
        let (head, rows) = (plan.rules[keeping].head, self.rows_read(&plan.rules[keeping]) as i64);
        if !self.relations[head].is_empty() {
            if self.look_up(rule, totals.reading as usize)? {
                return Ok(());
            }
            self.drop_totals(keeping);
            self.kept(rule).waste = -PATIENCE * rows;
        }
        let before = self.work.visited[rule];
        self.recount(rule)?;
        let usual = plan.few.saturating_mul(1 + self.relations[plan.rules[rule].head].live());
        let waste = (self.work.visited[rule] - before).saturating_sub(usual);
        if waste == 0 {
            return Ok(());
        }
        self.kept(rule).waste += waste as i64;
        if 2 * self.kept(rule).waste >= rows {
            self.forget(keeping);
            let is_kept = self.recount(keeping).is_ok();
            self.note(head);
            self.kept(rule).waste = if is_kept { 0 } else { -PATIENCE * rows };
            if !is_kept {
                self.drop_totals(keeping);
            }
        }
        Ok(())
    }

    /// Derive the rows of a rule from its totals. Return false if the totals cannot tell them.
    fn look_up(&mut self, rule: usize, reading: usize) -> Run<bool> {
        let plan = self.plan;
        let (spec, head) = (&plan.rules[reading], plan.rules[rule].head);
        self.prepare(&spec.full, true);
        let Ok(found) =
            self.matches_of(&Job { counts: true, ..Job::new(reading, spec, &spec.full) })
        else {
            return Ok(false); // the rule itself reports the failure, with its own rows
        };
        let (arity, mut matches) = (plan.relations[head].arity, 0);
        for row in found.chunks_exact(arity + 1) {
            let Ok(id) = self.relations[head].insert(&row[..arity], self.round) else {
                // One group has several totals, and floats must not be rounded twice.
                self.relations[head].remove_all();
                return Ok(false);
            };
            self.relations[head].set_origin(id, RULES);
            if let Value::Int(count) = self.env.interner.value(row[arity]) {
                matches += count as usize;
            }
        }
        self.work.give_back(found);
        // The budget of a call is the same with totals and without.
        if plan.relations[head].metered {
            self.afford(rule, matches * 3)?;
        }
        Ok(true)
    }
}
