"""Makes up values of every column type from plain values, which are random or taken in turn."""

import random
from collections.abc import Callable, Collection, Mapping, Sequence

from bloomish import ir
from bloomish.ir.json_documents import DOCUMENT, EXAMPLES, encode
from bloomish.ir.scalars import BY_NAME, TABLE
from bloomish.lattices.builtin_lattice_types import expand_named_lattice

STRINGS = ("x", "y", "z")
"""The texts of a value that belongs to no column."""
UNKNOWN_NODES = ("stranger-1", "stranger-2")
"""Addresses of nobody in the cluster."""
SHARE_OF_CONSTANTS = 0.7
"""How often a random value is one of the program's own constants, if there are any."""
OF_TYPE: Mapping[str, tuple[type, ...]] = {
    "int": (int,),
    "float": (int, float),
    "str": (str,),
    "bytes": (bytes,),
    "Any": (int, float, str, bytes),
    **{scalar.name: (scalar.cls,) for scalar in TABLE},
}

TURN = "turn"
"""A pseudo type name. Its value is an int that picks one of several choices, or a list's length."""

PlainValues = Callable[[ir.PlainName], object]
"""Returns a value of a plain type."""


def generate_value(kind: ir.Type, plain: PlainValues, carriers: Mapping[str, ir.Type]) -> object:
    """Return a value of any type.  `carriers` maps each user lattice to the type of its values."""

    def part(inner: ir.Type) -> object:
        return generate_value(inner, plain, carriers)

    if isinstance(kind, ir.Plain):
        if not (kind.choices or kind.of or kind == DOCUMENT):
            return plain(kind.name)
        turn = plain(TURN)
        assert isinstance(turn, int)
        if kind == DOCUMENT:
            return _generate_document(turn, plain)
        if kind.of is None:
            return kind.choices[turn % len(kind.choices)]
        if kind.name == "Optional":
            return None if turn % 3 == 1 else part(kind.of)
        return tuple(part(kind.of) for _ in range((turn + 1) % 3))
    if isinstance(kind, ir.TupleOf):
        return tuple(map(part, kind.items))
    if kind.name in carriers:
        return part(carriers[kind.name])
    lattice = expand_named_lattice(kind)
    if lattice.name == "Bool":
        return plain("bool")
    values = tuple(map(part, lattice.args))
    if lattice.name in ("Max", "Min"):
        return values[0]
    if lattice.name == "SetUnion":
        return frozenset(values)
    if lattice.name in ("MapUnion", "Antichain"):
        return frozenset((values,))
    return values


def _generate_document(turn: int, plain: PlainValues) -> object:
    """Return an example, or an object whose key may be a constant that the rules read."""
    if turn % 4 == 3:
        return EXAMPLES[turn // 4 % len(EXAMPLES)]
    return encode({plain("str"): plain(("str", "int", "bool")[turn % 4])})


def sample_texts(noun: str) -> Sequence[str]:
    """Return a few texts for a column: see `generated_value_names.py`."""
    return [f"{noun} {number}" for number in range(1, len(STRINGS) + 1)] if noun else STRINGS


def unique_value(noun: str, number: int) -> PlainValues:
    """Return a function that gives an id which no other `number` has."""
    return lambda name: f"{noun} {number}" if name == "str" else number


def random_values(
    nodes: Sequence[str],
    constants: Collection[object],
    rng: random.Random,
    number: int,
    noun: str = "",
) -> PlainValues:
    """Return a function that draws from a few values, so that rows often share some.

    `number` is the number of the row.
    """

    def draw(name: ir.PlainName) -> object:
        known = constants_of_type(name, constants)
        if known and rng.random() < SHARE_OF_CONSTANTS:
            return rng.choice(known)
        if name == TURN:
            return rng.randrange(1 << 20)
        if name in BY_NAME:
            return BY_NAME[name].example(rng.choice((number, rng.randrange(-1, 3))))
        simple: dict[str, object] = {
            "int": rng.choice((number, rng.randrange(3))),
            "float": float(rng.randrange(3)),
            "str": rng.choice(sample_texts(noun)),
            "bytes": rng.choice(sample_texts(noun)).encode(),
            "bool": rng.random() < 0.5,
            "Address": rng.choice(list(nodes)),
            "Any": rng.randrange(3),
        }
        return simple[name]

    return draw


def values_near_constants(
    nodes: Sequence[str],
    constants: Collection[object],
    rng: random.Random,
    numbers: Sequence[int],
    noun: str,
) -> PlainValues:
    """Return a function that draws one of the `constants`, or else a small value.

    A number is drawn from `numbers`. Most other types get one of two values.
    """

    def draw(name: ir.PlainName) -> object:
        known = constants_of_type(name, constants)
        if known and rng.random() < 0.5:
            return rng.choice(known)
        if name in ("int", "float", "Any"):
            number = rng.choice(numbers)
            return float(number) if name == "float" else number
        count = len(nodes) if name == "Address" else 3 if name == TURN else 2
        return numbered_values(nodes, (), rng.randrange(count), noun)(name)

    return draw


def numbered_values(
    nodes: Sequence[str], constants: Collection[object], number: int, noun: str
) -> PlainValues:
    """Return a function that gives the `number`-th value of each plain type.

    The program's constants come first in that order, and then other values.
    """

    def take(name: ir.PlainName) -> object:
        known = constants_of_type(name, constants)
        if name == TURN:
            return number
        if name in BY_NAME:
            return known[number] if number < len(known) else BY_NAME[name].example(number + 1)
        if name == "bool":
            return number % 2 == 0
        if name in ("str", "bytes", "Address"):
            others = [*nodes, *UNKNOWN_NODES] if name == "Address" else sample_texts(noun)
            text = [*known, *others][number % (len(known) + len(others))]
            return text.encode() if name == "bytes" and isinstance(text, str) else text
        known = known or [1, 2, 3]
        if number < len(known):
            return known[number]
        value = (
            max(constant for constant in [0, *known] if isinstance(constant, (int, float))) + number
        )
        return float(value) if name == "float" else value

    return take


def constants_of_type(name: ir.PlainName, constants: Collection[object]) -> list[object]:
    """Return the constants that a column of a plain type can hold."""
    known = [value for value in constants if type(value) in OF_TYPE.get(name, ())]
    if name == "float":
        return [float(value) for value in known if isinstance(value, (int, float))]
    return known
