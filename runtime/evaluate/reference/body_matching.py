"""The matches of a rule's body: which rows and elements agree.

`BodyPlan` puts the literals into an order and runs them as steps.  Each step takes the matches so
far, and returns the matches that also satisfy one more literal.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

from bloomish import ir
from bloomish.ir import limits
from bloomish.ir.value_order import order_key
from bloomish.ir.variable_binding import (
    Names,
    as_assignment,
    binding_priority,
    evaluation_order,
    generated_variables,
    is_positive,
)
from bloomish.ir.walk import mentions, variables_of
from bloomish.lattices.builtin_lattice_types import has_any
from bloomish.lattices.values import ValueTypeError
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.evaluate.reference.expressions import (
    Compiled,
    EvaluationFailure,
    ExpressionCompiler,
    FailedValue,
    Match,
    distinct_values,
    truth_value,
    value_or_raise,
    values_equal,
)
from bloomish.runtime.evaluate.reference.relation import CollectionSchema, Relation

Lookup = Callable[[ir.Atom], Relation]
Step = Callable[[list[Match], Lookup], list[Match]]


class TooManyMatches(Exception):
    """A step would give more matches than the limit of a tick allows."""


@dataclass(slots=True)
class MatchLayout:
    """The places of the values in a match.  Place 0 has the first failure, or None."""

    slots: dict[str, int] = field(default_factory=dict)
    width: int = 1
    places: dict[int, tuple[int, int]] = field(default_factory=dict)  # literal -> from, to

    def take(self, literal: int, count: int) -> int:
        start = self.width
        self.width += count
        self.places[literal] = (start, self.width)
        return start


class BodyPlan:
    """The literals of a body in one order.

    The `quick` order joins early, and raises Failure as soon as an expression cannot be computed.
    The other order, the *deciding* one, is not optimised.  It records the first failure of a match
    in the match, because a later literal can still exclude the match.
    """

    def __init__(
        self,
        rule: ir.Rule,
        schemas: Mapping[str, CollectionSchema],
        types: Mapping[str, ir.Type],
        expressions: ExpressionCompiler,
        *,
        quick: bool,
    ) -> None:
        self._rule = rule
        self._body = rule.body
        self._schemas = schemas
        self._types = types
        self._expressions = expressions
        self._quick = quick
        self._most = limits.python_match_limit()
        self._ranged = frozenset().union(*map(generated_variables, rule.body))
        self.layout = MatchLayout()
        self._deferred: list[Step] = []
        self._steps = [self._compile_step(literal) for literal in self._literal_order()]
        self._steps += self._deferred
        self.head = [self._compile_head(arg) for arg in rule.args]

    def find_matches(self, lookup: Lookup) -> list[Match]:
        matches: list[Match] = [(None,)]
        for step in self._steps:
            if not matches:
                break
            matches = step(matches, lookup)
        return matches

    # ---------------------------------------------------------------- order

    def _literal_order(self) -> list[int]:
        """Return the places of the literals in the order of this plan.

        The deciding order is simple: first all positive atoms, in the order of the rule's text.
        """
        if self._quick:
            return evaluation_order(self._body, self._rank_literal)
        atoms = [i for i, literal in enumerate(self._body) if is_positive(literal)]
        bound = frozenset().union(*(generated_variables(self._body[i]) for i in atoms))
        return atoms + evaluation_order(self._body, self._rank_literal, bound, done=atoms)

    def _rank_literal(self, i: int, bound: Names) -> tuple[int | str, ...]:
        """Rank a literal that can run next.

        Assignments come first, then atoms with bound columns, `each`, and other atoms.
        """
        literal = self._body[i]
        if isinstance(literal, ir.Each):
            return (1,)
        if isinstance(literal, ir.Atom):
            known = sum(
                not isinstance(arg, ir.Wild) and variables_of(arg) <= bound for arg in literal.args
            )
            return (2 if known else 0, known, self._is_ephemeral(literal))
        pair = as_assignment(literal, bound)
        return (
            (3, *binding_priority(pair[1]))
            if pair is not None and self._assignment_may_run_early(*pair)
            else (-1,)
        )

    def _assignment_may_run_early(self, name: str, expr: ir.Expr) -> bool:
        """Return whether an assignment may run before the literals that range over its variable.

        The quick order allows that if both sides have the same plain type, because `==` then means
        identical values.
        """
        if name not in self._ranged:
            return True
        type_ = self._expressions.expression_type(expr, self._types)
        same = self._types.get(name) == type_ and isinstance(type_, ir.Plain)
        return self._quick and same and not has_any(type_)

    def _is_ephemeral(self, atom: ir.Atom) -> bool:
        kind = self._schemas[atom.collection].collection.kind
        return kind in ("channel", "input", "periodic")

    # ---------------------------------------------------------------- steps

    def compile(self, expr: ir.Expr) -> Compiled:
        trail = [
            place
            for literal in sorted(self.layout.places)
            for place in range(*self.layout.places[literal])
        ]
        return self._expressions.compile(
            expr, self.layout.slots, self._types, self._rule.name, trail
        )

    def _compile_head(self, arg: ir.HeadArg) -> Compiled:
        if not isinstance(arg, ir.Aggregate):
            return self.compile(arg)
        value = self.compile(arg.value) if arg.value is not None else None
        by = self.compile(arg.by) if arg.by is not None else None
        return lambda match: (value and value(match), by and by(match))

    def _compile_step(self, i: int) -> Step:
        literal = self._body[i]
        if isinstance(literal, ir.Atom):
            return self._negation_step(literal) if literal.negated else self._atom_step(i, literal)
        if isinstance(literal, ir.Each):
            return self._each_step(i, literal)
        pair = as_assignment(literal, self.layout.slots.keys())
        if pair is not None:
            name, value = pair
            return self._bind_step(name, self.compile(value))
        return self._test_step(self.compile(literal.test))

    def _test_step(self, test: Compiled) -> Step:
        def step(matches: list[Match], lookup: Lookup) -> list[Match]:
            return [
                extended
                for match in matches
                if (extended := self._apply_test(test, match)) is not None
            ]

        return step

    def _apply_test(self, test: Compiled, match: Match) -> Match | None:
        try:
            return match if truth_value(test(match)) else None
        except EvaluationFailure as failure:
            if self._quick:
                raise
            return (match[0] or failure, *match[1:])

    def _bind_step(self, name: str, compiled: Compiled) -> Step:
        self.layout.slots[name] = self.layout.width
        self.layout.width += 1

        def bind(match: Match) -> Match:
            try:
                return (*match, compiled(match))
            except EvaluationFailure as failure:
                if self._quick:
                    raise
                return (match[0] or failure, *match[1:], FailedValue(failure))

        return lambda matches, lookup: [bind(match) for match in matches]

    def _is_expression_bound(self, arg: ir.Expr) -> bool:
        """Return whether the matches so far determine the value of an expression."""
        return variables_of(arg) <= self.layout.slots.keys() and not mentions(arg, ir.Random)

    def _split_arguments(
        self, schema: CollectionSchema, args: tuple[ir.Expr, ...], usable: Callable[[ir.Expr], bool]
    ) -> tuple[
        list[tuple[int, Compiled, Callable[[Any], Any]]], list[tuple[int, ir.Var]], list[int]
    ]:
        """Split an atom's arguments into three lists: index keys, free variables, later tests.

        `usable` says which computed arguments can be looked up.
        """
        keys = []
        free = []
        later = []
        bound = set(self.layout.slots)
        for place, arg in enumerate(args):
            type_ = schema.types[place]
            if isinstance(arg, ir.Wild):
                continue
            if isinstance(arg, ir.Var) and arg.name not in bound:
                free.append((place, arg))
            elif isinstance(arg, ir.Var):
                keys.append((place, self.compile(arg), self._identity_key(arg, type_)))
            elif isinstance(arg, ir.Const) or usable(arg):
                keys.append(
                    (place, self._compile_as_column(arg, type_), self._identity_key(arg, type_))
                )
            else:
                later.append(place)
        return keys, free, later

    def _identity_key(self, arg: ir.Expr, type_: ir.Type) -> Callable[[Any], Any]:
        """Return a function that maps values to keys, which are equal only for identical values."""
        if isinstance(type_, ir.Plain) and type_.name in ("str", "Address", "bytes"):
            return _identity
        if isinstance(arg, ir.Var):
            same = self._types.get(arg.name) == type_ and not has_any(type_)
        else:
            same = isinstance(arg, ir.Const) and _PYTHON.get(type_) is type(arg.value)
        return _identity if same else order_key

    def _compile_as_column(self, arg: ir.Expr, type_: ir.Type) -> Compiled:
        compiled = self.compile(arg)
        conform = self._expressions.values.conform(type_)

        def value(match: Match) -> Any:
            computed_value = compiled(match)
            try:
                return conform(computed_value)
            except ValueTypeError:
                return computed_value

        return value

    def _atom_step(self, i: int, atom: ir.Atom) -> Step:
        schema = self._schemas[atom.collection]
        usable = self._is_expression_bound if self._quick else lambda arg: False
        keys, free, later = self._split_arguments(schema, atom.args, usable)
        start = self.layout.take(i, len(schema.types))
        repeated = []
        for place, variable in free:
            first = self.layout.slots.setdefault(variable.name, start + place)
            if first != start + place:
                repeated.append((first, start + place))
        tests = []
        for place in later:
            test = self._column_equality_test(start + place, atom.args[place], schema.types[place])
            if self._quick and self._is_expression_bound(atom.args[place]):
                tests.append(test)
            else:
                self._deferred.append(self._test_step(test))
        places = tuple(place for place, _, _ in keys)
        identities = tuple(identity for _, _, identity in keys)
        values = tuple((compiled, identity) for _, compiled, identity in keys)

        def step(matches: list[Match], lookup: Lookup) -> list[Match]:
            relation = lookup(atom)
            index = relation.index_by_columns(places, identities)
            partners = [
                index.get(tuple(identity(compiled(match)) for compiled, identity in values), ())
                for match in matches
            ]
            if sum(map(len, partners)) > self._most + len(relation) + len(matches):
                raise TooManyMatches
            joined = []
            for match, rows in zip(matches, partners, strict=True):
                for row in rows:
                    more = match + row
                    if all(order_key(more[a]) == order_key(more[b]) for a, b in repeated):
                        if all(self._apply_test(test, more) is not None for test in tests):
                            joined.append(more)
            return joined

        return step

    def _column_equality_test(self, place: int, arg: ir.Expr, type_: ir.Type) -> Compiled:
        """Return the test that a column has the value of its argument.

        The argument is compiled at the first match, when all variables have their places.
        """
        cell: list[Compiled] = []

        def test(match: Match) -> bool:
            if not cell:
                cell.append(self._compile_as_column(arg, type_))
            return bool(order_key(value_or_raise(match[place])) == order_key(cell[0](match)))

        return test

    def _negation_step(self, atom: ir.Atom) -> Step:
        schema = self._schemas[atom.collection]
        keys, _, _ = self._split_arguments(schema, atom.args, lambda arg: True)
        places = tuple(place for place, _, _ in keys)
        identities = tuple(identity for _, _, identity in keys)

        def is_absent(match: Match, index: dict[Any, list[Row]]) -> bool:
            at = tuple(identity(compiled(match)) for _, compiled, identity in keys)
            return at not in index

        def step(matches: list[Match], lookup: Lookup) -> list[Match]:
            index = lookup(atom).index_by_columns(places, identities)
            return [
                extended
                for match in matches
                if (extended := self._apply_test(lambda at: is_absent(at, index), match))
                is not None
            ]

        return step

    def _each_step(self, i: int, literal: ir.Each) -> Step:
        source = self.compile(literal.source)
        count = len(literal.items)
        start = self.layout.take(i, count)
        tests: list[Compiled] = []
        for place, item in enumerate(literal.items):
            slot = start + place
            if isinstance(item, ir.Wild):
                continue
            if isinstance(item, ir.Var) and item.name not in self.layout.slots:
                self.layout.slots[item.name] = slot
            elif isinstance(item, ir.Const):
                tests.append(_equality_test(slot, self.compile(item)))
            elif self._quick and self._is_expression_bound(item):
                tests.append(_identity_test(slot, self.compile(item)))
            else:
                self._deferred.append(
                    self._test_step(self._column_equality_test(slot, item, ir.Plain("Any")))
                )

        def ranged_rows(match: Match) -> list[Row]:
            try:
                return distinct_element_rows(source(match), count)
            except EvaluationFailure as failure:
                if self._quick:
                    raise
                return [(FailedValue(failure),) * count]

        def step(matches: list[Match], lookup: Lookup) -> list[Match]:
            joined: list[Match] = []
            for match in matches:
                if len(joined) > self._most + len(matches):
                    raise TooManyMatches
                for items in ranged_rows(match):
                    first = items[0]
                    if type(first) is FailedValue:
                        joined.append((match[0] or first.failure, *match[1:], *items))
                        continue
                    more = match + items
                    if all(test(more) for test in tests):
                        joined.append(more)
            return joined

        return step


def distinct_element_rows(value: Any, count: int) -> list[Row]:
    """Return the different elements of a value, sorted, as rows with `count` items."""
    if value is None:
        return []
    if not isinstance(value, (frozenset, tuple)):
        raise EvaluationFailure(f"each: {value!r} has no elements")
    items = distinct_values(list(value))
    if count == 1:
        return [(item,) for item in items]
    for item in items:
        if not isinstance(item, tuple) or len(item) != count:
            raise EvaluationFailure(f"each: the element {item!r} is not a pair")
    return items


_PYTHON: dict[ir.Type, type] = {ir.Plain("int"): int, ir.Plain("bool"): bool}


def _identity(value: Any) -> Any:
    return value


def _identity_test(slot: int, compiled: Compiled) -> Compiled:
    return lambda match: order_key(match[slot]) == order_key(compiled(match))


def _equality_test(slot: int, compiled: Compiled) -> Compiled:
    return lambda match: values_equal(match[slot], compiled(match))
