"""Proposes a partition column for a service, and the edits that would keep more calls at home.

A value of that column is a *tenant*.  Each call is judged twice: as it is written, and as if the
edits were made.  The second judgement is an estimate, since no rule is rewritten.  The author makes
the edits, and `checks/partitioning.py` then has the last word.

With whom a call coordinates:

- With nobody, if it is free.  A partitioned service has no free calls, so it then needs its
  tenant's log.
- With one tenant, if it touches the rows of one tenant, and otherwise only reads copied tables.
- With the shared tables, if it touches a table that is not split.  It passes the log of group 0.
- With several tenants, if it names several tenants, and so may be a cross-group commit.
- With all, if it touches rows whose tenant its arguments do not name.  Such a service does not load
  with `partition`.

A line `lock` names a call that needs both tenants and shared tables.  All shared tables have one
lock.  So if such a call is under way when a group goes down, no other call can write to them for
five seconds or more.  In JSON, the call has these tables in `locks_shared`.

Each line `edit` proposes a change that keeps more calls within one tenant, or away from the shared
tables.  The lines `lost` say which invariants and keys would then hold only within one tenant.  The
column "after the edits" is an estimate.
"""

from collections.abc import Container, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Literal

from bloomish import ir
from bloomish.checks.call_footprints import (
    ARGUMENTS,
    CallValue,
    RowAccess,
    accesses_within_one_key,
    exact_equality_type,
    table_accesses,
)
from bloomish.checks.partition_locality import KeyLocality
from bloomish.ir.errors import BloomishError, ProgramError
from bloomish.ir.service_structure import Written, is_timer_or_task
from bloomish.ir.walk import atoms_of

Scope = Literal["nobody", "one tenant", "the shared tables", "several tenants", "all"]
"""Among whom a call must coordinate."""
AT_HOME = ("nobody", "one tenant")


@dataclass(frozen=True)
class CallScope:
    """Among whom an operation or a query must coordinate: as it is written, and after the edits."""

    name: str
    kind: str
    as_written: Scope
    edited: Scope
    locks_shared: tuple[str, ...] = ()
    """The shared tables for which the call, as it is written, locks group 0 beside its tenants."""


@dataclass(frozen=True)
class PartitionProposal:
    """What it would mean to partition a service by one column."""

    column: str
    split: tuple[str, ...]
    """The tables that would be split, after the edits."""
    calls: tuple[CallScope, ...]
    edits: tuple[str, ...]
    lost: tuple[str, ...]
    """The invariants, keys and `due` rules that would no longer hold across tenants."""

    @property
    def at_home(self) -> tuple[int, int]:
        """How many calls need at most one tenant: as they are written, and after the edits."""
        as_written = sum(call.as_written in AT_HOME for call in self.calls)
        return as_written, sum(call.edited in AT_HOME for call in self.calls)


def propose_partitions(service: Written, free: Container[str]) -> list[PartitionProposal]:
    """Return a proposal for each column that could split a table, the best one first."""
    columns = dict.fromkeys(
        column.name
        for table in service.tables
        for column in service.collections[table].columns
        if exact_equality_type(column.type) and column.type != ir.Plain("bool")
    )
    if not columns:
        raise BloomishError(
            "no table has a column by which it could be split",
            fix="give the tables a column such as `tenant=Key(str)`",
        )

    def merit(proposal: PartitionProposal) -> tuple[bool, int, int]:
        # A column that is in no key, and in only one table, hardly names a tenant.
        uses = [
            place < service.key_size(table)
            for table in service.tables
            for place, column in enumerate(service.collections[table].columns)
            if column.name == proposal.column
        ]
        is_likely = any(uses) or len(uses) > 1
        return is_likely, sum(proposal.at_home) - len(proposal.lost), -len(proposal.edits)

    proposals = [_Proposer(service, column, free).proposal() for column in columns]
    return sorted(proposals, key=merit, reverse=True)


def _partitioned_by(service: Written, column: str, copied: Sequence[str]) -> Written:
    declared = replace(
        service.service,
        partition=ir.Partition(column, 2, anywhere=True),
        copied=tuple((table, 1.0) for table in copied),
    )
    return Written(replace(service.program, service=declared))


def _listed(names: Sequence[str]) -> str:
    return ", ".join(f"`{name}`" for name in dict.fromkeys(names))


class _Proposer:
    def __init__(self, service: Written, column: str, free: Container[str]) -> None:
        self._column = column
        self._free = free
        self._copied = [table for table, _ in service.service.copied]
        self._service = service = _partitioned_by(service, column, self._copied)
        self._split = [*filter(service.is_split, service.tables)]
        minted = {table for table, _ in service.minted_key_columns()}
        self._unkeyed = [
            table
            for table in filter(service.is_split_beside_key, self._split)
            if table not in minted
        ]
        """The tables that can be split only if the column joins their key."""
        self._as_written = {name: table_accesses(service, name) for name in service.operations}
        self._edited = {
            name: accesses_within_one_key(service, name, self._own_key(name))
            for name in service.operations
        }
        self._extended: list[str] = []
        """The tables that lack the column, but whose rows belong to tenants."""
        while more := [*filter(self._belongs_to_tenants, self._shared_tables())]:
            self._extended += more
        self._to_copy = [*filter(self._is_worth_copying, self._shared_tables())]

    def proposal(self) -> PartitionProposal:
        calls = tuple(
            CallScope(
                name,
                operation.kind,
                self._scope_as_written(name),
                self._scope_edited(name),
                self._locked_shared_tables(name),
            )
            for name, operation in self._service.operations.items()
        )
        split = (*self._split, *self._extended)
        return PartitionProposal(self._column, split, calls, (*self._edits(),), (*self._losses(),))

    # --- the tables

    def _shared_tables(self) -> list[str]:
        others = {*self._split, *self._extended, *self._copied}
        return [table for table in self._service.tables if table not in others]

    def _belongs_to_tenants(self, table: str) -> bool:
        """Return whether a table refers to split rows, or each writer has one tenant."""
        if any(
            child == table and parent in (*self._split, *self._extended)
            for _, child, parent in self._references()
        ):
            return True
        writers = [
            name
            for name, accesses in self._edited.items()
            if any(access.writes and access.table == table for access in accesses)
        ]
        return bool(writers) and all(map(self._has_one_tenant, writers))

    def _is_worth_copying(self, table: str) -> bool:
        """Return whether a table is a parent of split rows, or a tenant's call only reads it."""
        split = (*self._split, *self._extended)
        if any(parent == table and child in split for _, child, parent in self._references()):
            return True
        return any(
            {access.writes for access in accesses if access.table == table} == {False}
            for name, accesses in self._edited.items()
            if self._has_one_tenant(name)
        )

    def _references(self) -> Iterator[tuple[str, str, str]]:
        """Yield each invariant that is a reference, with its child table and its parent table."""
        service = self._service
        for name in service.invariants:
            for rule in service.views.get(name, ()):
                match sorted(atoms_of(rule), key=lambda atom: atom.negated):
                    case [ir.Atom(child, _, False), ir.Atom(parent, args, True)]:
                        if child in service.tables and parent in service.tables:
                            if ir.Wild() not in args[: service.key_size(parent)]:
                                yield name, child, parent

    # --- the calls

    def _own_key(self, name: str) -> CallValue:
        """Return the call's only tenant, or else the parameter that names it, perhaps a new one."""
        keys = self._keys(self._as_written[name], self._split) - {None}
        parameters = self._service.collections[name].columns
        if len(keys) == 1 and (key := keys.pop()) is not None and not key.ranging:
            return key
        for place, parameter in enumerate(parameters):
            if parameter.name == self._column:
                return CallValue(ir.Field(ARGUMENTS, place, parameter.type), parameter.type)
        return CallValue(ir.Field(ARGUMENTS, len(parameters), ir.Plain("str")), ir.Plain("str"))

    def _keys(self, accesses: Sequence[RowAccess], split: Sequence[str]) -> set[CallValue | None]:
        """Return the tenants whose rows a call touches.  None stands for any tenant."""
        return {
            key
            for access in accesses
            if access.table in split
            for key in access.columns[self._service.partition_place(access.table) or 0] or (None,)
        }

    def _has_one_tenant(self, name: str) -> bool:
        scope = self._scope_of_keys(self._keys(self._edited[name], self._split))
        if scope == "nobody" and is_timer_or_task(self._service.operations[name]):
            return not self._service.base_tables(f"{name}.due").isdisjoint(self._split)
        return scope == "one tenant"

    def _scope_of_keys(self, keys: set[CallValue | None]) -> Scope:
        if None in keys:
            return "all"
        if len(keys) > 1 or any(key and key.ranging for key in keys):
            return "several tenants"
        return "one tenant" if keys else "nobody"

    def _scope(
        self,
        name: str,
        accesses: Sequence[RowAccess],
        keys: set[CallValue | None],
        split: Sequence[str],
        copied: Sequence[str],
    ) -> Scope:
        if name in self._free:
            return "nobody"
        scope = self._scope_of_keys(keys)
        shared = any(access.table not in split for access in accesses)
        if scope == "nobody" and shared and not self._has_tenant_parameter(name):
            return "the shared tables"
        if scope in AT_HOME and self._needed_shared_tables(accesses, split, copied):
            return "the shared tables"
        return "one tenant" if scope == "nobody" and shared else scope

    def _needed_shared_tables(
        self, accesses: Sequence[RowAccess], split: Sequence[str], copied: Sequence[str]
    ) -> list[str]:
        """Return the tables that a call needs from group 0, because no copy will do."""
        written = {access.table for access in accesses if access.writes}
        checked = (parent for _, child, parent in self._references() if child in written)
        tables = {*(access.table for access in accesses), *checked} - {*split}
        return sorted(table for table in tables if table in written or table not in copied)

    def _locked_shared_tables(self, name: str) -> tuple[str, ...]:
        accesses = self._as_written[name]
        split = [table for table in self._split if table not in self._unkeyed]
        if self._scope_of_keys(self._keys(accesses, split)) in ("nobody", "all"):
            return ()
        return (*self._needed_shared_tables(accesses, split, self._copied),)

    def _has_tenant_parameter(self, name: str) -> bool:
        parameters = self._service.collections[name].columns
        return any(parameter.name == self._column for parameter in parameters)

    def _scope_as_written(self, name: str) -> Scope:
        accesses = self._as_written[name]
        split = [table for table in self._split if table not in self._unkeyed]
        return self._scope(name, accesses, self._keys(accesses, split), split, self._copied)

    def _scope_edited(self, name: str) -> Scope:
        accesses = self._edited[name]
        keys = self._keys(accesses, self._split)
        if not keys and (extended := self._extended_accesses(name)):
            is_named = any(any(access.columns) for access in extended)
            keys = {self._own_key(name) if is_named else None}
        split = (*self._split, *self._extended)
        return self._scope(name, accesses, keys, split, (*self._copied, *self._to_copy))

    def _extended_accesses(self, name: str) -> list[RowAccess]:
        return [access for access in self._edited[name] if access.table in self._extended]

    # --- the edits, and what they cost

    def _edits(self) -> Iterator[str]:
        column = self._column
        for table in self._unkeyed:
            yield f"make `{column}` a key column of `{table}`"
        for table in self._extended:
            yield f"add `{column}` to the key of `{table}`"
        for name, child, parent in self._references():
            if parent in (*self._split, *self._extended) and not self._is_local(name):
                if child in (*self._split, *self._extended):
                    yield f"let `{name}` match the `{column}` of `{child}` and `{parent}`, too"
        for table in self._to_copy:
            yield f"copy `{table}` into every group: `.copied(seconds=...)`"
            yield from self._edits_of_deletions(table)
        yield from self._edits_for_several_tenants()
        for name, operation in self._service.operations.items():
            if self._scope_of_keys(self._keys(self._edited[name], self._split)) == "all":
                continue
            unknown = [
                access.table
                for access in self._as_written[name]
                if None in self._keys([access], self._split)
            ]
            tables = [*unknown, *(access.table for access in self._extended_accesses(name))]
            if not tables:
                continue
            is_new = self._own_key(name).value == self._new_parameter(name)
            if is_new and self._scope_edited(name) != "all":
                kind = "column" if is_timer_or_task(operation) else "parameter"
                yield f"give `{name}` the {kind} `{column}`, and match it in {_listed(tables)}"
            elif not is_new:
                yield f"in `{name}`, match the `{column}` in {_listed(tables)}"

    def _edits_for_several_tenants(self) -> Iterator[str]:
        """Yield the edits after which calls between tenants no longer lock the shared tables."""
        calls = self._service.operations
        between = [name for name in calls if self._scope_as_written(name) == "several tenants"]
        locked = {table for name in between for table in self._locked_shared_tables(name)}
        for table in self._shared_tables():
            if table not in locked or table in self._to_copy:
                continue
            writers = [
                name
                for name, accesses in self._as_written.items()
                if any(access.writes and access.table == table for access in accesses)
            ]
            if {*writers}.isdisjoint(between):
                yield f"copy `{table}` into every group: `.copied(seconds=...)`"
            elif all(name in between or self._has_one_tenant(name) for name in writers):
                yield (
                    f"add `{self._column}` to the key of `{table}`, and set it to a tenant of the "
                    f"call in {_listed(writers)}"
                )

    def _new_parameter(self, name: str) -> ir.Expr:
        return ir.Field(ARGUMENTS, len(self._service.collections[name].columns), ir.Plain("str"))

    def _edits_of_deletions(self, table: str) -> Iterator[str]:
        split = (*self._split, *self._extended)
        if not any(parent == table and child in split for _, child, parent in self._references()):
            return
        for name in self._service.operations:
            rules = self._service.operation_rules(name)
            if any(rule.op == "<-" and rule.head == table for rule in rules):
                yield f"let `{name}` mark rows of `{table}` as retired, instead of deleting them"

    def _locality(self) -> KeyLocality:
        copied = (*self._copied, *self._to_copy)
        return KeyLocality(_partitioned_by(self._service, self._column, copied))

    def _is_local(self, invariant: str) -> bool:
        try:
            self._locality().check_invariant(invariant)
        except ProgramError:
            return False
        return True

    def _losses(self) -> Iterator[str]:
        service = self._service
        column = self._column
        split = {*self._split, *self._extended}
        minted = {table for table, _ in service.minted_key_columns()}
        referring = {child for _, child, parent in self._references() if parent in split}
        for table in (*self._unkeyed, *self._extended):
            key = service.collections[table].columns[: service.key_size(table)]
            if table not in minted | referring and key:
                names = _listed([key_column.name for key_column in key])
                yield f"`{table}` has one row for each {names} only within one `{column}`"
        kept = {
            name
            for name, child, parent in self._references()
            if child in split and parent in (*split, *self._copied, *self._to_copy)
        }
        for name in service.invariants:
            tables = service.base_tables(name)
            if name in kept or (self._is_local(name) and tables.isdisjoint(self._extended)):
                continue
            if tables <= split:
                yield f"the invariant `{name}` holds only within one `{column}`; add that column"
            else:
                yield f"the invariant `{name}` joins shared and split tables; use `refuse` rules"
        for name, operation in service.operations.items():
            if is_timer_or_task(operation) and service.base_tables(f"{name}.due") - split:
                if service.base_tables(f"{name}.due") & split:
                    yield f"`{name}.due` cannot join shared and split tables"
