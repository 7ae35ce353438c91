"""Seals by count: groups that are complete because their producer said how many rows they have.

This is the pattern, with any names and columns:

    item(to, b, x) <~ source(b, x) & ...               # one producer sends constant rows
    manifest(to, b, count(x)) <~ source(b, x) & ...    # and says how many there are for each b
    rows(b, x) <= item(_, b, x)
    expected(b, n) <= manifest(_, b, n)
    arrived(b, count(x)) <= rows(b, x)
    done(b) <= expected(b, n) & arrived(b, n)          # or a test with >=

Once as many rows have arrived as the manifest says, no more can come for that `b`, and `rows` is
complete there. The refinement `r11_seal` relies on it.

Sources: Alvaro et al., "Consistency Analysis in Bloom" (CIDR 2011), section 5, and "Blazes" (ICDE
2014).
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from bloomish import ir
from bloomish.analysis.graph import System, Unit, Use
from bloomish.analysis.modes import CONST, LASTING, Mode
from bloomish.analysis.properties.dependencies import Dependencies, Level
from bloomish.ir.walk import conjuncts, mentions, variables_of

Places = dict[int, int]
"""Columns of one collection, and the columns of another that hold the same values."""


@dataclass(frozen=True, slots=True)
class Count:
    """A collection that counts the rows of another one per group.

    `column` holds the number. `groups` pairs the other columns with those of `counted`. `of` is the
    counted column, or None if whole rows are counted.
    """

    counted: str
    column: int
    groups: tuple[tuple[int, int], ...]
    of: int | None


class Seals:
    """Finds groups that a count seals."""

    def __init__(self, system: System, dependencies: Dependencies) -> None:
        self.system, self.dependencies = system, dependencies
        self._counts: dict[str, Count | None] = {}

    def closes(
        self,
        unit: Unit,
        use: Use,
        modes: Mapping[str, Mode],
        within: frozenset[str] | None = None,
    ) -> str:
        """Return why the group that an atom asks about is complete, or "" if it may not be.

        If `within` is given, these variables must name the group.
        """
        if not self._is_kept(use.node) or modes[use.node] not in LASTING:
            return ""
        if use.atom.at is not None:  # the group may have become complete after that tick
            return ""
        for guard in unit.positives:
            for places in self._guarded(guard, use.node, modes):
                if all(
                    _is_in(use.atom.args[at], within) and use.atom.args[at] == guard.atom.args[of]
                    for of, at in places.items()
                ):
                    return f"{guard.atom.collection} says that {use.atom.collection} is complete"
        for _, group in self._sealing(unit, use.node, modes):
            if all(
                use.atom.args[at] == name and _is_in(name, within) for at, name in group.items()
            ):
                return f"all rows of {use.atom.collection} that the manifest announced have arrived"
        return ""

    def reached(self, unit: Unit, use: Use, modes: Mapping[str, Mode]) -> str:
        """Return why a count stays equal to its manifest once it is, or "" if it may not."""
        count = self._count(use.node)
        if count and any(had == use for had, _ in self._sealing(unit, count.counted, modes)):
            return f"{use.atom.collection} cannot exceed the number that the manifest announced"
        return ""

    def _guarded(self, guard: Use, q: str, modes: Mapping[str, Mode]) -> Iterator[Places]:
        """Yield the columns of the guard that name the group, if its one rule seals `q`."""
        units = self.system.producers[guard.node]
        if guard.node in self.system.facts or len(units) != 1:
            return
        (unit,) = units
        if unit.op in ("<-", "<~"):  # a message speaks of the rows of another node
            return
        for _, group in self._sealing(unit, q, modes):
            places = {
                i: at
                for at, name in group.items()
                for i, argument in enumerate(unit.rule.args)
                if argument == name
            }
            if len(set(places.values())) == len(group):
                yield places

    def _sealing(
        self, unit: Unit, q: str, modes: Mapping[str, Mode]
    ) -> Iterator[tuple[Use, dict[int, ir.Expr]]]:
        """Yield the counts of `q` that a rule compares with a manifest, each with its group.

        A group has a variable for each column of `q` that names it.
        """
        counter = self._counter(q)
        count = self._count_of(q)
        if not counter or not count:
            return
        for had in (use for use in unit.positives if use.node == counter):
            for manifest in unit.positives:
                if manifest is not had and modes[manifest.node] in LASTING:
                    column = _equated(unit, had, count.column, manifest)
                    if column is not None and self._is_manifest(
                        manifest, column, had, count, q, modes
                    ):
                        yield had, {at: had.atom.args[group] for group, at in count.groups}

    # --------------------------------------------------------------- counts

    def _counter(self, q: str) -> str:
        """Return the collection that counts the rows of `q`, or ""."""
        for unit in self.system.readers[q]:
            count = self._count(unit.head)
            if count and count.counted == q:
                return unit.head
        return ""

    def _count_of(self, q: str) -> Count | None:
        counter = self._counter(q)
        return self._count(counter) if counter else None

    def _count(self, node: str) -> Count | None:
        if node not in self._counts:
            self._counts[node] = self._find_count(node)
        return self._counts[node]

    def _find_count(self, node: str) -> Count | None:
        units = self.system.producers[node]
        if len(units) != 1 or node in self.system.facts or units[0].op != "<=":
            return None
        (unit,) = units
        if len(unit.body) != 1 or len(unit.positives) != 1:
            return None
        return _counting(unit, unit.positives[0])

    # ------------------------------------------------------------ manifests

    def _is_manifest(
        self,
        manifest: Use,
        column: int,
        had: Use,
        count: Count,
        q: str,
        modes: Mapping[str, Mode],
    ) -> bool:
        """Return whether the manifest counts exactly the rows that the producer sends to `q`."""
        wanted: Places = {}  # q's columns -> the manifest's
        for group, at in count.groups:
            argument = had.atom.args[group]
            matches = [i for i, other in enumerate(manifest.atom.args) if other == argument]
            if not isinstance(argument, ir.Var) or not matches:
                return False
            wanted[at] = matches[0]
        announced = self._source(manifest.node, [column, *wanted.values()], modes)
        sent = self._source(q, list(range(len(self.system.nodes[q].columns))), modes)
        if announced is None or sent is None:
            return False
        counting, places = announced
        producing, where = sent
        own = _counting(counting, _rows(self.system, counting))
        shipped = _rows(self.system, producing)
        if own is None or counting.head not in self.system.nodes or own.counted != shipped.node:
            return False
        if places.get(column) != own.column or not self._same_rows(counting, producing):
            return False
        columns = {
            at: shipped.atom.args.index(producing.rule.args[i])
            for at, i in where.items()
            if producing.rule.args[i] in shipped.atom.args
        }
        groups = dict(own.groups)
        same = all(groups.get(places.get(wanted[at], -1)) == columns.get(at) for at in wanted)
        if len(own.groups) != len(count.groups) or not same:
            return False
        every = frozenset(range(len(self.system.nodes[q].columns)))
        if columns.keys() != every:
            return False
        if count.of is not None and own.of is not None:
            # As many values as announced have arrived. Each must stand for one row.
            counted = {count.of, *wanted}
            known = self.dependencies.determined(q, counted, Level.RUN)
            return columns[count.of] == own.of and known >= every
        return count.of is None and own.of is None

    def _same_rows(self, counting: Unit, producing: Unit) -> bool:
        """Return whether two rules read the same rows, which are the same at every node."""
        for unit in (counting, producing):
            rows = [u for u in unit.positives if self.system.nodes[u.node].kind != "roster"]
            names = [a for a in _rows(self.system, unit).atom.args if not isinstance(a, ir.Wild)]
            plain = all(isinstance(name, ir.Var) for name in names) and len(set(names)) == len(
                names
            )
            if len(rows) > 1 or not plain or self._depends_on_node(_rows(self.system, unit).node):
                return False
        counted = _rows(self.system, counting)
        # A roster may say who gets the count. It must not pick the rows that are counted.
        return all(
            use is counted or variables_of(use.atom).isdisjoint(variables_of(counted.atom))
            for use in counting.positives
        )

    def _depends_on_node(self, node: str, seen: frozenset[str] = frozenset()) -> bool:
        """Return whether `here` flows into a collection."""
        return node not in seen and any(
            any(mentions(part, ir.Here) for part in (*unit.rule.args, *unit.body))
            or any(self._depends_on_node(use.node, seen | {node}) for use in unit.uses)
            for unit in self.system.producers[node]
        )

    def _source(
        self, node: str, columns: list[int], modes: Mapping[str, Mode]
    ) -> tuple[Unit, Places] | None:
        """Return the rule over constant rows that all rows of a collection are copied from.

        The second part says in which columns of that rule's head the given columns are. The result
        is None if there is no single such rule.
        """
        places = {column: column for column in columns}
        for _ in range(len(self.system.nodes)):
            units = self.system.producers[node]
            if len(units) != 1 or units[0].op in ("<-", "<+-") or node in self.system.facts:
                return None
            (unit,) = units
            if len(unit.body) != len(unit.positives):
                return None
            if all(modes[use.node] is CONST for use in unit.positives):
                return unit, places
            moving = [use for use in unit.positives if modes[use.node] is not CONST]
            if len(unit.positives) != 1 or unit.aggregates:
                return None
            (use,) = moving
            following: Places = {}
            for column, at in places.items():
                argument = unit.rule.args[at]
                if not isinstance(argument, ir.Var) or argument not in use.atom.args:
                    return None
                following[column] = use.atom.args.index(argument)
            node, places = use.node, following
        return None

    def _is_kept(self, q: str) -> bool:
        return self.system.nodes[q].persisted


def _rows(system: System, unit: Unit) -> Use:
    """Return the atom that a producer takes its rows from: the one that is not a roster."""
    rows = [use for use in unit.positives if system.nodes[use.node].kind != "roster"]
    return rows[0] if len(rows) == 1 else unit.positives[0]


def _counting(unit: Unit, rows: Use) -> Count | None:
    """Return what a rule such as `head(b, count(x)) <= rows(b, x)` counts, or None."""
    if len(unit.aggregates) != 1 or unit.aggregates[0][1].name != "count":
        return None
    column, aggregate = unit.aggregates[0]
    of: int | None = None
    if aggregate.value is not None:
        if aggregate.value not in rows.atom.args:
            return None
        of = rows.atom.args.index(aggregate.value)
    elif any(not isinstance(argument, ir.Var) for argument in rows.atom.args):
        return None
    groups = []
    for i, argument in enumerate(unit.rule.args):
        if i == column:
            continue
        if isinstance(argument, ir.Var) and argument in rows.atom.args:
            groups.append((i, rows.atom.args.index(argument)))
        elif unit.op != "<~" or variables_of(argument) & variables_of(rows.atom):
            return None  # a computed column would split the groups
    return Count(rows.node, column, tuple(groups), of)


def _equated(unit: Unit, had: Use, column: int, manifest: Use) -> int | None:
    """Return the column of the manifest that the rule requires the count to reach, or None."""
    number = had.atom.args[column]
    for i, argument in enumerate(manifest.atom.args):
        if not isinstance(argument, ir.Var):
            continue
        if argument == number:
            return i
        for condition in unit.conditions:
            for test in conjuncts(condition.test):
                if isinstance(test, ir.Binary) and (test.op, test.left, test.right) in (
                    ("==", number, argument),
                    ("==", argument, number),
                    (">=", number, argument),
                    ("<=", argument, number),
                ):
                    return i
    return None


def _is_in(argument: ir.HeadArg, names: frozenset[str] | None) -> bool:
    return isinstance(argument, ir.Var) and (names is None or argument.name in names)
