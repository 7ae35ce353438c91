"""Sets of values in which `1`, `1.0` and `True` are three elements, unlike in Python."""

from collections.abc import Iterable, Iterator
from typing import Any

from bloomish.ir.value_order import Key, order_key


class _Mixed(frozenset[Any]):
    """A set that holds elements which Python takes for equal, such as 1 and True.

    Iteration and `len` include them all.
    """

    elements: dict[Key, Any]

    def __iter__(self) -> Iterator[Any]:
        return iter(self.elements.values())

    def __len__(self) -> int:
        return len(self.elements)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, _Mixed) and self.elements.keys() == other.elements.keys()

    def __ne__(self, other: object) -> bool:
        return not self == other

    __hash__ = frozenset.__hash__

    def __repr__(self) -> str:
        return f"frozenset({{{', '.join(map(repr, self))}}})"

    def __reduce__(self) -> tuple[Any, ...]:
        return set_of, (tuple(self),)


def set_of(items: Iterable[Any]) -> frozenset[Any]:
    """Return the set of these values: a plain frozenset, unless that would lose a value."""
    listed = list(items)
    plain = frozenset(listed)
    if len(plain) == len(listed):
        return plain
    different = {order_key(item): item for item in listed}
    if len(plain) == len(different):
        return plain
    elements = {key: different[key] for key in sorted(different)}
    mixed = _Mixed(elements.values())
    mixed.elements = elements
    return mixed


def union(a: frozenset[Any], b: frozenset[Any]) -> frozenset[Any]:
    """Return the elements of either set."""
    if type(a) is frozenset and type(b) is frozenset and a.isdisjoint(b):
        return a | b
    return set_of((*a, *b))
