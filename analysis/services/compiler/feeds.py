"""Says what a round does to each key of a table with a feed: see `programs/serving/core/feeds.py`.

All writes of the base pass `states.apply`, which notes the keys that go and the rows that come.
The calls of one round touch different keys, so each key has one row before, and one after.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from hashlib import blake2b

from bloomish import ir
from bloomish.analysis.services.compiler.builder import (
    INT,
    WILD,
    Builder,
    absent,
    atom,
    fresh,
    serving,
    test,
    unkeyed,
)
from bloomish.analysis.services.compiler.states import ALL, fed
from bloomish.checks.strata import components
from bloomish.ir.service import Written
from bloomish.ir.text import type_text
from bloomish.ir.walk import atoms_of

_TAG, _NONE = ir.Column("all", INT), ir.Const(None)


def add_feed(out: Builder, service: Written) -> None:
    """Add the rules of the feed, if the service has one.  Call this before any write is applied."""
    tables = service.service.feed
    shape = [(table, _shape(service.collections[table].columns)) for table in tables]
    if tables:
        digest = blake2b(repr(shape).encode(), digest_size=8).hexdigest()
        out.state("feed_shape", (digest, service.service.feed_hours * 3600))
    order = _parents_first(service)
    for table in tables:
        # New rows are reported parents first.  Then deleted rows are reported children first.
        place = order.index(table) if order else 0
        _add_table(out, service, table, (place, 2 * len(order) - place))


def _parents_first(service: Written) -> list[str]:
    """Return the tables of the feed, each after the tables that it refers to."""
    tables = service.service.feed
    parents: dict[str, list[str]] = {table: [] for table in tables}
    for rule in (rule for name in service.invariants for rule in service.views.get(name, ())):
        atoms = sorted(atoms_of(rule), key=lambda one: one.negated)
        if [one.negated for one in atoms] == [False, True]:
            child, parent = (one.collection for one in atoms)
            if child in parents and parent in parents:
                parents[child].append(parent)
    if not any(parents.values()):
        return []
    return [table for circle in components(tables, parents) for table in sorted(circle)]


def _shape(columns: Sequence[ir.Column]) -> list[object]:
    """Return the names, keys and types of a table's columns.

    An upgrade that changes this description also changes the rows.  The result also lists the
    renames by which two columns swap their names.
    """
    names = {one.name for one in columns}
    swaps = [(one.name, one.was) for one in columns if one.was in names]
    return [*((one.name, one.key, type_text(one.type)) for one in columns), *swaps]


def _add_table(out: Builder, service: Written, table: str, stages: tuple[int, int]) -> None:
    columns, size = unkeyed(service.collections[table].columns), service.key_size(table)
    going = out.scratch(fed(table, "going"), (_TAG, *columns[:size]))
    coming, before, after = (
        out.scratch(fed(table, name), (_TAG, *columns)) for name in ("coming", "before", "after")
    )
    row, name = fresh("v", len(columns)), ir.Const(table)
    key, rest = row[:size], (WILD,) * (len(row) - size)
    other = (*key, *fresh("w", len(rest)))
    out.rule(before(ALL, *row), going(ALL, *key), atom(table, *row))
    out.rule(before(ALL, *row), coming(ALL, *key, *rest), atom(table, *row))
    out.rule(after(ALL, *row), coming(ALL, *row))
    if service.merges(table):
        out.rule(after(ALL, *row), before(ALL, *row), absent(going(ALL, *key)))

    put, drop = (partial(atom, serving("new_change"), ir.Const(stage), name) for stage in stages)
    whole = ir.TupleExpr(row)
    out.rule(put(_NONE, whole), after(ALL, *row), absent(before(ALL, *key, *rest)))
    out.rule(drop(whole, _NONE), before(ALL, *row), absent(after(ALL, *key, *rest)))
    if rest:
        new = ir.TupleExpr(other)
        differ = test("!=", whole, new)
        out.rule(put(whole, new), before(ALL, *row), after(ALL, *other), differ)
    any_row = atom(table, *(WILD for _ in row))
    out.rule(atom(serving("filled_table"), name), atom(serving("new_origin"), WILD), any_row)
