"""Fixes that make a rule monotone.

The new rule merges all rows, tests a condition that stays true, or stores its deletions.
"""

from collections.abc import Iterator
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.check_result import Edit, Fix
from bloomish.analysis.dependency_graph_queries import AnalysisGraph, RuleNode
from bloomish.ir.text import TextWriter
from bloomish.ir.walk import variables_of


def lattice_merge_fixes(system: AnalysisGraph, rule_node: RuleNode) -> Iterator[Fix]:
    """Yield the fix that lets a rule merge all its rows into lattice columns, with `<=`.

    It applies if the rule uses `<+` or `<+-`, or if it negates its own head.
    """
    node = system.nodes[rule_node.head]
    reads_own = any(body_atom.node == rule_node.head for body_atom in rule_node.positives)
    if not node.persisted or not node.lattices or node.plain_value_columns or reads_own:
        return
    own = [body_atom for body_atom in rule_node.negatives if body_atom.node == rule_node.head]
    if rule_node.op not in ("<+", "<+-") and not own:
        return
    body = tuple(
        part
        for index, part in enumerate(rule_node.body)
        if index not in {body_atom.index for body_atom in own}
    )
    names = " and ".join(node.columns[number].name for number in node.lattices)
    without = "".join(
        f", without `{TextWriter().format_literal(body_atom.atom)}`" for body_atom in own
    )
    yield Fix(
        "rewrite",
        f"merge with `<=`{without}: {names} of {node.collection.name} then merges all rows, in "
        "any order",
        edits=(Edit(rule_node.role, replace(rule_node.rule, op="<=", body=body)),),
    )


def threshold_test_fixes(rule_node: RuleNode) -> Iterator[Fix]:
    """Yield fixes that replace `==` by a comparison that stays true while a value grows."""
    for index, part in enumerate(rule_node.body):
        if not (isinstance(part, ir.Condition) and isinstance(part.test, ir.Binary)):
            continue
        if part.test.op != "==":
            continue
        larger = replace(part.test, op=">="), "more"
        smaller = replace(part.test, op="<="), "less"
        for test, also in (larger, smaller):
            body = (*rule_node.body[:index], ir.Condition(test), *rule_node.body[index + 1 :])
            yield Fix(
                "rewrite",
                f"write `{TextWriter().expr(test)}` instead of `==`, if {also} is fine, too: once "
                "this is true, it stays true",
                edits=(Edit(rule_node.role, replace(rule_node.rule, body=body)),),
            )


def tombstone_fixes(system: AnalysisGraph, rule_node: RuleNode) -> Iterator[Fix]:
    """Yield the fix that stores each deletion, so that a deletion may arrive before its row."""
    table = system.nodes[rule_node.head].collection
    own = ir.Atom(table.name, tuple(arg for arg in rule_node.rule.args if isinstance(arg, ir.Var)))
    if (
        rule_node.op != "<-"
        or len(own.args) < len(table.columns)
        or deletion_enables_insert(system, rule_node.head)
    ):
        return
    reasons = tuple(part for part in rule_node.body if part != own)
    known = frozenset[str]().union(*(variables_of(part) for part in reasons))
    places = [place for place, arg in enumerate(own.args) if variables_of(arg) <= known]
    columns = tuple(replace(table.columns[place], key=False) for place in places)
    gone = replace(table, name=f"{table.name}_gone", columns=columns, doc="")
    taken = any(
        collection.name == gone.name for collection in system.program(rule_node.role).collections
    )
    if taken or not places or any(isinstance(column.type, ir.Lattice) for column in columns):
        return
    atom = ir.Atom(gone.name, tuple(own.args[place] for place in places))
    keep = ir.Rule(f"{gone.name}_1", gone.name, atom.args, "<=", reasons)
    delete = replace(rule_node.rule, body=(own, atom))
    yield Fix(
        "rewrite",
        f"keep deletions in a table, `{TextWriter().rule(keep)}`, and write "
        f"`{TextWriter().rule(delete)}`; give each row a fresh id if a deleted row may come back",
        edits=tuple(Edit(rule_node.role, part) for part in (gone, keep, delete)),
    )


def deletion_enables_insert(system: AnalysisGraph, id: str) -> bool:
    """Return whether a deletion from the collection `id` lets a rule add a row, as with a lock."""
    units = system.producers[id]
    guards = {
        guard.node for rule_node in units if rule_node.op != "<-" for guard in rule_node.negatives
    }
    views = {
        body_atom.node
        for guard in guards
        for rule_node in system.producers[guard]
        for body_atom in rule_node.uses
    }
    return any(rule_node.op == "<-" for rule_node in units) and id in guards | views
