"""Which lookups find few rows, and which values of a join follow from which.

*Few* means a number that does not grow with the tables.  A lookup by key finds few rows.  So does a
lookup that leaves open only columns with few values, such as a bool.  For a view, the answer
follows from its rules.  An input or a channel has few rows, because each row is a change.
"""

from collections.abc import Iterable, Iterator, Sequence
from functools import cache
from typing import NamedTuple

from bloomish import ir
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import atoms_of, mentions, variables_of
from bloomish.lattices.builtin_lattice_types import is_rarely_equal
from bloomish.runtime.evaluate.plan.plan_types import (
    AtomStep,
    Data,
    EachStep,
    HintStep,
    Plan,
    RulePlan,
    Step,
    TestStep,
    ValueStep,
)

_INT = ir.Plain("int")
_GIVEN: Data = ("const", None)
MOST_NESTED_VIEWS = 100
"""A view below more views than this counts as large, because Python's stack is limited."""


class TableFacts(NamedTuple):
    """What the whole program says about its collections, by their names."""

    columns: dict[str, tuple[ir.Column, ...]]
    fixed: set[str]
    """The collections that have only the rows which the program states."""
    shrinking: set[str]
    """The collections that lose rows, although no rule of the plan shows that."""
    updated: set[str]
    """The tables in which one tick may replace a row by another."""
    narrow: set[tuple[str, int]]
    """The columns that have few values."""
    references: set[tuple[str, str, tuple[tuple[int, int], ...]]]
    """Two tables, and pairs of their columns.  Each row of the first has a partner in the other."""


def table_facts(program: ir.Program) -> TableFacts:
    """Return what the declarations and the rules of a program say about its collections."""
    writing: dict[str, list[ir.Rule]] = {collection.name: [] for collection in program.collections}
    for rule in program.rules:
        writing[rule.head].append(rule)
    columns = {collection.name: collection.columns for collection in program.collections}
    found = TableFacts(columns, set(), set(), set(), set(), set())
    for collection in program.collections:
        # An operator can load rows into any table of a service.
        is_open = collection.kind == "table" and program.service is not None
        puts = [rule for rule in writing[collection.name] if rule.op != "<-"]
        is_stated = collection.kind in ("table", "const", "roster") and not (puts or is_open)
        if is_stated:
            found.fixed.add(collection.name)
        if is_open or any(rule.op in ("<-", "<+-") for rule in writing[collection.name]):
            found.shrinking.add(collection.name)
        drops = (_joined_collections(rule) for rule in writing[collection.name] if rule.op == "<-")
        dropping = set[str]().union(*drops)
        if any(rule.op == "<+-" or _joined_collections(rule) & dropping for rule in puts):
            found.updated.add(collection.name)
        is_register = collection.kind == "table" and _holds_only_latest_row(
            writing[collection.name]
        )
        for place, column in enumerate(collection.columns):
            values = [rule.args[place] for rule in puts] if collection.kind == "table" else []
            is_constant = bool(values) and all(
                isinstance(arg, (ir.Const, ir.Here)) for arg in values
            )
            if is_constant or is_register or _has_few_values(column.type):
                found.narrow.add((collection.name, place))
        if collection.kind == "invariant" and program.service is not None:
            found.references.update(filter(None, map(_foreign_key, writing[collection.name])))
    return found


def _has_few_values(type_: ir.Type) -> bool:
    if not isinstance(type_, ir.Plain):
        return False
    if type_.name == "Optional" and type_.of is not None:
        return _has_few_values(type_.of)
    return type_.name in ("bool", "Address") or bool(type_.choices)


def _joined_collections(rule: ir.Rule) -> set[str]:
    """Return the collections that a rule joins, apart from its own head."""
    return {atom.collection for atom in filter(is_positive, rule.body)} - {rule.head}


def _holds_only_latest_row(rules: Sequence[ir.Rule]) -> bool:
    """Return whether each event that adds a row to a table also deletes all its older rows."""

    def clears(rule: ir.Rule) -> bool:
        old = [atom for atom in atoms_of(rule) if atom.collection == rule.head]
        others = (variables_of(atom) for atom in atoms_of(rule) if atom.collection != rule.head)
        is_whole = bool(old) and all(isinstance(arg, ir.Var) for arg in old[0].args)
        return rule.op == "<-" and is_whole and not variables_of(old[0]) & {*()}.union(*others)

    clearing = [
        _joined_collections(rule) for rule in rules if clears(rule) and not _has_condition(rule)
    ]
    puts = [_joined_collections(rule) for rule in rules if rule.op != "<-"]
    return bool(puts) and all(
        any(condition and condition <= put for condition in clearing) for put in puts
    )


def _has_condition(rule: ir.Rule) -> bool:
    return any(isinstance(literal, ir.Condition) for literal in rule.body)


def _foreign_key(rule: ir.Rule) -> tuple[str, str, tuple[tuple[int, int], ...]] | None:
    """Return the reference that an invariant's rule states, as in `TableFacts`, or None."""
    tests = [literal.test for literal in rule.body if isinstance(literal, ir.Condition)]
    if not all(isinstance(test, ir.Binary) and test.right == ir.Const(None) for test in tests):
        return None
    match sorted(atoms_of(rule), key=lambda body_atom: body_atom.negated):
        case [ir.Atom(child, row, False) as atom, ir.Atom(parent, key, True)]:
            named = [(place, arg) for place, arg in enumerate(key) if arg != ir.Wild()]
            if all(arg in row for _, arg in named) and not mentions(atom, ir.Const):
                return child, parent, tuple((row.index(arg), place) for place, arg in named)
    return None


def registers_read(data: object) -> set[int]:
    """Return the registers that an expression reads, or a list of expressions."""
    match data:
        case ("reg", int(register)):
            return {register}
        case ("const", _):
            return set()
        case [*parts]:
            return set[int]().union(*map(registers_read, parts))
    return set()


def step_column_values(step: AtomStep) -> Iterator[tuple[int, Data]]:
    """Yield the columns that a step looks up, checks or binds, each with its value."""
    yield from zip(step.columns, step.key, strict=True)
    yield from step.checks
    yield from ((column, ("reg", register)) for column, register in step.binds)


def implied_registers(value: Data, known: set[int]) -> set[int]:
    """Return the registers whose values follow from the value of an expression."""
    match value:
        case ("reg", register):
            return {register}
        case ("conform", _, _, inner) | ("neg", inner):
            return implied_registers(inner, known)
        case ("tuple", items):
            return set[int]().union(*(implied_registers(item, known) for item in items))
        case ("binary", "+" | "-" | "*", left, right):
            for side, other_side in ((left, right), (right, left)):
                if registers_read(other_side) <= known:
                    return implied_registers(side, known)
    return set()


def _equal_value_pairs(steps: Sequence[Step]) -> Iterator[tuple[Data, Data]]:
    """Yield pairs of values that are equal in each match, or differ by a constant."""
    for step in steps:
        match step:
            case ValueStep() | HintStep():
                yield ("reg", step.register), step.value
            case TestStep(test=("binary", "==", left, right)):
                yield left, right
            case EachStep():  # the size of one value is not that of a table
                yield from ((("reg", item), ("size", step.source)) for _, item in step.binds)


def _may_drop_matches(step: Step) -> bool:
    """Return whether a step tests or looks up anything."""
    if isinstance(step, AtomStep):
        return step.kind == "absent" or bool(step.columns or step.checks or step.equal)
    return step.kind in ("test", "same", "each")


def _base_value(value: Data, steps: Sequence[Step]) -> Data:
    """Return the value from which another one differs only by a constant."""
    match value:
        case ("const", _):
            return _GIVEN
        case ("binary", "+" | "-", inner, ("const", _)) | ("binary", "+", ("const", _), inner):
            return _base_value(inner, steps)
        case ("reg", register):
            for step in steps:
                if isinstance(step, (ValueStep, HintStep)) and step.kind != "same":
                    if step.register == register:
                        return _base_value(step.value, steps)
    return value


class BoundedValues(NamedTuple):
    """The registers of a join that have few values, and the places of its steps with few rows."""

    registers: set[int]
    places: set[int]


class Cardinalities:
    """Answers questions about the relations of one plan."""

    def __init__(self, plan: Plan, tables: TableFacts, untyped: set[int]) -> None:
        self.plan = plan
        self.tables = tables
        self._untyped = untyped
        self.filling: dict[int, list[RulePlan]] = {}
        """The rules that derive each relation."""
        for stratum in plan.strata:
            for number in stratum.rules:
                self.filling.setdefault(plan.rules[number].head, []).append(plan.rules[number])
        self._stated = {facts.relation for facts in plan.facts if not facts.table}
        self._stated &= {
            index for index, relation in enumerate(plan.relations) if relation.kind == "base"
        }
        self._few: dict[tuple[int, frozenset[int]], bool] = {}
        self._depth = 0
        self._below = cache(self._relation_dependencies)

    def columns(self, relation: int) -> tuple[ir.Column, ...]:
        """Return the declared columns of a relation; none if the planner has made it."""
        name = self.plan.relations[relation].name
        return () if relation in self._untyped else self.tables.columns.get(name, ())

    def _is_fixed(self, relation: int) -> bool:
        return relation in self._stated or self.plan.relations[relation].name in self.tables.fixed

    def _relation_dependencies(self, relation: int) -> list[int]:
        """Return a relation, and those that it follows from tick to tick."""
        found = [relation]
        for source in found:
            rules = (
                self.filling.get(source, ()) if self.plan.relations[source].kind == "view" else ()
            )
            found += {delta.relation for rule in rules for delta in rule.deltas} - {*found}
        return found

    def can_change(self, relation: int) -> bool:
        """Return whether the rows of a relation can change while a node runs."""
        sources = (
            source for source in self._below(relation) if self.plan.relations[source].kind != "view"
        )
        return not all(map(self._is_fixed, sources))

    def can_lose_match(self, rule: RulePlan) -> bool:
        """Return whether a maintained rule can lose a match."""
        below = {source for delta in rule.deltas for source in self._below(delta.relation)}
        for relation in below:
            spec = self.plan.relations[relation]
            is_table = spec.kind == "table"
            if is_table and (spec.name in self.tables.shrinking or spec.merges):
                return True
        views = (view for relation in below for view in self.filling.get(relation, ()))
        return any(
            self.can_change(delta.relation)
            and (delta.negated or rule_plan.aggregate and rule_plan is not rule)
            for rule_plan in (rule, *views)
            for delta in rule_plan.deltas
        )

    def depends_on_aggregate(self, relation: int) -> bool:
        """Return whether the rows of a relation follow from an aggregate."""
        rules = (rule for source in self._below(relation) for rule in self.filling.get(source, ()))
        return any(rule.aggregate is not None for rule in rules)

    def may_replace_rows(self, relation: int) -> bool:
        """Return whether one change may replace a row of a relation by another."""
        specs = (self.plan.relations[source] for source in self._below(relation))
        is_replaced = any(spec.merges or spec.name in self.tables.updated for spec in specs)
        return is_replaced or self.depends_on_aggregate(relation)

    def may_be_empty(self, relation: int) -> bool:
        """Return whether a view may have no rows, although the tables below it have many."""
        views = (one for one in self._below(relation) if self.plan.relations[one].kind == "view")
        rules = (rule for view in views for rule in self.filling.get(view, ()))
        return any(_may_drop_matches(step) for rule in rules for step in rule.full)

    def projection(self, relation: int) -> tuple[int, Sequence[int]]:
        """Return the relation of which a view only copies some columns, and those columns.

        Any other relation counts as a projection of itself.
        """
        spec = self.plan.relations[relation]
        match self.filling.get(relation):
            case [RulePlan(aggregate=None, full=[AtomStep(kind="rows") as step]) as rule]:
                columns = {("reg", register): column for column, register in step.binds}
                copied = [
                    column
                    for arg in rule.args
                    for value, column in columns.items()
                    if value == arg.value
                ]
                takes_all = not (step.columns or step.checks or step.equal or spec.ephemeral)
                if spec.kind == "view" and takes_all and len(copied) == spec.arity:
                    return step.relation, copied
        return relation, range(spec.arity)

    def _narrow_columns(self, relation: int) -> set[int]:
        spec = self.plan.relations[relation]
        positions = () if relation in self._untyped else range(spec.arity)
        return {position for position in positions if (spec.name, position) in self.tables.narrow}

    def has_few_rows(self, relation: int, columns: Iterable[int]) -> bool:
        """Return whether few rows of a relation have given values in some columns."""
        question = relation, frozenset(columns)
        if question not in self._few and self._depth < MOST_NESTED_VIEWS:
            self._few[question] = False  # what a recursion gets for an answer
            self._depth += 1
            self._few[question] = self._has_few_rows(*question)
            self._depth -= 1
        return self._few.get(question, False)

    def _has_few_rows(self, relation: int, columns: frozenset[int]) -> bool:
        spec = self.plan.relations[relation]
        if self._is_fixed(relation) or columns | self._narrow_columns(relation) >= {
            *range(spec.key)
        }:
            return True
        if spec.kind == "base":
            return spec.ephemeral
        if spec.kind == "table":
            return any(is_rarely_equal(self.columns(relation)[column].type) for column in columns)
        return all(self._derives_few(rule, columns) for rule in self.filling.get(relation, ()))

    def _derives_few(self, rule: RulePlan, columns: frozenset[int]) -> bool:
        values = self.distinguishing_values(rule)[: self.plan.relations[rule.head].key]
        given = [value for column, value in enumerate(values) if column in columns]
        known = self.bounded_values(rule.full, given).registers
        if (aggregate := rule.aggregate) and aggregate.cut and not rule.each_tick:
            if (
                registers_read(values[: aggregate.group]) <= known
            ):  # few values have the first ranks
                known = self.bounded_values(rule.full, (*given, values[-1])).registers
        return registers_read(values) <= known

    def has_rank_limit(self, relation: int, column: int) -> bool:
        """Return whether a column has ranks, of which the engine derives only the first."""
        cuts = (cut for cut in self.plan.cuts if cut.relation == relation)
        return any(
            cut.columns[column] == len(self.distinguishing_values(self.plan.rules[cut.rule])) - 1
            for cut in cuts
        )

    def distinguishing_values(self, rule: RulePlan) -> list[Data]:
        """Return the values that tell the rows of a rule's result apart, in the head's order."""
        values = [arg.value for arg in rule.args]
        head = self.plan.relations[rule.head]
        if rule.aggregate is None:
            return values[: head.key] if head.merges else values
        ranked = [values[column.value] for column in rule.aggregate.columns if column.kind.ranks]
        return [*values[: len(rule.aggregate.plain)], *ranked]

    def short_range_anchor(self, step: AtomStep, steps: Sequence[Step]) -> Data | None:
        """If a step reads a range of few ints, return the value on which that range depends."""
        order = step.order
        if order is None or self.order_column_type(step) != _INT:
            return None
        least = [_base_value(bound.value, steps) for bound in order.least]
        return next(
            (base for bound in order.most if (base := _base_value(bound.value, steps)) in least),
            None,
        )

    def order_column_type(self, step: AtomStep) -> ir.Type | None:
        """Return the type of the column in whose order a step reads, if that is a declared one."""
        columns = self.columns(step.relation)
        is_declared = step.order is not None and step.order.column < len(columns)
        return columns[step.order.column].type if step.order and is_declared else None

    def bounded_values(self, steps: Sequence[Step], given: Iterable[Data]) -> BoundedValues:
        """Return what has few values, among the matches of a join that agree in some values."""
        equations = [*_equal_value_pairs(steps), *((_GIVEN, value) for value in given)]
        atoms = {
            index: step
            for index, step in enumerate(steps)
            if isinstance(step, AtomStep) and step.kind == "rows"
        }
        found = BoundedValues(set(), set())
        known = found.registers
        size = -1
        while size < (size := len(known) + len(found.places)):
            for pair in equations:
                for side, other_side in (pair, pair[::-1]):
                    if registers_read(side) <= known:
                        known |= implied_registers(other_side, known)
            for place in atoms.keys() - found.places:
                step = atoms[place]
                columns = {
                    column
                    for column, value in step_column_values(step)
                    if registers_read(value) <= known
                }
                columns |= self._narrow_columns(step.relation)
                if step.order and (base := self.short_range_anchor(step, steps)):
                    columns |= {step.order.column} if registers_read(base) <= known else set()
                stops = bool(step.order and step.order.first) and registers_read(step.key) <= known
                if is_few := stops or self.has_few_rows(step.relation, columns):
                    found.places.add(place)
                known |= registers_read(
                    [
                        value
                        for column, value in step_column_values(step)
                        if is_few or column in columns
                    ]
                )
        return found
