//! Answers an aggregate over an event from totals that are kept up to date, once that pays.
//!
//! `runtime/evaluate/plan/totals.py` makes the two rules for this. The relation of the totals stays
//! empty until calls have read many rows. If its rule fails, it becomes empty again: that failure
//! may concern rows which no call asks for. So the totals never decide whether a tick fails.
//!
//! In a join, one changed row may move many totals. The totals are dropped if such changes read
//! more rows than the calls save.

use crate::execution::exec::{Job, Run};
use crate::maintenance::maintain::Fixpoint;
use crate::plan::program::{Totals, RULES};
use crate::values::word::Value;

/// After totals have proved useless, calls must read their table this often before the next try.
const PATIENCE: i64 = 16;
/// Totals are dropped once their updates have read their tables this often, beyond what calls save.
const UPKEEP: usize = 4;

impl Fixpoint<'_, '_> {
    /// Bring totals up to date, if they are in use.
    pub fn keep_totals(&mut self, rule: usize) {
        let (spec, before) = (&self.plan.rules[rule], self.work.visited[rule]);
        let is_used = !self.relations[spec.head].is_empty();
        if is_used && (self.aggregate_view(rule).is_err() || self.is_too_dear(rule, before)) {
            self.drop_totals(rule);
        }
    }

    /// Note the work of an update, and return whether the totals of a join no longer pay. `before`
    /// is the rule's count of visited rows before that update.
    fn is_too_dear(&mut self, rule: usize, before: usize) -> bool {
        let spec = &self.plan.rules[rule];
        let relations = spec.deltas.iter().map(|delta| &self.relations[delta.relation]);
        let changes: usize = relations.map(|one| one.added().count() + one.removed().count()).sum();
        let usual = self.plan.few.saturating_add(spec.deltas.len()).saturating_mul(changes);
        let waste = (self.work.visited[rule] - before).saturating_sub(usual);
        if waste == 0 || spec.reads.len() == 1 {
            return false;
        }
        self.kept(rule).upkeep += waste;
        self.kept(rule).upkeep > UPKEEP * self.rows_read(spec)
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
            if self.look_up(rule, totals)? {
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
    fn look_up(&mut self, rule: usize, totals: Totals) -> Run<bool> {
        let (plan, reading) = (self.plan, totals.reading as usize);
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
        if let Some(kept) = &mut self.work.matches[totals.keeping as usize] {
            kept.upkeep = kept.upkeep.saturating_sub(matches);
        }
        // The budget of a call is the same with totals and without.
        if plan.relations[head].metered {
            self.afford(rule, matches * 3)?;
        }
        Ok(true)
    }
}
