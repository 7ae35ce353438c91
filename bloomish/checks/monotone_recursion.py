"""Recursion over lattices must be monotone.

Recursive rules run on lattice values that are not final.  That is correct if each rule uses them
monotonically: a greater value never takes back what a smaller one derived ("Logic and Lattices",
Conway et al., SoCC 2012, section 3.2).  Otherwise the result would depend on the order of
evaluation, as it does with unstratified negation.

Released programs may pass a Min that still falls to a method, as in `a.lt(b)`.  They may also match
a growing value with a constant, as in `seen(x, False)`.  They must keep loading, so such a rule is
*tolerated*: `check` warns of it, and proves nothing about its rows.
"""

from collections.abc import Iterable, Iterator, Mapping
from operator import attrgetter

from bloomish import ir
from bloomish.checks.monotonicity import (
    MonotonicityChecker,
    NonMonotoneUse,
    Uncertainty,
    lattice_positions,
)
from bloomish.checks.rule_types import RuleChecker
from bloomish.checks.stratification import compute_strata
from bloomish.ir.declaration_lookup import Schema
from bloomish.ir.diagnostics import Diagnostic, is_ignored
from bloomish.ir.errors import ProgramError
from bloomish.ir.text import type_text
from bloomish.ir.variable_binding import is_positive

CURES = {
    Uncertainty.OUTGROWN: "compare the value with a threshold, such as `v <= 0` for a Min",
    Uncertainty.FALLS: "remove the test, since a `Min` keeps the lesser value by itself",
}
"""The uses that make a recursion depend on the order of evaluation, and the help for each."""


def check_monotone_recursion(
    schema: Schema, typing: RuleChecker, groups: Iterable[Iterable[str]]
) -> None:
    """Raise ProgramError for a recursive rule that is not monotone in a lattice value.

    `groups` are the strata of the program.
    """
    for rule, use, growing in _non_monotone_uses(schema, typing, groups, misreads_min=True):
        if use.doubt is Uncertainty.FALLS:
            raise _non_monotone_error(schema, rule, use.what, growing)


def tolerated_non_monotone_rules(program: ir.Program) -> dict[str, str]:
    """Return the recursive rules that load although they are not monotone, each with its reason."""
    return {rule.name: why for rule, _, why in _tolerated_uses(program)}


def non_monotone_warnings(program: ir.Program) -> Iterator[str]:
    """Yield a warning for each recursive rule that is not monotone."""
    for rule, use, why in _tolerated_uses(program):
        if not is_ignored("evaluation-order", rule.span):
            text = f"{why}, so the rows of {rule.head} may depend on the order of evaluation"
            yield Diagnostic("evaluation-order", rule.span, text, CURES[use.doubt])


def _tolerated_uses(program: ir.Program) -> Iterator[tuple[ir.Rule, NonMonotoneUse, str]]:
    if _lattice_collections(program):
        typing = RuleChecker(program)
        groups = compute_strata(typing.schema)
        for rule, use, growing in _non_monotone_uses(typing.schema, typing, groups):
            yield rule, use, f"{use.what} may change its answer while `{min(growing)}` still grows"


def _non_monotone_uses(
    schema: Schema, typing: RuleChecker, groups: Iterable[Iterable[str]], misreads_min: bool = False
) -> Iterator[tuple[ir.Rule, NonMonotoneUse, frozenset[str]]]:
    """Yield `(rule, use, collections)` for each recursive rule that is not monotone.

    `use` is the worst use of a value.  `collections` are the lattice collections that still grow
    while the rule reads them.
    """
    if not (lattices := _lattice_collections(schema.program)):
        return
    component = {name: lattices.intersection(group) for group in groups for name in group}
    for rule in schema.program.rules:
        if rule.op == "<=" and (growing := component[rule.head] & _positive_reads(rule)):
            positions = lattice_positions(schema, rule, growing)
            head = schema.collections[rule.head].columns
            found = MonotonicityChecker(typing, rule, positions, head, misreads_min)
            if uses := [use for use in found.objections if use.doubt in CURES]:
                yield rule, max(uses, key=attrgetter("doubt")), growing


def _lattice_collections(program: ir.Program) -> frozenset[str]:
    return frozenset(
        collection.name
        for collection in program.collections
        if any(isinstance(column.type, ir.Lattice) for column in collection.columns)
    )


def _positive_reads(rule: ir.Rule) -> frozenset[str]:
    return frozenset(literal.collection for literal in rule.body if is_positive(literal))


def _non_monotone_error(
    schema: Schema, rule: ir.Rule, wrong: str, growing: Mapping[str, object] | frozenset[str]
) -> ProgramError:
    name = min(growing)
    types = ", ".join(
        type_text(column.type)
        for column in schema.collections[name].columns
        if isinstance(column.type, ir.Lattice)
    )
    return ProgramError(
        rule.span,
        f"{wrong} may change its answer while `{name}` ({types}) still grows, and `{rule.head}` "
        "is part of that recursion",
        "ask only what stays true: a threshold (`v > n` for a Max, `v < n` for a Min), a morphism, "
        "or the value itself in a column of its lattice; or derive at the next tick with `<+`",
        code="LAT05",
    )
