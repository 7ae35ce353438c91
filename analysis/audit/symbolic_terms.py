"""Symbolic values, and the tests that a rule makes on them."""

from collections.abc import Iterable, Iterator, Mapping
from itertools import product
from typing import Literal as OneOf
from typing import NamedTuple

from bloomish import ir
from bloomish.ir.walk import child_expressions

Kind = OneOf[
    "column", "here", "constant", "wildcard", "clock", "computed", "stored", "any", "all", "chosen"
]
"""Where a value comes from.

- "column": the row that has arrived.  "clock": the time, chance, or the number of the tick.
- "computed": its arguments, by an operator, a function, or a lookup in fixed rows.
- "stored": a collection that changes.
- "any": the rule fires for each of several values.  "all": it fires for each node of a role.
- "chosen": one of these values, as the receiver of one message sees it.
"""
SEVERAL: tuple[Kind, ...] = ("any", "all")
_OUTCOMES = {"<": "<", "<=": "<=", "==": "=", "!=": "<>", ">=": ">=", ">": ">"}
"""For each comparison: how the left side may relate to the right side, if the comparison holds."""


class Term(NamedTuple):
    """A value as an expression."""

    kind: Kind
    name: str = ""
    args: tuple[Term, ...] = ()

    def parts(self) -> Iterator[Term]:
        """Yield this term, and all terms in it."""
        yield self
        for arg in self.args:
            yield from arg.parts()

    @property
    def cell(self) -> str:
        """The column that the value is read from, as "table 1".  It is "" for any other value."""
        if self.kind == "any":
            return self.args[0].cell if not self.name else ""
        return self.name if self.kind == "stored" else ""

    def has(self, *kinds: Kind) -> bool:
        return any(part.kind in kinds for part in self.parts())

    def replace(self, values: Mapping[Term, Term]) -> Term:
        if self in values:
            return values[self]
        return self._replace(args=tuple(arg.replace(values) for arg in self.args))

    def chosen(self) -> Term:
        """Return one of the values of a term that has several."""
        kind = "chosen" if self.kind in SEVERAL else self.kind
        return Term(kind, self.name, tuple(arg.chosen() for arg in self.args))


HERE = Term("here")
WILDCARD = Term("wildcard")


def term_of(expression: ir.HeadArg, variables: Mapping[str, Term]) -> Term:
    """Return the value of an expression whose variables are bound."""
    args = tuple(term_of(child, variables) for child in child_expressions(expression))
    match expression:
        case ir.Var(name):
            return variables[name]
        case ir.Wild():
            return WILDCARD
        case ir.Here():
            return HERE
        case ir.Const(value):
            return Term("constant", repr(value))
        case ir.Now() | ir.Random() | ir.TickNumber():
            return Term("clock", type(expression).__name__)
        case ir.Aggregate(name):
            return Term("computed", name, tuple(arg.chosen() for arg in args))
        case ir.Binary(name) | ir.Unary(name) | ir.Call(name) | ir.Method(name):
            return Term("computed", name, args)
        case ir.Field(_, place):
            return Term("computed", f"field {place}", args)
        case ir.Size(str(roster)):
            return Term("constant", f"size of {roster}")
    return Term("computed", type(expression).__name__, args)


class Test(NamedTuple):
    """A row that must be in a collection, or not.  Without a collection, it is one condition."""

    collection: str
    terms: tuple[Term, ...]
    negated: bool = False

    def has(self, *kinds: Kind) -> bool:
        return any(term.has(*kinds) for term in self.terms)


def condition(term: Term, negated: bool = False) -> Test:
    if term.kind == "computed" and term.name == "not":
        return condition(term.args[0], not negated)
    return Test("", (term,), negated)


def exclude_each_other(first: Iterable[Test], second: Iterable[Test]) -> bool:
    """Return whether two lists of tests cannot both hold for one row."""
    return any(contradict(one, other) for one, other in product(first, second))


def contradict(one: Test, other: Test) -> bool:
    """Return whether two tests cannot both hold."""
    if one.collection != other.collection:
        return False
    if not one.collection:
        return _conditions_contradict(one, other)
    if one.negated == other.negated:
        return False
    absent, present = (one, other) if one.negated else (other, one)
    pairs = zip(absent.terms, present.terms, strict=True)
    return all(missing in (WILDCARD, found) for missing, found in pairs)


def _conditions_contradict(one: Test, other: Test) -> bool:
    if one.has("any"):
        return False  # each of two rules may fire for another value
    if one.terms == other.terms:
        return one.negated != other.negated
    first, second = one.terms[0], other.terms[0]
    if not {first.name, second.name} <= _OUTCOMES.keys():
        return False
    if first.args == second.args:
        return _outcomes(one).isdisjoint(_outcomes(other))
    if first.args == second.args[::-1]:
        mirrored = {{"<": ">", ">": "<"}.get(outcome, outcome) for outcome in _outcomes(other)}
        return _outcomes(one).isdisjoint(mirrored)
    differing = {*first.args} ^ {*second.args}
    are_equalities = _outcomes(one) == _outcomes(other) == {"="}
    are_constants = all(term.kind == "constant" for term in differing)
    return are_equalities and len(differing) == 2 and are_constants


def _outcomes(comparison: Test) -> set[str]:
    outcomes = set(_OUTCOMES[comparison.terms[0].name])
    return set("<=>") - outcomes if comparison.negated else outcomes
