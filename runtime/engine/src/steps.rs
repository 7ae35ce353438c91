//! Prepares a join plan: which indexes it reads, and which registers each step has to pass on.

use crate::expr::Expr;
use crate::plan::{Access, Atom, Computed, Head, HeadArg, Operand, Step};

/// An index that a plan reads.
pub struct UsedIndex {
    pub relation: usize,
    pub slot: usize,
    pub columns: Box<[u16]>,
    /// The column in whose order the plan reads it.
    pub order: Option<u16>,
}

/// A join plan.
pub struct Steps {
    steps: Vec<Step>,
    pub indexes: Vec<UsedIndex>,
    /// Set if the plan reads relations of its own stratum.
    pub recursive: bool,
    /// Set if the head can have values that are in none of the rows.
    pub computes: bool,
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
        let mut indexes = Vec::new();
        let mut recursive = false;
        for step in &steps {
            let (Step::Rows(atom) | Step::Absent(atom)) = step else {
                continue;
            };
            if let Access::Index(slot) = atom.access {
                let columns = atom.columns.clone();
                let order = atom.order.as_ref().map(|order| order.column);
                indexes.push(UsedIndex { relation: atom.relation, slot, columns, order });
            }
            let rows = matches!(step, Step::Rows(_));
            recursive |= rows && atom.same && atom.access != Access::Delta;
        }
        let is_given =
            |arg: &HeadArg| matches!(arg.value, Expr::Reg(_) | Expr::Here | Expr::Const(_));
        let computes = !head.iter().all(is_given)
            || steps.iter().any(|step| matches!(step, Step::Let { .. } | Step::Each(_)));
        Steps { steps, indexes, recursive, computes }
    }
}

/// Let each atom bind only what is read later, and note what must pass it.
fn keep_needed_registers(steps: &mut [Step], head: &[HeadArg]) {
    let mut needed = Vec::new();
    head.iter().for_each(|arg| arg.value.reads(&mut needed));
    for step in steps.iter_mut().rev() {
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
                let bounds = atom.order.iter().flat_map(|order| [order.least, order.most]);
                needed.extend(bounds.flatten().filter_map(Operand::register));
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
    /// Return the values that the atom's rows must have.
    pub fn operands(&self) -> impl Iterator<Item = Operand> + '_ {
        self.key.iter().copied().chain(self.checks.iter().map(|check| check.1))
    }
}

impl Step {
    /// Return the registers that the step gives values.
    pub fn binds(&self) -> Vec<u16> {
        match self {
            Step::Rows(atom) => atom.binds.iter().map(|bind| bind.1).collect(),
            Step::Each(each) => each.binds.iter().map(|bind| bind.1).collect(),
            Step::Let { reg, .. } => vec![*reg],
            Step::Absent(_) | Step::Test { .. } | Step::Same { .. } => Vec::new(),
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
