"""What the join plans of one rule share: its body, its types and its registers."""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property

from bloomish import ir
from bloomish.ir.binding import assigned, is_positive, ranged
from bloomish.ir.stops import stopping_place
from bloomish.ir.walk import mentions, variables_of
from bloomish.lattices.values import Misfit, Values
from bloomish.runtime.evaluate.plan.callbacks import CallbackTable
from bloomish.runtime.evaluate.plan.data import Data, RelationPlan, RelationRule
from bloomish.runtime.evaluate.plan.expressions import ANY, Compiler
from bloomish.runtime.evaluate.plan.types import type_data


def column_name(literal: int, column: int) -> str:
    """Return the variable for the value in a column, if the atom has an expression there."""
    return f"${literal}.{column}"


def head_name(column: int) -> str:
    """Return the variable for the value in a column of the head, in a backward query."""
    return f"$head.{column}"


class PlannedRule:
    """The state of one rule while it is being planned.

    `stratum` has the relations that are computed together with the rule's head.
    """

    def __init__(
        self,
        rule: RelationRule,
        relations: Sequence[RelationPlan],
        stratum: set[int],
        values: Values,
        callbacks: CallbackTable,
    ) -> None:
        self.rule = rule
        self.relations = relations
        self.stratum = stratum
        self.callbacks = callbacks
        self.literals = [literal for literal, _ in rule.body]
        self.ranged = frozenset().union(*map(ranged, self.literals))
        """Variables that take their values from rows or elements."""
        self.needs_all_values = rule.source is not None and mentions(rule.source, ir.Random)
        """Whether the rule uses `random()`, which depends on every value of the body's rows."""
        stops = rule.source is not None and stopping_place(rule.source) is not None
        self.stop_after = rule.source.stop_after if rule.source and stops else None
        self.registers = 0
        self.forms = {
            (arg, type_)
            for literal, relation in rule.body
            if is_positive(literal) and relation not in callbacks.untyped
            for arg, type_ in zip(literal.args, self.column_types(literal, relation), strict=True)
            if isinstance(arg, ir.Var)
        }
        """Variables, each with the type of a column that it comes from."""
        stored = {arg for arg, type_ in self.forms if rule.types.get(arg.name) == type_}
        self.compile = Compiler(
            callbacks, rule.types, rule.name, self.register, self._all_values, stored
        )
        self._values = values
        self._named: dict[str, int] = {}
        self._row_values: dict[tuple[int, int], int] = {}

    @cached_property
    def constants(self) -> frozenset[str]:
        """The variables that have the same value in all matches, as after `state == "open"`."""
        found: set[str] = set()
        while pairs := [*filter(None, (assigned(one, found) for one in self.literals))]:
            found.update(name for name, _ in pairs)
        return frozenset(found)

    @cached_property
    def comparisons(self) -> list[tuple[int, str, ir.Expr, ir.Expr]]:
        """The literal, the operator and the sides of each comparison that every match passes.

        An argument such as `at + 1` counts as equal to the variable that `column_name` names, or
        `head_name`.  The head has the place -1.
        """
        found: list[tuple[int, str, ir.Expr, ir.Expr]] = [
            (-1, "==", ir.Var(head_name(n)), arg) for n, arg in self.solved_columns.items()
        ]
        for place, literal in enumerate(self.literals):
            match literal:
                case ir.Condition(ir.Binary("==" | "<" | "<=" | ">" | ">=" as op, left, right)):
                    found.append((place, op, left, right))
                case ir.Atom(args=args):
                    sums = ((n, arg) for n, arg in enumerate(args) if isinstance(arg, ir.Binary))
                    found += ((place, "==", ir.Var(column_name(place, n)), arg) for n, arg in sums)
        return found

    @cached_property
    def computed_columns(self) -> dict[str, ir.Type]:
        """The types of the variables that `column_name` names."""
        return {
            column_name(place, column): type_
            for place, (atom, relation) in enumerate(self.rule.body)
            if isinstance(atom, ir.Atom)
            for column, type_ in enumerate(self.column_types(atom, relation))
        }

    @cached_property
    def solved_columns(self) -> dict[int, ir.Binary]:
        """The sums in the head by which a backward query may look rows up.

        Only a recursion needs that.  For any other rule, the engine can keep the matches.
        """
        if self.rule.raw or not self.is_recursive:
            return {}
        columns = enumerate(zip(self.rule.args, self.rule.head_types, strict=True))
        return {
            column: arg
            for column, (arg, type_) in columns
            if isinstance(arg, ir.Binary) and arg.op in ("+", "-") and type_ == ir.Plain("int")
        }

    @cached_property
    def is_recursive(self) -> bool:
        """Whether the rule reads a relation that is computed together with its head."""
        return any(relation in self.stratum for _, relation in self.rule.body)

    # ------------------------------------------------------------ registers

    def register(self, name: str) -> int:
        """Return the register of a variable."""
        if name not in self._named:
            self._named[name] = self.fresh()
        return self._named[name]

    def fresh(self, count: int = 1) -> int:
        """Return the first of `count` new registers."""
        self.registers += count
        return self.registers - count

    def uses(self, expr: ir.Expr) -> list[int]:
        """Return the registers that an expression reads."""
        return [self.register(name) for name in sorted(variables_of(expr))]

    def names(self) -> dict[int, str]:
        """Return the variables by their registers."""
        return {register: name for name, register in self._named.items()}

    def row_value(self, literal: int, column: int) -> int:
        """Return the register of one value of a body row, for `random()`."""
        if (literal, column) not in self._row_values:
            self._row_values[literal, column] = self.fresh()
        return self._row_values[literal, column]

    def _all_values(self) -> list[int]:
        """Return the registers of all values of the body's rows, in the order of the text."""
        registers = []
        for place, literal in enumerate(self.literals):
            if is_positive(literal):
                registers += [self.row_value(place, at) for at in range(len(literal.args))]
            elif isinstance(literal, ir.Each):
                registers += [self.row_value(place, at) for at in range(len(literal.items))]
        return registers

    # ---------------------------------------------------------------- types

    def column_types(self, atom: ir.Atom, relation: int) -> Sequence[ir.Type]:
        """Return the types of an atom's columns; Any for a relation that the planner made."""
        if relation in self.callbacks.untyped:
            return (ANY,) * len(atom.args)
        return self.callbacks.columns[atom.collection]

    def type_data(self, type_: ir.Type) -> Data:
        """Return a type as the engine reads it."""
        return type_data(self._values, type_)

    def constant(self, value: object, type_: ir.Type) -> Data:
        """Return a constant, converted to a column's type if it fits that type."""
        try:
            return ("const", self._values.conform(type_)(value))
        except Misfit:
            return ("const", self._values.conform(ANY)(value))
