"""Says what a round does to each key of a table with a feed: see `programs/serving/core/feeds.py`.

All writes of the base pass `base_and_pending_state.add_apply_rules`, which notes the keys that go
and the rows that come.  The calls of one round touch different keys, so each key has one row
before, and one after.
"""

from collections.abc import Iterator, Sequence
from hashlib import blake2b

from bloomish import ir
from bloomish.analysis.services.compiler.base_and_pending_state import ALL, feed_scratch_name
from bloomish.analysis.services.compiler.program_builder import (
    ANY,
    INT,
    WILD,
    ProgramBuilder,
    fresh_variables,
    make_atom,
    make_comparison,
    negated_atom,
    protocol_collection_name,
    without_keys,
)
from bloomish.ir.graph_searches import strongly_connected_components
from bloomish.ir.service_structure import Written
from bloomish.ir.text import type_text
from bloomish.ir.walk import atoms_of
from bloomish.programs.serving.functions import feed_ranks

_TAG = ir.Column("all", INT)
_NONE = ir.Const(None)
_RANKED = protocol_collection_name("feeding.rank")
RANKS = 1 << 32
"""If rows are ranked, the stages of two tables are this far apart."""


def add_feed(out: ProgramBuilder, service: Written) -> None:
    """Add the rules of the feed, if the service has one.  Call this before any write is applied."""
    tables = service.service.feed
    shape = [(table, _column_signature(service.collections[table].columns)) for table in tables]
    if tables:
        digest = blake2b(repr(shape).encode(), digest_size=8).hexdigest()
        out.state("feed_shape", (digest, service.service.feed_hours * 3600))
    order = _topological_table_ranks(service)
    cycles = references_in_cycles(service)
    ranked = {body_atom.collection for pair in cycles for body_atom in pair}
    for table in tables:
        _add_table(out, service, table)
        # New rows are reported parents first.  Then deleted rows are reported children first.
        place = order.get(table, 0)
        step = RANKS if cycles else 1
        stages = (place * step, (2 * len(order) - place) * step)
        _add_change_reporting_rules(out, service, table, stages, table in ranked)
    if cycles:
        _add_ranks(out, service, cycles)


def _table_references(service: Written) -> Iterator[tuple[ir.Atom, ir.Atom]]:
    """Yield the child and the parent of each reference between tables of the feed."""
    for name in service.invariants:
        for rule in service.views.get(name, ()):
            match sorted(atoms_of(rule), key=lambda body_atom: body_atom.negated):
                case [ir.Atom(negated=False) as child, ir.Atom(negated=True) as parent]:
                    if {child.collection, parent.collection} <= {*service.service.feed}:
                        yield child, parent


def _topological_table_ranks(service: Written) -> dict[str, int]:
    """Return a number for each table that is above those of the tables that it refers to.

    Tables that refer to each other get the same number.
    """
    parents: dict[str, list[str]] = {table: [] for table in service.service.feed}
    for child, parent in _table_references(service):
        parents[child.collection].append(parent.collection)
    numbers: dict[str, int] = {}
    if any(parents.values()):
        for circle in strongly_connected_components(parents, parents):
            numbers |= dict.fromkeys(circle, len(numbers))
    return numbers


def references_in_cycles(service: Written) -> list[tuple[ir.Atom, ir.Atom]]:
    """Return the references that no order of the tables satisfies, such as a table's to itself."""
    numbers = _topological_table_ranks(service)
    return [
        (child, parent)
        for child, parent in _table_references(service)
        if numbers[child.collection] == numbers[parent.collection]
        if all(
            isinstance(expr, (ir.Var, ir.Wild, ir.Const)) for expr in (*child.args, *parent.args)
        )
    ]


def _add_ranks(
    out: ProgramBuilder, service: Written, cycles: Sequence[tuple[ir.Atom, ir.Atom]]
) -> None:
    """Add the rules that rank the changed rows of one round which refer to each other.

    A row comes after the new rows that it refers to.  It goes before the rows that it referred to.
    """

    def only(row: ir.Atom, when: str, never: str) -> tuple[ir.Atom, ir.Atom]:
        return _touched_row_atom(row, when), negated_atom(
            _touched_row_atom(_key_only_atom(service, row), never)
        )

    links = out.add_scratch(
        protocol_collection_name("feeding.link"), (ir.Column("row", ANY), ir.Column("earlier", ANY))
    )
    for child, parent in cycles:
        child = _with_named_key(service, child, "child")
        parent = _with_named_key(service, parent, "parent")
        row = _row_identifier(service, child)
        other = _row_identifier(service, parent)
        out.add_rule(
            links(row, other), _touched_row_atom(child, "after"), *only(parent, "after", "before")
        )
        out.add_rule(
            links(other, row), *only(child, "before", "after"), *only(parent, "before", "after")
        )
    later, earlier, listed, pair = map(ir.Var, ("row", "earlier", "listed", "pair"))
    lists = out.add_scratch(protocol_collection_name("feeding.links"), (ir.Column("links", ANY),))
    out.add_rule(
        lists(ir.Aggregate("collect", ir.TupleExpr((later, earlier)))), links(later, earlier)
    )
    ranks = out.add_scratch(_RANKED, (ir.Column("row", ANY), ir.Column("rank", INT)))
    ranking = ir.Each((pair,), ir.Call(feed_ranks._decl.name, (listed,)))
    out.add_rule(ranks(ir.Field(pair, 0, ANY), ir.Field(pair, 1, INT)), lists(listed), ranking)


def _with_named_key(service: Written, row: ir.Atom, stem: str) -> ir.Atom:
    """Return a positive atom that has no `_` in the key."""
    key = fresh_variables(f"{stem}__", service.key_size(row.collection))
    named = (new if old == WILD else old for old, new in zip(row.args, key, strict=False))
    return make_atom(row.collection, *named, *row.args[len(key) :])


def _key_only_atom(service: Written, row: ir.Atom) -> ir.Atom:
    size = service.key_size(row.collection)
    return make_atom(row.collection, *row.args[:size], *(WILD for _ in row.args[size:]))


def _row_identifier(service: Written, row: ir.Atom) -> ir.TupleExpr:
    """Return the table and the key of a row."""
    return ir.TupleExpr((ir.Const(row.collection), *row.args[: service.key_size(row.collection)]))


def _touched_row_atom(row: ir.Atom, when: str) -> ir.Atom:
    """Return an atom for a row whose key this round touches, "before" or "after" the round."""
    return make_atom(feed_scratch_name(row.collection, when), ALL, *row.args)


def _column_signature(columns: Sequence[ir.Column]) -> list[object]:
    """Return the names, keys and types of a table's columns.

    An upgrade that changes this description also changes the rows.  The result also lists the
    renames by which two columns swap their names.
    """
    names = {column.name for column in columns}
    swaps = [(column.name, column.was) for column in columns if column.was in names]
    return [*((column.name, column.key, type_text(column.type)) for column in columns), *swaps]


def _add_table(out: ProgramBuilder, service: Written, table: str) -> None:
    columns = without_keys(service.collections[table].columns)
    size = service.key_size(table)
    going = out.add_scratch(feed_scratch_name(table, "going"), (_TAG, *columns[:size]))
    coming, before, after = (
        out.add_scratch(feed_scratch_name(table, name), (_TAG, *columns))
        for name in ("coming", "before", "after")
    )
    row = fresh_variables("v", len(columns))
    key = row[:size]
    rest = (WILD,) * (len(row) - size)
    out.add_rule(before(ALL, *row), going(ALL, *key), make_atom(table, *row))
    out.add_rule(before(ALL, *row), coming(ALL, *key, *rest), make_atom(table, *row))
    out.add_rule(after(ALL, *row), coming(ALL, *row))
    if service.has_lattice_columns(table):
        out.add_rule(after(ALL, *row), before(ALL, *row), negated_atom(going(ALL, *key)))


def _add_change_reporting_rules(
    out: ProgramBuilder, service: Written, table: str, stages: tuple[int, int], is_ranked: bool
) -> None:
    """Add the rules that report the puts and the drops of a table, each in its stage."""
    row = fresh_variables("v", len(service.collections[table].columns))
    name = ir.Const(table)
    size = service.key_size(table)
    rank = ir.Var("rank")
    stored = make_atom(table, *row)
    other = (*row[:size], *fresh_variables("w", len(row) - size))
    before = _touched_row_atom(stored, "before")
    after = _touched_row_atom(stored, "after")
    row_tuple = ir.TupleExpr(row)
    any_before, any_after = (
        _touched_row_atom(_key_only_atom(service, stored), moment) for moment in ("before", "after")
    )

    def report(stage: int, old: ir.Expr, new: ir.Expr, *body: ir.Literal) -> None:
        first = ir.Const(stage)
        key = _row_identifier(service, stored)
        unranked = [negated_atom(make_atom(_RANKED, key, WILD))] * is_ranked
        out.add_rule(
            make_atom(protocol_collection_name("new_change"), first, name, old, new),
            *body,
            *unranked,
        )
        if is_ranked:
            head = make_atom(
                protocol_collection_name("new_change"), ir.Binary("+", first, rank), name, old, new
            )
            out.add_rule(head, *body, make_atom(_RANKED, key, rank))

    report(stages[0], _NONE, row_tuple, after, negated_atom(any_before))
    report(stages[1], row_tuple, _NONE, before, negated_atom(any_after))
    if other != row:
        new = ir.TupleExpr(other)
        changed = _touched_row_atom(make_atom(table, *other), "after")
        report(stages[0], row_tuple, new, before, changed, make_comparison("!=", row_tuple, new))
    any_row = make_atom(table, *(WILD for _ in row))
    out.add_rule(
        make_atom(protocol_collection_name("filled_table"), name),
        make_atom(protocol_collection_name("new_origin"), WILD),
        any_row,
    )
