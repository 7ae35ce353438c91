"""The Python functions of the protocol's rules.

They are in a file of their own, so that a node that loads its program from the cache need not build
the rules again.
"""

import hmac
from hashlib import blake2b
from numbers import Number
from os.path import commonprefix
from typing import Any

import msgpack

from bloomish import function
from bloomish.notation.internal import TOO_MANY_ROWS, TOO_SLOW, from_extension, order_key
from bloomish.programs.log.rounds import size_of
from bloomish.programs.serving.records import Prefix

LARGEST = 1 << 20
"""About how many bytes a bundle may have. A call that is answered early must fit into a bundle."""
LARGEST_ANSWER = (16 << 20) - (16 << 10)
"""How many bytes the rows of an answer may have. The rest of a message is for the token."""
LARGEST_IN_JOURNAL = 1000
"""About how many bytes of arguments a group keeps for each cross-group commit."""


@function
def fitting(sizes: Any, last: int) -> int:
    """Return the last number that a bundle covers, given sorted pairs (number, size)."""
    total = 0
    for number, size in sizes:
        total += size
        if total > LARGEST:
            return int(number) - 1
    return last


@function
def weight(value: Any) -> int:
    """Return about how many bytes a pending call with these rows and writes has."""
    return 100 + len(repr(value).encode())


@function
def key_of(value: Any) -> str:
    """Return a 128-bit hash of a value, which is the same in every process."""
    return blake2b(repr(_with_sorted_sets(value)).encode(), digest_size=16).hexdigest()


@function
def row_digest(row: Any) -> int:
    """Return a hash of a row. It has 44 bits, so that half a million of them can be added up."""
    return int(key_of.__wrapped__(row)[:11], 16)


@function
def secret_of_call(key: str, id_: str) -> str:
    """Return the secret of a call: 128 bits of the HMAC-SHA-256 of its id."""
    return hmac.digest(key.encode(), id_.encode(), "sha256")[:16].hex()


class _SortedSet(tuple[Any, ...]):
    def __repr__(self) -> str:
        return f"frozenset({{{', '.join(map(repr, self))}}})"


def _with_sorted_sets(value: Any) -> Any:
    """Sort the sets in a value, because their order differs between processes.

    Sets of numbers have a stable order, and stay as they are, so that their hashes do not change.
    """
    if isinstance(value, frozenset) and not _has_only_numbers(value):
        return _SortedSet(map(_with_sorted_sets, sorted(value, key=order_key)))
    return tuple(map(_with_sorted_sets, value)) if type(value) is tuple else value


def _has_only_numbers(value: Any) -> bool:
    if isinstance(value, (tuple, frozenset)):
        return all(map(_has_only_numbers, value))
    return isinstance(value, Number)


@function
def has_an_untyped_set(value: Any) -> bool:
    """Return whether a value of type `Any` has a set, which a message would turn into a tuple."""
    if isinstance(value, tuple):
        return any(map(has_an_untyped_set.__wrapped__, value))
    return isinstance(value, frozenset)


@function
def too_large_to_carry(value: Any) -> bool:
    """Return whether a value has more bytes than a command may have."""
    return size_of(value) > LARGEST


@function
def arguments_for_the_journal(arguments: Any) -> Any:
    """Return the arguments of a commit, or None if they are too large to keep."""
    return arguments if size_of(arguments) <= LARGEST_IN_JOURNAL else None


@function
def too_large_to_answer(rows: Any) -> bool:
    """Return whether no message could carry an answer to its client."""
    return len(msgpack.packb(rows, default=_packable)) > LARGEST_ANSWER


def _packable(value: object) -> object:
    return list(value) if isinstance(value, frozenset) else str(value)


@function
def edited_rows(packed: Any) -> Any:
    """Return the rows that an edit carries as MessagePack."""
    return msgpack.unpackb(packed, use_list=False, ext_hook=from_extension)


@function
def exceeds_a_limit(message: str) -> bool:
    """Return whether a call has failed because of its time or its size."""
    return TOO_SLOW in message or TOO_MANY_ROWS in message


@function
def page_row_follows(row: Any, last: Any, place: int, descending: bool) -> bool:
    """Return whether a row of an answer follows another one: by one column, then by all."""
    mine, theirs = order_key(row[place]), order_key(last[place])
    if mine == theirs:
        return bool(order_key(row) > order_key(last))
    return bool(mine < theirs if descending else mine > theirs)


@function
def page_row_is_beyond(row: Any, start: Any, place: int, descending: bool) -> bool:
    """Return whether a row of an answer belongs after a `Boundary`, or after a whole row."""
    if len(start) == len(row):
        return bool(page_row_follows.__wrapped__(row, start, place, descending))
    values, is_inclusive = start[:2]
    for number, (mine, theirs) in enumerate(zip(_by_first(row, place), values, strict=False)):
        mine, theirs = order_key(_without_sets(mine)), order_key(theirs)
        if mine != theirs:
            return bool(mine < theirs if descending and not number else mine > theirs)
    return bool(is_inclusive)


@function
def page_prefix_between(last: Any, following: Any, place: int) -> int:
    """Return the number of the shortest `Prefix` of a row that the next row does not have."""
    return page_prefix_in_order.__wrapped__(last, following, ((place, False),))  # type: ignore[no-any-return]


@function
def page_row_is_after(row: Any, start: Any, order: Any) -> bool:
    """Return `page_row_is_beyond` for an `order` of several pairs (place, descending)."""
    values, is_inclusive = _boundary(start, order)
    for (place, descending), theirs in zip(compared_places(order, len(row)), values, strict=False):
        mine, theirs = order_key(_without_sets(row[place])), order_key(theirs)
        if mine != theirs:
            return bool(mine < theirs if descending else mine > theirs)
    return is_inclusive


@function
def page_start_among(start: Any, order: Any, values: Any) -> Any:
    """Return the value at which a page begins among the rows with these first sort values.

    Return None if it does not begin among them.
    """
    bound = () if start is None else _boundary(start, order)[0]
    is_among = len(bound) > len(values) and order_key(bound[: len(values)]) == order_key(values)
    return bound[len(values)] if is_among else None


@function
def page_start_in_index(start: Any, order: Any, values: Any, width: int) -> Any:
    """Return `page_start_among`, but False if the page begins at None.

    A `start` of `width` items is a whole row, as an older client sends it for one sort column.
    """
    if start is None:
        return None
    bound, _ = _boundary(((start,), None) if len(start) == width else start, order)
    if len(bound) <= len(values) or order_key(bound[: len(values)]) != order_key(values):
        return None
    value = bound[len(values)]
    return False if value is None else value


def _boundary(start: Any, order: Any) -> tuple[Any, bool]:
    """Return the `Boundary` that a call carries.  An older client sends `((row,), None)`."""
    values, is_inclusive = start[:2]
    if is_inclusive is None:
        (row,) = values
        values = tuple(_without_sets(row[place]) for place, _ in compared_places(order, len(row)))
    return values, bool(is_inclusive)


def compared_places(order: Any, width: int) -> list[tuple[int, bool]]:
    """Return the pairs (place, descending) of an order, and then those of a row's other columns."""
    return [*order, *((place, False) for place in range(width) if place not in dict(order))]


@function
def page_prefix_in_order(last: Any, following: Any, order: Any) -> int:
    """Return `page_prefix_between` for an `order` of several pairs (place, descending)."""
    pairs = ((last[place], following[place]) for place, _ in compared_places(order, len(last)))
    for columns, (mine, theirs) in enumerate(pairs, 1):
        if order_key(mine) != order_key(theirs):
            are_texts = type(mine) is type(theirs) and isinstance(mine, (str, bytes))
            common = len(commonprefix([mine, theirs])) if are_texts else 0
            return Prefix(columns, common + 1).number
    raise ValueError("an answer has a row twice")


@function
def feed_ranks(links: Any) -> Any:
    """Return pairs (row, rank) for some pairs (row, earlier row).  Earlier rows rank lower.

    Only the pairs of a cycle may be out of order.
    """
    earlier: dict[Any, list[Any]] = {}
    for row, other in sorted(links, key=order_key):
        earlier.setdefault(order_key(row), []).append(other)
    ranked: list[Any] = []
    seen, path = set(), [(None, iter(sorted((row for row, _ in links), key=order_key)))]
    while path:
        row, unvisited = path[-1]
        other = next((one for one in unvisited if order_key(one) not in seen), None)
        if other is not None:
            seen.add(order_key(other))
            path.append((other, iter(earlier.get(order_key(other), ()))))
        elif path.pop() and path:
            ranked.append((row, len(ranked) + 1))
    return tuple(ranked)


def _by_first(row: Any, place: int) -> tuple[Any, ...]:
    return (row[place], *row[:place], *row[place + 1 :])


def _without_sets(value: Any) -> Any:
    """Return a value as clients send it: with sorted tuples for its sets."""
    if isinstance(value, frozenset):
        return tuple(sorted(map(_without_sets, value), key=order_key))
    return tuple(map(_without_sets, value)) if isinstance(value, tuple) else value
