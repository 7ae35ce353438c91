"""The two states that rules read: the base, and the view, which also has the pending writes.

Both a bundle and the view apply a sequence of writes to the base.  For each key, the last put or
drop counts, and then all adds and merges after it, and the last set of each column.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace

from bloomish import ir
from bloomish.analysis.services.compiler.program_builder import (
    ANY,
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
from bloomish.analysis.services.compiler.sets_in_any_columns import without_set_marks
from bloomish.analysis.services.compiler.union_of_lookups import joins_as_union
from bloomish.analysis.services.compiler.view_materialization import ViewProperties
from bloomish.ir.rollback_hidden_data import HIDDEN_ROWS, HIDDEN_SHAPES
from bloomish.ir.service_structure import SUMS, Write, Written
from bloomish.ir.walk import atoms_of

_NUMBER, _WRITE, _LAST, _AMOUNT, _VALUE = map(
    ir.Var, ("number", "write", "last", "amount", "value")
)
ALL = ir.Const(0)
"""A constant that stands in for the call's id when a table's changes belong to no single call."""


@dataclass(frozen=True, slots=True)
class ChangeScratches:
    """The changes to a table.

    The rows with the keys in `masked` are removed.  Then `rows` are added or merged.
    """

    masked: Scratch | None
    rows: Scratch | None
    dropped: Scratch | None = None
    replaces: bool = False
    """Whether each of `rows` replaces the stored row with its key.  Then only the keys in `dropped`
    need a deletion."""
    ended: Sequence[Sequence[ir.Literal]] = ()
    """Bodies that bind `v0`, `v1`, ... to each key whose row is deleted, or replaced as a whole."""


def packed_write(table: str, kind: Write, values: Sequence[ir.Expr]) -> ir.TupleExpr:
    """Return the tuple in which a pending call stores one write.

    A drop has only the key.  A set has the key, the place of one column, and its value.
    """
    return ir.TupleExpr((ir.Const(table), ir.Const(kind), *values))


def feed_scratch_name(table: str, name: str) -> str:
    """Return the name of a scratch from which `change_feeds.py` derives the changes of a table."""
    return protocol_collection_name(f"feeding.{table}.{name}")


def add_apply_rules(
    out: ProgramBuilder,
    service: Written,
    table: str,
    changes: ChangeScratches,
    tag: ir.Expr,
    *guard: ir.Literal,
) -> None:
    """Add the rules that change a table of the base."""
    row = fresh_variables("v", len(service.collections[table].columns))
    stored = make_atom(table, *row)
    key = row[: service.key_size(table)]
    has_feed = table in service.service.feed
    noted_key = make_atom(feed_scratch_name(table, "going"), ALL, *key)
    if (going := changes.dropped if changes.replaces else changes.masked) is not None:
        out.add_rule(stored, going(tag, *key), *guard, stored, op="<-")
        if has_feed:
            out.add_rule(noted_key, going(tag, *key), *guard)
    if changes.rows is not None:
        coming = (changes.rows(tag, *row), *guard)
        out.add_rule(stored, *coming, op="<+-" if changes.replaces else "<+")
        if has_feed:
            out.add_rule(make_atom(feed_scratch_name(table, "coming"), ALL, *row), *coming)
        if has_feed and changes.replaces:
            out.add_rule(noted_key, *coming)
    name = ir.Const(table)
    hidden = make_atom(HIDDEN_ROWS, name, ir.TupleExpr(key), *fresh_variables("hidden", 2))
    for body in changes.ended:
        out.add_rule(hidden, make_atom(HIDDEN_SHAPES, name, WILD), *body, *guard, hidden, op="<-")


def replaces_rows(rules: Iterable[ir.Rule], table: str) -> bool:
    """Return whether one of some rules replaces whole rows of a table."""
    return any(rule.head == table and rule.op == "<+-" and not rule.sets for rule in rules)


def with_updated_columns(
    out: ProgramBuilder,
    path: str,
    tag: ir.Expr,
    rows: Scratch,
    size: int,
    cells: Mapping[int, Scratch],
) -> Scratch:
    """Return a scratch that has `rows` with some of their columns set to new values.

    `cells` maps the index of a column to a scratch of `(tag, *key, new value)` rows.  Each of
    `rows` begins with `tag` too, and its key has `size` columns.
    """
    columns = out.collections[rows.name].columns
    row = fresh_variables("v", len(columns) - 1)
    for place, values in cells.items():
        before = rows
        rows = out.add_scratch(f"{path}.with_{columns[place + 1].name}", columns)
        old, new = before(tag, *row), rows(tag, *row[:place], _VALUE, *row[place + 1 :])
        out.add_rule(new, old, values(tag, *row[:size], _VALUE))
        out.add_rule(rows(tag, *row), old, negated_atom(values(tag, *row[:size], WILD)))
    return rows


def net_changes(
    out: ProgramBuilder,
    service: Written,
    table: str,
    kinds: set[Write],
    writes: str,
    path: str,
    marks: bool = False,
) -> ChangeScratches:
    """Return the net changes that the numbered writes in the collection `writes` make to a table.

    With `marks`, the sets in the writes are marked: see `sets_in_any_columns.py`.
    """
    columns = service.collections[table].columns
    size = service.key_size(table)
    row = fresh_variables("v", len(columns))
    key = row[:size]
    values = row[size:]
    tag = ir.Column("all", INT)
    number = ir.Column("number", INT)
    of_key = (tag, *without_keys(columns[:size]))
    of_row = (tag, *without_keys(columns))

    def decoded(kind: Write) -> Scratch:
        own = without_keys(columns[:size] if kind in ("drop", "set") else columns)
        own = (*own, ir.Column("place", INT), ir.Column("value", ANY)) if kind == "set" else own
        found = out.add_scratch(f"{path}.{kind}", (number, *own))
        out.add_rule(
            found(_NUMBER, *(without_set_marks if marks else tuple_fields)(_WRITE, own, 2)),
            make_atom(writes, _NUMBER, _WRITE),
            make_comparison("==", ir.Field(_WRITE, 0, STR), ir.Const(table)),
            make_comparison("==", ir.Field(_WRITE, 1, STR), ir.Const(kind)),
        )
        return found

    def last_set(place: int) -> Scratch:
        """Return the last value of a column for each key, unless a put or a drop follows it."""
        (column,) = without_keys([columns[place]])
        counting = out.add_scratch(f"{path}.sets_{column.name}", (*of_key, number))
        latest = out.add_scratch(f"{path}.last_{column.name}", (*of_key, number))
        found = out.add_scratch(f"{path}.new_{column.name}", (*of_key, column))
        any_value, this_value = (
            each["set"](_NUMBER, *key, ir.Const(place), value) for value in (WILD, _VALUE)
        )
        out.add_rule(counting(ALL, *key, _NUMBER), any_value, never_reset)
        out.add_rule(counting(ALL, *key, _NUMBER), any_value, *after_reset)
        out.add_rule(latest(ALL, *key, ir.Aggregate("max", _NUMBER)), counting(ALL, *key, _NUMBER))
        typed = ir.Field(ir.TupleExpr((_VALUE,)), 0, column.type)
        out.add_rule(found(ALL, *key, typed), latest(ALL, *key, _NUMBER), this_value)
        return found

    each = {kind: decoded(kind) for kind in sorted(kinds)}
    rows = out.add_scratch(f"{path}.rows", of_row)
    ended: list[list[ir.Literal]] = [[each["drop"](WILD, *key)]] if "drop" in each else []
    if "put" in each and replaces_rows(service.program.rules, table):
        ended.append([each["put"](WILD, *row)])
    elif "put" in each and values:
        # If a call drops a row and inserts another with the same key, that is one put.
        stored = fresh_variables("w", len(values))
        differ = make_comparison("!=", ir.TupleExpr(values), ir.TupleExpr(stored))
        ended.append([each["put"](WILD, *row), make_atom(table, *key, *stored), differ])
    if kinds == {"merge"} or (kinds == {"put"} and not values):
        out.add_rule(rows(ALL, *row), each[min(kinds)](WILD, *row))
        return ChangeScratches(None, rows, ended=ended)

    resets = out.add_scratch(f"{path}.resets", (*of_key, number))
    last = out.add_scratch(f"{path}.last", (*of_key, number))
    masked = out.add_scratch(f"{path}.masked", of_key)
    out.add_rule(last(ALL, *key, ir.Aggregate("max", _NUMBER)), resets(ALL, *key, _NUMBER))
    out.add_rule(masked(ALL, *key), resets(ALL, *key, WILD))
    never_reset = negated_atom(resets(ALL, *key, WILD))
    after_reset = (last(ALL, *key, _LAST), make_comparison(">", _NUMBER, _LAST))
    if "drop" in each:
        out.add_rule(resets(ALL, *key, _NUMBER), each["drop"](_NUMBER, *key))
    if "put" in each:
        out.add_rule(resets(ALL, *key, _NUMBER), each["put"](_NUMBER, *row))
        out.add_rule(rows(ALL, *row), each["put"](_NUMBER, *row), last(ALL, *key, _NUMBER))
    if "merge" in each:
        out.add_rule(rows(ALL, *row), each["merge"](_NUMBER, *row), never_reset)
        out.add_rule(rows(ALL, *row), each["merge"](_NUMBER, *row), *after_reset)
    if "add" in each:
        terms = out.add_scratch(f"{path}.terms", (*of_row, number))
        added = each["add"](_NUMBER, *row)
        any_added = each["add"](WILD, *key, WILD)
        out.add_rule(masked(ALL, *key), any_added)
        out.add_rule(terms(ALL, *row, _NUMBER), added, never_reset)
        out.add_rule(terms(ALL, *row, _NUMBER), added, *after_reset)
        out.add_rule(terms(ALL, *row, ir.Const(0)), any_added, make_atom(table, *row), never_reset)
        out.add_rule(rows(ALL, *key, ir.Aggregate("sum", _AMOUNT)), terms(ALL, *key, _AMOUNT, WILD))
    if "set" in each:
        any_set = each["set"](WILD, *key, WILD, WILD)
        out.add_rule(masked(ALL, *key), any_set)
        out.add_rule(rows(ALL, *row), any_set, make_atom(table, *row), never_reset)
        cells = {place: last_set(place) for place in service.set_columns(table)}
        rows = with_updated_columns(out, path, ALL, rows, size, cells)
    return ChangeScratches(masked, rows, ended=ended)


class StateCollections:
    """Names the collections that hold the tables and materialised views of one state.

    It adds each collection when it is first needed.

    `pending` has the kinds of pending writes to each table.  Without any, the state is the base.
    """

    def __init__(
        self,
        out: ProgramBuilder,
        service: Written,
        views: ViewProperties,
        pending: Mapping[str, set[Write]],
        base: StateCollections | None = None,
    ) -> None:
        self._out = out
        self._service = service
        self._views = views
        self._pending = pending
        self._base = base
        self._names: dict[str, str] = {}

    def name(self, collection: str) -> str:
        """Return the collection that has the rows of a table, a const or a safe view."""
        service = self._service
        if self._base is not None and service.base_tables(collection).isdisjoint(self._pending):
            return self._base.name(collection)
        if collection not in self._names:
            if self._views.is_view(collection):
                self._materialize_view(collection)
            elif collection in self._pending:
                self._overlay_pending_writes(collection)
        return self._names.get(collection, collection)

    def _materialize_view(self, view: str) -> None:
        name = self._names[view] = (
            view if self._base is None else protocol_collection_name(f"view.{view}")
        )
        self._out.declare_collection(
            replace(self._service.collections[view], name=name, kind="scratch")
        )
        self._add_view_rules(view, name)

    def materialized_sums(self, view: str, place: int) -> tuple[str, str]:
        """Return two kept scratches for a view whose sum, in the column `place`, may fail.

        In the first, a sum that fails is None.  The second has the other rows.
        """
        out = self._out
        service = self._service
        if self._base is not None and service.base_tables(view).isdisjoint(self._pending):
            return self._base.materialized_sums(view, place)
        path = view if self._base is None else f"view.{view}"
        every = f"{SUMS}{path}"
        known = protocol_collection_name(f"known_sums.{path}")
        if every not in out.collections:
            columns = without_keys(service.collections[view].columns)
            optional = replace(columns[place], type=ir.Plain("Optional", columns[place].type))
            out.add_scratch(every, (*columns[:place], optional, *columns[place + 1 :]))
            out.declare_collection(replace(service.collections[view], name=known, kind="scratch"))
            self._add_view_rules(view, every)
            row = fresh_variables("v", len(columns))
            out.add_rule(
                make_atom(known, *row),
                make_atom(every, *row),
                make_comparison("!=", row[place], ir.Const(None)),
            )
        return every, known

    def _kept_name(self, collection: str) -> str:
        """Return `name`, or for a view with sums, the scratch with those that do not fail."""
        place = self._views.fallible_sum_column(collection)
        return (
            self.name(collection) if place is None else self.materialized_sums(collection, place)[1]
        )

    def _add_view_rules(self, view: str, name: str) -> None:
        """Add the rules of a view, with the head `name`."""
        for rule in self._views.rules(view):
            union = joins_as_union(self._service, self._views, rule)
            head = name
            if union.matches is not None:
                scratch, reading = union.matches
                path = protocol_collection_name(f"view.{scratch.name}")
                head = self._out.add_scratch(path, scratch.columns).name
                (matches,) = atoms_of(reading)
                self._add_view_rule(name, reading, [replace(matches, collection=head)])
            for part in union.rules:
                body = (
                    replace(literal, collection=self._kept_name(literal.collection))
                    if isinstance(literal, ir.Atom)
                    else literal
                    for literal in part.body
                )
                self._add_view_rule(head, part, body)

    def _add_view_rule(self, head: str, rule: ir.Rule, body: Iterable[ir.Literal]) -> None:
        self._out.add_rule(ir.Atom(head, rule.args), *body, source=rule)  # type: ignore[arg-type]

    def _overlay_pending_writes(self, table: str) -> None:
        out = self._out
        service = self._service
        path = protocol_collection_name(f"view.{table}")
        changes = net_changes(
            out, service, table, self._pending[table], protocol_collection_name("unlogged"), path
        )
        view = out.add_scratch(path, without_keys(service.collections[table].columns))
        self._names[table] = view.name
        row = fresh_variables("v", len(view.order))
        key = row[: service.key_size(table)]
        stays = () if changes.masked is None else (negated_atom(changes.masked(ALL, *key)),)
        out.add_rule(view(*row), make_atom(table, *row), *stays)
        assert changes.rows is not None
        out.add_rule(view(*row), changes.rows(ALL, *row))
