"""Finds the rules that an ordered index makes quick: `first`, `due`, extremes and ranges."""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator, Set
from dataclasses import replace
from operator import itemgetter

from bloomish import ir
from bloomish.analysis.services.compiler.builder import CALL, NOW, test
from bloomish.analysis.services.compiler.views import Views, aggregates_of
from bloomish.ir import transform
from bloomish.ir.binding import is_positive
from bloomish.ir.scalars import BY_NAME
from bloomish.ir.service import Written
from bloomish.ir.walk import atoms_of, conjuncts, group_of, mentions, variables_of
from bloomish.lattices.structure import is_optional

_SORTABLE = tuple(map(ir.Plain, ("int", "float", "str", "Address", *BY_NAME)))


def _advised(
    service: Written,
    rule: ir.Rule,
    by: ir.HeadArg,
    advice: ir.InOrder,
    stop_after: ir.StopAfter | None = None,
) -> ir.Rule | None:
    """Return a rule that reads a table in the order of a variable, if a table has it."""
    for place, literal in enumerate(rule.body):
        if is_positive(literal) and literal.collection in service.tables and by in literal.args:
            column = literal.args.index(by)
            type_ = service.collections[literal.collection].columns[column].type
            if not stop_after and isinstance(type_, ir.Plain) and is_optional(type_):
                type_ = type_.of or type_  # None is never due, and the index has it last
            if type_ in _SORTABLE:
                ordered = replace(literal, order=replace(advice, column=column))
                body = (*rule.body[:place], ordered, *rule.body[place + 1 :])
                return replace(rule, body=body, stop_after=stop_after)
    return None


def for_first(
    service: Written, operation: ir.Operation, rule: ir.Rule, by: ir.Var, start: str
) -> ir.Rule:
    """Return a rule that stops after its first rows in the order of a variable, if it can.

    `start` may name the variable with the value at which a page begins.
    """
    after = _after(rule, filter(None, [start]))
    advice = ir.InOrder(0, after, operation.descending)
    rows = operation.first + (operation.kind == "query")  # a cursor depends on the next row
    stop_after = ir.StopAfter(rule.head, rows, start)
    return _advised(service, rule, by, advice, stop_after) or rule


def _after(rule: ir.Rule, names: Iterable[str]) -> tuple[str, ...]:
    """Return the variables that come before an ordered atom: those of the call, and these."""
    return (CALL.name, *[NOW.name] * mentions(rule, ir.Now), *sorted(names))


def is_advised(rule: ir.Rule) -> bool:
    """Return whether a rule reads a table in order."""
    return any(one.order for one in atoms_of(rule))


def for_call(service: Written, views: Views, rule: ir.Rule, given: Set[str]) -> ir.Rule:
    """Return a rule that finds an extreme or a range in an index, if it has one.

    The call gives values to the variables `given`.
    """
    if is_advised(rule) or rule.head not in service.collections:
        return rule
    return _for_extreme(service, views, rule, given) or _for_range(service, views, rule, given)


def _for_extreme(service: Written, views: Views, rule: ir.Rule, given: Set[str]) -> ir.Rule | None:
    group = frozenset[str]().union(*(variables_of(rule.args[n]) for n in group_of(rule.args)))
    match [arg for arg in rule.args if isinstance(arg, ir.Aggregate)]:
        case [ir.Aggregate("min" | "max" as name, ir.Var() as value)] if group <= given:
            if not views.can_fail(rule) and not service.merges(rule.head):
                advice = ir.InOrder(0, _after(rule, group), name == "max")
                return _advised(service, rule, value, advice, ir.StopAfter(rule.head, 1))
    return None


def _for_range(service: Written, views: Views, rule: ir.Rule, given: Set[str]) -> ir.Rule:
    """Prefer a lower bound: the rows of the past grow, and those of the future do not."""
    ranges = [
        (is_upper, value, bound)
        for low, high, _ in comparisons(rule)
        for is_upper, value, bound in ((False, high, low), (True, low, high))
        if isinstance(value, ir.Var) and value.name not in given
        if (variables_of(bound) or mentions(bound, ir.Now)) and variables_of(bound) <= given
    ]
    for _, value, bound in sorted(ranges, key=itemgetter(0)):
        advice = ir.InOrder(0, _after(rule, variables_of(bound)))
        if found := _advised(service, unfolded(service, views, rule, value), value, advice):
            return found
    return rule


def comparisons(
    rule: ir.Rule, ops: Container[str] = ("<", "<=", ">", ">=")
) -> Iterator[tuple[ir.Expr, ir.Expr, ir.Expr]]:
    """Yield each comparison that a rule requires: its lesser side, its greater side, and itself."""
    tests = (one.test for one in rule.body if isinstance(one, ir.Condition))
    for one in (one for whole in tests for one in conjuncts(whole)):
        if isinstance(one, ir.Binary) and one.op in ops:
            yield (one.left, one.right, one) if "<" in one.op else (one.right, one.left, one)


def for_due(service: Written, rule: ir.Rule) -> ir.Rule:
    """Return a `due` rule that reads only the rows whose time has come, if it can."""
    for low, high, _ in comparisons(rule):
        for time, implied in _deadlines(low, high):
            found = _advised(service, rule, time, ir.InOrder(0, (CALL.name, NOW.name)))
            if found is not None:
                return replace(found, body=(*found.body, *implied))
    return rule


def _deadlines(low: ir.Expr, high: ir.Expr) -> Iterator[tuple[ir.Var, list[ir.Condition]]]:
    """Yield a variable that the time bounds, and a condition that says so directly if needed."""
    match low, high:
        case ir.Var() as time, _ if mentions(high, ir.Now) and not variables_of(high):
            yield time, []
        case (ir.Binary("+", ir.Var() as time, ir.Const(int() | float() as age)), ir.Now()) | (
            ir.Const(int() | float() as age),
            ir.Binary("-", ir.Now(), ir.Var() as time),
        ):
            # The extra second is more than any rounding error.
            yield time, [test("<=", time, ir.Binary("-", ir.Now(), ir.Const(age - 1)))]


def unfolded(service: Written, views: Views, rule: ir.Rule, value: ir.Var) -> ir.Rule:
    """Return a rule with the body of a plain view in place of the atom that binds a variable.

    A row of the view may have several matches, so a rule that counts its matches stays as it is.
    """
    if aggregates_of(rule) - {"min", "max"} or (service.write_of(rule) or ("", ""))[1] == "add":
        return rule
    for place, literal in enumerate(rule.body):
        if is_positive(literal) and value in literal.args and _is_plain(service, views, literal):
            (view,) = views.rules(literal.collection)
            names = {
                old: new
                for old, new in zip(view.args, literal.args, strict=True)
                if new != ir.Wild()
            }

            def renamed(expr: ir.Expr, names: dict[ir.HeadArg, ir.Expr] = names) -> ir.Expr | None:
                return (
                    names.get(expr, ir.Var(f"{expr.name}__inner"))
                    if isinstance(expr, ir.Var)
                    else None
                )

            body = (transform.literal(one, renamed) for one in view.body)
            return replace(rule, body=(*rule.body[:place], *body, *rule.body[place + 1 :]))
    return rule


def _is_plain(service: Written, views: Views, literal: ir.Atom) -> bool:
    """Return whether an atom with only variables reads a view that only selects and joins."""
    name = literal.collection
    if not views.is_view(name) or len(views.rules(name)) != 1 or views.cycle(name):
        return False
    (rule,) = views.rules(name)
    return (
        all(isinstance(arg, (ir.Var, ir.Wild)) for arg in literal.args)
        and all(isinstance(arg, ir.Var) for arg in rule.args)
        and len({*rule.args}) == len(views.selectable(name)) == len(rule.args)
        and views.is_safe(name)
        and not service.merges(name)
        and all(one.collection != name for one in service.program.facts)
    )
