"""Fixes that tell `check` what the user knows about the data: unique ids, or numbers from 0 on.

Such a fix keeps the program's meaning only if the statement is true, so its text begins or ends
with an "if".
"""

from collections.abc import Iterable, Iterator
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.check_result import Edit, Fix, assumption_text
from bloomish.analysis.dependency_graph_queries import AnalysisGraph, RuleNode
from bloomish.analysis.fixes.declaration_edits import with_key
from bloomish.ir.text import type_text
from bloomish.ir.walk import mentions, variables_of

ONLY_A_PROMISE = "this only tells `check` so: if such rows do come, the race stays"


def key_declaration_fixes(system: AnalysisGraph, rule_node: RuleNode) -> Iterator[Fix]:
    """Yield fixes for a rule that treats a part of a row as if it were the whole row.

    Such a rule negates some columns of a row, stores one row for them, or looks a row up by them.
    If these columns are the key, only one row has these values, so the rule misses nothing.
    """
    places = dict.fromkeys(
        place
        for named in _implied_key_variables(system, rule_node)
        for body_atom in rule_node.positives
        for place in _key_declaration_sites(
            system, body_atom.node, _argument_indices(body_atom.atom.args, named)
        )
    )
    for id, keys in places:
        address = {0} if system.nodes[id].kind == "channel" else set[int]()
        if keys | address == set(range(len(keys | address))) and not system.nodes[id].keys:
            yield _key_fix(system, id, len(keys | address))
    for id, keys in places:
        node = system.nodes[id]
        if id in system.external_collections or (
            node.keys and not (node.lattices or _has_update_rule(system, id))
        ):
            yield _dependency_assumption_fix(system, rule_node.role, id, keys)
    head = system.nodes[rule_node.head]
    is_computed = any(_is_computed(system, head.id, place) for place in head.plain_value_columns)
    if is_computed and not _has_update_rule(system, head.id):
        yield _dependency_assumption_fix(system, rule_node.role, head.id, frozenset(head.keys))


def _has_update_rule(system: AnalysisGraph, id: str) -> bool:
    """Return whether a rule replaces a row that it reads.  A key then has several rows in turn."""
    replacing = (rule_node for rule_node in system.producers[id] if rule_node.op == "<+-")
    return any(body_atom.node == id for rule_node in replacing for body_atom in rule_node.positives)


def fixed_value_fixes(system: AnalysisGraph, rule_node: RuleNode) -> Iterator[Fix]:
    """Yield fixes for a rule that tests a lattice value as if the value never grew.

    Each fix assumes that all messages with the same key carry the same value.
    """
    tests = (part for part in rule_node.body if not isinstance(part, ir.Atom))
    tested = frozenset[str]().union(*map(variables_of, tests))
    for body_atom in rule_node.positives:
        for place in system.nodes[body_atom.node].lattices:
            if not variables_of(body_atom.atom.args[place]) & tested:
                continue
            id, number = _source_column(system, body_atom.node, place)
            node = system.nodes[id]
            if node.kind in ("input", "channel") and number in node.lattices:
                first = 1 if node.kind == "channel" else 0
                keys = frozenset(range(first, len(node.columns))) - frozenset(node.lattices)
                yield _dependency_assumption_fix(system, rule_node.role, id, keys)


def _source_column(system: AnalysisGraph, id: str, place: int) -> tuple[str, int]:
    """Follow a column's values back to the column that they are copied from, and return it.

    The search stops at an input or a channel.
    """
    passed: set[str] = set()
    while system.nodes[id].kind not in ("input", "channel"):
        passed.add(id)
        sources = [
            (body_atom.node, body_atom.atom.args.index(rule_node.rule.args[place]))
            for rule_node in system.producers[id]
            for body_atom in rule_node.positives
            if isinstance(rule_node.rule.args[place], ir.Var)
            and rule_node.rule.args[place] in body_atom.atom.args
            and body_atom.node not in passed
        ]
        if not sources:
            break
        id, place = sources[0]
    return id, place


def _is_computed(system: AnalysisGraph, id: str, place: int) -> bool:
    """Return whether a rule computes the values of a column from others, such as with a function.

    Such a rule does not show which columns determine the values.
    """
    id, place = _source_column(system, id, place)
    args = [rule_node.rule.args[place] for rule_node in system.producers[id]]
    moving = (ir.Aggregate, ir.Now, ir.Random, ir.TickNumber)
    messages = system.nodes[id].kind in ("input", "channel")
    return bool(args) and not messages and not any(mentions(arg, *moving) for arg in args)


def _implied_key_variables(system: AnalysisGraph, rule_node: RuleNode) -> Iterator[frozenset[str]]:
    """Yield each set of variables that a rule uses as if they identified a whole row."""
    # If rules replace rows, a key is meant to have several rows, one after the other.
    replaced = any(other.op in ("<-", "<+-") for other in system.producers[rule_node.head])
    guards = [
        body_atom
        for body_atom in rule_node.negatives
        if not (replaced and body_atom.node == rule_node.head)
    ]
    yield _variable_names(arg for body_atom in guards for arg in body_atom.atom.args)
    if not replaced:
        yield _variable_names(rule_node.rule.args[key] for key in system.nodes[rule_node.head].keys)
    if len(rule_node.positives) > 1:
        yield from (_variable_names(body_atom.atom.args) for body_atom in rule_node.positives)
    steps = (
        reader for reader in system.readers[rule_node.head] if reader.op == "<+-" != rule_node.op
    )
    for step in steps:
        for body_atom in step.positives:
            if body_atom.node != rule_node.head:
                continue
            # A lookup, such as that of a cursor.
            looked_up = zip(rule_node.rule.args, body_atom.atom.args, strict=True)
            yield _variable_names(own for own, arg in looked_up if not isinstance(arg, ir.Wild))


def _variable_names(args: Iterable[ir.HeadArg]) -> frozenset[str]:
    return frozenset(arg.name for arg in args if isinstance(arg, ir.Var))


def _argument_indices(args: Iterable[ir.HeadArg], names: frozenset[str]) -> set[int]:
    """Return the indices of the arguments in `args` that are among the variables `names`."""
    return {
        position
        for position, arg in enumerate(args)
        if isinstance(arg, ir.Var) and arg.name in names
    }


def _key_declaration_sites(
    system: AnalysisGraph, id: str, keys: set[int], copies: frozenset[str] = frozenset()
) -> Iterator[tuple[str, frozenset[int]]]:
    """Yield `(collection, column indices)` for each collection where the key could be declared.

    The collection where the rows originate comes first, because its user knows whether they are
    unique.  The collections in `copies` get their rows from this one, so they are not its sources.
    """
    node = system.nodes[id]
    if node.kind in ("table", "scratch", "channel") and len(system.producers[id]) == 1:
        (rule_node,) = system.producers[id]
        named = _variable_names(rule_node.rule.args[key] for key in keys)
        copies |= {id}
        for body_atom in rule_node.positives:
            arrives = system.nodes[body_atom.node].kind in ("input", "channel")
            if body_atom.node not in copies and (arrives or node.kind == "channel"):
                found = _key_declaration_sites(
                    system, body_atom.node, _argument_indices(body_atom.atom.args, named), copies
                )
                yield from (
                    declaration
                    for declaration in found
                    if arrives or declaration[0] in system.external_collections
                )
    first = 1 if node.kind == "channel" else 0
    keys = {key for key in keys if key >= first}
    if 0 < len(keys) < len(node.columns) - first and node.kind in ("table", "input", "channel"):
        yield id, frozenset(keys)


def _key_fix(system: AnalysisGraph, id: str, count: int) -> Fix:
    node = system.nodes[id]
    columns = node.columns[1 if node.kind == "channel" else 0 : count]
    declared = ", ".join(f"{column.name}=Key({type_text(column.type)})" for column in columns)
    names = " and ".join(column.name for column in columns)
    return Fix(
        "rewrite",
        f"declare `{declared}` in {node.collection.name}, if no two different rows have the same "
        f"{names}; {ONLY_A_PROMISE}",
        edits=tuple(with_key(system, id, frozenset(range(count)))),
        promises=True,
    )


def _dependency_assumption_fix(
    system: AnalysisGraph, role: str, id: str, keys: frozenset[int]
) -> Fix:
    """Return the fix that states a key with `assume("fd", ...)`.

    That is needed if the key's columns do not come first, or if the key must hold across nodes.
    """
    node = system.nodes[id]
    first = 1 if node.kind == "channel" else 0
    names = [column.name for column in node.columns]
    key = tuple(names[place] for place in sorted(keys))
    value = tuple(name for name in names[first:] if name not in key)
    assumption = ir.Assume("fd", node.collection.name, key, value)
    return Fix(
        "rewrite",
        f"write `{assumption_text(assumption)}`, if no two different rows have the same "
        f"{' and '.join(key)}, at any node; {ONLY_A_PROMISE}",
        edits=(Edit(node.role or role, assumption),),
        promises=True,
    )


def non_negative_fixes(system: AnalysisGraph, rule_node: RuleNode) -> Iterator[Fix]:
    """Yield fixes for a rule that compares a sum, which only grows if no summand is negative."""
    for body_atom in rule_node.positives:
        for source in system.producers[body_atom.node]:
            for _, aggregate in source.aggregates:
                if not aggregate.kind.is_sum or not isinstance(aggregate.value, ir.Var):
                    continue
                test = ir.Condition(ir.Binary(">=", aggregate.value, ir.Const(0)))
                name = aggregate.value.name
                yield Fix(
                    "rewrite",
                    f"add `& ({name} >= 0)` to the rule of {body_atom.atom.collection}, "
                    f"if {name} is never negative: "
                    "the sum then only grows, but a negative row is lost",
                    edits=(
                        Edit(source.role, replace(source.rule, body=(*source.rule.body, test))),
                    ),
                    promises=True,
                )
