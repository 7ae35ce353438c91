"""The rules that check and apply the edits of an operator: see `programs/serving/core/edits.py`."""

from collections.abc import Iterable

from bloomish import ir
from bloomish.analysis.services.compiler.base_and_pending_state import (
    ChangeScratches,
    add_apply_rules,
)
from bloomish.analysis.services.compiler.invariant_deltas import new_violation_bodies
from bloomish.analysis.services.compiler.magic_sets import BodyRewriter
from bloomish.analysis.services.compiler.program_builder import (
    ANY,
    CALL,
    INT,
    STR,
    WILD,
    ProgramBuilder,
    Scratch,
    fresh_variables,
    make_atom,
    make_comparison,
    negated_atom,
    protocol_collection_name,
    tuple_fields,
    without_keys,
)
from bloomish.analysis.services.compiler.write_rules import LARGEST, exceeds_limit_test
from bloomish.checks.named_groups import NO_SUCH_GROUP, names_no_group
from bloomish.checks.partition_locality import UNSPLIT
from bloomish.ir.rollback_hidden_data import ANEW
from bloomish.ir.service_structure import Written
from bloomish.ir.walk import atoms_of
from bloomish.programs.serving.records import CHANGED, EDIT, OTHER_GROUP, STAYS

_LOGGED = protocol_collection_name("logged")
_ROWS, _ROW, _REASON, _RANK, _KEY = map(ir.Var, ("rows", "row", "reason", "rank", "key"))
_FAULT = (ir.Column("reason", STR), ir.Column("row", ANY))
EVIDENCE = 100
"""How many rows a refusal names."""


def add_edits(reader: BodyRewriter) -> None:
    """Add the rules with which an edit changes any table of the base."""
    out = reader.out
    service = reader.service
    path = reader.path
    if not service.tables:
        return
    conflict = out.add_per_call_scratch(f"{path}.conflict", _FAULT)
    fault = out.add_per_call_scratch(f"{path}.fault", _FAULT)
    changes = {table: _edit_changes(reader, table, conflict) for table in service.tables}
    after = reader.for_state_after(changes)
    out.add_rule(fault(CALL, _REASON, _ROW), conflict(CALL, _REASON, _ROW))
    for name in service.invariants:
        row = ir.TupleExpr(fresh_variables("v", len(service.collections[name].columns)))
        for body in new_violation_bodies(
            name, reader, after, negated_atom(conflict(CALL, WILD, WILD))
        ):
            out.add_rule(fault(CALL, ir.Const(name), row), *body)

    ranked = out.add_per_call_scratch(f"{path}.ranked", (ir.Column("rank", INT), *_FAULT))
    rank = ir.Aggregate("index", ir.TupleExpr((_REASON, _ROW)), CALL)
    out.add_rule(ranked(CALL, rank, _REASON, _ROW), fault(CALL, _REASON, _ROW))
    out.add_rule(
        make_atom(f"{_LOGGED}.refusal", CALL, ir.Const(0), _REASON), fault(CALL, _REASON, WILD)
    )
    out.add_rule(
        make_atom(f"{_LOGGED}.evidence", CALL, _REASON, _ROW),
        ranked(CALL, _RANK, _REASON, _ROW),
        make_comparison("<", _RANK, ir.Const(EVIDENCE)),
    )
    for table, table_changes in changes.items():
        add_apply_rules(
            out, service, table, table_changes, CALL, make_atom(f"{_LOGGED}.success", CALL)
        )


def _edit_changes(reader: BodyRewriter, table: str, conflict: Scratch) -> ChangeScratches:
    """Return an edit's changes to a table.

    Also add the rules that derive its conflicting keys into `conflict`.
    """
    out = reader.out
    service = reader.service
    path = f"{reader.path}.{table}"
    columns = without_keys(service.collections[table].columns)
    size = service.key_size(table)
    row = fresh_variables("v", len(columns))
    key = row[:size]
    other = (*row[:size], *fresh_variables("w", len(row) - size))
    old, new = (out.add_per_call_scratch(f"{path}.{name}", columns) for name in ("old", "new"))
    found = out.add_per_call_scratch(f"{path}.found", columns[:size])
    for rows, sides in ((old, (_ROWS, WILD)), (new, (WILD, _ROWS))):
        given = make_atom(protocol_collection_name("running_change"), CALL, ir.Const(table), *sides)
        out.add_rule(rows(CALL, *tuple_fields(_ROW, columns)), given, ir.Each((_ROW,), _ROWS))

    stored = make_atom(table, *other)
    stays = negated_atom(found(CALL, *key))
    values = ir.TupleExpr(row[size:]), ir.TupleExpr(other[size:])
    out.add_rule(
        found(CALL, *key), old(CALL, *row), stored, *[make_comparison("==", *values)] * (key != row)
    )
    changed = conflict(CALL, ir.Const(CHANGED + table), ir.TupleExpr(key))
    out.add_rule(changed, old(CALL, *row), stays)
    if key != row:
        taken = conflict(CALL, ir.Const(table), ir.TupleExpr(key))
        differ = make_comparison("!=", *values)
        out.add_rule(taken, new(CALL, *row), stored, differ, stays)
        out.add_rule(taken, new(CALL, *row), new(CALL, *other), differ)
    if table in service.counters:
        message = ir.Const(f"the counter `{table}` would go beyond 2**62")
        too_large = exceeds_limit_test(row[-1], LARGEST)
        out.add_rule(make_atom(f"{_LOGGED}.failure", CALL, message), new(CALL, *row), too_large)
    is_deleted = negated_atom(new(CALL, *key, *(WILD for _ in row[size:])))
    anew = out.add_per_call_scratch(f"{path}.{ANEW}", columns[:size])
    given = make_atom(
        protocol_collection_name("running_change"), CALL, ir.Const(f"{table} {ANEW}"), _ROWS, WILD
    )
    out.add_rule(anew(CALL, *tuple_fields(_ROW, columns[:size])), given, ir.Each((_ROW,), _ROWS))
    return ChangeScratches(found, new, ended=[[found(CALL, *key), is_deleted], [anew(CALL, *key)]])


def tables_used_by(service: Written, free: Iterable[str]) -> list[str]:
    """Return the tables that these operations read or write, also through an invariant."""
    rules = [rule for name in free for rule in service.operation_rules(name)]
    written = {table for table, _ in filter(None, map(service.table_write_of_rule, rules))}
    read = (
        service.base_tables(body_atom.collection) for rule in rules for body_atom in atoms_of(rule)
    )
    checked = (
        tables for tables in map(service.base_tables, service.invariants) if tables & written
    )
    return sorted(written.union(*read, *checked))


def add_edit_keys(out: ProgramBuilder, service: Written) -> None:
    """Let an edit wait for the locks of its keys, and refuse the keys of other groups."""
    keys = out.add_per_call_scratch(
        protocol_collection_name("editing.key"), (ir.Column("key", ANY),)
    )
    for table in service.tables:
        place = service.partition_place(table)
        values = tuple_fields(_ROW, service.collections[table].columns)
        for sides in ((_ROWS, WILD), (WILD, _ROWS)):
            out.add_rule(
                keys(CALL, UNSPLIT.value if place is None else values[place]),
                make_atom(
                    protocol_collection_name("delivered_change"), CALL, ir.Const(table), *sides
                ),
                ir.Each((_ROW,), _ROWS),
            )
    claiming = make_atom(protocol_collection_name("claimed.call"), CALL, WILD, ir.Const(EDIT), WILD)
    out.add_rule(
        make_atom(protocol_collection_name("claimed.key"), CALL, _KEY), claiming, keys(CALL, _KEY)
    )
    groups, group = fresh_variables("g", 2)
    out.add_rule(
        make_atom(f"{_LOGGED}.refusal", CALL, ir.Const(-1), ir.Const(OTHER_GROUP)),
        keys(CALL, _KEY),
        make_atom(protocol_collection_name("group_count"), groups),
        make_atom(protocol_collection_name("own_group"), group),
        make_comparison("!=", ir.Call("group_of_key", (_KEY, groups)), group),
    )
    partition = service.service.partition
    if partition is not None and partition.place == "prefix":
        out.add_rule(
            make_atom(f"{_LOGGED}.refusal", CALL, ir.Const(-2), ir.Const(NO_SUCH_GROUP)),
            keys(CALL, _KEY),
            make_comparison("!=", _KEY, UNSPLIT.value),
            names_no_group(ir.Field(ir.TupleExpr((_KEY,)), 0, STR), partition.groups),
        )


def keep_parents(out: ProgramBuilder, service: Written, parents: Iterable[str]) -> None:
    """Refuse an edit that deletes a row of these copied tables, to which other groups may refer."""
    for table in sorted(parents):
        path = protocol_collection_name(f"ordered.{EDIT}.{table}")
        key = fresh_variables("v", service.key_size(table))
        others = (WILD for _ in service.collections[table].columns[len(key) :])
        out.add_rule(
            make_atom(f"{_LOGGED}.refusal", CALL, ir.Const(-1), ir.Const(STAYS.format(table))),
            make_atom(f"{path}.found", CALL, *key),
            negated_atom(make_atom(f"{path}.new", CALL, *key, *others)),
        )
