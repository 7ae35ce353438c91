//! Finds exactly which matches a rule has gained and lost, and updates the matches that are kept.
//!
//! `stored_matches.rs` says which rules keep their matches, and why.

use crate::execution::exec::{Delta, Job, Mode, TickResult};
use crate::maintenance::stored_matches::StoredMatches;
use crate::maintenance::strata::{CHUNK, Fixpoint};
use crate::plan::program::{DeltaPlan, RulePlan};
use crate::plan::steps::Step;
use crate::relations::relation::Relation;
use crate::values::word::Word;

/// The first attempt to keep all groups gives up at this many matches for each row that the rule
/// reads. Each further attempt multiplies that limit by this number, but waits for more wasted work.
const MATCHES_PER_ROW: usize = 4;

impl Fixpoint<'_, '_> {
    /// Find each match that came or went in this tick, and update the kept matches. Also pass the
    /// matches to `take`, in batches, with the sign 1 if they came and -1 if they went.
    ///
    /// This joins old rows with new ones. Such a match may fail, although no match of the old state
    /// or of the new state fails. After a failure, the rule keeps no matches.
    pub fn for_each_changed_match(
        &mut self,
        rule: usize,
        mut take: impl FnMut(&mut Self, &[Word], i64),
    ) -> TickResult<()> {
        let plan = self.plan;
        let spec = &plan.rules[rule];
        for delta in &spec.deltas {
            if !self.work.has_changed(delta.relation) {
                continue;
            }
            self.prepare(&delta.steps, false);
            let changes = match self.uncancelled_changes(rule, delta) {
                Some(changed) => [(changed.came, 1), (changed.left, -1)],
                None => driving_rows(&self.relations[delta.relation], delta),
            };
            for (ids, sign) in changes {
                // Chunks, so that the matches of a large change are never held all at once.
                for ids in ids.chunks(CHUNK as usize) {
                    let job = Job {
                        driver: Some(delta.literal),
                        mode: Mode::Between,
                        delta: Delta::Ids(ids),
                        loses: sign < 0,
                        counts: true,
                        ..Job::new(rule, spec, &delta.steps)
                    };
                    let found = self.matches_of(&job).inspect_err(|_| self.forget(rule))?;
                    take(self, &found, sign);
                    self.keep(rule, &found, sign);
                    self.work.give_back(found);
                }
            }
        }
        Ok(())
    }

    fn keep(&mut self, rule: usize, found: &[Word], sign: i64) {
        let spec = &self.plan.rules[rule];
        let (Some(matches), Some(bound)) = (&mut self.work.matches[rule], &spec.bound) else {
            return;
        };
        if !matches.is_whole && matches.groups.is_empty() {
            return;
        }
        matches.tick = self.env.tick;
        let aggregate = spec.aggregate.as_deref();
        let take = |one| matches.apply_delta(&mut self.env, aggregate, (one, bound.width), sign);
        if found.chunks_exact(spec.args.len()).try_for_each(take).is_none() {
            self.forget(rule);
        }
    }

    pub fn forget(&mut self, rule: usize) {
        self.work.matches[rule] = None;
    }

    /// Return the kept matches of a rule, which may be none so far.
    pub fn stored_matches(&mut self, rule: usize) -> &mut StoredMatches {
        let matches = self.work.matches[rule].get_or_insert_default();
        matches.tick = self.env.tick;
        matches
    }

    /// Return the kept matches of a rule, if they are all of its matches.
    pub fn complete_stored_matches(&mut self, rule: usize) -> Option<&mut StoredMatches> {
        let matches = self.work.matches[rule].as_deref_mut().filter(|one| one.is_whole)?;
        matches.upkeep = 0;
        Some(matches)
    }

    /// Update the kept matches of a rule without aggregates. Drop them if nothing has read them for
    /// so long that finding them again would be cheaper.
    pub fn update_stored_matches(&mut self, rule: usize) {
        if !self.work.matches[rule].as_ref().is_some_and(|matches| matches.is_whole) {
            return;
        }
        let (before, rows) = (self.work.visited[rule], self.rows_read(&self.plan.rules[rule]));
        if self.for_each_changed_match(rule, |_, _, _| ()).is_err() {
            return; // if the failure is real, the rule itself reports it
        }
        if let Some(matches) = &mut self.work.matches[rule] {
            matches.upkeep += self.work.visited[rule] - before;
            if matches.upkeep > 4 * MATCHES_PER_ROW * rows.max(matches.size) {
                self.forget(rule);
            }
        }
    }

    /// Return how many rows the positive literals of a rule have.
    pub fn rows_read(&self, spec: &RulePlan) -> usize {
        spec.reads.iter().map(|&read| self.relations[read].live()).sum()
    }

    /// Note the work of a backward query that has found `found` matches. `before` is the rule's
    /// count of visited rows before that query. Keep all groups once that pays.
    pub fn note_search(&mut self, rule: usize, before: usize, found: usize) {
        let plan = self.plan;
        let spec = &plan.rules[rule];
        let usual = plan.few.saturating_mul(1 + found / 4);
        let waste = (self.work.visited[rule] - before).saturating_sub(usual);
        if waste == 0 || !spec.counts_changes {
            return;
        }
        let rows = self.rows_read(spec);
        let matches = self.stored_matches(rule);
        matches.waste += waste as i64;
        let size = rows.max(matches.size);
        if matches.is_whole || 2 * matches.waste < size as i64 {
            return;
        }
        self.prepare(&spec.full, true);
        let (size, width) = (MATCHES_PER_ROW * size + plan.few, spec.args.len());
        let job = Job { counts: true, most: size * width, ..Job::new(rule, spec, &spec.full) };
        let all = self.matches_of(&job);
        let size = all.as_ref().map_or(size, |all| all.len() / width);
        *self.stored_matches(rule) =
            StoredMatches { is_whole: all.is_ok(), size, ..StoredMatches::default() };
        self.stored_matches(rule).tick = self.env.tick;
        self.keep(rule, &all.unwrap_or_default(), 1);
    }
}

/// Return the changed rows with which a literal gains matches, and those with which it loses some.
fn driving_rows(relation: &Relation, delta: &DeltaPlan) -> [(Vec<u32>, i64); 2] {
    let (mut came, mut left): (Vec<u32>, Vec<u32>) =
        (relation.added().collect(), relation.removed().collect());
    let absent = delta.steps.iter().find_map(|step| match step {
        Step::Absent(atom) if atom.literal == delta.literal => Some(atom),
        _ => None,
    });
    let Some(atom) = absent else {
        return [(came, 1), (left, -1)];
    };
    // Rows that differ only where the negated atom has `_` block the same matches. One of them
    // stands for all.
    let columns = || atom.columns.iter().chain(atom.checks.iter().map(|check| &check.0));
    let tested = |id: u32| columns().map(move |&column| relation.row(id)[usize::from(column)]);
    for ids in [&mut came, &mut left] {
        ids.sort_unstable_by(|&a, &b| tested(a).cmp(tested(b)));
        ids.dedup_by(|a, b| tested(*a).eq(tested(*b)));
    }
    [(left, 1), (came, -1)]
}
