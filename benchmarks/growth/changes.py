"""What one small change costs in a map with many entries, and among many groups of a total.

The engine answers `at`, `contains_key` and `size` of a map itself.  Other methods and the functions
of the user get the whole map as a Python tuple.
"""

import time
from collections.abc import Iterator
from statistics import median
from typing import Any

from benchmarks.growth.sizes import grown
from benchmarks.row import Row
from benchmarks.ticks import evaluator
from bloomish import Key, MapUnion, Max, Program, function, input, scratch, sum_, table, variables

SIZES = (10, 1_000, 10_000)
TICKS = 200
key, value, whole = variables("key value whole")


class Mapped(Program):
    """Keeps all entries in one value."""

    put = input(key=int, value=int)
    get = input(key=int, request=int)
    entries = table(whole=MapUnion(int, Max(int)))
    found = scratch(request=Key(int), value=Max(int))

    entries({key: value}) <= put(key, value)
    found(value, whole.at(key)) <= get(key, value) & entries(whole)


@function
def lowest(entries: MapUnion(int, Max(int))) -> int:  # type: ignore[valid-type]
    """Return the value of the first key."""
    return int(entries[0][1])


class Called(Mapped):
    """Calls a function with the map whenever it changes."""

    first = scratch(value=int)

    first(lowest(whole)) <= Mapped.entries(whole)


class Totals(Program):
    """Keeps a sum for each key."""

    put = input(key=int, value=int)
    kept = table(key=int, value=int)
    total = scratch(key=Key(int), value=int)

    kept(key, value) <= put(key, value)
    total(key, sum_(value)) <= kept(key, value)


def figures() -> Iterator[Row]:
    """Yield the figures for each size."""
    for what, program, collection, limit in (
        ("lookup in a map", Mapped, "get", 3),
        ("change of a map", Mapped, "put", None),
        ("change of a map, and a function of it", Called, "put", None),
        ("change of a total", Totals, "put", 3),
    ):
        costs = {size: cost(program, collection, size) for size in SIZES}
        yield from grown(what, "µs", costs, "keys", at_most=limit)


def cost(program: type[Program], collection: str, size: int) -> float:
    """Return the median time of a tick with one row, in microseconds."""
    node = evaluator(program)
    for number in range(size):
        _tick(node, "put", (number, 0))
    return median(_tick(node, collection, (n * 37 % size, n + 1)) for n in range(TICKS)) * 1e6


def _tick(node: Any, collection: str, row: tuple[int, int]) -> float:
    started = time.perf_counter()
    node.insert(collection, [row])
    node.tick()
    return time.perf_counter() - started
