"""Which values does a program compare its rows with?  Made-up rows need them, or few rules fire.

`bought(item) <= order(what, item) & (what == "buy")` needs orders that say "buy".  The comparison
may also stand in another rule, or at another node that the row reaches.  So the columns between
which a value can pass form a group, and each constant belongs to a whole group.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field

from bloomish import ir
from bloomish.analysis.shipped_programs import is_shipped
from bloomish.ir.graph_searches import UnionFind
from bloomish.ir.scalars import BY_CLASS, offset_value
from bloomish.ir.walk import atoms_of, walk_expressions
from bloomish.runtime.simulation.world.property_collections import property_collections

Place = tuple[str, str, object]
"""Either a column, as (program, collection, position), or a variable, as (program, rule, name)."""

BESIDE = {"<": (-1, 0), "<=": (0, 1), ">": (1, 0), ">=": (0, -1)}
"""For `x < c` and similar tests: two offsets from `c`.  The first gives a number that passes the
test, and the second a number that fails it.
"""
MIRRORED = {"<": ">", "<=": ">=", ">": "<", ">=": "<="}


@dataclass(slots=True)
class ConstantGroup:
    """The constants of a group of columns and variables between which values can pass."""

    values: dict[object, None] = field(default_factory=dict)
    named: dict[object, None] = field(default_factory=dict)
    """The constants that a rule asks for by name, such as the commands that a program
    understands."""


class Constants:
    """The constants of the programs of a cluster, by the columns that may hold them."""

    def __init__(self, programs: Iterable[ir.Program]) -> None:
        self._places = UnionFind[Place]()
        self._groups: dict[Place, ConstantGroup] = {}
        for program in {program.name: program for program in programs}.values():
            _ConstantCollector(self, program).read()

    def constants_for_column(
        self, program: ir.Program, collection: ir.Collection, column: int
    ) -> ConstantGroup:
        """Return the constants that a column may be compared with."""
        return self._groups.get(
            self._places.root(column_key(program, collection, column)), ConstantGroup()
        )

    def union(self, places: Iterable[Place]) -> None:
        """Let columns and variables have the same constants."""
        first, *others = self._places.join(places)
        for other in others:
            group = self._groups.pop(other, ConstantGroup())
            self._group(first).values.update(group.values)
            self._group(first).named.update(group.named)

    def add(self, place: Place, values: Iterable[object], named: bool = False) -> None:
        """Add constants to a column or variable."""
        group = self._group(self._places.root(place))
        for value in values:
            if isinstance(value, (int, float, str, bytes, *BY_CLASS)):
                group.values[value] = None
                if named:
                    group.named[value] = None

    def _group(self, top: Place) -> ConstantGroup:
        return self._groups.setdefault(top, ConstantGroup())


def column_key(program: ir.Program, collection: ir.Collection, column: int) -> Place:
    """Return the place of a column.  A channel has the same place in all programs."""
    if collection.kind == "channel":
        return "", collection.wire or collection.name, column
    return program.name, collection.name, column


def packs_commands(collections: dict[str, ir.Collection], rule: ir.Rule) -> bool:
    """Return whether a rule packs whole rows into the commands of a protocol, or unpacks them."""
    names = (rule.head, *(atom.collection for atom in atoms_of(rule)))
    inserted = (collections[name].columns for name in names if collections[name].inserted_by)
    return any(column.type == ir.Plain("Any") for columns in inserted for column in columns)


@dataclass
class _ConstantCollector:
    """Reads one program."""

    constants: Constants
    program: ir.Program

    def read(self) -> None:
        self.collections = {collection.name: collection for collection in self.program.collections}
        for facts in self.program.facts:
            head = self.collections[facts.collection]
            for row in facts.rows:
                for column, value in enumerate(row):
                    self._add_constants(head, self._column_key(facts.collection, column), [value])
        properties = property_collections(self.program)
        for rule in self.program.rules:
            if rule.head in properties:
                continue  # a row made up to violate a property says nothing about the program
            self._read_args(rule, rule.head, rule.args)
            for literal in rule.body:
                if isinstance(literal, ir.Atom):
                    self._read_args(rule, literal.collection, literal.args)
                elif isinstance(literal, ir.Each):
                    self._read_comparison(rule, [*literal.items, literal.source])
            for part in walk_expressions(rule):
                if isinstance(part, ir.Method):
                    self._read_comparison(rule, [part.receiver, *part.args])
                elif isinstance(part, ir.Binary) and part.op in ("==", "!=", *BESIDE):
                    self._read_comparison(rule, [part.left, part.right], part.op)

    def _add_constants(
        self, part: ir.Rule | ir.Collection, place: Place, values: list[object], named: bool = False
    ) -> None:
        """Add constants, but no text of a protocol, because it means nothing to the user."""
        if is_shipped(part.span, self.program) or self._is_inserted_by_coordinate(part, place):
            values = [value for value in values if not isinstance(value, (str, bytes))]
        self.constants.add(place, values, named)

    def _is_inserted_by_coordinate(self, part: ir.Rule | ir.Collection, place: Place) -> bool:
        """Return whether `coordinate` has put a constant into a rule, or into a collection."""
        if isinstance(part, ir.Collection):
            return bool(part.inserted_by)
        is_test = place[1] == f"rule {part.name}"
        if is_test and not any(
            self.collections[atom.collection].inserted_by for atom in atoms_of(part)
        ):
            return False  # the user's own test, in a rule that now sends to a protocol
        return bool(self.collections[part.head].inserted_by) or packs_commands(
            self.collections, part
        )

    def _column_key(self, collection: str, column: int) -> Place:
        return column_key(self.program, self.collections[collection], column)

    def _read_args(self, rule: ir.Rule, collection: str, args: Iterable[ir.HeadArg]) -> None:
        for column, arg in enumerate(args):
            place = self._column_key(collection, column)
            if isinstance(arg, ir.Const):
                self._add_constants(rule, place, [arg.value], named=True)
            self.constants.union([place, *self._source_variables(rule, arg)])

    def _read_comparison(self, rule: ir.Rule, sides: Sequence[ir.Expr], op: str = "==") -> None:
        """Join the variables of expressions that are compared, and add the constants to them."""
        variables = [place for side in sides for place in self._source_variables(rule, side)]
        if not variables:
            return
        self.constants.union(variables)
        for number, side in enumerate(sides):
            if isinstance(side, ir.Const):
                seen = op if number else MIRRORED.get(op, op)
                self._add_constants(
                    rule, variables[0], _boundary_values(seen, side.value), seen == "=="
                )

    def _source_variables(self, rule: ir.Rule, arg: ir.HeadArg) -> Iterator[Place]:
        """Yield the variables that an expression takes its value from."""
        if isinstance(arg, ir.Aggregate):
            if arg.value is None or arg.kind.result == "int":
                return
            arg = arg.value
        for part in walk_expressions(arg):
            if isinstance(part, ir.Var):
                yield self.program.name, f"rule {rule.name}", part.name


def _boundary_values(op: str, value: object) -> list[object]:
    """Return a value that passes a comparison with a constant, and one that fails it."""
    if op in BESIDE and type(value) in BY_CLASS:
        return [offset_value(value, distance) for distance in BESIDE[op]]
    if op in BESIDE and isinstance(value, (int, float)):
        return [value + distance for distance in BESIDE[op]]
    return [value]
