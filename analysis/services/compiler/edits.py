"""The rules that check and apply the edits of an operator: see `programs/serving/core/edits.py`."""

from __future__ import annotations

from collections.abc import Iterable

from bloomish import ir
from bloomish.analysis.services.compiler.builder import (
    ANY,
    CALL,
    INT,
    STR,
    WILD,
    Builder,
    Scratch,
    absent,
    atom,
    fresh,
    serving,
    test,
    unkeyed,
    unpacked,
)
from bloomish.analysis.services.compiler.invariants import new_violations
from bloomish.analysis.services.compiler.reading import Reader
from bloomish.analysis.services.compiler.states import Changes, apply
from bloomish.analysis.services.compiler.writes import LARGEST, beyond
from bloomish.checks.partition import UNSPLIT
from bloomish.ir.hidden import ANEW
from bloomish.ir.service import Written
from bloomish.ir.walk import atoms_of
from bloomish.programs.serving.records import CHANGED, EDIT

_LOGGED = serving("logged")
_ROWS, _ROW, _REASON, _RANK, _KEY = map(ir.Var, ("rows", "row", "reason", "rank", "key"))
_FAULT = (ir.Column("reason", STR), ir.Column("row", ANY))
EVIDENCE = 100
"""How many rows a refusal names."""


def add_edits(reader: Reader) -> None:
    """Add the rules with which an edit changes any table of the base."""
    out = reader.out
    service = reader.service
    path = reader.path
    if not service.tables:
        return
    conflict = out.per_call(f"{path}.conflict", _FAULT)
    fault = out.per_call(f"{path}.fault", _FAULT)
    changes = {table: _changes(reader, table, conflict) for table in service.tables}
    after = reader.after(changes)
    out.rule(fault(CALL, _REASON, _ROW), conflict(CALL, _REASON, _ROW))
    for name in service.invariants:
        row = ir.TupleExpr(fresh("v", len(service.collections[name].columns)))
        for body in new_violations(name, reader, after, absent(conflict(CALL, WILD, WILD))):
            out.rule(fault(CALL, ir.Const(name), row), *body)

    ranked = out.per_call(f"{path}.ranked", (ir.Column("rank", INT), *_FAULT))
    rank = ir.Aggregate("index", ir.TupleExpr((_REASON, _ROW)), CALL)
    out.rule(ranked(CALL, rank, _REASON, _ROW), fault(CALL, _REASON, _ROW))
    out.rule(atom(f"{_LOGGED}.refusal", CALL, ir.Const(0), _REASON), fault(CALL, _REASON, WILD))
    out.rule(
        atom(f"{_LOGGED}.evidence", CALL, _REASON, _ROW),
        ranked(CALL, _RANK, _REASON, _ROW),
        test("<", _RANK, ir.Const(EVIDENCE)),
    )
    for table, table_changes in changes.items():
        apply(out, service, table, table_changes, CALL, atom(f"{_LOGGED}.success", CALL))


def _changes(reader: Reader, table: str, conflict: Scratch) -> Changes:
    """Return an edit's changes to a table.

    Also add the rules that derive its conflicting keys into `conflict`.
    """
    out = reader.out
    service = reader.service
    path = f"{reader.path}.{table}"
    columns = unkeyed(service.collections[table].columns)
    size = service.key_size(table)
    row = fresh("v", len(columns))
    key = row[:size]
    other = (*row[:size], *fresh("w", len(row) - size))
    old, new = (out.per_call(f"{path}.{name}", columns) for name in ("old", "new"))
    found = out.per_call(f"{path}.found", columns[:size])
    for rows, sides in ((old, (_ROWS, WILD)), (new, (WILD, _ROWS))):
        given = atom(serving("running_change"), CALL, ir.Const(table), *sides)
        out.rule(rows(CALL, *unpacked(_ROW, columns)), given, ir.Each((_ROW,), _ROWS))

    stored = atom(table, *other)
    stays = absent(found(CALL, *key))
    values = ir.TupleExpr(row[size:]), ir.TupleExpr(other[size:])
    out.rule(found(CALL, *key), old(CALL, *row), stored, *[test("==", *values)] * (key != row))
    changed = conflict(CALL, ir.Const(CHANGED + table), ir.TupleExpr(key))
    out.rule(changed, old(CALL, *row), stays)
    if key != row:
        taken = conflict(CALL, ir.Const(table), ir.TupleExpr(key))
        differ = test("!=", *values)
        out.rule(taken, new(CALL, *row), stored, differ, stays)
        out.rule(taken, new(CALL, *row), new(CALL, *other), differ)
    if table in service.counters:
        message = ir.Const(f"the counter `{table}` would go beyond 2**62")
        too_large = beyond(row[-1], LARGEST)
        out.rule(atom(f"{_LOGGED}.failure", CALL, message), new(CALL, *row), too_large)
    is_deleted = absent(new(CALL, *key, *(WILD for _ in row[size:])))
    anew = out.per_call(f"{path}.{ANEW}", columns[:size])
    given = atom(serving("running_change"), CALL, ir.Const(f"{table} {ANEW}"), _ROWS, WILD)
    out.rule(anew(CALL, *unpacked(_ROW, columns[:size])), given, ir.Each((_ROW,), _ROWS))
    return Changes(found, new, ended=[[found(CALL, *key), is_deleted], [anew(CALL, *key)]])


def early_tables(service: Written, free: Iterable[str]) -> list[str]:
    """Return the tables that these operations read or write, also through an invariant."""
    rules = [rule for name in free for rule in service.rules_of(name)]
    written = {table for table, _ in filter(None, map(service.write_of, rules))}
    read = (
        service.tables_below(body_atom.collection) for rule in rules for body_atom in atoms_of(rule)
    )
    checked = (
        tables for tables in map(service.tables_below, service.invariants) if tables & written
    )
    return sorted(written.union(*read, *checked))


def add_edit_keys(out: Builder, service: Written) -> None:
    """Let an edit wait for the locks of its keys, and refuse the keys of other groups."""
    keys = out.per_call(serving("editing.key"), (ir.Column("key", ANY),))
    for table in service.tables:
        first = unpacked(_ROW, service.collections[table].columns)[0]
        for sides in ((_ROWS, WILD), (WILD, _ROWS)):
            out.rule(
                keys(CALL, first if service.is_split(table) else UNSPLIT.value),
                atom(serving("delivered_change"), CALL, ir.Const(table), *sides),
                ir.Each((_ROW,), _ROWS),
            )
    claiming = atom(serving("claimed.call"), CALL, WILD, ir.Const(EDIT), WILD)
    out.rule(atom(serving("claimed.key"), CALL, _KEY), claiming, keys(CALL, _KEY))
    groups, group = fresh("g", 2)
    out.rule(
        atom(f"{_LOGGED}.refusal", CALL, ir.Const(-1), ir.Const("a row belongs to another group")),
        keys(CALL, _KEY),
        atom(serving("group_count"), groups),
        atom(serving("own_group"), group),
        test("!=", ir.Call("group_of_key", (_KEY, groups)), group),
    )
