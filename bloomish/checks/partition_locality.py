"""Checks that an invariant or a `due` rule of a partitioned service keeps to one partition key.

Each group evaluates these rules alone, on its own rows.  The one exception is a reference to a
copied table, which a group checks against its copy.
"""

from collections.abc import Iterator
from dataclasses import replace

from bloomish import ir
from bloomish.checks.call_footprints import (
    CallValue,
)
from bloomish.ir.errors import ProgramError
from bloomish.ir.service_structure import DUE, Written, part_name
from bloomish.ir.variable_binding import possible_assignments
from bloomish.ir.walk import atoms_of, group_by_columns

UNSPLIT = CallValue(ir.Const(()), ir.TupleOf(()))
"""The key of all tables that are not split."""
Path = tuple[int, ...]
"""Where a row has its partition key: a column, then a position in each nested tuple.  `()` means
`UNSPLIT`."""


class KeyLocality:
    """Says where the rows of each table and view have their partition key."""

    def __init__(self, service: Written) -> None:
        assert service.service.partition is not None
        self._service = service
        self.by = service.service.partition.by
        self._groups = service.service.partition.groups
        places = ((table, service.partition_place(table)) for table in service.tables)
        self.split = {table: place for table, place in places if place is not None}
        """For each split table: the index of its partition column."""
        self._copied = dict(service.service.copied)
        self._paths: dict[str, Path | None] = {}
        self._references = {
            rule.name: parent
            for name in service.invariants
            for rule in service.views.get(name, ())
            if (parent := self._copied_parent(rule))
        }
        """For each rule of a reference from a split table to a copied one: the parent's atom."""
        self.parents = {parent.collection for parent in self._references.values()}
        """The copied tables whose rows must stay, because other groups may refer to them."""

    def check_invariant(self, name: str) -> None:
        """Raise ProgramError if an invariant combines the rows of several keys."""
        for rule in self._service.views.get(name, ()):
            self._check_local(rule, f"the invariant `{name}`", set())

    def check_due_rules(self, operation: str) -> None:
        """Raise ProgramError if the due rows of a timer or a task depend on several keys."""
        self._check_view(part_name(operation, DUE), f"`{operation}.due`", set())

    def path_of_absent_key(self, rule: ir.Rule) -> Path | None:
        """Return where a head has its key, if the rule also holds for the keys of other groups."""
        if not (sources := self._keyed_atoms(rule)) or not self._holds_without_rows(rule, ()):
            return None
        return next(self._key_paths_in_head(rule, sources[0][1]), None)

    def _copied_parent(self, rule: ir.Rule) -> ir.Atom | None:
        """Return the parent if a rule only asks that a split table's rows name a copied row."""
        match sorted(atoms_of(rule), key=lambda atom: atom.negated):
            case [ir.Atom(child, _, False), ir.Atom(table, args, True) as parent]:
                if child in self.split and table in self._copied:
                    others = args[self._service.key_size(table) :]
                    return parent if all(arg == ir.Wild() for arg in others) else None
        return None

    def _partition_key_path(self, name: str) -> Path | None:
        """Return where a collection's rows have their partition key; None if it reads no table."""
        if name in self._service.tables:
            return (self.split[name],) if name in self.split else ()
        if name not in self._paths:
            # A recursive rule must agree with the collection's other rules.
            self._paths[name] = None
            for rule in self._service.views.get(name, ()):
                for _, key in self._keyed_atoms(rule)[:1]:
                    if self._paths[name] is None:
                        self._paths[name] = next(self._key_paths_in_head(rule, key), None)
        return self._paths[name]

    def _local_atoms(self, rule: ir.Rule) -> list[ir.Atom]:
        """Return the atoms of a rule, without the copied parent of a reference."""
        return [atom for atom in atoms_of(rule) if atom != self._references.get(rule.name)]

    def _keyed_atoms(self, rule: ir.Rule) -> list[tuple[ir.Atom, ir.Expr | None]]:
        """Return the atoms that depend on tables, each with its key; None if that is unknown."""
        atoms = self._local_atoms(rule)
        paths = ((atom, self._partition_key_path(atom.collection)) for atom in atoms)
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
            f"split each of its tables by `{self.by}`, and use one variable for that column; "
            "test what spans several keys in a `refuse` rule",
            "SRV21",
        )

    def _partitioning_error(self, rule: ir.Rule, why: str, fix: str, code: str) -> ProgramError:
        what = f"the rule `{rule.name}` prevents partitioning by `{self.by}`: {why}"
        return ProgramError(rule.span, what, fix, code=code)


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
