//! A program as the engine runs it: relations, strata, and a join plan for each rule.
//!
//! This file holds data only. `read` makes it from what Python hands over.

use crate::expr::Expr;
use crate::lattice::{Lattice, Type};
use crate::steps::Steps;
use crate::values::Word;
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
    /// Rows that `<=` inserts stay.
    Table,
    /// Follows its rules from tick to tick.
    View,
    /// Empty at the start of each tick.
    Event,
}

pub struct RelationPlan {
    pub name: String,
    pub arity: usize,
    pub key: usize,
    pub kind: Kind,
    /// Set if the relation is emptied before each tick.
    pub ephemeral: bool,
    /// Set if other rules follow the changes of this ephemeral relation from tick to tick.
    pub tracked: bool,
    pub ranked: bool,
    /// Set if each row remembers who inserted it.
    pub sourced: bool,
    /// Plain columns outside the key. Two rows with the same key must agree on them, or the tick
    /// fails.
    pub plain: Vec<usize>,
    pub merges: Vec<(usize, Lattice)>,
    pub indexes: Vec<Vec<u16>>,
    pub types: Vec<Type>,
}

pub struct DeltaPlan {
    pub literal: u16,
    pub relation: usize,
    pub negated: bool,
    pub same: bool,
    pub steps: Steps,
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
}

/// One aggregate: the positions of its value and of `by` in a match.
pub struct AggregateColumn {
    pub name: AggregateName,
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
    pub rule: usize,
    /// Set if results can be updated from changes alone. A last column then counts the matches of
    /// the group.
    pub running: bool,
}

pub struct RulePlan {
    pub name: String,
    pub head: usize,
    pub registers: usize,
    /// Set if the rule is evaluated at each tick, and not only when its inputs change.
    pub each_tick: bool,
    pub args: Head,
    pub full: Steps,
    pub deltas: Vec<DeltaPlan>,
    pub bound: Option<BoundPlan>,
    pub aggregate: Option<AggregatePlan>,
    /// The relations of the positive literals. If one is empty, there is no match.
    pub reads: Vec<usize>,
    /// The relation whose rows this rule copies unchanged, if it does nothing else.
    pub copies: Option<usize>,
}

#[derive(FromPyObject)]
pub struct StratumPlan {
    pub relations: Vec<usize>,
    pub rules: Vec<usize>,
    pub recursive: bool,
}

/// A table, and the relations that hold what is staged for it.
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
    /// Return the relations that hold what is staged.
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
    /// The last tick number that a rule or fact names.
    pub last_time: i64,
}

#[derive(Clone, Copy, Debug)]
pub enum Operand {
    Reg(u16),
    Const(Word),
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Access {
    Scan,
    /// The changed rows that drive the run.
    Delta,
    /// Look up by the columns that identify a row.
    Primary,
    /// Look up in the index of this number.
    Index(usize),
}

/// A positive or negated atom.
#[derive(Clone, Debug)]
pub struct Atom {
    /// The atom's position in the body of the rule.
    pub literal: u16,
    pub relation: usize,
    /// Set if the relation belongs to the stratum that is being computed.
    pub same: bool,
    /// Set if only rows older than the head may support it, as in recursive views.
    pub ordered: bool,
    pub access: Access,
    pub columns: Box<[u16]>,
    pub key: Box<[Operand]>,
    pub binds: Box<[(u16, u16)]>,
    pub checks: Box<[(u16, Operand)]>,
    pub equal: Box<[(u16, u16)]>,
    /// The registers of earlier steps that later steps or the head still read.
    pub carried: Box<[u16]>,
    pub order: Option<Order>,
}

/// Lets an atom read its index in the order of a column, and leave out rows.
#[derive(Clone, Debug)]
pub struct Order {
    pub column: u16,
    pub descending: bool,
    /// Stop when the rows so far have derived this many head rows. 0 means never.
    pub first: usize,
    /// Later steps drop the rows whose column is below or above these.
    pub least: Option<Operand>,
    pub most: Option<Operand>,
}

#[derive(Clone, Debug)]
#[repr(u8)] // a plain tag is quicker to test
pub enum Step {
    Rows(Atom),
    Absent(Atom),
    Test {
        test: Expr,
        uses: Box<[u16]>,
    },
    /// Compare a register with the value of an expression.
    Same {
        reg: u16,
        value: Expr,
        type_: Option<Type>,
        uses: Box<[u16]>,
    },
    Let {
        reg: u16,
        value: Expr,
        type_: Option<Type>,
        uses: Box<[u16]>,
    },
    Each(Each),
}

/// The elements of a set or a tuple. Each of them has `count` parts.
#[derive(Clone, Debug)]
pub struct Each {
    pub source: Expr,
    pub count: usize,
    pub binds: Box<[(u16, u16)]>,
    pub same: Box<[(u16, Operand)]>,
    pub equal: Box<[(u16, Word)]>,
    pub uses: Box<[u16]>,
    /// As for an atom.
    pub carried: Box<[u16]>,
}

#[derive(Clone, Debug)]
pub struct HeadArg {
    pub value: Expr,
    /// Set if a bottom in this column means that nothing is known yet. No row is then derived.
    pub known: bool,
}

/// A column of a head that no step has a register for.
pub struct Computed {
    pub arg: HeadArg,
    /// The register that takes the value.
    pub reg: u16,
    /// The register that the value depends on, if there is only one.
    pub source: Option<u16>,
}

/// The columns of a head, as registers.
pub struct Head {
    pub regs: Vec<u16>,
    pub computed: Vec<Computed>,
}

pub fn origin_name(plan: &Plan, origin: u32) -> &str {
    match origin.checked_sub(RULES) {
        Some(rule) => &plan.rules[rule as usize].name,
        None => ORIGINS[origin as usize],
    }
}
