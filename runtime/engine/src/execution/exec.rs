//! Runs one join plan: each step takes a batch of partial matches, extends or filters them, and
//! passes them on.
//!
//! A plan runs in one of several modes (`Mode`): to find the rows that can be derived now, to find
//! the rows that may have depended on removed rows, or to test whether one given row can be
//! derived.
//!
//! A condition that cannot be computed fails the tick only if all other literals match. So the
//! result never depends on the order of the literals.

use crate::execution::error::{Error, EvalResult};
use crate::execution::eval::{self, Eval};
use crate::execution::limits::MemoryRole;
use crate::execution::match_batch::{Batch, Column, Registers, RowLineage, StepResults};
use crate::execution::tick_environment::{Env, OverdueCall};
use crate::plan::expr::Expr;
use crate::plan::program::{RULES, RulePlan};
use crate::plan::steps::{Access, Atom, Computed, Each, Head, Hint, Operand, Step, Steps};
use crate::relations::batch_lanes::{LANES, Lanes};
use crate::relations::relation::Relation;
use crate::values::types::Type;
use crate::values::word::{NONE, Value, Word};
use pyo3::prelude::*;
use std::cmp::Ordering;

/// The report of a failure omits rows whose values nest deeper than this, because the text of a
/// value can double with each level.
const SHOWN_DEPTH: u8 = 16;

/// The reason why a tick failed.
#[derive(Debug)]
pub struct TickFailure {
    /// The rules and sources at fault, as `plan::ORIGINS` numbers them.
    pub origins: Vec<u32>,
    pub rows: Vec<(usize, Vec<Word>)>,
    pub message: String,
    /// See `Error::cause`.
    pub cause: String,
    /// Set if the tick must end at once, without a search for other failures.
    pub is_final: bool,
}

impl TickFailure {
    pub fn new(
        origins: Vec<u32>,
        rows: Vec<(usize, Vec<Word>)>,
        message: String,
    ) -> Box<TickFailure> {
        Box::new(TickFailure { origins, rows, message, cause: String::new(), is_final: false })
    }

    /// Blame a rule for a value that it could not compute from these rows.
    #[cold]
    pub fn of(rule: usize, rows: Vec<(usize, Vec<Word>)>, error: Error) -> Box<TickFailure> {
        let (origins, Error { message, cause }) = (vec![RULES + rule as u32], error);
        Box::new(TickFailure { origins, rows, message, cause, is_final: false })
    }

    /// Blame a rule for exceeding a limit. No single row is at fault.
    #[cold]
    pub fn limit_exceeded(rule: usize, message: &str) -> Box<TickFailure> {
        let mut fail = TickFailure::new(vec![RULES + rule as u32], Vec::new(), message.into());
        fail.is_final = true;
        fail
    }
}

pub type TickResult<T> = Result<T, Box<TickFailure>>;

/// Chooses among the failures of several matches, groups or keys: the least message wins.
///
/// The first failure would depend on the plan and on the order of the stored rows. Both differ
/// between replicas, which must give a failed call the same reason.
#[derive(Default)]
pub struct Failures {
    least: Option<Box<TickFailure>>,
    count: usize,
}

impl Failures {
    /// Keep the failure of a result. Fail only if the search for other failures must end.
    #[inline(always)]
    pub fn note(&mut self, result: TickResult<()>, env: &Env) -> TickResult<()> {
        result.or_else(|fail| self.compare(fail, env))
    }

    #[cold]
    fn compare(&mut self, fail: Box<TickFailure>, env: &Env) -> TickResult<()> {
        self.count += 1;
        let is_final = fail.is_final || env.has_fault || self.count >= env.compared_failures;
        let is_less = |least: &TickFailure| {
            let rows = fail.rows.iter().zip(&least.rows);
            let mut orders = rows.map(|(a, b)| env.interner.cmp_rows(&a.1, &b.1));
            let by_rows = || orders.find(|order| order.is_ne()).unwrap_or(Ordering::Equal);
            fail.message.cmp(&least.message).then_with(by_rows).is_lt()
        };
        let mut least = match self.least.take() {
            Some(least) if is_final || !is_less(&least) => least,
            _ => fail,
        };
        if is_final {
            least.is_final = true;
            return Err(least);
        }
        self.least = Some(least);
        Ok(())
    }

    pub fn is_empty(&self) -> bool {
        self.least.is_none()
    }

    /// Fail with the least failure so far, if there is one.
    #[inline(always)]
    pub fn end(&mut self) -> TickResult<()> {
        self.least.take().map_or(Ok(()), Err)
    }
}

#[derive(Clone, Copy, PartialEq)]
pub enum Mode {
    /// Match the rows that are there now.
    Now,
    /// Find every match that this tick has lost, and possibly others. Removed rows count as
    /// present, and a negated atom sees only rows that were there throughout the tick. If it is the
    /// driver, it sees the rows at the start of the tick.
    Lost,
    /// Find each match that came or went exactly once. Literals left of the driver see the current
    /// rows, and literals right of it see the rows at the start of the tick.
    Between,
}

pub enum Delta<'a> {
    None,
    Ids(&'a [u32]),
    Range(u32, u32),
}

/// No limit on the row ids that a run may see.
pub const ALL: u32 = u32::MAX;

/// One run of a join plan: what to run, and in which mode.
pub struct Job<'a> {
    pub rule: usize,
    pub steps: &'a Steps,
    pub head: &'a Head,
    pub registers: usize,
    pub mode: Mode,
    pub delta: Delta<'a>,
    /// The literal whose changed rows drive the run.
    pub driver: Option<u16>,
    /// Set if a run in the mode `Between` looks for the matches that went.
    pub loses: bool,
    /// For each step: the run sees only ids below this limit. Empty means no limits.
    pub caps: &'a [u32],
    /// Atoms marked `ordered` match only rows whose rank is below this.
    pub rank: u64,
    /// Stop at the first match, and derive nothing.
    pub exists: bool,
    /// Set if an aggregate must see every match.
    pub counts: bool,
    /// The initial values of some registers: the number of the first register, and the values.
    pub preset: (usize, &'a [Word]),
    pub calls: &'a [u16],
    pub lenient: bool,
    /// The run fails soon after it has derived more words than this.
    pub most: usize,
    /// Set if the run is a part of much work, in which even a few spared rows for each match add up.
    pub is_bulk: bool,
}

impl<'a> Job<'a> {
    pub fn new(rule: usize, spec: &'a RulePlan, steps: &'a Steps) -> Job<'a> {
        Job {
            rule,
            steps,
            head: &spec.args,
            registers: spec.registers,
            mode: Mode::Now,
            delta: Delta::None,
            driver: None,
            loses: false,
            most: usize::MAX,
            is_bulk: false,
            caps: &[],
            rank: u64::MAX,
            exists: false,
            counts: spec.aggregate.is_some(),
            preset: (0, &[]),
            calls: &spec.calls,
            lenient: spec.lenient,
        }
    }

    /// Return how many results a step gathers before it passes them on.
    pub fn batch_size(&self) -> usize {
        if self.exists {
            4 // a small batch, because one of the first rows will probably match
        } else {
            LANES
        }
    }
}

pub struct Exec<'a, 'e> {
    pub job: &'a Job<'a>,
    pub relations: &'a [Relation],
    pub env: &'a mut Env<'e>,
    pub out: &'a mut Vec<Word>,
    /// The error of a failed computation. It is held back while the run tests the other literals
    /// for that one match.
    pending: Option<Box<Error>>,
    /// The registers that have no value because of that failure.
    unknown: Vec<u16>,
    failures: Failures,
}

/// Run a plan. Return whether a match exists, if `exists` was asked for.
///
/// `columns` is scratch memory, which later runs reuse.
pub fn run(
    job: &Job<'_>,
    relations: &[Relation],
    env: &mut Env<'_>,
    columns: &mut Vec<Column>,
    out: &mut Vec<Word>,
) -> TickResult<bool> {
    let needed = job.registers * (job.steps.depth + 1);
    if columns.len() < needed {
        columns.resize(needed, [NONE; LANES]);
    }
    let (start, words) = job.preset;
    columns[start..].iter_mut().zip(words).for_each(|(column, &word)| column[0] = word);
    env.timed = !job.calls.is_empty();
    env.stopwatch.begin();
    let (unknown, failures) = Default::default();
    let mut exec = Exec { job, relations, env, out, pending: None, unknown, failures };
    if exec.env.timed && !exec.env.overdue.is_empty() {
        exec.refuse_overdue()?;
    }
    match exec.run_steps(0, Batch { columns, lanes: Lanes::first(1), trail: None }) {
        Ok(over) => exec.failures.end().map(|()| over),
        Err(fail) if exec.failures.is_empty() => Err(fail),
        Err(fail) => exec.failures.compare(fail, exec.env).map(|()| false),
    }
}

impl Exec<'_, '_> {
    /// Run the steps from the step `from` on. Return true if the run is over.
    pub fn run_steps(&mut self, from: usize, mut batch: Batch) -> TickResult<bool> {
        let job = self.job;
        self.env.count_work(batch.lanes.size());
        if self.env.timed {
            if let Some(lane) = batch.lanes.into_iter().next() {
                self.check_call_timeout(&batch, lane)?;
            }
        } else if let Some(seconds) = self.env.stopwatch.long_run_seconds() {
            self.may_go_on(seconds)?;
        }
        for (step, at) in job.steps[from..].iter().zip(from..) {
            if !self.unknown.is_empty() && self.lacks_value(step) {
                return self.without_value(at, step, batch);
            }
            batch.lanes = match step {
                Step::Rows(atom) => match self.only_visible_row(at, atom) {
                    Some(row) => atom.take_row(row, &mut batch),
                    None => return self.rows(at, atom, batch),
                },
                Step::Each(each) => return self.run_for_each_element(at, each, batch),
                Step::End => break,
                Step::Fork(branches) => match self.run_branches(at, branches, &mut batch)? {
                    Some(lanes) => lanes,
                    None => return Ok(true),
                },
                Step::Hint(hint) if hint.is_ignored(self.relations, self.env.few) => continue,
                Step::Hint(hint) => match self.hint(at, hint, &mut batch)? {
                    Some(lanes) => lanes,
                    None => return Ok(true),
                },
                Step::Absent(atom) if self.blocks_nothing(atom) => continue,
                Step::Absent(atom) => match self.only_visible_row(at, atom) {
                    Some(row) => batch.lanes.without(atom.take_row(row, &mut batch)),
                    None => self.unmatched_lanes(at, atom, &mut batch)?,
                },
                Step::Test { test, .. } => match test.compare_all(&batch, self.env) {
                    Some(lanes) => lanes,
                    None => self.filter_lanes(at, &mut batch, &[], |env, batch, lane| {
                        test.eval_condition(batch.lane(lane), env)
                    })?,
                },
                Step::Same { reg, value, type_, .. } => {
                    self.filter_lanes(at, &mut batch, &[], |env, batch, lane| {
                        let regs = batch.lane(lane);
                        Ok(conform_value(value, type_.as_ref(), regs, env)? == regs[*reg])
                    })?
                }
                Step::Let { reg, value, type_, .. } => {
                    let form = type_.as_ref().unwrap_or(&Type::Any);
                    if value.bind_all(*reg, form, &mut batch, self.env) {
                        continue;
                    }
                    self.filter_lanes(at, &mut batch, &[*reg], |env, batch, lane| {
                        let word = conform_value(value, type_.as_ref(), batch.lane(lane), env)?;
                        batch.set(*reg, lane, word);
                        Ok(true)
                    })?
                }
            };
            if batch.lanes.is_empty() {
                return Ok(false);
            }
        }
        self.emit(batch)
    }

    /// Can no row of a negated atom block a match of this run?
    #[inline(always)]
    fn blocks_nothing(&self, atom: &Atom) -> bool {
        let relation = &self.relations[atom.relation];
        match self.job.mode {
            Mode::Now => relation.is_empty(),
            Mode::Lost if self.job.driver == Some(atom.literal) => relation.was_empty(),
            Mode::Lost => relation.is_empty(),
            Mode::Between => relation.is_empty() && relation.was_empty(),
        }
    }

    /// Set the register of a hint, and return the lanes in which it has a value. Run the other
    /// matches without that value. Return `None` if the run is over.
    #[inline(never)]
    fn hint(&mut self, at: usize, hint: &Hint, batch: &mut Batch) -> TickResult<Option<Lanes>> {
        let mut without = Lanes::default();
        for lane in batch.lanes {
            let value = hint.eval(batch.lane(lane), self.env);
            self.check_call_timeout(batch, lane)?;
            match value {
                Some(word) => batch.set(hint.reg, lane, word),
                None => without.add_if(true, lane),
            }
        }
        let is_over =
            !without.is_empty() && self.skip(at, &[hint.reg], batch.select_lanes(without))?;
        Ok((!is_over).then(|| batch.lanes.without(without)))
    }

    /// Return the lanes that pass a step. `binds` lists the registers that the step sets.
    #[inline(always)]
    fn filter_lanes(
        &mut self,
        at: usize,
        batch: &mut Batch,
        binds: &[u16],
        passes: impl Fn(&mut Env, &mut Batch, usize) -> EvalResult<bool>,
    ) -> TickResult<Lanes> {
        let mut kept = batch.lanes;
        for lane in batch.lanes {
            let passed = passes(self.env, batch, lane);
            self.check_call_timeout(batch, lane)?;
            match passed {
                Ok(true) => continue,
                Ok(false) => {}
                Err(error) => {
                    self.defer_failure(at, error, binds, batch.select_lanes(Lanes::only(lane)))?
                }
            }
            kept = kept.without(Lanes::only(lane));
        }
        Ok(kept)
    }

    /// Run the next steps with each element of a set or a tuple.
    #[inline(never)]
    fn run_for_each_element(
        &mut self,
        at: usize,
        each: &Each,
        mut batch: Batch,
    ) -> TickResult<bool> {
        let width = self.job.registers;
        let mut found = StepResults::new();
        for lane in batch.lanes {
            let elements = self.elements(each, batch.lane(lane));
            self.check_call_timeout(&batch, lane)?;
            let items = match elements {
                Ok(items) => items,
                Err(error) => {
                    // `defer_failure` overwrites the columns that hold the gathered elements, so
                    // pass those elements on first.
                    if self.take_elements(at, each, &mut batch, &mut found)? {
                        return Ok(true);
                    }
                    let binds: Vec<u16> = each.binds.iter().map(|bind| bind.1).collect();
                    self.defer_failure(at, error, &binds, batch.select_lanes(Lanes::only(lane)))?;
                    continue;
                }
            };
            for parts in items.chunks_exact(each.count) {
                for &(place, reg) in &each.binds {
                    let word = parts[usize::from(place)];
                    batch.set(reg, lane, word);
                    batch.columns[width + usize::from(reg)][found.count] = word;
                }
                found.push_if(self.agrees(each, parts, batch.lane(lane)), lane, 0);
                if found.count == self.job.batch_size()
                    && self.take_elements(at, each, &mut batch, &mut found)?
                {
                    return Ok(true);
                }
            }
        }
        self.take_elements(at, each, &mut batch, &mut found)
    }

    /// Return the parts of all elements, one element after the other.
    fn elements(&mut self, each: &Each, regs: Registers) -> EvalResult<Vec<Word>> {
        let word = each.source.eval(regs, self.env)?;
        let mut items = match self.env.interner.value(word) {
            Value::None => Vec::new(),
            Value::Set(items) | Value::Tuple(items) => items.to_vec(),
            _ => return Err(format!("each: {} has no elements", self.env.repr(word)).into()),
        };
        if self.job.counts {
            // An element that occurs twice in a tuple counts as one match.
            items.sort_unstable_by(|&a, &b| self.env.interner.cmp(a, b));
            items.dedup();
        }
        if each.count == 1 {
            return Ok(items);
        }
        let interner = &*self.env.interner;
        let odd = items.iter().filter(|&&item| interner.tuple_items(item).len() != each.count);
        if let Some(&item) = odd.min_by(|&&a, &&b| interner.cmp(a, b)) {
            return Err(format!("each: the element {} is not a pair", self.env.repr(item)).into());
        }
        Ok(items.iter().flat_map(|&item| interner.tuple_items(item)).copied().collect())
    }

    fn agrees(&self, each: &Each, parts: &[Word], regs: Registers) -> bool {
        let part = |place: u16| parts[usize::from(place)];
        let is_same = |&(at, other)| self.is_unknown(other) || regs.operand(other) == part(at);
        let is_equal = |&(at, word)| eval::equal(self.env.interner, word, part(at));
        each.same.iter().all(is_same) && each.equal.iter().all(is_equal)
    }

    /// Run the next steps with the gathered elements, and empty `found`.
    fn take_elements(
        &mut self,
        at: usize,
        each: &Each,
        batch: &mut Batch,
        found: &mut StepResults,
    ) -> TickResult<bool> {
        let trail = RowLineage { before: batch.trail, atom: None, found, spread: true };
        let over = found.count > 0
            && self.run_steps(
                at + 1,
                batch.expand_results(self.job.registers, &each.carried, &trail),
            )?;
        found.count = 0;
        Ok(over)
    }

    /// Derive a row from each match.
    #[inline(never)]
    fn emit(&mut self, mut batch: Batch) -> TickResult<bool> {
        if let Some(error) = self.pending.clone() {
            for lane in batch.lanes {
                self.fail_match(&batch, lane, &error)?;
            }
            return Ok(false);
        }
        if self.job.exists {
            return Ok(true);
        }
        let head = self.job.head;
        for column in &head.computed {
            self.compute(column, &mut batch)?;
        }
        let (start, width, count) = (self.out.len(), head.len(), batch.lanes.size());
        let end = start + count * width;
        if end > self.out.capacity() {
            self.reserve_output(end)?;
        }
        if end - start == width {
            batch.lanes.for_each(|lane| {
                self.out.extend(head.regs.iter().map(|&reg| batch.lane(lane)[reg]));
            });
            return Ok(false);
        }
        self.out.resize(end, 0);
        let rows = &mut self.out[start..];
        for (mut at, &reg) in head.regs.iter().enumerate() {
            let column = &batch.columns[usize::from(reg)];
            let put = |word| (rows[at], at) = (word, at + width);
            match batch.lanes.has_no_gaps() {
                true => column[..count].iter().copied().for_each(put),
                false => batch.lanes.map(|lane| column[lane]).for_each(put),
            }
        }
        Ok(false)
    }

    /// Grow `out` so that it holds `values` words. Fail if that exceeds the limit of a tick or the
    /// available memory.
    #[cold]
    fn reserve_output(&mut self, values: usize) -> TickResult<()> {
        let more = (values + values / 2).max(1 << 6) - self.out.len();
        let bytes = values * size_of::<Word>();
        if self.env.memory.role != MemoryRole::None && !self.env.has_memory(bytes) {
            return Err(TickFailure::limit_exceeded(
                self.job.rule,
                &self.env.externals.limits.too_little_memory,
            ));
        }
        let is_allowed =
            values <= self.job.most && self.env.is_within_value_limit(values, self.relations);
        if is_allowed && self.out.try_reserve_exact(more).is_ok() {
            return Ok(());
        }
        Err(TickFailure::limit_exceeded(self.job.rule, &self.env.externals.limits.too_many_rows))
    }

    /// Compute a column of the head. Drop the matches that derive no row.
    fn compute(&mut self, column: &Computed, batch: &mut Batch) -> TickResult<()> {
        let &Computed { ref arg, reg, source } = column;
        if arg.value.bind_all(reg, &Type::Any, batch, self.env) {
            return Ok(());
        }
        // Rows from one sender follow each other, so the same value is often needed again.
        let mut last = (None, NONE);
        for lane in batch.lanes {
            let regs = batch.lane(lane);
            let given = source.map(|source| regs[source]);
            let value = match &arg.value {
                _ if given.is_some() && given == last.0 => Ok(last.1),
                // A bottom derives no row, so its type is not checked.
                Expr::Conform(type_, misfit, inner) if arg.known => {
                    match inner.eval(regs, self.env) {
                        Ok(word) if word != NONE => self.env.conform(word, type_, *misfit),
                        other => other,
                    }
                }
                value => value.eval(regs, self.env),
            };
            self.check_call_timeout(batch, lane)?;
            match value {
                Ok(NONE) if arg.known => {}
                Ok(word) => {
                    batch.set(reg, lane, word);
                    last = (given, word);
                    continue;
                }
                Err(error) => self.fail_match(batch, lane, &error)?,
            }
            batch.lanes = batch.lanes.without(Lanes::only(lane));
        }
        Ok(())
    }

    // ------------------------------------------------------- the time of calls

    /// Fail the tick if the call of this match has taken too long.
    #[inline(always)]
    fn check_call_timeout(&mut self, batch: &Batch, lane: usize) -> TickResult<()> {
        match self.env.timed && self.env.stopwatch.is_due() {
            true => self.charge(batch, lane),
            false => Ok(()),
        }
    }

    #[inline(never)]
    fn charge(&mut self, batch: &Batch, lane: usize) -> TickResult<()> {
        let rows = self.matched_rows(batch, lane);
        let of_call = rows.iter().find(|(literal, ..)| self.job.calls.contains(literal));
        let call = of_call.map(|&(_, relation, id)| self.relations[relation].row(id)[0]);
        check_not_overdue(call.and_then(|call| self.env.charge_call_time(call, self.job.rule)))
    }

    /// Ask Python whether a long run may go on. A replica interrupts a command that hangs.
    #[cold]
    fn may_go_on(&self, seconds: f64) -> TickResult<()> {
        let stopwatch = self.env.externals.stopwatch.bind(self.env.gil.py());
        let answer = stopwatch.call_method1("why_to_end", (self.job.rule, seconds));
        match answer.map_or_else(|error| error.to_string(), |why| why.to_string()) {
            why if why.is_empty() => Ok(()),
            why => Err(TickFailure::limit_exceeded(self.job.rule, &why)),
        }
    }

    /// Fail at once if a call has already exceeded its time limit in an earlier attempt. The node
    /// tries a failed tick many times, and should not wait for that call each time.
    #[cold]
    fn refuse_overdue(&self) -> TickResult<()> {
        for step in self.job.steps.iter() {
            let Step::Rows(atom) = step else { continue };
            if self.job.calls.contains(&atom.literal) {
                let mut rows = self.relations[atom.relation].rows();
                return check_not_overdue(rows.find_map(|row| self.env.known_overdue(row[0])));
            }
        }
        Ok(())
    }

    // -------------------------------------------------------------- failures

    /// Continue with one match after a computation has failed to set the registers in `binds`. The
    /// failure counts only if all other literals match.
    #[cold]
    fn defer_failure(
        &mut self,
        at: usize,
        error: Box<Error>,
        binds: &[u16],
        batch: Batch,
    ) -> TickResult<()> {
        check_bytes(self.env, self.job.rule)?;
        if self.job.mode == Mode::Lost || self.job.exists {
            // This run only checks old matches. A match that fails here was never derived, because
            // it would have failed an earlier tick.
            return Ok(());
        }
        let earlier = self.pending.clone();
        self.pending = earlier.clone().into_iter().chain([error]).min();
        let result = self.skip(at, binds, batch);
        self.pending = earlier;
        result.map(drop)
    }

    /// Run the steps after `at`, and mark the registers in `binds` as unknown.
    #[cold]
    fn skip(&mut self, at: usize, binds: &[u16], mut batch: Batch) -> TickResult<bool> {
        let known = self.unknown.len();
        self.unknown.extend(binds);
        for &reg in binds {
            batch.lanes.for_each(|lane| batch.set(reg, lane, NONE));
        }
        let over = self.run_steps(at + 1, batch);
        self.unknown.truncate(known);
        over
    }

    /// Has every computation of the current matches given a value?
    pub fn has_all_values(&self) -> bool {
        self.unknown.is_empty()
    }

    fn is_unknown(&self, operand: Operand) -> bool {
        matches!(operand, Operand::Reg(reg) if self.unknown.contains(&reg))
    }

    /// Does a step need a value that could not be computed?
    #[cold]
    fn lacks_value(&self, step: &Step) -> bool {
        match step {
            Step::Rows(atom) | Step::Absent(atom) => {
                atom.operands().any(|operand| self.is_unknown(operand))
            }
            Step::Test { uses, .. }
            | Step::Same { uses, .. }
            | Step::Let { uses, .. }
            | Step::Hint(Hint { uses, .. })
            | Step::Each(Each { uses, .. }) => uses.iter().any(|reg| self.unknown.contains(reg)),
            Step::Fork(_) | Step::End => false,
        }
    }

    /// Run a step that needs a value which could not be computed. The unknown value matches
    /// anything.
    #[cold]
    fn without_value(&mut self, at: usize, step: &Step, batch: Batch) -> TickResult<bool> {
        let Step::Rows(atom) = step else {
            return self.skip(at, &step.binds(), batch);
        };
        let keys = atom.columns.iter().copied().zip(atom.key.iter().copied());
        let checks = keys
            .chain(atom.checks.iter().copied())
            .filter(|&(_, operand)| !self.is_unknown(operand))
            .collect();
        let (key, access) = ([].into(), Access::Scan);
        self.rows(at, &Atom { checks, key, access, order: None, ..atom.clone() }, batch)
    }

    /// Make the run fail, and report the matched rows. A lenient rule only reports them.
    #[cold]
    fn fail_match(&mut self, batch: &Batch, lane: usize, error: &Error) -> TickResult<()> {
        if self.job.mode == Mode::Lost {
            return Ok(());
        }
        if self.env.externals.limits.is_about_size(&error.message) {
            return Err(TickFailure::limit_exceeded(self.job.rule, &error.message));
        }
        let shown = |(_, relation, id): (u16, usize, u32)| {
            (relation, self.relations[relation].row(id).to_vec())
        };
        let is_small = |(_, row): &(usize, Vec<Word>)| {
            row.iter().all(|&word| self.env.interner.depth(word) <= SHOWN_DEPTH)
        };
        let rows: Vec<_> =
            self.matched_rows(batch, lane).into_iter().map(shown).filter(is_small).collect();
        if self.job.lenient {
            self.env.report_skipped_match(self.job.rule, &rows, error);
            return Ok(());
        }
        self.failures.compare(TickFailure::of(self.job.rule, rows, error.clone()), self.env)
    }

    /// Return (literal, relation, row id) for each row of a partial match, in the order of the
    /// literals.
    fn matched_rows(&self, batch: &Batch, lane: usize) -> Vec<(u16, usize, u32)> {
        let mut rows = Vec::new();
        batch.trail.inspect(|trail| trail.collect_lineage(lane, &mut rows));
        for step in self.job.steps.iter() {
            // If a relation has only one row, `trail` does not record that row.
            let Step::Rows(atom) = step else { continue };
            if rows.iter().all(|(other, _)| other.literal != atom.literal) {
                rows.extend(self.relations[atom.relation].only_row().map(|id| (atom, id)));
            }
        }
        rows.sort_by_key(|(atom, _)| atom.literal);
        rows.into_iter().map(|(atom, id)| (atom.literal, atom.relation, id)).collect()
    }
}

/// Blame a rule if the values of the tick exceed its limit.
#[inline(always)]
pub fn check_bytes(env: &Env, rule: usize) -> TickResult<()> {
    match env.has_room(0) {
        true => Ok(()),
        false => Err(TickFailure::limit_exceeded(rule, &env.externals.limits.too_many_bytes)),
    }
}

/// Fail if there is an overdue call.
fn check_not_overdue(overdue: Option<&OverdueCall>) -> TickResult<()> {
    overdue.map_or(Ok(()), |call| Err(TickFailure::limit_exceeded(call.rule, &call.message)))
}

/// Return a value in the form of a column's type, or unchanged if there is no type.
#[inline(always)]
fn conform_value(value: &Expr, type_: Option<&Type>, regs: Registers, env: &mut Env) -> Eval {
    let word = value.eval(regs, env)?;
    Ok(type_.map_or(word, |type_| env.conform_to_column(word, type_)))
}
