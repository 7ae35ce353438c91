//! The types of columns, and the lattices among them.

use crate::values::word::Word;

#[derive(Clone, Debug, PartialEq)]
#[repr(u8)] // a plain tag is quicker to test
pub enum Type {
    Int,
    Float,
    Str,
    Bytes,
    Bool,
    Any,
    Tuple(Vec<Type>),
    Lattice(Box<Lattice>),
    /// The scalars with this code.
    Scalar(u8),
    /// Only these values: an Enum or a Literal.
    Choices(Vec<Word>),
    Optional(Box<Type>),
    /// A tuple of any length.
    List(Box<Type>),
}

#[derive(Clone, Debug, PartialEq)]
pub enum Lattice {
    Max(Type),
    Min(Type),
    Bool,
    Set(Type),
    Map(Type, Lattice2),
    Pair(Lattice2, Lattice2),
    Lex(Lattice2, Lattice2),
    Antichain(Lattice2, Type),
    /// The lattice's number in the program, its bottom, and its carrier.
    User(usize, Word, Type),
}

pub type Lattice2 = Box<Lattice>;

impl Lattice {
    /// Can the merge of two values be larger than each of them?
    pub fn can_grow(&self) -> bool {
        match self {
            Lattice::Max(_) | Lattice::Min(_) | Lattice::Bool => false,
            Lattice::Pair(first, second) | Lattice::Lex(first, second) => {
                first.can_grow() || second.can_grow()
            }
            Lattice::Set(_) | Lattice::Map(..) | Lattice::Antichain(..) | Lattice::User(..) => true,
        }
    }
}
