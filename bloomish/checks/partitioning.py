"""Checks that a service can be partitioned, and finds the keys of each call.

A table is *split* if it has the column that `partition` names: as its first column, unless the
author says `anywhere`.  A value of that column is a *key*.  All other tables together count as one
key.  A call that only reads *copied* tables does not need that key.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from bloomish import ir
from bloomish.checks.blind_deletes import blind_delete_body
from bloomish.checks.call_footprints import (
    ARGUMENTS,
    CallValue,
    Origins,
    Route,
    RowAccess,
    atoms_with_same_key,
    exact_equality_type,
    invariant_check_accesses,
    table_accesses,
)
from bloomish.checks.partition_locality import UNSPLIT, KeyLocality, Path
from bloomish.ir.column_updates import set_column_indices
from bloomish.ir.errors import Message, ProgramError
from bloomish.ir.operation_signatures import Parameters
from bloomish.ir.service_structure import DUE, Written, is_timer_or_task, part_name, source_services
from bloomish.ir.text import type_text
from bloomish.ir.type_compatibility import former_names
from bloomish.ir.walk import variables_of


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
    copies: tuple[str, ...] = ()
    """The copied tables that the call reads in the group which runs it."""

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


class Partitioning(KeyLocality):
    """A service that is partitioned.  Creating this raises ProgramError if that is impossible."""

    def __init__(self, service: Written, span: ir.Span | None = None) -> None:
        super().__init__(service)
        self._check_type(span or service.program.span)
        for table in filter(service.is_split_beside_key, self.split):
            self._check_rows_keep_their_group(table)
        self._check_parents_stay()
        self.due: dict[str, Path] = {}
        """For each timer and task: where its due rows have their partition key."""
        for name in service.invariants:
            self.check_invariant(name)
        for name, operation in service.operations.items():
            if is_timer_or_task(operation):
                self.check_due_rules(name)
                self.due[name] = self._partition_key_path(part_name(name, DUE)) or ()
        self.reach = {name: self._keys_of_call(name) for name in service.operations}

    def _check_type(self, span: ir.Span) -> None:
        tables = [self._service.collections[name] for name in self.split]
        if not tables:
            what = f"no table has `{self.by}` as its first column, so nothing would be split"
            fix = (
                f"declare the column first, as in `table({self.by}=Key(str), ...)`, or add "
                "`anywhere=True` to `partition`"
            )
            raise ProgramError(span, what, fix, code="SRV07")
        for table in tables:
            type_ = self._key_type(table.name)
            first = self._key_type(tables[0].name)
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

    def _key_type(self, table: str) -> ir.Type:
        return self._service.collections[table].columns[self.split[table]].type

    def _check_rows_keep_their_group(self, table: str) -> None:
        """Refuse a table that is split beside its key, unless no key can occur in two groups."""
        service = self._service
        place = self.split[table]
        minted = [column for name, column in service.minted_key_columns() if name == table]
        if not minted:
            raise ProgramError(
                service.collections[table].span,
                f"`{table}` cannot be split by `{self.by}`: that column is no part of its key, and "
                "the key is not the id of a call, so one key could occur in two groups",
                f"write `{self.by}=Key(...)`; or keep the table in group 0, with `.copied(...)` or "
                "with another name for the column",
                code="SRV07",
            )
        for name in service.operations:
            for rule in service.operation_rules(name):
                if rule.head != table or rule.op == "<-":
                    continue
                prefixes = (service.prefix_of_id(name, rule, rule.args[at]) for at in minted)
                stored = atoms_with_same_key(service, table, rule.args, rule.body)
                is_new = any(prefix is not None for prefix in prefixes)
                if not is_new and all(row.args[place] != rule.args[place] for row in stored):
                    raise self._partitioning_error(
                        rule,
                        f"it could give a row of `{table}` another `{self.by}`",
                        f"match the stored row with its `{self.by}`, and keep that value; or write "
                        f"`{self.by}=Key(...)`",
                        "SRV20",
                    )

    # --- references to copied tables

    def _check_parents_stay(self) -> None:
        for name in self._service.operations:
            for rule in self._service.operation_rules(name):
                if rule.op == "<-" and rule.head in self.parents:
                    raise self._partitioning_error(
                        rule,
                        f"it deletes from the copied table `{rule.head}`, to which rows of other "
                        "groups may refer",
                        "keep the row, and mark it as retired; or remove the reference",
                        "SRV21",
                    )

    def _parent_accesses(self, name: str) -> list[RowAccess]:
        """Return the copied rows that a call reads to check the references of its writes."""
        rules = self._service.operation_rules(name)
        children = {
            reference.name
            for reference in self._service.transitive_view_rules(self._service.invariants)
            if reference.name in self._references
            if any(self._may_name_new_parent(rule, reference) for rule in rules)
        }
        if not children:
            return []
        return [
            access
            for access in invariant_check_accesses(self._service, name)
            if access.rule.name in children and access.table in self._copied
        ]

    def _may_name_new_parent(self, rule: ir.Rule, reference: ir.Rule) -> bool:
        """Return whether a rule may write a child row whose reference must be checked."""
        (child,) = self._local_atoms(reference)
        table, kind = self._service.table_write_of_rule(rule) or ("", "drop")
        if table != child.collection or kind == "drop":
            return False
        others = (literal for literal in reference.body if literal != child)
        used = set[str]().union(*map(variables_of, (*others, *reference.args)))
        return kind != "set" or any(
            not isinstance(arg, (ir.Wild, ir.Var)) or variables_of(arg) & used
            for arg in (child.args[place] for place in set_column_indices(rule))
        )

    # --- the keys of a call

    def _keys_of_call(self, name: str) -> CallKeys:
        keys: list[CallValue] = []
        rows: list[RowSelection] = []
        touched = table_accesses(self._service, name)
        written = {access.table for access in touched if access.writes}
        touched += self._parent_accesses(name)
        unsplit = [access for access in touched if access.table not in self.split]
        copies: list[str] = []
        if all(access.table in self._copied and not access.writes for access in unsplit):
            copies = sorted({access.table for access in unsplit})
            touched = [access for access in touched if access.table in self.split]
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
        rows += self._rows_for_old_violations(rows, written)
        if copies and not keys:
            keys += self._key_parameter(name)
        return CallKeys(tuple(dict.fromkeys(keys)), tuple(dict.fromkeys(rows)), tuple(copies))

    def _key_parameter(self, name: str) -> list[CallValue]:
        """Return the parameter that is named like the partition column, if a call has one."""
        key_type = exact_equality_type(self._key_type(next(iter(self.split))))
        return [
            CallValue(ir.Field(ARGUMENTS, place, parameter.type), parameter.type)
            for place, parameter in enumerate(self._service.collections[name].columns)
            if parameter.name == self.by and exact_equality_type(parameter.type) == key_type
        ]

    def _keys_of_access(self, name: str, access: RowAccess) -> tuple[CallValue, ...]:
        if access.table not in self.split:
            return (UNSPLIT,)
        keys = access.columns[self.split[access.table]]
        type_ = self._key_type(access.table)
        if keys is not None and all(
            exact_equality_type(origin.type) == exact_equality_type(type_) for origin in keys
        ):
            return keys
        verb = "writes" if access.writes else "reads"
        why = f"that does not follow from the arguments of `{name}`"
        if keys is not None:
            why = f"that comes from a value of `{name}` whose type is not {type_text(type_)}"
        fix = (
            f"pass the `{self.by}` as a parameter of `{name}`, or several as a set; "
            "a call must know its groups before it reads any row"
        )
        if keys is None and self._service.is_split_beside_key(access.table):
            key = self._service.collections[access.table].columns[0].name
            atom = f"{access.table}({key}={key}, {self.by}={self.by})"
            fix = f"add `& {atom}` to the rule, with the `{self.by}` from a parameter of `{name}`"
        what = f"it {verb} `{access.table}` under a key {why}"
        raise self._partitioning_error(access.rule, what, fix, "SRV20")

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
                    for atom in self._local_atoms(rule)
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
            columns[self.split[table]] = (key,)
        bounded = None not in columns[: self._service.key_size(table)]
        return RowSelection(table, key, tuple(columns), bounded)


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
