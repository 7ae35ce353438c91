"""Lets a join on a normalised text, such as `name == email.lower()`, find its rows from both sides.

No index finds the rows whose `email.lower()` has a given value.  So the stored texts get a view
that pairs each with its result, and the rule joins that view in place of the equation.  These
methods never fail, so it changes nothing that they run for all stored texts.
"""

from __future__ import annotations

from collections.abc import Container, Iterator
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.library import in_library
from bloomish.ir.binding import is_positive
from bloomish.ir.walk import atoms_of, mentions
from bloomish.runtime.evaluate.plan.callbacks import CallbackTable
from bloomish.runtime.evaluate.plan.chains import PART_OF
from bloomish.runtime.evaluate.plan.data import RelationPlan, RelationRule

_STR = ir.Plain("str")
_NORMALISING = ("lower", "upper", "casefold", "strip")


def with_spellings(
    rule: RelationRule,
    stratum: Container[int],
    relations: list[RelationPlan],
    callbacks: CallbackTable,
) -> list[RelationRule]:
    """Return the rules that replace a rule.  Add the views of its texts to `relations`."""
    body, views = [*rule.body], []
    for place, (literal, _) in enumerate(rule.body):
        found = []
        for side, other in _sides(rule, literal, relations):
            text = _text_of(side)
            if (source := _column(rule, text, stratum, relations, callbacks)) is not None:
                name, view = PART_OF + rule.name, len(relations)
                relations.append(RelationPlan(name, 2, 1, "view", [("any",)] * 2))
                callbacks.untyped.add(view)
                args = (text, side)
                views.append(RelationRule(name, view, args, (source,), rule.types, False, raw=True))
                found.append((ir.Atom(name, (text, other)), view))
        if len(found) == 2:  # both sides have a view, so a new variable joins the two
            both = ir.Var(f"$text {place}")
            found = [(replace(atom, args=(atom.args[0], both)), view) for atom, view in found]
        if found:
            body[place] = found.pop()
            body += found
    return [*views, replace(rule, body=tuple(body))] if views else [rule]


def _text_of(expr: ir.Expr) -> ir.Expr:
    """Return an expression without the normalising methods around it."""
    while isinstance(expr, ir.Method) and expr.name in _NORMALISING and not expr.args:
        expr = expr.receiver
    return expr


def _sides(
    rule: RelationRule, literal: ir.Literal, relations: list[RelationPlan]
) -> Iterator[tuple[ir.Expr, ir.Expr]]:
    """Yield each normalised side of an equation between texts, with the other side.

    A side counts only if a change or an event gives the other text, and not its own.
    """
    source, test = rule.source, literal.test if isinstance(literal, ir.Condition) else None
    if source is None or not isinstance(test, ir.Binary) or test.op != "==":
        return
    sides = [test.left, test.right]
    if (texts := [*map(_text_of, sides)]) == sides:
        return
    if not all(isinstance(one, ir.Var) and rule.types.get(one.name) == _STR for one in texts):
        return
    is_advised = any(one.order for one in atoms_of(source))
    if is_advised or in_library(source.span.file) or mentions(source, ir.Random):
        return
    starts = [
        atom.args
        for atom, read in rule.body
        if is_positive(atom) and (relations[read].ephemeral or not rule.each_tick)
    ]
    for own, other in ((0, 1), (1, 0)):
        is_sought = any(texts[other] in args and texts[own] not in args for args in starts)
        if is_sought and sides[own] != texts[own]:
            yield sides[own], sides[other]


def _column(
    rule: RelationRule,
    text: ir.Expr,
    stratum: Container[int],
    relations: list[RelationPlan],
    callbacks: CallbackTable,
) -> tuple[ir.Atom, int] | None:
    """Return an atom that reads only the stored column from which a text comes; or None."""
    atoms = [(one, read) for one, read in rule.body if is_positive(one) and text in one.args]
    if len(atoms) != 1:
        return None
    ((atom, read),) = atoms
    column = atom.args.index(text)
    if read in stratum or read in callbacks.untyped or relations[read].ephemeral:
        return None
    if callbacks.columns[atom.collection][column] != _STR:
        return None
    args = (text if place == column else ir.Wild() for place in range(len(atom.args)))
    return replace(atom, args=tuple(args)), read
