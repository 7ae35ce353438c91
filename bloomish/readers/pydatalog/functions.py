"""The Python functions that clauses need beyond the operators of the rules."""

import re
from itertools import accumulate
from string import Formatter
from typing import Any

from bloomish.notation.user_functions import Function, function

LONGEST = 1_000_000
"""The maximum number of characters in a computed constant, and of items in `range_`."""


@function
def tuple_size(value: Any) -> int:
    """Return the length of a tuple, or -1 for any other value."""
    return len(value) if isinstance(value, tuple) else -1


@function
def part(value: Any, index: int) -> Any:
    """Return an element of a tuple, or None if the pattern does not fit."""
    return value[index] if index < tuple_size(value) else None


@function
def item(value: Any, index: Any) -> Any:
    """Return `X[index]` for a tuple or a string."""
    return value[index]


@function
def has(values: Any, value: Any) -> bool:
    """Return whether a value is an item of a tuple."""
    return value in values


@function
def below(size: Any) -> frozenset[int]:
    """Return the elements of `range_(size)`."""
    if size > LONGEST:
        raise OverflowError(f"range_({size}) exceeds the limit of {LONGEST:,} items")
    return frozenset(range(size))


@function
def power(base: Any, exponent: Any) -> Any:
    """Return `base ** exponent`."""
    if isinstance(base, int) and abs(base) > 1 and isinstance(exponent, int) and exponent > 1024:
        raise OverflowError("the power does not fit into 64 bits")
    return base**exponent


@function
def sliced(value: Any, start: Any, stop: Any, step: Any) -> Any:
    """Return `X[start:stop:step]`."""
    return value[start:stop:step]


@function
def formatted(text: Any, values: Any) -> str:
    """Return `format_(text, ...)`. A field may have a format, but no attribute."""
    for _, name, form, _ in Formatter().parse(text):
        if not re.fullmatch(r"\d*", name or "") or re.search(r"\{|\d{4}", form or ""):
            raise ValueError(f"format_ does not support the field {{{name}:{form}}}")
    return str(text.format(*values))


@function
def whole(value: Any) -> Any:
    """Return a value in which each float without a fraction is an int, if it fits into one."""
    if isinstance(value, tuple):
        return tuple(map(whole.__wrapped__, value))
    fits = isinstance(value, float) and value.is_integer() and abs(value) < 2**63
    return int(value) if fits else value


@function
def no_value(line: int, keys: Any) -> bool:
    """Fail, because a recursive clause has overridden an earlier one, and then found no value."""
    raise ValueError(
        f"the recursive clause in line {line} finds no value for {list(keys)}, and the earlier "
        "clause cannot take its place; add a condition that keeps this key from the later clause"
    )


@function
def running(rows: Any) -> frozenset[Any]:
    """Compute `running_sum_`: pair the keys of each row with the sum of the values so far.

    The last two items of a row are its keys and its value.
    """
    totals = accumulate(row[-1] for row in rows)
    return frozenset(zip((row[-2] for row in rows), totals, strict=True))


@function
def last_items(rows: Any) -> Any:
    """Compute `tuple_`: the last item of each row.  The earlier items only order the rows."""
    return tuple(row[-1] for row in rows)


@function
def joined(rows: Any, separator: str) -> str:
    """Compute `concat_`: join the last item of each row.  The earlier items only order the rows."""
    return separator.join(row[-1] for row in rows)


LIBRARY: dict[str, Function] = {
    one.__name__: one for one in [*globals().values()] if isinstance(one, Function)
}
"""The functions by their names in programs."""
