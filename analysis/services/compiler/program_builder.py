"""Collects the collections and rules that the compiler makes."""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import chain

from bloomish import ir
from bloomish.checks import call_footprints
from bloomish.checks.rule_types import RuleChecker
from bloomish.checks.type_narrowing import check_rule_narrowing, contains_enum_or_literal
from bloomish.ir.declaration_lookup import Schema
from bloomish.ir.early_termination import ordered_atom_indices, with_head
from bloomish.ir.errors import ProgramError
from bloomish.ir.service_structure import SERVING
from bloomish.lattices.values import Values

ANY = ir.Plain("Any")
INT = ir.Plain("int")
STR = ir.Plain("str")
WILD = ir.Wild()
CALL = call_footprints.CALL
"""The variable with the id of a call.  Many calls run in one tick, so each row of a call begins
with the call's id."""
NOW = ir.Var("now__")


def protocol_collection_name(name: str) -> str:
    """Return the name of a collection of the protocol, or of one that the compiler adds."""
    return f"{SERVING}.{name}"


def fresh_variables(stem: str, count: int) -> tuple[ir.Var, ...]:
    """Return `count` variables `stem0`, `stem1`, ... for a rule without variables of the user."""
    return tuple(ir.Var(f"{stem}{number}") for number in range(count))


def make_atom(name: str, *args: ir.Expr) -> ir.Atom:
    """Return the literal `name(args)`."""
    return ir.Atom(name, args)


def negated_atom(literal: ir.Atom) -> ir.Atom:
    """Return the negation of an atom."""
    return replace(literal, negated=True)


def make_comparison(op: str, left: ir.Expr, right: ir.Expr) -> ir.Condition:
    """Return the comparison `left op right`."""
    return ir.Condition(ir.Binary(op, left, right))  # type: ignore[arg-type]


def tuple_fields(
    value: ir.Expr, columns: Sequence[ir.Column], start: int = 0
) -> tuple[ir.Field, ...]:
    """Return expressions that read `columns` from the tuple `value`, from index `start` on."""
    return tuple(
        ir.Field(value, start + place, column.type) for place, column in enumerate(columns)
    )


def without_keys(columns: Iterable[ir.Column]) -> tuple[ir.Column, ...]:
    """Return `columns` without their keys, so that no two rows conflict."""
    return tuple(ir.Column(column.name, column.type) for column in columns)


@dataclass(frozen=True, slots=True)
class Scratch:
    """A scratch of the compiler.  `order` puts its arguments in the order of its columns."""

    name: str
    order: tuple[int, ...]

    def __call__(self, *args: ir.HeadArg) -> ir.Atom:
        assert len(args) == len(self.order), self.name
        return ir.Atom(self.name, tuple(args[place] for place in self.order))  # type: ignore[misc]


class ProgramBuilder:
    """A program under construction."""

    def __init__(self, start: ir.Program, values: Values) -> None:
        self._start = start
        self._schema = Schema(start)
        self._checker = RuleChecker(self._schema, values)
        self._ordinals = Counter(rule.head for rule in start.rules)
        self.collections = self._schema.collections
        self.rules: list[ir.Rule] = []
        self.facts: list[ir.Facts] = []
        self.shared: dict[str, object] = {}
        """The parts that several operations use, by their paths."""

    @property
    def written_service(self) -> ir.Program:
        """The service as it was written."""
        assert self._start.service is not None and self._start.service.source is not None
        return self._start.service.source

    def declare_collection(self, collection: ir.Collection) -> None:
        """Add a collection as it is."""
        self.collections[collection.name] = collection

    def add_scratch(self, name: str, columns: Sequence[ir.Column]) -> Scratch:
        """Add a scratch, with a number after its name if that is taken.

        If it has lattice columns, all others become its key.
        """
        numbered = (f"{name}_{number}" for number in range(2, len(self.collections) + 2))
        name = next(
            candidate for candidate in chain([name], numbered) if candidate not in self.collections
        )
        merges = [isinstance(column.type, ir.Lattice) for column in columns]
        order = sorted(range(len(columns)), key=merges.__getitem__)
        declared: dict[str, ir.Column] = {}
        for place in order:
            column = columns[place]
            label = column.name
            while label in declared:
                label += "_"
            key = not merges[place] if any(merges) else column.key
            declared[label] = ir.Column(label, column.type, key)
        self.declare_collection(ir.Collection(name, "scratch", tuple(declared.values())))
        return Scratch(name, tuple(order))

    def add_per_call_scratch(self, name: str, columns: Sequence[ir.Column]) -> Scratch:
        """Add a scratch that has these columns for each call."""
        call = ir.Column("call", STR, any(column.key for column in columns))
        return self.add_scratch(name, (call, *columns))

    def add_rule(
        self,
        head: ir.Atom,
        *body: ir.Literal,
        op: ir.Operator = "<=",
        source: ir.Rule | None = None,
    ) -> None:
        """Add a rule.  If it fails, the message shows the place of the user's rule `source`."""
        self._ordinals[head.collection] += 1
        name = f"{head.collection}_{self._ordinals[head.collection]}"
        span = ir.Span() if source is None else source.span
        self.rules.append(ir.Rule(name, head.collection, head.args, op, body, "service", span))

    def add_rewritten_rule(
        self, source: ir.Rule, head: ir.Atom, body: Sequence[ir.Literal]
    ) -> None:
        """Add the rule that derives the rows of the user's rule `source`.

        Only this rule inherits the `stop_after` of `source`.  Its helper rules never stop early.
        """
        self.add_rule(head, *body, source=source)
        if ordered_atom_indices(body):  # a table that the call has changed is read from a scratch
            stop_after = with_head(source, head.collection).stop_after
            self.rules[-1] = replace(self.rules[-1], stop_after=stop_after)

    def variable_types(
        self, body: Sequence[ir.Literal], others: Mapping[str, ir.Collection]
    ) -> dict[str, ir.Type]:
        """Return the types of the variables that a body binds.  It may also read `others`."""
        missing = others.keys() - self.collections.keys()
        self.collections.update((name, others[name]) for name in missing)
        try:
            return self._checker.infer_variable_types(ir.Rule("", "", (), "<=", tuple(body)))
        finally:
            for name in missing:
                del self.collections[name]

    def fits_column(self, value: ir.Expr, column: ir.Column, body: Sequence[ir.Literal]) -> bool:
        """Return whether a rule with this body could put a value into a column."""
        self.declare_collection(ir.Collection("", "scratch", (column,)))
        rule = ir.Rule("", "", (value,), "<=", tuple(body))
        try:
            self._checker.check_rule(rule)
            # A None would only derive no row, but a text that is not among the choices would fail
            # the tick.
            if contains_enum_or_literal(column.type):
                check_rule_narrowing(self._checker, rule)
        except ProgramError:
            return False
        finally:
            del self.collections[""]
        return True

    def state(self, name: str, *rows: tuple[object, ...]) -> None:
        """Add facts to a const of the protocol."""
        if rows:
            self.facts.append(ir.Facts(protocol_collection_name(name), rows))

    def program(self) -> ir.Program:
        """Return the program so far."""
        return replace(
            self._start,
            collections=tuple(self.collections.values()),
            rules=(*self._start.rules, *self.rules),
            facts=(*self._start.facts, *self.facts),
        )
