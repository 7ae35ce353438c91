"""Lets a later clause of a function override an earlier one, as in pyDatalog.

An earlier clause gets a guard for each later one, which says that the later one does not apply. If
the later one calls the function again, then the guard leaves out that call: rules cannot negate
their own results. A further rule makes the tick fail if that call finds no value after all.
"""

from collections.abc import Container, Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import reduce

import networkx as nx

from bloomish import ir
from bloomish.ir import expression_rewriting
from bloomish.ir.variable_binding import as_assignment
from bloomish.ir.walk import variables_of
from bloomish.readers.pydatalog.literals import ORIGIN, is_function, pattern_conditions

Body = tuple[ir.Literal, ...]


@dataclass
class OverrideGuards:
    """The guards and helper rules which ensure that only one clause gives a function's value."""

    guards: dict[int, list[ir.Literal]] = field(default_factory=dict)
    """The guards to add to each rule, by the rule's index among all rules."""
    helpers: list[ir.Rule] = field(default_factory=list)
    alarms: list[tuple[ir.Atom, ir.Rule]] = field(default_factory=list)
    """The rules that make a tick fail where pyDatalog would fall back to an earlier clause.  Each
    comes with an atom that names the function and the key."""


def recursive_components(rules: Sequence[ir.Rule]) -> dict[str, set[str]]:
    """Return, for each relation, itself and the relations that are mutually recursive with it."""
    graph = nx.DiGraph()
    for rule in rules:
        graph.add_node(rule.head)
        graph.add_edges_from(
            (rule.head, literal.collection) for literal in rule.body if isinstance(literal, ir.Atom)
        )
    return {name: cycle for cycle in nx.strongly_connected_components(graph) for name in cycle}


def override_guards(rules: Sequence[ir.Rule]) -> OverrideGuards:
    """Return the guards for the clauses of all functions that have several."""
    cycles = recursive_components(rules)
    clauses = dict[str, list[int]]()
    for place, rule in enumerate(rules):
        clauses.setdefault(rule.head, []).append(place)
    found = OverrideGuards()
    for head, places in clauses.items():
        if not is_function(head) or len(places) == 1:
            continue
        tests = [_ApplicabilityTest(rules[place], place, cycles[head]) for place in places]
        found.helpers += [test.helper for test in tests[1:] if test.helper]
        for number, earlier in enumerate(tests):
            keys = earlier.rule.args[:-1]
            later = tests[number + 1 :]
            found.guards[places[number]] = [
                later_test.applicability_literal(keys, negated=True) for later_test in later
            ]
        for number, test in enumerate(tests):
            if number and not test.exact:
                found.alarms += [
                    _fallback_failure_rule(earlier_test, test, places[number])
                    for earlier_test in tests[:number]
                ]
    return found


class _ApplicabilityTest:
    """The test whether a clause gives a value for a key, without its recursive calls."""

    def __init__(self, rule: ir.Rule, place: int, cycle: Container[str]) -> None:
        self.rule = rule
        self.keys = tuple(ir.Var(f"key_{number}") for number in range(len(rule.args) - 1))
        self.body = tuple(_without_recursive_calls(rule.body, rule.args[:-1], cycle))
        self.exact = len(self.body) == len(rule.body)
        self.condition = self._as_key_condition()
        self.helper = None
        if self.condition is None:
            name = f"{rule.head.partition('[')[0]}_overridden/{place}."
            self.helper = ir.Rule("", name, rule.args[:-1], "<=", self.body, ORIGIN, rule.span)

    def _as_key_condition(self) -> ir.Expr | None:
        """Return the test as an expression over `keys`, or None if it reads a relation."""
        values: dict[str, ir.Expr] = {variable.name: variable for variable in self.keys}
        tests: list[ir.Expr] = []
        pairs = zip(self.rule.args[:-1], self.keys, strict=True)
        matches = (
            condition
            for key, given in pairs
            for condition in pattern_conditions(key, given, self.rule.span)  # type: ignore[arg-type]
        )
        for literal in (*matches, *self.body):
            if pair := as_assignment(literal, values.keys()):
                values[pair[0]] = _substitute_values(pair[1], values)
            elif isinstance(literal, ir.Atom) or variables_of(literal) - values.keys():
                return None
            elif isinstance(literal, ir.Each):
                tests.append(
                    _substitute_values(ir.Call("has", (literal.source, *literal.items)), values)
                )
            else:
                tests.append(_substitute_values(literal.test, values))
        return reduce(lambda a, b: ir.Binary("and", a, b), tests) if tests else ir.Const(True)

    def applicability_literal(self, keys: Sequence[ir.HeadArg], negated: bool) -> ir.Literal:
        """Return a literal that holds if the clause applies to `keys`; with `negated`, if not."""
        given = tuple(arg for arg in keys if not isinstance(arg, ir.Aggregate))
        if self.condition is None:
            assert self.helper is not None
            return ir.Atom(self.helper.head, given, negated, span=self.rule.span)
        test = _substitute_values(
            self.condition, {x.name: y for x, y in zip(self.keys, given, strict=True)}
        )
        return ir.Condition(ir.Unary("not", test) if negated else test, self.rule.span)


def _substitute_values(expr: ir.Expr, values: dict[str, ir.Expr]) -> ir.Expr:
    return expression_rewriting.transform_expr(
        expr, lambda part: values[part.name] if isinstance(part, ir.Var) else None
    )


def _without_recursive_calls(
    body: Body, keys: Sequence[ir.HeadArg], cycle: Container[str]
) -> Iterator[ir.Literal]:
    """Yield the literals that neither call a function of a cycle nor use the result of a call."""
    known = {name for key in keys for name in variables_of(key)}
    lost = set[str]()
    for literal in body:
        names = variables_of(literal)
        if names & lost or (isinstance(literal, ir.Atom) and literal.collection in cycle):
            lost |= names - known
        else:
            known |= names
            yield literal


def _fallback_failure_rule(
    earlier: _ApplicabilityTest, later: _ApplicabilityTest, place: int
) -> tuple[ir.Atom, ir.Rule]:
    """Return a rule that fails where pyDatalog would fall back to an earlier clause."""
    rule = earlier.rule
    keys = tuple(arg for arg in rule.args[:-1] if not isinstance(arg, ir.Aggregate))
    missing = ir.Atom(rule.head, (*keys, ir.Wild()), negated=True, span=rule.span)
    body = (*earlier.body, later.applicability_literal(keys, negated=False), missing)
    fails = ir.Call("no_value", (ir.Const(later.rule.span.line), ir.TupleExpr(keys)))
    name = f"{rule.head.partition('[')[0]}_without_value/{place}."
    return missing, replace(rule, head=name, args=(fails,), body=body, origin=ORIGIN)
