"""Which views of a service are kept up to date, and which are computed for each call.

A view that is kept changes in the tick after a write.  If that tick failed, there would be no
command to skip.  So a view that can fail is never kept as it is.

A page still stops early if it tests a scratch that looks up rows by key, counts, or could be a
leaderboard.  The replica stores that scratch, so a write also updates the matches of its row.

A replica keeps a leaderboard only within these limits:

- Rules: one.  With `first`, a `count` may have `or_zero` for the rows of one table.
- Aggregates: `count`, `min_`, `max_`, and at most one `sum_` or `avg`.
- Computations: only in the terms of that sum, and without a function.
- Groups: columns.  With `first`, also `at // 60`, `at % 60` or `at.date()`.
"""

from collections.abc import Container, Iterator
from copy import copy
from dataclasses import replace
from functools import cached_property

from bloomish import ir
from bloomish.analysis.services.key_determinism import count_unkeyed_joins
from bloomish.checks.dynamically_typed_rules import may_fail_on_type
from bloomish.checks.rule_types import RuleChecker
from bloomish.ir.aggregates import AggregateKind
from bloomish.ir.graph_searches import strongly_connected_components
from bloomish.ir.scalars import AMOUNTS, BY_NAME
from bloomish.ir.service_structure import Written, has_sort_key
from bloomish.ir.type_compatibility import without_none
from bloomish.ir.variable_binding import generated_variables, is_positive
from bloomish.ir.walk import (
    Node,
    aggregate_kinds,
    atoms_of,
    conjuncts,
    group_by_columns,
    is_ranking,
    mentions,
    variables_of,
    walk_expressions,
)
from bloomish.lattices.builtin_lattice_types import has_any, is_optional

_ARITHMETIC = frozenset({"+", "-", "*", "/", "//", "div", "%", "|"})
_SUMMED = tuple(map(ir.Plain, ("int", "float", *AMOUNTS)))
"""The types that a sum can have."""
EXACT = tuple(map(ir.Plain, ("int", "str", "bytes", "Address", *BY_NAME)))
"""The types that a computed value or the items of a tuple must have, to select rows."""


def has_fallible_computation(node: Node) -> bool:
    """Return whether a rule, or a part of one, has a computation that can fail."""
    return any(
        isinstance(expr, (ir.Call, ir.Method, ir.Field))
        or (isinstance(expr, ir.Unary) and expr.op == "-")
        or (isinstance(expr, ir.Binary) and expr.op in _ARITHMETIC)
        or (isinstance(expr, ir.Aggregate) and expr.kind.can_fail)
        for expr in walk_expressions(node)
    )


def _is_incremental(kind: AggregateKind) -> bool:
    """Return whether a write updates an aggregate cheaply, and cannot fail by that."""
    return kind.is_running and not kind.can_fail


def ordered_comparisons(
    rule: ir.Rule, ops: Container[str] = ("<", "<=", ">", ">=")
) -> Iterator[tuple[ir.Expr, ir.Expr, ir.Expr]]:
    """Yield `(lesser side, greater side, comparison)` for each comparison that a rule requires."""
    tests = (literal.test for literal in rule.body if isinstance(literal, ir.Condition))
    for conjunction in tests:
        for conjunct in conjuncts(conjunction):
            if isinstance(conjunct, ir.Binary) and conjunct.op in ops:
                yield (
                    (conjunct.left, conjunct.right, conjunct)
                    if "<" in conjunct.op
                    else (conjunct.right, conjunct.left, conjunct)
                )


def _required_values(rule: ir.Rule) -> Iterator[ir.Expr]:
    """Yield each value of which a rule requires `value != None`."""
    for one, other, _ in ordered_comparisons(rule, ["!="]):
        if ir.Const(None) in (one, other):
            yield other if one == ir.Const(None) else one


def _joins_by_range(rule: ir.Rule) -> bool:
    """Return whether a rule compares the columns of two atoms.

    Such a join is slow in a materialised view, because only the rules of calls use sorted indexes.
    """
    return any(
        not any(variables_of(test) <= generated_variables(literal) for literal in rule.body)
        for _, _, test in ordered_comparisons(rule)
    )


class ViewProperties:
    """What the compiler must know about the scratches and invariants of a service."""

    def __init__(self, service: Written) -> None:
        self._service = service
        reads: dict[str, list[str]] = {}
        for rule in service.program.rules:
            if rule.op == "<=":
                reads.setdefault(rule.head, []).extend(atom.collection for atom in atoms_of(rule))
        self._cycles = {
            name: part
            for part in strongly_connected_components(reads, reads)
            for name in part
            if len(part) > 1 or name in reads.get(name, ())
        }
        self._safe: dict[str, bool] = {}
        self._rules = service.views

    def with_only(self, *rules: ir.Rule) -> ViewProperties:
        """Return a copy of these views in which `rules` are the only rules for their heads."""
        other = copy(self)
        other._rules = self._rules | {
            rule.head: [alike for alike in rules if alike.head == rule.head] for rule in rules
        }
        other._safe = {}
        return other

    def is_view(self, name: str) -> bool:
        """Return whether rules derive a collection from the state alone."""
        return self._service.collections[name].kind in ("scratch", "invariant")

    def rules(self, name: str) -> list[ir.Rule]:
        """Return the rules of a view."""
        return self._rules.get(name, [])

    def recursive_component(self, name: str) -> list[str]:
        """Return the collections that are recursive together with this one."""
        return self._cycles.get(name, [])

    def can_fail(self, rule: ir.Rule) -> bool:
        """Return whether a rule can fail a tick, apart from the views that it reads."""
        own = {lattice.name for lattice in self._service.program.lattices}
        return has_fallible_computation(rule) or may_fail_on_type(
            rule, self._service.collections, own
        )

    def view_never_fails(self, name: str) -> bool:
        """Return whether a view depends only on tables, and can never fail a tick."""
        if has_sort_key(name):
            return True
        if name not in self._safe:
            together = self.recursive_component(name) or [name]
            rules = [rule for view in together for rule in self.rules(view)]
            below = {atom.collection for rule in rules for atom in atoms_of(rule)} - set(together)
            self._safe[name] = (
                all(map(self._keeps_its_key, together))
                and not any(
                    self.can_fail(self._without_safe_groups(rule)) or mentions(rule, ir.Now)
                    for rule in rules
                )
                and all(
                    self.view_never_fails(lower_name)
                    for lower_name in below
                    if self.is_view(lower_name)
                )
            )
        return self._safe[name]

    def _without_safe_groups(self, rule: ir.Rule) -> ir.Rule:
        """Return a rule that fails alike, without groups such as `at // 60` or `at.date()`."""
        if not aggregate_kinds(rule) or rule.head not in self._sorted_views:
            return rule

        def operand(arg: ir.HeadArg) -> ir.HeadArg:
            match arg:
                case ir.Binary("//" | "%", ir.Var() as value, ir.Const(int(size))) if size > 0:
                    types = ["int"]
                case ir.Method("date" | "year" | "month" | "day", ir.Var() as value, ()):
                    types = ["date", "datetime"]
                case _:
                    return arg
            return value if self.head_value_type(rule, value) in [*map(ir.Plain, types)] else arg

        pairs = zip(rule.args, self._columns(rule.head), strict=True)
        args = (operand(arg) if column.type in EXACT else arg for arg, column in pairs)
        return replace(rule, args=tuple(args))

    @cached_property
    def _sorted_views(self) -> set[str]:
        """The collections that a call with `first` reads.  Other calls use the engine's totals."""
        service = self._service
        paged = (name for name, operation in service.operations.items() if operation.first)
        rules = (rule for name in paged for rule in service.operation_rules(name))
        return {atom.collection for rule in rules for atom in atoms_of(rule)}

    def fallible_sum_column(self, name: str) -> int | None:
        """Return the column of a view's `sum_` or `avg`, if nothing else makes the view unsafe.

        A replica can keep such a view in a form that never fails: see `State.materialized_sums`.
        """
        if (
            len(self.rules(name)) != 1
            or self.recursive_component(name)
            or self._service.has_lattice_columns(name)
        ):
            return None
        (rule,) = self.rules(name)
        sums = [
            (place, arg)
            for place, arg in enumerate(rule.args)
            if isinstance(arg, ir.Aggregate) and arg.kind.adds
        ]
        if len(sums) != 1 or not all(
            kind.adds or _is_incremental(kind) for kind in aggregate_kinds(rule)
        ):
            return None
        ((place, total),) = sums
        args = self._without_safe_groups(rule).args
        others = (*args[:place], *args[place + 1 :], *rule.body)
        own = {lattice.name for lattice in self._service.program.lattices}
        is_fragile = (
            not (
                any(map(has_fallible_computation, others))
                or mentions(total, ir.Call)
                or mentions(rule, ir.Now)
            )
            and not may_fail_on_type(rule, self._service.collections, own)
            and self._columns(name)[place].type in _SUMMED
            and self._keeps_its_key(name)
            and all(
                self.view_never_fails(atom.collection)
                for atom in atoms_of(rule)
                if self.is_view(atom.collection)
            )
            and all(facts.collection != name for facts in self._service.program.facts)
        )
        return place if is_fragile else None

    def can_be_ranked(self, name: str) -> bool:
        """Return whether the replica keeps the totals of a view, once a call ranks them."""
        rules = self.rules(name)
        has_totals = all(map(aggregate_kinds, rules)) or self._adds_zeros(name)
        if not rules or not has_totals or any(map(_joins_by_range, rules)):
            return False
        is_materialized = self.view_never_fails(name) and self.is_worth_materializing(name)
        return is_materialized or self.fallible_sum_column(name) is not None

    def is_worth_materializing(self, name: str) -> bool:
        """Return whether updating a view on each write is cheaper than computing it on demand."""
        rules = self.rules(name)
        kinds = [kind for rule in rules for kind in aggregate_kinds(rule)]
        is_incremental = all(map(_is_incremental, kinds)) and not any(map(_joins_by_range, rules))
        return bool(self.recursive_component(name)) or (bool(kinds) and is_incremental)

    def can_be_indexed(self, name: str) -> bool:
        """Return whether the replica could keep a view, and read it in order like a table."""
        rules = self.rules(name)
        return (
            bool(rules)
            and self.view_never_fails(name)
            and not (self._service.has_lattice_columns(name) or any(map(aggregate_kinds, rules)))
        )

    def is_selection(self, name: str) -> bool:
        """Return whether a view only selects rows, and joins them one to one.

        A stored row is then in at most one match of each rule, so the view is a partial index.
        """

        def selects(rule: ir.Rule) -> bool:
            read = (atom.collection for atom in filter(is_positive, rule.body))
            return all(self._driving_atoms(rule)) and all(
                map(self.is_selection, filter(self.is_view, read))
            )

        is_plain = self.can_be_indexed(name) and not self.recursive_component(name)
        return is_plain and all(map(selects, self.rules(name)))

    def has_linear_size(self, name: str) -> bool:
        """Return whether each rule of a view has at most as many rows as one of its tables."""
        return self.is_selection(name) or self.joins_only_by_keys(name)

    def joins_only_by_keys(self, name: str) -> bool:
        """Return whether each rule under a view reads one table, and looks up other rows by key."""
        return all(
            any(self._driving_atoms(rule))
            and all(map(_is_incremental, aggregate_kinds(rule)))
            and not self.recursive_component(rule.head)
            for rule in self._service.transitive_view_rules([name])
        )

    def _driving_atoms(self, rule: ir.Rule) -> Iterator[bool]:
        """Yield for each positive atom of a rule whether its row determines the whole match."""
        for place, literal in enumerate(rule.body):
            if is_positive(literal):
                body = (*rule.body[place:], *rule.body[:place])
                yield count_unkeyed_joins(self._service, replace(rule, body=body)) <= 1

    def partitioning_columns(self, name: str) -> list[int]:
        """Return the columns that split a view into parts that can be computed independently."""
        columns = self._columns(name)
        keyed = any(column.key or isinstance(column.type, ir.Lattice) for column in columns)
        return [
            place
            for place, column in enumerate(columns)
            if (column.key or not keyed)
            and all(place in group_by_columns(rule.args) for rule in self.rules(name))
        ]

    def selectable_columns(self, name: str) -> list[int]:
        """Return the columns whose given values restrict the bodies of all rules of a view."""
        cycle = self.recursive_component(name)
        return [
            place
            for place in self.partitioning_columns(name)
            if len(cycle) <= 1 and all(self.can_push_down(rule, place) for rule in self.rules(name))
        ]

    def can_push_down(self, rule: ir.Rule, place: int) -> bool:
        """Return whether a value of a column restricts a rule's body, and recursion keeps it."""
        arg = rule.args[place]
        type_ = self._columns(rule.head)[place].type
        if any(atom.collection == rule.head and atom.args[place] != arg for atom in atoms_of(rule)):
            return False
        if isinstance(arg, ir.TupleExpr) and isinstance(type_, ir.TupleOf):
            items = zip(arg.items, type_.items, strict=True)
            return all(
                item_type in EXACT and self._is_plain_copy(rule, item, item_type)
                for item, item_type in items
            )
        if has_fallible_computation(arg):
            is_exact = type_ in EXACT and self.head_value_type(rule, arg) == type_
            return (
                is_exact and not self.recursive_component(rule.head) and not mentions(arg, ir.Now)
            )
        if aggregate_kinds(rule) and arg in [*_required_values(rule)]:  # a group without None
            if self._is_plain_copy(rule, arg, ir.Plain("Optional", type_)):
                return True
        return self._is_plain_copy(rule, arg, type_)

    def only_copies(self, rule: ir.Rule) -> bool:
        """Return whether a head takes distinct variables as they are, and has no key to check."""
        columns = self._columns(rule.head)
        return (
            len({arg for arg in rule.args if isinstance(arg, ir.Var)}) == len(columns)
            and not self._service.has_lattice_columns(rule.head)
            and not any(column.key for column in columns)
            and all(self.can_push_down(rule, place) for place in range(len(columns)))
        )

    def stores_unchanged(self, rule: ir.Rule, place: int) -> bool:
        """Return whether a column of a rule's head takes a value without converting it."""
        arg, column = rule.args[place], self._columns(rule.head)[place]
        if isinstance(arg, ir.Aggregate) or isinstance(column.type, ir.Lattice):
            return False
        given, wanted = (
            replace(type_, choices=()) if isinstance(type_, ir.Plain) else type_
            for type_ in map(without_none, (self.head_value_type(rule, arg), column.type))
        )
        return given == wanted

    def head_value_type(self, rule: ir.Rule, arg: ir.HeadArg) -> ir.Type:
        """Return the type of a value in a rule's head, before its column converts it."""
        assert not isinstance(arg, ir.Aggregate)
        return self._checker.type_of(arg, self.variable_types(rule))

    def type_in_matches(self, rule: ir.Rule, value: ir.Expr) -> ir.Type:
        """Return the type of a value, without a None that another column or a test excludes."""
        present = {
            arg
            for atom in filter(is_positive, rule.body)
            for arg, column in zip(atom.args, self._columns(atom.collection), strict=True)
            if not (is_optional(column.type) or has_any(column.type))
        }
        present.update(_required_values(rule))
        types = {
            name: without_none(type_) if ir.Var(name) in present else type_
            for name, type_ in self.variable_types(rule).items()
        }
        return self._checker.type_of(value, types)

    def variable_types(self, rule: ir.Rule) -> dict[str, ir.Type]:
        """Return the types of the variables of a rule."""
        return self._checker.infer_variable_types(rule)

    def stored_types(self, rule: ir.Rule) -> dict[str, ir.Type]:
        """Return the variables of a rule that a column can take unchanged, with its type.

        Negated atoms do not count, because their columns may exclude a value, such as None.
        """
        body = (one for one in rule.body if is_positive(one) or not isinstance(one, ir.Atom))
        types = self.variable_types(replace(rule, body=tuple(body)))
        return {name: type_ for name, type_ in types.items() if not isinstance(type_, ir.Lattice)}

    @cached_property
    def _checker(self) -> RuleChecker:
        return RuleChecker(self._service.program)

    def _is_plain_copy(self, rule: ir.Rule, arg: ir.HeadArg, type_: ir.Type) -> bool:
        """Return whether `arg` is a constant, or a variable read from a column of type `type_`."""
        return isinstance(arg, ir.Const) or (
            isinstance(arg, ir.Var)
            and any(
                (other, column.type) == (arg, type_)
                for atom in filter(is_positive, rule.body)
                for other, column in zip(atom.args, self._columns(atom.collection), strict=True)
            )
        )

    def _keeps_its_key(self, name: str) -> bool:
        columns = self._columns(name)
        rules = self.rules(name)
        values = [
            place
            for place, column in enumerate(columns)
            if not column.key and not isinstance(column.type, ir.Lattice)
        ]
        if not values or not columns[0].key:
            return True
        return (len(rules) == 1 or (name in self._sorted_views and self._adds_zeros(name))) and (
            not is_ranking(rules[0])
            and all(isinstance(rules[0].args[place], ir.Aggregate) for place in values)
            and not any(
                isinstance(arg, ir.Aggregate) and column.key
                for arg, column in zip(rules[0].args, columns, strict=True)
            )
        )

    def _adds_zeros(self, name: str) -> bool:
        """Return whether a view's second rule is that of `or_zero`, for the rows of one table."""
        if len(self.rules(name)) != 2:
            return False
        main, zeros = self.rules(name)
        places = group_by_columns(main.args)
        group = tuple(main.args[place] for place in places)
        match zeros.body:
            case [*_, ir.Atom(matched, args, True)] if {*args} == {*group}:
                return (
                    [(rule.args, rule.body) for rule in self.rules(matched)] == [(args, main.body)]
                    and all(
                        arg == main.args[place] if place in places else isinstance(arg, ir.Const)
                        for place, arg in enumerate(zeros.args)
                    )
                    and any(self._driving_atoms(zeros))
                )
        return False

    def _columns(self, name: str) -> tuple[ir.Column, ...]:
        return self._service.collections[name].columns
