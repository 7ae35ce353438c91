"""Warns of the rules whose cost grows with a table, and of pages that lose rows."""

from __future__ import annotations

from collections.abc import Iterator, Set
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.services.compiler.indexes import comparisons, for_call, for_due
from bloomish.analysis.services.compiler.pages import given_by, indexed_rules
from bloomish.analysis.services.compiler.views import Views
from bloomish.analysis.services.keys import one_row_per_key
from bloomish.ir.binding import assigned, is_positive, ranged
from bloomish.ir.service import ANSWER, DUE, Written, part
from bloomish.ir.text import expr_text
from bloomish.ir.walk import atoms_of, mentions, variables_of


def scans(service: Written, operation: ir.Operation) -> Iterator[str]:
    """Yield a warning for each rule of an operation that lacks an index, or loses ties."""
    views, answer = Views(service), part(operation.name, ANSWER)
    indexed = indexed_rules(service, views, operation)
    warnings = {}
    for rule in indexed:
        line, has_window = (
            rule.span.line,
            any(a.collection not in service.collections for a in atoms_of(rule)),
        )
        stops = has_window or rule.stop_after is not None
        if operation.first and rule.head == answer and not stops:
            warnings[line] = (
                f"no index fits `first`, so each call sorts all matches of line {line}; an index "
                f"needs `{operation.by}` in a table's column of numbers, texts or times that is no "
                "lattice, and no aggregate but `count`, `sum_` and `collect`"
            )
        elif table := next(_scanned(service, views, rule, set()), ""):
            warnings[line] = (
                f"line {line} reads all rows of {table} in each call; an index needs a column "
                "that the rule compares with an argument or a constant"
            )
    yield from warnings.values()
    for rule in service.rules_of(operation.name) if operation.first else ():
        if rule.head == answer and (test := _skipping_ties(service, operation, rule)):
            yield (
                f"pages by `{expr_text(test)}` in line {rule.span.line} skip the rows that tie "
                "with the last row of a page; pass the `cursor` of that page instead"
            )
    for rule in views.rules(part(operation.name, DUE)):
        if mentions(rule, ir.Now) and for_due(service, rule) is rule:
            yield (
                f"no index fits line {rule.span.line}, so the leader tests all its rows ten times "
                "a second; an index needs a column of a table in a test such as `until <= now()`"
            )


def _scanned(service: Written, views: Views, rule: ir.Rule, given: Set[str]) -> Iterator[str]:
    """Yield the tables that a rule reads whole, also through views, if a call gives some values."""
    known, waiting = set(given), list(rule.body)

    def is_narrow(literal: ir.Literal) -> bool:
        if not isinstance(literal, ir.Atom):
            return assigned(literal, known) is not None or (
                isinstance(literal, ir.Each) and variables_of(literal.source) <= known
            )
        name = literal.collection
        is_small = name not in service.tables and name not in service.views
        is_small |= name in service.counters and service.key_size(name) == 0
        is_found = any(arg != ir.Wild() and variables_of(arg) <= known for arg in literal.args)
        return not literal.negated and (is_small or is_found or literal.order is not None)

    while found := next(filter(is_narrow, waiting), None) or next(
        filter(is_positive, waiting), None
    ):
        if isinstance(found, ir.Atom) and found.collection in service.views:
            yield from _scanned_view(service, views, found, known)
        elif isinstance(found, ir.Atom) and not is_narrow(found) and _is_listed(rule, found):
            yield found.collection
        known |= ranged(found) | variables_of(found)
        waiting.remove(found)


def _is_listed(rule: ir.Rule, literal: ir.Atom) -> bool:
    """Return whether a rule needs all rows of an atom, and not only to know if there is one."""
    has_aggregate = any(isinstance(arg, ir.Aggregate) for arg in rule.args)
    return has_aggregate or any(arg != ir.Wild() for arg in literal.args)


def _scanned_view(
    service: Written, views: Views, literal: ir.Atom, known: Set[str]
) -> Iterator[str]:
    name = literal.collection
    if views.cycle(name) or (views.is_safe(name) and views.is_worth_keeping(name)):
        return
    args = literal.args
    places = [
        n for n in views.selectable(name) if args[n] != ir.Wild() and variables_of(args[n]) <= known
    ]
    for rule in views.rules(name):
        given = frozenset[str]().union(*(variables_of(rule.args[place]) for place in places))
        yield from _scanned(service, views, for_call(service, views, rule, given), given)


def _skipping_ties(service: Written, operation: ir.Operation, rule: ir.Rule) -> ir.Expr | None:
    """Return the test by which an `answer` rule begins after a value that several rows may have."""
    by = rule.args[[one.name for one in service.collections[rule.head].columns].index(operation.by)]
    if one_row_per_key(service, replace(rule, args=(by, *rule.args)), 1):
        return None
    given = {ir.Var(name) for name in given_by(operation.name, rule)}
    for low, high, test in comparisons(rule, ("<", ">")):
        later, bound = (low, high) if operation.descending else (high, low)
        if later == by and bound in given:
            return test
    return None
