"""Checks that a service can be partitioned, and finds the keys of each call.

A table is *split* if its first column is the one that `partition` names.  A value of that column is
a *key*.  All other tables together count as one key.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from bloomish import ir
from bloomish.checks.blind_deletes import blind_delete_body
from bloomish.checks.call_footprints import (
    CallValue,
    Origins,
    Route,
    RowAccess,
    exact_equality_type,
    table_accesses,
)
from bloomish.ir.errors import Message, ProgramError
from bloomish.ir.operation_signatures import Parameters
from bloomish.ir.service_structure import DUE, Written, is_timer_or_task, part_name, source_services
from bloomish.ir.text import type_text
from bloomish.ir.type_compatibility import former_names
from bloomish.ir.variable_binding import possible_assignments
from bloomish.ir.walk import atoms_of, group_by_columns

UNSPLIT = CallValue(ir.Const(()), ir.TupleOf(()))
"""The key of all tables that are not split."""
Path = tuple[int, ...]
"""Where a row has its partition key: a column, then a position in each nested tuple.  `()` means
`UNSPLIT`."""


@dataclass(frozen=True, slots=True)
class RowSelection:
    """The rows of `table` under the partition key `key` whose columns have the given origins.

    `bounded` says that there is at most one row for each value.
    """

    table: str
    key: CallValue
    columns: tuple[Origins, ...]
    bounded: bool


@dataclass(frozen=True, slots=True)
class CallKeys:
    """The keys of a call, and the rows that it needs to run."""

    keys: tuple[CallValue, ...]
    rows: tuple[RowSelection, ...]

    @property
    def has_several_keys(self) -> bool:
        """Whether a call may have several keys."""
        return len(self.keys) > 1 or any(origin.ranging for origin in self.keys)

    @property
    def coordinator_key(self) -> CallValue | None:
        """The key whose group must run the commit, or None.

        The call may need any number of rows under this key, which may be too many to send to
        another group.
        """
        keys = [rows.key for rows in self.rows if not rows.bounded and not rows.key.ranging]
        return max(keys, key=keys.count, default=None)


class Partitioning:
    """A service that is partitioned.  Creating this raises ProgramError if that is impossible."""

    def __init__(self, service: Written, span: ir.Span | None = None) -> None:
        assert service.service.partition is not None
        self._service = service
        self.by = service.service.partition.by
        self._groups = service.service.partition.groups
        self.split = [*filter(service.is_split, service.tables)]
        self._check_type(span or service.program.span)
        self._paths: dict[str, Path | None] = {}
        self.due: dict[str, Path] = {}
        """For each timer and task: where its due rows have their partition key."""
        for name in service.invariants:
            for rule in service.views.get(name, ()):
                self._check_local(rule, f"the invariant `{name}`", set())
        for name, operation in service.operations.items():
            if is_timer_or_task(operation):
                self._check_view(part_name(name, DUE), f"`{name}.due`", set())
                self.due[name] = self._partition_key_path(part_name(name, DUE)) or ()
        self.reach = {name: self._keys_of_call(name) for name in service.operations}

    def _check_type(self, span: ir.Span) -> None:
        tables = [self._service.collections[name] for name in self.split]
        if not tables:
            what = f"no table has `{self.by}` as its first column, so nothing would be split"
            fix = f"declare the column first, as in `table({self.by}=Key(str), ...)`"
            raise ProgramError(span, what, fix, code="SRV07")
        for table in tables:
            type_ = table.columns[0].type
            first = tables[0].columns[0].type
            if not exact_equality_type(type_) or exact_equality_type(type_) != exact_equality_type(
                first
            ):
                raise ProgramError(
                    table.span,
                    f"`{table.name}` cannot be split by `{self.by}` of the type {type_text(type_)}",
                    "give the column one type in all tables: str, int, bytes, UUID, date, an Enum, "
                    "or a tuple of these",
                    code="SRV07",
                )

    # --- the keys of a call

    def _keys_of_call(self, name: str) -> CallKeys:
        keys: list[CallValue] = []
        rows: list[RowSelection] = []
        touched = table_accesses(self._service, name)
        for access in touched:
            for key in self._keys_of_access(name, access):
                keys.append(key)
                if not access.writes or self._reads_to_write(access):
                    rows.append(self._row_selection(access.table, key, access.columns))
                if access.writes:
                    checked = self._invariant_rules_over({access.table})
                    rows += (
                        self._row_selection(table, key, ())
                        for _, faults in checked
                        for table in faults
                    )
        rows += self._rows_for_old_violations(
            rows, {access.table for access in touched if access.writes}
        )
        return CallKeys(tuple(dict.fromkeys(keys)), tuple(dict.fromkeys(rows)))

    def _keys_of_access(self, name: str, access: RowAccess) -> tuple[CallValue, ...]:
        if access.table not in self.split:
            return (UNSPLIT,)
        keys = access.columns[0]
        type_ = self._service.collections[access.table].columns[0].type
        if keys is not None and all(
            exact_equality_type(origin.type) == exact_equality_type(type_) for origin in keys
        ):
            return keys
        verb = "writes" if access.writes else "reads"
        why = f"that does not follow from the arguments of `{name}`"
        if keys is not None:
            why = f"that comes from a value of `{name}` whose type is not {type_text(type_)}"
        raise self._partitioning_error(
            access.rule,
            f"it {verb} `{access.table}` under a key {why}",
            f"pass the `{self.by}` as a parameter of `{name}`, or several as a set; "
            "a call must know its groups before it reads any row",
            "SRV20",
        )

    def _reads_to_write(self, access: RowAccess) -> bool:
        """Return whether the outcome of a write depends on the row that is there."""
        service = self._service
        rule = access.rule
        table = access.table
        _, kind = service.table_write_of_rule(rule) or ("", "put")
        if kind == "drop":
            return blind_delete_body(service, rule) is None
        conflicts = kind == "put" and rule.op == "<+" and service.key_size(table) < len(rule.args)
        return (
            kind == "add"
            or conflicts
            or any(table == minted_table for minted_table, _ in service.minted_key_columns())
        )

    def _invariant_rules_over(self, written: set[str]) -> Iterator[tuple[ir.Rule, list[str]]]:
        """Yield the rules of invariants over these tables, each with all tables that it reads."""
        service = self._service
        for name in service.invariants:
            for rule in service.views.get(name, ()):
                below = {
                    table
                    for atom in atoms_of(rule)
                    for table in service.base_tables(atom.collection)
                }
                if below & written:
                    yield rule, sorted(below)

    def _rows_for_old_violations(
        self, rows: list[RowSelection], written: set[str]
    ) -> list[RowSelection]:
        """Return the other rows that a call needs in order to tell an old violation from a new one.

        If a violation does not name its key, an incomplete set of another key's rows could look
        like the same violation.
        """
        return [
            self._row_selection(table, reached_rows.key, ())
            for rule, tables in self._invariant_rules_over(written)
            if next(self._key_paths_in_head(rule, self._keyed_atoms(rule)[0][1]), None) is None
            for reached_rows in rows
            if reached_rows.table in tables
            for table in tables
        ]

    def _row_selection(
        self, table: str, key: CallValue, known: tuple[Origins, ...]
    ) -> RowSelection:
        declared = self._service.collections[table].columns
        columns: list[Origins] = [None] * len(declared)
        for place, (column, origins) in enumerate(zip(declared, known, strict=False)):
            if exact_equality_type(column.type) and all(
                exact_equality_type(origin.type) == exact_equality_type(column.type)
                for origin in origins or ()
            ):
                columns[place] = origins
        if key != UNSPLIT:
            columns[0] = (key,)
        bounded = None not in columns[: self._service.key_size(table)]
        return RowSelection(table, key, tuple(columns), bounded)

    # --- invariants and `due` rules

    def _partition_key_path(self, name: str) -> Path | None:
        """Return where a collection's rows have their partition key; None if it reads no table."""
        if name in self._service.tables:
            return (0,) if name in self.split else ()
        if name not in self._paths:
            # A recursive rule must agree with the collection's other rules.
            self._paths[name] = None
            for rule in self._service.views.get(name, ()):
                for _, key in self._keyed_atoms(rule)[:1]:
                    if self._paths[name] is None:
                        self._paths[name] = next(self._key_paths_in_head(rule, key), None)
        return self._paths[name]

    def _keyed_atoms(self, rule: ir.Rule) -> list[tuple[ir.Atom, ir.Expr | None]]:
        """Return the atoms that depend on tables, each with its key; None if that is unknown."""
        paths = ((atom, self._partition_key_path(atom.collection)) for atom in atoms_of(rule))
        return [
            (atom, _canonical_row_key(rule, atom.args, path))
            for atom, path in paths
            if path is not None
        ]

    def _key_paths_in_head(self, rule: ir.Rule, key: ir.Expr | None) -> Iterator[Path]:
        """Yield the paths at which the head of a rule has this partition key."""
        if key == UNSPLIT.value:
            yield ()
        for place in group_by_columns(rule.args):
            type_ = self._service.collections[rule.head].columns[place].type
            for path in _paths_in(type_, (place,)):
                if key is not None and _canonical_row_key(rule, rule.args, path) == key:
                    yield path

    def _check_view(self, name: str, whose: str, seen: set[str]) -> None:
        if name in seen or name in self._service.tables:
            return
        seen.add(name)
        for rule in self._service.views.get(name, ()):
            self._check_local(rule, whose, seen)
            for _, key in self._keyed_atoms(rule)[:1]:
                if self._partition_key_path(name) not in [*self._key_paths_in_head(rule, key)]:
                    raise self._cross_partition_error(
                        rule,
                        whose,
                        f"the rows of `{name}` do not keep their `{self.by}` in a column",
                    )

    def _check_local(self, rule: ir.Rule, whose: str, seen: set[str]) -> None:
        for atom in atoms_of(rule):
            self._check_view(atom.collection, whose, seen)
        sources = self._keyed_atoms(rule)
        for atom, key in sources[1:]:
            first, other = sources[0]
            names = f"`{first.collection}` and `{atom.collection}`"
            if (key == UNSPLIT.value) != (other == UNSPLIT.value):
                raise self._cross_partition_error(
                    rule, whose, f"it joins {names}, of which only one is split"
                )
            if key is None or key != other:
                raise self._cross_partition_error(
                    rule, whose, f"it joins {names} under any two values of it"
                )
        if sources and next(self._key_paths_in_head(rule, sources[0][1]), None) is None:
            if any(isinstance(arg, ir.Aggregate) for arg in rule.args):
                raise self._cross_partition_error(
                    rule, whose, "it aggregates over all values of it"
                )
            if all(atom.negated for atom, _ in sources):
                raise self._cross_partition_error(
                    rule, whose, "it asks for the absence of rows in all groups"
                )
            if self._groups > 1 and self._holds_without_rows(rule, ()):
                why = f"its violations lack a column for the `{self.by}` whose rows are absent"
                raise self._cross_partition_error(rule, whose, why)

    def _holds_without_rows(self, rule: ir.Rule, above: tuple[str, ...]) -> bool:
        """Return whether a rule can derive a row for a key of which this group has no rows."""
        return rule.head not in above and all(
            atom.negated
            or any(
                self._holds_without_rows(view_rule, (*above, rule.head))
                for view_rule in self._service.views.get(atom.collection, ())
            )
            for atom, _ in self._keyed_atoms(rule)
        )

    def _cross_partition_error(self, rule: ir.Rule, whose: str, why: str) -> ProgramError:
        return self._partitioning_error(
            rule,
            f"{whose} must keep to one `{self.by}`, but {why}",
            f"begin each of its tables with `{self.by}`, and use one variable for that column; "
            "test what spans several keys in a `refuse` rule",
            "SRV21",
        )

    def _partitioning_error(self, rule: ir.Rule, why: str, fix: str, code: str) -> ProgramError:
        what = f"the rule `{rule.name}` prevents partitioning by `{self.by}`: {why}"
        return ProgramError(rule.span, what, fix, code=code)


def operations_with_rerouted_retries(old: ir.Program, new: ir.Program) -> Iterator[str]:
    """Yield the operations whose repeated calls would go to a group that does not know them.

    Only the lowest group of a call's keys remembers its answer.
    """
    services = source_services(old, new) or ()
    partitions = [service.service.partition for service in services]
    if not services or not all(partition and partition.groups > 1 for partition in partitions):
        return
    before, after = services
    was, now = (Partitioning(service).reach for service in services)
    for name, operation in after.operations.items():
        if operation.kind != "operation" or name not in before.operations:
            continue
        earlier = Parameters.of(before, name)
        present = Parameters.of(after, name)
        # Both lists have the old names of the arguments.  The caller comes last.
        names = [*(column.name for column in earlier.columns), ""]
        later = [
            *former_names(earlier.columns, present.columns),
            present.parameter_replaced_by_caller(earlier),
        ]
        if _deciding_keys(was[name], names) != _deciding_keys(now[name], later):
            yield Message(
                f"{name} reads or writes other partition keys, so a repeated call would go to "
                "another group, and take effect again",
                f"keep {name} as it was, and declare the new one under another name. "
                "Remove the old one when no caller repeats it",
            )


def _deciding_keys(reach: CallKeys, names: Sequence[str]) -> set[object]:
    """Return the keys that decide the lowest-numbered group of a call.

    The result is empty if that group is always group 0.
    """

    def by_name(route: Route) -> object:
        match route:
            case ("item", ("arguments",), int(place)):
                return ("argument", names[place])
            case ("const", _):
                return route
        return tuple(
            by_name(route_part) if isinstance(route_part, tuple) else route_part
            for route_part in route
        )

    return set() if UNSPLIT in reach.keys else {by_name(key.origin_route) for key in reach.keys}


def _paths_in(type_: ir.Type, path: Path) -> Iterator[Path]:
    yield path
    for place, item in enumerate(type_.items if isinstance(type_, ir.TupleOf) else ()):
        yield from _paths_in(item, (*path, place))


def _canonical_row_key(rule: ir.Rule, row: tuple[ir.HeadArg, ...], path: Path) -> ir.Expr | None:
    """Return the key of a row in a canonical form, or None if it may be anything."""
    if not path:
        return UNSPLIT.value
    value = row[path[0]]
    if isinstance(value, (ir.Wild, ir.Aggregate)):
        return None
    for place in path[1:]:
        value = ir.Field(value, place, UNSPLIT.type)
    key = _canonical_expression(value, rule, frozenset())
    return None if isinstance(key, ir.Wild) else key


def _canonical_expression(value: ir.Expr, rule: ir.Rule, within: frozenset[str]) -> ir.Expr:
    """Return an expression in which a variable is replaced by what the body says that it equals."""
    if isinstance(value, ir.Field):
        container = _canonical_expression(value.of, rule, within)
        if isinstance(container, ir.TupleExpr) and value.place < len(container.items):
            return _canonical_expression(container.items[value.place], rule, within)
        return replace(value, of=container, type=UNSPLIT.type)
    if isinstance(value, ir.Var) and value.name not in within:
        tests = (literal.test for literal in rule.body if isinstance(literal, ir.Condition))
        for test in tests:
            for pair in possible_assignments(test):
                name, other = pair
                if name == value.name and (not isinstance(other, ir.Var) or other.name < name):
                    return _canonical_expression(other, rule, within | {name})
    return value
