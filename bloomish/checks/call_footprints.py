"""Finds the rows of tables that a call of a service may touch, judged from the call alone.

An *origin* is a value that follows from the call, and whose computation cannot fail: an argument,
a field or an element of one, the id, or a constant.  Partitions and the batches of the log both
take the keys of a call from here.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import product, repeat
from typing import Any

from bloomish import ir
from bloomish.ir.scalars import BY_NAME, scalar_type_of
from bloomish.ir.service_structure import CALL_ID, ID, SECRET, Written, part_name
from bloomish.ir.variable_binding import is_positive, possible_assignments
from bloomish.ir.walk import atoms_of, group_by_columns
from bloomish.lattices.builtin_lattice_types import expand_named_lattice
from bloomish.lattices.plain_value_methods import ENUMERATED

ARGUMENTS = ir.Var("arguments")
"""The variable for the tuple of a call's arguments."""
CALL = ir.Var(CALL_ID)
"""The variable for the call's id."""
SPLITTING = {"Address": "str"} | {name: name for name in "int bool bytes str UUID date".split()}
EXACT = SPLITTING | {name: name for name in BY_NAME}
"""The types in which equal values are identical, unlike 1 and 1.0 in `Any`.  Only the types in
`SPLITTING` can partition a table."""
Route = Sequence[Any]


@dataclass(frozen=True, slots=True)
class CallValue:
    """A value that can be computed from a call alone.

    If it uses elements of a list or set, `ranging` has the `each` literals that bind them.
    """

    value: ir.Expr
    type: ir.Type
    ranging: tuple[ir.Each, ...] = ()

    @property
    def origin_route(self) -> Route:
        """The origin as plain data, which `values_at_route` can follow."""
        return _route_from_call(self.value, self.ranging)


Origins = tuple[CallValue, ...] | None
"""All values that a column or a variable may have; None if they do not follow from the call."""


@dataclass(frozen=True, slots=True)
class RowAccess:
    """A rule's read or write of a table.  `columns` has the values that the rows may have."""

    rule: ir.Rule
    table: str
    columns: tuple[Origins, ...]
    writes: bool = False


def exact_equality_type(type_: ir.Type, names: Mapping[str, str] = SPLITTING) -> str:
    """Return the name of a type in which equal values are identical, or "" for any other type.

    For example, `Any` is not such a type, because 1 equals 1.0.
    """
    if isinstance(type_, ir.TupleOf):
        items = [exact_equality_type(item, names) for item in type_.items]
        return f"({','.join(items)})" if items and all(items) else ""
    if isinstance(type_, ir.Plain) and type_.name == "Optional" and type_.of is not None:
        return exact_equality_type(type_.of, names)
    return names.get(type_.name, "") if isinstance(type_, ir.Plain) else ""


def table_accesses(service: Written, operation: str) -> list[RowAccess]:
    """Return what the rules of an operation read and write, also through views."""
    return list(dict.fromkeys(_AccessTracer(service, operation).row_accesses()))


def accesses_within_one_key(service: Written, operation: str, key: CallValue) -> list[RowAccess]:
    """Return `table_accesses` as if each split row that a call finds by id were under `key`."""
    return list(dict.fromkeys(_AccessTracer(service, operation, key).row_accesses()))


def invariant_check_accesses(service: Written, operation: str) -> list[RowAccess]:
    """Return the further rows that a call reads to check invariants and minted ids."""
    return list(dict.fromkeys(_AccessTracer(service, operation).checked_rows()))


def atoms_with_same_key(
    service: Written, table: str, row: Sequence[ir.HeadArg], body: Sequence[ir.Literal]
) -> list[ir.Atom]:
    """Return the positive atoms of a body that match the row of a table with this row's key."""
    size = service.key_size(table)
    return [
        atom
        for atom in filter(is_positive, body)
        if atom.collection == table and [*atom.args[:size]] == [*row[:size]]
        if ir.Wild() not in row[:size]
    ]


class _AccessTracer:
    def __init__(self, service: Written, name: str, assumed_key: CallValue | None = None) -> None:
        self._service = service
        self._assumed_key = assumed_key
        self._name = name
        self._rules = service.operation_rules(name)
        parameters = service.collections[name].columns
        self._given: tuple[Origins, ...] = tuple(
            (CallValue(ir.Field(ARGUMENTS, place, parameter.type), parameter.type),)
            for place, parameter in enumerate(parameters)
        )
        derived = [rule for rule in self._rules if service.table_write_of_rule(rule) is None]
        self._own: dict[str, tuple[Origins, ...]] = {
            rule.head: ((),) * len(rule.args) for rule in derived
        }
        self._own |= {
            name: self._given,
            part_name(name, ID): ((CallValue(CALL, ir.Plain("str")),),),
        }
        self._seen: set[tuple[str, tuple[Origins, ...]]] = set()
        self._followed: set[tuple[str, tuple[Origins, ...], bool]] = set()
        while any([self._propagate_to_head(rule) for rule in derived]):  # noqa: C419
            pass

    def _propagate_to_head(self, rule: ir.Rule) -> bool:
        """Add what a rule derives to the origins of its head.

        Return whether the origins have grown.
        """
        before = self._own[rule.head]
        new = self._column_origins(rule.head, rule.args, self._variable_origins(rule, {}))
        if rule.head == part_name(self._name, SECRET):  # no expression of the call alone gives it
            new = (None,)
        self._own[rule.head] = tuple(map(_union_origins, before, new))
        return self._own[rule.head] != before

    def _column_origins(
        self, name: str, args: Sequence[ir.HeadArg], known: Mapping[str, Origins]
    ) -> tuple[Origins, ...]:
        """Return the origins of each column of a row.

        A tuple in an untyped column has none, because it could grow without end.
        """
        columns = self._service.collections[name].columns
        return tuple(
            None
            if isinstance(arg, ir.TupleExpr) and not isinstance(column.type, ir.TupleOf)
            else _value_origins(arg, known)
            for arg, column in zip(args, columns, strict=True)
        )

    def _variable_origins(self, rule: ir.Rule, given: Mapping[str, Origins]) -> dict[str, Origins]:
        known = dict(given)
        body = sorted(
            rule.body, key=lambda literal: getattr(literal, "collection", "") != self._name
        )
        for _ in body:
            for literal in body:
                for arg, origins in self._literal_bindings(literal, body, known):
                    _bind_pattern(arg, origins, known)
        return known

    def _literal_bindings(
        self, literal: ir.Literal, body: Sequence[ir.Literal], known: Mapping[str, Origins]
    ) -> Iterator[tuple[ir.Expr, Origins]]:
        if is_positive(literal):
            yield from zip(literal.args, self._own.get(literal.collection, ()), strict=False)
            if self._service.is_split_beside_key(literal.collection):
                yield from self._bindings_by_key(literal, body, known)
            place = self._place_of_assumed_key(literal, known)
            if place is not None and self._assumed_key:
                yield literal.args[place], (self._assumed_key,)
        elif isinstance(literal, ir.Condition):
            for name, value in possible_assignments(literal.test):
                yield ir.Var(name), _value_origins(value, known)
        elif isinstance(literal, ir.Each):
            match literal:
                case ir.Each((_, item), ir.Method(name, source)) if name == ENUMERATED:
                    literal = ir.Each((item,), source)
            yield literal.items[0], _element_origins(literal, known)

    def _place_of_assumed_key(self, atom: ir.Atom, known: Mapping[str, Origins]) -> int | None:
        """Return an atom's partition column, if the call names the rest of the row's key."""
        service = self._service
        if self._assumed_key is None or atom.collection not in service.tables:
            return None
        place = service.partition_place(atom.collection)
        others = [*range(service.key_size(atom.collection))]
        if place in others:  # another key column, such as a user, may occur under several keys
            minted = service.minted_key_columns()
            others = [other for other in others if (atom.collection, other) in minted]
        is_named = others and all(_value_origins(atom.args[other], known) for other in others)
        return place if is_named else None

    def _bindings_by_key(
        self, atom: ir.Atom, body: Sequence[ir.Literal], known: Mapping[str, Origins]
    ) -> Iterator[tuple[ir.Expr, Origins]]:
        """Yield the partition key of an atom's row, from the other atoms with the same row."""
        place = self._service.partition_place(atom.collection) or 0
        for other in atoms_with_same_key(self._service, atom.collection, atom.args, body):
            yield atom.args[place], _value_origins(other.args[place], known)

    def row_accesses(self) -> Iterator[RowAccess]:
        service = self._service
        for rule in self._rules:
            known = self._variable_origins(rule, {})
            yield from self._read_accesses(rule, known)
            if (written := service.table_write_of_rule(rule)) is not None:
                table = written[0]
                places = {*range(service.key_size(table)), service.partition_place(table)}
                row = self._column_origins(rule.head, rule.args, known)
                row = tuple(value if place in places else None for place, value in enumerate(row))
                yield RowAccess(rule, table, row, True)
        if service.operations[self._name].kind == "timer":
            yield from self._view_accesses(f"{self._name}.due", self._given)

    def checked_rows(self) -> Iterator[RowAccess]:
        service = self._service
        minted = self._service.minted_key_columns()
        for rule in self._rules:
            if (written := service.table_write_of_rule(rule)) is None:
                continue
            table, kind = written
            row = self._column_origins(rule.head, rule.args, self._variable_origins(rule, {}))
            size = service.key_size(table)
            unknown = (None,) * len(row)
            of_key = (*row[:size], *unknown[size:])
            if kind != "drop":
                is_whole = kind == "put" and not service.has_lattice_columns(table)
                yield from self._accesses_on_change(table, row if is_whole else of_key, gains=True)
            if kind != "put" or size < len(row):
                yield from self._accesses_on_change(table, of_key, gains=False)
            for place in range(size):
                prefixes = minted.get((table, place), {})
                if any(self._name in minting for minting in prefixes.values()):
                    id_ = self._own[part_name(self._name, ID)] if "" in prefixes else (None,)
                    yield RowAccess(rule, table, (*unknown[:place], *id_, *unknown[place + 1 :]))

    def _accesses_on_change(
        self, name: str, row: tuple[Origins, ...], gains: bool
    ) -> Iterator[RowAccess]:
        """Yield what the invariants read when a collection gains or loses the given row."""
        if (name, row, gains) in self._followed:
            return
        self._followed.add((name, row, gains))
        for rule in self._invariant_rules:
            for atom in atoms_of(rule):
                if atom.collection == name:
                    yield from self._accesses_on_match_change(
                        rule, atom, row, gains != atom.negated
                    )

    def _accesses_on_match_change(
        self, rule: ir.Rule, atom: ir.Atom, row: tuple[Origins, ...], gains: bool
    ) -> Iterator[RowAccess]:
        """Yield what the invariants read when a rule gains or loses a match with the given row."""
        columns = self._service.collections[rule.head].columns
        combines = any(isinstance(arg, ir.Aggregate) for arg in rule.args) or any(
            column.key or isinstance(column.type, ir.Lattice) for column in columns
        )
        is_read = any(
            body_atom.collection == rule.head
            for invariant_rule in self._invariant_rules
            for body_atom in atoms_of(invariant_rule)
        )
        if not (gains or combines or is_read):
            return  # a lost violation refuses no call
        given: dict[str, Origins] = {}
        for arg, origins in zip(atom.args, row, strict=True):
            _bind_pattern(arg, origins, given)
        known = self._variable_origins(rule, given)
        yield from self._read_accesses(rule, known)
        if combines or is_read:
            head = self._column_origins(rule.head, rule.args, known)
            group = tuple(
                origins if place in _partitioning_columns(rule, columns) else None
                for place, origins in enumerate(head)
            )
            yield from self._view_accesses(rule.head, group)
            directions = (True, False) if combines else (gains,)
            for direction in directions:
                yield from self._accesses_on_change(rule.head, group, direction)

    @cached_property
    def _invariant_rules(self) -> list[ir.Rule]:
        """The rules of the invariants, and of the views that they read."""
        return list(self._service.transitive_view_rules(self._service.invariants))

    def _read_accesses(self, rule: ir.Rule, known: Mapping[str, Origins]) -> Iterator[RowAccess]:
        for atom in atoms_of(rule):
            columns = self._column_origins(atom.collection, atom.args, known)
            if atom.negated and self._service.is_split_beside_key(atom.collection):
                place = self._service.partition_place(atom.collection) or 0
                keys = (key for _, key in self._bindings_by_key(atom, rule.body, known))
                key = columns[place] or next(filter(None, keys), None)
                columns = (*columns[:place], key, *columns[place + 1 :])
            assumed = self._place_of_assumed_key(atom, known)
            if assumed is not None and columns[assumed] is None and self._assumed_key:
                columns = (*columns[:assumed], (self._assumed_key,), *columns[assumed + 1 :])
            if atom.collection in self._service.tables:
                yield RowAccess(rule, atom.collection, columns)
            elif atom.collection not in self._own:
                yield from self._view_accesses(atom.collection, columns)

    def _view_accesses(self, name: str, wanted: tuple[Origins, ...]) -> Iterator[RowAccess]:
        if (name, wanted) in self._seen:
            return
        self._seen.add((name, wanted))
        columns = self._service.collections[name].columns
        for rule in self._service.views.get(name, ()):
            given: dict[str, Origins] = {}
            for place in group_by_columns(rule.args):
                if not isinstance(columns[place].type, ir.Lattice):
                    _bind_pattern(rule.args[place], wanted[place], given)
            yield from self._read_accesses(rule, self._variable_origins(rule, given))


def _partitioning_columns(rule: ir.Rule, columns: Sequence[ir.Column]) -> list[int]:
    """Return the head columns that split a rule's rows into independently computable parts."""
    keyed = any(column.key or isinstance(column.type, ir.Lattice) for column in columns)
    return [place for place in group_by_columns(rule.args) if columns[place].key or not keyed]


def _union_origins(first: Origins, second: Origins) -> Origins:
    return None if first is None or second is None else tuple(dict.fromkeys((*first, *second)))


def _bind_pattern(pattern: ir.HeadArg, origins: Origins, known: dict[str, Origins]) -> None:
    if isinstance(pattern, ir.Var) and known.get(pattern.name) is None:
        known[pattern.name] = origins
    elif isinstance(pattern, ir.TupleExpr):
        for place, item in enumerate(pattern.items):
            _bind_pattern(item, _item_origins(origins, place), known)


def _item_origins(containers: Origins, place: int) -> Origins:
    found = []
    for origin in containers or ():
        if not isinstance(origin.type, ir.TupleOf) or place >= len(origin.type.items):
            return None
        type_ = origin.type.items[place]
        value = origin.value
        item = value.items[place] if isinstance(value, ir.TupleExpr) else None
        found.append(CallValue(item or ir.Field(value, place, type_), type_, origin.ranging))
    return None if containers is None else tuple(found)


def _value_origins(value: ir.HeadArg, known: Mapping[str, Origins]) -> Origins:
    match value:
        case ir.Var(name):
            return known.get(name)
        case ir.Const(tuple() as items):
            return _value_origins(ir.TupleExpr(tuple(map(ir.Const, items))), known)
        case ir.Const(constant):
            scalar = scalar_type_of(constant)
            return (CallValue(value, ir.Plain(scalar.name if scalar else type(constant).__name__)),)
        case ir.Field(container, place, _):
            return _item_origins(_value_origins(container, known), place)
        case ir.When(_, then, otherwise):
            return _union_origins(_value_origins(then, known), _value_origins(otherwise, known))
        case ir.TupleExpr(items):
            return _tuple_origins([_value_origins(item, known) for item in items])
    return None


def _tuple_origins(items: Sequence[Origins]) -> Origins:
    """Return the origins of the tuples of these items, or None if they are unknown.

    At most one item may be an element of a collection, because two elements may differ.
    """
    known = [origins for origins in items if origins is not None]
    if (
        len(known) < len(items)
        or sum(any(origin.ranging for origin in origins) for origins in known) > 1
    ):
        return None
    return tuple(
        CallValue(
            ir.TupleExpr(tuple(origin.value for origin in row)),
            ir.TupleOf(tuple(origin.type for origin in row)),
            tuple(range_ for origin in row for range_ in origin.ranging),
        )
        for row in product(*known)
    )


def _element_origins(literal: ir.Each, known: Mapping[str, Origins]) -> Origins:
    """Return the elements of a tuple, a list or a set, or the keys of a map."""
    sources = _value_origins(literal.source, known)
    found = list[CallValue]()
    for source in sources or ():
        if isinstance(source.value, ir.TupleExpr) and isinstance(source.type, ir.TupleOf):
            found += map(CallValue, source.value.items, source.type.items, repeat(source.ranging))
            continue
        match (
            expand_named_lattice(source.type)
            if isinstance(source.type, ir.Lattice)
            else source.type
        ):
            case ir.Lattice("SetUnion" | "MapUnion", (type_, *_)):
                pass
            case ir.Plain("List", ir.Plain() | ir.TupleOf() as type_):
                pass
            case _:
                return None
        element = ir.Var(f"element{len(source.ranging)}")
        each = ir.Each((element, ir.Wild())[: len(literal.items)], source.value)
        found.append(CallValue(element, type_, (*source.ranging, each)))
    return None if sources is None else tuple(found)


def _route_from_call(value: ir.Expr, ranging: tuple[ir.Each, ...]) -> Route:
    """Return how to get from a call to the values of an origin."""
    match value:
        case ir.Const(constant):
            return ("const", constant)
        case ir.TupleExpr(items):
            return ("tuple", *(_route_from_call(item, ranging) for item in items))
        case ir.Field(container, place, _):
            return ("item", _route_from_call(container, ranging), place)
    for range_ in ranging:
        if range_.items[0] == value:
            element = ("each", _route_from_call(range_.source, ranging))
            return element if len(range_.items) == 1 else ("item", element, 0)
    return ("id",) if value == CALL else ("arguments",)


def values_at_route(route: Route, id: str, arguments: Sequence[object]) -> list[Any]:
    """Return the values of a call that a route leads to."""
    match route:
        case ("item", container, place):
            return [values[place] for values in values_at_route(container, id, arguments)]
        case ("arguments",):
            return [arguments]
        case ("each", container):
            return [item for values in values_at_route(container, id, arguments) for item in values]
        case ("tuple", *items):
            return [*product(*(values_at_route(item, id, arguments) for item in items))]
        case ("const", value):
            return [value]
    return [id]
