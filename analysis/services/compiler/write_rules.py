"""What one call does to one table: it puts, drops, sets, adds or merges.  Some pairs conflict.

A `set` in a free call sends only the changed columns to the log.  So it does not overwrite a
concurrent change of another column.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from bloomish import ir
from bloomish.analysis.services.compiler.base_and_pending_state import (
    ChangeScratches,
    StateCollections,
    packed_write,
    replaces_rows,
    with_updated_columns,
)
from bloomish.analysis.services.compiler.magic_sets import BodyRewriter, per_call_head
from bloomish.analysis.services.compiler.program_builder import (
    ANY,
    CALL,
    INT,
    STR,
    WILD,
    Scratch,
    fresh_variables,
    make_atom,
    make_comparison,
    negated_atom,
    without_keys,
)
from bloomish.analysis.services.compiler.sets_in_any_columns import with_set_marks
from bloomish.checks.blind_deletes import blind_delete_body
from bloomish.ir.column_updates import set_column_indices
from bloomish.ir.service_structure import ID, Written, part_name
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import aggregate_kinds, variables_of
from bloomish.lattices.builtin_lattice_types import leaf_types
from bloomish.programs.serving.functions import has_an_untyped_set

Body = list[ir.Literal]
LARGEST = 1 << 62
"""A call fails if it would move a counter beyond this bound, or further beyond it.  That leaves
room, so that the additions of free calls never overflow."""
LARGEST_EARLY_ADD = 1 << 31
_EXCLUSIVE = (
    ("add", "drop"),
    ("merge", "drop"),
    ("merge", "put"),
    ("set", "drop"),
    ("set", "put"),
    ("set", "insert"),
)
"""The pairs of writes that a call must not both make to the same key."""


def exceeds_limit_test(value: ir.Expr, limit: int) -> ir.Condition:
    """Return the test that a number is further from 0 than a limit."""
    above = ir.Binary(">", value, ir.Const(limit))
    below = ir.Binary("<", value, ir.Const(-limit))
    return ir.Condition(ir.Binary("or", above, below))


def _has_one_value(service: Written, rule: ir.Rule) -> bool:
    """Return whether the call and the key determine a rule's row, so its writes never conflict."""
    if rule.head not in service.tables or aggregate_kinds(rule):
        return False
    size = service.key_size(rule.head)
    before = -1
    columns = service.collections[rule.head].columns[:size]
    # A key column may convert its value, such as an int to a float.  Then two values may give the
    # same key.
    known = {
        arg.name
        for arg, column in zip(rule.args, columns, strict=False)
        if isinstance(arg, ir.Var) and column.type in (INT, STR)
    }
    while len(known) > before:
        before = len(known)
        for body_atom in filter(is_positive, rule.body):
            name = body_atom.collection
            is_call = any(name in (call, part_name(call, ID)) for call in service.operations)
            if is_call or name in service.tables:
                key = () if is_call else body_atom.args[: service.key_size(name)]
                if WILD not in key and all(variables_of(arg) <= known for arg in key):
                    known.update(arg.name for arg in body_atom.args if isinstance(arg, ir.Var))
    return all(variables_of(arg) <= known for arg in rule.args[size:])


def compile_writes(
    reader: BodyRewriter, table: str, rules: Sequence[ir.Rule], body_of: Callable[[ir.Rule], Body]
) -> TableWrites:
    """Add the rules of an operation that write to a table, and return these writes.

    `body_of` rewrites the body of one of the rules.
    """
    return _WriteCompiler(reader, table, body_of).compile(rules)


class _WriteCompiler:
    def __init__(
        self, reader: BodyRewriter, table: str, body_of: Callable[[ir.Rule], Body]
    ) -> None:
        self._reader = reader
        self._out = reader.out
        self._service = reader.service
        self._body_of = body_of
        self._table = table
        self._columns = without_keys(self._service.collections[table].columns)
        self._size = self._service.key_size(table)
        self._row = fresh_variables("v", len(self._columns))
        self._key = self._row[: self._size]
        self._made: dict[str, Scratch] = {}
        self._cells: dict[int, Scratch] = {}

    def compile(self, rules: Sequence[ir.Rule]) -> TableWrites:
        for number, rule in enumerate(rules):
            _, kind = self._service.table_write_of_rule(rule) or ("", "put")
            if kind == "drop":
                self._compile_drop(rule)
            elif kind == "add":
                self._compile_add(rule, number)
            elif kind == "set":
                self._compile_set(rule)
            else:
                self._compile_put(rule, kind, number)
        coming = [rule for rule in rules if rule.op != "<-"]
        return TableWrites(
            table=self._table,
            columns=self._columns,
            key_size=self._size,
            changes=self._derive_changes(replaces_rows(rules, self._table)),
            scratches=self._made,
            cells=self._cells,
            state=self._reader.state,
            has_one_value=len(coming) == 1 and _has_one_value(self._service, coming[0]),
        )

    def _scratch(self, name: str, *more: ir.Column, keys: bool = False) -> Scratch:
        if name not in self._made:
            columns = self._columns[: self._size] if keys else self._columns
            path = f"{self._reader.path}.{self._table}.{name}"
            self._made[name] = self._out.add_per_call_scratch(path, (*columns, *more))
        return self._made[name]

    def _stored_row_atom(self, *row: ir.Expr) -> ir.Atom:
        return make_atom(self._reader.state.name(self._table), *row)

    def _row_and_body(self, rule: ir.Rule) -> tuple[tuple[ir.Expr, ...], Body]:
        """Return the row of a rule's head without aggregates, and the body that derives it."""
        if not aggregate_kinds(rule):
            return per_call_head(rule), self._body_of(rule)  # type: ignore[return-value]
        rows = self._out.add_per_call_scratch(
            f"{self._reader.path}.{self._table}.total", self._columns
        )
        self._out.add_rewritten_rule(rule, rows(CALL, *per_call_head(rule)), self._body_of(rule))
        return self._row, [rows(CALL, *self._row)]

    def _compile_drop(self, rule: ir.Rule) -> None:
        blind = blind_delete_body(self._service, rule)
        row, body = self._row_and_body(rule if blind is None else replace(rule, body=blind))
        if blind is None and self._stored_row_atom(*row) not in body:
            # A value may have a narrower type than its column, such as an int for a Decimal.
            # Passing it through the head of a scratch converts it.
            variant = ir.TupleExpr(
                row[self._size :] if self._service.has_lattice_columns(self._table) else ()
            )
            named = self._scratch("named", ir.Column("variant", ANY))
            self._out.add_rule(named(CALL, *row, variant), *body, source=rule)
            row = self._row
            body = [named(CALL, *self._row, WILD), self._stored_row_atom(*self._row)]
        head = self._scratch("drop", keys=True)(CALL, *row[: self._size])
        self._out.add_rule(head, *body, source=rule)

    def _compile_add(self, rule: ir.Rule, number: int) -> None:
        *key, amount = per_call_head(rule)
        if not aggregate_kinds(rule):
            amount = ir.Aggregate("sum", amount)  # type: ignore[arg-type]
        terms = self._scratch("terms", ir.Column("rule", INT))
        head = terms(CALL, *key, amount, ir.Const(number))
        self._out.add_rewritten_rule(rule, head, self._body_of(rule))

    def _compile_set(self, rule: ir.Rule) -> None:
        out = self._out
        path = f"{self._reader.path}.{self._table}"
        row, body = self._row_and_body(rule)
        wanted = out.add_per_call_scratch(f"{path}.wanted", self._columns)
        out.add_rule(wanted(CALL, *row), *body, source=rule)
        for place in set_column_indices(rule):
            column = self._columns[place]
            if place not in self._cells:
                columns = (*self._columns[: self._size], column)
                self._cells[place] = out.add_per_call_scratch(f"{path}.new_{column.name}", columns)
            out.add_rule(
                self._cells[place](CALL, *self._key, self._row[place]), wanted(CALL, *self._row)
            )

    def _set_rows(self) -> Scratch:
        """Return the stored rows whose columns are set, with the new values."""
        path = f"{self._reader.path}.{self._table}"
        old = self._out.add_per_call_scratch(f"{path}.old", self._columns)
        for cells in self._cells.values():
            self._out.add_rule(
                old(CALL, *self._row),
                cells(CALL, *self._key, WILD),
                self._stored_row_atom(*self._row),
            )
        return with_updated_columns(self._out, path, CALL, old, self._size, self._cells)

    def _compile_put(self, rule: ir.Rule, kind: str, number: int) -> None:
        row, body = self._row_and_body(rule)
        if kind == "merge":
            head = self._scratch("merge")(CALL, *row)
        elif self._service.has_lattice_columns(self._table):
            # Two puts must not merge, so their values are also part of the key.
            variant = ir.TupleExpr(row[self._size :])
            head = self._scratch("variants", ir.Column("variant", ANY))(CALL, *row, variant)
        else:
            inserts = rule.op == "<+" and len(row) > self._size
            head = self._scratch("insert" if inserts else "put")(CALL, *row)
        self._out.add_rule(head, *body, source=rule)

    def _derive_changes(self, has_replacements: bool) -> ChangeScratches:
        """Derive the keys whose rows are removed, and the rows that are added."""
        out = self._out
        made = self._made
        row = self._row
        key = self._key
        if "variants" in made:
            out.add_rule(self._scratch("put")(CALL, *row), made["variants"](CALL, *row, WILD))
        if self._cells:
            made["set"] = self._set_rows()
        if "terms" in made:
            total = ir.Aggregate("sum", row[-1])
            out.add_rule(self._scratch("add")(CALL, *key, total), made["terms"](CALL, *row, WILD))
            before = ir.Var("before")
            added = made["add"](CALL, *row)
            sums = self._scratch("sum")
            out.add_rule(sums(CALL, *row), added, negated_atom(self._stored_row_atom(*key, WILD)))
            after = ir.Binary("+", before, row[-1])
            out.add_rule(sums(CALL, *key, after), added, self._stored_row_atom(*key, before))
        masking = [name for name in ("put", "add", "set") if name in made and row != key]
        # Without a key column, as in a counter of one number, `<+-` would find no row to replace.
        replaces = bool(masking and self._size) and "merge" not in made
        if masking and (not replaces or "insert" in made or self._service.invariants):
            masked = self._scratch("masked", keys=True)(CALL, *key)
            for name in masking:
                out.add_rule(masked, made[name](CALL, *row))
            if "drop" in made:
                out.add_rule(masked, made["drop"](CALL, *key))
        coming = [made[name] for name in ("put", "insert", "merge", "sum", "set") if name in made]
        if len(coming) > 1:
            for rows in coming:
                out.add_rule(self._scratch("rows")(CALL, *row), rows(CALL, *row))
        rows_ = made.get("rows") or next(iter(coming), None)
        dropped = made.get("drop")
        ended = [[dropped(CALL, *key)]] if dropped else []
        ended += [[made["put"](CALL, *row)]] if has_replacements and "put" in made else []
        return ChangeScratches(made.get("masked") or dropped, rows_, dropped, replaces, ended)


@dataclass(frozen=True)
class TableWrites:
    """The writes of an operation to a table."""

    table: str
    columns: tuple[ir.Column, ...]
    key_size: int
    changes: ChangeScratches
    scratches: Mapping[str, Scratch]
    """The rows of each kind of write, and of the steps that lead to `changes`."""
    cells: Mapping[int, Scratch]
    """For the index of each column that is set: the keys and their new values."""
    state: StateCollections
    """The state before the call."""
    has_one_value: bool
    """Whether a call gives each key at most one row."""

    @property
    def row(self) -> tuple[ir.Var, ...]:
        """The variables that the bodies below use for a row."""
        return fresh_variables("v", len(self.columns))

    @property
    def key(self) -> tuple[ir.Var, ...]:
        """The variables of `row` that hold its key."""
        return self.row[: self.key_size]

    def conflict_bodies(self) -> Iterator[Body]:
        """Yield bodies that bind `key` to each key with a conflict."""
        made = self.scratches
        row = self.row
        key = self.key
        other = (*key, *fresh_variables("w", len(row) - self.key_size))
        differ = make_comparison(
            "!=", ir.TupleExpr(row[self.key_size :]), ir.TupleExpr(other[self.key_size :])
        )
        if "variants" in made:
            yield [made["variants"](CALL, *row, WILD), made["variants"](CALL, *other, WILD), differ]
        elif row != key and made.keys() & {"put", "insert", "set"} and not self.has_one_value:
            assert self.changes.rows is not None
            yield [self.changes.rows(CALL, *row), self.changes.rows(CALL, *other), differ]
        if "insert" in made:
            masked = self.changes.masked
            stays = [] if masked is None else [negated_atom(masked(CALL, *key))]
            stored = make_atom(self.state.name(self.table), *other)
            yield [made["insert"](CALL, *row), stored, differ, *stays]
        for first_kind, second_kind in _EXCLUSIVE:
            if first_kind in made and second_kind in made:
                yield [
                    made[first_kind](CALL, *row),
                    made[second_kind](CALL, *(key if second_kind == "drop" else other)),
                ]

    def overflow_bodies(self, early: bool) -> Iterator[Body]:
        """Yield bodies that hold if an add is too large."""
        if "add" not in self.scratches:
            return
        added = self.scratches["add"](CALL, *self.row)
        total = ir.Var("total")
        sums = self.scratches["sum"](CALL, *self.key, total)
        amount = self.row[-1]
        if early:
            yield [added, exceeds_limit_test(amount, LARGEST_EARLY_ADD)]
            yield [sums, exceeds_limit_test(total, LARGEST)]
        else:
            zero = ir.Const(0)
            yield [
                added,
                sums,
                make_comparison(">", total, ir.Const(LARGEST)),
                make_comparison(">", amount, zero),
            ]
            yield [
                added,
                sums,
                make_comparison("<", total, ir.Const(-LARGEST)),
                make_comparison("<", amount, zero),
            ]

    def untyped_set_bodies(self) -> Iterator[Body]:
        """Yield bodies that hold if a write has a set in a column of type `Any`."""
        made = self.scratches
        row = self.row
        key = self.key
        written = [(made[name], row) for name in ("put", "insert", "add", "merge") if name in made]
        written += ((cells, (*key, row[place])) for place, cells in self.cells.items())
        written += [(made["drop"], key)] if "drop" in made else []
        untyped = [
            variable
            for variable, column in zip(row, self.columns, strict=True)
            if ANY in leaf_types(column.type)
        ]
        for rows, values in written:
            if tested := tuple(variable for variable in values if variable in untyped):
                call = ir.Call(has_an_untyped_set._decl.name, (ir.TupleExpr(tested),))
                yield [rows(CALL, *values), ir.Condition(call)]

    def counter_decrement(self) -> tuple[ir.Expr, ir.Expr, Body]:
        """Return the amount by which a call lowers a counter, the value left, and the body."""
        amount = self.row[-1]
        left = ir.Var("total")
        added = self.scratches["add"](CALL, *self.row)
        sums = self.scratches["sum"](CALL, *self.key, left)
        return ir.Unary("-", amount), left, [added, make_comparison("<", amount, ir.Const(0)), sums]

    def packed_writes(self, marks: bool) -> Iterator[tuple[ir.Expr, Body]]:
        """Yield each write as the tuple that a pending call stores, with the body that derives it.

        With `marks`, the sets in columns of `Any` survive a message.
        """
        made = self.scratches
        row = self.row
        key = self.key
        sent = with_set_marks(row, self.columns) if marks else row
        for name, kind in (("put", "put"), ("insert", "put"), ("add", "add"), ("merge", "merge")):
            if name in made:
                yield packed_write(self.table, kind, sent), [made[name](CALL, *row)]  # type: ignore[arg-type]
        for place, cells in self.cells.items():
            (value,) = with_set_marks([row[place]], [ir.Column("", ANY)]) if marks else [row[place]]
            write = packed_write(
                self.table, "set", (*sent[: self.key_size], ir.Const(place), value)
            )
            yield write, [cells(CALL, *key, row[place])]
        if "drop" in made:
            rows = self.changes.rows
            rest = (WILD for _ in row[self.key_size :])
            beaten = [] if rows is None else [negated_atom(rows(CALL, *key, *rest))]
            write = packed_write(self.table, "drop", sent[: self.key_size])
            yield write, [made["drop"](CALL, *key), *beaten]
