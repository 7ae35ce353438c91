"""Finds the rules that an ordered index makes quick: those of `first`, and those of `due`."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.services.compiler.builder import CALL, NOW, test
from bloomish.analysis.services.compiler.views import Views, aggregates_of
from bloomish.analysis.services.keys import one_row_per_key
from bloomish.ir.binding import is_positive
from bloomish.ir.scalars import BY_NAME
from bloomish.ir.service import ANSWER, DUE, Written, part
from bloomish.ir.text import expr_text
from bloomish.ir.walk import conjuncts, mentions, variables_of
from bloomish.lattices.structure import is_optional

_SORTABLE = tuple(map(ir.Plain, ("int", "float", "str", "Address", *BY_NAME)))


def _advised(service: Written, rule: ir.Rule, by: ir.HeadArg, advice: ir.InOrder) -> ir.Rule | None:
    """Return a rule that reads a table in the order of a variable, if a table has it."""
    for place, literal in enumerate(rule.body):
        if is_positive(literal) and literal.collection in service.tables and by in literal.args:
            column = literal.args.index(by)
            type_ = service.collections[literal.collection].columns[column].type
            if not advice.first and isinstance(type_, ir.Plain) and is_optional(type_):
                type_ = type_.of or type_  # None is never due, and the index has it last
            if type_ in _SORTABLE:
                ordered = replace(literal, order=replace(advice, column=column))
                return replace(rule, body=(*rule.body[:place], ordered, *rule.body[place + 1 :]))
    return None


def for_first(service: Written, views: Views, operation: ir.Operation, rule: ir.Rule) -> ir.Rule:
    """Return an `answer` rule that stops after the first rows of each group, if it can.

    Only the engine stops early.  So in the log, where all replicas must fail alike, the rule must
    not be able to fail.
    """
    columns = service.collections[rule.head].columns
    if not operation.first or aggregates_of(rule) or service.merges(rule.head):
        return rule
    by = rule.args[[one.name for one in columns].index(operation.by)]
    if not isinstance(by, ir.Var) or (operation.kind != "query" and views.can_fail(rule)):
        return rule
    after = (CALL.name, NOW.name) if mentions(rule, ir.Now) else (CALL.name,)
    advice = ir.InOrder(0, after, operation.descending, operation.first)
    return _advised(service, rule, by, advice) or rule


def for_due(service: Written, rule: ir.Rule) -> ir.Rule:
    """Return a `due` rule that reads only the rows whose time has come, if it can."""
    tests = (one.test for one in rule.body if isinstance(one, ir.Condition))
    for comparison in (one for whole in tests for one in conjuncts(whole)):
        for time, implied in _deadlines(comparison):
            found = _advised(service, rule, time, ir.InOrder(0, (CALL.name, NOW.name)))
            if found is not None:
                return replace(found, body=(*found.body, *implied))
    return rule


def scans(service: Written, operation: ir.Operation) -> Iterator[str]:
    """Yield a warning for each rule of an operation that lacks an ordered index, or loses ties."""
    views = Views(service)
    for rule in service.rules_of(operation.name):
        wants = operation.first and rule.head == part(operation.name, ANSWER)
        if wants and for_first(service, views, operation, rule) is rule:
            yield (
                f"no index fits `first`, so each call sorts all matches of line {rule.span.line}; "
                f"an index needs a rule without aggregates, and `{operation.by}` in a table's "
                "column of numbers, texts or times that is no lattice"
            )
        if wants and (test_ := _skipping_ties(service, operation, rule)) is not None:
            yield (
                f"pages by `{expr_text(test_)}` in line {rule.span.line} skip the rows that tie "
                "with the last row of a page; also pass the other columns of that row, and keep "
                f"the rows with the same `{operation.by}` that are greater in these"
            )
    for rule in views.rules(part(operation.name, DUE)):
        if mentions(rule, ir.Now) and for_due(service, rule) is rule:
            yield (
                f"no index fits line {rule.span.line}, so the leader tests all its rows ten times "
                "a second; an index needs a column of a table in a test such as `until <= now()`"
            )


def _skipping_ties(service: Written, operation: ir.Operation, rule: ir.Rule) -> ir.Expr | None:
    """Return the test by which an `answer` rule begins after a value that several rows may have."""
    by = rule.args[[one.name for one in service.collections[rule.head].columns].index(operation.by)]
    if one_row_per_key(service, replace(rule, args=(by, *rule.args)), 1):
        return None
    calls = (one for one in filter(is_positive, rule.body) if one.collection == operation.name)
    given = {arg for one in calls for arg in one.args if isinstance(arg, ir.Var)}
    tests = (one.test for one in rule.body if isinstance(one, ir.Condition))
    for comparison in (one for whole in tests for one in conjuncts(whole)):
        if isinstance(comparison, ir.Binary) and comparison.op in ("<", ">"):
            is_left_later = (comparison.op == "<") == operation.descending
            later, bound = (comparison.left, comparison.right)[:: 1 if is_left_later else -1]
            if later == by and bound in given:
                return comparison
    return None


def _deadlines(comparison: ir.Expr) -> Iterator[tuple[ir.Var, list[ir.Condition]]]:
    """Yield a variable that the time bounds, and a condition that says so directly if needed."""
    if not isinstance(comparison, ir.Binary) or comparison.op not in ("<", "<=", ">", ">="):
        return
    low, high = (comparison.left, comparison.right)[:: 1 if "<" in comparison.op else -1]
    match low, high:
        case ir.Var() as time, _ if mentions(high, ir.Now) and not variables_of(high):
            yield time, []
        case (ir.Binary("+", ir.Var() as time, ir.Const(int() | float() as age)), ir.Now()) | (
            ir.Const(int() | float() as age),
            ir.Binary("-", ir.Now(), ir.Var() as time),
        ):
            # The extra second is more than any rounding error.
            yield time, [test("<=", time, ir.Binary("-", ir.Now(), ir.Const(age - 1)))]
