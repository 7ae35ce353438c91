//! How much a tick may derive. The numbers and the messages are those of `bloomish.ir.limits`.

use crate::execution::turns::size_of;
use crate::plan::program::{Plan, RulePlan};
use crate::values::interner::Interner;
use crate::values::word::Word;
use pyo3::prelude::*;

pub struct Limits {
    /// The most rounds of a recursion that computes new values.
    pub rounds: u32,
    /// The most values that a tick may derive.
    pub values: usize,
    /// How deeply tuples and sets may be nested.
    pub depth: u8,
    pub too_many_rounds: String,
    pub too_many_rows: String,
    pub too_little_memory: String,
}

impl Limits {
    pub fn read(py: Python<'_>) -> PyResult<Limits> {
        let limits = py.import("bloomish.ir.limits")?;
        let values = limits.call_method0("tick_values")?.extract()?;
        Ok(Limits {
            rounds: limits.getattr("ROUNDS")?.extract()?,
            values,
            depth: py.import("bloomish.lattices.values")?.getattr("DEPTH")?.extract()?,
            too_many_rounds: limits.call_method0("too_many_rounds")?.extract()?,
            too_many_rows: limits.call_method1("too_many_rows", (values,))?.extract()?,
            too_little_memory: limits.getattr("TOO_LITTLE_MEMORY")?.extract()?,
        })
    }
}

/// The calls of a tick may always use this many bytes. Beyond that, the engine asks Python how much
/// memory is free.
const FREE: usize = 16 << 20;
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
pub enum Role {
    #[default]
    None,
    Scratch,
    /// The rule writes a table of the service. Each of its rows causes this many removed and added
    /// rows there: 2 for a replacement, and 1 otherwise.
    Write(u8),
}

impl Role {
    pub fn of(plan: &Plan, rule: &RulePlan) -> Role {
        if plan.relations[rule.head].metered {
            return Role::Scratch;
        }
        let of_call = rule.reads.iter().any(|&read| plan.relations[read].metered);
        let mut tables = plan.tables.iter().filter(|_| of_call);
        match tables.find(|table| table.sources().any(|source| source == rule.head)) {
            Some(table) => Role::Write(1 + u8::from(table.replace.contains(&rule.head))),
            None => Role::None,
        }
    }

    /// Return about how many bytes these rows will need.
    pub fn bytes(self, interner: &Interner, words: &[Word]) -> usize {
        let written = |&word: &Word| WRITTEN_WORD + COPIES * size_of(interner, word);
        match self {
            Role::None => 0,
            Role::Scratch => SCRATCH_WORD * words.len(),
            Role::Write(rows) => usize::from(rows) * words.iter().map(written).sum::<usize>(),
        }
    }
}

/// The memory that the ordered calls of a tick need, up to the commit of their writes.
///
/// A call fails if it would make its replica run out of memory: see
/// `runtime/evaluate/machine_faults.py`.
#[derive(Default)]
pub struct Memory {
    /// The role of the rule that runs.
    pub role: Role,
    /// The bytes that the calls of this tick need so far.
    pub needed: usize,
    /// The bytes that the replica can spare; `None` until Python has been asked.
    spare: Option<u64>,
}

impl Memory {
    /// Return whether the calls may use `more` additional bytes. `ask` returns the bytes that the
    /// replica can spare.
    pub fn allows(&mut self, more: usize, ask: impl FnOnce() -> Option<u64>) -> bool {
        let needed = self.needed + more;
        let spare = || ask().map_or(u64::MAX, |bytes| bytes.min(MOST));
        needed <= FREE || needed as u64 <= *self.spare.get_or_insert_with(spare)
    }
}
