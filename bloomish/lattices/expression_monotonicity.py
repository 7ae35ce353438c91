"""How the value of an expression changes while the lattice values in it grow."""

from enum import IntEnum


class Direction(IntEnum):
    """Whether a value stays, rises, falls, or may do anything."""

    FIXED = 0
    UP = 1
    DOWN = 2
    UNKNOWN = 3


FIXED, UP, DOWN, UNKNOWN = Direction


def combine_directions(first: Direction, second: Direction) -> Direction:
    """Return the direction of a value that is monotone in two parts, given their directions."""
    return Direction(first | second)


def reverse_direction(direction: Direction) -> Direction:
    """Swap UP and DOWN.  The other directions stay as they are."""
    return _OPPOSITES[direction]


_OPPOSITES = {FIXED: FIXED, UP: DOWN, DOWN: UP, UNKNOWN: UNKNOWN}
