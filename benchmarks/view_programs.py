"""The views of `views`: `python -m benchmarks.view_programs VIEW FOLDER BATCH CHANGES`.

A batch takes two ticks, because a table changes at the tick after its rule has run.  The time
includes taking the rows from Python, and handing the changes of the view to Python.
"""

import ctypes
import json
import sys
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

import psutil

from benchmarks.datalog_programs import checksum, evaluator, rows
from bloomish import Key, Program, _, index, input, output, scratch, sum_, table, variables

amount, customer, group, place, points, price, product, region, x, y = variables(
    "amount customer group place points price product region x y"
)
FILLING = 10_000
"""So many rows go in at once while a view is filled."""

Rows = list[tuple[int, ...]]


# fmt: off
class Revenue(Program):
    """The revenue of each region: two joins and a sum."""

    insert = input(id=int, customer=int, product=int, amount=int)
    delete = input(id=int, customer=int, product=int, amount=int)
    customers = input(customer=int, region=int)
    products = input(product=int, price=int)
    sale = table(id=Key(int), customer=int, product=int, amount=int)
    home = table(customer=Key(int), region=int)
    cost = table(product=Key(int), price=int)
    view = output(region=int, revenue=int)

    sale <+ insert
    sale <- delete
    home <= customers
    cost <= products
    view(region, sum_(amount * price)) <= (
        sale(_, customer, product, amount) & home(customer, region) & cost(product, price)
    )


class TopThree(Program):
    """The three highest scores of each group."""

    insert = input(id=int, group=int, points=int)
    delete = input(id=int, group=int, points=int)
    score = table(id=Key(int), group=int, points=int)
    ranking = scratch(group=int, points=int, place=int)
    view = output(group=int, points=int)

    score <+ insert
    score <- delete
    ranking(group, points, index(0 - points, per=group)) <= score(_, group, points)
    view(group, points) <= ranking(group, points, place) & (place < 3)


class Reachable(Program):
    """The nodes that can be reached from some roots.  A second column of zeros makes them pairs."""

    insert = input(source=int, target=int)
    delete = input(source=int, target=int)
    roots = input(node=int, zero=int)
    edge = table(source=int, target=int)
    root = table(node=int)
    reached = scratch(node=int)
    view = output(node=int, zero=int)

    edge <+ insert
    edge <- delete
    root(x) <= roots(x, _)
    reached(x) <= root(x)
    reached(y) <= reached(x) & edge(x, y)
    view(x, 0) <= reached(x)
# fmt: on


VIEWS: dict[str, tuple[type[Program], tuple[str, ...]]] = {
    "revenue": (Revenue, ("customers", "products")),
    "top": (TopThree, ()),
    "reachable": (Reachable, ("roots",)),
}
"""Each program, and its inputs that get their rows once."""


def _parts(whole: Rows, size: int) -> Iterator[Rows]:
    return (whole[start : start + size] for start in range(0, len(whole), size))


def _resident_bytes() -> int:
    """Return the memory of this process, without what the system's allocator can give back."""
    ctypes.CDLL(None).malloc_trim(0)
    return int(psutil.Process().memory_info().rss)


class _View:
    """A running program, and the checksum of all changes of its view."""

    def __init__(self, program: type[Program]) -> None:
        self.node = evaluator(program)
        self.checksum, self._batches = 0, 0

    def apply(self, batches: Sequence[tuple[Rows, Rows]]) -> float:
        """Insert and delete the rows of each batch.  Return the processor time."""
        insert, tick, ticks = self.node.insert, self.node.tick, []
        begun = time.process_time()
        for inserted, deleted in batches:
            insert("insert", inserted)
            insert("delete", deleted)
            ticks.append((tick(), tick()))
        seconds = time.process_time() - begun
        for both in ticks:
            self._batches += 1
            for one in both:
                change = checksum(one.added.get("view", [])) - checksum(one.removed.get("view", []))
                self.checksum += self._batches * change
        return seconds


def measured(name: str, folder: Path, batch: int, changes: int) -> dict[str, Any]:
    """Fill a view, apply so many changes in batches, and return the figures."""
    program, inputs = VIEWS[name]
    view, first = _View(program), rows(folder / "first.tsv")
    fixed = {one: rows(folder / f"{one}.tsv") for one in inputs}
    batches = [
        ([row[1:] for row in part if row[0] > 0], [row[1:] for row in part if row[0] < 0])
        for part in _parts(rows(folder / "changes.tsv")[:changes], batch)
    ]
    empty = _resident_bytes()
    for collection, some in fixed.items():
        view.node.insert(collection, some)
    for part in _parts(first, FILLING):
        view.apply([(part, [])])
    # Few results are held at once, so that they do not count as the memory of the view.
    step = max(1, 100 // batch)
    seconds = sum(view.apply(batches[at : at + step]) for at in range(0, len(batches), step))
    return {"checksum": view.checksum, "cpu": seconds, "bytes": _resident_bytes() - empty}


if __name__ == "__main__":
    print(json.dumps(measured(sys.argv[1], Path(sys.argv[2]), *map(int, sys.argv[3:]))))
