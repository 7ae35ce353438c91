"""Names made-up values after their columns, so that two users are "user 1" and "user 2".

Columns between which a value can pass, or which a rule compares, share one noun.  So their values
meet: `source` and `target` of a transfer are both "account 1" or "account 2".
"""

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import replace
from functools import cached_property

from bloomish import ir
from bloomish.analysis.shipped_programs import is_shipped
from bloomish.ir.graph_searches import UnionFind
from bloomish.ir.walk import atoms_of, mentions, variables_of, walk_expressions
from bloomish.runtime.simulation.world.constants_for_inputs import (
    BESIDE,
    Place,
    column_key,
    packs_commands,
)

REQUEST_IDS = frozenset(
    f"{word}{suffix}"
    for word in ("request", "req", "txn", "tx", "transaction")
    for suffix in ("", "_id")
) | {"rid", "message_id", "msg_id", "event_id", "op_id"}
"""The names of columns in which each row has an id of its own."""
_VAGUE = ("id", "caller")
"""These names say little, so any other name in their group is a better noun."""
_TEXTS = ("str", "bytes")


class ValueNames:
    """The groups of columns that share their values, in the programs of a cluster."""

    def __init__(self, programs: Iterable[ir.Program]) -> None:
        self._programs = [*{program.name: program for program in programs}.values()]
        self._places = UnionFind[Place]()
        self._built: list[tuple[Place, list[Place]]] = []
        """Each column that a rule builds from several variables, such as a tuple."""
        self._opened: list[Place] = []
        """The columns and variables that a rule takes apart, or compares with an expression."""
        self._amounts: list[Place] = []
        self._updated: list[Place] = []
        for program in self._programs:
            collections = {collection.name: collection for collection in program.collections}
            for rule in program.rules:
                if not is_shipped(rule.span, program) and not packs_commands(collections, rule):
                    self._read_rule(program, collections, rule)
            self._link_columns_across_protocols(program)
        # The parts of a tuple keep their own nouns, unless a rule gets them out again.
        while opened := [key for key in self._built if self._is_among(key[0], self._opened)]:
            for built in opened:
                self._built.remove(built)
                self._places.join([built[0], *built[1]])

    def noun_for_column(self, program: ir.Program, collection: ir.Collection, column: int) -> str:
        """Return the noun for the texts in a column."""
        group = self.group_key(program, collection, column)
        noun = self._nouns.get(group, collection.columns[column].name)
        return "/path" if noun == "path" else noun  # rules that take a path apart expect its root

    def group_key(self, program: ir.Program, collection: ir.Collection, column: int) -> Place:
        """Return a value that is equal for the columns of one group."""
        return self._places.root(column_key(program, collection, column))

    def is_summed_column(self, program: ir.Program, collection: ir.Collection, column: int) -> bool:
        """Return whether a rule adds the values of a column to others, or subtracts them."""
        is_text = _holds_text(collection.columns[column].type)
        place = column_key(program, collection, column)
        return not is_text and self._is_among(place, self._amounts)

    def is_request_id(self, program: ir.Program, collection: ir.Collection, column: int) -> bool:
        """Return whether two rows of any inputs should differ in a column.

        An input that has nothing but such an id, as in `cancel(request)`, refers to another one.
        """
        declared = collection.columns[column]
        others = len(collection.columns) - 1 - (collection.kind == "channel")
        is_plain = declared.type in (ir.Plain("str"), ir.Plain("int"))
        return is_plain and declared.name in REQUEST_IDS and others > 0

    def is_row_id(self, program: ir.Program, collection: ir.Collection, column: int) -> bool:
        """Return whether a column numbers the rows of its own input, as in `order(id, item)`.

        An id of something that rules change or delete may come many times.
        """
        own = collection.name.rpartition(".")[2]
        is_named = collection.columns[column].name in ("id", f"{own}_id", own)
        place = column_key(program, collection, column)
        return is_named and not self._is_among(place, self._updated)

    @cached_property
    def _nouns(self) -> dict[Place, str]:
        """The most frequent name in each group, among the names of inputs if there are any."""
        names: dict[Place, Counter[str]] = {}
        of_inputs: dict[Place, set[str]] = {}
        for program in self._programs:
            for collection in program.collections:
                for number, column in enumerate(collection.columns):
                    if _holds_text(column.type) and not is_shipped(collection.span, program):
                        group = self.group_key(program, collection, number)
                        names.setdefault(group, Counter())[column.name] += _name_weight(
                            collection, column
                        )
                        if collection.kind == "input" and column.name not in _VAGUE:
                            of_inputs.setdefault(group, set()).add(column.name)
        nouns = {group: counts.most_common(1)[0][0] for group, counts in names.items()}
        return nouns | {
            group: min(inputs) for group, inputs in of_inputs.items() if len(inputs) == 1
        }

    def _link_columns_across_protocols(self, program: ir.Program) -> None:
        """Join the columns with one name before and after an inserted protocol."""
        places: dict[ir.Column, list[tuple[ir.Collection, Place]]] = {}
        for collection in program.collections:
            if not is_shipped(collection.span, program) or collection.inserted_by:
                for number, column in enumerate(collection.columns):
                    place = column_key(program, collection, number)
                    places.setdefault(replace(column, key=False), []).append((collection, place))
        for group_places in places.values():
            if any(collection.inserted_by for collection, _ in group_places):
                self._places.join(place for _, place in group_places)

    def _read_rule(
        self, program: ir.Program, collections: dict[str, ir.Collection], rule: ir.Rule
    ) -> None:
        def variables(*parts: ir.HeadArg) -> list[Place]:
            names = sorted(frozenset[str]().union(*map(variables_of, parts)))
            return [(program.name, f"rule {rule.name}", name) for name in names]

        head = collections[rule.head]
        for number, arg in enumerate(rule.args):
            column = column_key(program, head, number)
            if rule.op in ("<+-", "<-") and head.columns[number].key:
                self._updated.append(column)
            parts = variables(*_source_expressions(arg))
            if len(parts) == 1 or _is_sum(arg):
                self._places.join([column, *parts])
            elif parts and mentions(arg, ir.TupleExpr, ir.SetExpr, ir.MapExpr, ir.When):
                self._built.append((column, parts))
        for atom in atoms_of(rule):
            for number, arg in enumerate(atom.args):
                column = column_key(program, collections[atom.collection], number)
                self._read_comparison([column, *variables(arg)], [arg])
        for literal in rule.body:
            if isinstance(literal, ir.Each):
                self._read_comparison(
                    variables(*literal.items, literal.source), [literal.source, None]
                )
            elif isinstance(literal, ir.Condition) and isinstance(literal.test, ir.Call):
                self._read_comparison(variables(literal.test), literal.test.args)
        for part in walk_expressions(rule):
            if isinstance(part, ir.Method):
                self._read_comparison(variables(part), [part])
            elif isinstance(part, ir.Field):
                self._opened += variables(part)
            elif isinstance(part, ir.Binary) and part.op in ("==", "!=", "in", *BESIDE):
                self._read_comparison(variables(part), [part.left, part.right])
            elif _is_sum(part) and (isinstance(part, ir.Aggregate) or variables(part)[1:]):
                self._amounts += variables(part)

    def _read_comparison(self, places: list[Place], sides: Sequence[ir.Expr | None]) -> None:
        self._places.join(places)
        if not all(isinstance(side, (ir.Var, ir.Wild, ir.Const)) for side in sides):
            self._opened += places

    def _is_among(self, place: Place, others: Iterable[Place]) -> bool:
        return self._places.root(place) in map(self._places.root, others)


def _name_weight(collection: ir.Collection, column: ir.Column) -> int:
    """Return how much the name of a column counts in the choice of a noun."""
    return 0 if column.name in _VAGUE else 3 if collection.kind == "table" else 2


def _source_expressions(arg: ir.HeadArg) -> list[ir.HeadArg]:
    """Return the expressions from which a column of a head takes its value."""
    if not isinstance(arg, ir.Aggregate):
        return [arg]
    return [] if arg.value is None or arg.kind.result == "int" else [arg.value]


def _is_sum(part: ir.HeadArg) -> bool:
    if isinstance(part, ir.Aggregate):
        return part.kind.is_sum
    return isinstance(part, ir.Binary) and part.op in ("+", "-") and not _has_string_constant(part)


def _has_string_constant(part: ir.Binary) -> bool:
    return any(
        isinstance(expr, ir.Const) and isinstance(expr.value, str)
        for expr in walk_expressions(part)
    )


def _holds_text(type_: ir.Type) -> bool:
    if isinstance(type_, ir.Plain):
        return _holds_text(type_.of) if type_.of else type_.name in _TEXTS and not type_.choices
    return any(map(_holds_text, type_.items if isinstance(type_, ir.TupleOf) else type_.args))
