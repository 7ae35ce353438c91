//! The state of one node, and its ticks.
//!
//! A tick takes the rows that have arrived and the rows that the last tick staged. It runs the
//! rules to their fixpoint, and computes the rows with which the next tick starts. A tick that
//! fails leaves no trace.

use crate::execution::call_timing::Stopwatch;
use crate::execution::exec::{TickFailure, TickResult};
use crate::execution::gil::Gil;
use crate::execution::limits::CallMemory;
use crate::execution::tick_environment::{Env, Externals, OverdueCall};
use crate::maintenance::large_relations::LargeRelations;
use crate::maintenance::repetitions::Repetitions;
use crate::maintenance::row_limits::{RowLimit, check_row_sizes};
use crate::maintenance::state::{Change, NextTick, Outcome, Snapshot, recycle};
use crate::maintenance::strata::{CHUNK, Fixpoint};
use crate::maintenance::tick::TableSizeMark;
use crate::maintenance::tick_agenda::{Agenda, Work};
use crate::plan::program::{Kind, Plan, TABLE, origin_name};
use crate::relations::readers::OwnWords;
use crate::relations::relation::Relation;
use crate::values::interner::Interner;
use crate::values::lattice::{NoCallbacks, conform};
use crate::values::long_value_references::LongValues;
use crate::values::python_conversion::ConversionCache;
use crate::values::types::Type;
use crate::values::word::{NONE, Word, push_row};
use pyo3::prelude::*;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

/// Each arriving value raises the limit of a tick by this much, so that rules can copy the arriving
/// rows a few times.
const STAGES: usize = 4;
/// The values of an undone tick are freed at once if they exceed the limit on bytes divided by this.
const UNSWEPT_SHARE: usize = 64;
/// After a failed tick, an event relation with more rows than this frees its memory, because the
/// tick may have failed for lack of memory.
const LARGE: u32 = 1 << 16;
/// More changes of a durable table than this are recorded together, so that cache misses overlap.
const FEW_CHANGES: usize = 16;

/// Outside a service, at most this many failures of a rule are compared. A batch of bad rows is
/// tried many times, so each try must be quick.
const COMPARED_FAILURES: usize = 128;

/// Everything that a node holds between ticks, and the plan that it runs.
pub struct Engine {
    pub plan: Arc<Plan>,
    pub interner: Interner,
    pub externals: Arc<Externals>,
    converted: ConversionCache,
    pub long: LongValues,
    /// The calls that have exceeded their time limit in attempts at the tick number `overdue_at`.
    overdue: Vec<OverdueCall>,
    overdue_at: i64,
    pub relations: Vec<Relation>,
    /// For each arrival plan: the rows for the next tick.
    pub arrivals: Vec<Vec<Word>>,
    /// For each send plan: the rows to be sent. A row may be there several times, and is sent once.
    pub queue: Vec<Vec<Word>>,
    /// For each table plan: the changes that the next tick starts with.
    pub pending: Vec<Change>,
    /// For each table plan: the keys that the next tick must check again, because one rule deletes
    /// a row that another rule inserts.
    pub contested: Vec<Vec<Word>>,
    /// For each staged plan: its events, and the changes of its view.
    pub staged: Vec<(Vec<Word>, Change)>,
    pub here: Word,
    pub number: i64,
    pub round: u64,
    pub loaded: bool,
    /// The tables that may have pending changes or contested keys.
    tables: Vec<usize>,
    /// Ephemeral relations that hold rows of the last tick, and whether they are tracked.
    lapsing: Vec<(usize, bool)>,
    /// The last tick's rows of the untracked relations in `lapsing`, and the number of words of
    /// each relation. They are put back if the current tick fails.
    lapsed: Vec<Word>,
    lapsed_sizes: Vec<usize>,
    agenda: Arc<Agenda>,
    work: Work,
    /// What the current tick decides about the next one. It is adopted only if the tick succeeds.
    next: NextTick,
    /// For each table plan: the changes since the last commit, if the table is durable.
    nets: Vec<Option<NetChanges>>,
    /// The tables that have changes in `nets`.
    unsaved: Vec<usize>,
    pub repetitions: Repetitions,
    /// For each send plan: may rows of several ticks share a frame? They may if the channel has no
    /// key, because the rows are then a plain set. On a durable channel, equal rows count twice.
    mixing: Vec<bool>,
    /// For each output plan: whether the result of a tick omits the output's rows.
    pub hidden: Vec<bool>,
    /// The relations whose rows make a tick ask for another one: see `bloomish.checks.empty_tick_detection`.
    pub waking: Vec<usize>,
    /// For each relation: its last copy for a snapshot.
    pub frozen: Vec<Option<Arc<Relation>>>,
    /// Snapshots whose values a sweep must keep.
    pub snapshots: Vec<Weak<Snapshot>>,
    /// Copies of rows that clients still read. A sweep must keep their values, too.
    pub selections: Vec<Weak<OwnWords>>,
    /// Set if the next call of `sweep` must free all values that nothing refers to.
    pub must_sweep: bool,
    pub row_limits: Vec<RowLimit>,
    /// The interner's `created_bytes` when the last attempt at a tick began.
    created_before: usize,
    /// Set if the indexes of large relations are built in advance.
    pub large: Option<LargeRelations>,
    /// Until the next tick: the last relation with a cut that a client has read, and all its rows.
    uncut: Option<(usize, Box<Relation>)>,
}

/// The changes of a durable table since they were last taken.
struct NetChanges {
    removed: Relation,
    added: Relation,
}

impl NetChanges {
    fn take_out(&mut self, rows: &[Word]) {
        cancel_or_insert(rows, &mut self.added, &mut self.removed);
    }

    fn put_in(&mut self, rows: &[Word]) {
        cancel_or_insert(rows, &mut self.removed, &mut self.added);
    }
}

/// Remove each row from `opposite`. Insert the rows that are not there into `own`.
fn cancel_or_insert(rows: &[Word], opposite: &mut Relation, own: &mut Relation) {
    if rows.len() <= FEW_CHANGES * own.arity {
        opposite.remove_rows(rows, |row| _ = own.insert(row, 0));
    } else if opposite.is_empty() {
        own.insert_all(rows, 0, 0);
    } else {
        let mut others = Vec::new();
        for rows in rows.chunks(CHUNK as usize * own.arity) {
            others.clear();
            opposite.remove_rows(rows, |row| push_row(&mut others, row));
            own.insert_all(&others, 0, 0);
        }
    }
}

/// The result of several ticks in a row.
#[derive(Default)]
pub struct TickSeries {
    pub ticks: usize,
    pub again: bool,
    /// The ticks that changed something that a client may watch.
    pub shown: Vec<Outcome>,
    pub rows_in: usize,
    pub rows_out: usize,
}

impl TickSeries {
    /// Add the results of `then`, a series that ran after this one.
    pub fn follow(&mut self, then: TickSeries) {
        self.ticks += then.ticks;
        self.again = then.again;
        self.shown.extend(then.shown);
        self.rows_in += then.rows_in;
        self.rows_out += then.rows_out;
    }
}

/// Make the `Fixpoint` for the next tick of an engine. A method would borrow the whole engine.
macro_rules! fixpoint {
    ($engine:ident, $gil:expr, $now:expr, $allowed:expr) => {
        Fixpoint {
            plan: &$engine.plan,
            relations: &mut $engine.relations,
            env: Env {
                interner: &mut $engine.interner,
                externals: &$engine.externals,
                converted: &mut $engine.converted,
                gil: $gil,
                here: $engine.here,
                now: $now,
                now_word: None,
                tick: $engine.number + 1,
                last_union: [NONE; 3],
                last_computed: None,
                last_fitted: ((NONE, std::ptr::null()), None),
                derived: 0,
                allowed: $allowed,
                byte_ceiling: usize::MAX,
                metered: 0,
                visited: 0,
                few: $engine.plan.few,
                compared_failures: match $engine.plan.budget.values {
                    0 => COMPARED_FAILURES,
                    _ => usize::MAX,
                },
                has_fault: false,
                in_advance_until: None,
                has_postponed: false,
                memory: CallMemory::default(),
                stopwatch: Stopwatch::default(),
                timed: false,
                overdue: &mut $engine.overdue,
            },
            first: $engine.number == 0,
            round: $engine.round,
            agenda: &$engine.agenda,
            work: &mut $engine.work,
        }
    };
}

impl Engine {
    pub fn new(
        plan: Arc<Plan>,
        agenda: Arc<Agenda>,
        interner: Interner,
        externals: Externals,
        here: Word,
    ) -> Engine {
        let relations: Vec<Relation> = plan
            .relations
            .iter()
            .map(|spec| {
                let sourced = spec.sourced;
                let indexes = spec.indexes.len();
                Relation::new(spec.arity, spec.key, spec.ranked, sourced, indexes)
            })
            .collect();
        let (repetitions, queue) = (Repetitions::new(&plan), vec![Vec::new(); plan.sends.len()]);
        let count = relations.len();
        let nets = plan.tables.iter().map(|table| {
            let arity = plan.relations[table.relation].arity;
            let rows = || Relation::new(arity, arity, false, false, 0);
            table.durable.then(|| NetChanges { removed: rows(), added: rows() })
        });
        let mixing = plan.sends.iter().map(|send| {
            let channel = &plan.relations[send.channel];
            channel.key == channel.arity && !send.durable
        });
        let (nets, mixing) = (nets.collect(), mixing.collect());
        let (work, next) = (Work::new(&plan, &agenda), NextTick::new(&plan));
        Engine {
            arrivals: vec![Vec::new(); plan.arrivals.len()],
            pending: vec![Change::default(); plan.tables.len()],
            contested: vec![Vec::new(); plan.tables.len()],
            staged: vec![Default::default(); plan.staged.len()],
            hidden: vec![false; plan.outputs.len()],
            plan,
            interner,
            externals: Arc::new(externals),
            overdue: Vec::new(),
            overdue_at: 0,
            converted: ConversionCache::default(),
            long: LongValues::default(),
            queue,
            repetitions,
            here,
            number: 0,
            round: 0,
            loaded: false,
            tables: Vec::new(),
            lapsing: Vec::new(),
            lapsed: Vec::new(),
            lapsed_sizes: Vec::new(),
            agenda,
            work,
            next,
            nets,
            unsaved: Vec::new(),
            mixing,
            waking: Vec::new(),
            frozen: vec![None; count],
            snapshots: Vec::new(),
            selections: Vec::new(),
            must_sweep: false,
            row_limits: Vec::new(),
            created_before: 0,
            large: None,
            uncut: None,
            relations,
        }
    }

    /// Run one tick.
    pub fn tick(&mut self, gil: &Gil<'_>, now: f64) -> TickResult<Outcome> {
        let mut arrivals = std::mem::take(&mut self.arrivals);
        let result = self.attempt(gil, now, &arrivals);
        if result.is_ok() {
            arrivals.iter_mut().filter(|rows| !rows.is_empty()).for_each(recycle);
        }
        self.arrivals = arrivals;
        match result {
            Ok((mut outcome, marks)) => {
                outcome.rows_out = self.queue_outgoing();
                std::mem::swap(&mut self.pending, &mut self.next.pending);
                std::mem::swap(&mut self.tables, &mut self.next.tables);
                self.note_durable(&marks);
                std::mem::swap(&mut self.contested, &mut self.next.contested);
                std::mem::swap(&mut self.staged, &mut self.next.staged);
                self.number += 1;
                self.lapsing.clear();
                recycle(&mut self.lapsed);
                self.commit_relations();
                if let Some(large) = self.large.as_mut().filter(|large| large.is_due()) {
                    fixpoint!(self, gil, now, usize::MAX).prepare_large_relations(large);
                    self.commit_relations();
                }
                outcome.again |= self.waking.iter().any(|&place| !self.relations[place].is_empty());
                debug_assert!(self.is_between_ticks());
                Ok(outcome)
            }
            Err(fail) => {
                self.undo();
                debug_assert!(self.is_between_ticks());
                Err(fail)
            }
        }
    }

    fn commit_relations(&mut self) {
        while let Some(place) = self.work.changed.pop() {
            if let Some(large) = &mut self.large {
                large.note_changes(&self.plan, &self.relations, place);
            }
            self.relations[place].commit();
            self.note_relation_state(place);
        }
    }

    /// Between two ticks, note whether a relation has rows, and whether the next tick must empty
    /// it.
    fn note_relation_state(&mut self, place: usize) {
        let (spec, relation) = (&self.plan.relations[place], &mut self.relations[place]);
        self.work.clear_changed(place, !relation.is_empty());
        if spec.sourced && spec.kind == Kind::Table {
            relation.forget_origins();
        }
        if spec.ephemeral && !relation.is_clear() {
            self.lapsing.push((place, spec.tracked));
        }
    }

    /// Recompute which relations and tables the next tick must visit, after the state was replaced.
    pub fn recompute_agenda(&mut self) {
        self.work.changed.clear();
        self.lapsing.clear();
        self.repetitions.look_again();
        (0..self.relations.len()).for_each(|place| self.note_relation_state(place));
        let is_busy = |&at: &usize| !(self.pending[at].is_empty() && self.contested[at].is_empty());
        self.tables = (0..self.pending.len()).filter(is_busy).collect();
    }

    /// From the next tick on, build what large relations need before a rule reads it.
    pub fn prepare_in_advance(&mut self, large: LargeRelations) {
        self.work.large_group = large.large_group();
        self.large = Some(large);
    }

    /// Drop the matches that are kept for rules, because the rows of relations were replaced.
    pub fn forget_matches(&mut self) {
        self.work.matches.fill_with(|| None);
        self.work.is_foreseen.fill(false);
        self.large.iter_mut().for_each(LargeRelations::try_totals_again);
        self.uncut = None;
    }

    /// Compute the ranks beyond the cut of a relation, if it has one, so that `rows` has them.
    pub fn complete(&mut self, py: Python<'_>, place: usize) -> TickResult<()> {
        let is_known = self.uncut.as_ref().is_some_and(|(known, _)| *known == place);
        let cut = self.plan.cuts.iter().find(|cut| cut.relation == place);
        if let Some(cut) = cut.filter(|_| !is_known && !self.relations[place].is_empty()) {
            let gil = Gil::new(py);
            let mut run = fixpoint!(self, &gil, 0.0, usize::MAX);
            self.uncut = Some((place, Box::new(run.all_ranks(cut)?)));
        }
        Ok(())
    }

    /// Return the rows of a relation for a client. Call `complete` first.
    pub fn rows(&self, place: usize) -> &Relation {
        match &self.uncut {
            Some((known, rows)) if *known == place => rows,
            _ => &self.relations[place],
        }
    }

    /// Return the name of each rule, and about how many seconds its joins have taken so far.
    pub fn seconds(&self) -> impl Iterator<Item = (&str, f64)> {
        let clocks = self.plan.rules.iter().zip(&self.work.clocks);
        clocks.map(|(rule, clock)| (rule.name.as_str(), clock.seconds))
    }

    /// Return the name of each rule, and how many rows it has read so far.
    pub fn visited(&self) -> impl Iterator<Item = (&str, usize)> {
        self.plan.rules.iter().map(|rule| rule.name.as_str()).zip(self.work.visited.iter().copied())
    }

    /// Is every relation committed, and does every list of waiting words hold only whole rows?
    fn is_between_ticks(&self) -> bool {
        let whole = |words: &[Word], relation: usize| {
            words.len().is_multiple_of(self.plan.relations[relation].arity.max(1))
        };
        let mut tables = self.plan.tables.iter().zip(&self.pending);
        let mut sends = self.plan.sends.iter().zip(&self.queue);
        self.relations.iter().all(|relation| !relation.has_changes())
            && self
                .relations
                .iter()
                .zip(0..)
                .all(|(one, at)| one.is_empty() != self.work.is_used(at))
            && tables.all(|(table, change)| {
                whole(&change.out, table.relation) && whole(&change.new, table.relation)
            })
            && sends.all(|(send, rows)| whole(rows, send.channel))
    }

    /// Run ticks for as long as each one asks for another, but at most `limit` ticks, and for about
    /// the time `time_limit`.
    ///
    /// Stop after a tick that sends to this node, or whose rows must not share a frame with those
    /// of a later tick. With `until_sent`, stop after any tick that sends. Stop before a tick that
    /// would fail, unless it is the first tick.
    pub fn run(
        &mut self,
        gil: &Gil<'_>,
        now: f64,
        limit: usize,
        time_limit: Duration,
        until_sent: bool,
    ) -> TickResult<TickSeries> {
        let begun = Instant::now();
        let mut series = TickSeries::default();
        loop {
            let outcome = match self.tick(gil, now) {
                Ok(outcome) => outcome,
                Err(_) if series.ticks > 0 => return Ok(series),
                Err(fail) => return Err(fail),
            };
            series.ticks += 1;
            series.again = outcome.again;
            series.rows_in += outcome.rows_in;
            series.rows_out += outcome.rows_out;
            let sealed = outcome.rows_out > 0 && (until_sent || !self.can_share_frame());
            if outcome.is_shown() {
                series.shown.push(outcome);
            }
            if !series.again || sealed || series.ticks >= limit || begun.elapsed() >= time_limit {
                return Ok(series);
            }
        }
    }

    /// May the rows that the last tick sent share a frame with those of the next tick?
    fn can_share_frame(&self) -> bool {
        self.next.sends.iter().all(|&send| {
            let rows = &self.next.leaving[send];
            let mut peers = rows.iter().step_by(self.arity_of_send(send).max(1));
            rows.is_empty() || self.mixing[send] && peers.all(|&peer| peer != self.here)
        })
    }

    /// Add the tick's effect on durable tables to the changes that are to be committed.
    fn note_durable(&mut self, marks: &[TableSizeMark]) {
        for &place in &self.tables {
            let (Some(net), table) = (&mut self.nets[place], &self.plan.tables[place]) else {
                continue;
            };
            let change = &self.pending[place];
            let changed = self.work.has_changed(table.relation);
            if !changed && change.is_empty() {
                continue;
            }
            if net.removed.is_clear() && net.added.is_clear() && !self.unsaved.contains(&place) {
                self.unsaved.push(place);
            }
            let relation = &self.relations[table.relation];
            let mark = marks.iter().find(|mark| mark.0 == place);
            let (rows, removals) = mark.map_or((relation.start(), 0), |mark| (mark.1, mark.2));
            let out = relation.removed_so_far()[removals..].iter().copied();
            // A row that was inserted at the start and has been merged into another row is gone as
            // well.
            let merged = (relation.start()..rows).filter(|&id| !relation.alive(id));
            out.chain(merged).for_each(|id| net.take_out(relation.row(id)));
            if (rows..relation.len()).all(|id| relation.alive(id)) {
                net.put_in(&relation.words()[rows as usize * relation.arity..]);
            } else {
                let new = (rows..relation.len()).filter(|&id| relation.alive(id));
                new.for_each(|id| net.put_in(relation.row(id)));
            }
            net.take_out(&change.out);
            net.put_in(&change.new);
        }
    }

    /// Call `take` with the rows that each durable table has lost and gained since the last call.
    pub fn take_durable(
        &mut self,
        mut take: impl FnMut(usize, [&Relation; 2], &Interner, &mut LongValues),
    ) {
        self.unsaved.sort_unstable();
        for place in self.unsaved.drain(..) {
            let Some(NetChanges { removed, added }) = &mut self.nets[place] else {
                continue;
            };
            if !removed.is_empty() || !added.is_empty() {
                take(place, [removed, added], &self.interner, &mut self.long);
            }
            removed.clear();
            added.clear();
        }
    }

    /// Would a tick with these arrivals fail?
    pub fn would_tick_fail(
        &mut self,
        py: Python<'_>,
        now: f64,
        arrivals: &[Vec<Word>],
    ) -> Option<Box<TickFailure>> {
        let result = self.attempt(&Gil::new(py), now, arrivals);
        self.undo();
        result.err()
    }

    fn undo(&mut self) {
        // The next attempt must neither find these values, nor count them as held.
        let created = self.interner.created_bytes - self.created_before;
        self.must_sweep |= created > self.externals.limits.bytes / UNSWEPT_SHARE;
        for (spec, relation) in self.plan.relations.iter().zip(&mut self.relations) {
            match spec.ephemeral && !spec.tracked {
                true if relation.len() > LARGE => *relation = relation.without_rows(),
                true => relation.clear(),
                false => relation.undo(),
            }
        }
        let mut rest = &self.lapsed[..];
        let cleared = self.lapsing.iter().filter(|(_, tracked)| !tracked);
        for (&(place, _), &size) in cleared.zip(&self.lapsed_sizes) {
            self.relations[place].insert_all(&rest[..size], self.round, TABLE);
            self.relations[place].commit();
            rest = &rest[size..];
        }
        recycle(&mut self.lapsed);
        for matches in &mut self.work.matches {
            matches.take_if(|matches| matches.tick > self.number);
        }
        self.recompute_agenda();
    }

    fn attempt(
        &mut self,
        gil: &Gil<'_>,
        now: f64,
        arrivals: &[Vec<Word>],
    ) -> TickResult<(Outcome, Vec<TableSizeMark>)> {
        let number = self.number + 1;
        self.uncut = None;
        if number == 1 {
            self.recompute_agenda(); // tables may have been loaded
        }
        if std::mem::replace(&mut self.overdue_at, number) != number {
            self.overdue.clear();
        }
        self.work.begin(&self.agenda, number == 1);
        self.next.clear();
        self.lapsed_sizes.clear();
        if self.lapsed.capacity() == 0 {
            // A long list was freed. Growing a new one in steps would copy its rows several times.
            let cleared = self.lapsing.iter().filter(|(_, tracked)| !tracked);
            self.lapsed.reserve(cleared.map(|&(at, _)| self.relations[at].words().len()).sum());
        }
        for &(place, tracked) in &self.lapsing {
            if tracked {
                self.relations[place].remove_all();
                self.work.schedule_readers(&self.agenda, place);
            } else {
                // If this tick fails, the rows of the last tick come back.
                self.lapsed_sizes.push(self.relations[place].move_into(&mut self.lapsed));
                self.work.clear_changed(place, false);
            }
        }
        for &table in self.tables.iter().filter(|&&table| !self.contested[table].is_empty()) {
            self.work.recheck(&self.agenda, table);
        }
        // The first tick after a restart must derive, in one go, the rows that were built up over
        // many earlier ticks. So only the machine's memory limits it.
        let limits = &self.externals.limits;
        let (values, bytes) = match self.loaded && number == 1 {
            true => gil.with(|py| limits.after_restart(py).ok()),
            false => None,
        }
        .unwrap_or((limits.values, limits.bytes));
        let allowed = values + STAGES * arrivals.iter().map(Vec::len).sum::<usize>();
        self.created_before = self.interner.created_bytes;
        let byte_ceiling = self.created_before + bytes + self.interner.held_bytes();
        let mut run = fixpoint!(self, gil, now, allowed);
        run.env.byte_ceiling = byte_ceiling;
        let mut outcome = Outcome { number, ..Outcome::default() };
        let next = &mut self.next;
        let begun = run.start(&self.tables, &self.pending, &self.staged, arrivals, self.loaded);
        let result = begun.and_then(|(rows_in, marks)| {
            outcome.rows_in = rows_in;
            run.run(&self.contested, &self.hidden, next, &mut outcome).map(|()| marks)
        });
        self.round = run.round;
        let marks = result?;
        check_row_sizes(
            &self.row_limits,
            &mut self.interner,
            &self.relations,
            &self.next,
            arrivals,
        )?;
        Ok((outcome, marks))
    }

    /// Return a lattice value from outside in the normal form that its column holds.
    pub fn normalize_lattice(&mut self, word: Word, type_: &Type) -> Option<Word> {
        match type_ {
            Type::Lattice(_) => conform(&mut self.interner, &mut NoCallbacks, word, type_).ok(),
            _ => Some(word),
        }
    }

    /// Queue the rows that leave. Return how many distinct rows there are.
    fn queue_outgoing(&mut self) -> usize {
        let mut count = 0;
        for at in 0..self.next.sends.len() {
            let send = self.next.sends[at];
            let rows = std::mem::take(&mut self.next.leaving[send]);
            count += rows.len() / self.arity_of_send(send);
            self.queue_rows(send, &rows);
            self.next.leaving[send] = rows;
        }
        count
    }

    fn arity_of_send(&self, send: usize) -> usize {
        self.plan.relations[self.plan.sends[send].channel].arity
    }

    /// Return the rules that have derived something. Snapshots do not change the answer.
    pub fn fired(&self) -> impl Iterator<Item = &str> {
        let rules = self.plan.rules.iter().zip(&self.work.fired);
        let outputs = self.plan.outputs.iter().zip(&self.work.shown);
        let shared =
            outputs.filter_map(|(output, &shown)| output.shares.as_deref().filter(|_| shown));
        // Skip rules that only copy rows. The planner gives them the names of the rules that derive
        // those rows.
        rules
            .filter(|(rule, fired)| **fired && rule.copies.is_none())
            .map(|(rule, _)| rule.name.as_str())
            .chain(shared)
    }

    /// Stop recording the changes of durable tables, because no store is open.
    pub fn keep_to_itself(&mut self) {
        self.nets.iter_mut().for_each(|net| *net = None);
    }

    /// Free the rows of all relations except `kept`, all indexes, and the buffers of ticks. No tick
    /// may follow.
    ///
    /// The kept tables get their pending changes, so that a selection finds what was committed.
    pub fn keep_only(&mut self, kept: &[usize]) {
        for (place, relation) in self.relations.iter_mut().enumerate() {
            match kept.contains(&place) {
                true => relation.drop_indexes(),
                false => *relation = relation.without_rows(),
            }
        }
        self.work.buffers.clear();
        self.forget_matches();
        let tables = self.plan.tables.iter().zip(&mut self.pending);
        for (table, change) in tables.filter(|(table, _)| kept.contains(&table.relation)) {
            let (relation, change) = (&mut self.relations[table.relation], std::mem::take(change));
            relation.remove_rows(&change.out, |_| ());
            let refused = relation.insert_all(&change.new, 0, TABLE);
            debug_assert!(refused.is_empty(), "the last tick has checked the keys");
            relation.commit();
        }
    }

    /// Free some of the values that nothing refers to.
    ///
    /// The result of a tick refers to values without marking them. So hand it to Python before this
    /// call.
    pub fn sweep(&mut self, gil: &Gil<'_>) {
        self.uncut = None;
        let is_whole = std::mem::take(&mut self.must_sweep);
        if is_whole {
            self.interner.finish_sweep();
            self.shrink_empty_relations();
        }
        if is_whole || self.interner.wants_sweep() {
            self.mark();
            gil.with(|_| self.converted.forget_unmarked(&self.interner));
        }
        match is_whole {
            true => self.interner.finish_sweep(),
            false => self.interner.sweep(),
        }
    }

    /// Give back the memory that empty relations keep for later ticks.
    fn shrink_empty_relations(&mut self) {
        let specs = self.plan.relations.iter().zip(&mut self.relations);
        let events = specs.filter(|(spec, _)| spec.ephemeral && !spec.tracked).map(|(_, one)| one);
        let nets =
            self.nets.iter_mut().flatten().flat_map(|net| [&mut net.removed, &mut net.added]);
        for relation in events.chain(nets).filter(|one| one.is_clear()) {
            *relation = relation.without_rows();
        }
    }

    /// Begin a sweep, and mark the values that are in use. `nets` needs no marks: it is empty,
    /// because `take_durable` was called after the last tick.
    fn mark(&mut self) {
        let thrift = self.interner.thrift;
        for (spec, relation) in self.plan.relations.iter().zip(&mut self.relations) {
            if thrift > 0 && !spec.ephemeral {
                relation.close_gaps(2 << thrift);
            }
        }
        self.interner.begin_sweep();
        self.interner.mark(&[self.here]);
        for relation in &self.relations {
            self.interner.mark(relation.words());
        }
        self.repetitions.mark(&mut self.interner);
        for rows in self.arrivals.iter().chain(&self.contested).chain(&self.queue) {
            self.interner.mark(rows);
        }
        for change in &self.pending {
            self.interner.mark(&change.out);
            self.interner.mark(&change.new);
        }
        for (events, change) in &self.staged {
            self.interner.mark(events);
            self.interner.mark(&change.out);
            self.interner.mark(&change.new);
        }
        for words in self.selections.iter().filter_map(Weak::upgrade) {
            words.get().into_iter().for_each(|words| self.interner.mark(words));
        }
        self.work.matches.iter().flatten().for_each(|matches| matches.mark(&mut self.interner));
        self.mark_snapshots();
        self.interner.forget_unmarked();
        self.long.forget_unmarked(&self.interner);
    }
}

/// Return the names of the rules and sources that caused a failure.
pub fn failure_sources(plan: &Plan, origins: &[u32]) -> String {
    let names: Vec<&str> = origins.iter().map(|&origin| origin_name(plan, origin)).collect();
    names.join(", ")
}
