"""What the join plans of one rule share: its body, its types and its registers."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from functools import cached_property

from bloomish import ir
from bloomish.ir.early_termination import stopping_atom_index
from bloomish.ir.service_structure import METERED, TIMED, has_sort_key
from bloomish.ir.variable_binding import as_assignment, generated_variables, is_positive
from bloomish.ir.walk import mentions, variables_of
from bloomish.lattices.values import ValueTypeError
from bloomish.runtime.evaluate.plan.expression_encoding import ANY, EngineExpressionCompiler
from bloomish.runtime.evaluate.plan.maintained_totals import TOTALS_OF
from bloomish.runtime.evaluate.plan.plan_types import (
    ComputedColumn,
    Data,
    RelationPlan,
    RelationRule,
)
from bloomish.runtime.evaluate.plan.python_callbacks import CallbackTable
from bloomish.runtime.evaluate.plan.range_predicates import (
    ComputedArgument,
    PredicateFinder,
    RangePredicate,
    column_variable,
    computed_columns,
    head_variable,
)
from bloomish.runtime.evaluate.plan.type_encoding import type_data


class PlannedRule:
    """The state of one rule while it is being planned.

    `stratum` has the relations that are computed together with the rule's head.
    """

    def __init__(
        self,
        rule: RelationRule,
        relations: Sequence[RelationPlan],
        stratum: set[int],
        callbacks: CallbackTable,
    ) -> None:
        self.rule = rule
        self.relations = relations
        self.stratum = stratum
        self.callbacks = callbacks
        self.literals = [literal for literal, _ in rule.body]
        self.ranged = frozenset().union(*map(generated_variables, self.literals))
        """Variables that take their values from rows or elements."""
        self.needs_all_values = rule.source is not None and mentions(rule.source, ir.Random)
        """Whether the rule uses `random()`, which depends on every value of the body's rows."""
        stops = rule.source is not None and stopping_atom_index(rule.source) is not None
        self.stop_after = rule.source.stop_after if rule.source and stops else None
        self.is_of_call = rule.each_tick and rule.name.startswith((*METERED, TIMED))
        """Whether the rule runs for the calls of a service."""
        self.registers = 0
        self.indexes: list[tuple[int, list[int]]] = []
        """The relation and the columns of each index that the steps name."""
        self.computed: list[tuple[int, ComputedColumn]] = []
        """The computed columns that the steps name, each with its relation."""
        self.forms = {
            (arg, type_)
            for literal, relation in rule.body
            if is_positive(literal) and relation not in callbacks.untyped
            for arg, type_ in zip(literal.args, self.column_types(literal, relation), strict=True)
            if isinstance(arg, ir.Var)
        }
        """Variables, each with the type of a column that it comes from."""
        self._compile = self.expression_compiler(self.variable_register)
        self._values = callbacks.values
        self._named: dict[str, int] = {}
        self._row_values: dict[tuple[int, int], int] = {}

    @cached_property
    def constant_variables(self) -> frozenset[str]:
        """The variables that have the same value in all matches, as after `state == "open"`."""
        found: set[str] = set()
        while pairs := [
            *filter(None, (as_assignment(literal, found) for literal in self.literals))
        ]:
            found.update(name for name, _ in pairs)
        return frozenset(found)

    @cached_property
    def range_limits(self) -> list[list[RangePredicate]]:
        """For each literal: what the comparisons say about its rows."""
        rule = self.rule
        expressions = self.callbacks.expressions
        types = [
            self._compared_types(literal, relation) if isinstance(literal, ir.Atom) else ()
            for literal, relation in rule.body
        ]
        columns = [*self._head_columns()]
        for place, literal in enumerate(self.literals):
            if isinstance(literal, ir.Atom):
                columns += computed_columns(place, literal, types[place])
        if not columns and not any(isinstance(one, ir.Condition) for one in self.literals):
            return [[] for _ in self.literals]
        found = PredicateFinder(self.literals, columns, rule.types, expressions, self.is_of_call)
        return [*map(found.predicates_for_atom, self.literals, types)]

    def _compared_types(self, atom: ir.Atom, relation: int) -> Sequence[ir.Type]:
        """Return the types of an atom's columns.  The groups of kept totals have them, too."""
        if self.is_of_call and atom.collection.startswith(TOTALS_OF):
            names = (arg.name if isinstance(arg, ir.Var) else "" for arg in atom.args)
            return [self.rule.types.get(name, ANY) for name in names]
        return self.column_types(atom, relation)

    def _head_columns(self) -> Iterator[ComputedArgument]:
        """Yield the columns that a backward query gives, and that no row of the body has."""
        rule = self.rule
        for place, arg in enumerate(() if rule.each_tick else rule.args):
            if isinstance(arg, (ir.Aggregate, ir.Const)) or variables_of(arg) - rule.types.keys():
                continue
            if rule.raw and not (isinstance(arg, ir.Var) and arg.name in self.ranged):
                type_ = self.callbacks.expressions.expression_type(arg, rule.types)
                yield ComputedArgument(head_variable(place), arg, type_, converts=False)
            elif not rule.raw and (arg, rule.head_types[place]) not in self.forms:
                yield ComputedArgument(head_variable(place), arg, rule.head_types[place])

    @cached_property
    def predicate_variables(self) -> frozenset[str]:
        """The variables that some limit needs."""
        return frozenset[str]().union(
            *(limit.needs for alike_limits in self.range_limits for limit in alike_limits)
        )

    @cached_property
    def literals_for_ordering(self) -> list[ir.Literal]:
        """The literals as they are ordered.

        An atom need not wait for a computed argument, if its column can find the other rows.
        """
        if self.stop_after or self.needs_all_values:
            return self.literals

        def loosen_atom(place: int, atom: ir.Atom) -> ir.Atom:
            names = (column_variable(place, column) for column in range(len(atom.args)))
            pairs = zip(names, atom.args, strict=True)
            args = tuple(
                ir.Var(name) if name in self.predicate_variables else arg for name, arg in pairs
            )
            return atom if args == atom.args else replace(atom, args=args)

        return [
            loosen_atom(place, literal)
            if self.predicate_variables and is_positive(literal)
            else literal
            for place, literal in enumerate(self.literals)
        ]

    @cached_property
    def is_recursive(self) -> bool:
        """Whether the rule reads a relation that is computed together with its head."""
        return any(relation in self.stratum for _, relation in self.rule.body)

    def ensure_index(self, relation: int, columns: list[int]) -> int:
        """Return the number that an index has within this rule."""
        if (relation, columns) not in self.indexes:
            self.indexes.append((relation, columns))
        return self.indexes.index((relation, columns))

    # ------------------------------------------------------------ registers

    def compile(self, expr: ir.Expr) -> Data:
        """Compile an expression of the rule.  A sort key that fails is None."""
        data = self._compile(expr)
        source = self.rule.source
        if source and has_sort_key(source.head) and expr == source.args[-1]:
            none: Data = ("const", None)
            # `tried` gives True for a failure.
            return ("when", ("tried", ("binary", "==", data, none)), none, data)
        return data

    def expression_compiler(self, register: Callable[[str], int]) -> EngineExpressionCompiler:
        """Return a compiler of the rule's expressions.  `register` places each variable."""
        rule = self.rule
        stored = {arg for arg, type_ in self.forms if rule.types.get(arg.name) == type_}
        return EngineExpressionCompiler(
            self.callbacks, rule.types, rule.name, register, self._all_value_registers, stored
        )

    def variable_register(self, name: str) -> int:
        """Return the register of a variable."""
        if name not in self._named:
            self._named[name] = self.allocate_registers()
        return self._named[name]

    def allocate_registers(self, count: int = 1) -> int:
        """Return the first of `count` new registers."""
        self.registers += count
        return self.registers - count

    def registers_read(self, expr: ir.Expr) -> list[int]:
        """Return the registers that an expression reads."""
        return [self.variable_register(name) for name in sorted(variables_of(expr))]

    def variables_by_register(self) -> dict[int, str]:
        """Return the variables by their registers."""
        return {register: name for name, register in self._named.items()}

    def row_value_register(self, literal: int, column: int) -> int:
        """Return the register of one value of a body row, for `random()`."""
        if (literal, column) not in self._row_values:
            self._row_values[literal, column] = self.allocate_registers()
        return self._row_values[literal, column]

    def _all_value_registers(self) -> list[int]:
        """Return the registers of all values of the body's rows, in the order of the text."""
        registers = []
        for place, literal in enumerate(self.literals):
            if is_positive(literal):
                registers += [self.row_value_register(place, at) for at in range(len(literal.args))]
            elif isinstance(literal, ir.Each):
                registers += [
                    self.row_value_register(place, at) for at in range(len(literal.items))
                ]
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

    def typed_constant(self, value: object, type_: ir.Type) -> Data:
        """Return a constant, converted to a column's type if it fits that type."""
        try:
            return ("const", self._values.conform(type_)(value))
        except ValueTypeError:
            return ("const", self._values.conform(ANY)(value))
