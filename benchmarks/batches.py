"""Eight batch programs beside the Rust crate `ascent`, and what the order of literals costs.

Each system runs in a process of its own.  The figure is the processor time from opening the input
files until the result is known.  So it leaves out the start of Python, and the compilation of
ascent's rules.  The checksums of the results must agree.

Andersen's analysis is so short that its ratio varies most between runs.  Its rules have 2.8 million
matches, and more than nine in ten of them derive a row that is known already.
"""

import logging
import sys
from collections.abc import Iterator
from dataclasses import replace
from itertools import permutations
from pathlib import Path
from tempfile import TemporaryDirectory

from benchmarks import batch_inputs, datalog_inputs
from benchmarks.batch_programs import WORKLOADS, Workload, computed
from benchmarks.crates import ASCENT
from benchmarks.row import Row, beside
from benchmarks.turns import fastest
from bloomish import compile, ir

log = logging.getLogger(__name__)
TIMES_ASCENT, TIMES_BEST_ORDER = 1.5, 2
REORDERED = {"andersen": 1, "borrows": 5, "triangles": 5}
"""The workloads that run in each order of their literals, and by how much their inputs shrink."""


def run(quick: bool) -> Iterator[Row]:
    """Yield all figures."""
    ASCENT.build()
    turns = 1 if quick else 3
    with TemporaryDirectory() as name:
        folder = Path(name)
        datalog_inputs.make(folder, quick)
        batch_inputs.make(folder, 4 if quick else 1)
        for key in WORKLOADS:
            yield _beside_ascent(key, folder, turns)
        for key, divisor in REORDERED.items():
            batch_inputs.make(folder, divisor * (4 if quick else 1))
            yield _worst_order(WORKLOADS[key], folder, turns)


def _beside_ascent(key: str, folder: Path, turns: int) -> Row:
    ours, theirs = fastest(
        turns,
        (sys.executable, "-m", "benchmarks.batch_programs", key, folder),
        (ASCENT.program, key, folder),
    )
    return beside(
        WORKLOADS[key].title, "s CPU", ours["cpu"], f"ascent {ASCENT.version}", theirs["cpu"],
        at_most=TIMES_ASCENT, note=f"{ours['rows']:,} rows",
    )  # fmt: skip


def _worst_order(workload: Workload, folder: Path, turns: int) -> Row:
    log.info("%s in each order of its literals", workload.title)
    programs = [*orders(compile(workload.program).program)]
    results = [[computed(workload, folder, one) for one in programs] for _ in range(turns)]
    if len({one["checksum"] for turn in results for one in turn}) > 1:
        raise RuntimeError(f"{workload.title}: the order of literals has changed the result")
    seconds = [min(one["cpu"] for one in seen) for seen in zip(*results, strict=True)]
    return beside(
        f"{workload.title}, the worst order of literals", "s CPU", max(seconds), "the best",
        min(seconds), at_most=TIMES_BEST_ORDER, note=f"{len(programs)} orders",
    )  # fmt: skip


def orders(program: ir.Program) -> Iterator[ir.Program]:
    """Yield a program with each order of the literals of its longest rules."""
    longest = max(len(rule.body) for rule in program.rules)
    for order in permutations(range(longest)):
        rules = (
            replace(rule, body=tuple(rule.body[place] for place in order))
            if len(rule.body) == longest
            else rule
            for rule in program.rules
        )
        yield replace(program, rules=tuple(rules))
