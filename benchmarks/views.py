"""Views that follow a changing table, beside the Rust crate `differential-dataflow`.

Each system runs in a process of its own, with one thread.  It fills a view, and then applies
changes in batches.  Every other change deletes an old row, and the others insert new ones.  The
result of a batch is complete before the next batch begins.  The checksums cover each change of the
view together with the number of its batch, and must agree.

The times include every index and all state that the changes build.  The memory is what the process
has gained from before the first row until after the last change.  It is measured on a larger table,
where the buffers for one batch hardly count.

For large groups, the peer runs with and without a tree of partial results, and its fastest form
counts.  The first changes take longer, because they build indexes.  So over only the first few
single changes, the peer can be faster.

For the top three, our table and its key alone take more memory than the peer needs.  The index on
the group adds to that, and so do the first ranks of small groups.
"""

import sys
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from random import Random
from statistics import median_low
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple

from benchmarks.crates import DIFFERENTIAL
from benchmarks.datalog_inputs import digraph, write
from benchmarks.row import Row, beside
from benchmarks.turns import fastest

CHANGES = {1: 4_000, 100: 10_000, 10_000: 40_000}
"""For each size of a batch: how many changes are measured."""
NEW = max(CHANGES.values()) // 2
TIMES_TOP_THREE = 2

Rows = list[tuple[int, ...]]
Files = tuple[Rows, dict[str, Rows]]
"""The rows that a table has at first, then `NEW` more; and the rows of the other inputs."""


class Case(NamedTuple):
    """A view with its data, and the most that we want to need, in times the peer's figure."""

    title: str
    view: str
    make: Callable[[Random, int], Files]
    at_most: float
    levels: tuple[int, ...] = (1,)
    """The heights of the peer's tree for the top three.  The fastest one counts, and for the memory
    the middle one."""


def _sales(random: Random, size: int) -> Files:
    customers, products = range(size // 10), range(size // 100)
    sales: Rows = [
        (id_, random.choice(customers), random.choice(products), random.randint(1, 9))
        for id_ in range(size + NEW)
    ]
    return sales, {
        "customers": [(one, random.randrange(100)) for one in customers],
        "products": [(one, random.randint(1, 500)) for one in products],
    }


def _scores(members: int) -> Callable[[Random, int], Files]:
    def make(random: Random, size: int) -> Files:
        distinct = enumerate(random.sample(range(10**9), size + NEW))
        return [(id_, random.randrange(size // members), points) for id_, points in distinct], {}

    return make


def _graph(random: Random, size: int) -> Files:
    edges = digraph(size // 2, size + NEW, 21)
    random.shuffle(edges)
    return edges, {"roots": [(node, 0) for node in range(10)]}


CASES = (
    Case("two joins and a sum", "revenue", _sales, 1),
    Case("reachability", "reachable", _graph, 1),
    Case("top three in groups of 10", "top", _scores(10), TIMES_TOP_THREE),
    Case("top three in groups of 1,000", "top", _scores(1000), TIMES_TOP_THREE, (1, 2, 3)),
)


def run(quick: bool) -> Iterator[Row]:
    """Yield all figures."""
    DIFFERENTIAL.build()
    size, large, turns = (30_000, 100_000, 1) if quick else (100_000, 1_000_000, 3)
    for case in CASES:
        with TemporaryDirectory() as folder:
            write_inputs(case, Path(folder), size)
            yield from _times(case, Path(folder), turns)
            if case.view == "top":
                write_inputs(case, Path(folder), large)
                yield _memory(case, Path(folder), large)


def write_inputs(case: Case, folder: Path, size: int) -> None:
    """Write the files of a case, whose table has `size` rows."""
    random = Random(case.title)
    table, others = case.make(random, size)
    first, changes = table[:size], Rows()
    for old, new in zip(random.sample(first, NEW), table[size:], strict=True):
        changes += [(-1, *old), (1, *new)]
    for name, rows in {"first": first, "changes": changes, **others}.items():
        write(folder / f"{name}.tsv", rows)


def _compared(
    case: Case, folder: Path, batch: int, levels: Sequence[int], turns: int
) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return our result, and that of the peer's fastest tree."""
    words = (case.view, folder, batch, CHANGES[batch])
    ours, *trees = fastest(
        turns,
        (sys.executable, "-m", "benchmarks.view_programs", *words),
        *((DIFFERENTIAL.program, *words, height) for height in levels),
    )
    return ours, min(trees, key=lambda one: one["cpu"])


def _times(case: Case, folder: Path, turns: int) -> Iterator[Row]:
    for batch in CHANGES:
        results = _compared(case, folder, batch, case.levels, turns)
        ours, theirs = (one["cpu"] / CHANGES[batch] * 1e6 for one in results)
        title = f"{case.title}, batches of {batch:,}"
        yield beside(title, "µs CPU a change", ours, _peer(), theirs, at_most=case.at_most)


def _memory(case: Case, folder: Path, size: int) -> Row:
    results = _compared(case, folder, max(CHANGES), [median_low(case.levels)], 1)
    ours, theirs = (one["bytes"] / size for one in results)
    title = f"{case.title}, memory with {size:,} rows"
    return beside(title, "bytes a row", ours, _peer(), theirs, at_most=case.at_most)


def _peer() -> str:
    return f"differential-dataflow {DIFFERENTIAL.version}"
