//! A join plan: its steps, which indexes it reads, and which registers each step has to pass on.

use crate::plan::expr::Expr;
use crate::values::types::Type;
use crate::values::word::Word;
use pyo3::FromPyObject;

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
    /// Set if the atom matches only rows that are older than the head row, as in recursive views.
    pub ordered: bool,
    pub access: Access,
    pub columns: Box<[u16]>,
    pub key: Box<[Operand]>,
    pub binds: Box<[(u16, u16)]>,
    pub checks: Box<[(u16, Operand)]>,
    pub equal: Box<[(u16, u16)]>,
    /// The registers of earlier steps that later steps or the head still read.
    pub carried: Box<[u16]>,
    pub order: Option<Box<Order>>,
}

/// Lets an atom read its index in the order of a column, and skip rows that are not needed.
#[derive(Clone, Debug)]
pub struct Order {
    /// A column of the relation, or one of its computed columns.
    pub column: u16,
    pub descending: bool,
    /// Stop the scan once it has derived this many head rows. 0 means no limit.
    pub first: usize,
    /// Later steps would drop any row below one of `least`, or above one of `most`.
    pub least: Box<[Bound]>,
    pub most: Box<[Bound]>,
    /// The values of a hashed column, in place of bounds.
    pub equal: Box<[Operand]>,
    /// The scan may start at this value. Rows with exactly this value do not count towards `first`.
    /// None means no start, and False stands for a start at None.
    pub start: Option<Operand>,
    /// Set if later steps would drop a row with None.
    pub skips_none: bool,
    /// If there are any, nothing else reads the row. So the first row that passes them is enough.
    pub witness_tests: Box<[Expr]>,
    /// Set if a bound has a shift.
    pub safe: Option<SafeRange>,
    /// Set if a small bucket is read as a whole.
    pub is_lazy: bool,
}

#[derive(Clone, Copy, Debug)]
pub struct Bound {
    pub value: Operand,
    /// Set if a row with exactly this value is dropped, too.
    pub is_strict: bool,
    /// A constant that is added to the value, in the units of `sorted::number`.
    pub shift: f64,
    /// Set if each text that begins with the value is within the bound.
    pub is_prefix: bool,
}

/// The comparisons with a shift cannot fail for values between these two. Any other row is read in
/// any case, and any other bound is ignored.
#[derive(Clone, Copy, Debug, FromPyObject)]
pub struct SafeRange(pub f64, pub f64);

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
    Hint(Hint),
    /// The next step reads an atom. A match takes one of these branches instead, if the first atom
    /// of that branch has far fewer rows for it. All branches find the same matches.
    Fork(Vec<Branch>),
    /// The match is complete. The steps after this one belong to a branch.
    End,
}

/// A value by which a later step finds its rows. Those rows are still tested. So the register may
/// stay unknown, and that step then reads all rows.
#[derive(Clone, Debug)]
pub struct Hint {
    pub reg: u16,
    pub value: Expr,
    /// The int that the test adds to a row's value, or subtracts, if `value` undoes that.
    pub amount: Option<Expr>,
    /// The value is not needed while this relation has few rows.
    pub relation: Option<usize>,
    pub uses: Box<[u16]>,
}

/// The steps from `start` to the next `End`.
#[derive(Clone, Debug)]
pub struct Branch {
    pub start: usize,
    pub indexes: Vec<UsedIndex>,
    /// The places of its own forks.
    pub forks: Vec<usize>,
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
    /// The registers of earlier steps that later steps or the head still read.
    pub carried: Box<[u16]>,
}

#[derive(Clone, Debug)]
pub struct HeadArg {
    pub value: Expr,
    /// Set if a bottom in this column means that nothing is known yet. No row is then derived.
    pub known: bool,
}

/// A column of the head that must be computed, because no step leaves its value in a register.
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

/// An index that a plan reads.
#[derive(Clone, Debug)]
pub struct UsedIndex {
    /// The place of the step that reads it.
    pub step: usize,
    pub relation: usize,
    pub slot: usize,
    pub columns: Box<[u16]>,
    /// The column in whose order the plan reads it.
    pub order: Option<u16>,
}

/// A join plan.
pub struct Steps {
    steps: Vec<Step>,
    /// The first steps, which all matches take that no fork diverts.
    pub main: Branch,
    /// The most steps that one match can take.
    pub depth: usize,
    /// Set if the plan reads relations of its own stratum.
    pub recursive: bool,
    /// Set if the head can have newly computed values, which occur in no row of the body.
    pub computes: bool,
    /// The relation whose first columns become the head unchanged, if the plan has nothing else
    /// but negated atoms.
    pub copied: Option<usize>,
}

impl std::ops::Deref for Steps {
    type Target = [Step];

    fn deref(&self) -> &[Step] {
        &self.steps
    }
}

impl Steps {
    pub fn new(mut steps: Vec<Step>, head: &[HeadArg]) -> Steps {
        keep_needed_registers(&mut steps, head);
        let recursive = path(&steps, 0).any(
            |step| matches!(step, Step::Rows(atom) if atom.same && atom.access != Access::Delta),
        );
        let is_given =
            |arg: &HeadArg| matches!(arg.value, Expr::Reg(_) | Expr::Here | Expr::Const(_));
        let computes = !head.iter().all(is_given)
            || path(&steps, 0).any(|step| matches!(step, Step::Let { .. } | Step::Each(_)));
        let (main, depth) = (Branch::new(&steps, 0), depth(&steps, 0));
        let copied = copied(&steps, head);
        Steps { steps, main, depth, recursive, computes, copied }
    }

    /// Does the plan begin with the changed rows of its own stratum?
    pub fn follows_recursion(&self) -> bool {
        matches!(self.first(), Some(Step::Rows(atom)) if atom.same && atom.access == Access::Delta)
    }

    /// Does a later step of a query read the first rows among those that tie in this step?
    ///
    /// A call in the log has no lazy order. It must derive the same rows in each release.
    pub fn breaks_ties_after(&self, at: usize) -> bool {
        path(self, at + 1).any(|step| match step {
            Step::Rows(atom) => atom.order.as_ref().is_some_and(|one| one.first > 0 && one.is_lazy),
            _ => false,
        })
    }

    /// Return the atom with which a branch begins, which follows a fork, or which reads an index.
    pub fn atom(&self, at: usize) -> &Atom {
        match &self.steps[at] {
            Step::Rows(atom) | Step::Absent(atom) => atom,
            _ => unreachable!("the planner forks only between atoms"),
        }
    }
}

impl Branch {
    pub fn new(steps: &[Step], start: usize) -> Branch {
        let mut branch = Branch { start, indexes: Vec::new(), forks: Vec::new() };
        for (step, at) in path(steps, start).zip(start..) {
            match step {
                Step::Fork(_) => branch.forks.push(at),
                Step::Rows(atom) | Step::Absent(atom) => branch.indexes.extend(atom.index(at)),
                _ => {}
            }
        }
        branch
    }
}

/// Return the steps from `start` on, for a match that takes no further branch.
fn path(steps: &[Step], start: usize) -> impl Iterator<Item = &Step> {
    steps[start..].iter().take_while(|step| !matches!(step, Step::End))
}

/// See `Steps::copied`.
fn copied(steps: &[Step], head: &[HeadArg]) -> Option<usize> {
    let [Step::Rows(atom), others @ ..] = steps else {
        return None;
    };
    others.iter().all(|step| matches!(step, Step::Absent(_) | Step::End)).then_some(())?;
    let is_copied = |(arg, column): (&HeadArg, u16)| match arg.value {
        Expr::Reg(reg) => atom.binds.contains(&(column, reg)),
        _ => false,
    };
    let takes_all = atom.access == Access::Scan && atom.checks.is_empty() && atom.equal.is_empty();
    (takes_all && !atom.same && head.iter().zip(0..).all(is_copied)).then_some(atom.relation)
}

/// Return the most steps that a match can take from `start` on.
fn depth(steps: &[Step], start: usize) -> usize {
    let through = |(before, step): (usize, &Step)| match step {
        Step::Fork(branches) => {
            before + branches.iter().map(|one| depth(steps, one.start)).max().unwrap_or(0)
        }
        _ => before + 1,
    };
    path(steps, start).enumerate().map(through).max().unwrap_or(0)
}

/// Drop the bindings that no later step reads, and note which registers each step must pass on.
fn keep_needed_registers(steps: &mut [Step], head: &[HeadArg]) {
    let mut of_head = Vec::new();
    head.iter().for_each(|arg| arg.value.reads(&mut of_head));
    let mut needed = of_head.clone();
    // For each branch: where it starts, and which registers it needs.
    let mut of_branches = Vec::new();
    for (at, step) in steps.iter_mut().enumerate().rev() {
        if let Step::Rows(atom) = step {
            atom.binds =
                atom.binds.iter().filter(|bind| needed.contains(&bind.1)).copied().collect();
        }
        let binds = step.binds();
        needed.retain(|reg| !binds.contains(reg));
        needed.sort_unstable();
        needed.dedup();
        match step {
            Step::Rows(atom) | Step::Absent(atom) => {
                atom.carried = needed[..].into();
                needed.extend(atom.operands().filter_map(Operand::register));
                if let Some(order) = &atom.order {
                    let bounds = order.least.iter().chain(&order.most).map(|bound| bound.value);
                    needed.extend(bounds.chain(order.start).filter_map(Operand::register));
                }
            }
            Step::Each(each) => {
                each.carried = needed[..].into();
                let same = each.same.iter().filter_map(|pair| pair.1.register());
                needed.extend(same.filter(|reg| !binds.contains(reg)));
                each.source.reads(&mut needed);
            }
            Step::Same { reg, value, .. } => {
                needed.push(*reg);
                value.reads(&mut needed);
            }
            Step::Test { test: value, .. } | Step::Let { value, .. } => value.reads(&mut needed),
            Step::Hint(hint) => needed.extend(&hint.uses),
            Step::End => {
                of_branches.push((at + 1, std::mem::replace(&mut needed, of_head.clone())))
            }
            Step::Fork(branches) => {
                let is_own = |start: usize| branches.iter().any(|branch| branch.start == start);
                let own = of_branches.iter().filter(|(start, _)| is_own(*start));
                needed.extend(own.flat_map(|(_, registers)| registers));
            }
        }
    }
}

impl Operand {
    fn register(self) -> Option<u16> {
        match self {
            Operand::Reg(reg) => Some(reg),
            Operand::Const(_) => None,
        }
    }
}

impl Atom {
    fn index(&self, step: usize) -> Option<UsedIndex> {
        let Access::Index(slot) = self.access else {
            return None;
        };
        let order = self.order.as_ref().map(|order| order.column);
        let columns = self.columns.clone();
        Some(UsedIndex { step, relation: self.relation, slot, columns, order })
    }

    /// Return the values that the atom's rows must have.
    pub fn operands(&self) -> impl Iterator<Item = Operand> + '_ {
        let hashed = self.order.iter().flat_map(|order| &order.equal);
        self.key.iter().chain(hashed).copied().chain(self.checks.iter().map(|check| check.1))
    }
}

impl Step {
    /// Return the registers that the step sets.
    pub fn binds(&self) -> Vec<u16> {
        match self {
            Step::Rows(atom) => atom.binds.iter().map(|bind| bind.1).collect(),
            Step::Each(each) => each.binds.iter().map(|bind| bind.1).collect(),
            Step::Let { reg, .. } | Step::Hint(Hint { reg, .. }) => vec![*reg],
            Step::Absent(_) | Step::Test { .. } | Step::Same { .. } => Vec::new(),
            Step::Fork(_) | Step::End => Vec::new(),
        }
    }
}

impl Head {
    /// Return the head with these columns. Registers from `free` on are not used by any step.
    pub fn new(args: &[HeadArg], free: u16) -> Head {
        let mut head = Head { regs: Vec::new(), computed: Vec::new() };
        for arg in args {
            if let Expr::Reg(reg) = arg.value {
                head.regs.push(reg);
            } else {
                let reg = free + head.computed.len() as u16;
                head.regs.push(reg);
                let mut reads = Vec::new();
                arg.value.reads(&mut reads);
                let source = reads.first().copied().filter(|_| reads.len() == 1);
                head.computed.push(Computed { arg: arg.clone(), reg, source });
            }
        }
        head
    }

    pub fn len(&self) -> usize {
        self.regs.len()
    }
}
