"""Helps to write the rules that a node adds to a log."""

from collections.abc import Iterable
from dataclasses import replace
from typing import Literal

from bloomish import ir

INT, BOOL, ANY, ADDRESS = map(ir.Plain, ("int", "bool", "Any", "Address"))
BEAT = "detector.beat"
WILD = ir.Wild()
YES = ir.Const(True)


class LogRuleBuilder:
    """New collections and rules for one log.  All names are without the prefix of the log."""

    def __init__(self, program: ir.Program, log: str, purpose: str) -> None:
        self._program = program
        self._log = log
        self._purpose = purpose
        self.declared = {collection.name: collection for collection in program.collections}
        self.collections: list[ir.Collection] = []
        self.rules: list[ir.Rule] = []

    def has_collections(self, *names: str) -> bool:
        """Return whether the log has these collections.

        The stored rules of a log may lack them.
        """
        return all(self._log + name in self.declared for name in names)

    def declare_collection(
        self, name: str, kind: ir.Kind, *columns: ir.Column, **plain: ir.Type
    ) -> None:
        """Add a collection."""
        named = (ir.Column(column, type_) for column, type_ in plain.items())
        self.collections.append(ir.Collection(self._log + name, kind, (*columns, *named)))

    def make_atom(self, name: str, *args: ir.Expr) -> ir.Atom:
        """Return an atom.  Columns without an argument match anything."""
        known = {collection.name: collection for collection in self.collections}
        columns = (known.get(self._log + name) or self.declared[self._log + name]).columns
        return ir.Atom(self._log + name, (*args, *[WILD] * (len(columns) - len(args))))

    def negated_atom(self, name: str, *args: ir.Expr) -> ir.Atom:
        """Return the negation of the atom that `make_atom` returns."""
        return replace(self.make_atom(name, *args), negated=True)

    def add_rule(self, head: ir.Atom, op: ir.Operator, *body: ir.Literal) -> None:
        """Add a rule."""
        self.add_aggregate_rule(head.collection.removeprefix(self._log), head.args, op, *body)

    def add_aggregate_rule(
        self, head: str, args: Iterable[ir.Expr | ir.Aggregate], op: ir.Operator, *body: ir.Literal
    ) -> None:
        """Add a rule whose head may have aggregates."""
        name = f"{self._log}-{self._purpose}_{len(self.rules)}"
        self.rules.append(ir.Rule(name, self._log + head, tuple(args), op, body))

    def add_countdown(self, row: ir.Atom, *unless: ir.Atom) -> None:
        """Lower the last column of a table's rows by 1 at each heartbeat, and delete them at 0."""
        *rest, beats = row.args
        lower = ir.Atom(row.collection, (*rest, make_addition(beats, -1)))
        self.add_rule(
            lower, "<+", self.make_atom(BEAT), row, make_comparison(beats, ">", 0), *unless
        )
        self.add_rule(row, "<-", self.make_atom(BEAT), row)

    def program(self, rules: Iterable[ir.Rule] | None = None) -> ir.Program:
        """Return the program with all additions.  If given, `rules` replace its original rules."""
        old = self._program
        return replace(
            old,
            collections=(*old.collections, *self.collections),
            rules=(*(old.rules if rules is None else rules), *self.rules),
        )


def make_comparison(
    left: ir.Expr, op: Literal["<", ">", ">=", "!="], right: ir.Expr | int
) -> ir.Condition:
    """Return a condition that compares two expressions."""
    return ir.Condition(ir.Binary(op, left, ir.Const(right) if isinstance(right, int) else right))


def make_addition(number: ir.Expr, step: int) -> ir.Expr:
    """Return the expression `number + step`."""
    return ir.Binary("+", number, ir.Const(step))
