"""Recursion over lattices must be monotone.

Recursive rules run on lattice values that are not final.  That is correct if each rule uses them
monotonically: a greater value never takes back what a smaller one derived ("Logic and Lattices",
Conway et al., SoCC 2012, section 3.2).  Otherwise the result would depend on the order of
evaluation, as it does with unstratified negation.

Released programs may pass a Min that still falls to a method, as in `a.lt(b)`.  They may also match
a growing value with a constant, as in `seen(x, False)`.  They must keep loading, so such a rule is
*tolerated*: `check` warns of it, and proves nothing about its rows.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from bloomish import ir
from bloomish.checks.monotonicity import MonotonicityChecker, Uncertainty, lattice_positions
from bloomish.checks.rule_types import RuleChecker
from bloomish.checks.stratification import compute_strata
from bloomish.ir.declaration_lookup import Schema
from bloomish.ir.diagnostics import Diagnostic, is_ignored
from bloomish.ir.errors import ProgramError
from bloomish.ir.text import expr_text, type_text
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import variables_of


def check_monotone_recursion(
    schema: Schema, typing: RuleChecker, groups: Iterable[Iterable[str]]
) -> None:
    """Raise ProgramError for a recursive rule that is not monotone in a lattice value.

    `groups` are the strata of the program.
    """
    for rule, wrong, growing in _non_monotone_rules(schema, typing, groups):
        if _first_non_monotone_use(typing, rule, growing, misreads_min=True):
            raise _non_monotone_error(schema, rule, wrong, growing)


def tolerated_non_monotone_rules(program: ir.Program) -> dict[str, str]:
    """Return the recursive rules that load although they are not monotone, each with its reason."""
    columns = (column for collection in program.collections for column in collection.columns)
    if not any(isinstance(column.type, ir.Lattice) for column in columns):
        return {}
    typing = RuleChecker(program)
    return {
        rule.name: f"{wrong} may change its answer while `{min(growing)}` still grows"
        for rule, wrong, growing in _non_monotone_rules(
            typing.schema, typing, compute_strata(typing.schema)
        )
    }


def non_monotone_warnings(program: ir.Program) -> Iterator[str]:
    """Yield a warning for each recursive rule that is not monotone."""
    found = tolerated_non_monotone_rules(program)
    for rule in program.rules:
        if rule.name not in found:
            continue
        if not is_ignored("evaluation-order", rule.span):
            yield Diagnostic(
                "evaluation-order",
                rule.span,
                f"{found[rule.name]}, so the rows of {rule.head} may depend on the order of "
                "evaluation",
                "compare the value with a threshold, such as `v <= 0` for a Min; let a `Min` keep "
                "the lesser value without a test; or derive at the next tick with `<+`",
            )


def _non_monotone_rules(
    schema: Schema, typing: RuleChecker, groups: Iterable[Iterable[str]]
) -> Iterator[tuple[ir.Rule, str, frozenset[str]]]:
    """Yield `(rule, use, collections)` for each recursive rule that is not monotone.

    `use` describes the offending use of a value.  `collections` are the lattice collections that
    still grow while the rule reads them.
    """
    lattices = frozenset(
        collection.name
        for collection in schema.program.collections
        if any(isinstance(column.type, ir.Lattice) for column in collection.columns)
    )
    if not lattices:
        return
    component = {name: lattices.intersection(group) for group in groups for name in group}
    for rule in schema.program.rules:
        if rule.op == "<=" and (growing := component[rule.head] & _positive_reads(rule)):
            wrong = _first_non_monotone_use(typing, rule, growing)
            if wrong := wrong or _first_matched_constant(schema, rule, growing):
                yield rule, wrong, growing


def _first_non_monotone_use(
    typing: RuleChecker, rule: ir.Rule, growing: frozenset[str], misreads_min: bool = False
) -> str:
    """Return the first use of a growing value that is not monotone, or ""."""
    positions = lattice_positions(typing.schema, rule, growing)
    head = typing.schema.collections[rule.head].columns
    found = MonotonicityChecker(typing, rule, positions, head, misreads_min)
    return next(
        (objection.what for objection in found.objections if objection.doubt is Uncertainty.FALLS),
        "",
    )


def _first_matched_constant(schema: Schema, rule: ir.Rule, growing: frozenset[str]) -> str:
    """Return the first match with a constant that a growing value may leave behind, or ""."""
    for (index, place), lattice in lattice_positions(schema, rule, growing).items():
        atom = rule.body[index]
        assert isinstance(atom, ir.Atom)
        arg = atom.args[place]
        is_top = lattice.name == "Bool" and arg == ir.Const(True)
        if not (is_top or isinstance(arg, ir.Wild)) and not variables_of(arg):
            column = schema.collections[atom.collection].columns[place]
            return f"`{expr_text(arg)}` in the column `{column.name}` of `{atom.collection}`"
    return ""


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
