"""The eight programs of `batches`: `python -m benchmarks.batch_programs WORKLOAD FOLDER`."""

import json
import sys
import time
from pathlib import Path
from typing import Any, NamedTuple

from benchmarks.datalog_programs import Aliases, Closure, Distances, SameGeneration, checksum
from bloomish import Program, input, ir, notin, scratch, table, variables
from bloomish.notation.program import compile
from bloomish.runtime.evaluate.evaluators import make_evaluator

loan, p, q, w, x, y, z = variables("loan p q w x y z")


class Andersen(Program):
    """Andersen's analysis of pointers.  The statements are x = &y, x = y, x = *y and *x = y."""

    addresses = input(x=int, y=int)
    copies = input(x=int, y=int)
    loads = input(x=int, y=int)
    stores = input(x=int, y=int)
    address = table(x=int, y=int)
    copy = table(x=int, y=int)
    load = table(x=int, y=int)
    store = table(x=int, y=int)
    points_to = scratch(x=int, y=int)

    address <= addresses
    copy <= copies
    load <= loads
    store <= stores
    points_to(x, y) <= address(x, y)
    points_to(x, z) <= copy(x, y) & points_to(y, z)
    points_to(x, w) <= load(x, y) & points_to(y, z) & points_to(z, w)
    points_to(z, w) <= store(x, y) & points_to(x, z) & points_to(y, w)


class Borrows(Program):
    """A borrow checker in the manner of Polonius: is a loan invalidated while it is in use?"""

    steps = input(point=int, successor=int)
    lives = input(reference=int, point=int)
    constraints = input(longer=int, shorter=int, point=int)
    borrows = input(reference=int, loan=int, point=int)
    kills = input(loan=int, point=int)
    invalidations = input(loan=int, point=int)
    step = table(point=int, successor=int)
    live = table(reference=int, point=int)
    outlives = table(longer=int, shorter=int, point=int)
    borrow = table(reference=int, loan=int, point=int)
    kill = table(loan=int, point=int)
    invalidate = table(loan=int, point=int)
    subset = scratch(longer=int, shorter=int, point=int)
    contains = scratch(reference=int, loan=int, point=int)
    error = scratch(loan=int, point=int)

    step <= steps
    live <= lives
    outlives <= constraints
    borrow <= borrows
    kill <= kills
    invalidate <= invalidations
    subset(x, y, p) <= outlives(x, y, p)
    subset(x, z, p) <= subset(x, y, p) & subset(y, z, p)
    subset(x, y, q) <= subset(x, y, p) & step(p, q) & live(x, q) & live(y, q)
    contains(x, loan, p) <= borrow(x, loan, p)
    contains(y, loan, p) <= contains(x, loan, p) & subset(x, y, p)
    contains(x, loan, q) <= contains(x, loan, p) & step(p, q) & notin(kill(loan, p)) & live(x, q)
    error(loan, p) <= invalidate(loan, p) & contains(x, loan, p) & live(x, p)


class Triangles(Program):
    """Three nodes with links between all of them."""

    links = input(x=int, y=int)
    link = table(x=int, y=int)
    triangle = scratch(x=int, y=int, z=int)

    link <= links
    triangle(x, y, z) <= link(x, y) & link(y, z) & link(x, z)


class Workload(NamedTuple):
    """A program, the file for each of its inputs, and the views that make up its result."""

    title: str
    program: type[Program]
    files: dict[str, str]
    views: tuple[str, ...]


WORKLOADS = {
    "w1": Workload("closure, random digraph", Closure, {"edges": "w1"}, ("path",)),
    "w2": Workload("closure, chain", Closure, {"edges": "w2"}, ("path",)),
    "w3": Workload("same generation", SameGeneration, {"edges": "w3"}, ("same",)),
    "w4": Workload("shortest paths", Distances, {"edges": "w4"}, ("distance",)),
    "w5": Workload(
        "mutual recursion",
        Aliases,
        {"assigns": "w5_assign", "dereferences": "w5_dereference"},
        ("value_flow", "memory_alias", "value_alias"),
    ),
    "andersen": Workload(
        "Andersen's analysis",
        Andersen,
        {"addresses": "address", "copies": "copy", "loads": "load", "stores": "store"},
        ("points_to",),
    ),
    "borrows": Workload(
        "borrow checker",
        Borrows,
        {
            "steps": "step",
            "lives": "live",
            "constraints": "outlives",
            "borrows": "borrow",
            "kills": "kill",
            "invalidations": "invalidate",
        },
        ("subset", "contains", "error"),
    ),
    "triangles": Workload("triangles", Triangles, {"links": "link"}, ("triangle",)),
}


def computed(workload: Workload, folder: Path, program: ir.Program | None = None) -> dict[str, Any]:
    """Read the files, and compute the result in one tick.  `program` replaces the workload's."""
    compiled = compile(workload.program)
    node: Any = make_evaluator(program or compiled.program, compiled.externals, which="engine")
    node.tick()
    begun = time.process_time()
    for collection, name in workload.files.items():
        node.insert_file(collection, str(folder / f"{name}.tsv"), "\t")
    node.tick()
    seconds = time.process_time() - begun
    return {
        "rows": sum(map(node.count, workload.views)),
        "checksum": sum(checksum(node.contents(view)) for view in workload.views),
        "cpu": seconds,
    }


if __name__ == "__main__":
    print(json.dumps(computed(WORKLOADS[sys.argv[1]], Path(sys.argv[2]))))
