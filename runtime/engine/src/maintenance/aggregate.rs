//! Rules with aggregates: gather the matches by group, and derive the rows of each group.
//!
//! Such a rule fills a relation of its own. When rows of its body change, the engine updates only
//! the groups that gained or lost a match, in the first of these ways that works:
//!
//! 1. From the old result and the changed matches alone, as for `count()`: see `GroupDeltas`.
//! 2. From the summary that a large group has: see `group_summary.rs`.
//! 3. From all matches of the group, which a query finds that is bound to the group.
//!
//! If every match uses a new row, the engine computes all groups from those rows.

use crate::execution::error::{Error, EvalResult};
use crate::execution::exec::{Failures, Mode, TickFailure, TickResult};
use crate::execution::tick_environment::Env;
use crate::maintenance::group_ranks::ranked_rows;
use crate::maintenance::group_summary::GroupSummary;
use crate::maintenance::stored_matches::Group;
use crate::maintenance::strata::{CHUNK, Fixpoint, Source};
use crate::plan::program::{AggregateColumn, AggregateName, AggregatePlan};
use crate::plan::program::{BoundPlan, CutPlan, DeltaPlan, RULES};
use crate::plan::steps::Steps;
use crate::relations::relation::Relation;
use crate::values::interner::Interner;
use crate::values::operators::Arith;
use crate::values::scalar::Scalar;
use crate::values::word::{
    NONE, Value, Word, are_same_scalar_type, handle_of, push_row, same_words,
};
use std::cmp::Ordering;

/// Reorder the matches so that matches with the same first `width` columns are adjacent.
fn sort_into_groups<'m>(
    matches: Vec<&'m [Word]>,
    width: usize,
    groups: &mut Relation,
) -> Vec<&'m [Word]> {
    if width == 0 || matches.len() < 3 {
        return matches;
    }
    groups.reuse_with_width(width);
    let group = |found: &&[Word]| groups.insert(&found[..width], 0).unwrap_or_else(|id| id);
    let ids: Vec<u32> = matches.iter().map(group).collect();
    if ids.is_sorted() {
        return matches;
    }
    let mut starts = vec![0; groups.live() + 1];
    ids.iter().for_each(|&id| starts[id as usize + 1] += 1);
    (1..starts.len()).for_each(|at| starts[at] += starts[at - 1]);
    let mut ordered = matches.clone();
    for (found, id) in matches.into_iter().zip(ids) {
        ordered[starts[id as usize]] = found;
        starts[id as usize] += 1;
    }
    ordered
}

fn alike_in(width: usize) -> impl Fn(&&[Word], &&[Word]) -> bool {
    move |a, b| same_words(&a[..width], &b[..width])
}

/// Split changed rows, so that the matches of a large change are never held all at once.
fn in_chunks<T: Copy>(ids: &[u32], label: T) -> impl Iterator<Item = (&[u32], T)> {
    ids.chunks(CHUNK as usize).map(move |chunk| (chunk, label))
}

impl Fixpoint<'_, '_> {
    /// Update the relation of an aggregate, after the relations of the rule's body.
    pub fn aggregate_view(&mut self, rule: usize) -> TickResult<()> {
        let plan = self.plan;
        let spec = &plan.rules[rule];
        // A rule that is evaluated at each tick has no plan for a single group.
        let (Some(aggregate), Some(bound), false) = (&spec.aggregate, &spec.bound, self.first)
        else {
            return self.recount(rule);
        };
        if !self.all_literals_have_rows(spec, None) {
            self.relations[spec.head].remove_all();
            self.forget(rule);
            return Ok(());
        }
        if let Some(delta) =
            self.literal_with_only_new_rows(spec).filter(|_| !self.has_cancelling_changes(rule))
        {
            let relation = &self.relations[delta.relation];
            let source = Source::Range(relation.start(), relation.len());
            self.relations[spec.head].remove_all();
            self.forget(rule);
            return self.count(rule, &delta.steps, Some(delta.literal), source);
        }
        let denies = |delta: &DeltaPlan| delta.negated && self.work.has_changed(delta.relation);
        let has_denied = spec.deltas.iter().any(denies);
        if spec.counts_changes || aggregate.running && !has_denied {
            let mut tallies = GroupDeltas::new(aggregate);
            let width = spec.args.len();
            let counted = self.for_each_changed_match(rule, |this, found, sign| {
                tallies.reserve_groups(aggregate, found.len() / width);
                for found in found.chunks_exact(width) {
                    tallies.take(this.env.interner, aggregate, found, sign);
                }
            });
            if counted.is_ok() {
                // With several deltas, a match may come and go within the tick.
                let positive = spec.deltas.iter().filter(|delta| !delta.negated).count();
                return self.apply_group_deltas(
                    rule,
                    aggregate,
                    bound,
                    &tallies,
                    positive == 1 && !has_denied,
                );
            }
        }
        let mut affected = Relation::new(aggregate.group, aggregate.group, false, false, 0);
        let width = spec.args.len();
        for delta in &spec.deltas {
            if !self.work.has_changed(delta.relation) {
                continue;
            }
            let relation = &self.relations[delta.relation];
            let came: Vec<u32> = relation.added().collect();
            let left: Vec<u32> = relation.removed().collect();
            let (gaining, losing) = if delta.negated { (left, came) } else { (came, left) };
            for (ids, mode) in in_chunks(&gaining, Mode::Now).chain(in_chunks(&losing, Mode::Lost))
            {
                let driver = Some(delta.literal);
                let source = Source::Ids(ids);
                let found = self.collect(rule, &delta.steps, driver, source, mode, (0, &[]))?;
                for found in found.chunks_exact(width) {
                    let _ = affected.insert(&found[..aggregate.group], 0);
                }
            }
        }
        let mut failures = Failures::default();
        for group in affected.rows() {
            failures.note(self.recompute_group(rule, aggregate, bound, group, 0), &self.env)?;
        }
        failures.end()
    }

    /// Update the results of groups from the matches that they gained and lost.
    fn apply_group_deltas(
        &mut self,
        rule: usize,
        aggregate: &AggregatePlan,
        bound: &BoundPlan,
        tallies: &GroupDeltas,
        once: bool,
    ) -> TickResult<()> {
        let (head, mut row) = (self.plan.rules[rule].head, Vec::new());
        let mut failures = Failures::default();
        for id in tallies.groups.ids() {
            row.clear();
            let group = tallies.groups.row(id);
            let is_known = aggregate.running && {
                let old = self.relations[head].find(group).map(|id| self.relations[head].row(id));
                tallies.result(&mut self.env, aggregate, id, old, once, &mut row).is_some()
            };
            let GroupDelta { gained, count, .. } = tallies.counts[id as usize];
            if is_known && !self.has_become_large(rule, &row, count) {
                self.replace_group(head, aggregate, group, &row);
            } else {
                let changes = (2 * gained - count) as usize;
                failures.note(
                    self.recompute_group(rule, aggregate, bound, group, changes),
                    &self.env,
                )?;
            }
        }
        failures.end()
    }

    /// Does a group with so many matches get its summary before a change needs it?
    fn is_large_group(&self, rule: usize, matches: usize) -> bool {
        let spec = &self.plan.rules[rule];
        matches > self.work.large_group.max(self.plan.few) && spec.counts_changes && !spec.each_tick
    }

    /// Has a group become large by `more` matches? Its `row` ends with the number of all matches.
    fn has_become_large(&self, rule: usize, row: &[Word], more: i64) -> bool {
        let is_large = |matches: i64| self.is_large_group(rule, matches as usize);
        let count = row.last().map(|&count| self.env.interner.value(count));
        matches!(count, Some(Value::Int(count)) if is_large(count) && !is_large(count - more))
    }

    /// Compute the rows of one group from its summary, or else from all its matches. Give the group
    /// a summary if it is much larger than its `changes`.
    fn recompute_group(
        &mut self,
        rule: usize,
        aggregate: &AggregatePlan,
        bound: &BoundPlan,
        group: &[Word],
        changes: usize,
    ) -> TickResult<()> {
        let mut rows = self.work.buffer();
        if self.update_by_summary(rule, aggregate, group, &mut rows).is_some() {
            self.work.give_back(rows);
            return Ok(());
        }
        rows.clear();
        let plan = self.plan;
        let spec = &plan.rules[rule];
        let found = self.group_matches(rule, bound, group)?;
        let mut matches: Vec<&[Word]> = found.chunks_exact(spec.args.len()).collect();
        group_rows(&mut self.env, rule, aggregate, &mut matches, &mut rows)?;
        self.replace_group(spec.head, aggregate, group, &rows);
        // A group that has lost its least or greatest value is often a queue, and will soon lose
        // the next one. So its summary pays sooner.
        let is_extreme =
            |one: &AggregateColumn| matches!(one.name, AggregateName::Min | AggregateName::Max);
        let few = if aggregate.columns.iter().all(is_extreme) { plan.few / 4 } else { plan.few };
        let is_large = matches.len() > few.saturating_mul(1 + changes / 8)
            || self.is_large_group(rule, matches.len());
        // A summary that could not tell these rows must not serve the next change.
        let kept = self.work.matches[rule].as_deref_mut().filter(|kept| !kept.groups.is_empty());
        let old = kept.and_then(|kept| kept.groups.get_mut(group)?.summary.take());
        let is_wanted = spec.counts_changes && (is_large || old.is_some()) && !matches.is_empty();
        let summary =
            is_wanted.then(|| GroupSummary::of(&mut self.env, aggregate, &matches, old.is_some()));
        if let Some(summary) = summary.flatten() {
            self.stored_matches(rule)
                .groups
                .insert(group.into(), Group::summarised(matches.len(), summary));
        } else if old.is_some() {
            self.forget(rule);
        }
        self.work.give_back(rows);
        self.work.give_back(found);
        Ok(())
    }

    /// Update the rows of a group. Return `None` if it has no summary that can tell them. `row` is
    /// an empty buffer.
    fn update_by_summary(
        &mut self,
        rule: usize,
        aggregate: &AggregatePlan,
        group: &[Word],
        row: &mut Vec<Word>,
    ) -> Option<()> {
        let head = self.plan.rules[rule].head;
        let kept = self.work.matches[rule].as_mut()?.groups.get_mut(group)?;
        match kept.summary.as_mut()? {
            GroupSummary::Row(states) => {
                push_row(row, group);
                for (state, column) in states.iter().zip(&aggregate.columns) {
                    row.push(state.result(&mut self.env, column.name, kept.count)?);
                }
                row.extend(aggregate.running.then(|| self.env.interner.int(kept.count)));
                self.replace_group(head, aggregate, group, row);
            }
            GroupSummary::Ranks(ranks) => {
                let (relation, visited) = (&mut self.relations[head], &mut self.work.visited[rule]);
                ranks.update(self.env.interner, aggregate, group, row, |row, is_gained| {
                    if is_gained {
                        let _ = relation.insert(row, self.round);
                        *visited += 1;
                    } else if let Some(id) = relation.find_exact(row) {
                        relation.remove(id);
                    }
                })?;
                ranks.trim(self.env.interner, kept.count as usize);
            }
        }
        Some(())
    }

    /// Evaluate the rule in full, and apply the difference.
    pub fn recount(&mut self, rule: usize) -> TickResult<()> {
        let plan = self.plan;
        self.count(rule, &plan.rules[rule].full, None, Source::All)
    }

    /// Compute all groups, and apply the difference. The steps must find every match.
    fn count(
        &mut self,
        rule: usize,
        steps: &Steps,
        driver: Option<u16>,
        source: Source<'_>,
    ) -> TickResult<()> {
        let plan = self.plan;
        let spec = &plan.rules[rule];
        let Some(aggregate) = &spec.aggregate else {
            return Ok(());
        };
        let first = self.collect(rule, steps, driver, source, Mode::Now, (0, &[]));
        let matches = if spec.more.is_empty() { first? } else { self.with_more(rule, first)? };
        let all = matches.chunks_exact(spec.args.len()).collect();
        let (width, is_empty) = (aggregate.group, self.relations[spec.head].is_empty());
        let mut rows = self.work.buffer();
        let mut failures = Failures::default();
        for members in
            sort_into_groups(all, width, &mut self.work.keys).chunk_by_mut(alike_in(width))
        {
            let made = group_rows(&mut self.env, rule, aggregate, members, &mut rows);
            failures.note(made, &self.env)?;
            if failures.is_empty()
                && self.is_large_group(rule, members.len())
                && let Some(summary) = GroupSummary::of(&mut self.env, aggregate, members, false)
            {
                let group = Group::summarised(members.len(), summary);
                self.stored_matches(rule).groups.insert(members[0][..width].into(), group);
            }
            if !is_empty && failures.is_empty() {
                self.replace_group(spec.head, aggregate, &members[0][..width], &rows);
                rows.clear();
            }
        }
        failures.end()?;
        self.relations[spec.head].insert_all(&rows, self.round, RULES);
        self.work.give_back(rows);
        self.work.give_back(matches);
        Ok(())
    }

    /// Return all rows of a collection whose relation has only the first ranks.
    pub fn all_ranks(&mut self, cut: &CutPlan) -> TickResult<Relation> {
        let (plan, mut all) = (self.plan, self.relations[cut.relation].without_rows());
        let spec = &plan.rules[cut.rule];
        let Some(aggregate) = &spec.aggregate else {
            return Ok(all);
        };
        let found = self.collect(cut.rule, &spec.full, None, Source::All, Mode::Now, (0, &[]))?;
        let mut matches: Vec<&[Word]> = found.chunks_exact(spec.args.len()).collect();
        let (mut rows, mut row) = (Vec::new(), Vec::new());
        ranked_rows(self.env.interner, aggregate, &mut matches, u32::MAX, &mut rows);
        for ranked in rows.chunks_exact(plan.relations[spec.head].arity) {
            row.clear();
            row.extend(cut.columns.iter().map(|&place| ranked[place]));
            let _ = all.insert(&row, 0);
        }
        all.commit();
        Ok(all)
    }

    /// Replace the rows of a group by `rows`.
    fn replace_group(
        &mut self,
        head: usize,
        aggregate: &AggregatePlan,
        group: &[Word],
        rows: &[Word],
    ) {
        let arity = self.plan.relations[head].arity;
        let relation = &mut self.relations[head];
        if aggregate.ranks {
            relation.ensure_index(0, &self.plan.relations[head].indexes[0]);
            let old = relation.rows_of(0, group).to_vec();
            if old.iter().map(|&id| relation.row(id)).eq(rows.chunks_exact(arity))
                && old.iter().all(|&id| relation.alive(id))
            {
                return;
            }
            let inserted = rows.chunks_exact(arity).map(|row| relation.insert(row, self.round));
            let mut staying: Vec<u32> = inserted.filter_map(Result::err).collect();
            staying.sort_unstable();
            for id in old {
                if relation.alive(id) && staying.binary_search(&id).is_err() {
                    relation.remove(id);
                }
            }
            return;
        }
        if let Some(id) = relation.find(group).filter(|&id| !same_words(relation.row(id), rows)) {
            relation.remove(id);
        }
        for row in rows.chunks_exact(arity) {
            // The insert does nothing if an equal row is still there.
            let _ = relation.insert(row, self.round);
        }
    }
}

const INTS: Word = 0;

/// The matches that groups gained and lost.
struct GroupDeltas {
    groups: Relation,
    counts: Vec<GroupDelta>,
    /// For each group and column, `sums` has the change of a sum, and `best` has the best value
    /// gained for `min` or `max`. For a sum, `best` holds the type of the added values instead:
    /// `INTS`, or one of the added scalars.
    sums: Vec<i128>,
    best: Vec<Word>,
    /// For each group and column: the best value lost for `min` or `max`.
    best_lost: Vec<Word>,
}

#[derive(Clone, Copy, Default)]
struct GroupDelta {
    /// How many matches the group gained. `count` is that number minus the matches that it lost.
    gained: i64,
    count: i64,
    /// Set if the group must be computed from scratch.
    unsure: bool,
}

impl GroupDeltas {
    fn new(aggregate: &AggregatePlan) -> GroupDeltas {
        GroupDeltas {
            groups: Relation::new(aggregate.group, aggregate.group, false, false, 0),
            counts: Vec::new(),
            sums: Vec::new(),
            best: Vec::new(),
            best_lost: Vec::new(),
        }
    }

    /// Reserve one group for each match, up to 256, so that the lists need not grow in steps.
    fn reserve_groups(&mut self, aggregate: &AggregatePlan, matches: usize) {
        let groups = if aggregate.group == 0 { 1 } else { matches.min(1 << 8) };
        let more = groups.saturating_sub(self.counts.len());
        self.groups.reserve(more);
        self.counts.reserve(more);
        self.sums.reserve(more * aggregate.columns.len());
        self.best.reserve(more * aggregate.columns.len());
        self.best_lost.reserve(more * aggregate.columns.len());
    }

    fn take(&mut self, interner: &Interner, aggregate: &AggregatePlan, found: &[Word], sign: i64) {
        let group = self.groups.insert(&found[..aggregate.group], 0).unwrap_or_else(|id| id);
        let (group, width) = (group as usize, aggregate.columns.len());
        if group == self.counts.len() {
            self.counts.push(GroupDelta::default());
            for _ in 0..width {
                self.sums.push(0);
                self.best.push(NONE);
                self.best_lost.push(NONE);
            }
        }
        let tally = &mut self.counts[group];
        tally.gained += sign.max(0);
        tally.count += sign;
        for (place, column) in aggregate.columns.iter().enumerate() {
            let (value, at) = (found[column.value], group * width + place);
            match (column.name, interner.value(value)) {
                (AggregateName::Count, _) => {}
                (AggregateName::Sum, Value::Int(int)) if matches!(self.best[at], NONE | INTS) => {
                    self.sums[at] += i128::from(int) * i128::from(sign);
                    self.best[at] = INTS;
                }
                (AggregateName::Sum, Value::Scalar(_)) if handle_of(value).is_none() => {
                    let (small, other) = (Scalar::of_word(value), self.best[at]);
                    let same = other == NONE || are_same_scalar_type(value, other);
                    tally.unsure |= !same || !small.is_summable();
                    self.sums[at] += small.number * i128::from(sign);
                    self.best[at] = value;
                }
                (AggregateName::Min | AggregateName::Max, _) if sign < 0 => {
                    self.best_lost[at] =
                        extreme_of(interner, column.name, self.best_lost[at], value);
                }
                (AggregateName::Min | AggregateName::Max, _) => {
                    self.best[at] = extreme_of(interner, column.name, self.best[at], value);
                }
                _ => tally.unsure = true,
            }
        }
    }

    /// Write the group's row, unless it has no match left. Return `None` if the group must be
    /// computed from scratch.
    ///
    /// `once` says that no match can come and go within the tick.
    fn result(
        &self,
        env: &mut Env,
        aggregate: &AggregatePlan,
        group: u32,
        old: Option<&[Word]>,
        once: bool,
        row: &mut Vec<Word>,
    ) -> Option<()> {
        let (plain, width) = (aggregate.plain.len(), aggregate.columns.len());
        let tally = self.counts[group as usize];
        let before = match old.map(|row| env.interner.value(row[row.len() - 1])) {
            Some(Value::Int(count)) => count,
            _ => 0,
        };
        let count = before + tally.count;
        if tally.unsure {
            return None;
        }
        if count == 0 {
            return Some(());
        }
        let all_new = once && count == tally.gained;
        push_row(row, self.groups.row(group));
        for (place, column) in aggregate.columns.iter().enumerate() {
            let at = group as usize * width + place;
            let lost = self.best_lost[at];
            let known = old.map_or(NONE, |row| row[plain + place]);
            let value = match (column.name, env.interner.value(known)) {
                (AggregateName::Count, _) => env.interner.int(count),
                (AggregateName::Sum, _) if self.best[at] != INTS => {
                    let change = Scalar { number: self.sums[at], ..Scalar::of_word(self.best[at]) };
                    let sum = match old {
                        None => change,
                        Some(_) if are_same_scalar_type(known, self.best[at]) => Scalar {
                            number: Scalar::of_word(known).number + change.number,
                            ..change
                        },
                        Some(_) => return None,
                    };
                    if sum.number == 0 && tally.count < tally.gained {
                        return None; // if only bottoms are left, the sum is a bottom
                    }
                    env.interner.scalar_word(sum.checked()?)
                }
                (AggregateName::Sum, Value::Int(int)) => {
                    let sum = i64::try_from(i128::from(int) + self.sums[at]).ok()?;
                    if sum == 0 && tally.count < tally.gained {
                        return None; // if only bottoms are left, the sum is a bottom
                    }
                    env.interner.int(sum)
                }
                (AggregateName::Sum, _) if old.is_none() => {
                    let sum = i64::try_from(self.sums[at]).ok()?;
                    env.interner.int(sum)
                }
                (AggregateName::Sum, _) => return None,
                _ if all_new => self.best[at],
                // The stored minimum or maximum was removed, or a better value was added and
                // removed again within the tick.
                _ if lost != NONE && extreme_of(env.interner, column.name, lost, known) == lost => {
                    return None;
                }
                _ => extreme_of(env.interner, column.name, known, self.best[at]),
            };
            row.push(value);
        }
        row.push(env.interner.int(count));
        Some(())
    }
}

/// Return the greater or the smaller of two values. A bottom never wins.
fn extreme_of(interner: &Interner, name: AggregateName, a: Word, b: Word) -> Word {
    if a == NONE || b == NONE {
        return if a == NONE { b } else { a };
    }
    match (name, interner.cmp(a, b)) {
        (AggregateName::Min, Ordering::Greater) | (AggregateName::Max, Ordering::Less) => b,
        _ => a,
    }
}

/// Write the rows that the matches of one group derive. An empty group derives none.
fn group_rows(
    env: &mut Env,
    rule: usize,
    aggregate: &AggregatePlan,
    matches: &mut [&[Word]],
    rows: &mut Vec<Word>,
) -> TickResult<()> {
    if matches.is_empty() {
        return Ok(());
    }
    if !aggregate.ranks {
        return one_row(env, rule, aggregate, matches, rows);
    }
    if aggregate.columns.len() == 1 {
        ranked_rows(env.interner, aggregate, matches, aggregate.cut, rows);
        return Ok(());
    }
    let plain = aggregate.plain.len();
    let groups =
        sort_into_groups(matches.to_vec(), plain, &mut Relation::new(0, 0, false, false, 0));
    let (mut made, mut base) = (Vec::new(), Vec::new());
    for members in groups.chunk_by(alike_in(plain)) {
        base.clear();
        one_row(env, rule, aggregate, members, &mut base)?;
        members.iter().for_each(|_| made.extend_from_slice(&base));
    }
    let (arity, mut order) = (base.len(), (0..groups.len()).collect::<Vec<_>>());
    for (column, place) in aggregate.columns.iter().zip(plain..) {
        if column.name == AggregateName::Index {
            let give = |at: usize, rank| made[at * arity + place] = rank;
            rank(env.interner, column, &groups, &mut order, give);
        }
    }
    // Emit the rows in the order of their ranks, so that later rules have little left to sort.
    order.iter().for_each(|&at| rows.extend_from_slice(&made[at * arity..][..arity]));
    Ok(())
}

/// Sort `order`, which holds indexes of matches, and call `give` with the rank of each match.
///
/// A match is ranked by its value, among the matches that agree with it in the other columns. Equal
/// values have the same rank.
fn rank(
    interner: &mut Interner,
    column: &AggregateColumn,
    matches: &[&[Word]],
    order: &mut [usize],
    mut give: impl FnMut(usize, Word),
) {
    let others = |at: usize| column.others.iter().map(move |&place| matches[at][place]);
    let value = |at: usize| matches[at][column.value];
    order.sort_unstable_by(|&a, &b| {
        others(a).cmp(others(b)).then_with(|| interner.cmp(value(a), value(b)))
    });
    for alike in order.chunk_by(|&a, &b| others(a).eq(others(b))) {
        for (equal, rank) in alike.chunk_by(|&a, &b| value(a) == value(b)).zip(0..) {
            equal.iter().for_each(|&at| give(at, interner.int(rank)));
        }
    }
}

fn one_row(
    env: &mut Env,
    rule: usize,
    aggregate: &AggregatePlan,
    matches: &[&[Word]],
    row: &mut Vec<Word>,
) -> TickResult<()> {
    row.extend_from_slice(&matches[0][..aggregate.plain.len()]);
    for column in &aggregate.columns {
        row.push(match fold(env, aggregate, column, matches) {
            Ok(value) => value,
            Err(_) if aggregate.never_fails => NONE,
            Err(error) => return Err(TickFailure::of(rule, Vec::new(), *error)),
        });
    }
    if aggregate.running {
        row.push(env.interner.int(matches.len() as i64));
    }
    Ok(())
}

fn fold(
    env: &mut Env,
    aggregate: &AggregatePlan,
    column: &AggregateColumn,
    matches: &[&[Word]],
) -> EvalResult<Word> {
    let values = || matches.iter().map(|found| found[column.value]);
    let known = || values().filter(|&value| value != NONE);
    Ok(match column.name {
        AggregateName::Count => env.interner.int(matches.len() as i64),
        AggregateName::CountDistinct => {
            let mut all: Vec<Word> = values().collect();
            all.sort_unstable();
            all.dedup();
            env.interner.int(all.len() as i64)
        }
        AggregateName::Sum => sum(env, &known().collect::<Vec<_>>(), false)?,
        AggregateName::Avg => sum(env, &known().collect::<Vec<_>>(), true)?,
        AggregateName::Min => known().min_by(|&a, &b| env.interner.cmp(a, b)).unwrap_or(NONE),
        AggregateName::Max => known().max_by(|&a, &b| env.interner.cmp(a, b)).unwrap_or(NONE),
        AggregateName::ArgMax | AggregateName::ArgMin => {
            let order = |a: &&&[Word], b: &&&[Word]| {
                env.interner
                    .cmp(a[column.by], b[column.by])
                    .then_with(|| env.interner.cmp(a[column.value], b[column.value]))
            };
            let best = match column.name {
                AggregateName::ArgMax => matches.iter().max_by(order),
                _ => matches.iter().min_by(order),
            };
            best.map_or(NONE, |found| found[column.value])
        }
        AggregateName::Collect => {
            let mut all: Vec<Word> = values().collect();
            all.sort_unstable_by(|&a, &b| env.interner.cmp(a, b));
            all.dedup();
            env.interner.tuple(&all)
        }
        AggregateName::Choose => {
            let group: Vec<Word> = aggregate.plain.iter().map(|&at| matches[0][at]).collect();
            let mut best: Option<(Vec<u8>, Word)> = None;
            for value in values() {
                let priority = env.priority(aggregate.rule, &group, value)?;
                let better = best.as_ref().is_none_or(|(known, chosen)| {
                    priority.cmp(known).then_with(|| env.interner.cmp(value, *chosen))
                        == Ordering::Less
                });
                if better {
                    best = Some((priority, value));
                }
            }
            best.map_or(NONE, |(_, value)| value)
        }
        AggregateName::Index => NONE,
        AggregateName::InPython => {
            let all: Vec<Word> = values().collect();
            env.call_operation("bloomish.ir.aggregates", "computed_aggregate", &column.text, &all)?
        }
    })
}

/// Add exactly: ints as ints, floats rounded once at the end. So the order does not matter.
fn sum(env: &mut Env, values: &[Word], mean: bool) -> EvalResult<Word> {
    if values.is_empty() {
        return Ok(NONE);
    }
    if values.iter().any(|&value| matches!(env.interner.value(value), Value::Scalar(_))) {
        return match sum_of_scalars(env.interner, values).filter(|_| !mean) {
            Some(total) => Ok(env.interner.scalar_word(total)),
            None => env.call_scalar_function("total", if mean { "avg" } else { "sum" }, values),
        };
    }
    let mut total = 0i128;
    let mut floats = Vec::new();
    for &value in values {
        match env.interner.value(value) {
            Value::Int(int) => {
                total += i128::from(int);
                floats.push(int as f64);
            }
            Value::Float(float) => floats.push(float),
            _ => return Err(format!("sum of {}, which is not a number", env.repr(value)).into()),
        }
    }
    let all_ints = values.iter().all(|&value| matches!(env.interner.value(value), Value::Int(_)));
    if all_ints && mean {
        return env.python_mean(total, values.len());
    }
    if all_ints {
        return match i64::try_from(total) {
            Ok(total) => Ok(env.interner.int(total)),
            Err(_) => Err(Error::too_large(total)),
        };
    }
    let total = env.exact_sum(&floats)?;
    let value = if mean { total / values.len() as f64 } else { total };
    if value.is_nan() {
        return Err("the result is not a number (NaN)".to_string().into());
    }
    Ok(env.interner.float(value))
}

/// Return the sum of scalars of one type, unless Python has to compute it.
fn sum_of_scalars(interner: &Interner, values: &[Word]) -> Option<Scalar> {
    let mut all = values.iter().map(|&word| match interner.value(word) {
        Value::Scalar(_) => Some(interner.scalar(word)).filter(|value| value.is_summable()),
        _ => None,
    });
    let first = all.next()??;
    all.try_fold(first, |total, value| total.compute(Arith::Add, value?, (false, false)))
}
