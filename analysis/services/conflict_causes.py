"""The rules and the invariants that make two operations conflict."""

from dataclasses import dataclass

from bloomish import ir
from bloomish.analysis.services.coordination_freedom_prover import PairQuestion
from bloomish.analysis.services.read_write_sets import Footprints
from bloomish.ir.service_structure import REFUSE, part_name
from bloomish.ir.walk import atoms_of, walk_expressions

SHOWN = 2
"""How many rules of each operation a cause names."""


@dataclass(frozen=True, slots=True)
class ConflictCause:
    """The rules and invariants behind a conflict of two operations.

    `unknown` names the parts of these that the logic cannot translate.
    """

    rules: tuple[ir.Rule, ...]
    invariants: tuple[str, ...]
    unknown: tuple[str, ...]


def find_conflict_cause(
    footprints: Footprints, question: PairQuestion, refusal: str | None
) -> ConflictCause:
    """Return the rules and invariants that cause the conflict in a question.

    `refusal` is the reason that a replay has shown.  It is "" if the replay has shown something
    else, and None without a replay.
    """
    condition, reader, writer = question.canonical_form()
    mine, theirs = footprints.of(reader), footprints.of(writer)
    changed = theirs.changes.keys() - {*mine.stale}
    writing = [
        change for table in mine.changes if table in changed for change in mine.changes[table]
    ]
    invariants = [
        name
        for name in mine.invariants
        if condition != "commuting" and footprints.tables([name]) & changed
        if refusal in (None, name)
    ]
    below = footprints.tables(invariants)
    checked = [
        change.rule for table in mine.changes if table in below for change in mine.changes[table]
    ]
    if condition == "commuting" or refusal in mine.changes:
        rules = [change.rule for change in writing if refusal in (None, "", change.table)]
    elif refusal in invariants:
        rules = checked
    else:
        rules = [
            rule
            for rule in footprints.operation_rules(reader)
            if _tables_read_by(footprints, rule) & changed
        ]
        rules += (change.rule for change in writing if footprints.depends_on_stored_row(change))
        rules = [rule for rule in rules if _may_explain_conflict(rule, reader, refusal)] or rules
        rules += checked
    read = [*invariants, *(atom.collection for rule in rules for atom in atoms_of(rule))]
    tables = footprints.tables(read) | {change.table for change in writing if change.rule in rules}
    writes = [
        change.rule
        for table in theirs.changes
        if table in tables
        for change in theirs.changes[table]
    ]
    shown = {rule.span: rule for rule in (*rules[:SHOWN], *writes[:SHOWN])}
    unknown = _uninterpreted_parts(
        footprints, [*rules, *writes, *footprints.written.transitive_view_rules(read)]
    )
    return ConflictCause(tuple(shown.values()), tuple(invariants), unknown)


def _may_explain_conflict(rule: ir.Rule, operation: str, refusal: str | None) -> bool:
    """Return whether a rule may have caused the conflict that a replay has shown.

    `refusal` is as in `find_conflict_cause`.
    """
    if rule.head != part_name(operation, REFUSE):
        return not refusal
    return refusal is None or ir.Const(refusal) in rule.args


def _tables_read_by(footprints: Footprints, rule: ir.Rule) -> frozenset[str]:
    return footprints.tables(atom.collection for atom in atoms_of(rule))


def _uninterpreted_parts(footprints: Footprints, rules: list[ir.Rule]) -> tuple[str, ...]:
    """Return the parts of some rules that a proof treats as unknown."""
    found = [f"the recursion of {rule.head}" for rule in rules if rule.head in footprints.recursive]
    for rule in rules:
        for node in walk_expressions(rule):
            match node:
                case ir.Call(name):
                    found.append(f"the function `{name}`")
                case ir.Aggregate(name) if not node.kind.picks:
                    found.append(f"the value of `{name}`")
    return tuple(dict.fromkeys(found))
