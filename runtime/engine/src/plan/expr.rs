//! Expressions as data. `execution::eval` computes them.

use crate::values::operators::{Arith, Compare};
use crate::values::or_set::OrSetMethod;
use crate::values::types::{Lattice, Type};
use crate::values::word::Word;

#[derive(Clone, Debug)]
#[repr(u8)] // a plain tag is quicker to test
pub enum Expr {
    Reg(u16),
    Const(Word),
    Neg(Box<Expr>),
    Not(Box<Expr>),
    /// The value, or else `True` if it fails. No sum takes that value.
    Tried(Box<Expr>),
    And(Box<Expr>, Box<Expr>),
    Or(Box<Expr>, Box<Expr>),
    /// The second expression if the first one holds, else the third.
    When(Box<Expr>, Box<Expr>, Box<Expr>),
    Arith(Arith, Box<Expr>, Box<Expr>),
    Compare(Compare, Box<Expr>, Box<Expr>),
    Merge(Option<Lattice>, Box<Expr>, Box<Expr>),
    /// A call into Python, by number: user functions, lattice methods and random numbers.
    Call(usize, Vec<Expr>),
    /// The value that some bytes hold as MessagePack. If the engine cannot decode them, it calls
    /// the Python function with this number.
    Unpacked(usize, Box<Expr>),
    Size(Box<Expr>),
    /// Whether a set has an element, or a map has a key.
    Contains(Box<Expr>, Box<Expr>),
    /// A method of an ORSet, the ORSet, and an element.
    OrSet(OrSetMethod, Box<Expr>, Box<Expr>),
    /// The value of a map for a key, or else the third expression.
    At(Box<Expr>, Box<Expr>, Box<Expr>),
    /// The commands of a log, arranged in rounds. The flag keeps each sender's order.
    Batched(Box<Expr>, Box<Expr>, bool),
    /// A conversion of a log's value, before it goes into a message or after it comes out of one.
    Packed(Packing, Box<Expr>),
    Here,
    Now,
    TickNumber,
    Tuple(Vec<Expr>),
    Set(Vec<Expr>),
    Map(Vec<(Expr, Expr)>),
    /// One item of a tuple, converted to a type.
    Field(Box<Field>),
    /// The value, converted to a column's type. The number identifies the error message for a value
    /// that does not fit.
    Conform(Type, usize, Box<Expr>),
}

/// The functions of `execution::log_packing`.
#[derive(Clone, Copy, Debug)]
pub enum Packing {
    AsReceived,
    Marked,
    Unmarked,
    NextPage,
}

#[derive(Clone, Debug)]
pub struct Field {
    pub of: Expr,
    pub place: usize,
    pub type_: Type,
    /// The number of the message for a value that does not fit.
    pub misfit: usize,
    /// Set if `of` is a lattice value. `None` is then the lattice's bottom, which has no items yet.
    pub lattice: bool,
}

impl Expr {
    /// Add the registers that the expression reads.
    pub fn reads(&self, regs: &mut Vec<u16>) {
        let parts: Vec<&Expr> = match self {
            Expr::Reg(reg) => return regs.push(*reg),
            Expr::Const(_) | Expr::Here | Expr::Now | Expr::TickNumber => return,
            Expr::Neg(a) | Expr::Not(a) | Expr::Tried(a) | Expr::Size(a) => vec![a],
            Expr::Conform(_, _, a) | Expr::Packed(_, a) | Expr::Unpacked(_, a) => vec![a],
            Expr::And(a, b) | Expr::Or(a, b) | Expr::Contains(a, b) | Expr::Batched(a, b, _) => {
                vec![a, b]
            }
            Expr::Arith(_, a, b) | Expr::Compare(_, a, b) | Expr::Merge(_, a, b) => vec![a, b],
            Expr::OrSet(_, a, b) => vec![a, b],
            Expr::At(a, b, c) | Expr::When(a, b, c) => vec![a, b, c],
            Expr::Call(_, all) | Expr::Tuple(all) | Expr::Set(all) => all.iter().collect(),
            Expr::Map(pairs) => pairs.iter().flat_map(|(key, value)| [key, value]).collect(),
            Expr::Field(field) => vec![&field.of],
        };
        parts.into_iter().for_each(|part| part.reads(regs));
    }
}
