"""Elements of a type to test laws on: a few small ones, and any number of random ones."""

import itertools
import random
from collections.abc import Iterable, Iterator
from typing import Any

from bloomish import ir
from bloomish.ir.json_documents import EXAMPLES
from bloomish.ir.scalars import BY_NAME
from bloomish.ir.value_order import order_key
from bloomish.lattices.builtin_lattice_types import ARITY, expand_named_lattice
from bloomish.lattices.values import Values

_SMALL: dict[str, tuple[Any, ...]] = {
    "int": (0, 1, 2, -1),
    "float": (0.0, 1.0, 0.5, -2.0),
    "str": ("", "a", "b"),
    "bytes": (b"", b"a"),
    "bool": (False, True),
    "Address": ("node-0", "node-1"),
    "Any": (0, "a", (1, "b")),
    "Json": EXAMPLES,
}


class ElementGenerator:
    """Makes elements of the types of one program.

    For a user's lattice these are its `elements`, or elements of its carrier's type; in
    both cases also the bottom, and the results of merging them.
    """

    def __init__(self, values: Values, limit: int = 12) -> None:
        self._values = values
        self._limit = limit
        self._known: dict[ir.Type, list[Any]] = {}

    def small_elements(self, type_: ir.Type) -> list[Any]:
        """Return a few different elements, the simplest first."""
        if type_ not in self._known:
            self._known[type_] = self._distinct_elements(self._enumerate_elements(type_))
        return self._known[type_]

    def _distinct_elements(self, elements: Iterable[Any]) -> list[Any]:
        different: dict[Any, Any] = {}
        for element in elements:
            different.setdefault(order_key(element), element)
            if len(different) == self._limit:
                break
        return list(different.values())

    def _enumerate_elements(self, type_: ir.Type) -> Iterator[Any]:
        if isinstance(type_, ir.Plain):
            yield from self._plain_elements(type_)
            return
        if isinstance(type_, ir.TupleOf):
            yield from _element_combinations(map(self.small_elements, type_.items), self._limit)
            return
        if type_.name not in ARITY:
            yield from self._user_lattice_elements(type_)
            return
        operations = self._values.lattice_operations(type_)
        yield operations.bottom
        core = expand_named_lattice(type_)
        parts = [self.small_elements(arg) for arg in core.args]
        match core.name:
            case "Max" | "Min":
                yield from parts[0]
            case "Bool":
                yield True
            case "SetUnion":
                for chosen in _subsets(parts[0][:4]):
                    yield frozenset(chosen)
            case "MapUnion" | "Antichain":
                pairs = list(_element_combinations([parts[0][:3], parts[1][:4]], 6))
                conform = self._values.conform(type_)
                for chosen in _subsets(pairs):
                    yield conform(chosen)
            case "Pair" | "Lex":
                conform = self._values.conform(type_)
                for pair in _element_combinations(parts, self._limit):
                    yield conform(pair)

    def _plain_elements(self, type_: ir.Plain) -> Iterable[Any]:
        if type_.of is not None:
            inner = self.small_elements(type_.of)
            return (None, *inner) if type_.name == "Optional" else _subsets(inner[:3])
        if scalar := BY_NAME.get(type_.name):
            return map(scalar.example, _SMALL["int"])
        return type_.choices or _SMALL[type_.name]

    def _user_lattice_elements(self, type_: ir.Lattice) -> Iterator[Any]:
        operations = self._values.lattice_operations(type_)
        conform = self._values.conform(type_)
        listed = [conform(element) for element in self._values.lattice_class(type_.name).elements]
        own = listed or self.small_elements(self._values.lattice_declaration(type_).carrier)
        yield operations.bottom
        yield from own
        for a, b in itertools.combinations(own, 2):
            yield operations.merge(a, b)

    def random_element(self, type_: ir.Type, rng: random.Random) -> Any:
        """Return a random element, often larger than the small ones."""
        if isinstance(type_, ir.Plain):
            if type_.choices or type_.name not in _SMALL:
                return rng.choice(self.small_elements(type_))
            return _random_plain(type_.name, rng)
        if isinstance(type_, ir.TupleOf):
            return tuple(self.random_element(item, rng) for item in type_.items)
        if type_.name not in ARITY:
            return self._random_user_element(type_, rng)
        core = expand_named_lattice(type_)
        if rng.random() < 0.1:
            return self._values.lattice_operations(type_).bottom
        match core.name:
            case "Max" | "Min":
                return self.random_element(core.args[0], rng)
            case "Bool":
                return rng.random() < 0.5
            case "SetUnion":
                return frozenset(
                    self.random_element(core.args[0], rng) for _ in range(rng.randrange(5))
                )
            case "MapUnion" | "Antichain":
                pairs = [
                    tuple(self.random_element(arg, rng) for arg in core.args)
                    for _ in range(rng.randrange(5))
                ]
                return self._values.conform_value(pairs, type_)
            case _:
                return self._values.conform_value(
                    [self.random_element(arg, rng) for arg in core.args], type_
                )

    def _random_user_element(self, type_: ir.Lattice, rng: random.Random) -> Any:
        known = self.small_elements(type_)
        cls = self._values.lattice_class(type_.name)
        if cls.elements or rng.random() < 0.3:
            return self._values.lattice_operations(type_).merge(
                rng.choice(known), rng.choice(known)
            )
        return self.random_element(self._values.lattice_declaration(type_).carrier, rng)


def _element_combinations(parts: Iterable[list[Any]], limit: int) -> Iterator[tuple[Any, ...]]:
    """Yield combinations of the parts' elements, beginning with combinations of early elements."""
    ranked = itertools.product(*(enumerate(part) for part in parts))
    nearest = sorted(ranked, key=lambda pairs: (sum(i for i, _ in pairs), [i for i, _ in pairs]))
    for pairs in nearest[:limit]:
        yield tuple(element for _, element in pairs)


def _subsets(elements: list[Any]) -> Iterator[tuple[Any, ...]]:
    for size in range(len(elements) + 1):
        yield from itertools.combinations(elements, size)


def _random_plain(name: str, rng: random.Random) -> Any:
    if rng.random() < 0.5:
        return rng.choice(_SMALL[name])
    match name:
        case "int":
            return rng.randrange(-50, 50)
        case "float":
            return rng.randrange(-50, 50) / 4
        case "str":
            return "".join(rng.choice("abcé") for _ in range(rng.randrange(4)))
        case "bytes":
            return rng.randbytes(rng.randrange(4))
        case "Address":
            return f"node-{rng.randrange(4)}"
        case _:
            return rng.choice(_SMALL[name])
