"""Records: tuples whose items have names.

Evaluators, stores and frames know only plain tuples.  A value gets its names where it is handed to
a user's Python: to a function, or to a client.
"""

from __future__ import annotations

from collections import namedtuple
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from bloomish import ir
from bloomish.lattices.structure import ARITY, expand

Naming = Callable[[Any], Any]

_classes: dict[tuple[str, tuple[str, ...]], type[Any]] = {}
"""Name and fields -> the class of such records that this process has declared last."""


def declare(cls: type[Any]) -> None:
    """Remember a user's NamedTuple class, so that values become instances of that very class."""
    _classes[cls.__name__, cls._fields] = cls


def _class_of(type_: ir.TupleOf, near: Mapping[str, Any]) -> type[Any]:
    own = near.get(type_.record)
    if isinstance(own, type) and getattr(own, "_fields", None) == type_.fields:
        return own
    if (type_.record, type_.fields) not in _classes:
        declare(namedtuple(type_.record, type_.fields))
    return _classes[type_.record, type_.fields]


def naming(
    type_: ir.Type, lattices: Mapping[str, ir.LatticeDecl], near: Mapping[str, Any]
) -> Naming | None:
    """Return the function that turns the records in a value into named tuples; None without any.

    `near` has the global names of the code that gets the value.  Its classes go first.
    """
    if isinstance(type_, ir.Plain):
        return None
    if isinstance(type_, ir.Lattice) and type_.name not in ARITY:
        decl = lattices.get(type_.name)
        return naming(decl.carrier, lattices, near) if decl else None
    core = expand(type_) if isinstance(type_, ir.Lattice) else type_
    inner = core.args if isinstance(core, ir.Lattice) else core.items
    found = [naming(part, lattices, near) for part in inner]
    is_record = isinstance(core, ir.TupleOf) and bool(core.record)
    if not is_record and not any(found):
        return None
    parts = [part or _same for part in found]
    make = _class_of(core, near)._make if isinstance(core, ir.TupleOf) and is_record else tuple

    def items(value: Any) -> Any:
        if value is None:  # the bottom of a Max, Min or Lex
            return None
        return make(part(item) for part, item in zip(parts, value, strict=True))

    match core:
        case ir.Lattice("Max" | "Min"):
            return parts[0]
        case ir.Lattice("SetUnion"):
            return lambda value: frozenset(map(parts[0], value))
        case ir.Lattice("Antichain"):
            return lambda value: frozenset(map(items, value))
        case ir.Lattice("MapUnion"):
            return lambda value: tuple(map(items, value))
    return items


def _same(value: Any) -> Any:
    return value


def with_records(
    function: Callable[..., Any], params: Sequence[ir.Type], lattices: Mapping[str, ir.LatticeDecl]
) -> Callable[..., Any]:
    """Return a user's function so that it gets named tuples where its parameters have records."""
    near = getattr(function, "__globals__", {})
    found = [naming(param, lattices, near) for param in params]
    if not any(found):
        return function

    def call(*args: Any) -> Any:
        named = [(name or _same)(arg) for name, arg in zip(found, args, strict=False)]
        return function(*named, *args[len(named) :])

    return call
