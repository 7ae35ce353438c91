//! How much a tick may derive. The numbers and the messages are those of `bloomish.ir.limits`.

use crate::execution::log_rounds::size_of;
use crate::plan::program::{Kind, Plan, RulePlan};
use crate::relations::relation::Relation;
use crate::values::interner::Interner;
use crate::values::word::Word;
use pyo3::prelude::*;
use std::collections::HashSet;

pub struct Limits {
    /// The most rounds of a recursion that computes new values.
    pub rounds: u32,
    /// The most values that a tick may derive.
    pub values: usize,
    /// The most bytes of new values that a tick may build.
    pub bytes: usize,
    /// How deeply tuples and sets may be nested.
    pub depth: u8,
    pub too_many_rounds: String,
    pub too_many_rows: String,
    pub too_many_bytes: String,
    pub too_little_memory: String,
}

impl Limits {
    pub fn read(py: Python<'_>) -> PyResult<Limits> {
        let limits = py.import("bloomish.ir.limits")?;
        let values = limits.call_method0("tick_values")?.extract()?;
        let bytes = limits.call_method0("tick_bytes")?.extract()?;
        Ok(Limits {
            rounds: limits.getattr("ROUNDS")?.extract()?,
            values,
            bytes,
            depth: py.import("bloomish.lattices.values")?.getattr("DEPTH")?.extract()?,
            too_many_rounds: limits.call_method0("too_many_rounds")?.extract()?,
            too_many_rows: limits.call_method1("too_many_rows", (values,))?.extract()?,
            too_many_bytes: limits.call_method1("too_many_bytes", (bytes,))?.extract()?,
            too_little_memory: limits.getattr("TOO_LITTLE_MEMORY")?.extract()?,
        })
    }

    /// Is this the message of a tick that derives too many values or bytes?
    pub fn is_about_size(&self, message: &str) -> bool {
        message == self.too_many_rows || message == self.too_many_bytes
    }

    /// Return the values and the bytes that the first tick after a restart may derive.
    pub fn after_restart(&self, py: Python<'_>) -> PyResult<(usize, usize)> {
        let limits = py.import("bloomish.ir.limits")?;
        let bytes: usize = limits.call_method0("rebuilding_bytes")?.extract()?;
        Ok((bytes / limits.getattr("VALUE_BYTES")?.extract::<usize>()?, bytes))
    }
}

/// The calls of a tick may always use this many bytes. Beyond that, the engine asks Python how much
/// memory is free.
const FREE: usize = 16 << 20;
/// The estimated memory of views is charged only if the calls themselves need more than this many
/// bytes. A smaller call may have been answered before it entered the log, so it must not fail on a
/// guess.
const SMALL: usize = 1 << 20;
/// A row that is removed from a view occupies this many bytes until the tick is over.
const LOST: usize = 32;
/// The bytes of a row in an index, and in each of its orders.
const INDEXED: usize = 32;
const ORDERED: usize = 48;
/// The bytes that one word of a scratch costs: in the matches, in its relation and in the hash
/// table.
const SCRATCH_WORD: usize = 48;
/// Until a written word is committed, it costs `WRITTEN_WORD` bytes in lists, and `COPIES` packed
/// copies of its value.
const WRITTEN_WORD: usize = 80;
const COPIES: usize = 3;
/// The most bytes that calls may use, because a journal stores the length of a commit in 32 bits.
const MOST: u64 = COPIES as u64 * u32::MAX as u64;

/// How the rows of a rule count towards the memory that an ordered call needs.
#[derive(Clone, Copy, Default, PartialEq)]
pub enum MemoryRole {
    #[default]
    None,
    Scratch,
    /// The rule writes the table with this plan. Each of its rows causes `rows` removed and added
    /// rows there: 2 for a replacement, and 1 otherwise.
    Write {
        rows: u8,
        table: u32,
    },
}

impl MemoryRole {
    pub fn of(plan: &Plan, rule: &RulePlan) -> MemoryRole {
        if plan.relations[rule.head].metered {
            return MemoryRole::Scratch;
        }
        let of_call = rule.reads.iter().any(|&read| plan.relations[read].metered);
        let mut tables = plan.tables.iter().zip(0..).filter(|_| of_call);
        match tables.find(|(spec, _)| spec.sources().any(|source| source == rule.head)) {
            Some((spec, table)) => {
                MemoryRole::Write { rows: 1 + u8::from(spec.replace.contains(&rule.head)), table }
            }
            None => MemoryRole::None,
        }
    }

    /// Return about how many bytes these rows will need.
    pub fn bytes(self, interner: &Interner, words: &[Word]) -> usize {
        let written = |&word: &Word| WRITTEN_WORD + COPIES * size_of(interner, word);
        match self {
            MemoryRole::None => 0,
            MemoryRole::Scratch => SCRATCH_WORD * words.len(),
            MemoryRole::Write { rows, .. } => {
                usize::from(rows) * words.iter().map(written).sum::<usize>()
            }
        }
    }
}

/// A table, and the views that depend on it. The views change in the tick after a write, when the
/// call can no longer fail. So their memory is estimated at the time of the write.
pub struct DependentViews {
    table: usize,
    views: Vec<usize>,
}

impl DependentViews {
    pub fn of(plan: &Plan, table: usize) -> DependentViews {
        let mut views = Vec::new();
        for stratum in plan.strata.iter().filter(|_| plan.budget.tables.contains(&table)) {
            let rules = stratum.rules.iter().map(|&rule| &plan.rules[rule]);
            let rules = rules.filter(|rule| !rule.is_optional);
            let mut read = rules.flat_map(|rule| &rule.deltas).map(|delta| delta.relation);
            if read.any(|relation| relation == table || views.contains(&relation)) {
                let is_view = |&&relation: &&usize| plan.relations[relation].kind == Kind::View;
                views.extend(stratum.relations.iter().filter(is_view));
            }
        }
        DependentViews { table, views }
    }

    /// Return about how many bytes the views need if the table gains or loses `rows` rows.
    ///
    /// For each of these rows, each view may gain a row, and lose its average share of rows.
    pub fn bytes(&self, relations: &[Relation], rows: usize) -> usize {
        let views = self.views.iter().map(|&view| &relations[view]);
        let lost = |view: &Relation| view.live() * rows / relations[self.table].live().max(rows);
        views.map(|view| rows * view.arity * SCRATCH_WORD + lost(view) * LOST).sum()
    }
}

/// Estimate the bytes of the indexes that are not built yet.
pub fn unbuilt_indexes(plan: &Plan, relations: &[Relation]) -> usize {
    let mut missing = HashSet::new();
    for rule in plan.active_rules(|relation| !relations[relation].is_empty()) {
        for index in rule.later_plans().flat_map(|steps| &steps.main.indexes) {
            let orders = [None, index.order].into_iter();
            let lacking =
                orders.filter(|&order| !relations[index.relation].has_index(index.slot, order));
            missing.extend(lacking.map(|order| (index.relation, index.slot, order)));
        }
    }
    let lasting = missing.into_iter().filter(|&(relation, ..)| !plan.relations[relation].ephemeral);
    let each = |order: Option<u16>| order.map_or(INDEXED, |_| ORDERED);
    lasting.map(|(relation, _, order)| relations[relation].live() * each(order)).sum()
}

/// The memory that the ordered calls of a tick need, up to the commit of their writes.
///
/// A call fails if it would make its replica run out of memory: see
/// `runtime/evaluate/local_fault_classification.py`.
#[derive(Default)]
pub struct CallMemory {
    /// The role of the rule that runs.
    pub role: MemoryRole,
    /// The bytes that the calls of this tick need so far.
    pub needed: usize,
    /// The bytes that views will need to follow the writes of these calls.
    pub for_views: usize,
    /// The bytes that the replica can spare; `None` until Python has been asked.
    spare: Option<u64>,
}

impl CallMemory {
    /// Return whether the calls may use `more` additional bytes. `ask` returns the bytes that the
    /// replica can spare.
    pub fn allows(&mut self, more: usize, ask: impl FnOnce() -> Option<u64>) -> bool {
        let own = self.needed + more;
        let needed = if own <= SMALL { own } else { own + self.for_views };
        let spare = || ask().map_or(u64::MAX, |bytes| bytes.min(MOST));
        needed <= FREE || needed as u64 <= *self.spare.get_or_insert_with(spare)
    }
}
