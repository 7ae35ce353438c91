"""Turns `one_of` and `either` into lookups, so that a call reads only the rows that pass.

`one_of(id, ids)` becomes `each(id, ids)`.  A rule with `either(payer == me, payee == me)` becomes
one rule for each alternative.  A rule that counts its matches, writes or refuses must stay one
rule.  So a scratch of the call gets its matches:

    union(id, cents) <= spent(me) & pays(id, payer, payee, cents) & (payer == me)
    union(id, cents) <= spent(me) & pays(id, payer, payee, cents) & (payee == me)
    spent.answer(sum_(cents)) <= union(id, cents)

Each form has the same matches as the rule that was written, and fails for the same rows.

A rule gets at most eight lookups, and tests the remaining conditions on each row.  An `either` in a
recursive scratch gives no lookups.

A list in `one_of` gives none if it has floats.
"""

from collections.abc import Iterator, Mapping, Set
from dataclasses import replace
from itertools import chain
from typing import NamedTuple

from bloomish import ir
from bloomish.analysis.services.compiler.index_selection import (
    argument_variables,
    key_determined_variables,
    with_named_keys,
)
from bloomish.analysis.services.compiler.predicate_pushdown import TOTAL, can_fail
from bloomish.analysis.services.compiler.program_builder import (
    WILD,
    fresh_variables,
    make_atom,
    without_keys,
)
from bloomish.analysis.services.compiler.view_materialization import (
    EXACT,
    ViewProperties,
)
from bloomish.checks.blind_deletes import blind_delete_body
from bloomish.ir.service_structure import ANSWER, REFUSE, UNION, Written, part_name
from bloomish.ir.type_compatibility import without_none
from bloomish.ir.variable_binding import generated_variables, is_positive
from bloomish.ir.walk import (
    aggregate_kinds,
    atoms_of,
    conjuncts,
    mentions,
    variables_of,
    walk_expressions,
)
from bloomish.lattices.builtin_lattice_types import has_any, is_optional, list_item_type

MOST_RULES = 8
"""A rule's second `either` is split only up to this number of rules, since each needs an index."""


class Union(NamedTuple):
    """Rules that together have the matches of one rule."""

    rules: list[ir.Rule]
    matches: tuple[ir.Collection, ir.Rule] | None = None
    """The scratch that they derive in place of that rule's head, and the rule that reads it."""


def with_unions(
    service: Written, views: ViewProperties, operation: ir.Operation
) -> Iterator[ir.Rule | ir.Collection]:
    """Yield the rules of an operation as unions of lookups, and the scratches that they need."""
    rules = service.operation_rules(operation.name)
    answer, refuse = (part_name(operation.name, part) for part in (ANSWER, REFUSE))
    columns = service.collections[answer].columns if operation.first else ()
    has_window = any(  # `pagination.py` splits the rule that finds the first groups
        column.name == operation.by and not isinstance(arg, ir.Aggregate)
        for rule in rules
        if rule.head == answer and aggregate_kinds(rule)
        for column, arg in zip(columns, rule.args, strict=False)
    )
    for rule in rules:
        lookups = Lookups(service, views, rule, argument_variables(operation.name, rule))
        is_effect = rule.head == refuse or service.table_write_of_rule(rule) is not None
        is_blind = rule.op == "<-" and blind_delete_body(service, rule) not in (None, rule.body)
        if has_window and not is_effect or is_blind:
            yield lookups.with_lists(rule)
        else:
            union = lookups.through_matches(rule, True) if is_effect else lookups.as_union(rule)
            yield from (*union.rules, *(union.matches or ()))


def joins_as_union(service: Written, views: ViewProperties, rule: ir.Rule) -> Union:
    """Return a view's rule as a union, if a change of one table then finds the rows of another."""
    lookups = Lookups(service, views, rule, frozenset())
    return lookups.as_union(rule) if lookups.has_choice_of_rows(rule) else Union([rule])


class Lookups:
    """Rewrites the tests of one rule.  The call gives values to the variables `given`."""

    def __init__(
        self, service: Written, views: ViewProperties, rule: ir.Rule, given: Set[str]
    ) -> None:
        self._service = service
        self._views = views
        self._rule = rule
        self._types: Mapping[str, ir.Type] = {}
        self._single: Set[str] = frozenset()
        """The variables that have one value in each call."""
        self._open: Set[str] = frozenset()
        """The other variables of atoms.  Only a test of these can narrow a lookup."""
        tests = (literal.test for literal in rule.body if isinstance(literal, ir.Condition))
        has_choice = any(_alternatives(test)[1:] or _is_list_test(test) for test in tests)
        if has_choice and not views.recursive_component(rule.head):
            self._single = key_determined_variables(service, rule, given)
            read = (generated_variables(atom) for atom in filter(is_positive, rule.body))
            self._open = frozenset[str]().union(*read) - self._single
            self._types = views.variable_types(rule)

    def with_lists(self, rule: ir.Rule) -> ir.Rule:
        """Return a rule that goes through the items of a list, in place of testing each row."""
        body = tuple(map(self._as_each, rule.body))
        return rule if body == rule.body else replace(rule, body=body)

    def as_union(self, rule: ir.Rule) -> Union:
        """Return a rule that neither writes nor refuses as a union of lookups."""
        if aggregate_kinds(rule):
            return self.through_matches(rule, is_effect=False)
        return Union(self.split(self.with_lists(rule)))

    def has_choice_of_rows(self, rule: ir.Rule) -> bool:
        """Return whether a test can be split, and needs more than one stored row."""
        return not all(map(self._tests_one_row, self._choices(rule)))

    def split(self, rule: ir.Rule) -> list[ir.Rule]:
        """Return rules without an aggregate that together have the matches of a rule."""
        bodies: list[tuple[ir.Literal, ...]] = [rule.body]
        for test in sorted(self._choices(rule), key=self._tests_one_row):
            parts = self._parts(test.test)
            if len(bodies) == 1 or len(bodies) * len(parts) <= MOST_RULES:
                bodies = [
                    (*body[: body.index(test)], *part, *body[body.index(test) + 1 :])
                    for body in bodies
                    for part in parts
                ]
        if len(bodies) == 1:
            return [rule]
        return [
            replace(rule, name=f"{rule.name}.or{number}", body=body)
            for number, body in enumerate(bodies)
        ]

    def through_matches(self, written: ir.Rule, is_effect: bool) -> Union:
        """Return rules that put the matches of a rule into a scratch, and its reader."""
        rule = self.with_lists(written)
        # With `each`, a drop could turn blind: a replica would no longer ask if its row exists.
        may_turn_blind = rule.op == "<-" and rule is not written
        # The engine keeps totals of the rows that pass a test against constants.
        pays = self.has_choice_of_rows(rule) if aggregate_kinds(rule) else self._choices(rule)
        if not (pays or may_turn_blind):
            return Union([rule])
        head = f"{rule.name}.{UNION}"
        if not is_effect and all(kind.merges for kind in aggregate_kinds(rule)):
            if not self._service.has_lattice_columns(rule.head):
                return self._through_extremes(rule, head)
        named, keys = with_named_keys(self._service, rule)
        calls = (atom for atom in atoms_of(named) if atom.collection in self._service.operations)
        keys = keys.difference(*map(variables_of, calls))
        lists = [literal for literal in rule.body if isinstance(literal, ir.Each)]
        shown = () if is_effect else rule.args
        names = sorted(keys.union(*map(generated_variables, lists), *map(variables_of, shown)))
        types = self._views.stored_types(named)
        if not types.keys() >= {*names} or any(WILD in each.items for each in lists):
            return Union([written])
        row = tuple(map(ir.Var, names))
        columns = tuple(ir.Column(name, types[name]) for name in names)
        finding = ir.Rule(head, head, row, "<=", named.body, span=rule.span)
        # Other passes look at the body of a write or a refusal, as for the keys that it reads.
        rest = named.body if is_effect else ()
        reading = replace(named, body=(make_atom(head, *row), *rest))
        return Union(self.split(finding), (ir.Collection(head, "scratch", columns), reading))

    def _through_extremes(self, rule: ir.Rule, head: str) -> Union:
        """Return rules that find the extremes of each alternative, and one that merges them."""
        columns = without_keys(self._service.collections[rule.head].columns)
        row = fresh_variables("v", len(columns))
        args = (
            replace(arg, value=value) if isinstance(arg, ir.Aggregate) else value
            for arg, value in zip(rule.args, row, strict=True)
        )
        reading = replace(rule, args=tuple(args), body=(make_atom(head, *row),))
        finding = replace(rule, name=head, head=head)
        return Union(self.split(finding), (ir.Collection(head, "scratch", columns), reading))

    def _choices(self, rule: ir.Rule) -> list[ir.Condition]:
        """Return the tests of a rule that can be split."""
        tests = (literal for literal in rule.body if isinstance(literal, ir.Condition))
        return [test for test in dict.fromkeys(tests) if self._parts(test.test)]

    def _parts(self, test: ir.Expr) -> list[list[ir.Literal]]:
        """Return the literals for each alternative of a test; none, unless each narrows a lookup.

        An alternative may also ask only about the call, as in `author == None`.  If that holds, the
        other alternatives do not run.  If the test can fail, none runs after one that holds.
        """
        alternatives = _alternatives(test)
        names = variables_of(test)
        if not (alternatives[1:] and names & self._open and names <= {*self._open, *self._single}):
            return []
        of_call = [one for one in alternatives if variables_of(one) <= self._single]
        parts = []
        for number, alternative in enumerate(alternatives):
            tests = conjuncts(alternative)
            if any(map(self._can_fail, tests[:-1])):
                tests = [alternative]  # its first test fails, whatever the others say
            literals = [self._as_each(ir.Condition(self._as_equation(one))) for one in tests]
            is_of_call = alternative in of_call
            if not (is_of_call or any(map(self._narrows, literals))):
                return []
            skipped = (
                alternatives[:number] if self._can_fail(test) else [] if is_of_call else of_call
            )
            parts.append([*(ir.Condition(ir.Unary("not", one)) for one in skipped), *literals])
        return parts

    def _can_fail(self, test: ir.Expr) -> bool:
        types = [self._types[name] for name in variables_of(test)]
        methods = (expr for expr in walk_expressions(test) if isinstance(expr, ir.Method))
        texts = (method.args for method in methods if method.name != "contains")
        passed = variables_of(ir.TupleExpr(tuple(chain(*texts))))
        return (
            any(
                has_any(type_) or not (isinstance(type_, ir.Plain) or _item_type(type_))
                for type_ in types
            )
            or any(is_optional(self._types[name]) for name in passed)
            or can_fail(test, (*TOTAL, "contains"))
        )

    def _as_equation(self, test: ir.Expr) -> ir.Expr:
        """Return a test of a bool as an equation, by which its rows can be looked up."""
        is_negated = isinstance(test, ir.Unary) and test.op == "not"
        flag = test.operand if isinstance(test, ir.Unary) and is_negated else test
        if isinstance(flag, ir.Var) and self._types[flag.name] == ir.Plain("bool"):
            return ir.Binary("==", flag, ir.Const(not is_negated))
        return test

    def _as_each(self, literal: ir.Literal) -> ir.Literal:
        """Return `one_of` as `each`, if its items equal only the identical values of a column."""
        match literal:
            case ir.Condition(ir.Method("contains", ir.Var() as items, (ir.Var() as value,))):
                if items.name in self._single and value.name in self._open:
                    item = _item_type(self._types[items.name])
                    column = without_none(self._types[value.name])
                    if _exact_name(item) and _exact_name(item) == _exact_name(column):
                        return ir.Each((value,), items, span=literal.span)
        return literal

    def _narrows(self, literal: ir.Literal) -> bool:
        """Return whether an index can find the rows that pass a test."""
        match literal:
            case ir.Condition(
                ir.Binary("==" | "<" | "<=" | ">" | ">=", left, right)
                | ir.Method("startswith", left, (right,))
            ):
                sides = variables_of(left), variables_of(right)
            case _:
                return isinstance(literal, ir.Each)
        rows = (generated_variables(atom) - self._single for atom in self._rule.body)
        return any(
            own & row and own <= row and not other & row
            for row in rows
            for own, other in (sides, sides[::-1])
        )

    def _tests_one_row(self, literal: ir.Condition) -> bool:
        """Return whether a test needs only the columns of one row, and constants."""
        rows = (generated_variables(atom) & self._open for atom in self._rule.body)
        return any(variables_of(literal) <= row for row in rows) and not mentions(literal, ir.Now)


def _alternatives(test: ir.Expr) -> list[ir.Expr]:
    if isinstance(test, ir.Binary) and test.op == "or":
        return [*_alternatives(test.left), *_alternatives(test.right)]
    return [test]


def _is_list_test(test: ir.Expr) -> bool:
    return isinstance(test, ir.Method) and test.name == "contains"


def _item_type(type_: ir.Type) -> ir.Type | None:
    if isinstance(type_, ir.Lattice) and type_.name == "SetUnion":
        return type_.args[0]
    return list_item_type(without_none(type_))


def _exact_name(type_: ir.Type | None) -> str:
    """Return the name of a type whose equal values are identical, whatever its choices are."""
    return type_.name if isinstance(type_, ir.Plain) and ir.Plain(type_.name) in EXACT else ""
