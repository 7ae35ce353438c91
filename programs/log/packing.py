"""How the values of a log fit into messages, so that all replicas hold the same ones.

Messages have no sets. A set travels as a sorted tuple, and stays a tuple in a column of type `Any`.
The size of a message is limited, too. The engine has faster versions of these functions, in
`log_packing.rs`.

These functions share one namespace with those of each replicated program, so their names are long.
"""

from itertools import accumulate
from typing import Any

from bloomish import function
from bloomish.notation.internal import order_key, set_of
from bloomish.programs.log.rounds import LARGEST, size_of

MARK = b"\0set"
"""The first item of a marked tuple. The second item says whether the remaining items form a set."""
PAGE = 4 * LARGEST
"""About how many bytes of votes a message may have, unless it has only one vote."""


@function
def as_log_receives(value: Any) -> Any:
    """Return a value as the receiver of a message gets it."""
    if isinstance(value, (tuple, frozenset)):
        return tuple(map(as_log_receives, _in_order(value)))
    return value


@function
def with_set_marks(value: Any) -> Any:
    """Return a value without sets, from which `without_set_marks` makes this one again."""
    if not isinstance(value, (tuple, frozenset)):
        return value
    items, is_set = tuple(map(with_set_marks, _in_order(value))), isinstance(value, frozenset)
    return (MARK, is_set, *items) if is_set or items[:1] == (MARK,) else items


@function
def without_set_marks(value: Any) -> Any:
    """Return the value that `with_set_marks` was given."""
    if not isinstance(value, tuple):
        return value
    if value[:1] != (MARK,):
        return tuple(map(without_set_marks, value))
    items = tuple(map(without_set_marks, value[2:]))
    return set_of(items) if value[1:] and value[1] is True else items


@function
def end_of_vote_page(votes: Any) -> int:
    """Return the first slot whose vote does not fit into a message, or 0 if all fit.

    `votes` has pairs of a slot and a vote, sorted. The first one is that of slot 0, which is empty.
    """
    sizes = enumerate(accumulate(map(size_of, votes)))
    return next((votes[place][0] for place, size in sizes if place > 1 and size > PAGE), 0)


def _in_order(value: Any) -> Any:
    return value if isinstance(value, tuple) else sorted(value, key=order_key)
