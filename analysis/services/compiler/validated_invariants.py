"""Connects the invariants of a service to `programs/serving/core/validation.py`.

An invariant stays validated through restarts, backups, and upgrades that leave its rules and
columns alone.  It is not validated if it was added or changed while its tables had rows, or if
the store has no record of its validation.  Nor is it if it calls a user's function, or can have
rows that come only from facts.  A service with partitions or a user's lattice has no validated
invariants.
"""

from collections.abc import Iterator, Set
from dataclasses import replace
from hashlib import blake2b

from bloomish import ir
from bloomish.analysis.services.compiler.program_builder import (
    WILD,
    ProgramBuilder,
    make_atom,
    negated_atom,
    protocol_collection_name,
)
from bloomish.analysis.services.key_determinism import has_one_match_per_key, has_one_row_per_key
from bloomish.ir.json import to_json
from bloomish.ir.service_structure import VALIDATED, Written
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import atoms_of, mentions, variables_of


def invariants_to_validate(service: Written) -> list[str]:
    """Return the invariants whose refusals get cheaper by validation."""
    return [name for name in service.invariants if _gains_by_validation(service, name)]


def _gains_by_validation(service: Written, invariant: str) -> bool:
    rules = [*service.transitive_view_rules([invariant])]
    # No digest covers the code of a function or a lattice, and a group has only some of the rows.
    if service.program.lattices or any(mentions(rule, ir.Call) for rule in rules):
        return False
    return (
        service.service.partition is None
        and _has_many_derivations(service, invariant)
        and bool(_witness_tables(service, invariant))
    )


def _has_many_derivations(service: Written, invariant: str) -> bool:
    """Return whether a search for one row of an invariant may read many rows or groups."""
    rules = [
        rule
        for rule in service.transitive_view_rules([invariant])
        if not (rule.head == invariant and _is_index_lookup(service, rule))
        if not mentions(rule, ir.Aggregate)
    ]
    keyed = (_with_group_as_key(service, collection) for collection in service.program.collections)
    grouped = Written(replace(service.program, collections=tuple(keyed)))
    return not all(has_one_match_per_key(grouped, rule, len(rule.args)) for rule in rules)


def _is_index_lookup(service: Written, rule: ir.Rule) -> bool:
    """Return whether the head's values select all matches, as in a `unique` or a `reference`."""
    given = {arg.name for arg in rule.args if isinstance(arg, ir.Var)}
    atoms = [*atoms_of(rule)]
    others = [name for atom in atoms for arg in atom.args for name in variables_of(arg) - given]
    keys = {arg for atom in atoms for arg in atom.args[: service.key_size(atom.collection)]}
    is_self_join = len(atoms) == 2 and atoms[0].collection == atoms[1].collection

    def needs_no_scan(literal: ir.Literal) -> bool:
        match literal:
            case ir.Atom(collection):
                return collection not in service.views
            case ir.Condition(ir.Binary("!=", ir.Var() as left, ir.Var() as right)):
                return is_self_join and {left, right} <= keys
            case ir.Condition(ir.Binary("==", value, ir.Method("casefold"))):  # `ignore_case=True`
                return is_self_join and variables_of(value) <= given
        return variables_of(literal) <= given

    joins_only_on_head = len({*others}) == len(others)
    return joins_only_on_head and all(map(needs_no_scan, rule.body))


def _with_group_as_key(service: Written, view: ir.Collection) -> ir.Collection:
    """Return a view whose last column is a total with its other columns as the key."""
    match service.views.get(view.name), view.columns:
        case [rule], [*group, last] if has_one_row_per_key(service, rule, len(group)):
            return replace(view, columns=(*(replace(column, key=True) for column in group), last))
    return view


def _witness_tables(service: Written, invariant: str) -> list[str]:
    """Return few tables such that the invariant has no rows while they are empty, or none."""
    tables = service.base_tables(invariant) - {facts.collection for facts in service.program.facts}
    if _may_have_rows(service, invariant, tables):
        return []
    for table in service.tables:  # an upgrade tends to add the tables that are declared last
        if table in tables and not _may_have_rows(service, invariant, tables - {table}):
            tables.remove(table)
    return sorted(tables)


def _may_have_rows(service: Written, view: str, empty_tables: Set[str]) -> bool:
    rules = [*service.transitive_view_rules([view])]
    empty = {*empty_tables, *(rule.head for rule in rules)}
    empty -= {facts.collection for facts in service.program.facts}
    for rule in rules * len(rules):
        if empty.isdisjoint(atom.collection for atom in filter(is_positive, rule.body)):
            empty.discard(rule.head)
    return view not in empty


def add_validation_rules(out: ProgramBuilder, service: Written) -> None:
    """Add the rules that notice when the tables of an invariant are empty."""
    for name in invariants_to_validate(service):
        row = name, _digest(service, name)
        out.state("invariant_digest", row)
        head, unvalidated = (
            make_atom(protocol_collection_name(f"{kind}_digest"), *map(ir.Const, row))
            for kind in ("vacuous", "unvalidated")
        )
        empty = (
            negated_atom(make_atom(table, *(WILD for _ in service.collections[table].columns)))
            for table in _witness_tables(service, name)
        )
        out.add_rule(head, unvalidated, *empty)


def unvalidated_guard(out: ProgramBuilder, invariant: str) -> list[ir.Literal]:
    """Return literals that hold unless an invariant is validated, after `add_validation_rules`."""
    return [
        negated_atom(make_atom(VALIDATED, *map(ir.Const, row)))
        for facts in out.facts
        if facts.collection == protocol_collection_name("invariant_digest")
        for row in facts.rows
        if row[0] == invariant
    ]


def _digest(service: Written, invariant: str) -> str:
    """Return a hash of all that decides the rows of an invariant, apart from the stored rows."""
    rules = service.transitive_view_rules([invariant])
    texts = sorted("\n".join(_definition(service, rule)) for rule in rules)
    return blake2b(repr(texts).encode(), digest_size=8).hexdigest()


def _definition(service: Written, rule: ir.Rule) -> Iterator[str]:
    """Yield the parts of a rule.  A column that it ignores is no part, unless it is in a key."""
    yield rule.head + to_json((rule.args, service.collections[rule.head].columns), spans=False)
    for literal in rule.body:
        if not isinstance(literal, ir.Atom):
            yield to_json(literal, spans=False)
            continue
        read = service.collections[literal.collection]
        yield repr((read.name, read.was, read.kind, literal.negated))
        for place, (column, arg) in enumerate(zip(read.columns, literal.args, strict=True)):
            if arg != WILD or place < service.key_size(read.name):
                yield to_json((column, arg), spans=False)
        for facts in service.program.facts:
            if facts.collection == read.name:
                yield to_json(facts, spans=False)
