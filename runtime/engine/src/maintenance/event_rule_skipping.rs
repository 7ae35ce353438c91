//! Skips the rules that read an event but cannot match any of its rows.
//!
//! A program has one rule for each kind of command: `deliver(command)` and a test of its name. The
//! engine reads the names of a tick's commands once, and skips the rules for all other names.

use crate::plan::expr::Expr;
use crate::plan::program::{Plan, RulePlan};
use crate::plan::steps::{Atom, Operand, Step};
use crate::relations::relation::Relation;
use crate::values::interner::Interner;
use crate::values::operators::Compare;
use crate::values::types::Type;
use crate::values::word::{Value, Word, mix};

/// A selector is used only if this many rules share it. For fewer rules, reading the names costs
/// more than it saves.
const SHARED_BY: usize = 3;

/// Where the rows of an event hold their name: in a column, or in an item of the tuple in that
/// column.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Selector {
    relation: usize,
    column: u16,
    item: Option<usize>,
}

pub fn bit_of(word: Word) -> u8 {
    (mix(word) % 64) as u8
}

impl Selector {
    /// Return a bit for each name in the event. If some item is not a string, set all bits, so that
    /// every rule runs and tests that item itself.
    pub fn bits(&self, relations: &[Relation], interner: &Interner) -> u64 {
        relations[self.relation].rows().fold(0, |bits, row| {
            let word = row[usize::from(self.column)];
            let Some(item) = self.item else {
                return bits | 1 << bit_of(word);
            };
            match interner.tuple_items(word).get(item) {
                Some(&name) if is_str(interner, name) => bits | 1 << bit_of(name),
                _ => u64::MAX,
            }
        })
    }
}

fn is_str(interner: &Interner, word: Word) -> bool {
    matches!(interner.value(word), Value::Str(_))
}

/// Return the selectors that several rules use.
pub fn shared_selectors(plan: &Plan) -> Vec<Selector> {
    let mut all: Vec<_> =
        plan.rules.iter().filter_map(|rule| Some(selected(plan, rule)?.0)).collect();
    all.sort_unstable();
    all.chunk_by(|a, b| a == b).filter(|same| same.len() >= SHARED_BY).map(|same| same[0]).collect()
}

/// If a rule matches only rows with one name, return the selector and that name.
pub fn selected(plan: &Plan, rule: &RulePlan) -> Option<(Selector, Word)> {
    if !rule.more.is_empty() {
        return None; // another body may match other rows
    }
    rule.full.iter().find_map(|step| match step {
        Step::Rows(atom) if plan.relations[atom.relation].ephemeral && !atom.same => {
            by_column(atom).or_else(|| rule.full.iter().find_map(|step| by_item(atom, step)))
        }
        _ => None,
    })
}

fn by_column(atom: &Atom) -> Option<(Selector, Word)> {
    atom.checks.iter().find_map(|&(column, operand)| match operand {
        Operand::Const(word) => {
            Some((Selector { relation: atom.relation, column, item: None }, word))
        }
        Operand::Reg(_) => None,
    })
}

fn by_item(atom: &Atom, step: &Step) -> Option<(Selector, Word)> {
    let Step::Test { test: Expr::Compare(Compare::Eq, left, right), .. } = step else {
        return None;
    };
    let (Expr::Field(field), &Expr::Const(word)) = (&**left, &**right) else {
        return None;
    };
    let (&Expr::Reg(reg), Type::Str | Type::Any) = (&field.of, &field.type_) else {
        return None;
    };
    let &(column, _) = atom.binds.iter().find(|bind| bind.1 == reg)?;
    Some((Selector { relation: atom.relation, column, item: Some(field.place) }, word))
}
