//! Answers an aggregate over an event from totals that are kept up to date, once that pays.
//!
//! `runtime/evaluate/plan/maintained_totals.py` makes the two rules for this. The relation of the totals stays
//! empty until calls have read many rows, or `large_relations.rs` foresees that. If its rule fails,
//! it becomes empty again: that failure may concern rows which no call asks for. So the totals
//! never decide whether a tick fails.
//!
//! In a join, one changed row may move many totals. The totals are dropped if such changes read
//! more rows than the calls save.
//!
//! An invariant needs a total as it will be after a call. The engine applies the matches that the
//! call adds and ends to the summary of the group, reads the result, and takes them back.

use crate::execution::exec::{Failures, Job, TickResult};
use crate::maintenance::group_summary::GroupSummary;
use crate::maintenance::stored_matches::Group;
use crate::maintenance::strata::Fixpoint;
use crate::plan::program::{RULES, Totals};
use crate::values::word::{Mixer, Value, Word};
use hashbrown::HashMap;

/// After totals have proved useless, calls must read their table this often before the next try.
const READS_BEFORE_RETRY: i64 = 16;
/// Totals are dropped once their updates have read their tables this often, beyond what calls save.
const UPKEEP: usize = 4;

/// What a call changes in one group of a result.
#[derive(Default)]
struct Overlay<'m> {
    /// The matches that the group gains, with the sign 1, and those that it loses, with -1.
    changes: Vec<(&'m [Word], i64)>,
    /// The key of the total that has the stored matches, if there are any.
    key: Option<&'m [Word]>,
}

impl Fixpoint<'_, '_> {
    /// Are the totals in this relation kept up to date?
    pub fn has_totals(&self, head: usize) -> bool {
        !self.relations[head].is_empty() || self.work.is_foreseen[head]
    }

    /// Bring totals up to date, if they are in use.
    pub fn keep_totals(&mut self, rule: usize) {
        let (spec, before) = (&self.plan.rules[rule], self.work.visited[rule]);
        let is_used = self.has_totals(spec.head);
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
        self.stored_matches(rule).upkeep += waste;
        self.stored_matches(rule).upkeep > UPKEEP * self.rows_read(spec)
    }

    fn drop_totals(&mut self, rule: usize) {
        let head = self.plan.rules[rule].head;
        self.relations[head].remove_all();
        self.work.is_foreseen[head] = false;
        self.schedule_readers(head);
        self.forget(rule);
    }

    /// Derive the rows of an aggregate over an event. Begin to keep its totals if that pays.
    pub fn count_or_look_up(&mut self, rule: usize, totals: &Totals) -> TickResult<()> {
        let (plan, keeping) = (self.plan, totals.keeping);
        let (head, rows) = (plan.rules[keeping].head, self.rows_read(&plan.rules[keeping]) as i64);
        if self.has_totals(head) {
            if self.look_up(rule, totals)? {
                return Ok(());
            }
            self.drop_totals(keeping);
            self.stored_matches(rule).waste = -READS_BEFORE_RETRY * rows;
        }
        let before = self.work.visited[rule];
        self.recount(rule)?;
        let usual = plan.few.saturating_mul(1 + self.relations[plan.rules[rule].head].live());
        let waste = (self.work.visited[rule] - before).saturating_sub(usual);
        if waste == 0 {
            return Ok(());
        }
        self.stored_matches(rule).waste += waste as i64;
        if 2 * self.stored_matches(rule).waste >= rows {
            self.compute_totals(rule, keeping);
        }
        Ok(())
    }

    /// Begin to keep the totals of a rule, unless that fails.
    pub fn compute_totals(&mut self, rule: usize, keeping: usize) {
        let spec = &self.plan.rules[keeping];
        self.forget(keeping);
        let is_kept = self.recount(keeping).is_ok();
        self.schedule_readers(spec.head);
        self.stored_matches(rule).waste =
            if is_kept { 0 } else { -READS_BEFORE_RETRY * self.rows_read(spec) as i64 };
        if !is_kept {
            self.drop_totals(keeping);
        }
    }

    /// Add the matches of a rule's further bodies to those of its `first` body.
    pub fn with_more(
        &mut self,
        rule: usize,
        first: TickResult<Vec<Word>>,
    ) -> TickResult<Vec<Word>> {
        let (plan, mut failures, mut all) = (self.plan, Failures::default(), Vec::new());
        let spec = &plan.rules[rule];
        failures.note(first.map(|found| all = found), &self.env)?;
        for &other in &spec.more {
            failures.note(self.add_matches(other, &mut all), &self.env)?;
        }
        failures.end()?;
        if plan.relations[spec.head].metered {
            self.check_budget(rule, all.len() / spec.args.len() * 3)?;
        }
        Ok(all)
    }

    /// Append the matches of a rule that belongs to no stratum.
    fn add_matches(&mut self, rule: usize, all: &mut Vec<Word>) -> TickResult<()> {
        let spec = &self.plan.rules[rule];
        if self.all_literals_have_rows(spec, None) {
            self.prepare(&spec.full, true);
            let found =
                self.matches_of(&Job { counts: true, ..Job::new(rule, spec, &spec.full) })?;
            all.extend_from_slice(&found);
            self.work.give_back(found);
        }
        Ok(())
    }

    /// Derive the rows of a rule from its totals. Return false if the totals cannot tell them.
    fn look_up(&mut self, rule: usize, totals: &Totals) -> TickResult<bool> {
        let spec = &self.plan.rules[rule];
        let mut found = [self.work.buffer(), Vec::new(), Vec::new()];
        let rules = [&[totals.reading][..], &spec.more, &totals.ended];
        // After a failure, the rule itself reports it, with its own rows.
        let has_run = rules
            .into_iter()
            .zip(&mut found)
            .all(|(rules, all)| rules.iter().all(|&one| self.add_matches(one, all).is_ok()));
        let Some(matches) = has_run.then(|| self.put_results(rule, totals, &found)).flatten()
        else {
            self.relations[spec.head].remove_all();
            return Ok(false);
        };
        let [rows, ..] = found;
        self.work.give_back(rows);
        if let Some(kept) = &mut self.work.matches[totals.keeping] {
            kept.upkeep = kept.upkeep.saturating_sub(matches);
        }
        // The budget of a call is the same with totals and without.
        if self.plan.relations[spec.head].metered {
            self.check_budget(rule, matches * 3)?;
        }
        Ok(true)
    }

    /// Insert the rows of a rule, and return how many matches they stand for.
    ///
    /// `rows` has the results before the call, each followed by its total. `came` and `left` have
    /// the matches that the call adds and ends.
    fn put_results(
        &mut self,
        rule: usize,
        totals: &Totals,
        [rows, came, left]: &[Vec<Word>; 3],
    ) -> Option<usize> {
        let plan = self.plan;
        let (spec, keeping) = (&plan.rules[rule], &plan.rules[totals.keeping]);
        let (aggregate, width) = (spec.aggregate.as_deref()?, keeping.aggregate.as_ref()?.group);
        let (arity, mut matches) = (plan.relations[spec.head].arity, 0);
        let mut overlays: HashMap<&[Word], Overlay, Mixer> = HashMap::default();
        for (all, sign) in [(came, 1), (left, -1)] {
            for found in all.chunks_exact(spec.args.len()) {
                overlays.entry(&found[..aggregate.group]).or_default().changes.push((found, sign));
            }
        }
        // The first row of each ranking stands for all matches of that ranking.
        let mut first_rows: HashMap<&[Word], &[Word], Mixer> = HashMap::default();
        for found in rows.chunks_exact(arity + plan.relations[keeping.head].arity) {
            let (row, total) = found.split_at(arity);
            // If one group has several totals, floats would be rounded twice.
            if let Some(overlay) = overlays.get_mut(&row[..aggregate.group]) {
                overlay.key.replace(&total[..width]).is_none().then_some(())?;
                continue;
            }
            self.put_result(spec.head, row)?;
            if !aggregate.ranks {
                if let Value::Int(count) = self.env.interner.value(total[total.len() - 1]) {
                    matches += count;
                }
            } else if plan.relations[spec.head].metered
                && *first_rows.entry(&total[..width]).or_insert(total) == total
            {
                let group = self.borrow_group(totals.keeping, &total[..width])?;
                matches += group.count;
                self.return_group(totals.keeping, &total[..width], group);
            }
        }
        for (named, Overlay { changes, key }) in overlays {
            let mut group = match key {
                Some(key) => self.borrow_group(totals.keeping, key)?,
                None => {
                    Group::summarised(0, GroupSummary::of(&mut self.env, aggregate, &[], false)?)
                }
            };
            let count = group.count + changes.iter().map(|change| change.1).sum::<i64>();
            if count > 0 {
                let (mut row, summary) = (named.to_vec(), group.summary.as_mut()?);
                summary.results_with(&mut self.env, aggregate, (&changes, count), &mut row)?;
                self.put_result(spec.head, &row)?;
                matches += count;
            }
            if let Some(key) = key {
                self.return_group(totals.keeping, key, group);
            }
        }
        Some(matches as usize)
    }

    /// Insert a row. Return `None` if its group has one already.
    fn put_result(&mut self, head: usize, row: &[Word]) -> Option<()> {
        let id = self.relations[head].insert(row, self.round).ok()?;
        self.relations[head].set_origin(id, RULES);
        Some(())
    }

    /// Take the summary out of a group of the totals, or make one. Unless `return_group` gets it
    /// back, the totals must be dropped.
    fn borrow_group(&mut self, keeping: usize, key: &[Word]) -> Option<Group> {
        let spec = &self.plan.rules[keeping];
        if let Some(group) = self.stored_matches(keeping).groups.get_mut(key)
            && let Some(summary) = group.summary.take()
        {
            return Some(Group::summarised(group.count as usize, summary));
        }
        let found = self.group_matches(keeping, spec.bound.as_ref()?, key).ok()?;
        let matches: Vec<&[Word]> = found.chunks_exact(spec.args.len()).collect();
        let aggregate = spec.aggregate.as_ref().filter(|_| !matches.is_empty())?;
        let summary = GroupSummary::of(&mut self.env, aggregate, &matches, false)?;
        Some(Group::summarised(matches.len(), summary))
    }

    /// Keep the summary of a group, if the group is large or was kept before.
    fn return_group(&mut self, keeping: usize, key: &[Word], group: Group) {
        let plan = self.plan;
        let is_wanted = group.count as usize > plan.few && plan.rules[keeping].counts_changes;
        let groups = &mut self.stored_matches(keeping).groups;
        match groups.get_mut(key) {
            Some(kept) => *kept = group,
            None if is_wanted => drop(groups.insert(key.into(), group)),
            None => {}
        }
    }
}
