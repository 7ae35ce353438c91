//! Brings the relations of a stratum up to date when relations below it change.
//!
//! Insertions are semi-naive: only new rows are joined with the rest.
//!
//! Deletions use the age of rows. Every live row of a recursive view has at least one derivation in
//! which all rows of the same stratum are older than the row itself. (A row's age is its id if the
//! stratum has one relation, and the number of its round otherwise.) A deletion takes two steps:
//!
//! 1. Joins with the removed rows find every row that may have depended on them. For each one, a
//!    backward query looks for another derivation from older rows. If there is none, the row is
//!    removed, and the rows that may depend on it are checked in turn.
//! 2. For each row removed in step 1, a query looks for any derivation from the rows that are left.
//!    If there is one, the row returns as a new row, and insertion continues from it.
//!
//! Step 1 visits only the rows that lost every older support, and their immediate successors. The
//! usual algorithm, delete-and-rederive, visits everything that can be reached from a deletion. The
//! engine keeps no support counts, so insertions pay nothing for deletions. Only a rule whose
//! backward queries have turned out to be slow keeps its matches: see `stored_matches.rs`.
//!
//! The backward query begins outside the recursion if it has the choice, because recursive views
//! tend to be the larger ones. A view without recursion needs no ages: any other derivation will do.
//! If every derivation of a view uses a new row, the view is cleared and computed again.
//!
//! A view with lattice columns recomputes the keys that lost something. If it is recursive, it is
//! rebuilt.

use crate::execution::exec::{self, ALL, Delta, Failures, Job, Mode, TickFailure, TickResult};
use crate::execution::limits::MemoryRole;
use crate::execution::tick_environment::Env;
use crate::maintenance::batch_merging::{has_growing_values, merge_batch};
use crate::maintenance::tick_agenda::{Agenda, Work};
use crate::plan::program::{
    BoundPlan, DeltaPlan, Kind, Plan, RULES, RulePlan, StratumPlan, TABLE, origin_name,
};
use crate::plan::steps::{Access, Step, Steps};
use crate::relations::batch_lanes::LANES;
use crate::relations::prefetch::prefetch_item;
use crate::relations::relation::Relation;
use crate::values::types::{Lattice, Type};
use crate::values::word::{Word, cmp_at_sight, same_words};
use std::cmp::Ordering;

/// How many words of derived rows are gathered before they enter their relation.
const BATCH: usize = 1 << 13;
/// How many rows are inserted at once. A row that must be merged afterwards is then still in the
/// cache.
const AT_ONCE: usize = 1 << 8;
/// How many delta rows are processed at once.
pub const CHUNK: u32 = 1 << 10;
/// A view that follows this many rows at once looks for smaller buckets sooner: see `Job::is_bulk`.
const BULK: usize = 1 << 8;

pub struct Fixpoint<'a, 'e> {
    pub plan: &'a Plan,
    pub relations: &'a mut [Relation],
    pub env: Env<'e>,
    /// Set at the first tick, which evaluates every rule in full.
    pub first: bool,
    /// The number of the current round. It only grows.
    pub round: u64,
    pub agenda: &'a Agenda,
    pub work: &'a mut Work,
}

/// The rows that drive a run.
pub enum Source<'s> {
    All,
    Ids(&'s [u32]),
    Range(u32, u32),
}

/// Which rows of its own stratum a run sees.
#[derive(Clone, Copy, PartialEq)]
enum RowIdLimits {
    /// The rows from before the first round.
    Before,
    /// A literal to the left of the given literal sees the rows from before the previous round. A
    /// literal to its right also sees the rows that the previous round derived.
    Around(u16),
}

impl Fixpoint<'_, '_> {
    /// Run a rule whose relation is empty at the start of each tick, and not recursive.
    pub fn run_event_rule(&mut self, rule: usize) -> TickResult<()> {
        self.prefetch_rule(rule);
        let spec = &self.plan.rules[rule];
        if self.all_literals_have_rows(spec, None) {
            match (&spec.aggregate, &spec.totals) {
                (Some(_), Some(totals)) => self.count_or_look_up(rule, totals)?,
                (Some(_), None) => self.recount(rule)?,
                (None, _) => {
                    self.derive(rule, &spec.full, None, Source::All, RowIdLimits::Before)?
                }
            }
            exec::check_bytes(&self.env, rule)?;
            self.schedule_readers(spec.head);
        }
        Ok(())
    }

    /// Begin to load what a rule will read first: see `plan_prefetch.rs`.
    #[inline(always)]
    fn prefetch_rule(&self, rule: usize) {
        prefetch_item(&self.work.clocks, rule);
        prefetch_item(&self.agenda.roles, rule);
        self.agenda.plan_lines.prefetch_rule(self.plan, self.relations, rule);
    }

    /// Put the readers of a relation on the agenda, if it changed.
    pub fn schedule_readers(&mut self, relation: usize) {
        if self.relations[relation].has_changes() {
            self.work.schedule_readers(self.agenda, relation);
        }
    }

    /// Bring a stratum up to date. `first` is the place of its first rule in the agenda.
    pub fn update_stratum(&mut self, stratum: &StratumPlan, first: usize) -> TickResult<()> {
        let plan = self.plan;
        let rules = &stratum.rules;
        let due = rules.iter().zip(first..).filter(|&(_, place)| self.is_due(stratum, place));
        due.for_each(|(&rule, _)| self.prefetch_rule(rule));
        if let [rule] = rules[..]
            && plan.rules[rule].aggregate.is_some()
            && !stratum.recursive
        {
            match plan.rules[rule].is_optional {
                true => self.keep_totals(rule),
                false => self.aggregate_view(rule)?,
            }
            exec::check_bytes(&self.env, rule)?;
            let head = &mut self.relations[plan.rules[rule].head];
            head.cancel_reinserted();
            // No other rule copies these rows if the relation is the collection's own.
            let is_own = plan.cuts.iter().any(|cut| cut.relation == plan.rules[rule].head);
            self.work.fired[rule] |= is_own && !head.is_empty();
            return Ok(());
        }
        rules.iter().for_each(|&rule| self.update_stored_matches(rule));
        let lost = self.loses(stratum, first);
        let fragile =
            stratum.recursive && stratum.rules.iter().any(|&r| self.needs_full_rebuild(r));
        let rebuild = self.first || fragile && lost;
        if rebuild {
            for &relation in &stratum.relations {
                if plan.relations[relation].kind == Kind::View {
                    self.relations[relation].remove_all();
                }
            }
        }
        let is_renewed = lost && !rebuild && self.clear_if_all_new(stratum);
        if lost && !rebuild && !is_renewed {
            self.lose(stratum, first)?;
        }
        for &relation in &stratum.relations {
            self.work.lo[relation] = self.relations[relation].start();
            self.work.hi[relation] = self.relations[relation].len();
        }
        self.round += 1;
        for (&rule, place) in rules.iter().zip(first..) {
            if self.is_due(stratum, place) {
                self.first_round(rule, rebuild, is_renewed)?;
            }
        }
        let mut rounds = 0;
        while stratum.recursive && self.run_semi_naive_round(stratum)? {
            rounds += 1;
            if rounds == self.env.externals.limits.rounds {
                self.check_termination(stratum)?;
            }
        }
        for &relation in &stratum.relations {
            self.relations[relation].cancel_reinserted();
        }
        Ok(())
    }

    /// Could the rule at this place of the agenda have work? In a recursive stratum, every rule
    /// could.
    fn is_due(&self, stratum: &StratumPlan, place: usize) -> bool {
        stratum.recursive || self.work.is_due(self.agenda, place)
    }

    /// Must the whole stratum be rebuilt when this rule loses rows?
    fn needs_full_rebuild(&self, rule: usize) -> bool {
        let rule = &self.plan.rules[rule];
        let head = &self.plan.relations[rule.head];
        rule.aggregate.is_some() || head.kind == Kind::View && !head.merges.is_empty()
    }

    // ------------------------------------------------------------- insertion

    /// Derive the rows that follow from lower strata. `is_renewed` says that `clear_if_all_new` has
    /// cleared the head.
    fn first_round(&mut self, rule: usize, rebuild: bool, is_renewed: bool) -> TickResult<()> {
        let plan = self.plan;
        let spec = &plan.rules[rule];
        if spec.aggregate.is_some() {
            return self.recount(rule);
        }
        if spec.each_tick || rebuild {
            if self.all_literals_have_rows(spec, None) {
                self.derive(rule, &spec.full, None, Source::All, RowIdLimits::Before)?;
            }
            return Ok(());
        }
        let all_new = self
            .literal_with_only_new_rows(spec)
            .filter(|_| is_renewed || !self.has_cancelling_changes(rule));
        let deltas = all_new.map_or(&spec.deltas[..], std::slice::from_ref);
        for delta in deltas.iter().filter(|delta| !delta.same) {
            if !self.work.has_changed(delta.relation) {
                continue;
            }
            let changed = if is_renewed { None } else { self.uncancelled_changes(rule, delta) };
            let relation = &self.relations[delta.relation];
            if delta.negated {
                if relation.has_removed() && self.all_literals_have_rows(spec, None) {
                    let ids: Vec<u32> = relation.removed().collect();
                    let driver = Some(delta.literal);
                    self.derive(
                        rule,
                        &delta.steps,
                        driver,
                        Source::Ids(&ids),
                        RowIdLimits::Before,
                    )?;
                }
            } else if relation.has_added()
                && self.all_literals_have_rows(spec, Some(delta.relation))
            {
                let source = match &changed {
                    Some(changed) => Source::Ids(&changed.came),
                    None => Source::Range(relation.start(), relation.len()),
                };
                self.derive(rule, &delta.steps, Some(delta.literal), source, RowIdLimits::Before)?;
            }
        }
        Ok(())
    }

    /// Return a literal whose rows are all new. Every match uses one of its rows, so no other delta
    /// needs to run.
    pub fn literal_with_only_new_rows<'r>(&self, spec: &'r RulePlan) -> Option<&'r DeltaPlan> {
        spec.deltas.iter().find(|delta| {
            !(delta.same || delta.negated)
                && self.work.has_changed(delta.relation)
                && self.relations[delta.relation].is_new()
        })
    }

    /// Does every positive literal, except `but`, have rows?
    pub fn all_literals_have_rows(&self, spec: &RulePlan, but: Option<usize>) -> bool {
        spec.reads.iter().all(|&read| Some(read) == but || !self.relations[read].is_empty())
    }

    /// Run one semi-naive round. Return whether there was anything to do.
    fn run_semi_naive_round(&mut self, stratum: &StratumPlan) -> TickResult<bool> {
        let plan = self.plan;
        let mut any = false;
        for &relation in &stratum.relations {
            self.work.hi[relation] = self.relations[relation].len();
            any |= self.work.lo[relation] < self.work.hi[relation];
        }
        if !any {
            return Ok(false);
        }
        self.round += 1;
        for &rule in &stratum.rules {
            let spec = &plan.rules[rule];
            let news = |delta: &&DeltaPlan| {
                delta.same && self.work.lo[delta.relation] < self.work.hi[delta.relation]
            };
            if spec.aggregate.is_some() {
                if spec.deltas.iter().any(|delta| news(&delta)) {
                    self.recount(rule)?;
                }
                continue;
            }
            for delta in spec.deltas.iter().filter(|delta| delta.same) {
                let (from, to) = (self.work.lo[delta.relation], self.work.hi[delta.relation]);
                if from < to {
                    let (source, caps) =
                        (Source::Range(from, to), RowIdLimits::Around(delta.literal));
                    self.derive(rule, &delta.steps, Some(delta.literal), source, caps)?;
                }
            }
        }
        for &relation in &stratum.relations {
            self.work.lo[relation] = self.work.hi[relation];
        }
        Ok(true)
    }

    /// Fail if a recursive rule computes new values from its own earlier results.
    fn check_termination(&self, stratum: &StratumPlan) -> TickResult<()> {
        let computes = |&&rule: &&usize| self.plan.rules[rule].full.computes;
        match stratum.rules.iter().find(computes) {
            Some(&rule) => {
                Err(TickFailure::limit_exceeded(rule, &self.env.externals.limits.too_many_rounds))
            }
            None => Ok(()),
        }
    }

    /// Return the limits on row ids for each step, or `None` if some step would see no rows.
    fn row_id_limits(&self, steps: &Steps, caps: RowIdLimits) -> Option<Vec<u32>> {
        if !steps.recursive {
            return Some(Vec::new());
        }
        let mut bounds = Vec::with_capacity(steps.len());
        for step in steps.iter() {
            let mut bound = ALL;
            if let Step::Rows(atom) = step
                && atom.same
                && atom.access != Access::Delta
            {
                bound = match caps {
                    RowIdLimits::Around(literal) if atom.literal > literal => {
                        self.work.hi[atom.relation]
                    }
                    _ => self.work.lo[atom.relation],
                };
                if bound == 0 {
                    return None;
                }
            }
            bounds.push(bound);
        }
        Some(bounds)
    }

    /// Run a job, and charge its rule with the rows that it reads and the time that it takes.
    pub fn exec(&mut self, job: &Job<'_>, out: &mut Vec<Word>) -> TickResult<bool> {
        self.env.memory.role = self.agenda.roles[job.rule];
        let begun = self.work.clocks[job.rule].begin();
        let done = exec::run(job, self.relations, &mut self.env, &mut self.work.columns, out);
        self.work.clocks[job.rule].end(begun, self.env.visited);
        self.work.visited[job.rule] += std::mem::take(&mut self.env.visited);
        exec::check_bytes(&self.env, job.rule).and(done)
    }

    /// Run a plan, and insert the derived rows into the head of the rule.
    fn derive(
        &mut self,
        rule: usize,
        steps: &Steps,
        driver: Option<u16>,
        source: Source<'_>,
        caps: RowIdLimits,
    ) -> TickResult<()> {
        let Some(caps) = self.row_id_limits(steps, caps) else {
            return Ok(());
        };
        if matches!(source, Source::All) && self.try_copy_relation(rule)? {
            return Ok(());
        }
        let plan = self.plan;
        let is_large = match source {
            Source::All => true,
            Source::Ids(ids) => ids.len() >= BULK,
            Source::Range(from, to) => (from..to).len() >= BULK,
        };
        let is_bulk = steps.recursive || is_large && !plan.rules[rule].each_tick;
        self.prepare_branch(steps, &steps.main, !steps.recursive, is_bulk);
        let (mut buffer, mut room) = (self.work.buffer(), BATCH);
        let mut job =
            Job { driver, caps: &caps, is_bulk, ..Job::new(rule, &plan.rules[rule], steps) };
        let mut failures = Failures::default();
        match source {
            Source::All => self.gather(&job, &mut buffer, &mut room)?,
            Source::Ids(ids) => {
                for chunk in ids.chunks(CHUNK as usize) {
                    job.delta = Delta::Ids(chunk);
                    failures.note(self.gather(&job, &mut buffer, &mut room), &self.env)?;
                }
            }
            Source::Range(mut from, to) => {
                // In a dense recursion, a row has many matches. The job then takes fewer rows at
                // once, so that its buffer stays in the cache.
                let least = if steps.follows_recursion() { LANES as u32 } else { CHUNK };
                let mut size = least.max(CHUNK / 4);
                while from < to {
                    let next = to.min(from.saturating_add(size));
                    job.delta = Delta::Range(from, next);
                    from = next;
                    let before = self.work.visited[rule];
                    failures.note(self.gather(&job, &mut buffer, &mut room), &self.env)?;
                    let is_dense = self.work.visited[rule] - before > BATCH;
                    size = if is_dense { least.max(size / 2) } else { CHUNK.min(size * 2) };
                }
            }
        }
        failures.note(self.flush(rule, &mut buffer), &self.env)?;
        self.work.give_back(buffer);
        failures.end()
    }

    /// If a rule only copies all rows of a relation into an empty one, do so with their hash table.
    /// Return whether that was possible.
    fn try_copy_relation(&mut self, rule: usize) -> TickResult<bool> {
        let spec = &self.plan.rules[rule];
        let is_plain = self.agenda.roles[rule] == MemoryRole::None && spec.calls.is_empty();
        let Some(source) = spec.full.copied.filter(|_| is_plain) else {
            return Ok(false);
        };
        let may_block = |step: &Step| match step {
            Step::Absent(atom) => !self.relations[atom.relation].is_empty(),
            _ => false,
        };
        if spec.full.iter().any(may_block) {
            return Ok(false);
        }
        let (low, high) = self.relations.split_at_mut(source.max(spec.head));
        let (from, to) = match source.cmp(&spec.head) {
            Ordering::Less => (&low[source], &mut high[0]),
            Ordering::Greater => (&high[0], &mut low[spec.head]),
            Ordering::Equal => return Ok(false),
        };
        self.env.count_work(from.live());
        if !to.copy_all(from, self.round, RULES + rule as u32) {
            return Ok(false);
        }
        let rows = to.live();
        self.work.visited[rule] += rows;
        self.work.fired[rule] |= rows > 0;
        self.count_derived(rule, rows).map(|()| true)
    }

    /// Run a job, and add its rows to the buffer. Insert them once they exceed `room` words.
    fn gather(
        &mut self,
        job: &Job<'_>,
        buffer: &mut Vec<Word>,
        room: &mut usize,
    ) -> TickResult<()> {
        if let Err(fail) = self.exec(job, buffer) {
            // The rows so far may already exceed the budget of a call. Report that instead, because
            // then only the call fails.
            let is_metered = self.plan.relations[self.plan.rules[job.rule].head].metered;
            if is_metered && self.env.externals.limits.is_about_size(&fail.message) {
                self.insert_metered(job.rule, buffer)?;
            }
            return Err(fail);
        }
        if buffer.len() <= *room {
            return Ok(());
        }
        if has_growing_values(&self.plan.relations[self.plan.rules[job.rule].head]) {
            // Each insertion copies the stored values. If the batches double, these copies add up
            // to twice the last one.
            *room = (2 * *room).min(self.env.externals.limits.values / 8).max(BATCH);
        }
        self.flush(job.rule, buffer).inspect_err(|_| buffer.clear())
    }

    /// Insert the rows of a rule, and count them towards the budget of a service's calls.
    fn insert_metered(&mut self, rule: usize, rows: &[Word]) -> TickResult<()> {
        let head = self.plan.rules[rule].head;
        let arity = self.plan.relations[head].arity;
        let mut failures = Failures::default();
        for rows in rows.chunks(BATCH * arity) {
            let before = self.relations[head].live();
            let inserted = self.put_all(head, rows, RULES + rule as u32, self.work.hi[head]);
            failures.note(inserted, &self.env)?;
            let new = self.relations[head].live() - before;
            self.env.metered += new * arity.max(2);
            self.check_budget(rule, self.env.metered)?;
            self.reserve(rule, &rows[..new * arity])?;
        }
        failures.end()
    }

    /// Fail if the replica lacks the memory for these rows of an ordered call.
    fn reserve(&mut self, rule: usize, rows: &[Word]) -> TickResult<()> {
        let role = self.agenda.roles[rule];
        let bytes = role.bytes(self.env.interner, rows);
        if let MemoryRole::Write { rows: each, table } = role {
            let arity = self.relations[self.plan.rules[rule].head].arity;
            let count = usize::from(each) * rows.len().div_ceil(arity.max(1));
            let followers = &self.agenda.followers[table as usize];
            self.env.memory.for_views += followers.bytes(self.relations, count.max(1));
        }
        if !self.env.has_memory(bytes) {
            return Err(TickFailure::limit_exceeded(
                rule,
                &self.env.externals.limits.too_little_memory,
            ));
        }
        self.env.memory.needed += bytes;
        Ok(())
    }

    /// Fail if this many values exceed the budget: see `bloomish.runtime.evaluate.call_budget`.
    pub fn check_budget(&self, rule: usize, values: usize) -> TickResult<()> {
        let budget = &self.plan.budget;
        let held =
            |&table: &usize| self.relations[table].live() * self.relations[table].arity.max(2);
        if values > budget.values && values - budget.values > budget.tables.iter().map(held).sum() {
            return Err(TickFailure::limit_exceeded(rule, &budget.message));
        }
        Ok(())
    }

    /// Run a plan, and return the derived rows. Give the buffer back with `Work::give_back`.
    pub fn collect(
        &mut self,
        rule: usize,
        steps: &Steps,
        driver: Option<u16>,
        source: Source<'_>,
        mode: Mode,
        preset: (usize, &[Word]),
    ) -> TickResult<Vec<Word>> {
        self.prepare(steps, mode == Mode::Now);
        let plan = self.plan;
        let delta = match source {
            Source::All => Delta::None,
            Source::Ids(ids) => Delta::Ids(ids),
            Source::Range(from, to) => Delta::Range(from, to),
        };
        let job = Job { driver, mode, delta, preset, ..Job::new(rule, &plan.rules[rule], steps) };
        self.matches_of(&job)
    }

    /// Run a job whose indexes are built, and return the derived rows.
    pub fn matches_of(&mut self, job: &Job<'_>) -> TickResult<Vec<Word>> {
        let (plan, rule, mut buffer) = (self.plan, job.rule, self.work.buffer());
        let done = self.exec(job, &mut buffer);
        let spec = &plan.rules[rule];
        if spec.aggregate.is_some() && plan.relations[spec.head].metered {
            self.check_budget(rule, buffer.len() / spec.args.len() * 3)?;
        }
        done.map(|_| buffer)
    }

    fn flush(&mut self, rule: usize, buffer: &mut Vec<Word>) -> TickResult<()> {
        if buffer.is_empty() {
            return Ok(());
        }
        self.work.fired[rule] = true;
        let head = self.plan.rules[rule].head;
        let spec = &self.plan.relations[head];
        merge_batch(&mut self.env, spec, buffer);
        let before = self.relations[head].len();
        if spec.metered {
            self.insert_metered(rule, buffer)?;
        } else {
            self.reserve(rule, buffer)?;
            self.put_all(head, buffer, RULES + rule as u32, self.work.hi[head])?;
        }
        self.count_derived(rule, (self.relations[head].len() - before) as usize)?;
        buffer.clear();
        Ok(())
    }

    /// Count new rows of a rule towards the limit of a tick.
    fn count_derived(&mut self, rule: usize, rows: usize) -> TickResult<()> {
        exec::check_bytes(&self.env, rule)?;
        self.env.derived += rows * self.relations[self.plan.rules[rule].head].arity.max(2);
        match self.env.is_within_value_limit(self.env.derived, self.relations) {
            true => Ok(()),
            false => {
                Err(TickFailure::limit_exceeded(rule, &self.env.externals.limits.too_many_rows))
            }
        }
    }

    /// Insert or merge rows. Rows from id `fresh` on may change in place, because no other rule
    /// has read them yet.
    pub fn put_all(
        &mut self,
        head: usize,
        rows: &[Word],
        origin: u32,
        fresh: u32,
    ) -> TickResult<()> {
        if rows.is_empty() {
            return Ok(());
        }
        let arity = self.relations[head].arity;
        debug_assert_eq!(rows.len() % arity, 0, "a row is cut off");
        let mut failures = Failures::default();
        for rows in rows.chunks(AT_ONCE * arity) {
            let others = self.relations[head].insert_all(rows, self.round, origin);
            for row in others.chunks_exact(arity) {
                if !self.is_merge_redundant(head, row) {
                    failures.note(self.put_from(head, row, origin, fresh).map(drop), &self.env)?;
                }
            }
        }
        failures.end()
    }

    /// A quick test: would merging this row into the stored row with the same key change nothing?
    /// In a search for shortest paths, most merges change nothing.
    #[inline(always)]
    fn is_merge_redundant(&self, head: usize, row: &[Word]) -> bool {
        let (spec, relation) = (&self.plan.relations[head], &self.relations[head]);
        let (place, beaten) = match (&spec.plain[..], &spec.merges[..]) {
            ([], [(place, Lattice::Min(Type::Int))]) => (*place, Ordering::Greater),
            ([], [(place, Lattice::Max(Type::Int))]) => (*place, Ordering::Less),
            _ => return false,
        };
        relation.find(row).and_then(|id| cmp_at_sight(row[place], relation.row(id)[place]))
            == Some(beaten)
    }

    /// Insert or merge a row. Return whether that changed anything.
    pub fn put(&mut self, head: usize, row: &[Word], origin: u32) -> TickResult<bool> {
        self.put_from(head, row, origin, ALL)
    }

    fn put_from(&mut self, head: usize, row: &[Word], origin: u32, fresh: u32) -> TickResult<bool> {
        let round = self.round;
        match self.relations[head].insert(row, round) {
            Ok(id) => {
                self.relations[head].set_origin(id, origin);
                Ok(true)
            }
            Err(there) => {
                let Some(merged) = self.merged(head, there, row, origin)? else {
                    return Ok(false);
                };
                if let Some(rule) = origin.checked_sub(RULES) {
                    exec::check_bytes(&self.env, rule as usize)?;
                }
                if there >= fresh && self.relations[head].overwrite(there, &merged) {
                    return Ok(true);
                }
                let id = self.relations[head].supersede(there, &merged, round);
                self.relations[head].set_origin(id, origin);
                Ok(true)
            }
        }
    }

    /// Merge a row into the one with the same key. Return `None` if nothing changes.
    #[inline(never)]
    fn merged(
        &mut self,
        head: usize,
        there: u32,
        row: &[Word],
        origin: u32,
    ) -> TickResult<Option<Vec<Word>>> {
        let spec = &self.plan.relations[head];
        let known = self.relations[head].row(there);
        if same_words(known, row) {
            return Ok(None);
        }
        if spec.plain.iter().any(|&place| known[place] != row[place]) {
            let origin_there = self.relations[head].origin(there);
            let old = spec.kind == Kind::Table && there < self.relations[head].start();
            let first = if old { TABLE } else { self.first_origin(origin_there, known) };
            let second = self.first_origin(origin, row);
            return Err(self.key_conflict(head, first, second, known.to_vec(), row.to_vec()));
        }
        if let [(place, lattice)] = &spec.merges[..] {
            // Most rows that are derived again do not raise the stored lattice value.
            let (old, new) = (known[*place], row[*place]);
            let value = self
                .env
                .merge(old, new, lattice)
                .map_err(|reason| self.merge_failed(head, origin, row, &reason))?;
            if value == old {
                return Ok(None);
            }
            let mut result = row.to_vec();
            result[*place] = value;
            return Ok(Some(result));
        }
        let mut result = known.to_vec();
        for (place, lattice) in &spec.merges {
            result[*place] = self
                .env
                .merge(result[*place], row[*place], lattice)
                .map_err(|reason| self.merge_failed(head, origin, row, &reason))?;
        }
        let same = self.relations[head].row(there) == result;
        Ok((!same).then_some(result))
    }

    /// Return the origin that first derived a row, looking through rules that only copy rows.
    fn first_origin(&self, origin: u32, row: &[Word]) -> u32 {
        let rule = origin.checked_sub(RULES).map(|rule| &self.plan.rules[rule as usize]);
        let Some(relation) = rule.and_then(|rule| rule.copies) else {
            return origin;
        };
        let relation = &self.relations[relation];
        relation.find_exact(row).map_or(origin, |id| self.first_origin(relation.origin(id), row))
    }

    fn merge_failed(
        &self,
        head: usize,
        origin: u32,
        row: &[Word],
        reason: &str,
    ) -> Box<TickFailure> {
        let name = &self.plan.relations[head].name;
        TickFailure::new(
            vec![origin],
            vec![(head, row.to_vec())],
            format!("merging into {name}: {reason}"),
        )
    }

    pub fn origin_name(&self, origin: u32) -> &str {
        origin_name(self.plan, origin)
    }

    /// Report two rows that have the same key and different plain values.
    pub fn key_conflict(
        &self,
        head: usize,
        first: u32,
        second: u32,
        there: Vec<Word>,
        new: Vec<Word>,
    ) -> Box<TickFailure> {
        let spec = &self.plan.relations[head];
        let swap = first != TABLE && first > second;
        let (first, second, there, new) =
            if swap { (second, first, new, there) } else { (first, second, there, new) };
        let key: Vec<String> = new[..spec.key].iter().map(|&w| self.env.repr(w)).collect();
        let comma = if key.len() == 1 { "," } else { "" };
        let message = format!(
            "key conflict in {}: two rows have the key ({}{comma}) (one by {}, one by {})",
            spec.name,
            key.join(", "),
            self.origin_name(first),
            self.origin_name(second),
        );
        let origins =
            if first == second || first == TABLE { vec![second] } else { vec![first, second] };
        TickFailure::new(origins, vec![(head, there), (head, new)], message)
    }

    // -------------------------------------------------------------- deletion

    /// Could the change of this literal's relation make the rule lose rows?
    fn may_lose_rows(&self, delta: &DeltaPlan) -> bool {
        let relation = &self.relations[delta.relation];
        if !delta.same && !self.work.has_changed(delta.relation) {
            return false;
        }
        if delta.negated {
            return relation.has_added();
        }
        let may = !delta.same || self.plan.relations[delta.relation].kind == Kind::Table;
        may && relation.has_removed()
    }

    fn loses(&self, stratum: &StratumPlan, first: usize) -> bool {
        let plan = self.plan;
        let table_lost = stratum.relations.iter().any(|&table| self.relations[table].has_removed());
        table_lost
            || stratum.rules.iter().zip(first..).any(|(&rule, place)| {
                let rule = &plan.rules[rule];
                self.is_due(stratum, place)
                    && plan.relations[rule.head].kind == Kind::View
                    && rule.deltas.iter().any(|delta| self.may_lose_rows(delta))
            })
    }

    /// Clear a view if every derivation uses a new row. Checking its old rows one by one would be
    /// wasted, because the rows that remain valid are derived again.
    fn clear_if_all_new(&mut self, stratum: &StratumPlan) -> bool {
        let [head] = stratum.relations[..] else {
            return false;
        };
        let plan = self.plan;
        let renewed = |&rule: &usize| {
            plan.rules[rule].reads.iter().any(|&read| self.relations[read].is_new())
        };
        let all = plan.relations[head].kind == Kind::View
            && stratum.rules.iter().all(renewed)
            && !stratum.rules.iter().any(|&rule| self.has_cancelling_changes(rule));
        if all {
            self.relations[head].remove_all();
        }
        all
    }

    fn lose(&mut self, stratum: &StratumPlan, first: usize) -> TickResult<()> {
        let plan = self.plan;
        let mut suspects: Vec<(usize, u32)> = Vec::new();
        for (&rule, place) in stratum.rules.iter().zip(first..) {
            let spec = &plan.rules[rule];
            let had_none = |&read: &usize| self.relations[read].was_empty();
            if !self.is_due(stratum, place)
                || plan.relations[spec.head].kind != Kind::View
                || spec.reads.iter().any(had_none)
            {
                continue;
            }
            for delta in &spec.deltas {
                if !self.relations[spec.head].is_empty() && self.may_lose_rows(delta) {
                    let mut ids: Vec<u32> = match self.uncancelled_changes(rule, delta) {
                        Some(changed) => changed.left,
                        None if delta.negated => self.relations[delta.relation].added().collect(),
                        None => self.relations[delta.relation].removed().collect(),
                    };
                    self.remove_without_search(rule, delta, &mut ids, &mut suspects)?;
                    for ids in ids.chunks(CHUNK as usize) {
                        self.collect_suspects(rule, delta, ids, &mut suspects)?;
                        if !stratum.recursive {
                            self.remove_unsupported(stratum, &mut suspects)?;
                        }
                    }
                }
            }
        }
        while !suspects.is_empty() {
            let gone = self.remove_unsupported(stratum, &mut suspects)?;
            for (place, ids) in gone.iter().enumerate().filter(|(_, ids)| !ids.is_empty()) {
                for &rule in &stratum.rules {
                    let spec = &plan.rules[rule];
                    if plan.relations[spec.head].kind != Kind::View {
                        continue;
                    }
                    for delta in &spec.deltas {
                        if delta.relation == stratum.relations[place] {
                            self.collect_suspects(rule, delta, ids, &mut suspects)?;
                        }
                    }
                }
            }
        }
        self.rederive(stratum)
    }

    /// Remove the head rows that certainly have no other derivation: they show values of a removed
    /// row which no live row has. Only the removed rows that need a search stay in `ids`.
    /// `suspects` is an empty buffer.
    fn remove_without_search(
        &mut self,
        rule: usize,
        delta: &DeltaPlan,
        ids: &mut Vec<u32>,
        suspects: &mut Vec<(usize, u32)>,
    ) -> TickResult<()> {
        let (Some(shown), Some(_)) = (&delta.shown, &self.plan.rules[rule].bound) else {
            return Ok(());
        };
        let (relation, mut lost) = (&self.relations[delta.relation], std::mem::take(ids));
        if shown.len() < relation.arity {
            lost.retain(|&id| {
                let old = relation.row(id);
                let agrees = |new| shown.iter().all(|&at| relation.row(new)[at] == old[at]);
                let is_replaced = relation.find(old).is_some_and(agrees);
                ids.extend(is_replaced.then_some(id));
                !is_replaced
            });
        }
        for lost in lost.chunks(CHUNK as usize) {
            self.collect_suspects(rule, delta, lost, suspects)?;
            for (head, id) in suspects.drain(..) {
                if self.relations[head].alive(id) {
                    self.relations[head].remove(id);
                }
            }
        }
        Ok(())
    }

    /// Check each row in `suspects`, and delete it from its relation if it has lost its support.
    /// This empties `suspects`. In a recursive stratum, return the deleted ids for each relation.
    fn remove_unsupported(
        &mut self,
        stratum: &StratumPlan,
        suspects: &mut Vec<(usize, u32)>,
    ) -> TickResult<Vec<Vec<u32>>> {
        let mut gone = vec![Vec::new(); usize::from(stratum.recursive) * stratum.relations.len()];
        for (head, id) in suspects.drain(..) {
            if !self.relations[head].alive(id) {
                continue;
            }
            if !self.plan.relations[head].merges.is_empty() {
                self.relations[head].remove(id);
            } else if !self.has_derivation(stratum, head, id)? {
                self.relations[head].remove(id);
                let place = stratum.relations.iter().position(|&r| r == head);
                if let Some(ids) = place.and_then(|place| gone.get_mut(place)) {
                    ids.push(id);
                }
            }
        }
        Ok(gone)
    }

    /// Add the rows that may have depended on the changed rows to `suspects`.
    fn collect_suspects(
        &mut self,
        rule: usize,
        delta: &DeltaPlan,
        ids: &[u32],
        suspects: &mut Vec<(usize, u32)>,
    ) -> TickResult<()> {
        let head = self.plan.rules[rule].head;
        let spec = &self.plan.relations[head];
        let driver = Some(delta.literal);
        let rows =
            self.collect(rule, &delta.steps, driver, Source::Ids(ids), Mode::Lost, (0, &[]))?;
        let relation = &self.relations[head];
        // Rows that are removed together often supported the same head row, which needs only one
        // check.
        let mut last: &[Word] = &[];
        for row in rows.chunks_exact(spec.arity.max(1)) {
            if same_words(std::mem::replace(&mut last, row), row) {
                continue;
            }
            let found = match spec.merges.is_empty() {
                true => relation.find_exact(row),
                false => relation.find(row),
            };
            suspects.extend(found.map(|id| (head, id)));
        }
        self.work.give_back(rows);
        Ok(())
    }

    /// Does the row still have a derivation? In a recursive stratum, only derivations from older
    /// rows count.
    fn has_derivation(&mut self, stratum: &StratumPlan, head: usize, id: u32) -> TickResult<bool> {
        let rank = match stratum.recursive {
            true => self.relations[head].rank(id),
            false => u64::MAX,
        };
        if stratum.rules.iter().all(|&rule| self.plan.rules[rule].bound.is_none()) {
            return Ok(false);
        }
        let row = self.relations[head].row(id).to_vec();
        self.derivable(&stratum.rules, head, &row, rank)
    }

    fn derivable(
        &mut self,
        rules: &[usize],
        head: usize,
        row: &[Word],
        rank: u64,
    ) -> TickResult<bool> {
        let plan = self.plan;
        for &rule in rules {
            let spec = &plan.rules[rule];
            let Some(bound) = spec.bound.as_ref().filter(|_| spec.head == head) else {
                continue;
            };
            if !self.all_literals_have_rows(spec, None) {
                continue;
            }
            if let Some(matches) = self.complete_stored_matches(rule) {
                match matches.groups.contains_key(row) {
                    true => return Ok(true),
                    false => continue,
                }
            }
            self.prepare(&bound.steps, rank == u64::MAX);
            let preset = (bound.register, &row[..bound.width]);
            let job = Job { preset, rank, exists: true, ..Job::new(rule, spec, &bound.steps) };
            let before = self.work.visited[rule];
            let is_derived = self.exec(&job, &mut Vec::new())?;
            self.note_search(rule, before, 0);
            if is_derived {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Insert the removed rows again if they can still be derived.
    fn rederive(&mut self, stratum: &StratumPlan) -> TickResult<()> {
        let plan = self.plan;
        self.round += 1;
        for &head in &stratum.relations {
            let spec = &plan.relations[head];
            if !matches!(spec.kind, Kind::View | Kind::Table) {
                continue;
            }
            let lattice = !spec.merges.is_empty();
            if spec.kind == Kind::View && !lattice && !stratum.recursive {
                continue; // `has_derivation` has already tried every derivation of these rows
            }
            let may_derive =
                |spec: &RulePlan| spec.bound.is_some() && self.all_literals_have_rows(spec, None);
            if !stratum.rules.iter().any(|&rule| may_derive(&plan.rules[rule])) {
                continue;
            }
            // A row that the tick began with must not change in place, because the store would miss
            // the change.
            self.work.hi[head] = self.relations[head].len();
            for id in self.relations[head].removed_so_far().to_vec() {
                let row = self.relations[head].row(id).to_vec();
                if lattice {
                    self.compute_key(&stratum.rules, head, &row)?;
                } else if !self.relations[head].contains(&row)
                    && self.derivable(&stratum.rules, head, &row, u64::MAX)?
                {
                    self.put(head, &row, RULES)?;
                }
            }
        }
        Ok(())
    }

    /// Return the matches that begin with the values of `group`.
    pub fn group_matches(
        &mut self,
        rule: usize,
        bound: &BoundPlan,
        group: &[Word],
    ) -> TickResult<Vec<Word>> {
        let width = self.plan.rules[rule].args.len();
        if let Some(matches) = self.complete_stored_matches(rule) {
            let listed =
                matches.groups.get_mut(group).map_or(Some(&[][..]), |one| one.flatten_rows(width));
            if let Some(found) = listed.map(<[Word]>::to_vec) {
                self.work.visited[rule] += found.len() / width;
                return Ok(found);
            }
        }
        let (before, preset) = (self.work.visited[rule], (bound.register, group));
        let found = self.collect(rule, &bound.steps, None, Source::All, Mode::Now, preset)?;
        self.note_search(rule, before, found.len() / width);
        Ok(found)
    }

    /// Derive all rows for the key of this row, and merge them.
    fn compute_key(&mut self, rules: &[usize], head: usize, row: &[Word]) -> TickResult<()> {
        let plan = self.plan;
        for &rule in rules {
            let spec = &plan.rules[rule];
            let Some(bound) = spec.bound.as_ref().filter(|_| spec.head == head) else {
                continue;
            };
            let mut rows = self.group_matches(rule, bound, &row[..bound.width])?;
            self.flush(rule, &mut rows)?;
            self.work.give_back(rows);
        }
        Ok(())
    }
}
