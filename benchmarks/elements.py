"""What one more element of a large `SetUnion` or `ORSet` costs, beside a tenth of the size.

Each element has its own tick in the engine.  The tick updates the size, and sends the increase to a
peer.  With a durable table, its changes go to a store, which commits ten ticks together.
"""

import time
from collections.abc import Iterator
from contextlib import closing
from importlib.util import find_spec
from pathlib import Path
from tempfile import TemporaryDirectory

from benchmarks.row import Row, beside
from benchmarks.ticks import evaluator
from bloomish import (
    Address,
    ORSet,
    Program,
    SetUnion,
    channel,
    input,
    output,
    table,
    variables,
)
from bloomish.lattices.values import Values
from bloomish.runtime.store.store import Store

item, items = variables("item items")


def program(is_tagged: bool, is_durable: bool) -> type[Program]:
    """Return a program with one large set."""
    lattice = ORSet(int) if is_tagged else SetUnion(int)

    class Elements(Program):
        add = input(item=int)
        kept = table(items=lattice, durable=is_durable)
        tell = channel(to=Address, items=lattice)
        count = output(n=int)

        kept(({(item, item)}, set()) if is_tagged else {item}) <= add(item)
        tell("peer", items) < ~kept(items)
        count(items.size()) <= kept(items)

    return Elements


def _microseconds(is_tagged: bool, is_durable: bool, size: int) -> float:
    """Return the mean processor time of an element, while the set grows by a fifth."""
    node = evaluator(program(is_tagged, is_durable))
    wires = {one.wire for one in node.program.collections if one.kind == "channel"}
    node.set_absorbed("peer", wires, True)
    node.insert("add", [(2 * number,) for number in range(size)])
    count = size // 5
    began = 0.0
    with (
        TemporaryDirectory() as folder,
        closing(Store(Path(folder, "a.sqlite"), "a", node.program, Values())) as store,
    ):
        for number in range(-1, count):
            node.insert("add", [(2 * (number * 7_919 % size) + 1,)])
            store.apply(node.series(0.0, 1, 1.0).packed)
            node.frames()
            if number % 10 == 9:
                store.commit()
            if number < 0:  # the first tick has built the whole set
                began = time.process_time()
        return 1e6 * (time.process_time() - began) / count


def run(quick: bool) -> Iterator[Row]:
    """Yield the time of one more element, for each kind of set."""
    if find_spec("bloomish._engine") is None:
        return
    small = 5_000 if quick else 50_000
    for is_durable in (False, True):
        for is_tagged, kind in enumerate(("SetUnion", "ORSet")):
            ours, tenth = (
                _microseconds(bool(is_tagged), is_durable, size) for size in (10 * small, small)
            )
            name = f"{'durable ' * is_durable}{kind}: one more of {10 * small:,}"
            yield beside(name, "µs", ours, f"of {small:,}", tenth, at_most=2)
