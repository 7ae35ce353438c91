"""Merge, bottom and normal form of a lattice.

A carrier is the plain value that represents a lattice value: in rows, on the wire, in hashes and in
the order of values.  Every lattice value has exactly one carrier, its normal form, so equal values
have equal carriers.  The order follows from merge: a <= b means merge(a, b) = b.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from typing import Any

from bloomish import ir
from bloomish.ir.sets import set_of, union
from bloomish.ir.value_order import order_key
from bloomish.lattices.builtin_lattice_types import expand_named_lattice, has_any

Merge = Callable[[Any, Any], Any]
Normalise = Callable[[Any], Any]


@dataclass(frozen=True, slots=True)
class LatticeOperations:
    """What can be done with the carriers of one lattice.

    `normalise` returns the normal form of a carrier whose parts have the right types.  It removes
    bottoms from a map, and overtaken versions from an antichain.
    """

    type: ir.Lattice
    bottom: Any
    merge: Merge
    normalise: Normalise

    def leq(self, a: Any, b: Any) -> bool:
        """Return whether a <= b in the lattice's order."""
        return are_identical(self.merge(a, b), b)

    def is_bottom(self, a: Any) -> bool:
        return are_identical(a, self.bottom)


Parts = Callable[[ir.Lattice], LatticeOperations]
"""A function that returns the operations of a nested lattice, which may be a user's lattice."""

_COMPARABLE = (int, str, float, bytes)


def are_identical(a: Any, b: Any) -> bool:
    """Return whether two values are equal and of one kind: 1, 1.0 and True differ."""
    if type(a) is not type(b):
        return False
    if type(a) in _COMPARABLE:
        return bool(a == b)
    return order_key(a) == order_key(b)


def is_greater(a: Any, b: Any) -> bool:
    """Return whether a comes after b in the order of values."""
    if type(a) is type(b) and type(a) in _COMPARABLE:
        return bool(a > b)
    return order_key(a) > order_key(b)


def merge_all(merge: Merge, values: Sequence[Any]) -> Any:
    """Merge one or more values.

    A merge copies its arguments.  So the values are merged in halves, and each of n values is
    copied only log n times.
    """
    if len(values) == 1:
        return values[0]
    half = len(values) // 2
    return merge(merge_all(merge, values[:half]), merge_all(merge, values[half:]))


def identity(value: Any) -> Any:
    return value


def primitive_operations(type_: ir.Lattice, parts: Parts) -> LatticeOperations:
    """Return the operations of a built-in lattice, given the operations of its parts."""
    core = expand_named_lattice(type_)
    build = _BUILDERS[core.name]
    bottom, merge, normalise = build(core, parts)
    return LatticeOperations(type_, bottom, merge, normalise)


_Built = tuple[Any, Merge, Normalise]


def _argument_operations(type_: ir.Lattice, place: int, parts: Parts) -> LatticeOperations:
    argument = type_.args[place]
    if not isinstance(argument, ir.Lattice):
        raise TypeError(f"{type_.name}: argument {place + 1} must be a lattice")
    return parts(argument)


def _max_operations(type_: ir.Lattice, parts: Parts) -> _Built:
    def merge(a: Any, b: Any) -> Any:
        return b if is_greater(b, a) else a

    return None, merge, identity


def _min_operations(type_: ir.Lattice, parts: Parts) -> _Built:
    def merge(a: Any, b: Any) -> Any:
        if a is None:
            return b
        if b is None or is_greater(b, a):
            return a
        return b

    return None, merge, identity


def _bool_operations(type_: ir.Lattice, parts: Parts) -> _Built:
    def merge(a: Any, b: Any) -> Any:
        return a or b

    return False, merge, identity


def _set_union_operations(type_: ir.Lattice, parts: Parts) -> _Built:
    def merge(a: Any, b: Any) -> Any:
        return a | b

    return frozenset(), union if has_any(type_) else merge, identity


def sorted_pairs(items: dict[Any, Any]) -> tuple[tuple[Any, Any], ...]:
    """Return the carrier of a map: its pairs, sorted by key."""
    return tuple(sorted(items.items(), key=lambda pair: order_key(pair[0])))


def _map_union_operations(type_: ir.Lattice, parts: Parts) -> _Built:
    inner = _argument_operations(type_, 1, parts)

    def normalise(pairs: Any) -> Any:
        given = defaultdict[Any, list[Any]](list)
        for key, value in pairs:
            given[key].append(value)
        merged = {key: merge_all(inner.merge, values) for key, values in given.items()}
        return sorted_pairs(
            {key: value for key, value in merged.items() if not inner.is_bottom(value)}
        )

    def merge(a: Any, b: Any) -> Any:
        if not a or not b:
            return a or b
        return normalise(a + b)

    return (), merge, normalise


def _pair_operations(type_: ir.Lattice, parts: Parts) -> _Built:
    first, second = _argument_operations(type_, 0, parts), _argument_operations(type_, 1, parts)

    def merge(a: Any, b: Any) -> Any:
        return (first.merge(a[0], b[0]), second.merge(a[1], b[1]))

    return (first.bottom, second.bottom), merge, identity


def _lex_operations(type_: ir.Lattice, parts: Parts) -> _Built:
    """Keep the value of the greater version; merge the values of equal versions.

    This is a lattice because versions form a chain.
    """
    chain = _argument_operations(type_, 0, parts)
    inner = _argument_operations(type_, 1, parts)
    if expand_named_lattice(chain.type).name not in ("Max", "Min"):
        raise TypeError("Lex: the first argument must be a chain, Max or Min")

    def normalise(value: Any) -> Any:
        if value is None or (chain.is_bottom(value[0]) and inner.is_bottom(value[1])):
            return None
        return value

    def merge(a: Any, b: Any) -> Any:
        if a is None or b is None:
            return b if a is None else a
        if are_identical(a[0], b[0]):
            return (a[0], inner.merge(a[1], b[1]))
        return b if chain.leq(a[0], b[0]) else a

    return None, merge, normalise


def _antichain_operations(type_: ir.Lattice, parts: Parts) -> _Built:
    """Keep values with their versions; drop those that a greater version has overtaken."""
    versions = _argument_operations(type_, 0, parts)

    def normalise(pairs: Any) -> Any:
        known = {order_key(version): version for version, _ in pairs}
        greatest = _maximal(versions, (known[key] for key in sorted(known)))
        kept = {*map(order_key, greatest)}
        return set_of(pair for pair in pairs if order_key(pair[0]) in kept)

    def merge(a: Any, b: Any) -> Any:
        return normalise(union(a, b))

    return frozenset(), merge, normalise


def _maximal(lattice: LatticeOperations, distinct: Iterable[Any]) -> list[Any]:
    """Return the values that are below no other one."""
    rivals: list[Any] = []
    for value in distinct:  # neighbours are compared first, which leaves one value of a chain
        while rivals and lattice.leq(rivals[-1], value):
            rivals.pop()
        if not (rivals and lattice.leq(value, rivals[-1])):
            rivals.append(value)
    holders = defaultdict[Any, list[Any]](list)
    for value in rivals:
        for key in _keys(lattice.type, value):
            holders[key].append(value)

    def is_overtaken(value: Any) -> bool:
        # A greater value has all keys of a smaller one.  So only those with its rarest key can win.
        others = min((holders[key] for key in _keys(lattice.type, value)), key=len, default=rivals)
        return any(other is not value and lattice.leq(value, other) for other in others)

    return [value for value in rivals if not is_overtaken(value)]


def _keys(type_: ir.Type, value: Any) -> list[Any]:
    """Return the elements of the sets and the keys of the maps that a value consists of."""
    match expand_named_lattice(type_) if isinstance(type_, ir.Lattice) else None:
        case ir.Lattice("SetUnion"):
            return [*value]
        case ir.Lattice("MapUnion"):
            return [key for key, _ in value]
        case ir.Lattice("Pair", (first, second)):
            return _keys(first, value[0]) + _keys(second, value[1])
    return []


_BUILDERS: dict[str, Callable[[ir.Lattice, Parts], _Built]] = {
    "Max": _max_operations,
    "Min": _min_operations,
    "Bool": _bool_operations,
    "SetUnion": _set_union_operations,
    "MapUnion": _map_union_operations,
    "Pair": _pair_operations,
    "Lex": _lex_operations,
    "Antichain": _antichain_operations,
}
