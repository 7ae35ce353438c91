"""The locks that keep two parts apart whenever they may touch the same row.

Two accesses (`row_accesses.py`) to one collection may touch the same row if they agree in the
columns that both know.  Unless both only read, each gets a lock with the values of these columns.
If they know no common column, that lock covers the whole collection.  A lock is dropped if other
locks already keep the same parts apart.  `programs/protocols/row_locks.py` enforces the rest.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import product

from bloomish import ir
from bloomish.analysis.coordination.commit.row_accesses import (
    Access,
    Mode,
    PartValue,
    RowAccesses,
    UnknownRows,
    Value,
)
from bloomish.analysis.coordination.editing.program_editing import row_label
from bloomish.analysis.coordination.facts.prepare_dry_run import DryRun

ANY = ir.Plain("Any")

LockRules = tuple[tuple[str, ir.Rule], ...]
"""The rules that derive locks, each with the label of its entry."""


@dataclass(frozen=True, slots=True)
class _Lock:
    """What a part holds, and what it excludes.  Each is a number, followed by `values`."""

    entry: ir.Collection
    holds: int
    excludes: int
    values: tuple[Value, ...]
    changes: bool
    access: Access = field(compare=False)

    @property
    def columns(self) -> list[str]:
        return [*{value.name: None for value in self.values if isinstance(value, PartValue)}]


class LockSelection:
    """The locks of the parts of all roles."""

    def __init__(self) -> None:
        self._locks: list[_Lock] = []
        self._numbers: dict[object, int] = {}
        self._node_locks: dict[str, str] = {}
        """For the label of each entry that locks its node: the reason."""
        self.frees_some_parts = False
        """Whether any two parts can be under way at one node."""

    def add_role(
        self, role: str, program: ir.Program, entries: list[ir.Collection], trials: Sequence[DryRun]
    ) -> None:
        """Find the locks of the parts that one role takes."""
        search = RowAccesses(program, (entry.name for entry in entries), trials)
        accesses: dict[ir.Collection, list[Access]] = {}
        for entry in entries:
            try:
                accesses[entry] = search.of_entry(entry)
            except UnknownRows as why:
                self._node_locks[row_label(entry)] = f"{entry.name} locks its node: {why}"
        locks = _without_implied([*dict.fromkeys(self._locks_of(role, accesses))])
        self._locks += locks
        always = {(one.entry, other.entry) for one, other, equal in _conflicts(locks) if not equal}
        self.frees_some_parts |= len(always) < len(accesses) ** 2

    def _locks_of(
        self, role: str, accesses: Mapping[ir.Collection, list[Access]]
    ) -> Iterator[_Lock]:
        kinds = defaultdict[tuple[str, bool], set[_Kind]](set)
        for own in accesses.values():
            for access in own:
                kinds[access.collection, access.is_sent].add(_kind(access))
        for entry, own in accesses.items():
            for access in own:
                rows = (access.collection, access.is_sent)
                mine = _kind(access)
                for other in sorted(kinds[rows]):
                    mode, places, changes = other
                    if access.mode.conflicts_with(mode):
                        holds, excludes = (
                            self._numbers.setdefault((role, rows, pair), len(self._numbers))
                            for pair in ((mine, other), (other, mine))
                        )
                        values = tuple(value for at, value in access.known if at in places)
                        both = changes and access.changes
                        yield _Lock(entry, holds, excludes, values, both, access)

    @property
    def _used(self) -> list[_Lock]:
        return [lock for lock in self._locks if row_label(lock.entry) not in self._node_locks]

    @property
    def is_finer_than_one_column(self) -> bool:
        """Whether each lock has several values of its part."""
        return not self._node_locks and all(len(lock.columns) > 1 for lock in self._locks)

    def rules(self, path: str) -> LockRules:
        """Return the rules that derive the locks for the module at `path`."""
        return tuple((row_label(lock.entry), _lock_rule(lock, path)) for lock in self._used)

    def descriptions(self) -> tuple[str, ...]:
        """Return, for each entry, the values by which it locks rows."""
        by_entry = defaultdict[str, dict[str, None]](dict)
        for lock in self._used:
            if names := ", ".join(lock.columns):
                by_entry[lock.entry.name][f"({names})" if lock.columns[1:] else names] = None
        return tuple(f"{entry} by {' and '.join(keys)}" for entry, keys in by_entry.items())

    def wide_locks(self) -> tuple[str, ...]:
        """Return each lock that no value of its part narrows, with its rule and its fix."""
        wide: dict[tuple[str, str], str] = {}
        for one, other, _ in _conflicts(self._used):
            access = one.access
            if not one.columns and access.rule and _blame(access) >= _blame(other.access):
                rows = "fixed rows" if one.values else "all"
                wide.setdefault(
                    (one.entry.name, access.collection),
                    f"{one.entry.name} locks {rows} of {access.collection}: {access.rule} does not "
                    "name the rows by a value of the message. To lock less, let the message bring "
                    "their key, and use it in that rule",
                )
        return (*self._node_locks.values(), *wide.values())


_Kind = tuple[Mode, tuple[int, ...], bool]


def _kind(access: Access) -> _Kind:
    return access.mode, tuple(at for at, _ in access.known), access.changes


def _blame(access: Access) -> tuple[bool, bool]:
    """Rank the sides of a wide lock.  One without a value of its part is first, then a reader."""
    is_named = any(isinstance(value, PartValue) for _, value in access.known)
    return not is_named, is_named and access.mode is Mode.READS


_Equalities = frozenset[tuple[Value, Value]]


def _conflicts(locks: Iterable[_Lock]) -> Iterator[tuple[_Lock, _Lock, _Equalities]]:
    """Yield each two locks that can conflict, with the values that must then be equal."""
    holders = defaultdict[int, list[_Lock]](list)
    for lock in locks:
        holders[lock.holds].append(lock)
    for own in holders.values():
        for one, other in product(own, holders.get(own[0].excludes, ())):
            pairs = {*zip(one.values, other.values, strict=True)}
            fixed = {pair for pair in pairs if all(isinstance(side, ir.Const) for side in pair)}
            if all(left == right for left, right in fixed):
                yield one, other, frozenset(pairs - fixed)


def _without_implied(locks: list[_Lock]) -> list[_Lock]:
    """Drop each lock whose conflicts all follow from conflicts between the remaining locks."""
    between = defaultdict[tuple[str, str], list[tuple[_Lock, _Lock, _Equalities]]](list)
    of_lock = defaultdict[_Lock, list[tuple[_Lock, _Equalities]]](list)
    for one, other, equal in _conflicts(locks):
        between[one.entry.name, other.entry.name].append((one, other, equal))
        of_lock[one].append((other, equal))
    kept = set(locks)

    def is_implied(lock: _Lock, other: _Lock, equal: _Equalities) -> bool:
        return any(
            fewer <= equal
            and left.changes >= lock.changes
            and lock not in (left, right)
            and kept.issuperset((left, right))
            for left, right, fewer in between[lock.entry.name, other.entry.name]
        )

    # One lock among writers does the work of two between a reader and a writer, so it goes last.
    for lock in sorted(locks, key=lambda lock: (lock.holds == lock.excludes, lock.changes)):
        if all(is_implied(lock, other, equal) for other, equal in of_lock[lock] if other in kept):
            kept.remove(lock)
    return [lock for lock in locks if lock in kept]


def _lock_rule(lock: _Lock, path: str) -> ir.Rule:
    """Return the rule that derives a lock.

    It skips a stored part with another number of columns, which then locks its node.
    """
    part, row = ir.Var("part"), ir.Var("row")
    columns = len(lock.entry.columns) - (lock.entry.kind == "channel")
    label = ir.Const(row_label(lock.entry))
    body: list[ir.Literal] = [ir.Atom(f"{path}.unlocked", (part, label, ir.Const(columns), row))]
    values: list[ir.Expr] = []
    for value in lock.values:
        if isinstance(value, ir.Const):
            values.append(value)
        elif value.is_item:
            values.append(ir.Var(f"item_{len(body)}"))
            body.append(ir.Each((values[-1],), ir.Field(row, value.place, ANY)))
        else:
            values.append(ir.Field(row, value.place, ANY))
    holds, excludes = (ir.TupleExpr((ir.Const(n), *values)) for n in (lock.holds, lock.excludes))
    args = (part, holds, excludes, ir.Const(lock.changes))
    return ir.Rule("", f"{path}.lock", args, "<=", tuple(body))
