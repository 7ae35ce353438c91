"""Rewrites the rules of a query into equivalent rules that more indexes can serve."""

from collections.abc import Callable, Iterator
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.services.compiler.index_selection import argument_variables, with_view_body
from bloomish.analysis.services.compiler.multi_column_sort import VALUES
from bloomish.analysis.services.compiler.program_builder import INT, WILD, make_atom
from bloomish.analysis.services.compiler.view_materialization import (
    ViewProperties,
    ordered_comparisons,
)
from bloomish.analysis.services.key_determinism import has_one_match_per_key
from bloomish.ir.service_structure import ANSWER, REFUSE, Written, part_name
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import LEAVES, aggregate_kinds, atoms_of

Parts = Iterator[ir.Rule | ir.Collection]
"""The new rules of an operation, and the collections that they need."""


def rewrite_operations(
    service: Written, rewrite: Callable[[Written, ViewProperties, ir.Operation], Parts]
) -> Written:
    """Return a service in which each operation has the parts that `rewrite` yields for it.

    A rule whose head begins with `VALUES` becomes a view.
    """
    views = ViewProperties(service)
    rules = [rule for view_rules in service.views.values() for rule in view_rules]
    collections = [*service.program.collections]
    operations = []
    for operation in service.operations.values():
        parts = [*rewrite(service, views, operation)]
        collections += (part for part in parts if isinstance(part, ir.Collection))
        made = [part for part in parts if isinstance(part, ir.Rule)]
        rules += made
        own = (rule.name for rule in made if not rule.head.startswith(VALUES))
        operations.append(replace(operation, rules=tuple(own)))
    return service.with_parts(collections, rules, operations)


def with_rewritten_query(service: Written, views: ViewProperties, query: ir.Operation) -> Parts:
    """Yield rules with the same answers.  Only a query without an aggregate changes."""
    written = service.operation_rules(query.name)
    stays = query.kind != "query" or any(map(aggregate_kinds, written))
    for rule in written:
        if stays or rule.head == part_name(query.name, REFUSE):
            yield rule
        elif _lists_distinct_values(service, views, query, rule):
            yield from _through_counts(service, rule)
        else:
            yield _with_semijoin(service, views, query, rule)


def _lists_distinct_values(
    service: Written, views: ViewProperties, query: ir.Operation, rule: ir.Rule
) -> bool:
    """Return whether a rule answers with one column of a table, which many rows may share."""
    if query.first or rule.head != part_name(query.name, ANSWER):
        return False
    calls = [atom for atom in atoms_of(rule) if atom.collection == query.name]
    match rule.args, [literal for literal in rule.body if literal not in calls]:
        case [ir.Var() as value], [ir.Atom(table, negated=False)] if table in service.tables:
            return (
                value.name not in argument_variables(query.name, rule)
                and views.can_push_down(rule, 0)
                and not (views.can_fail(rule) or service.has_lattice_columns(table))
                and not has_one_match_per_key(service, rule, 1)
            )
    return False


def _through_counts(service: Written, rule: ir.Rule) -> tuple[ir.Collection, ir.Rule, ir.Rule]:
    """Return a scratch that counts the rows of each value, its rule, and the new `answer` rule.

    The engine keeps such counts once that pays, and then reads one row for each value.
    """
    name = f"{rule.name}.counts"
    (column,) = service.collections[rule.head].columns
    scratch = ir.Collection(name, "scratch", (ir.Column("value", column.type), ir.Column("n", INT)))
    counting = replace(rule, name=name, head=name, args=(*rule.args, ir.Aggregate("count")))
    value = ir.Var("value")
    return scratch, counting, replace(rule, args=(value,), body=(make_atom(name, value, WILD),))


def _with_semijoin(
    service: Written, views: ViewProperties, query: ir.Operation, rule: ir.Rule
) -> ir.Rule:
    """Join the rule of a scratch with the table that its only reader tests against that scratch.

        heard(sensor) <= silent(since) & readings(sensor, at) & (at >= since)
        silent.answer(sensor) <= silent(_) & sensors(sensor, _) & notin(heard(sensor))

    With `sensors` in the first rule, too, the engine can seek one reading for each sensor.
    """
    readers = [
        (reader, atom)
        for reader in service.operation_rules(query.name)
        for atom in atoms_of(reader)
        if atom.collection == rule.head
    ]
    if not views.only_copies(rule) or len(readers) != 1 or not any(ordered_comparisons(rule)):
        return rule
    ((reader, tested),) = readers
    atoms = [atom for atom in filter(is_positive, reader.body) if atom is not tested]
    tables = [atom for atom in atoms if atom.collection != query.name]
    demand = replace(rule, args=tested.args, body=tuple(atoms))
    if (
        not tested.negated
        or len(tables) != 1
        or tables[0].collection not in service.tables
        or not all(isinstance(arg, (*LEAVES, ir.Wild)) for atom in atoms for arg in atom.args)
        or not views.only_copies(demand)
    ):
        return rule
    head = ir.Atom(rule.head, tuple(arg for arg in rule.args if isinstance(arg, ir.Var)))
    return with_view_body(replace(rule, body=(*rule.body, head)), len(rule.body), demand, "reader")
