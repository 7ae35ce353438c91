//! The state of one large group of an aggregate, from which its results follow after any change.
//!
//! A change costs the logarithm of the group. `collect` must then still write its whole tuple, and
//! `index` the ranks that have moved.
//!
//! A summary never reports an error. If it meets a value that it cannot handle, or a result that
//! fails, it returns `None`. The group is then computed from its matches, as a small group is.

use crate::execution::tick_environment::Env;
use crate::maintenance::group_ranks::Ranks;
use crate::plan::program::{AggregateColumn, AggregateName, AggregatePlan};
use crate::relations::sorted_multiset::{SortedMultiset, UNRANKED};
use crate::values::interner::Interner;
use crate::values::operators::Arith;
use crate::values::scalar::Scalar;
use crate::values::word::{NONE, Value, Word};

/// No sum of floats below this can overflow.
const LARGEST_FLOAT: f64 = 1e290;

pub enum GroupSummary {
    /// The group has one row. There is a state for each of its aggregates.
    Row(Vec<State>),
    Ranks(Box<Ranks>),
}

pub enum State {
    Count,
    Sum(ExactSum),
    Values(SortedMultiset),
}

impl GroupSummary {
    /// Return the summary of a group's matches. A ranking must have at least one. For `is_whole`,
    /// see `Ranks::new`.
    pub fn of(
        env: &mut Env,
        aggregate: &AggregatePlan,
        matches: &[&[Word]],
        is_whole: bool,
    ) -> Option<GroupSummary> {
        if aggregate.columns.iter().any(|column| column.name == AggregateName::InPython) {
            return None;
        }
        let state = |column: &AggregateColumn| match column.name {
            AggregateName::Count => State::Count,
            AggregateName::Sum | AggregateName::Avg => State::Sum(ExactSum::default()),
            _ => State::Values(SortedMultiset::default()),
        };
        let mut summary = match &aggregate.columns[..] {
            columns if !aggregate.ranks => GroupSummary::Row(columns.iter().map(state).collect()),
            [index] => GroupSummary::Ranks(Box::new(Ranks::new(matches[0][index.by], is_whole))),
            _ => return None,
        };
        matches.iter().try_for_each(|found| summary.apply_delta(env, aggregate, found, 1))?;
        if let GroupSummary::Ranks(ranks) = &mut summary {
            // The relation has these rows already.
            let group = &matches[0][..aggregate.group];
            ranks.update(env.interner, aggregate, group, &mut Vec::new(), |_, _| ())?;
            ranks.trim(env.interner, matches.len());
        }
        Some(summary)
    }

    /// Add a match if `sign` is 1, and remove it if `sign` is -1.
    pub fn apply_delta(
        &mut self,
        env: &mut Env,
        aggregate: &AggregatePlan,
        found: &[Word],
        sign: i64,
    ) -> Option<()> {
        let states = match self {
            GroupSummary::Row(states) => states,
            GroupSummary::Ranks(ranks) => {
                return ranks.apply_delta(env.interner, aggregate, found, sign);
            }
        };
        for (state, column) in states.iter_mut().zip(&aggregate.columns) {
            let value = found[column.value];
            let values = match state {
                State::Count => continue,
                State::Sum(sum) => {
                    sum.apply_delta(env.interner, value, sign)?;
                    continue;
                }
                State::Values(values) => values,
            };
            let pair = match column.name {
                AggregateName::Min | AggregateName::Max if value == NONE => continue,
                AggregateName::ArgMin | AggregateName::ArgMax => [found[column.by], value],
                AggregateName::Choose => {
                    let group: Vec<Word> = aggregate.plain.iter().map(|&at| found[at]).collect();
                    let priority = env.priority(aggregate.rule, &group, value).ok()?;
                    [env.interner.bytes(&priority), value]
                }
                _ => [value, value],
            };
            match sign > 0 {
                true => values.add(env.interner, pair, UNRANKED),
                false => values.remove(env.interner, pair)?,
            };
        }
        Some(())
    }

    /// Append the results that a group would have with some `changes`, which leave it `count`
    /// matches. Each change is a match and its sign. The summary stays as it is, unless this fails.
    pub fn results_with(
        &mut self,
        env: &mut Env,
        aggregate: &AggregatePlan,
        (changes, count): (&[(&[Word], i64)], i64),
        row: &mut Vec<Word>,
    ) -> Option<()> {
        changes
            .iter()
            .try_for_each(|&(found, sign)| self.apply_delta(env, aggregate, found, sign))?;
        let GroupSummary::Row(states) = self else {
            return None;
        };
        for (state, column) in states.iter().zip(&aggregate.columns) {
            row.push(state.result(env, column.name, count)?);
        }
        changes
            .iter()
            .rev()
            .try_for_each(|&(found, sign)| self.apply_delta(env, aggregate, found, -sign))
    }

    /// Keep the values of the summary from being freed.
    pub fn mark(&self, interner: &mut Interner) {
        let mut mark =
            |values: &SortedMultiset| values.entries().for_each(|one| interner.mark(&one.pair));
        match self {
            GroupSummary::Row(states) => states.iter().for_each(|state| {
                if let State::Values(values) = state {
                    mark(values);
                }
            }),
            GroupSummary::Ranks(ranks) => ranks.mark(interner),
        }
    }
}

impl State {
    /// Return the result of one aggregate, for a group with `matches` matches.
    pub fn result(&self, env: &mut Env, name: AggregateName, matches: i64) -> Option<Word> {
        let values = match self {
            State::Count => return Some(env.interner.int(matches)),
            State::Sum(sum) => return sum.result(env, name == AggregateName::Avg),
            State::Values(values) => values,
        };
        let mut all = values.entries().map(|entry| entry.pair[1]);
        Some(match name {
            AggregateName::CountDistinct => env.interner.int(values.distinct() as i64),
            AggregateName::Collect => env.interner.tuple(&all.collect::<Vec<_>>()),
            AggregateName::Max | AggregateName::ArgMax => all.next_back().unwrap_or(NONE),
            _ => all.next().unwrap_or(NONE),
        })
    }
}

/// An exact sum, so that removing a value leaves no trace of it.
#[derive(Default)]
pub struct ExactSum {
    /// How many values of each kind there are.
    ints: i64,
    floats: i64,
    scalars: i64,
    of_ints: i128,
    /// Floats that do not overlap, and add up to the exact sum of all ints and floats. See
    /// Shewchuk, "Adaptive Precision Floating-Point Arithmetic", 1997.
    partials: Vec<f64>,
    of_scalars: Option<Scalar>,
}

impl ExactSum {
    fn apply_delta(&mut self, interner: &Interner, word: Word, sign: i64) -> Option<()> {
        match interner.value(word) {
            Value::None => {}
            Value::Int(int) => {
                self.ints += sign;
                self.of_ints += i128::from(int) * i128::from(sign);
                self.add_float(int as f64 * sign as f64);
            }
            Value::Float(float) if float.abs() < LARGEST_FLOAT => {
                self.floats += sign;
                self.add_float(float * sign as f64);
            }
            Value::Scalar(_) => {
                let value = Some(interner.scalar(word)).filter(|value| value.is_summable())?;
                let op = if sign > 0 { Arith::Add } else { Arith::Sub };
                self.scalars += sign;
                self.of_scalars = match self.of_scalars {
                    _ if self.scalars == 0 => None,
                    Some(total) => Some(total.compute(op, value, (false, false))?),
                    None => Some(value),
                };
            }
            _ => return None,
        }
        Some(())
    }

    fn add_float(&mut self, mut value: f64) {
        self.partials.retain_mut(|partial| {
            let (large, small) =
                if value.abs() < partial.abs() { (*partial, value) } else { (value, *partial) };
            value = large + small;
            *partial = small - (value - large);
            *partial != 0.0
        });
        if value != 0.0 {
            self.partials.push(value);
        }
    }

    fn result(&self, env: &mut Env, mean: bool) -> Option<Word> {
        let count = self.ints + self.floats + self.scalars;
        match self.of_scalars {
            _ if count == 0 => Some(NONE),
            Some(_) if self.scalars < count => None,
            Some(total) if mean => {
                let operands = [env.interner.scalar_word(total), env.interner.int(count)];
                env.call_scalar_function("computed", "/", &operands).ok()
            }
            Some(total) => Some(env.interner.scalar_word(total)),
            None if self.floats > 0 => {
                let total = env.exact_sum(&self.partials).ok()?;
                Some(env.interner.float(if mean { total / count as f64 } else { total }))
            }
            None if mean => env.python_mean(self.of_ints, count as usize).ok(),
            None => Some(env.interner.int(self.of_ints.try_into().ok()?)),
        }
    }
}
