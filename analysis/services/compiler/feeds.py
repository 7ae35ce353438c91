"""Says what a round does to each key of a table with a feed: see `programs/serving/core/feeds.py`.

All writes of the base pass `states.apply`, which notes the keys that go and the rows that come.
The calls of one round touch different keys, so each key has one row before, and one after.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from hashlib import blake2b

from bloomish import ir
from bloomish.analysis.services.compiler.builder import (
    ANY,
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
from bloomish.programs.serving.functions import feed_ranks

_TAG = ir.Column("all", INT)
_NONE = ir.Const(None)
_RANKED = serving("feeding.rank")
RANKS = 1 << 32
"""If rows are ranked, the stages of two tables are this far apart."""


def add_feed(out: Builder, service: Written) -> None:
    """Add the rules of the feed, if the service has one.  Call this before any write is applied."""
    tables = service.service.feed
    shape = [(table, _shape(service.collections[table].columns)) for table in tables]
    if tables:
        digest = blake2b(repr(shape).encode(), digest_size=8).hexdigest()
        out.state("feed_shape", (digest, service.service.feed_hours * 3600))
    order = _parents_first(service)
    cycles = references_in_cycles(service)
    ranked = {body_atom.collection for pair in cycles for body_atom in pair}
    for table in tables:
        _add_table(out, service, table)
        # New rows are reported parents first.  Then deleted rows are reported children first.
        place = order.get(table, 0)
        step = RANKS if cycles else 1
        stages = (place * step, (2 * len(order) - place) * step)
        _add_changes(out, service, table, stages, table in ranked)
    if cycles:
        _add_ranks(out, service, cycles)


def _references(service: Written) -> Iterator[tuple[ir.Atom, ir.Atom]]:
    """Yield the child and the parent of each reference between tables of the feed."""
    for name in service.invariants:
        for rule in service.views.get(name, ()):
            match sorted(atoms_of(rule), key=lambda body_atom: body_atom.negated):
                case [ir.Atom(negated=False) as child, ir.Atom(negated=True) as parent]:
                    if {child.collection, parent.collection} <= {*service.service.feed}:
                        yield child, parent


def _parents_first(service: Written) -> dict[str, int]:
    """Return a number for each table that is above those of the tables that it refers to.

    Tables that refer to each other get the same number.
    """
    parents: dict[str, list[str]] = {table: [] for table in service.service.feed}
    for child, parent in _references(service):
        parents[child.collection].append(parent.collection)
    numbers: dict[str, int] = {}
    if any(parents.values()):
        for circle in components(parents, parents):
            numbers |= dict.fromkeys(circle, len(numbers))
    return numbers


def references_in_cycles(service: Written) -> list[tuple[ir.Atom, ir.Atom]]:
    """Return the references that no order of the tables satisfies, such as a table's to itself."""
    numbers = _parents_first(service)
    return [
        (child, parent)
        for child, parent in _references(service)
        if numbers[child.collection] == numbers[parent.collection]
        if all(
            isinstance(expr, (ir.Var, ir.Wild, ir.Const)) for expr in (*child.args, *parent.args)
        )
    ]


def _add_ranks(out: Builder, service: Written, cycles: Sequence[tuple[ir.Atom, ir.Atom]]) -> None:
    """Add the rules that rank the changed rows of one round which refer to each other.

    A row comes after the new rows that it refers to.  It goes before the rows that it referred to.
    """

    def only(row: ir.Atom, when: str, never: str) -> tuple[ir.Atom, ir.Atom]:
        return _state(row, when), absent(_state(_only_key(service, row), never))

    links = out.scratch(serving("feeding.link"), (ir.Column("row", ANY), ir.Column("earlier", ANY)))
    for child, parent in cycles:
        child = _with_key(service, child, "child")
        parent = _with_key(service, parent, "parent")
        row = _name(service, child)
        other = _name(service, parent)
        out.rule(links(row, other), _state(child, "after"), *only(parent, "after", "before"))
        out.rule(
            links(other, row), *only(child, "before", "after"), *only(parent, "before", "after")
        )
    later, earlier, listed, pair = map(ir.Var, ("row", "earlier", "listed", "pair"))
    lists = out.scratch(serving("feeding.links"), (ir.Column("links", ANY),))
    out.rule(lists(ir.Aggregate("collect", ir.TupleExpr((later, earlier)))), links(later, earlier))
    ranks = out.scratch(_RANKED, (ir.Column("row", ANY), ir.Column("rank", INT)))
    ranking = ir.Each((pair,), ir.Call(feed_ranks._decl.name, (listed,)))
    out.rule(ranks(ir.Field(pair, 0, ANY), ir.Field(pair, 1, INT)), lists(listed), ranking)


def _with_key(service: Written, row: ir.Atom, stem: str) -> ir.Atom:
    """Return a positive atom that has no `_` in the key."""
    key = fresh(f"{stem}__", service.key_size(row.collection))
    named = (new if old == WILD else old for old, new in zip(row.args, key, strict=False))
    return atom(row.collection, *named, *row.args[len(key) :])


def _only_key(service: Written, row: ir.Atom) -> ir.Atom:
    size = service.key_size(row.collection)
    return atom(row.collection, *row.args[:size], *(WILD for _ in row.args[size:]))


def _name(service: Written, row: ir.Atom) -> ir.TupleExpr:
    """Return the table and the key of a row."""
    return ir.TupleExpr((ir.Const(row.collection), *row.args[: service.key_size(row.collection)]))


def _state(row: ir.Atom, when: str) -> ir.Atom:
    """Return an atom for a row whose key this round touches, "before" or "after" the round."""
    return atom(fed(row.collection, when), ALL, *row.args)


def _shape(columns: Sequence[ir.Column]) -> list[object]:
    """Return the names, keys and types of a table's columns.

    An upgrade that changes this description also changes the rows.  The result also lists the
    renames by which two columns swap their names.
    """
    names = {column.name for column in columns}
    swaps = [(column.name, column.was) for column in columns if column.was in names]
    return [*((column.name, column.key, type_text(column.type)) for column in columns), *swaps]


def _add_table(out: Builder, service: Written, table: str) -> None:
    columns = unkeyed(service.collections[table].columns)
    size = service.key_size(table)
    going = out.scratch(fed(table, "going"), (_TAG, *columns[:size]))
    coming, before, after = (
        out.scratch(fed(table, name), (_TAG, *columns)) for name in ("coming", "before", "after")
    )
    row = fresh("v", len(columns))
    key = row[:size]
    rest = (WILD,) * (len(row) - size)
    out.rule(before(ALL, *row), going(ALL, *key), atom(table, *row))
    out.rule(before(ALL, *row), coming(ALL, *key, *rest), atom(table, *row))
    out.rule(after(ALL, *row), coming(ALL, *row))
    if service.merges(table):
        out.rule(after(ALL, *row), before(ALL, *row), absent(going(ALL, *key)))


def _add_changes(
    out: Builder, service: Written, table: str, stages: tuple[int, int], is_ranked: bool
) -> None:
    """Add the rules that report the puts and the drops of a table, each in its stage."""
    row = fresh("v", len(service.collections[table].columns))
    name = ir.Const(table)
    size = service.key_size(table)
    rank = ir.Var("rank")
    stored = atom(table, *row)
    other = (*row[:size], *fresh("w", len(row) - size))
    before = _state(stored, "before")
    after = _state(stored, "after")
    whole = ir.TupleExpr(row)
    any_before, any_after = (
        _state(_only_key(service, stored), moment) for moment in ("before", "after")
    )

    def report(stage: int, old: ir.Expr, new: ir.Expr, *body: ir.Literal) -> None:
        first = ir.Const(stage)
        key = _name(service, stored)
        unranked = [absent(atom(_RANKED, key, WILD))] * is_ranked
        out.rule(atom(serving("new_change"), first, name, old, new), *body, *unranked)
        if is_ranked:
            head = atom(serving("new_change"), ir.Binary("+", first, rank), name, old, new)
            out.rule(head, *body, atom(_RANKED, key, rank))

    report(stages[0], _NONE, whole, after, absent(any_before))
    report(stages[1], whole, _NONE, before, absent(any_after))
    if other != row:
        new = ir.TupleExpr(other)
        changed = _state(atom(table, *other), "after")
        report(stages[0], whole, new, before, changed, test("!=", whole, new))
    any_row = atom(table, *(WILD for _ in row))
    out.rule(atom(serving("filled_table"), name), atom(serving("new_origin"), WILD), any_row)
