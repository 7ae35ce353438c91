//! A program as the engine runs it: relations, strata, and a join plan for each rule.
//!
//! This file holds data only. `read` makes it from what Python hands over.

use crate::plan::expr::Expr;
use crate::plan::steps::{Head, Steps};
use crate::values::types::{Lattice, Type};
use crate::values::word::Word;
use pyo3::FromPyObject;

/// Who inserted a row: one of `ORIGINS`, or a rule, numbered from `RULES` on.
pub const TABLE: u32 = 0;
pub const ROSTER: u32 = 1;
pub const FACT: u32 = 2;
pub const ARRIVAL: u32 = 3;
pub const STAGED: u32 = 4;
pub const RULES: u32 = 5;
pub const ORIGINS: [&str; 5] =
    ["the table", "the roster", "a fact", "an arrival", "<+ of the last tick"];

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Kind {
    /// Filled from outside the rules.
    Base,
    /// Keeps the rows that `<=` inserts.
    Table,
    /// Holds exactly the rows that its rules derive at present.
    View,
    /// Empty at the start of each tick.
    Event,
}

#[repr(C, align(64))]
pub struct RelationPlan {
    pub arity: usize,
    pub key: usize,
    pub kind: Kind,
    /// Set if the relation is emptied before each tick.
    pub ephemeral: bool,
    /// Set if other rules follow the changes of this ephemeral relation from tick to tick.
    pub tracked: bool,
    pub ranked: bool,
    /// Set if each row records which rule or source inserted it.
    pub sourced: bool,
    /// Set if its rows, or the matches of its aggregate, count towards the budget of a service's
    /// calls.
    pub metered: bool,
    /// Plain columns outside the key. Two rows with the same key must agree on them, or the tick
    /// fails.
    pub plain: Vec<usize>,
    pub merges: Vec<(usize, Lattice)>,
    pub indexes: Vec<Vec<u16>>,
    /// The columns from `arity` on, which exist only in sorted indexes.
    pub computed: Vec<ComputedColumn>,
    pub types: Vec<Type>,
    pub name: String,
}

/// What a sorted index computes from each row. The registers are the row's columns.
pub struct ComputedColumn {
    /// A row is left out if one of these is false.
    pub tests: Vec<Expr>,
    /// Each value is converted to its type, if it fits.
    pub values: Vec<(Expr, Type)>,
    /// Set if the rows are ranked by a hash of the values. Otherwise there is only one value.
    pub is_hashed: bool,
    /// Set if it calls a function for a call with a time limit.
    pub is_timed: bool,
    pub calls_user_function: bool,
}

pub struct DeltaPlan {
    pub literal: u16,
    pub relation: usize,
    pub negated: bool,
    pub same: bool,
    pub steps: Steps,
    pub twins: Option<Box<TwinPlan>>,
    /// The columns that a head row determines: see `DeltaPlan` in `plan_types.py`.
    pub shown: Option<Vec<usize>>,
}

/// How to find the changed rows of a literal that cancel each other: see
/// `maintenance/cancelling_changes.rs`.
pub struct TwinPlan {
    /// The columns that the rest of the rule needs.
    pub columns: Vec<usize>,
    /// Reads a changed row, and applies the tests that concern only that row.
    pub tests: Steps,
}

/// A backward query: can a given head row, or a row with a given key, be derived? The first columns
/// of the head are given.
pub struct BoundPlan {
    pub width: usize,
    pub register: usize,
    pub steps: Steps,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum AggregateName {
    Count,
    CountDistinct,
    Sum,
    Min,
    Max,
    Avg,
    ArgMax,
    ArgMin,
    Collect,
    Choose,
    Index,
    /// Any other aggregate. Python computes it from all values of a group.
    InPython,
}

/// One aggregate: the positions of its value and of `by` in a match.
pub struct AggregateColumn {
    pub name: AggregateName,
    /// The name that Python knows.
    pub text: String,
    pub value: usize,
    pub by: usize,
    /// For `index`: the other plain columns.
    pub others: Vec<usize>,
}

/// How to turn matches into rows. A match has the plain head columns, those of the group first, and
/// then the values to aggregate. A row has the plain columns in the same order, and then the
/// results.
pub struct AggregatePlan {
    pub group: usize,
    /// The positions of the plain head columns in a match, in head order.
    pub plain: Vec<usize>,
    pub columns: Vec<AggregateColumn>,
    pub ranks: bool,
    /// Only the rows with a lower rank than this are derived.
    pub cut: u32,
    pub rule: usize,
    /// Set if results can be updated from changes alone. A last column then counts the matches of
    /// the group.
    pub running: bool,
    /// Set if a result that fails is a bottom instead.
    pub never_fails: bool,
}

/// Two rules that together give the results of an aggregate that runs at each tick: see
/// `runtime/evaluate/plan/maintained_totals.py`.
#[derive(FromPyObject)]
pub struct Totals {
    pub keeping: usize,
    pub reading: usize,
    /// The rules that find the matches in the totals which a call ends.
    pub ended: Vec<usize>,
    pub calls_user_function: bool,
}

/// A collection whose relation has only the first ranks of an `index`: see
/// `runtime/evaluate/plan/top_k.py`.
#[derive(FromPyObject)]
pub struct CutPlan {
    pub relation: usize,
    /// The rule that ranks.
    pub rule: usize,
    /// For each column of the collection: its place in the rows of that rule.
    pub columns: Vec<usize>,
}

/// The plan of one rule. The fields that every run reads come first, so that they share few cache
/// lines.
#[repr(C, align(64))]
pub struct RulePlan {
    pub head: usize,
    pub registers: usize,
    /// Set if the rule is evaluated at each tick, and not only when its inputs change.
    pub each_tick: bool,
    /// Set if a match that cannot be computed is skipped, instead of failing the tick.
    pub lenient: bool,
    /// Set if the delta plans tell exactly which matches came and went.
    pub counts_changes: bool,
    /// Set if the rule only serves another one as its `totals`. It rests until they pay.
    pub is_optional: bool,
    pub totals: Option<Box<Totals>>,
    pub aggregate: Option<Box<AggregatePlan>>,
    /// The relations of the positive literals. If one is empty, there is no match.
    pub reads: Box<[usize]>,
    /// The literals whose rows begin with the id of a call, if that call has a time limit.
    pub calls: Box<[u16]>,
    pub args: Head,
    pub deltas: Box<[DeltaPlan]>,
    pub full: Steps,
    pub bound: Option<BoundPlan>,
    /// The relation whose rows this rule copies unchanged, if it does nothing else.
    pub copies: Option<usize>,
    /// The rules whose matches count for this aggregate, too: see
    /// `runtime/evaluate/plan/aggregate_inlining.py`. Then `reads` has only what all of them read.
    pub more: Box<[usize]>,
    pub name: String,
}

impl RulePlan {
    /// Return the plans that ticks after the first one run.
    pub fn later_plans(&self) -> impl Iterator<Item = &Steps> {
        let deltas = self.deltas.iter().map(|delta| &delta.steps);
        let of_changes = deltas.chain(self.bound.iter().map(|bound| &bound.steps));
        of_changes.filter(|_| !self.each_tick).chain(self.each_tick.then_some(&self.full))
    }
}

#[derive(FromPyObject)]
pub struct StratumPlan {
    pub relations: Vec<usize>,
    pub rules: Vec<usize>,
    pub recursive: bool,
}

/// A table, and the relations that hold its staged changes for the next tick.
#[derive(FromPyObject)]
pub struct TablePlan {
    pub relation: usize,
    pub name: String,
    pub durable: bool,
    pub minus: Vec<usize>,
    pub replace: Vec<usize>,
    /// The inserted rows, with the index on the table's key columns. There is no index if the table
    /// is a plain set of rows.
    pub plus: Vec<(usize, Option<usize>)>,
}

impl TablePlan {
    /// Return the relations that hold the staged changes.
    pub fn sources(&self) -> impl Iterator<Item = usize> + '_ {
        let plus = self.plus.iter().map(|(relation, _)| relation);
        self.minus.iter().chain(&self.replace).chain(plus).copied()
    }
}

/// Rows that `<+` stages for a collection that is empty at the start of each tick.
#[derive(FromPyObject)]
pub struct StagedPlan {
    pub events: Option<(usize, usize)>,
    pub view: Option<(usize, usize)>,
    /// The collection itself, whose key applies.
    pub relation: usize,
}

#[derive(FromPyObject)]
pub struct SendPlan {
    pub wire: String,
    pub channel: usize,
    /// The rows that are sent when they are new, and again for as long as they stand.
    pub standing: Option<usize>,
    pub events: Option<usize>,
    /// Set if the channel itself repeats each row until it has arrived.
    #[pyo3(default)]
    pub durable: bool,
}

impl SendPlan {
    /// Return the relation whose rows the node has to send again.
    pub fn repeated(&self) -> Option<usize> {
        self.standing.filter(|_| !self.durable)
    }
}

#[derive(FromPyObject)]
pub struct OutputPlan {
    pub name: String,
    pub events: Option<usize>,
    pub view: Option<usize>,
    /// If the output's view is a table's own relation: the name of the rule that would otherwise
    /// copy the table into the view.
    pub shares: Option<String>,
}

/// The budget of a service's calls. The metered relations may hold `values` values, plus the number
/// of values in `tables`.
#[derive(FromPyObject)]
pub struct BudgetPlan {
    pub values: usize,
    pub tables: Vec<usize>,
    pub message: String,
}

#[derive(FromPyObject)]
pub struct ArrivalPlan {
    pub name: String,
    pub relation: usize,
    /// The channel's name on the network.
    pub wire: Option<String>,
}

pub struct FactsPlan {
    pub relation: usize,
    pub rows: Vec<Word>,
    pub at: Option<i64>,
    /// Set for facts of a table. They are inserted at the first tick only, and never into a durable
    /// table that was loaded.
    pub table: bool,
    pub durable: bool,
    pub roster: bool,
}

pub struct Plan {
    pub relations: Vec<RelationPlan>,
    pub rules: Vec<RulePlan>,
    pub strata: Vec<StratumPlan>,
    pub tables: Vec<TablePlan>,
    pub staged: Vec<StagedPlan>,
    pub sends: Vec<SendPlan>,
    pub outputs: Vec<OutputPlan>,
    pub arrivals: Vec<ArrivalPlan>,
    pub facts: Vec<FactsPlan>,
    pub contents: Vec<(String, usize)>,
    pub cuts: Vec<CutPlan>,
    pub budget: BudgetPlan,
    /// The last tick number that a rule or fact names.
    pub last_time: i64,
    /// Reading this many rows is cheaper than any way around it.
    pub few: usize,
}

impl Plan {
    /// Return all rules but those of totals that are not kept, and so have no rows.
    pub fn active_rules(&self, has_rows: impl Fn(usize) -> bool) -> Vec<&RulePlan> {
        let mut rules: Vec<Option<&RulePlan>> = self.rules.iter().map(Some).collect();
        let totals = self.rules.iter().filter_map(|rule| rule.totals.as_deref());
        for resting in totals.filter(|totals| !has_rows(self.rules[totals.keeping].head)) {
            let own = resting.ended.iter().chain([&resting.keeping, &resting.reading]);
            own.for_each(|&rule| rules[rule] = None);
        }
        rules.into_iter().flatten().collect()
    }
}

pub fn origin_name(plan: &Plan, origin: u32) -> &str {
    match origin.checked_sub(RULES) {
        Some(rule) => &plan.rules[rule as usize].name,
        None => ORIGINS[origin as usize],
    }
}
