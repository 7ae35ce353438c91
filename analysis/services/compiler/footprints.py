"""Finds the keys that a call touches, so that calls with different keys share a turn of the log.

Each table that operations write gets one column.  The values of that column stand for all rows that
a call reads or writes there.  The leader must compute them from the call alone, and must not fail.
So a value is an argument, an item or an element of one, the id, or a constant.  A call that may
touch any other row has no keys, and a turn of its own.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from bloomish import ir
from bloomish.analysis.services.compiler.builder import (
    CALL,
    STR,
    Builder,
    Scratch,
    atom,
    serving,
    unpacked,
)
from bloomish.analysis.services.compiler.invariants import EXCUSE
from bloomish.analysis.services.compiler.views import Views
from bloomish.checks.origins import ARGUMENTS
from bloomish.ir.binding import assignments, is_positive
from bloomish.ir.scalars import BY_NAME
from bloomish.ir.service import Written
from bloomish.ir.text import expr_text
from bloomish.ir.walk import atoms_of
from bloomish.lattices.structure import expand
from bloomish.programs.serving.records import BARRIER

_EXACT = {"int": "int", "bool": "bool", "bytes": "bytes", "str": "str", "Address": "str"}
_EXACT |= {name: name for name in BY_NAME}
"""The types whose equal values are the same value.  1 equals 1.0, but is another key."""
_COMMAND, _ELEMENT = ir.Var("command"), ir.Var("element")


@dataclass(frozen=True, slots=True)
class Origin:
    """A value that follows from a call; `ranging` binds the element that it is made of."""

    value: ir.Expr
    type: ir.Type
    ranging: ir.Each | None = None


Origins = frozenset[Origin] | None
"""All values that a column or a variable may have; None if they do not follow from the call."""
Access = tuple[str, list[Origins]]


class Footprint:
    """The accesses to tables by the rules that run an operation in the log."""

    def __init__(
        self, service: Written, views: Views, name: str, call: Scratch, rules: Sequence[ir.Rule]
    ) -> None:
        self._service, self._views = service, views
        parameters = service.collections[name].columns
        given = [Origin(CALL, STR), *(Origin(f, f.type) for f in unpacked(ARGUMENTS, parameters))]
        # No call adds a violation, so none can give another call of its turn an excuse.
        rules = [
            rule
            for rule in rules
            if rule.head not in (call.name, *service.views) and EXCUSE not in rule.head
        ]
        self._columns: dict[str, list[Origins]] = {
            rule.head: [frozenset()] * len(rule.args)
            for rule in rules
            if rule.head.startswith(serving("ordered."))
        }
        derived = [rule for rule in rules if rule.head in self._columns]
        self._columns[call.name] = [frozenset({given[place]}) for place in call.order]
        while any([self._derive(rule) for rule in derived]):  # noqa: C419
            pass
        self.accesses = [one for rule in rules for one in self._accesses(rule, {})]

    def _derive(self, rule: ir.Rule) -> bool:
        """Add what a rule derives to the origins of its head.  Return whether they have grown."""
        known, before = self._variables(rule, {}), self._columns[rule.head]
        self._columns[rule.head] = [
            None if old is None or new is None else old | new
            for old, new in zip(before, (_of(arg, known) for arg in rule.args), strict=True)
        ]
        return self._columns[rule.head] != before

    def _variables(self, rule: ir.Rule, given: Mapping[str, Origins]) -> dict[str, Origins]:
        known = dict(given)
        for _ in rule.body:
            for literal in rule.body:
                for arg, origins in self._bound(literal, known):
                    if isinstance(arg, ir.Var) and known.get(arg.name) is None:
                        known[arg.name] = origins
        return known

    def _bound(
        self, literal: ir.Literal, known: Mapping[str, Origins]
    ) -> Iterator[tuple[ir.Expr, Origins]]:
        if is_positive(literal):
            yield from zip(literal.args, self._columns.get(literal.collection, ()), strict=False)
        elif isinstance(literal, ir.Condition):
            for name, value in assignments(literal.test):
                yield ir.Var(name), _of(value, known)
        elif isinstance(literal, ir.Each) and (sources := _of(literal.source, known)) is not None:
            elements = [_element(one, len(literal.items)) for one in sources]
            if None not in elements:
                yield literal.items[0], frozenset(filter(None, elements))

    def _accesses(
        self, rule: ir.Rule, given: Mapping[str, Origins], within: tuple[str, ...] = ()
    ) -> Iterator[Access]:
        known = self._variables(rule, given)
        for name, args in (
            (rule.head, rule.args),
            *((a.collection, a.args) for a in atoms_of(rule)),
        ):
            origins = [_of(arg, known) for arg in args]
            if name in self._service.tables:
                yield name, origins
            elif name in self._service.views and name not in within:
                places = self._views.selectable(name)
                for inner in self._views.rules(name):
                    passed = {
                        arg.name: origins[place]
                        for place in places
                        if isinstance(arg := inner.args[place], ir.Var)
                    }
                    yield from self._accesses(inner, passed, (*within, name))

    def keys(self, table: str, place: int) -> set[Origin] | None:
        """Return the values that the touched rows of a table have in a column, if that is known."""
        column = _exact(self._service.collections[table].columns[place].type)
        found: set[Origin] = set()
        for name, origins in self.accesses:
            if name == table:
                some = origins[place]
                if some is None or not column or any(_exact(one.type) != column for one in some):
                    return None
                found |= some
        return found


def _exact(type_: ir.Type) -> str:
    if isinstance(type_, ir.TupleOf):
        items = [_exact(item) for item in type_.items]
        return f"({','.join(items)})" if all(items) else ""
    return _EXACT.get(type_.name, "") if isinstance(type_, ir.Plain) else ""


def _of(value: ir.HeadArg, known: Mapping[str, Origins]) -> Origins:
    match value:
        case ir.Var(name):
            return known.get(name)
        case ir.Const(bool() | int() | str() | bytes() as constant):
            return frozenset({Origin(value, ir.Plain(type(constant).__name__))})
        case ir.Field(of, place, type_) if (wholes := _of(of, known)) is not None:
            types = (one.type for one in wholes)
            if all(isinstance(t, ir.TupleOf) and t.items[place:][:1] == (type_,) for t in types):
                return frozenset(
                    Origin(ir.Field(one.value, place, type_), type_, one.ranging) for one in wholes
                )
    return None


def _element(source: Origin, items: int) -> Origin | None:
    """Return the elements of a set, or the keys of a map."""
    if source.ranging is not None or not isinstance(source.type, ir.Lattice):
        return None
    core = expand(source.type)
    if (core.name, items) not in (("SetUnion", 1), ("MapUnion", 2)):
        return None
    return Origin(_ELEMENT, core.args[0], ir.Each((_ELEMENT, ir.Wild())[:items], source.value))


def add_keys(out: Builder, service: Written, footprints: Mapping[str, Footprint]) -> None:
    """Add the rules that tell the log which keys each call touches."""
    written = {found[0] for rule in service.program.rules if (found := service.write_of(rule))}
    places = {
        table: max(
            range(service.key_size(table)),
            key=lambda place: sum(
                one.keys(table, place) is not None for one in footprints.values()
            ),  # noqa: B023
            default=None,
        )
        for table in sorted(written)
    }
    _touch(out, BARRIER, [])
    for name, footprint in footprints.items():
        touched = {table for table, _ in footprint.accesses}
        keys = {
            table: {Origin(ir.Const(0), STR)} if place is None else footprint.keys(table, place)
            for table, place in places.items()
            if table in touched
        }
        if None not in keys.values():
            _touch(out, name, [(table, one) for table in keys for one in keys[table] or ()])


def _touch(out: Builder, operation: str, keys: Sequence[tuple[str, Origin]]) -> None:
    groups: dict[ir.Each | None, list[ir.Expr]] = {None: [CALL]}
    for table, one in sorted(keys, key=lambda key: (key[0], expr_text(key[1].value), repr(key[1]))):
        groups.setdefault(one.ranging, []).append(ir.TupleExpr((ir.Const(table), one.value)))
    entering = atom(serving("entering"), _COMMAND, CALL, ir.Const(operation), ARGUMENTS)
    for ranging, items in groups.items():
        head = atom(serving("order.touched"), _COMMAND, ir.TupleExpr(tuple(items)))
        out.rule(head, entering, *filter(None, [ranging]))
