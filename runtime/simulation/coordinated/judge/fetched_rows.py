"""Lets the original program take the rows that a node has fetched, and checks where they are from.

The judge does not know how nodes find what they lack.  It only demands that a fetched row adds
nothing to the rows that the original has had at the other nodes of the role.
"""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from functools import partial

from bloomish import ir
from bloomish.ir.memoization import once_per_key
from bloomish.runtime.evaluate.evaluator import Evaluator, Row

FROM_PEER = "-from-peer"
"""After the name of a table, this names an input that is copied into it."""


def with_peer_inputs(program: ir.Program, tables: Sequence[str]) -> ir.Program:
    """Return a program that has an input for each of these tables."""
    if not tables:
        return program
    return once_per_key(program, (FROM_PEER, *tables), partial(_with_inputs, program, tables))


def _with_inputs(program: ir.Program, tables: Sequence[str]) -> ir.Program:
    collections, rules = [*program.collections], [*program.rules]
    for table in (one for one in program.collections if one.name in tables):
        name = table.name + FROM_PEER
        cells = tuple(ir.Var(f"cell{place}") for place in range(len(table.columns)))
        collections.append(ir.Collection(name, "input", table.columns))
        rules.append(ir.Rule(name, table.name, cells, "<=", (ir.Atom(name, cells),)))
    return replace(program, collections=tuple(collections), rules=tuple(rules))


def first_unheld_row(
    make: Callable[[ir.Program], Evaluator],
    program: ir.Program,
    table: str,
    fetched: Iterable[Row],
    held: Sequence[Row],
) -> Row | None:
    """Return a fetched row whose merge changes a table that has the rows `held`, or None."""
    bare = once_per_key(program, (FROM_PEER, None, table), partial(_only_table, program, table))
    evaluator = make(bare)

    def after(rows: Sequence[Row]) -> list[Row]:
        evaluator.insert(table + FROM_PEER, rows)
        evaluator.tick()
        return evaluator.contents(table)

    before = after(held)
    return next((row for row in fetched if after([row]) != before), None)


def _only_table(program: ir.Program, table: str) -> ir.Program:
    kept = tuple(one for one in program.collections if one.name == table)
    bare = ir.Program(program.name, kept, (), lattices=program.lattices)
    return _with_inputs(bare, [table])
